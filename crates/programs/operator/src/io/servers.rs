//! Commands to servers and Sentinels, on blocking threads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use client::{Address, Caller, Client, Options, Security, Value};
use cluster_admin::planner::{self, Command};
use discovery::sentinel::{Instance, instances};
use discovery::{Fields, Node};
use futures_util::future::join_all;
use operate::link::Link;

use super::{certificates, migration};
use crate::desired::final_size;
use crate::desired::migration::{SAME_GROUP, Source};
use crate::desired::secrets::Secrets;
use crate::names::{PORT, SYSTEM_USER};
use crate::observed::{Member, Observed, Pod, Report};
use crate::problem::{Cause::StepFailed, Problem};
use crate::resource::{Files, Spec, Topology};

const TIMEOUT: Option<Duration> = Some(Duration::from_secs(3));

impl From<client::Error> for Problem {
    fn from(error: client::Error) -> Problem {
        StepFailed.with(if matches!(error, client::Error::TimedOut) {
            "timed out".to_owned()
        } else {
            error.to_string()
        })
    }
}

/// A connection for each pod's UID, with the time of its last use. It lets the operator manage a server that has reached `maxclients`.
#[derive(Clone, Default)]
pub struct Pool(Arc<Mutex<BTreeMap<String, (Instant, Client)>>>);

impl Pool {
    const UNUSED: Duration = Duration::from_secs(120);

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, Client)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Clone)]
pub struct Servers {
    pool: Pool,
    /// For the resource's pods.
    security: Security,
    /// For the source of a migration with `tls`.
    source_tls: Security,
    password: Arc<str>,
}

/// TLS with these certificate files, which may be missing.
fn tls(files: &Files) -> Security {
    Security::tls(match certificates::read(files) {
        Ok(Some(credentials)) => Ok(Caller::from(&credentials)),
        Ok(None) => Err("the resource has no certificate".to_owned()),
        Err(problem) => Err(problem.message),
    })
}

fn options(security: Security) -> Options {
    Options { connect_timeout: TIMEOUT, read_timeout: TIMEOUT, write_timeout: TIMEOUT, ..Options::new(security) }
}

impl Servers {
    /// `has_tls` says whether the resource has `tls`.
    pub fn new(has_tls: bool, secrets: &Secrets, pool: Pool) -> Servers {
        pool.lock().retain(|_, (used, _)| used.elapsed() < Pool::UNUSED);
        // The pods' Secret is created only after the source has answered, and a person may have deleted it.
        let source_tls = tls(&secrets.certificates.files);
        let security = match has_tls.then(|| tls(&secrets.mounted)) {
            None => Security::Plain,
            Some(Security::Unavailable(_)) => source_tls.clone(),
            Some(mounted) => mounted,
        };
        Servers { pool, security, source_tls, password: secrets.system_password.as_str().into() }
    }

    /// Fills in the report of each running pod.
    pub async fn ask_all(&self, observed: &mut Observed, spec: &Spec, secrets: &Secrets) {
        let group = &observed.names.resource;
        let running = observed
            .members
            .iter_mut()
            .filter(|it| it.pod.is_running && !it.pod.is_terminating && !it.pod.ip.is_empty());
        let questions = running.map(|member| async move {
            let (group, directives) = (group.clone(), Vec::from_iter(secrets.state.directives.clone()));
            let is_leaving = final_size(spec, member.group) == 0;
            let report = self.with(&member.pod, move |client| report(client, &group, &directives, is_leaving)).await;
            member.report = report.unwrap_or_else(|problem| Report { error: problem.message, ..Report::default() });
        });
        join_all(questions.collect::<Vec<_>>()).await;
        if observed.may_lack_functions() {
            self.list_functions(&mut observed.members).await;
        }
        if let Some(Ok(source)) = spec.migrate_from.as_ref().map(|it| Source::new(it, secrets)) {
            let is_new = spec.topology == Topology::Sentinel && observed.sets.is_empty();
            let (servers, group) = (self.clone(), is_new.then(|| group.clone()));
            let report = blocking(move || {
                let mut report = migration::report(&mut servers.link_source(&source)?)?;
                if let Some(group) = group {
                    report.set(SAME_GROUP, u8::from(migration::has_group(servers.connect_source(&source)?, &group)));
                }
                Ok(report)
            });
            observed.source = Some(report.await.map_err(|problem| problem.message));
        }
    }

    /// Apart from the report, because a durable primary holds this reply while it cannot commit.
    async fn list_functions(&self, members: &mut [Member]) {
        let questions = members.iter_mut().filter(|it| it.is_primary() && it.is_serving()).map(|member| async move {
            let reply = self.with(&member.pod, |client| call(client, &["FUNCTION", "LIST", "WITHCODE"])).await;
            member.report.functions = reply.ok().and_then(|reply| planner::Report::parse_functions(&reply));
        });
        join_all(questions.collect::<Vec<_>>()).await;
    }

    pub async fn send(&self, pod: &Pod, command: Command) -> Result<(), Problem> {
        let reply = self.with(pod, move |client| call(client, &command)).await;
        match reply {
            // Nodes pass a CLUSTER FORGET on to each other.
            Err(problem) if problem.message.contains("Unknown node") => Ok(()),
            reply => reply.map(drop),
        }
    }

    pub async fn cut_over(
        &self,
        source: Source,
        fence: [u64; 2],
        pod: &Pod,
        directives: Vec<String>,
    ) -> Result<(), Problem> {
        let (servers, pod) = (self.clone(), pod.clone());
        blocking(move || {
            let mut first = Link::over(Address::tcp(&pod.name, PORT), servers.connect(&pod)?);
            migration::cut_over(&mut servers.link_source(&source)?, fence, &mut first, &directives)
        })
        .await
    }

    pub async fn lift_fence(&self, source: Source, limits: [u64; 2]) -> Result<(), Problem> {
        let servers = self.clone();
        blocking(move || migration::set_limits(&mut servers.link_source(&source)?, limits)).await
    }

    fn link_source(&self, source: &Source) -> Result<Link, Problem> {
        Ok(Link::over(Address::tcp(&source.host, source.port), self.connect_source(source)?))
    }

    fn connect_source(&self, source: &Source) -> Result<Client, Problem> {
        let security = if source.tls { self.source_tls.clone() } else { Security::Plain };
        let mut client = Client::connect(&Address::tcp(&source.host, source.port), &options(security))?;
        if !source.password.is_empty() {
            log_in(&mut client, if source.user.is_empty() { "default" } else { &source.user }, &source.password)?;
        }
        Ok(client)
    }

    async fn with<T: Send + 'static>(
        &self,
        pod: &Pod,
        work: impl FnOnce(&mut Client) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        let (servers, pod) = (self.clone(), pod.clone());
        blocking(move || {
            let mut client = servers.connect(&pod)?;
            let result = work(&mut client)?;
            servers.pool.lock().insert(pod.uid, (Instant::now(), client));
            Ok(result)
        })
        .await
    }

    fn connect(&self, pod: &Pod) -> Result<Client, Problem> {
        let kept = self.pool.lock().remove(&pod.uid);
        if let Some((_, mut client)) = kept
            && client.call(&["PING"]).is_ok()
        {
            return Ok(client);
        }
        let mut client = Client::connect(&Address::tcp(&pod.ip, PORT), &options(self.security.clone()))?;
        log_in(&mut client, SYSTEM_USER, &self.password)?;
        Ok(client)
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Problem> + Send + 'static) -> Result<T, Problem> {
    tokio::task::spawn_blocking(work).await.map_err(|error| StepFailed.with(error.to_string()))?
}

fn log_in(client: &mut Client, user: &str, password: &str) -> Result<(), Problem> {
    // The error of an unknown command would quote the password.
    let redact = |problem: Problem| StepFailed.with(problem.message.replace(password, "(password)"));
    call(client, &["AUTH", user, password]).map(drop).map_err(redact)
}

fn call(client: &mut Client, command: &[impl AsRef<[u8]>]) -> Result<Value, Problem> {
    let reply = client.call(command)?;
    match reply.as_error() {
        Some(error) => Err(StepFailed.with(String::from_utf8_lossy(error))),
        None => Ok(reply),
    }
}

fn report(client: &mut Client, group: &str, directives: &[String], is_leaving: bool) -> Result<Report, Problem> {
    let mut report = Report { info: Fields::of_info(&call(client, &["INFO", "everything"])?), ..Report::default() };
    if report.info.is_sentinel() {
        report.instances.extend(Instance::parse(&call(client, &["SENTINEL", "MASTER", group])?));
        for list in ["REPLICAS", "SENTINELS"] {
            report.instances.extend(instances(&call(client, &["SENTINEL", list, group])?));
        }
        return Ok(report);
    }
    let elements = |reply: Value| reply.as_array().unwrap_or_default().to_vec();
    let query: Vec<&str> =
        ["CONFIG", "GET", "maxmemory", "*databases"].into_iter().chain(directives.iter().map(String::as_str)).collect();
    report.config = Fields::of_reply(&call(client, &query)?);
    report.users =
        elements(call(client, &["ACL", "USERS"])?).iter().filter_map(Value::as_str).map(str::to_owned).collect();
    if report.info.is_cluster() {
        // In this order, a migration that has ended is included in the slots.
        report.migrations =
            elements(call(client, &["CLUSTER", "GETSLOTMIGRATIONS"])?).iter().map(Fields::of_reply).collect();
        report.nodes = Node::parse_valid(&call(client, &["CLUSTER", "NODES"])?);
    }
    if is_leaving && let Some(own) = report.nodes.iter().find(|node| node.has_flag("myself")) {
        let count =
            |slot: cluster_admin::Slot| vec!["CLUSTER".to_owned(), "COUNTKEYSINSLOT".to_owned(), slot.to_string()];
        let counts = client.pipeline(&own.slots.iter().map(count).collect::<Vec<_>>())?;
        report.slot_keys = vec![0; cluster_admin::Slot::COUNT];
        for (slot, count) in own.slots.iter().zip(counts) {
            report.slot_keys[slot.index()] = count.as_int().unwrap_or(0).unsigned_abs();
        }
    }
    Ok(report)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;
    use crate::desired::secrets::TLS_FILES;
    use crate::names::Names;

    #[test]
    fn a_source_with_tls_gets_no_password_in_plain_text() {
        let names = Names { resource: "db".into(), namespace: "test".into(), domain: "local".into() };
        let mut secrets = Secrets::new(&names, BTreeMap::new(), [0; 32]);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let source = Source { host: "127.0.0.1".into(), port, tls: true, user: String::new(), password: "word".into() };
        let problem = Servers::new(true, &secrets, Pool::default()).connect_source(&source).unwrap_err();
        assert!(problem.message.contains("no certificate"), "{problem:?}");

        // No pod has these files yet.
        let read = |name| std::fs::read(format!("../../server/tls/certificates/{name}")).unwrap();
        let files = ["authority.crt", "server.crt", "server.key"].map(read);
        secrets.certificates.files = TLS_FILES.map(String::from).into_iter().zip(files).collect();
        let first_byte = std::thread::spawn(move || {
            let mut byte = [0];
            listener.accept().unwrap().0.read_exact(&mut byte).map(|()| byte[0]).unwrap()
        });
        assert!(Servers::new(true, &secrets, Pool::default()).connect_source(&source).is_err());
        assert_eq!(first_byte.join().unwrap(), 22, "the first connection begins with a TLS handshake");
    }
}
