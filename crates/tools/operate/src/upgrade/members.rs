//! From the model of a deployment to the members of a rolling restart, and to what must be repaired or awaited first.

use cluster_admin::Node;
use cluster_admin::defect::{self, Defect};
use cluster_admin::health::{self, Needs, open_slots, uncovered};
use cluster_admin::order::{Keeps, Member, Members, Part, Way};
use discovery::{GroupReason, GroupState, Unready};
use inspect::access::Failure;
use inspect::picture::{Picture, Server};
use inspect::text::shown;
use inspect::{durability, group};

use super::release::Release;

/// Which servers are to be restarted.
#[derive(Clone)]
pub struct Outdated {
    /// Those that run another program.
    pub other_than: Option<Release>,
    /// Those with these run IDs.
    pub processes: Vec<String>,
}

impl Outdated {
    pub const NONE: Outdated = Outdated { other_than: None, processes: Vec::new() };

    pub fn includes(&self, server: &Server) -> bool {
        self.other_than.as_ref().is_some_and(|ours| ours.replaces(server))
            || self.processes.iter().any(|id| server.info.is("run_id", id))
    }
}

/// The members, or else a line for each problem. `names` are in the order of the servers.
pub fn read(names: &[String], picture: &Picture, outdated: &Outdated) -> Result<Members, Vec<String>> {
    let (mut members, mut problems) = (Vec::new(), Vec::new());
    for (server, name) in picture.servers.iter().zip(names) {
        let (is_old, primary) = (outdated.includes(server), picture.primary_of(server));
        problems.extend(problem(picture, server, primary, is_old).map(|what| format!("{name} {what}")));
        members.push(Member {
            name: name.clone(),
            is_old,
            part: match primary.and_then(|primary| picture.position(&primary.address)) {
                Some(at) => Part::Follows(at),
                None if server.is_sentinel() => Part::Sentinel,
                None => Part::Leads,
            },
            way: Way::Alone,
            may_lead: primary.is_none_or(|primary| may_lead(server, primary)),
            remembers: server.is_in_cluster() || server.is_member() || !server.info.text("config_file").is_empty(),
            keeps: match (server.info.text("aof_enabled"), server.config.get("save")) {
                ("1", _) => Keeps::All,
                (_, Some("")) => Keeps::Nothing,
                _ => Keeps::Saves,
            },
            keys: server.keys(),
        });
    }
    let nodes = || picture.servers.iter().filter_map(Server::myself);
    let (open, gaps) = (open_slots(nodes()), uncovered(nodes()));
    problems.extend((!open.is_empty()).then(|| format!("slots are migrating: {open}")));
    problems.extend((nodes().next().is_some() && !gaps.is_empty()).then(|| format!("no node serves the slots {gaps}")));
    problems.extend(lost_node(picture).map(|it| format!("a blank server has the address of the node {}", it.id)));
    if !problems.is_empty() {
        return Err(problems);
    }
    let mut members = Members(members);
    for at in 0..members.0.len() {
        let primary = &picture.servers[members.leader(at)];
        members.0[at].way = match picture.monitors(primary).next() {
            _ if primary.is_in_cluster() => Way::Cluster,
            _ if primary.is_member() => Way::Sentinels(primary.info.text("group_name").to_owned()),
            Some((_, group)) => Way::Sentinels(group.text("name").to_owned()),
            None => Way::Alone,
        };
    }
    Ok(members)
}

/// A node of a named cluster that was wiped. No survey finds it, and its shard lacks a copy until it is refilled.
pub fn lost_node(picture: &Picture) -> Option<&Node> {
    let views = picture.data().filter(|it| it.info.get("cluster_name").is_some());
    views.flat_map(|it| &it.nodes).find(|node| node.has_flag("noaddr"))
}

/// The first reason against a step that a server gives, as a clause after its name.
fn problem(picture: &Picture, server: &Server, primary: Option<&Server>, is_old: bool) -> Option<String> {
    let (info, (program, version)) = (&server.info, server.program());
    let has = |name: &str| !server.config.text(name).is_empty();
    let needs = Needs::of_restart(info, is_old, primary.is_some_and(|it| can_join(server, it)));
    Some(match health::fault(info, primary.map(|it| &it.info), needs) {
        _ if server.failure().is_some() => silence(server),
        _ if program != "Rubellite" => format!("is {program} {version}: `rubellite adopt` replaces it"),
        _ if is_stopping(server) => "is shutting down".to_owned(),
        _ if server.is_sentinel() => return group_problem(picture, server),
        _ if server.is_member() && (info.group_state(), info.group_reason()) != (Some(GroupState::Member), None) => {
            member_problem(server)
        }
        Some(fault) => fault.to_string(),
        _ if server.is_replica() && primary.is_none() => "replicates from a server outside this deployment".to_owned(),
        _ if !server.is_replica()
            && info.replicas().next().is_some()
            && has("requirepass")
            && !server.has_primary_password() =>
        {
            "has a password but no `masterauth`, so it could not replicate from the new primary".to_owned()
        }
        _ => return sentinel_problem(server),
    })
}

/// What a server fails to do, or would as the primary. In a group or a named cluster, any replica may take over.
pub fn defects(picture: &Picture, server: &Server) -> Vec<Defect> {
    let primary = picture.primary_of(server).filter(|_| server.is_peer()).map(|it| &it.info);
    let mut all = defect::defects(&server.info, &server.config, primary);
    all.extend(defect::mismatches(&server.info, &picture.peers_of(server), &server.profile));
    all.sort_by_key(|defect| defect.area);
    all
}

/// A warning for each primary that needs all its servers for a commit. None while a server is down, which may be the spare.
pub fn without_spare(names: &[String], servers: &[Server]) -> Vec<String> {
    let all_answer = servers.iter().all(|it| it.failure().is_none());
    let warning = |(name, Server { info, .. }): (&String, &Server)| {
        let (needed, copies) = (info.number("durability_min_copies"), durability::replicas(info).len() as u64 + 1);
        (all_answer && durability::is_primary(info) && needed >= copies.max(2)).then(|| {
            format!(
                "Warning: {name} needs {needed} copies of each write and has {copies}, so writes stop whenever a server does. \
                 Add a replica, or lower durability-min-copies on all servers.\n"
            )
        })
    };
    names.iter().zip(servers).filter_map(warning).collect()
}

/// Why a server has given no reading, as a clause after its name.
pub fn silence(server: &Server) -> String {
    let what = if matches!(server.failure(), Some(Failure::Login(_))) { "refuses the login" } else { "is unreachable" };
    format!("{what}: {}", server.silence())
}

fn member_problem(Server { info, .. }: &Server) -> String {
    let others = info.text("group_waiting_for").replace(',', ", ");
    shown(&match info.group_reason() {
        None => format!("is {}", info.text("group_state")),
        Some(GroupReason::Unreachable) => format!("cannot reach {others}"),
        Some(GroupReason::LoginRefused) => format!("cannot log in at {others}: compare their member-password"),
        Some(GroupReason::ListsDiffer) => format!("has another `group` line than {others}"),
        Some(_) => format!("reports group_reason:{} {others}", info.text("group_reason")).trim_end().to_owned(),
    })
}

pub fn is_stopping(server: &Server) -> bool {
    server.info.is("shutdown_in_progress", "1")
}

/// Why a member's own Sentinel could not take part in a failover.
fn sentinel_problem(member: &Server) -> Option<String> {
    let sentinel = member.sentinel.as_deref()?;
    let is_current = |entry: &&discovery::Fields| entry.address("ip", "port") == group::primary(&member.info);
    let what = match sentinel.watched.iter().find(is_current) {
        _ if sentinel.failure().is_some() => silence(sentinel),
        Some(entry) if !entry.is("usable", "yes") => format!("cannot fail over: {}", entry.text("usable")),
        Some(entry) if entry.is("flags", "master") => return None,
        _ => "does not see the current primary".to_owned(),
    };
    Some(format!("has a Sentinel port that {what}"))
}

/// Why a Sentinel could not fail over one of its groups.
fn group_problem(picture: &Picture, sentinel: &Server) -> Option<String> {
    let monitors = picture.data().filter(|server| !server.is_replica()).flat_map(|primary| picture.monitors(primary));
    let found: Vec<_> =
        monitors.filter(|(it, _)| it.address == sentinel.address).map(|(_, it)| it.text("name")).collect();
    sentinel.watched.iter().find_map(|group| match (group.text("name"), group.text("usable"), group.text("flags")) {
        (name, "yes", "master") if found.contains(&name) => None,
        (name, "yes", "master") => Some(format!("does not know the current primary of {name}")),
        (name, "yes", flags) => Some(format!("sees {name} as {flags}")),
        (name, why, _) => Some(format!("cannot fail over {name}: {why}")),
    })
}

/// Whether a replica can be promoted once it is ready.
fn may_lead(replica: &Server, primary: &Server) -> bool {
    let priority = match durability::is_primary(&primary.info) {
        true if !can_join(replica, primary) => return false,
        // INFO shows 0 until it is a member.
        true => replica.config.get("replica-priority"),
        false => replica.info.get("slave_priority"),
    };
    replica.is_in_cluster() || priority != Some("0")
}

/// Whether a primary has an in-sync set, and the settings of a replica let it be a member.
fn can_join(replica: &Server, primary: &Server) -> bool {
    let config = &replica.config;
    let evicts = config.is("replica-ignore-maxmemory", "no") && !config.is("maxmemory", "0");
    durability::is_primary(&primary.info)
        && (replica.is_member() || !primary.is_member())
        && replica.info.is("durability_mode", "replicated")
        && !config.is("replica-read-only", "no")
        && !evicts
}

/// Transient states, which block the next step but not the plan: a server's first second, and gossip that has not spread.
pub fn transition(names: &[String], picture: &Picture) -> Option<String> {
    let servers = || names.iter().zip(&picture.servers);
    if let Some((name, _)) = servers().find(|(_, server)| server.readiness() == Err(Unready::Starting)) {
        return Some(format!("{name} {}", Unready::Starting));
    }
    let is_replica = |server: &Server| server.myself().is_some_and(Node::is_replica);
    let chained =
        servers().find(|(_, server)| is_replica(server) && picture.primary_of(server).is_some_and(is_replica));
    health::disagreement(servers().map(|(name, server)| (name.as_str(), &server.nodes[..])))
        .or_else(|| chained.map(|(name, _)| format!("{name} still replicates from a former primary")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::Address;
    use discovery::Fields;

    const PRIMARY: &str = "role:master master_replid:x run_id:p";
    const REPLICA: &str = "role:slave master_host:db master_port:1 master_link_status:up master_replid:x";

    /// A server of version 1, unless `info` names another.
    fn server(port: u16, info: &str) -> Server {
        let mut server = Server::new(Address::tcp("h", port), String::new());
        server.info = Fields::of_lines(&info.replace(' ', "\n"));
        server.info.set("rubellite_version", server.info.get("rubellite_version").unwrap_or("1").to_owned());
        server
    }

    fn picture(servers: &[Server]) -> (Vec<String>, Picture) {
        let names = ["a", "b", "c"].map(str::to_owned).to_vec();
        (names, Picture { servers: servers.to_vec(), ..Picture::default() })
    }

    fn members(servers: &[Server]) -> Result<Vec<Member>, Vec<String>> {
        let ours = Release { version: "2".to_owned(), ..Release::of(&server(0, "")) };
        let (names, picture) = picture(servers);
        read(&names, &picture, &Outdated { other_than: Some(ours), ..Outdated::NONE }).map(|members| members.0)
    }

    #[test]
    fn a_primary_is_found_under_another_name_by_replicas_and_sentinels() {
        let group = |run_id: &str| {
            let mut sentinel = server(3, "redis_mode:sentinel");
            let entry = format!("name:m ip:db port:1 usable:yes flags:master runid:{run_id}");
            sentinel.watched = vec![Fields::of_lines(&entry.replace(' ', "\n"))];
            members(&[server(1, PRIMARY), server(2, REPLICA), sentinel])
        };
        let replica = &group("p").unwrap()[1];
        assert_eq!((replica.part, &replica.way), (Part::Follows(0), &Way::Sentinels("m".to_owned())));
        assert_eq!(group("").unwrap_err(), ["c does not know the current primary of m"]);
    }

    #[test]
    fn an_upgraded_replica_is_awaited_until_it_is_ready_and_in_the_in_sync_set() {
        let group = |version: u8, ready: &str, member: u8| {
            let leads = "durability_state:leading durability_reason:none durability_version:3";
            let primary = server(1, &format!("{PRIMARY} {leads} durability_replica0:copy=c,member={member}"));
            let own = "slave_priority:0 durability_mode:replicated durability_copy:c ready_reason:indexes";
            members(&[primary, server(2, &format!("{REPLICA} {own} rubellite_version:{version} ready:{ready}"))])
        };
        assert!(group(1, "no", 0).unwrap()[1].may_lead, "the plan includes the failover");
        assert_eq!(group(2, "no", 1).unwrap_err(), ["b is not ready: indexes"]);
        assert_eq!(group(2, "yes", 0).unwrap_err(), ["b is not in the in-sync set"]);
        assert!(group(2, "yes", 1).is_ok());
    }

    #[test]
    fn a_member_is_awaited_until_it_has_its_copy_and_its_seat_and_a_standby_is_not() {
        let group = |state: &str| {
            let leads = "durability_state:leading durability_reason:none durability_replica0:copy=c,member=1";
            let primary = server(1, &format!("{PRIMARY} {leads} group_name:shop group_state:member group_reason:none"));
            let replica = format!("{REPLICA} durability_mode:replicated rubellite_version:2");
            let member = server(2, &format!("{replica} durability_copy:c group_state:{state} group_reason:none"));
            members(&[primary, member, server(3, &format!("{replica} group_state:unlisted"))])
        };
        assert_eq!(group("joining").unwrap_err(), ["b is joining"]);
        let all = group("member").unwrap();
        assert_eq!((&all[0].way, all[0].remembers), (&Way::Sentinels("shop".to_owned()), true));
        assert_eq!([all[1].may_lead, all[2].may_lead], [true, false]);
    }

    #[test]
    fn each_problem_is_named() {
        let changed = |info: &str, config: &str| {
            let (info, config) = (Fields::of_lines(info), Fields::of_lines(config));
            Server { info, config, ..server(2, "") }
        };
        for (other, expect) in [
            (server(2, "role:master loading:1 loading_loaded_perc:12.5"), "is loading its data, 12 %"),
            (server(2, "role:slave master_port:1 master_link_status:down"), "is not connected to its primary"),
            (server(2, &REPLICA.replace(":x", ":y")), "replicates from a server outside this deployment"),
            (changed("valkey_version:9.1.2\nrole:master", ""), "is Valkey 9.1.2: `rubellite adopt`"),
            (changed("", ""), "is unreachable"),
            (server(2, &format!("{REPLICA} shutdown_in_progress:1")), "is shutting down"),
            (changed("rubellite_version:1\nrole:master\nslave0:ip=h,port=3", "requirepass:(set)"), "`masterauth`"),
        ] {
            assert!(members(&[server(1, PRIMARY), other]).unwrap_err()[0].contains(expect), "{expect}");
        }
    }

    #[test]
    fn a_primary_that_needs_all_its_servers_is_named() {
        let warnings = |needed: u8, replicas: &str| {
            let info = format!("{PRIMARY} durability_reason:none durability_min_copies:{needed} {replicas}");
            without_spare(&["a".to_owned()], &[server(1, &info)]).concat()
        };
        assert!(warnings(2, "slave0:ip=h,port=2").contains("a needs 2 copies of each write and has 2"));
        assert_eq!([warnings(2, "slave0:ip=h,port=2 slave1:ip=h,port=3"), warnings(1, "")], ["", ""]);
    }

    const BEFORE: [&str; 3] = ["master - 0-16383", "slave a", "slave a"];
    const AFTER: [&str; 3] = ["slave b", "master - 0-16383", "slave b"];

    /// Each view has the flags, the primary and the slots of the nodes a, b and c.
    fn check(views: [[&str; 3]; 3]) -> Option<String> {
        let names = ["a", "b", "c"];
        let servers = names.iter().zip(views).map(|(observer, view)| {
            let nodes = names.iter().zip(view).map(|(id, line)| {
                let words: Vec<&str> = line.split(' ').collect();
                let myself = if id == observer { "myself," } else { "" };
                let (role, slots) = (words[..2].join(" "), words[2..].join(" "));
                Node::parse(&format!("{id} h:1@2 {myself}{role} 0 0 1 connected {slots}")).unwrap()
            });
            Server { nodes: nodes.collect(), ..server(1, PRIMARY) }
        });
        let (names, picture) = picture(&servers.collect::<Vec<_>>());
        transition(&names, &picture)
    }

    #[test]
    fn a_failover_is_complete_when_every_node_knows_of_it() {
        assert_eq!([check([BEFORE; 3]), check([AFTER; 3])], [None, None]);
        let promoted = ["master -", "master - 0-16383", "slave a"];
        let chained = ["slave b", "master - 0-16383", "slave a"];
        let failed = ["slave,fail b", "master - 0-16383", "slave b"];
        for (views, expected) in [
            ([BEFORE, promoted, BEFORE], "b has an outdated view of a"),
            ([AFTER, AFTER, BEFORE], "c has an outdated view of a"),
            ([chained; 3], "c still replicates from a former primary"),
            ([AFTER, failed, AFTER], "b still reports a failure of a"),
        ] {
            assert_eq!(check(views).as_deref(), Some(expected));
        }
    }
}
