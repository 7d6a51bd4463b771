//! A validated spec with all that follows from it. Only [`access`] is applied unless all of it is valid.

pub mod access;
pub mod defaults;
mod directives;
mod durable;
pub mod memory;
pub mod migration;
mod programs;
pub mod quantity;
pub mod release;
pub mod secrets;
#[cfg(test)]
mod tests;
pub mod trial;
mod users;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use self::access::Access;
use self::directives::Directives;
use self::migration::{Following, Source};
pub use self::programs::{is_mutual, upstream};
use self::secrets::{Secrets, State, hash};
use self::trial::Trials;
use crate::names::{COMPONENT, Group, INSTANCE, Names, PORT, SENTINELS, SYSTEM_USER};
use crate::observed::Observed;
use crate::problem::Cause::{InvalidSpec, RecoveryNeeded};
use crate::problem::Problem;
use crate::resource::{Files, Object, Spec, Topology};

/// The operator's command line.
#[derive(Default)]
pub struct Options {
    pub image: String,
    pub namespace: Option<String>,
    pub domain: String,
    pub pod_template: Object,
    pub metrics_port: Option<u16>,
}

pub struct Desired<'a> {
    pub spec: &'a Spec,
    pub image: String,
    pub state: State,
    /// The Secret that the pods mount.
    pub files: Files,
    /// The run-time directives, as `CONFIG GET` should show them.
    pub directives: BTreeMap<String, String>,
    /// Those of them that the file does not set. They return to their defaults.
    pub unset: BTreeSet<String>,
    pub access: Access,
    /// The sizes of the StatefulSets for now. Only a step of the planner shrinks one.
    pub sets: BTreeMap<Group, usize>,
    pub revisions: Revisions,
    pub trials: Trials,
    pub following: Option<Following>,
}

/// Hashes of the user's settings that need a restart. They omit what the operator adds, which may differ in its next release.
pub struct Revisions {
    pub server: String,
    pub sentinel: String,
    pub proxy: String,
    /// The part of `server` that can keep a pod from starting, and that the proxies do not try.
    pub tried: String,
}

impl Revisions {
    /// Each revision has its own file, so that a proxy of the previous one can still be replaced while a rollout is stuck.
    pub fn proxy_file(&self) -> String {
        format!("proxy-{}.conf", self.proxy)
    }

    /// That of a shard's trial pod.
    pub fn trial(&self, names: &Names, group: Group) -> String {
        format!("{}/{}", names.set(group), self.server)
    }
}

impl<'a> Desired<'a> {
    /// `is_serving` says whether the deployment works now.
    pub fn new(
        spec: &'a Spec,
        secrets: &Secrets,
        observed: &Observed,
        default_image: &str,
        is_serving: bool,
    ) -> Result<Self, Problem> {
        let (names, password, mut state) = (&observed.names, &secrets.system_password, secrets.state.clone());
        let image =
            spec.image.as_ref().unwrap_or(state.default_image.get_or_insert_with(|| default_image.to_owned())).clone();
        release::check(&image, observed)?;
        check_names(spec, &names.resource)?;
        check_system_password(secrets, observed)?;
        check_metadata(spec)?;
        defaults::check(spec, secrets)?;
        check_volumes(spec, observed)?;
        let access = Access::new(spec, secrets, observed);
        access.problem.clone().map_or(Ok(()), Err)?;

        let source = spec
            .restore_from
            .as_ref()
            .map(|restore| format!("{} at {}", restore.url, restore.time.as_deref().unwrap_or("latest")));
        let source = source.or(spec.migrate_from.as_ref().map(|_| migration::ORIGIN.to_owned()));
        let is_serving = is_serving && (spec.migrate_from.is_none() || migration::is_promoted(observed));
        let of_volumes = observed.live_claims().find_map(|claim| claim.origin.clone());
        let has_volumes_in_use = of_volumes.is_some();
        state.had_volumes |= has_volumes_in_use;
        state.origin = state.origin.or(of_volumes).or(is_serving.then(|| source.clone().unwrap_or_default()));
        InvalidSpec.unless(
            source.is_none() || state.origin.is_none() || state.origin == source,
            format!(
                "{} needs a new resource with new volumes",
                if spec.migrate_from.is_some() { "migrateFrom" } else { "restoreFrom" }
            ),
        )?;
        let migration = spec.migrate_from.as_ref().filter(|_| state.origin.is_none());
        let following = migration.map(|it| Following::new(Source::new(it, secrets)?)).transpose()?;
        InvalidSpec.unless(
            following.is_some() || state.origin.is_some() || !state.is_following,
            format!(
                "migrateFrom cannot be removed before the cutover. If the source is lost, set migrateFrom.cutOver and \
                 migrateFrom.force. To give up, delete the resource and its volumes. If a cutover has begun, also send \
                 the source {}",
                migration::unfence_command(&state)
            ),
        )?;
        following.iter().try_for_each(|it| migration::check_source(&it.source.host, &state, observed))?;
        state.is_following = following.is_some();
        let unfenced = observed.source.iter().flatten().find(|it| state.is_following && !migration::is_fenced(it));
        state.source_limits = unfenced.map(migration::limits).or(state.source_limits);
        migration::record_history(&mut state, observed);
        let restore = spec.restore_from.as_ref().filter(|_| state.origin.is_none());
        restore.and(spec.restore_secret()).map(|name| secrets.get(name)).transpose()?;

        let limits = memory::Limits::new(spec, &state, observed)?;
        state.pod_limit = limits.pods;
        let mut server = programs::server(spec, names, password, limits)?;
        durable::check(spec, &server, secrets, observed)?;
        if let Some(following) = &following {
            // No Sentinel, here or at the source, may promote a server.
            server.set("replica-priority", 0)?;
            state.directives.extend(following.directives.keys().cloned().chain(["replica-priority".to_owned()]));
        }
        state.directives.extend(server.run_time_names());
        let directives = state.directives.iter().filter_map(|name| Some((name.clone(), server.show(name)?))).collect();
        let unset = &state.directives - &server.run_time_names().collect();
        memory::check(&directives, observed)?;
        check_databases(&server, observed)?;

        let credentials = spec.archive_secret().map(|name| secrets.get(name)).transpose()?;
        // The password is a salt: a pod's annotation must not confirm a guess of the credentials.
        let digest = |settings: Value| hash(settings.to_string())[..16].to_owned();
        let template = |group| match spec.role_template(group) {
            Some(own) => json!([spec.pod_template, own]),
            None => json!(spec.pod_template),
        };
        let revision = |group, own: Value| digest(json!([password, image, template(group), own]));
        let (proxy, sentinel) = (spec.proxy.clone().unwrap_or_default(), spec.sentinel.clone().unwrap_or_default());
        let revisions = Revisions {
            server: revision(
                Some(Group::Shard(0)),
                json!([
                    spec.resources,
                    server.startup_lines(),
                    server.show("archive-url"),
                    spec.archive_secret(),
                    credentials
                ]),
            ),
            sentinel: revision(Some(Group::Sentinels), json!([sentinel.resources, sentinel.down_after_milliseconds])),
            proxy: revision(None, json!([proxy.resources, directives::of_proxy(spec)])),
            // With replicas, a StatefulSet gets its template without a trial.
            tried: digest(json!([
                password,
                template(Some(Group::Shard(0))),
                spec.resources,
                server.startup_lines(),
                spec.shard_size() == 1
            ])),
        };
        let is_file_new = secrets.mounted.get("server.conf").is_some_and(|old| !server.starts_like(old));
        let trials = Trials::new(spec, &revisions, is_file_new, observed);

        let mut sets = sizes(spec, observed);
        // A new shard would start with settings that have had no trial.
        let exists = |group| observed.sets.contains_key(&group) || observed.live_claims().any(|it| it.group == group);
        sets.retain(|group, _| trials.held.is_empty() || exists(*group));
        sets.extend(observed.sets.iter().filter(|(group, _)| trials.held.contains(group)));
        let hosts = |group| names.hosts(group, sets.get(&group).copied().unwrap_or(0));
        let in_use = observed.live_claims().filter(|claim| claim.origin.is_some());
        let volumes_in_use: Vec<_> = in_use.map(|claim| names.host(&names.pod(claim.group, claim.ordinal))).collect();
        let pod = json!({
            "group": names.resource, "port": PORT, "user": SYSTEM_USER, "tls": spec.tls.is_some(),
            "cluster": spec.topology == Topology::Cluster,
            "sentinels": hosts(Group::Sentinels),
            "shards": (0..spec.shard_count()).map(Group::Shard).map(hosts).collect::<Vec<_>>(),
            "has_volumes_in_use": has_volumes_in_use,
            "volumes_in_use": volumes_in_use,
            "had_data": state.had_volumes && !observed.may_start_empty(),
            "may_start_empty": observed.may_start_empty(),
            "archive": spec.archive.as_ref().filter(|_| state.init_secret(spec) == spec.archive_secret()).map(|it| &it.url),
            "follow": following.as_ref().map(|it| &it.lines),
            "restore": restore.map(|it| json!({"url": it.url, "time": it.time, "shards": spec.shard_count()})),
        });
        let texts = [
            ("server.conf", server.text()),
            ("sentinel.conf", programs::sentinel(spec, names, password)?),
            (&revisions.proxy_file(), programs::proxy(spec, names, password)?.text()),
            ("trial.conf", programs::trial(&server)?),
            ("password", password.clone()),
            ("pod.json", pod.to_string()),
            ("state.json", json!(state).to_string()),
        ];
        let mut files = Files::from(texts.map(|(name, text)| (name.to_owned(), text.into_bytes())));
        // Until a trial has passed, a server that restarts must find the configuration that fits its old pod.
        if observed.shards().all(|group| trials.held.contains(&group)) && !trials.held.is_empty() {
            files.extend(secrets.mounted.get("server.conf").map(|old| ("server.conf".to_owned(), old.clone())));
        }
        files.extend(access.mounted.clone());
        let mut desired =
            Desired { spec, image, state, files, directives, unset, access, sets, revisions, trials, following };
        if !desired.are_proxies_done(observed) {
            let current = desired.revisions.proxy_file();
            let earlier = secrets.mounted.iter().filter(|(name, _)| name.starts_with("proxy") && **name != current);
            desired.files.extend(earlier.map(|(name, text)| (name.clone(), text.clone())));
        }
        Ok(desired)
    }

    pub fn revision(&self, group: Group) -> &str {
        if group == Group::Sentinels { &self.revisions.sentinel } else { &self.revisions.server }
    }

    pub fn proxies(&self) -> usize {
        let default = if self.spec.topology == Topology::Standalone { 1 } else { 2 };
        self.spec.proxy.as_ref().and_then(|proxy| proxy.replicas).unwrap_or(default) as usize
    }

    pub fn are_proxies_done(&self, observed: &Observed) -> bool {
        observed.proxies.len() == self.proxies()
            && observed.proxies.iter().all(|pod| pod.is_ready && pod.revision == self.revisions.proxy)
    }

    /// A new image or pod template reaches the StatefulSets only when it has started in a proxy, which has no data to lose.
    pub fn is_proven(&self, observed: &Observed) -> bool {
        observed.proxies.iter().any(|pod| pod.has_started && pod.revision == self.revisions.proxy)
    }
}

/// The size that a group has in the end.
pub fn final_size(spec: &Spec, group: Group) -> usize {
    match group {
        Group::Sentinels if spec.topology == Topology::Sentinel => SENTINELS,
        Group::Shard(index) if index < spec.shard_count() => spec.shard_size(),
        _ => 0,
    }
}

/// Volumes without a StatefulSet may have slots or the primary's data, so they get pods even if the spec has no room for them.
fn sizes(spec: &Spec, observed: &Observed) -> BTreeMap<Group, usize> {
    let wanted = (0..spec.shard_count())
        .map(Group::Shard)
        .chain([Group::Sentinels])
        .map(|group| (group, final_size(spec, group)));
    let orphans = observed.live_claims().filter(|claim| !observed.sets.contains_key(&claim.group));
    let mut sizes = observed.sets.clone();
    for (group, size) in
        wanted.chain(orphans.map(|claim| (claim.group, claim.ordinal + 1))).filter(|(_, size)| *size > 0)
    {
        sizes.entry(group).and_modify(|known| *known = size.max(*known)).or_insert(size);
    }
    sizes
}

fn check_names(spec: &Spec, name: &str) -> Result<(), Problem> {
    let is_label = name.len() <= 40 && name.starts_with(char::is_alphabetic) && !name.contains('.');
    InvalidSpec.unless(is_label, "the name must begin with a letter, and have at most 40 characters and no dot")?;
    let urls = [spec.archive.as_ref().map(|it| &it.url), spec.restore_from.as_ref().map(|it| &it.url)];
    let urls = urls.map(|url| url.map(|url| url.trim_end_matches('/')));
    for url in urls.iter().flatten() {
        let has_scheme = ["s3://", "gs://", "az://", "file:///"].iter().any(|scheme| url.starts_with(scheme));
        InvalidSpec.unless(
            has_scheme && !url.contains(['@', '?']),
            "an archive needs an s3://, gs://, az:// or file:/// URL without credentials",
        )?;
    }
    InvalidSpec.unless(urls[0].is_none() || urls[0] != urls[1], "archive.url must differ from restoreFrom.url")
}

/// Pods with different system passwords cannot replicate or vote together, so a new one needs a restart of all at once.
fn check_system_password(secrets: &Secrets, observed: &Observed) -> Result<(), Problem> {
    let has_running_pod = observed.members.iter().any(|it| it.pod.is_running && !it.pod.is_terminating);
    let Names { resource, .. } = &observed.names;
    RecoveryNeeded.unless(
        !(secrets.is_system_password_new && has_running_pod),
        format!(
            "the Secrets {resource}-config and {resource}-system are gone, and the pods still use their password. Restore one of \
             them, or restart all pods at once, which loses the data that are on no volume: kubectl delete pod -l {INSTANCE}={resource}"
        ),
    )
}

fn check_metadata(spec: &Spec) -> Result<(), Problem> {
    let all = spec.common_metadata.iter().chain(spec.service_template.iter().flat_map(|it| &it.metadata));
    all.flat_map(|it| it.labels.keys().chain(it.annotations.keys())).try_for_each(|key| {
        InvalidSpec
            .unless(!key.starts_with("rubellite.io/") && key != COMPONENT, format!("{key} is set by the operator"))
    })
}

fn check_volumes(spec: &Spec, observed: &Observed) -> Result<(), Problem> {
    let size = spec.storage.as_ref().and_then(|storage| quantity::bytes(&storage.size));
    InvalidSpec.unless(size.is_some() == spec.storage.is_some(), "storage.size must be a quantity such as 20Gi")?;
    for claim in observed.live_claims() {
        let name = &claim.name;
        InvalidSpec.unless(
            claim.topology.is_none_or(|it| it == spec.topology),
            format!("the volume {name} is from another topology"),
        )?;
        // A request that has not been met can be withdrawn.
        let least =
            claim.capacity.iter().chain([&claim.size]).min_by_key(|it| quantity::bytes(it)).unwrap_or(&claim.size);
        let fits = size.is_some() && (claim.group == Group::Sentinels || quantity::bytes(least) <= size);
        InvalidSpec.unless(fits, format!("storage.size must be at least {least}, the size of the volume {name}"))?;
    }
    Ok(())
}

/// An AOF may select a database that is empty by now. Without that database, its writes would be replayed into another.
fn check_databases(server: &Directives, observed: &Observed) -> Result<(), Problem> {
    ["databases", "cluster-databases"].into_iter().try_for_each(|name| {
        let current = observed.servers().map(|member| member.report.config.number(name)).max().unwrap_or(0);
        let wanted = server.show(name).and_then(|count| count.parse().ok());
        InvalidSpec.unless(wanted >= Some(current), format!("{name} cannot be reduced below {current}"))
    })
}
