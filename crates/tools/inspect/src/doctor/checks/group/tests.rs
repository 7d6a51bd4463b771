use discovery::Fields;

use super::*;
use crate::doctor::checks::examine;
use crate::group::recorded::member;

const DROPPED: &str = "durability_copies:2 durability_witnesses_up:2 durability_replica1:ip=c,port=1,copy=c,member=0";
const MISSES_C: &str = "group_reason:unreachable group_waiting_for:c:1";
const WAITS: &str = "role:master durability_state:outside durability_version:0 serving_state:refuse \
                     serving_reason:group-waiting group_state:waiting group_primary:";

fn picture(servers: impl IntoIterator<Item = Server>) -> Picture {
    Picture { servers: servers.into_iter().collect(), ..Picture::default() }
}

fn all(changes: &str) -> Picture {
    picture(["a", "b", "c"].map(|host| member(host, changes)))
}

fn away(host: &str, why: Failure) -> Server {
    Server { away: Some(why), ..Server::new(Address::tcp(host, 1), String::new()) }
}

fn certified(names: [&str; 3]) -> Picture {
    let with = |(server, names): (Server, &str)| Server {
        certified: Some(names.split(' ').map(str::to_owned).collect()),
        ..server
    };
    picture(all("").servers.into_iter().zip(names).map(with))
}

/// The names of the findings, and all their text.
fn report(picture: &Picture) -> (Vec<&'static str>, String) {
    let findings = examine(picture);
    let text = findings.iter().map(|finding| format!("{:?}", finding.cases)).collect::<String>();
    assert!(!text.contains("SENTINEL ") && !text.contains("Sentinels") && !text.contains("REPLICAOF"), "{text}");
    (findings.iter().map(|finding| finding.check.name).collect(), text)
}

/// Each has the one finding that is named, with that text.
pub fn examples() -> Vec<(Picture, &'static str, &'static str)> {
    let without_c =
        |why| picture([member("a", &format!("{DROPPED} {MISSES_C}")), member("b", MISSES_C), away("c", why)]);
    let orphan = |host| member(host, "master_link_status:down group_reason:no-primary shared_config_status:down");
    let stranger = member("c", &format!("{WAITS} group_reason:other-data group_waiting_for:a:1"));
    let mut firewalled = all("");
    firewalled.servers[1].front =
        Some(Box::new(Server { address: Address::tcp("b", 10001), ..away("b", Failure::TimedOut) }));
    let mut misled = all("");
    misled.servers[1].front = Some(Box::new(member("c", "")));
    let mut differing = all(&format!("{WAITS} group_reason:lists-differ"));
    differing.servers[2].info.set("group_members", "a:1,c:1,d:1");
    let mut four = all("group_members:a:1,b:1,c:1,d:1");
    four.servers.push(member("d", "group_members:a:1,b:1,c:1,d:1"));
    four.servers[0].info.set("durability_replica2", "ip=d,port=1,copy=d,member=1");
    let mut crowded = all("");
    crowded.servers[1..].iter_mut().for_each(|server| server.ips.push([10, 0, 0, 2].into()));
    let mut local = all("");
    local.servers.iter_mut().for_each(|server| server.ips.push([10, 0, 0, 2].into()));
    let mut replaced = all("");
    let removed = "group_state:removed group_reason:not-listed durability_reason:not-member shared_config_status:down";
    replaced.servers.push(member("d", &format!("{WAITS} durability_version:3 {removed}")));
    replaced.servers[3].ips.push([10, 0, 0, 4].into());
    let mut saving = all("");
    for server in &mut saving.servers {
        server.config.set("appendonly", "yes");
        server.config.set("save", "3600 1 300 100 60 10000");
    }
    let founding = format!("{WAITS} {MISSES_C}");
    vec![
        (without_c(Failure::NotListening), "group-member-down", "\"c:1\", fact: \"Connection refused"),
        (without_c(Failure::TimedOut), "group-member-down", "timed out"),
        (picture([member("a", ""), member("b", ""), away("c", Failure::TimedOut)]), "out-of-reach", "c:1: timed out"),
        (picture([away("a", Failure::NotListening), orphan("b"), orphan("c")]), "group-down", "are a majority"),
        (
            picture([member("a", &founding), member("b", &founding), away("c", Failure::NotListening)]),
            "group-down",
            "Start it.",
        ),
        (all(&format!("{WAITS} group_reason:several-with-data group_waiting_for:a:1,b:1")), "group-down", "(a:1, b:1)"),
        (differing, "group-down", "it lists a:1 c:1 d:1"),
        (picture([member("a", DROPPED), member("b", ""), stranger]), "group-member-waits", "other-data (a:1)"),
        (all("group_reason:old-release group_waiting_for:c:1"), "group-member-waits", "stop all nodes"),
        (replaced, "group-member-removed", "Stop it."),
        (firewalled, "group-port-fails", "b:10001: timed out"),
        (misled, "group-port-fails", "does not lead to a:1"),
        (all("group_weakened:appendfsync"), "group-weakened", "CONFIG SET appendfsync always"),
        (certified(["a", "b", "c"]), "group-certificate-names", "not valid for b, c"),
        (certified(["a b c shop", "a b c", "a b c shop"]), "group-certificate-names", "not valid for shop"),
        (saving, "group-save-points", "CONFIG SET save"),
        (four, "group-even-members", "4 members"),
        (crowded, "majority-at-risk", "1 of its members"),
        (local, "one-host", "three hosts"),
    ]
}

#[test]
fn each_fault_of_a_group_is_one_finding() {
    for (picture, check, expected) in examples() {
        let (checks, text) = report(&picture);
        assert!(checks == [check] && text.contains(expected), "{check}, {expected}: {checks:?} {text}");
    }
}

#[test]
fn a_healthy_group_has_no_findings_with_or_without_a_standby() {
    assert_eq!(report(&all("")).0, [""; 0]);
    for standby in ["valkey_version:9", "durability_mode:async", "group_state:unlisted durability_mode:replicated"] {
        let mut picture = all("");
        picture.servers[0].info.set("slave2", "ip=s,port=1,state=online");
        let replica =
            "role:slave master_host:a master_port:1 master_link_status:up master_replid:5a slave_priority:100";
        let info = Fields::of_lines(&format!("rubellite_version:1 {replica} {standby}").replace(' ', "\n"));
        picture.servers.push(Server { info, ..Server::new(Address::tcp("s", 1), String::new()) });
        assert_eq!(report(&picture), (Vec::new(), String::new()), "{standby}");
    }
}

#[test]
fn a_survivor_needs_a_recovery_only_without_a_majority_of_the_witnesses() {
    for (up, is_needed) in [(1, true), (2, false)] {
        let with = |host, changes: &str| member(host, &format!("{changes} durability_witnesses_up:{up}"));
        let stalled = || with("a", "durability_state:stalled durability_reason:too-few-copies");
        let candidate = with("b", "durability_state:taking-over master_link_status:down");
        let empty = format!("{WAITS} durability_version:3 durability_member:0 durability_reason:not-a-member");
        for servers in [
            [stalled(), away("b", Failure::NotListening), away("c", Failure::NotListening)],
            [
                stalled(),
                with("b", "durability_member:0"),
                with("c", "durability_member:0 slave_repl_offset:9 master_repl_offset:9 db0:keys=1"),
            ],
            [with("a", &empty), candidate, with("c", &empty)],
        ] {
            let (names, text) = report(&picture(servers));
            assert_eq!(names.contains(&"recovery-needed"), is_needed, "{text}");
            assert!(!text.contains("c:1 has the best"), "{text}");
        }
    }
}

#[test]
fn no_damaged_member_is_to_be_forced() {
    let stopped = format!("{WAITS} durability_version:3 durability_member:0 group_reason:damaged db0:keys=0");
    assert!(report(&all(&stopped)).0.contains(&"recovery-needed"));
    let (names, text) = report(&all(&format!("{stopped} group_damaged_files:dump.rdb")));
    assert!(!names.contains(&"recovery-needed") && text.contains("its log says how to repair"), "{text}");
}

#[test]
fn a_group_whose_primary_refuses_writes_is_down() {
    let primary = member("a", &format!("{DROPPED} {MISSES_C} serving_write_error:NOREPLICAS min_slaves_good_slaves:1"));
    let (names, text) = report(&picture([primary, member("b", MISSES_C), away("c", Failure::NotListening)]));
    assert!(names == ["group-down", "writes-refused"] && !text.contains("are a majority"), "{names:?} {text}");
}

#[test]
fn waiting_is_advised_only_if_the_running_members_can_resume() {
    for (changes, expected) in [
        (["", ""], "run doctor again in a few seconds"),
        (["durability_witnesses_up:1", "durability_witnesses_up:1 durability_member:0"], "No running member has"),
        (["durability_member:0"; 2], "No running member has"),
        (["durability_min_copies:3"; 2], "No running member has"),
        (["slave_priority:0", "durability_member:0"], "CONFIG SET replica-priority 100"),
    ] {
        let orphan =
            |host, changes| member(host, &format!("master_link_status:down group_reason:no-primary {changes}"));
        let empty = format!("{WAITS} durability_version:3 durability_member:0 group_reason:no-primary {}", changes[0]);
        let may_wait = changes == ["", ""];
        for former in [away("a", Failure::NotListening), member("a", &empty)] {
            if former.away.is_some() || !changes[0].contains("min_copies") {
                let (_, text) = report(&picture([former, orphan("b", changes[0]), orphan("c", changes[1])]));
                assert!(text.contains(expected) && text.contains("few seconds") == may_wait, "{changes:?}: {text}");
            }
        }
    }
}

#[test]
fn only_a_majority_is_advised_to_replace_a_member() {
    let gone = |host| away(host, Failure::NotListening);
    assert!(report(&picture([member("a", MISSES_C), member("b", MISSES_C), gone("c")])).1.contains("group replace"));
    let (_, text) = report(&picture([member("a", MISSES_C), gone("b"), gone("c")]));
    assert!(text.contains("see Recovery") && !text.contains("group replace"), "{text}");
}

#[test]
fn names_are_matched_as_clients_do() {
    assert_eq!(report(&certified(["a b c own", "a b c", "a b c"])).0, [""; 0]);
    let names = ["*.example.com", "fd00::1"].map(str::to_owned);
    let hosts = ["DB1.example.com.", "fd00:0::1", "example.com", "a.b.example.com"];
    assert_eq!(hosts.map(|host| covers(&names, host)), [true, true, false, false]);
}

#[test]
fn a_default_group_port_follows_the_listed_port() {
    let front = |port: u16| group::front(&member("a", &format!("group_port:{port} group_sentinel_port:26379")).info);
    assert_eq!([front(16379), front(7000)], [10001, 7000].map(|port| Some(Address::tcp("a", port))));
}
