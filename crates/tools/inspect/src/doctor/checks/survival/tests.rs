//! A deployment is one line. Shards are separated by `|`, the primary comes first, and Sentinels follow `+`. Each member is
//! a host, with `/zone` if it has one. Members are numbered from 0 in that order, and have the port 7000 plus their number.

use std::collections::BTreeMap;

use client::Address;
use discovery::sentinel::Instance;
use discovery::{Fields, Node};

use crate::access::Failure;
use crate::doctor::checks::{Remedy, drift, examine};
use crate::doctor::survival::{self, group::Group};
use crate::picture::{Picture, Server};
use crate::renames::Hidden;

const CONFIG: &str =
    "replica-priority:100\ndatabases:16\nmaxmemory:0\ntls-port:0\nnotify-keyspace-events:\ncluster-spread-primaries:no";
const DEFAULT_USER: &str = "user default on nopass ~* &* +@all";

fn deployment(text: &str) -> Picture {
    let (data, sentinels) = text.split_once('+').unwrap_or((text, ""));
    let is_cluster = data.contains('|');
    let (mut servers, mut nodes) = (Vec::<Server>::new(), Vec::new());
    let server = |number: usize, place: &str, info: String| {
        let (host, zone) = place.split_once('/').unwrap_or((place, ""));
        Server {
            info: Fields::of_lines(&format!("run_id:r{number} availability_zone:{zone} {info}").replace(' ', "\n")),
            config: Fields::of_lines(CONFIG),
            users: vec![DEFAULT_USER.to_owned()],
            ..Server::new(Address::tcp(host, 7000 + number as u16), "cli".to_owned())
        }
    };
    for shard in data.split('|') {
        let first = servers.len();
        for place in shard.split_whitespace() {
            let number = servers.len();
            let (info, line) =
                match servers.get(first).map(|primary| primary.address.to_string().replace(':', " master_port:")) {
                    None => ("role:master".to_owned(), format!("master - 0 0 1 connected {number}")),
                    Some(of) => (
                        format!("role:slave master_link_status:up master_host:{of}"),
                        format!("slave n{first} 0 0 1 connected"),
                    ),
                };
            servers.push(server(number, place, format!("cluster_enabled:{} {info}", u8::from(is_cluster))));
            nodes.push(Node::parse(&format!("n{number} {}@0 {line}", servers[number].address)).unwrap());
        }
    }
    for (number, server) in servers.iter_mut().enumerate().filter(|_| is_cluster) {
        server.nodes = nodes.clone();
        server.nodes[number].flags.push("myself".to_owned());
    }
    let first = servers.len();
    for place in sentinels.split_whitespace() {
        servers.push(server(servers.len(), place, "redis_mode:sentinel".to_owned()));
    }
    let addresses: Vec<Address> = servers.iter().map(|server| server.address.clone()).collect();
    for (own, sentinel) in servers.iter_mut().enumerate().skip(first) {
        let entry = format!(
            "name=m runid=r0 quorum=2 num-slaves={} num-other-sentinels={}",
            first - 1,
            addresses.len() - first - 1
        );
        sentinel.watched.push(Fields::of_words(&entry, ' '));
        for (number, address) in addresses.iter().enumerate().skip(1).filter(|(number, _)| *number != own) {
            let fields = format!("runid=s{number} flags={}", if number < first { "slave" } else { "sentinel" });
            let instance = Instance { address: address.clone(), fields: Fields::of_words(&fields, ' ') };
            sentinel.instances.push(("m".to_owned(), instance));
        }
    }
    Picture { servers, ..Picture::default() }
}

/// The facts and commands of the checks of survival and drift, by name.
fn findings(picture: &Picture) -> BTreeMap<&'static str, Vec<String>> {
    let is_own = |name| super::CHECKS.iter().chain(drift::CHECKS).any(|own| own.name == name);
    let own = examine(picture).into_iter().filter(|it| is_own(it.check.name));
    let line = |case: &super::Case| {
        let remedies = case.remedies.iter().map(|(Remedy::Run(text) | Remedy::Say(text))| format!("; {text}"));
        format!("{} {}{}", case.place, case.fact, remedies.collect::<String>())
    };
    own.map(|finding| (finding.check.name, finding.cases.iter().map(line).collect())).collect()
}

/// `names` are all checks that fire, `fatal` all single points of failure, and `texts` parts of the report.
#[track_caller]
fn check(picture: &Picture, names: &str, fatal: &str, texts: &[&str]) {
    let (found, groups) = (findings(picture), Group::all(picture));
    assert_eq!(Vec::from_iter(found.keys().copied()).join(" "), names, "{found:#?}");
    let points = survival::single_points_of_failure(&groups);
    assert_eq!(Vec::from_iter(points.iter().map(ToString::to_string)).join(", "), fatal, "{found:#?}");
    let report = [found.into_values().flatten().collect(), survival::unchecked(picture, &groups)].concat().join("\n");
    texts.iter().for_each(|text| assert!(report.contains(text), "{text}\n{report}"));
    assert!(!texts.is_empty() || report.is_empty(), "{report}");
}

pub fn changed(text: &str, change: impl FnOnce(&mut [Server])) -> Picture {
    let mut picture = deployment(text);
    change(&mut picture.servers);
    picture
}

pub const CLUSTER: &str = "a b | b c | c a";
pub const SENTINEL: &str = "a b + a b c";

/// For the test that every check has an example.
pub fn examples() -> Vec<Picture> {
    let layouts = ["a + a b", "a | b", "a a + a b c", "a/x b/x + c/y d/z e/z", "a b | a c | c b"];
    let mut all = Vec::from(layouts.map(deployment));
    all.push(changed(SENTINEL, |it| it[1].config.set("replica-priority", 0)));
    all.push(changed(SENTINEL, |it| it[1].config = Fields::of_lines("maxmemory:5\ndatabases:1")));
    all.push(changed(SENTINEL, |it| it[0].config.set("min-replicas-to-write", 1)));
    all.push(changed(CLUSTER, |it| it[0].users.push("user app on nopass".to_owned())));
    all.push(changed(SENTINEL, |it| it[1].users.push("user app on nopass".to_owned())));
    all
}

#[test]
fn a_layout_that_survives_everything_has_no_findings() {
    for text in [CLUSTER, SENTINEL, "a/x b/y | c/y d/z | e/z f/x", "a/x b/x | b/x c/x | c/x a/x", "a/x b/y + a b c/z"] {
        check(&deployment(text), "", "", &[]);
    }
}

#[test]
fn one_machine_gets_one_note() {
    for text in ["a a | a a | a a", "a a a + a a a", "a a"] {
        check(&deployment(text), "one-host", "host a", &["the whole deployment runs on a"]);
        assert_eq!(findings(&deployment(text))["one-host"].len(), 1);
    }
    check(&deployment("a"), "", "host a", &[]);
}

#[test]
fn crowded_primaries_are_spread_by_failovers_where_that_helps() {
    let repair =
        ["leave 1 of the primaries (3 in all, 2 needed). It has a:7000, a:7002", "-h b -p 7001 CLUSTER FAILOVER"];
    check(&deployment("a b | a c | c b"), "majority-at-risk", "host a", &repair);
    check(&deployment("a b | a c | c b"), "majority-at-risk", "host a", &["SET cluster-spread-primaries yes"]);
    check(&deployment("a/x b/y | c/x d/z | e/z f/y"), "majority-at-risk", "zone x", &["-p 7001 CLUSTER FAILOVER"]);
    check(&deployment("a/x b/y | a/x c/z | c/z b/y"), "majority-at-risk", "zone x, host a", &["host a (zone x)"]);
    let two_hosts = deployment("a b | a b | b a");
    check(&two_hosts, "majority-at-risk", "host a", &["No failover can repair this"]);
    assert!(!format!("{:?}", findings(&two_hosts)).contains("cluster-spread-primaries"));
}

#[test]
fn spreading_is_suggested_only_where_it_would_work() {
    let suggests = |change: fn(&mut [Server])| {
        let report = format!("{:?}", findings(&changed("a b | a c | c b", change)));
        assert!(report.contains("CLUSTER FAILOVER"), "{report}");
        report.contains("cluster-spread-primaries yes") || report.contains("cluster-spread-primaries does")
    };
    assert!(suggests(|_| ()));
    assert!(!suggests(|it| it[1].config = Fields::of_lines(&CONFIG.replace("cluster-spread", "other"))));
    assert!(!suggests(|it| it[0].config.set("cluster-replica-no-failover", "yes")));
    assert!(!suggests(|it| it[4].users.push("user app on nopass ~* +@all".to_owned())));
}

#[test]
fn a_replica_that_writes_depend_on_is_not_exchanged() {
    let strict =
        changed("a a | b b | c a", |it| it.iter_mut().for_each(|it| it.config.set("min-replicas-to-write", 1)));
    let report = findings(&strict)["one-host"].concat();
    assert!(report.contains("add-node") && !report.contains("CLUSTER REPLICATE"), "{report}");
}

#[test]
fn a_host_is_recognized_under_its_name_and_its_address() {
    let picture = changed("db b + 10.0.0.1 10.0.0.1 b", |it| it[0].ips = vec!["10.0.0.1".parse().unwrap()]);
    check(&picture, "majority-at-risk", "host db", &["leave 1 of its Sentinels"]);
}

#[test]
fn sentinels_need_a_majority_and_their_quorum() {
    check(&deployment("a b + a a b"), "majority-at-risk", "host a", &["on at least three hosts"]);
    let quorum = |of: &[usize]| changed(SENTINEL, |it| of.iter().for_each(|at| it[*at].watched[0].set("quorum", 3)));
    check(&quorum(&[3, 4]), "majority-at-risk", "host a", &["3 needed", "-p 7003 SENTINEL SET m quorum 2"]);
    check(&quorum(&[2, 3]), "", "", &[]);
    let one_down = changed(SENTINEL, |it| it[4].instances[2].1.fields.set("flags", "sentinel,s_down"));
    check(&one_down, "majority-at-risk", "host a", &["Start the Sentinels that are down"]);
    check(&deployment("a b + a b"), "few-sentinels", "host a", &["a:7002 m: 2"]);
}

#[test]
fn a_shard_on_one_host_or_in_one_zone_is_told_how_to_get_a_replica_elsewhere() {
    let exchange = ["-p 7003 CLUSTER REPLICATE n0; cli -h a -p 7001 CLUSTER REPLICATE n2"];
    check(&deployment("a a | b b | c a"), "one-host", "host a, host b", &exchange);
    check(&deployment("a/x d/x | b/y c/z | c/z b/y"), "one-zone", "zone x", &exchange.map(|_| "CLUSTER REPLICATE n0"));
    check(&deployment("a a + a b c"), "one-host", "host a", &["REPLICAOF a 7000"]);
    let add = "add-node <new-host:port> a:7000 --cluster-replica --cluster-primary-id n0";
    check(&deployment("a | b c | c a"), "primary-alone", "host a", &[add]);
}

#[test]
fn a_replica_that_is_never_promoted_does_not_count() {
    let never =
        |at: usize| move |it: &mut [Server]| it[at].config = Fields::of_lines("replica-priority:0\ndatabases:1");
    let repair = "CONFIG SET replica-priority 100";
    check(&changed(SENTINEL, never(1)), "no-successor", "host a", &["b:7001 has replica-priority 0", repair]);
    check(&changed("a a b + a b c", never(2)), "no-successor", "host a", &["outside host a, b:7002", repair]);
    check(&changed("a b c + a b c", never(2)), "", "", &[]);
    let flagged = changed(CLUSTER, |it| it[0].nodes[3].flags.push("nofailover".to_owned()));
    check(&flagged, "no-successor", "host b", &["-p 7003 CONFIG SET cluster-replica-no-failover no"]);
    let indexing = changed(CLUSTER, |it| {
        [("ready", "no"), ("ready_reason", "x")].into_iter().for_each(|(name, value)| it[1].info.set(name, value))
    });
    check(&indexing, "no-successor", "host a", &["b:7001 is not ready: x"]);
}

#[test]
fn a_replica_needs_the_users_of_its_primary() {
    let with = |line: &str| {
        changed(SENTINEL, |it| {
            it[0].users.push("user app on #1 ~a* ~b* resetchannels -@all +get +set".to_owned());
            it[1].users.push(line.to_owned());
        })
    };
    for (line, expected) in [
        (
            "user other off nopass",
            r"app is missing; cli -h b -p 7001 ACL SETUSER app on \><password> '~a*' '~b*' -@all +get +set",
        ),
        ("user app off #1 ~a* ~b* -@all +get +set", "ACL SETUSER app on;"),
        ("user app on #2 ~a* ~b* -@all +get +set", r"ACL SETUSER app resetpass \><password>;"),
        ("user app on #1 ~a* ~b* -@all +get", "ACL SETUSER app resetkeys resetchannels '~a*' '~b*' -@all +get +set;"),
    ] {
        check(&with(line), "replica-differs", "host a", &[expected]);
    }
    check(&with("user app on sanitize-payload #1 ~b* ~a* alldbs -@all +set +get"), "", "", &[]);
    let revoked = with("user app on #2 #1 ~a* ~b* -@all +get +set");
    check(&revoked, "replica-drifts", "", &["accepts a password that", r"SETUSER app \<<password>"]);
    let deleted = changed(SENTINEL, |it| it[1].users.push("user app on #1".to_owned()));
    check(&deleted, "replica-drifts", "", &["app can log in, but is disabled or deleted", "SETUSER app off"]);
    let one_of_two = changed("a b c + a b c", |it| it[2].users[0] = "user default on #1 ~* &* +@all".to_owned());
    check(&one_of_two, "replica-differs", "", &["ACL SETUSER default nopass"]);
}

#[test]
fn a_replica_needs_the_roles_of_its_primary() {
    let with = |role: &str, held: &str| {
        changed(SENTINEL, |it| {
            for (at, role, held) in [(0, "role r -@all +get", ""), (1, role, held)] {
                it[at].users.insert(0, role.to_owned());
                it[at].users.push(format!("user app on #1 -@all{held}"));
            }
        })
    };
    check(&with("role r -@all +get", ""), "", "", &[]);
    for (role, held, expected) in [
        ("role other -@all", "", "ACL SETROLE r -@all +get"),
        ("role r +@all", "", "ACL SETROLE r resetkeys resetchannels alldbs clearselectors -@all +get"),
        ("role r -@all +get", " role=r", "ACL SETUSER app resetkeys resetchannels resetroles -@all"),
    ] {
        check(&with(role, held), "replica-differs", "host a", &[expected]);
    }
}

#[test]
fn a_replica_needs_the_settings_that_clients_rely_on() {
    let with = |name, primary, replica| {
        changed(CLUSTER, |it| {
            it.iter_mut().for_each(|it| it.config.set(name, primary));
            it[3].config.set(name, replica);
        })
    };
    check(&with("tls-port", "1", "0"), "replica-differs", "host b", &["tls-port is 0, and 1 on its primary b:7002"]);
    check(&with("cluster-databases", "4", "1"), "replica-differs", "host b", &["configuration file"]);
    check(&with("notify-keyspace-events", "xE", "AK"), "replica-differs", "host b", &["SET notify-keyspace-events xE"]);
    check(&with("maxmemory", "0", "1024"), "smaller-replica", "host b", &["CONFIG SET maxmemory 0"]);
    check(&with("archive-url", "file:///a", ""), "replica-differs", "host b", &["archive-url is '', and file:///a"]);
    check(&with("maxmemory", "5", "0"), "replica-drifts", "", &["maxmemory is unlimited"]);
    check(&with("appendonly", "yes", "no"), "replica-drifts", "", &["-p 7003 CONFIG SET appendonly yes"]);
    let secret = findings(&with("site-auth", "digest1", "digest2"))["replica-drifts"].concat();
    assert!(secret.contains("site-auth <secret>") && !secret.contains("digest"), "{secret}");
    check(&with("tls-port", "1", "2"), "", "", &[]);
}

#[test]
fn the_primary_is_corrected_if_the_profile_agrees_with_its_replica() {
    let picture = changed(SENTINEL, |it| {
        it[0].config.set("tls-auto-reload-interval", 0);
        it[1].config.set("tls-auto-reload-interval", 10);
        it[1].profile = Fields::of_lines("tls-auto-reload-interval:10").into();
    });
    let text = String::from_iter(findings(&picture).into_values().flatten());
    assert!(text.contains("-p 7000 CONFIG SET tls-auto-reload-interval 10") && !text.contains("interval 0"), "{text}");
}

#[test]
fn sharing_is_suggested_where_it_would_help() {
    let suggests = |name, field| {
        let picture = changed(SENTINEL, |it| {
            it[..2].iter_mut().zip(["1", "2"]).for_each(|(it, value)| it.config.set(name, value));
            it.iter_mut().for_each(|it| ["rubellite_version", field].into_iter().for_each(|name| it.info.set(name, 1)));
        });
        findings(&picture).into_values().flatten().collect::<String>().contains("With shared-config yes")
    };
    let answers = [suggests("hz", "x"), suggests("maxclients", "x"), suggests("hz", "shared_config_version")];
    assert_eq!(answers, [true, false, false]);
}

#[test]
fn all_nodes_need_the_same_settings_commands_and_functions() {
    let with = |nodes: std::ops::Range<usize>, change: fn(&mut Server)| {
        changed(CLUSTER, |it| {
            it.iter_mut().for_each(|it| (it.hidden, it.libraries) = (Some(Hidden::default()), Some(BTreeMap::new())));
            it[nodes].iter_mut().for_each(change);
        })
    };
    let load: fn(&mut Server) = |it| it.libraries = Some([("lib".to_owned(), "1".to_owned())].into());
    let rename: fn(&mut Server) =
        |it| it.hidden = Some(Hidden { renamed: ["keys".into()].into(), ..Hidden::default() });
    check(&with(0..2, load), "primaries-differ", "", &["on b:7002, c:7004, the function library lib is missing"]);
    check(&with(0..2, rename), "primaries-differ", "", &["on a:7000, KEYS is renamed, and not renamed on other"]);
    check(&with(2..4, |it| it.config.set("maxmemory", 9)), "primaries-differ", "", &["-p 7002 CONFIG SET maxmemory 0"]);
    check(&with(1..2, rename), "replica-differs", "host a", &["KEYS is renamed"]);
    check(&with(0..6, load), "", "", &[]);
}

fn durable(text: &str, change: impl FnOnce(&mut [Server])) -> Picture {
    changed(text, |it| {
        let fields = [("reason", "none"), ("witnesses", "3"), ("replica0", "copy=c,member=1")];
        fields.into_iter().for_each(|(name, value)| it[0].info.set(&format!("durability_{name}"), value));
        it[0].witnesses = Vec::from([2, 3, 4].map(|number| (format!("s{number}-group"), true)));
        it[1].info.set("durability_copy", "c");
        change(it);
    })
}

#[test]
fn replicated_durability_needs_the_in_sync_set_and_its_witnesses() {
    check(&durable(SENTINEL, |_| ()), "", "", &[]);
    check(&deployment("a b + b b c"), "", "", &[]);
    check(&durable("a b + b b c", |_| ()), "majority-at-risk", "host b", &["leave 1 of its witnesses"]);
    check(&durable(SENTINEL, |it| it[0].witnesses[2].1 = false), "majority-at-risk", "host a, host b", &["witnesses"]);
    check(&durable(SENTINEL, |it| it[1].info.set("durability_copy", "d")), "no-successor", "host a", &["in-sync set"]);
    let two_copies = durable(SENTINEL, |it| it[0].info.set("durability_min_copies", 2));
    check(&two_copies, "too-few-copies-left", "host a, host b", &["leave 1 of its copies (2 in all, 2 needed)"]);
}

#[test]
fn what_is_unknown_is_reported() {
    let unreadable = |it: &mut [Server]| {
        it[1] = Server { away: Some(Failure::TimedOut), ..Server::new(it[1].address.clone(), String::new()) }
    };
    for (picture, expected) in [
        (changed(CLUSTER, unreadable), "users and settings of their primary: b:7001"),
        (changed(SENTINEL, |it| it[0].users.clear()), "users and settings of their primary: b:7001"),
        (deployment("a/x b/y + a b c"), "no known availability-zone: c:7004"),
        (durable(SENTINEL, |it| it[0].witnesses.clear()), "witnesses of these primaries run: a:7000"),
        (changed(CLUSTER, |it| it[0].nodes[2].flags.push("fail".to_owned())), "primaries are down: b:7002"),
        (changed(CLUSTER, |it| it.iter_mut().for_each(|it| it.nodes.clear())), "without CLUSTER NODES"),
    ] {
        check(&picture, "", "", &[expected]);
    }
    let unread = changed("a b", |it| it[0].clients.push(Fields::of_words("name=sentinel-1-cmd", ' ')));
    check(&unread, "", "", &["none could be read"]);
}

#[test]
fn a_successor_needs_the_copies_that_its_own_settings_require() {
    let strict = |text| changed(text, |it| it[1].config.set("min-replicas-to-write", 1));
    check(&strict(CLUSTER), "too-few-copies-left", "host a", &["b:7001 the loss of host a would leave 1 of its"]);
    check(&strict("a b c + a b c"), "", "", &[]);
    let two_copies = durable(SENTINEL, |it| {
        it[1].info.set("durability_reason", "none");
        it[1].config.set("durability-min-copies", 2);
    });
    check(&two_copies, "too-few-copies-left", "host a", &["b:7001 the loss of host a"]);
}

#[test]
fn the_primaries_of_a_cluster_need_the_same_users() {
    let with = |rules: [&str; 3]| {
        changed(CLUSTER, |it| {
            let given = it.iter_mut().enumerate().filter(|(at, _)| !rules[at / 2].is_empty());
            given.for_each(|(at, server)| server.users.push(format!("user app {}", rules[at / 2])));
        })
    };
    let (all, get) = ("on #1 ~* +@all", "on #1 ~* -@all +get");
    let repair =
        r"on c:7004, the user app is missing; cli -h c -p 7004 ACL SETUSER app on \><password> '~*' +@all; To keep";
    check(&with([all, all, ""]), "primaries-differ", "", &[repair]);
    check(
        &with([get, all, all]),
        "primaries-differ",
        "",
        &["-p 7000 ACL SETUSER app resetkeys resetchannels '~*' +@all; To"],
    );
    check(&with([all; 3]), "", "", &[]);
    check(&with(["off", "", ""]), "", "", &[]);
}

fn named(text: &str, change: impl FnOnce(&mut [Server])) -> Picture {
    changed(text, |servers| {
        let count = servers.len();
        for info in servers.iter_mut().map(|server| &mut server.info) {
            ["cluster_voting", "cluster_voting_wanted"].into_iter().for_each(|name| info.set(name, "nodes"));
            ["cluster_voters", "cluster_voters_up"].into_iter().for_each(|name| info.set(name, count));
        }
        change(servers);
    })
}

#[test]
fn half_of_the_primaries_in_one_zone_are_a_risk_only_while_replicas_do_not_vote() {
    const LAYOUT: &str = "a/x b/y c/z | d/x e/y f/z | g/y h/z i/x | j/z k/x l/y";
    let outlook = |picture: &Picture| crate::doctor::outlook(picture).unwrap();
    let upgraded = named(LAYOUT, |_| {});
    check(&upgraded, "", "", &[]);
    assert_eq!(outlook(&upgraded), "The cluster survives the loss of any one zone or host.");

    let mixed = named(LAYOUT, |servers| {
        servers.iter_mut().for_each(|server| server.info.set("cluster_voting", "primaries"));
        servers[4].info.set("cluster_voting_wanted", "primaries");
    });
    let why = "Only the primaries vote, because of durability-min-copies 1 or an earlier release on e:7004.";
    check(&mixed, "majority-at-risk", "zone x", &[why]);
    assert_eq!(outlook(&mixed), format!("The loss of zone x would stop the cluster. {why}"));
}

#[test]
fn two_zones_that_cannot_reach_each_other_do_not_survive_the_third() {
    let picture = named("a/x b/y c/z | d/x e/y f/z | g/x h/y i/z", |servers| {
        for (from, to) in (0..9).flat_map(|from| (0..9).map(move |to| (from, to))).filter(|(a, b)| a % 3 + b % 3 == 3) {
            servers[from].nodes[to].flags.push("fail?".to_owned());
        }
    });
    assert!(!crate::doctor::outlook(&picture).is_some_and(|it| it.contains("survives")));
    assert!(examine(&picture).iter().any(|it| it.check.name == "nodes-failed"));
}

#[test]
fn a_majority_that_awaits_a_missing_copy_is_told_to_wait_first() {
    for (running, advises_waiting) in [(2, true), (1, false)] {
        let picture = named("a/x b/y c/z | d/x e/y f/z | g/x h/y i/z", |servers| {
            let state = "cluster_name:shop durability_mode:replicated durability_state:stalled durability_version:3 \
                         durability_reason:awaiting-members master_link_status:down";
            for (name, value) in state.split_whitespace().filter_map(|field| field.split_once(':')) {
                servers[..3].iter_mut().for_each(|server| server.info.set(name, value));
            }
            servers[running..3].iter_mut().for_each(|server| server.info = Fields::default());
        });
        let found = examine(&picture).into_iter().find(|it| it.check.name == "recovery-needed").unwrap();
        let is_waiting = |it: &Remedy| matches!(it, Remedy::Say(text) if text.contains("ten seconds"));
        assert_eq!(found.cases[0].remedies.iter().any(is_waiting), advises_waiting);
    }
}

#[test]
fn a_zone_with_half_of_the_voting_nodes_is_a_risk_even_without_a_primary() {
    let picture = named("a/x b/z c/z | d/y e/z f/z | g/w h/z i/x", |_| {});
    check(&picture, "majority-at-risk", "zone z", &["would leave 4 of the voting nodes (9 in all, 5 needed)"]);
}
