//! One pass over one resource: observe, apply the objects, take the steps, report.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::{Either, select};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::runtime::events::{Event, EventType, Recorder};
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::api::{self, Api};
use super::certificates;
use super::dns::Dns;
use super::lease::{Holder, Renewals};
use super::nodes::Zones;
use super::servers::{Pool, Servers};
use crate::desired::access::Access;
use crate::desired::migration::{Source, fence};
use crate::desired::secrets::Secrets;
use crate::desired::{Desired, Options, defaults, is_mutual, release};
use crate::names::{self, Names};
use crate::observed::{self, Observed};
use crate::plan::{self, Action, Next, Step, health};
use crate::problem::{Cause, Problem};
use crate::resource::{Rubellite, Spec, Status};
use crate::{domain, objects, status};

const BUSY: Duration = Duration::from_secs(1);
/// Roles and Secrets are polled, not watched.
pub const IDLE: Duration = Duration::from_secs(10);
/// A step is not repeated sooner, so that a failover or a handshake has time to finish.
const REPEAT: Duration = Duration::from_secs(6);

pub struct Context {
    pub client: kube::Client,
    pub options: Options,
    pub recorder: Recorder,
    pub pool: Pool,
    pub zones: Zones,
    pub dns: Dns,
    pub renewals: Renewals,
    /// The latest step of each resource, by its UID and the position in [`plan::steps`].
    pub recent: Mutex<BTreeMap<(String, usize), Attempt>>,
    /// This process, as the holder of leases.
    pub identity: String,
    /// The resources whose leases it holds, by `namespace/name`.
    pub managed: Mutex<BTreeMap<String, Managed>>,
    pub passes: AtomicU64,
    pub failures: AtomicU64,
}

pub struct Managed {
    pub lease: Holder,
    pub status: Status,
    /// When the status last changed.
    since: Instant,
}

impl Context {
    pub fn managed(&self) -> MutexGuard<'_, BTreeMap<String, Managed>> {
        self.managed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Clone)]
pub struct Attempt {
    step: Step,
    time: Instant,
    result: Result<(), Problem>,
}

struct Pass<'a> {
    context: &'a Context,
    resource: &'a Rubellite,
    /// The resource's spec with its defaults.
    spec: Spec,
    api: Api,
    existing: Vec<Value>,
    secrets: Secrets,
    servers: Servers,
    observed: Observed,
}

/// Returns the time until the next pass.
pub async fn run(context: &Context, namespace: String, name: String) -> Result<Duration, Problem> {
    let resources = kube::Api::<Rubellite>::namespaced(context.client.clone(), &namespace);
    let resource = resources.get_opt(&name).await?.filter(|it| it.metadata.deletion_timestamp.is_none());
    let Some(resource) = resource else { return Ok(IDLE) };
    let key = format!("{namespace}/{name}");
    let lease = Holder::new(&context.client, &resource, &context.identity, &context.renewals);
    if !lease.acquire().await? {
        context.managed().remove(&key);
        return Ok(IDLE);
    }
    let names = Names { resource: name, namespace, domain: context.options.domain.clone() };
    let (next, status) = match select(pin!(manage(context, &resources, &resource, names)), pin!(lease.lost())).await {
        Either::Left((result, _)) => result?,
        Either::Right(_) => return Err(Cause::ApiError.with("the lease could not be renewed")),
    };
    let mut managed = context.managed();
    let since = managed.get(&key).filter(|it| it.status == status).map_or_else(Instant::now, |it| it.since);
    managed.insert(key, Managed { lease, status, since });
    // The longer a wait has lasted, the less often it is checked. A change of a pod starts a pass at once.
    Ok(if next == Next::Done { IDLE } else { (since.elapsed() / 10).clamp(BUSY, IDLE) })
}

async fn manage(
    context: &Context,
    resources: &kube::Api<Rubellite>,
    resource: &Rubellite,
    names: Names,
) -> Result<(Next, Status), Problem> {
    let pass = Pass::observe(context, resource, names).await?;
    let next = pass.act().await.unwrap_or_else(Next::Blocked);
    let status = status::of(resource, &pass.observed, &next, &format!("{:.0}", Timestamp::now()));
    if resource.status.as_ref() != Some(&status) {
        let known = resource.status.as_ref().and_then(status::warning);
        if let Some((reason, message)) = status::warning(&status).filter(|warning| Some(*warning) != known) {
            pass.record(EventType::Warning, reason, message).await;
        }
        resources
            .patch_status(&resource.name_any(), &PatchParams::default(), &Patch::Merge(json!({"status": status})))
            .await?;
    }
    Ok((next, status))
}

impl<'a> Pass<'a> {
    async fn observe(context: &'a Context, resource: &'a Rubellite, mut names: Names) -> Result<Self, Problem> {
        let api = Api { client: context.client.clone(), namespace: names.namespace.clone() };
        // A longer name is no valid label, and is reported as an invalid spec.
        let existing = if names.resource.len() < 64 { api.objects_of(&names).await? } else { Vec::new() };
        let mut domains = domain::in_use(&existing);
        domains.insert(context.options.domain.clone());
        let domains = context.dns.look_up(domains).await;
        names.domain = domain::choose(&context.options.domain, &domains);
        let mut found: BTreeMap<_, _> = existing.iter().filter(|it| it["kind"] == "Secret").map(api::decode).collect();
        for name in Vec::from_iter(resource.spec.secrets()) {
            let secret = api.get("Secret", name).await?;
            found.extend(secret.as_ref().map(api::decode));
        }
        let mut entropy = [0; 32];
        getrandom::fill(&mut entropy).map_err(|error| Cause::StepFailed.with(error.to_string()))?;
        let (mut secrets, now) = (Secrets::new(&names, found, entropy), Timestamp::now().as_second());
        if let Some(tls) = &resource.spec.tls {
            secrets.certificates = certificates::next(tls, &secrets, is_mutual(&resource.spec), now);
        }
        let servers = Servers::new(resource.spec.tls.is_some(), &secrets, context.pool.clone());
        let mut observed = Observed::new(names, resource.uid().unwrap_or_default(), resource.spec.topology, &existing);
        (observed.had_volumes, observed.domains) = (secrets.state.had_volumes, domains);
        observed.refused_image = release::last_refusal(resource);
        context.zones.locate(&context.client, &mut observed).await;
        let spec = defaults::apply(&resource.spec, &mut secrets, &observed);
        servers.ask_all(&mut observed, &spec, &secrets).await;
        observed.expiry = certificates::expiry(&secrets.mounted, now);
        observed.refusal = refusal(&api, &observed, &existing).await;
        Ok(Pass { context, resource, spec, api, existing, secrets, servers, observed })
    }

    async fn act(&self) -> Result<Next, Problem> {
        let (spec, observed) = (&self.spec, &self.observed);
        let access = Access::new(spec, &self.secrets, observed);
        let mut decision =
            if spec.paused { access.problem.clone().map_or(Ok(Next::Done), Err) } else { self.decide().await };
        if spec.paused || decision.is_err() {
            let delivery = self.deliver(&access).await;
            decision = decision.and_then(|next| delivery.map(|()| next));
        }
        if decision.is_err() && !spec.paused {
            // The status reports the first problem, and also a Service that is still missing.
            _ = self.apply(objects::lost_services(spec, &self.secrets, observed, &self.existing, &self.owner())).await;
        }
        let repair = || plan::repair(spec, &self.secrets.state, observed).filter(|_| !spec.paused);
        let steps = plan::steps(decision.clone().ok().or_else(repair), spec, &access.acl_marker, observed);
        for (position, step) in steps.iter().enumerate() {
            if let Some(step) = step {
                let result = self.take(step, position).await;
                decision = decision.and_then(|next| result.map(|()| next));
            }
        }
        decision
    }

    /// The owner reference of the resource's objects.
    fn owner(&self) -> Value {
        let (version, name, uid) = (Rubellite::api_version(&()), self.resource.name_any(), self.resource.uid());
        json!({"apiVersion": version, "kind": "Rubellite", "name": name, "uid": uid, "controller": true})
    }

    async fn decide(&self) -> Result<Next, Problem> {
        let Pass { resource, secrets, observed, .. } = self;
        let desired = Desired::new(
            &self.spec,
            secrets,
            observed,
            &self.context.options.image,
            health::outage(observed).is_none(),
        )?;
        let owner = self.owner();
        let wanted =
            objects::build(&desired, secrets, observed, &self.existing, &owner, &self.context.options.pod_template);
        if self.apply(wanted).await? {
            return Ok(Next::Wait("the objects are being updated".to_owned()));
        }
        for (object, patch) in objects::relabel(&resource.spec, &observed.names, &self.existing) {
            self.api.merge(observed::text(&object["kind"]), observed::name(object), patch).await?;
        }
        let policy = objects::find(&self.existing, "NetworkPolicy", &observed.names.resource);
        if resource.spec.network_policy == Some(false)
            && policy.is_some_and(|it| it["metadata"]["ownerReferences"][0]["uid"] == owner["uid"])
        {
            self.api.delete("NetworkPolicy", &observed.names.resource, None).await?;
        }
        Ok(match plan::next(&desired, observed) {
            Next::Done if secrets.certificates.is_pending => {
                Next::Wait("pods and clients get the new CA before the new certificate".to_owned())
            }
            next => next,
        })
    }

    /// Updates the keys of `access` in the Secrets that exist, and nothing else, so that no other fault can get in the way.
    async fn deliver(&self, access: &Access) -> Result<(), Problem> {
        let Pass { resource, secrets, observed, .. } = self;
        // A generated password counts only once it is stored.
        let is_unstored = resource.spec.password_secret.is_none() && !secrets.published.contains_key("password");
        let mounted = if is_unstored { &secrets.certificates.files } else { &access.mounted };
        let connection = (!is_unstored).then_some(("connection", &access.connection));
        for (suffix, files) in [("config", mounted), ("system", &access.system)].into_iter().chain(connection) {
            let (name, mut patch) = (observed.names.with(suffix), json!({"data": objects::secret_data(files)}));
            let is_own = |it: &&Value| {
                observed::items(&it["metadata"]["ownerReferences"]).all(|it| it["uid"] == json!(resource.uid()))
            };
            let current = objects::find(&self.existing, "Secret", &name).filter(is_own);
            if let Some(current) = current.filter(|it| !objects::contains(it, &patch)) {
                patch["metadata"]["resourceVersion"] = current["metadata"]["resourceVersion"].clone();
                self.api.merge("Secret", &name, patch).await?;
                self.record(EventType::Normal, "Applied", &format!("applied the credentials in Secret/{name}")).await;
            }
        }
        Ok(())
    }

    /// Applies the objects that differ, if the API server accepts all of them. Returns whether there were any.
    async fn apply(&self, wanted: Vec<Value>) -> Result<bool, Problem> {
        let mut changed = Vec::new();
        for mut object in wanted {
            let (kind, name) = (observed::text(&object["kind"]), observed::name(&object));
            let current = match objects::find(&self.existing, kind, name) {
                Some(current) if objects::contains(current, &object) => continue,
                Some(current) => Some(current.clone()),
                None => self.api.get(kind, name).await?,
            };
            current.iter().try_for_each(|current| objects::check_owner(current, &object))?;
            // The result also shows whether the difference is only one of spelling, such as 0.5 and 500m.
            let result = self.api.apply(&object, true).await?;
            let parts = ["/spec", "/data", "/metadata/labels", "/metadata/annotations", "/metadata/ownerReferences"];
            match current {
                Some(current) if parts.iter().all(|part| current.pointer(part) == result.pointer(part)) => continue,
                // A password that a person has just changed must not be overwritten.
                Some(current) if kind == "Secret" => {
                    object["metadata"]["resourceVersion"] = current["metadata"]["resourceVersion"].clone()
                }
                _ => {}
            }
            changed.push(object);
        }
        for object in &changed {
            self.api.apply(object, false).await?;
        }
        if !changed.is_empty() {
            let names: Vec<String> =
                changed.iter().map(|it| format!("{}/{}", observed::text(&it["kind"]), observed::name(it))).collect();
            self.record(EventType::Normal, "Applied", &format!("applied {}", names.join(", "))).await;
        }
        Ok(!changed.is_empty())
    }

    fn recent(&self) -> MutexGuard<'_, BTreeMap<(String, usize), Attempt>> {
        let mut recent = self.context.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|_, attempt| attempt.time.elapsed() < 3 * REPEAT);
        recent
    }

    async fn take(&self, step: &Step, position: usize) -> Result<(), Problem> {
        let key = (self.resource.uid().unwrap_or_default(), position);
        let last = self.recent().get(&key).filter(|last| last.step.message == step.message).cloned();
        match last {
            Some(last) if last.step == *step && last.time.elapsed() < REPEAT => return last.result,
            Some(_) => {}
            None => self.record(EventType::Normal, step.reason, &step.message).await,
        }
        let result = self
            .execute(step)
            .await
            .map_err(|it| Cause::StepFailed.with(format!("{} failed: {}", step.message, it.message)));
        self.recent().insert(key, Attempt { step: step.clone(), time: Instant::now(), result: result.clone() });
        result
    }

    async fn execute(&self, step: &Step) -> Result<(), Problem> {
        const CLAIM: &str = "PersistentVolumeClaim";
        let Pass { api, observed, .. } = self;
        let source =
            || Source::new(self.resource.spec.migrate_from.as_ref().expect("only a migration has one"), &self.secrets);
        for action in &step.actions {
            match action {
                Action::Send { pod, command } => {
                    let member = observed.member(pod).expect("the planner names only observed pods");
                    self.servers.send(&member.pod, command.clone()).await?;
                }
                Action::CutOver { pod, directives } => {
                    let member = observed.member(pod).expect("the planner names only observed pods");
                    self.servers.cut_over(source()?, fence(&observed.uid), &member.pod, directives.clone()).await?;
                }
                Action::LiftFence(limits) => self.servers.lift_fence(source()?, *limits).await?,
                Action::DeletePod { name, uid } => api.delete("Pod", name, Some(uid)).await?,
                Action::DeleteClaim(name) => api.delete(CLAIM, name, None).await?,
                Action::DeleteTrial => api.delete("Deployment", &observed.names.with("trial"), None).await?,
                Action::GrowClaim { name, size } => {
                    api.merge(CLAIM, name, json!({"spec": {"resources": {"requests": {"storage": size}}}})).await?
                }
                Action::MarkClaim { name, origin } => {
                    let defaults = self.secrets.state.has_safe_defaults.then_some("true");
                    let annotations = json!({names::ORIGIN: origin, names::SAFE_DEFAULTS: defaults});
                    api.merge(CLAIM, name, json!({"metadata": {"annotations": annotations}})).await?
                }
                Action::Shrink { group, size: 0 } => {
                    api.delete("PodDisruptionBudget", &observed.names.set(*group), None).await?;
                    api.delete("StatefulSet", &observed.names.set(*group), None).await?;
                }
                Action::Shrink { group, size } => {
                    api.merge("StatefulSet", &observed.names.set(*group), json!({"spec": {"replicas": size}})).await?
                }
            }
        }
        Ok(())
    }

    /// Logs a line and publishes it as an Event.
    async fn record(&self, type_: EventType, reason: &str, message: &str) {
        let (Names { namespace, resource, .. }, note) = (&self.observed.names, status::sentence(message));
        log(&format!("{namespace}/{resource}: {reason}: {note}"));
        // The recorder merges Events with the same action, whatever their notes.
        let action = note[..note.floor_char_boundary(128)].to_owned();
        let event = Event { type_, reason: reason.to_owned(), note: Some(note), action, secondary: None };
        if let Err(error) = self.context.recorder.publish(&event, &self.resource.object_ref(&())).await {
            log(&format!("{namespace}/{resource}: cannot publish an Event: {error}"));
        }
    }
}

/// Only Events say why a StatefulSet creates no pod, or why a claim gets no volume. They are optional, so an error is ignored.
async fn refusal(api: &Api, observed: &Observed, existing: &[Value]) -> Option<String> {
    if let Some((group, _)) = observed.expected().find(|(_, name)| observed.member(name).is_none()) {
        return api.latest_failure(objects::find(existing, "StatefulSet", &observed.names.set(group))?).await.ok()?;
    }
    let claim =
        existing.iter().find(|it| it["kind"] == "PersistentVolumeClaim" && it["status"]["phase"] == "Pending")?;
    let (name, class) = (observed::name(claim), observed::text(&claim["spec"]["storageClassName"]));
    let cause = api.latest_failure(claim).await.ok()??;
    Some(format!(
        "the claim {name} of the storage class {class:?} is Pending: {cause}. For another class, delete the resource and this claim"
    ))
}

pub fn log(line: &str) {
    eprintln!("{:.3} {line}", Timestamp::now());
}
