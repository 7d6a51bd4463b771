//! From what servers say of themselves to who they are to each other, and what is not well.

use std::fmt;

use client::Address;
use cluster_admin::{Node, NodeId};
use inspect::picture::{Server, order};

use super::order::{Keeps, Member, Members, Part, Way};
use crate::cluster::members::{open_slots, own, uncovered};

/// A program, as servers name theirs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    pub program: String,
    pub version: String,
    /// The first digits of the linker's number, as INFO has them.
    pub build: String,
}

/// Digits of a build that people are shown.
const SHOWN: usize = 8;

impl Release {
    /// This program.
    pub fn ours() -> Release {
        let build = runtime::build_id::of_this_program().unwrap_or_default();
        Release { program: "Rubellite".to_owned(), version: env!("CARGO_PKG_VERSION").to_owned(), build }
    }

    pub fn of(server: &Server) -> Release {
        let (program, version) = server.program();
        let build = server.info.text("redis_build_id").to_owned();
        Release { program: program.to_owned(), version: version.to_owned(), build }
    }

    /// Whether a server runs another program. Two builds of one version count as such on this machine alone: elsewhere they may
    /// have been made for another.
    pub fn is_replaced_by(&self, ours: &Release, is_here: bool) -> bool {
        self.version != ours.version || is_here && !ours.build.is_empty() && !ours.build.starts_with(&self.build)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.program, self.version)?;
        match self.build.get(..SHOWN) {
            Some(build) => write!(f, " (build {build})"),
            None => Ok(()),
        }
    }
}

/// Who the servers are to each other; or what is not well, a line for each thing. `names` are theirs, in the same order.
pub fn read(names: &[&str], servers: &[Server], ours: &Release) -> Result<Members, Vec<String>> {
    let mut wrong: Vec<String> = Vec::new();
    let own_nodes: Vec<Option<Node>> = servers.iter().map(|server| own(&server.nodes)).collect();
    let mut members = Vec::new();
    for (at, (server, name)) in servers.iter().zip(names).enumerate() {
        wrong.extend(trouble(server).map(|what| format!("{name} {what}")));
        let part = part(at, servers, &own_nodes);
        if part.is_none() && !server.info.is_empty() {
            wrong.push(format!("{name} replicates from a server outside this deployment"));
        }
        members.push(Member {
            name: (*name).to_owned(),
            is_old: Release::of(server).is_replaced_by(ours, server.process.is("here", "yes")),
            part: part.unwrap_or(Part::Leads),
            way: Way::Alone,
            may_lead: server.is_in_cluster() || !server.info.is("slave_priority", "0"),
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
        members.0[at].way = way(&servers[members.leader(at)], servers);
    }
    Ok(members)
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
fn part(at: usize, servers: &[Server], own: &[Option<Node>]) -> Option<Part> {
    let server = &servers[at];
    if server.is_sentinel() {
        return Some(Part::Sentinel);
    }
    let follows = match &own[at] {
        Some(node) => node.primary.as_ref().map(|primary| by_id(own, primary)),
        None if server.is_replica() => {
            let port = server.info.int("master_port").and_then(|port| u16::try_from(port).ok()).unwrap_or(0);
            Some(by_address(servers, server.info.text("master_host"), port))
        }
        None => None,
    };
    follows.map_or(Some(Part::Leads), |found| found.map(Part::Follows))
}

fn by_id(own: &[Option<Node>], id: &NodeId) -> Option<usize> {
    own.iter().position(|node| node.as_ref().is_some_and(|node| node.id == *id))
}

/// A server may be called by several names; then the port tells, if it is the only one.
fn by_address(servers: &[Server], host: &str, port: u16) -> Option<usize> {
    let data = || servers.iter().enumerate().filter(|(_, server)| !server.is_sentinel());
    let exact = data().find(|(_, server)| server.address == Address::tcp(host, port));
    let mut alike = data().filter(|(_, server)| order(&server.address).1 == port);
    exact.or_else(|| alike.next().filter(|_| alike.next().is_none())).map(|(at, _)| at)
}

/// Who arranges a change of this primary.
fn way(primary: &Server, servers: &[Server]) -> Way {
    if primary.is_in_cluster() {
        return Way::Cluster;
    }
    let watched = servers.iter().flat_map(|server| &server.watched);
    let is_it = |group: &&discovery::Fields| {
        let port = group.int("port").and_then(|port| u16::try_from(port).ok()).unwrap_or(0);
        by_address(servers, group.text("ip"), port).is_some_and(|at| servers[at].address == primary.address)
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
        let members = read(&names, servers, &ours()).map_err(|wrong| wrong.join("; "))?;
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
