//! From what servers say of themselves to who they are to each other, and what is not well.

use std::fmt;

use client::Address;
use cluster_admin::order::{Keeps, Member, Members, Part, Way};
use cluster_admin::{Node, NodeId};
use inspect::picture::{Server, order};

use super::durable;
use crate::cluster::members::{open_slots, own, uncovered};

/// A program, as servers name theirs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    pub program: String,
    pub version: String,
    /// The fingerprint of the source code; empty for releases that do not report one.
    pub source: String,
    /// The first digits of the linker's number, as INFO has them.
    pub build: String,
}

/// Digits of a build that people are shown.
const SHOWN: usize = 8;

impl Release {
    /// This program.
    pub fn ours(source: &str) -> Release {
        let build = runtime::build_id::of_this_program().unwrap_or_default();
        Release {
            program: "Rubellite".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            source: source.to_owned(),
            build,
        }
    }

    pub fn of(server: &Server) -> Release {
        let (program, version) = server.program();
        let build = server.info.text("redis_build_id").to_owned();
        let source = server.info.text("rubellite_source_id").to_owned();
        Release { program: program.to_owned(), version: version.to_owned(), source, build }
    }

    /// Whether a server runs another program. Two builds of the same source differ only on this host: elsewhere they may
    /// be for another CPU.
    pub fn is_replaced_by(&self, ours: &Release, is_here: bool) -> bool {
        self.version != ours.version
            || self.source != ours.source
            || is_here && !ours.build.is_empty() && !ours.build.starts_with(&self.build)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.program, self.version)?;
        match (self.source.get(..SHOWN), self.build.get(..SHOWN)) {
            (Some(source), Some(build)) => write!(f, " (source {source}, build {build})"),
            (Some(source), None) => write!(f, " (source {source})"),
            (None, Some(build)) => write!(f, " (build {build})"),
            (None, None) => Ok(()),
        }
    }
}

/// Asks for the run ID of the server at an address.
type Identify<'a> = &'a dyn Fn(&Address) -> Option<String>;

/// Who the servers are to each other; or what is not well, a line for each thing. `names` are theirs, in the same order.
pub fn read(
    names: &[&str],
    servers: &[Server],
    ours: &Release,
    identify: Identify<'_>,
) -> Result<Members, Vec<String>> {
    let mut wrong: Vec<String> = Vec::new();
    let own_nodes: Vec<Option<Node>> = servers.iter().map(|server| own(&server.nodes)).collect();
    let mut members = Vec::new();
    for (at, (server, name)) in servers.iter().zip(names).enumerate() {
        wrong.extend(trouble(server).map(|what| format!("{name} {what}")));
        let part = part(at, servers, &own_nodes, identify);
        if part.is_none() && !server.info.is_empty() {
            wrong.push(format!("{name} replicates from a server outside this deployment"));
        }
        let is_old = Release::of(server).is_replaced_by(ours, server.process.is("here", "yes"));
        let primary = if let Some(Part::Follows(primary)) = part { Some(&servers[primary]) } else { None };
        // An old replica is restarted anyway, and may be unable to join before that.
        if !is_old && primary.is_some_and(|primary| durable::is_joining(server, primary)) {
            wrong.push(format!("{name} is not in the in-sync set yet"));
        }
        members.push(Member {
            name: (*name).to_owned(),
            is_old,
            part: part.unwrap_or(Part::Leads),
            way: Way::Alone,
            may_lead: primary.is_none_or(|primary| may_lead(server, primary)),
            remembers: server.is_in_cluster() || !server.info.text("config_file").is_empty(),
            keeps: match (server.info.text("aof_enabled"), server.config.get("save")) {
                ("1", _) => Keeps::All,
                (_, Some("")) => Keeps::Nothing,
                _ => Keeps::Saves,
            },
            keys: server.keys(),
        });
    }
    wrong.extend(cluster_trouble(&own_nodes));
    if !wrong.is_empty() {
        return Err(wrong);
    }
    let mut members = Members(members);
    for at in 0..members.0.len() {
        members.0[at].way = way(&servers[members.leader(at)], servers, identify);
    }
    Ok(members)
}

/// Whether a replica can be promoted once it is in sync.
fn may_lead(replica: &Server, primary: &Server) -> bool {
    let priority = match durable::is_on(primary) {
        true if !durable::can_join(replica, primary) => return false,
        // INFO shows 0 until it is a member.
        true => replica.config.get("replica-priority"),
        false => replica.info.get("slave_priority"),
    };
    replica.is_in_cluster() || priority != Some("0")
}

/// What speaks against touching anything now; of one server the first.
fn trouble(server: &Server) -> Option<String> {
    let info = &server.info;
    if info.is_empty() {
        return Some(format!("is unreachable: {}", server.silence()));
    }
    if server.program().0 != "Rubellite" {
        let (program, version) = server.program();
        return Some(format!("is {program} {version}: `rubellite adopt` replaces it"));
    }
    if let Some(primary) = server.watched.iter().find(|primary| !primary.is("usable", "yes")) {
        return Some(format!("cannot fail over {}: {}", primary.text("name"), primary.text("usable")));
    }
    if let Some(primary) = server.watched.iter().find(|primary| !primary.is("flags", "master")) {
        return Some(format!("sees {} as {}", primary.text("name"), primary.text("flags")));
    }
    if info.is("loading", "1") {
        return Some(format!("is loading its data, {} %", info.text("loading_loaded_perc")));
    }
    if server.is_replica() && !info.is("master_link_status", "up") {
        let why = info.get("master_link_down_reason").map(|why| format!(": {why}"));
        return Some(format!("is not connected to its primary{}", why.unwrap_or_default()));
    }
    if let Some(why) = durable::trouble(server) {
        return Some(why);
    }
    let has = |name: &str| server.config.get(name).is_some_and(|value| !value.is_empty());
    let is_primary = !server.is_sentinel() && !server.is_replica() && info.int("connected_slaves") > Some(0);
    (is_primary && has("requirepass") && !has("masterauth") && !has("primaryauth"))
        .then(|| "has a password but no `masterauth`, so it could not replicate from the new primary".to_owned())
}

fn cluster_trouble(own: &[Option<Node>]) -> Vec<String> {
    let nodes = || own.iter().flatten();
    let (open, gaps) = (open_slots(nodes()), uncovered(nodes()));
    let mut wrong = Vec::new();
    if !open.is_empty() {
        wrong.push(format!("slots are migrating: {open}"));
    }
    if nodes().next().is_some() && !gaps.is_empty() {
        wrong.push(format!("no node serves the slots {gaps}"));
    }
    wrong
}

/// `None`: it follows somebody unknown.
fn part(at: usize, servers: &[Server], own: &[Option<Node>], identify: Identify<'_>) -> Option<Part> {
    let server = &servers[at];
    if server.is_sentinel() {
        return Some(Part::Sentinel);
    }
    let follows = match &own[at] {
        Some(node) => node.primary.as_ref().map(|primary| by_id(own, primary)),
        None if server.is_replica() => {
            let port = server.info.int("master_port").and_then(|port| u16::try_from(port).ok()).unwrap_or(0);
            Some(by_address(servers, server.info.text("master_host"), port, identify))
        }
        None => None,
    };
    follows.map_or(Some(Part::Leads), |found| found.map(Part::Follows))
}

fn by_id(own: &[Option<Node>], id: &NodeId) -> Option<usize> {
    own.iter().position(|node| node.as_ref().is_some_and(|node| node.id == *id))
}

/// A server may be called by several names; then its port identifies it, or its run ID if others have the same port.
fn by_address(servers: &[Server], host: &str, port: u16, identify: Identify<'_>) -> Option<usize> {
    let data = || servers.iter().enumerate().filter(|(_, server)| !server.is_sentinel());
    let exact = data().find(|(_, server)| server.address == Address::tcp(host, port));
    let mut alike = data().filter(|(_, server)| order(&server.address).1 == port);
    let by_run_id = || {
        let id = identify(&Address::tcp(host, port))?;
        data().find(|(_, server)| server.info.is("run_id", &id))
    };
    exact.or_else(|| alike.next().filter(|_| alike.next().is_none())).or_else(by_run_id).map(|(at, _)| at)
}

/// Who arranges a change of this primary.
fn way(primary: &Server, servers: &[Server], identify: Identify<'_>) -> Way {
    if primary.is_in_cluster() {
        return Way::Cluster;
    }
    let watched = servers.iter().flat_map(|server| &server.watched);
    let is_it = |group: &&discovery::Fields| {
        let port = group.int("port").and_then(|port| u16::try_from(port).ok()).unwrap_or(0);
        by_address(servers, group.text("ip"), port, identify).is_some_and(|at| servers[at].address == primary.address)
    };
    { watched }.find(is_it).map_or(Way::Alone, |group| Way::Sentinels(group.text("name").to_owned()))
}

/// How far a server's history goes.
pub fn offset(server: &Server) -> i64 {
    let field = if server.is_replica() { "slave_repl_offset" } else { "master_repl_offset" };
    server.info.int(field).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use discovery::Fields;

    fn ours() -> Release {
        Release {
            program: "Rubellite".to_owned(),
            version: "2.0.0".to_owned(),
            source: String::new(),
            build: "abcdef0123456789abcd".to_owned(),
        }
    }

    fn server(port: u16, info: &str) -> Server {
        let mut server = Server::new(Address::tcp("127.0.0.1", port), String::new());
        let info = format!("rubellite_version:1.0.0\nconfig_file:/c\naof_enabled:1\n{}", info.replace(' ', "\n"));
        server.info = Fields::of_lines(&info);
        server
    }

    const REPLICA: &str = "role:slave master_host:localhost master_port:1 master_link_status:up slave_priority:100";

    fn parts(servers: &[Server]) -> Result<Vec<(Part, Way)>, String> {
        let names: Vec<String> = servers.iter().map(|server| server.address.to_string()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let identify = |address: &Address| (*address == Address::tcp("db-0", 1)).then(|| "p".to_owned());
        let members = read(&names, servers, &ours(), &identify).map_err(|wrong| wrong.join("; "))?;
        Ok(members.0.into_iter().map(|member| (member.part, member.way)).collect())
    }

    #[test]
    fn replicas_find_their_primary_under_another_name() {
        let mut group = vec![server(1, "role:master"), server(2, REPLICA)];
        assert_eq!(parts(&group).unwrap(), [(Part::Leads, Way::Alone), (Part::Follows(0), Way::Alone)]);
        let mut sentinel = server(3, "redis_mode:sentinel");
        sentinel.watched = vec![Fields::of_lines("name:m\nip:127.0.0.1\nport:1\nusable:yes\nflags:master")];
        group.push(sentinel);
        let watched = Way::Sentinels("m".to_owned());
        assert_eq!(parts(&group).unwrap()[..2], [(Part::Leads, watched.clone()), (Part::Follows(0), watched)]);
        group.remove(0);
        assert!(parts(&group).unwrap_err().contains("127.0.0.1:2 replicates from a server outside this deployment"));
    }

    #[test]
    fn servers_on_the_same_port_are_identified_by_run_id() {
        let mut replica = server(1, &REPLICA.replace("localhost", "db-0"));
        replica.address = Address::tcp("127.0.0.2", 1);
        let mut sentinel = server(3, "redis_mode:sentinel");
        sentinel.watched = vec![Fields::of_lines("name:m\nip:db-0\nport:1\nusable:yes\nflags:master")];
        let found = parts(&[server(1, "role:master run_id:p"), replica, sentinel]).unwrap();
        assert_eq!(found[1], (Part::Follows(0), Way::Sentinels("m".to_owned())));
    }

    #[test]
    fn an_upgraded_replica_is_waited_for_until_it_is_in_the_in_sync_set() {
        let group = |version: &str, member: u8| {
            let leads = "role:master durability_state:leading durability_version:3";
            let primary = server(1, &format!("{leads} durability_replica0:copy=c,member={member}"));
            let mut replica = server(2, "");
            let info = format!(
                "rubellite_version:{version} redis_build_id:abcdef {} durability_mode:replicated durability_copy:c \
                 durability_member:{member}",
                REPLICA.replace(":100", ":0")
            );
            replica.info = Fields::of_lines(&info.replace(' ', "\n"));
            read(&["p", "r"], &[primary, replica], &ours(), &|_| None)
        };
        assert!(group("1.0.0", 0).unwrap().0[1].may_lead, "the plan includes the failover");
        assert_eq!(group("2.0.0", 0).unwrap_err(), ["r is not in the in-sync set yet"]);
        assert!(group("2.0.0", 1).is_ok());
    }

    #[test]
    fn other_source_code_counts_on_every_host() {
        let release = |source: &str| Release { source: source.to_owned(), ..ours() };
        for (source, is_old) in [("", true), ("1111", true), ("2222", false)] {
            assert_eq!(release(source).is_replaced_by(&release("2222"), false), is_old, "{source}");
        }
    }

    #[test]
    fn who_is_not_well_is_told() {
        for (info, expect) in [
            ("role:master loading:1 loading_loaded_perc:12.5", "is loading its data, 12.5 %"),
            ("role:slave master_port:1 master_link_status:down", "is not connected to its primary"),
        ] {
            assert!(parts(&[server(1, "role:master"), server(2, info)]).unwrap_err().contains(expect), "{info}");
        }
        let mut another = server(1, "");
        another.info = Fields::of_lines("valkey_version:9.1.2\nrole:master");
        assert!(parts(&[another]).unwrap_err().contains("is Valkey 9.1.2: `rubellite adopt`"));
        let away = Server::new(Address::tcp("127.0.0.1", 2), String::new());
        assert!(parts(&[server(1, "role:master"), away]).unwrap_err().contains("is unreachable"));
        let mut locked = server(1, "role:master connected_slaves:1");
        locked.config = Fields::of_lines("requirepass:(set)\nmasterauth:");
        assert!(parts(&[locked, server(2, REPLICA)]).unwrap_err().contains("`masterauth`"));
    }

    #[test]
    fn builds_count_on_this_machine_alone() {
        let release =
            |version: &str, build: &str| Release { version: version.to_owned(), build: build.to_owned(), ..ours() };
        let old = |version, build, is_here| release(version, build).is_replaced_by(&ours(), is_here);
        assert!(old("1.0.0", "abcdef0123456789", true) && old("1.0.0", "0", false));
        assert!(!old("2.0.0", "abcdef0123456789", true) && old("2.0.0", "99", true) && !old("2.0.0", "99", false));
        assert_eq!(release("1.0.0", "0123456789abcdef").to_string(), "Rubellite 1.0.0 (build 01234567)");
    }
}
