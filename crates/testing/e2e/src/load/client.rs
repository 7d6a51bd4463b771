//! A client that finds its server as a library does, and never repeats a request that may have run.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::cluster::slot;
use crate::sentinels::NAME;
use crate::{Access, Connection, Reply, Server, wait};

/// The errors of a failover, restart or migration, which say that the request has not run.
const REFUSALS: &[&str] =
    &["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS", "UNBLOCKED"];

/// How a script is refused if the cluster goes down between its start and its first write.
const SCRIPT_REFUSAL: &str = "while the cluster is down";

/// Two nodes can redirect to each other for a moment.
const MAX_REDIRECTIONS: usize = 5;

/// The pause after a failed request.
pub(super) const BACKOFF: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Discovery {
    /// The client keeps its connection to the only address, whatever the replies.
    Fixed,
    /// It tries the servers in turn, and follows redirections.
    Servers,
    Sentinels,
}

/// An application's connection settings.
#[derive(Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub discovery: Discovery,
    pub addresses: Vec<SocketAddr>,
    pub access: Access,
    /// How long a reply may take.
    pub timeout: Duration,
}

impl Endpoint {
    pub fn fixed(server: &Server) -> Endpoint {
        Endpoint { discovery: Discovery::Fixed, ..Endpoint::servers([server]) }
    }

    pub fn servers<'s>(servers: impl IntoIterator<Item = &'s Server>) -> Endpoint {
        let servers: Vec<&Server> = servers.into_iter().collect();
        let addresses = servers.iter().map(|server| server.address()).collect();
        Endpoint {
            discovery: Discovery::Servers,
            addresses,
            access: servers[0].access.clone(),
            timeout: wait::PATIENCE,
        }
    }

    pub fn sentinels(group: &crate::Group) -> Endpoint {
        let access = group.servers[0].access.clone();
        Endpoint { discovery: Discovery::Sentinels, access, ..Endpoint::servers(&group.sentinels) }
    }

    /// For processes on this machine that the harness has not started.
    pub fn ports(discovery: Discovery, ports: impl IntoIterator<Item = u16>) -> Endpoint {
        let addresses = ports.into_iter().map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect();
        Endpoint { discovery, addresses, access: Access::default(), timeout: wait::PATIENCE }
    }
}

/// Why a request has not succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// It was not sent.
    Unreachable(String),
    /// The reply says that it has not run.
    Refused(String),
    /// It got no reply.
    Disconnected(String),
    /// The reply says that the outcome is unknown.
    Unknown(String),
    /// An error that an application cannot be expected to handle.
    Unexpected(String),
}

pub struct Client {
    endpoint: Endpoint,
    /// Loaded once on each connection, as client libraries do. `$SHA` in a request names it.
    pub(super) script: Option<&'static str>,
    sha: String,
    connections: HashMap<SocketAddr, Connection>,
    owners: HashMap<u16, SocketAddr>,
    /// The nodes that redirections have named, since those of the endpoint may leave the cluster.
    pub(super) learned: Vec<SocketAddr>,
    /// Gets the requests for slots without a known owner.
    default: Option<SocketAddr>,
    attempts: usize,
    /// The server that has answered last.
    pub answered: Option<SocketAddr>,
}

impl Client {
    pub fn new(endpoint: Endpoint) -> Client {
        let (connections, owners, learned, sha) = Default::default();
        Client { endpoint, script: None, sha, connections, owners, learned, default: None, attempts: 0, answered: None }
    }

    /// Changes the settings for new connections.
    pub(super) fn reconfigure(&mut self, endpoint: &Endpoint) {
        if self.endpoint != *endpoint {
            self.endpoint = endpoint.clone();
            self.learned.clear();
        }
    }

    /// Repeats a request until it succeeds. It must be safe to repeat.
    pub fn retry(&mut self, key: &str, request: &str) -> Result<Reply, Failure> {
        let start = Instant::now();
        loop {
            match self.send(key, &[request.to_owned()]).remove(0) {
                Err(failure) if !matches!(failure, Failure::Unexpected(_)) && start.elapsed() < wait::PATIENCE => {
                    std::thread::sleep(BACKOFF)
                }
                result => return result,
            }
        }
    }

    #[track_caller]
    pub fn set(&mut self, key: &str, value: &str) {
        assert_eq!(self.retry(key, &format!("SET {key} {value}")), Ok(Reply::Status("OK".into())), "{key}");
    }

    /// Asserts the value of a key.
    #[track_caller]
    pub fn expect(&mut self, key: &str, value: &str) {
        assert_eq!(self.retry(key, &format!("GET {key}")), Ok(Reply::Bulk(value.into())), "{key}");
    }

    /// Sends requests in one pipeline to the server of a key, and returns the last reply of each. The commands of a request are separated
    /// by `; `. A redirection is followed if it is the reply to all of them.
    pub(super) fn send(&mut self, key: &str, requests: &[String]) -> Vec<Result<Reply, Failure>> {
        let (slot, mut asked, mut results) = (slot(key.as_bytes()), None, Vec::new());
        for _ in 0..=MAX_REDIRECTIONS {
            let address = match asked.or(self.owners.get(&slot).copied()).map_or_else(|| self.discover(), Ok) {
                Ok(address) => address,
                Err(error) => return vec![Err(Failure::Unreachable(error.to_string())); requests.len()],
            };
            let is_asking = asked.take().is_some();
            results = self.exchange(address, is_asking, requests).unwrap_or_else(|it| vec![Err(it); requests.len()]);
            let failures: Vec<&Failure> = results.iter().filter_map(|result| result.as_ref().err()).collect();
            let is_fixed = self.endpoint.discovery == Discovery::Fixed;
            let redirections: Vec<_> = failures.iter().filter(|_| !is_fixed).filter_map(|it| redirection(it)).collect();
            let keeps_connection = |failure: &&Failure| match failure {
                Failure::Refused(_) => is_fixed || redirection(failure).is_some(),
                failure => matches!(failure, Failure::Unknown(_)),
            };
            match redirections.first().filter(|_| redirections.len() == requests.len()) {
                Some(&(target, true)) => asked = Some(target),
                Some(&(target, false)) => self.learn_owner(slot, target),
                None => {
                    if !failures.iter().all(keeps_connection) {
                        self.forget(address);
                    } else if !is_asking {
                        self.owners.insert(slot, address);
                    }
                    break;
                }
            }
        }
        results
    }

    /// Whether a replica confirms the last write in time.
    pub(super) fn is_replicated(&mut self) -> bool {
        let Some(address) = self.answered else { return false };
        let replies = self.exchange(address, false, &["WAIT 1 200".to_owned()]).inspect_err(|_| self.forget(address));
        matches!(replies.as_deref(), Ok([Ok(Reply::Integer(1..))]))
    }

    /// Whether the server that has answered last is still a primary. If not, the client turns away from it. A proxy may not say.
    pub(super) fn is_at_primary(&mut self) -> bool {
        let Some(address) = self.answered else { return false };
        let is_primary = match self.exchange(address, false, &["ROLE".to_owned()]).as_deref() {
            Ok([Ok(Reply::Array(role))]) => role.first().is_some_and(|name| name.text() != "slave"),
            Ok([Err(Failure::Unexpected(_))]) => true,
            _ => false,
        };
        if !is_primary {
            self.forget(address);
        }
        is_primary
    }

    fn learn_owner(&mut self, slot: u16, owner: SocketAddr) {
        self.owners.insert(slot, owner);
        if !self.learned.contains(&owner) {
            self.learned.push(owner);
        }
        self.connections.retain(|address, _| self.owners.values().any(|owner| owner == address));
    }

    /// Turns away from a server that does not serve. Others may know better.
    fn forget(&mut self, address: SocketAddr) {
        self.connections.remove(&address);
        self.owners.retain(|_, owner| *owner != address);
        self.default = None;
    }

    fn discover(&mut self) -> io::Result<SocketAddr> {
        if let Some(address) = self.default {
            return Ok(address);
        }
        let known = [&self.endpoint.addresses[..], &self.learned].concat();
        let mut address = known[self.attempts % known.len()];
        self.attempts += 1;
        if self.endpoint.discovery == Discovery::Sentinels {
            let access = Access { login: None, ..self.endpoint.access };
            let mut sentinel = Connection::open_with(address, &access, self.endpoint.timeout)?;
            let reply = sentinel.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME])?;
            let Reply::Array(named) = reply else { return Err(io::Error::other(reply.to_string())) };
            address = format!("{}:{}", named[0].text(), named[1].text()).parse().map_err(io::Error::other)?;
        }
        Ok(*self.default.insert(address))
    }

    fn exchange(
        &mut self,
        address: SocketAddr,
        is_asking: bool,
        requests: &[String],
    ) -> Result<Vec<Result<Reply, Failure>>, Failure> {
        let unreachable = |error: io::Error| Failure::Unreachable(error.to_string());
        let connection = match self.connections.entry(address) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(free) => {
                let Endpoint { access, timeout, .. } = &self.endpoint;
                let mut connection = Connection::open_with(address, access, *timeout).map_err(unreachable)?;
                if let Some(script) = self.script {
                    let reply = connection.call(&["SCRIPT", "LOAD", script]).map_err(unreachable)?;
                    self.sha =
                        first_error(&reply).map_or_else(|| Ok(reply.text()), |it| Err(Failure::Unreachable(it)))?;
                }
                free.insert(connection)
            }
        };
        let prefix = if is_asking { "ASKING; " } else { "" };
        let requests: Vec<_> = requests.iter().map(|it| prefix.to_owned() + &it.replace("$SHA", &self.sha)).collect();
        let lines: Vec<&str> = requests.iter().flat_map(|request| request.split("; ")).collect();
        let replies = connection.run_all(&lines).map_err(|error| Failure::Disconnected(error.to_string()))?;
        // The proxy may give its reason for disconnecting a client whose password has been replaced.
        let wrong_password = replies.iter().find_map(first_error).filter(|error| error.starts_with("WRONGPASS"));
        if let Some(error) = wrong_password.filter(|_| connection.call(&["PING"]).is_err()) {
            return Err(Failure::Unreachable(error));
        }
        self.answered = Some(address);
        let mut replies = replies.into_iter();
        let result = |request: &String| {
            let mut own: Vec<Reply> = replies.by_ref().take(request.split("; ").count()).collect();
            own.iter().find_map(first_error).map_or_else(|| Ok(own.remove(own.len() - 1)), |it| Err(classify(it)))
        };
        Ok(requests.iter().map(result).collect())
    }
}

fn first_error(reply: &Reply) -> Option<String> {
    match reply {
        Reply::Error(text) => Some(String::from_utf8_lossy(text).into_owned()),
        Reply::Array(replies) => replies.iter().find_map(first_error),
        _ => None,
    }
}

fn classify(error: String) -> Failure {
    let cause = error.trim_prefix("EXECABORT Transaction discarded because of: ").to_owned();
    if cause.contains("The outcome is unknown") {
        Failure::Unknown(cause)
    } else if cause.split(' ').next().is_some_and(|code| REFUSALS.contains(&code)) || cause.contains(SCRIPT_REFUSAL) {
        Failure::Refused(cause)
    } else {
        Failure::Unexpected(error)
    }
}

/// The target of a `MOVED` or an `ASK`, and whether it is an `ASK`.
fn redirection(failure: &Failure) -> Option<(SocketAddr, bool)> {
    let Failure::Refused(error) = failure else { return None };
    let (code, rest) = error.split_once(' ').filter(|(code, _)| ["MOVED", "ASK"].contains(code))?;
    Some((rest.rsplit_once(' ')?.1.parse().ok()?, code == "ASK"))
}
