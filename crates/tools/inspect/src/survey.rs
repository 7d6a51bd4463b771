//! Finds and reads all servers of a deployment, starting from one.
//!
//! ```text
//!   seeds ─► replicas, primary, cluster nodes ─► … ─► no new ones ─┬─► Sentinels, by their hello messages ─► …
//!                     with the password                            └─ without it from here on
//! ```
//!
//! A member of a group is one server at its listed address, whichever of its ports was named.
//!
//! Any client can publish a hello message. So neither its sender nor a server that only its sender names gets the password.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Instant;

use client::Address;

use crate::access::{Access, Failure};
use crate::picture::{Picture, Server, order};
use crate::probe::{self, AT_ONCE, Depth, Probe, RETRY_FORBIDDEN};
use crate::shard_memory::Measurements;
use crate::text::{several, shown};
use crate::{group, hello, machine};

/// The servers that one survey reads.
const MOST: usize = 500;

/// Reads the server that was named, and all that belong to it. Other active-active sites do not.
pub fn survey(access: &Access) -> Survey {
    Surveyor::single_use(access).survey(&[access.server.address()])
}

/// The result of a survey, which may have gaps. To get at the servers, a caller says which gaps it accepts.
#[derive(Clone, Debug)]
pub struct Survey(Picture);

/// Why a survey does not cover the whole deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    Empty,
    Unreachable {
        address: Address,
        failure: Failure,
    },
    /// This server is known only through a Sentinel hello message, and needs the password or holds data.
    Unverified(Address),
    /// Sentinels are connected to this server, but none was heard.
    MissedSentinels(Address),
    TooMany {
        left_out: usize,
    },
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Gap::Empty => f.write_str("no server was given"),
            Gap::Unreachable { address, failure } => f.write_str(&shown(&format!("{address}: {failure}"))),
            Gap::Unverified(address) => write!(f, "{}: {}", shown(&address.to_string()), Failure::PasswordWithheld),
            Gap::MissedSentinels(address) => {
                write!(f, "{} has Sentinels that were not found: name one of them", shown(&address.to_string()))
            }
            Gap::TooMany { left_out } => {
                write!(f, "the deployment has {} beyond the limit of {MOST}", several(*left_out as i64, "server"))
            }
        }
    }
}

impl std::error::Error for Gap {}

impl Gap {
    pub(crate) fn of(server: &Server) -> Option<Gap> {
        Some(Gap::Unreachable { failure: server.failure()?, address: server.address.clone() })
    }
}

/// A server to which Sentinels are connected, if no Sentinel is known.
fn unannounced(picture: &Picture) -> Option<&Server> {
    let is_known = picture.sentinels().next().is_some() || picture.data().any(Server::is_member);
    picture.data().find(|server| hello::expected(server) > 0).filter(|_| !is_known)
}

impl Survey {
    /// From readings of a fixed list of servers.
    pub fn of(servers: Vec<Server>) -> Survey {
        Survey(Picture { servers, ..Picture::default() })
    }

    /// Every server was read to the end.
    pub fn complete(self) -> Result<Picture, Gap> {
        let picture = self.allow_unreachable()?;
        picture.servers.iter().find_map(Gap::of).map_or(Ok(picture), Err)
    }

    /// The first server has answered, and every other one was tried. Those may have a [`Server::failure`].
    pub fn allow_unreachable(self) -> Result<Picture, Gap> {
        let Survey(picture) = self;
        Gap::of(picture.servers.first().ok_or(Gap::Empty)?).map_or(Ok(()), Err)?;
        let is_doubtful =
            |it: &&Server| it.lacks_login() || it.is_unverified && !it.info.is_empty() && !it.is_sentinel();
        match (picture.servers.iter().find(is_doubtful), picture.left_out) {
            (Some(server), _) => Err(Gap::Unverified(server.address.clone())),
            (None, 0) => Ok(picture),
            (None, left_out) => Err(Gap::TooMany { left_out }),
        }
    }

    /// For a tool that changes roles, which it must not do behind the back of Sentinels.
    pub fn with_sentinels(self) -> Result<Survey, Gap> {
        let missed = unannounced(&self.0).map(|server| Gap::MissedSentinels(server.address.clone()));
        missed.map_or(Ok(self), Err)
    }

    /// Whatever was read, for a report that shows the gaps itself.
    pub fn partial(self) -> Picture {
        self.0
    }
}

/// Makes surveys, and keeps its connections between them.
pub struct Surveyor {
    access: Access,
    depth: Depth,
    keeps_connections: bool,
    /// By address, and by whether it gets the password.
    probes: BTreeMap<(Address, bool), Probe>,
    /// Servers that have rejected the user. Each further attempt would be an entry in their `ACL LOG`.
    rejected: BTreeMap<Address, (Instant, Server)>,
    /// The Sentinels that were heard, by server and the number of Sentinels connected to it.
    heard: BTreeMap<(Address, usize), Vec<Address>>,
    /// `None` if slots are not measured.
    measurements: Option<Measurements>,
}

impl Surveyor {
    /// Sentinels are found from a server only with `depth.clients`.
    pub fn new(access: &Access, depth: Depth) -> Self {
        let (probes, rejected, heard, measurements) = Default::default();
        Surveyor { access: access.clone(), depth, keeps_connections: true, probes, rejected, heard, measurements }
    }

    /// Closes each connection after its reading, so that a large deployment needs few file descriptors.
    pub(crate) fn single_use(access: &Access) -> Self {
        Surveyor { keeps_connections: false, ..Surveyor::new(access, Depth::ALL) }
    }

    /// Also measures the memory of the slots of uneven shards.
    pub fn measuring_slots(self) -> Self {
        Surveyor { measurements: Some(Measurements::default()), ..self }
    }

    /// Lets the next survey log in to these servers even if they have just rejected that.
    pub fn retry_logins(&mut self, addresses: &[Address]) {
        self.rejected.retain(|address, _| !addresses.contains(address));
    }

    /// The first seed is the first server of the result.
    pub fn survey(&mut self, seeds: &[Address]) -> Survey {
        self.rejected.retain(|_, (at, _)| at.elapsed() < RETRY_FORBIDDEN);
        let (mut picture, mut known) = (Picture::default(), BTreeSet::new());
        self.explore(true, seeds.to_vec(), &mut known, &mut picture);
        let verified = picture.servers.len();
        let sentinels = self.listen(&picture);
        self.explore(false, sentinels, &mut known, &mut picture);
        for server in &mut picture.servers[verified..] {
            server.is_unverified = self.access.has_password();
        }
        if let Some((_, others)) = picture.servers.split_first_mut() {
            others.sort_by_key(|server| order(&server.address));
        }
        if picture.servers.iter().any(|server| !server.process.is_empty()) {
            picture.machine = Some(machine::machine());
        }
        if let Some(measurements) = &mut self.measurements {
            measurements.add_to(&mut picture, &self.access);
        }
        Survey(picture)
    }

    /// Adds the servers at `next`, and those that they name, until all are known.
    fn explore(&mut self, logs_in: bool, mut next: Vec<Address>, known: &mut BTreeSet<Address>, picture: &mut Picture) {
        while !next.is_empty() {
            next.retain(|address| known.insert(address.clone()));
            let room = MOST.saturating_sub(picture.servers.len()).min(next.len());
            picture.left_out += next.split_off(room).len();
            let servers: Vec<Server> = next.chunks(AT_ONCE).flat_map(|batch| self.read(logs_in, batch)).collect();
            next = servers.iter().flat_map(Server::neighbours).collect();
            let sentinels: BTreeSet<Address> = servers.iter().flat_map(Server::named_sentinels).collect();
            next.iter().filter(|_| logs_in).for_each(|it| self.access.expect(it, sentinels.contains(it)));
            servers.into_iter().for_each(|server| add(picture, server));
        }
        // A proxy also names the Sentinel port of a member that is down.
        let ports: Vec<Address> = picture.listed().iter().filter_map(group::sentinel_of).collect();
        picture.servers.retain(|server| !server.info.is_empty() || !ports.contains(&server.address));
    }

    fn read(&mut self, logs_in: bool, addresses: &[Address]) -> Vec<Server> {
        let access = if logs_in { self.access.clone() } else { self.access.anonymous() };
        let key = |address: &Address| (address.clone(), logs_in);
        let due = addresses.iter().filter(|address| !self.rejected.contains_key(address));
        let probe = |it: &Address| self.probes.remove(&key(it)).unwrap_or_else(|| Probe::new(&access, it.clone()));
        let mut probes: Vec<Probe> = due.map(probe).collect();
        let mut read = probe::read_all(&mut probes, self.depth).into_iter();
        if self.keeps_connections {
            self.probes.extend(probes.into_iter().map(|probe| (key(probe.address()), probe)));
        }
        let server = |address| self.rejected.get(address).map(|(_, server)| server.clone()).or_else(|| read.next());
        let servers: Vec<Server> = addresses.iter().filter_map(server).collect();
        for server in servers.iter().filter(|server| server.failure().is_some_and(|failure| failure.is_denial())) {
            self.rejected.entry(server.address.clone()).or_insert_with(|| (Instant::now(), server.clone()));
        }
        servers
    }

    /// The Sentinels that announce themselves, unless one is known already.
    fn listen(&mut self, picture: &Picture) -> Vec<Address> {
        let Some(server) = unannounced(picture) else { return Vec::new() };
        let heard = self.heard.entry((server.address.clone(), hello::expected(server)));
        heard.or_insert_with(|| hello::listen(&self.access, server)).clone()
    }
}

/// A server may have several addresses. Its run ID shows that it is known already.
fn add(picture: &mut Picture, mut server: Server) {
    if group::is_embedded_sentinel(&server.info) && server.listed_address().is_some() {
        return;
    }
    let id = server.info.text("run_id");
    match picture.servers.iter_mut().find(|known| !id.is_empty() && known.info.text("run_id") == id) {
        Some(known) => {
            if server.listed_address().as_ref() == Some(&server.address) {
                std::mem::swap(known, &mut server);
            }
            // Another member's group port leads to the primary too, but says nothing about the primary's host.
            if !known.is_member() || order(&known.address).1 == order(&server.address).1 {
                known.aliases.push(server.address);
                known.ips.extend(server.ips);
            }
        }
        None => picture.servers.push(server),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use discovery::Fields;

    fn server(port: u16, info: &str) -> Server {
        Server { info: Fields::of_lines(info), ..Server::new(Address::tcp("a", port), String::new()) }
    }

    #[test]
    fn a_server_with_two_addresses_is_one() {
        let mut picture = Picture::default();
        for (port, id) in [(1, "x"), (2, "x"), (3, "y"), (4, ""), (5, "")] {
            add(&mut picture, server(port, &format!("run_id:{id}")));
        }
        assert_eq!(picture.servers.len(), 4, "those that do not answer have no ID, and each is itself");
        assert_eq!(picture.position(&Address::tcp("a", 2)), Some(0));
    }

    #[test]
    fn a_member_is_one_server_at_its_listed_address() {
        let at = |host, port| Server { address: Address::tcp(host, port), ..group::recorded::member("a", "") };
        let sentinel = server(20_001, "redis_mode:sentinel\nrun_id:s\ngroup_server_run_id:a\ngroup_address:a:1");
        assert_eq!(sentinel.neighbours(), [Address::tcp("a", 1)]);
        let mut picture = Picture::default();
        for server in [sentinel, at("b", 10_001), at("a", 1), at("10.0.0.1", 1), at("c", 10_001)] {
            add(&mut picture, server);
        }
        let addresses = picture.servers.iter().map(|it| Vec::from_iter(it.addresses().map(Address::to_string)));
        assert_eq!(Vec::from_iter(addresses), [["a:1", "10.0.0.1:1"]]);
    }

    #[test]
    fn sentinels_that_were_not_heard_are_a_gap() {
        let mut primary = server(1, "role:master");
        primary.clients.push(Fields::of_words("id=1 name=sentinel-aa-cmd", ' '));
        let gap = |servers| Survey::of(servers).with_sentinels().err();
        assert_eq!(gap(vec![primary.clone()]), Some(Gap::MissedSentinels(primary.address.clone())));
        assert_eq!(gap(vec![primary, server(2, "redis_mode:sentinel")]), None);
    }

    #[test]
    fn each_gap_must_be_accepted() {
        let up = || server(1, "role:master");
        let gaps = |survey: Survey| [survey.clone().complete().err(), survey.allow_unreachable().err()];
        assert_eq!(gaps(Survey::of(vec![up()])), [None, None]);
        assert_eq!(gaps(Survey::of(Vec::new())), [Some(Gap::Empty), Some(Gap::Empty)]);

        let cut_short = Server { away: Some(Failure::TimedOut), ..server(2, "role:slave") };
        let gap = Some(Gap::Unreachable { address: Address::tcp("a", 2), failure: Failure::TimedOut });
        assert_eq!(gaps(Survey::of(vec![up(), cut_short.clone()])), [gap.clone(), None]);
        assert_eq!(gaps(Survey::of(vec![cut_short, up()])), [gap.clone(), gap]);

        let gap = Some(Gap::Unverified(Address::tcp("a", 2)));
        let unverified = Server { is_unverified: true, ..server(2, "role:master") };
        assert_eq!(gaps(Survey::of(vec![up(), unverified])), [gap.clone(), gap]);

        let gap = Some(Gap::TooMany { left_out: 3 });
        assert_eq!(
            gaps(Survey(Picture { servers: vec![up()], left_out: 3, ..Picture::default() })),
            [gap.clone(), gap]
        );
    }
}
