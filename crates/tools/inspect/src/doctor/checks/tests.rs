//! Every check has an example: a change to a healthy picture in which it finds something.
//!
//! An example is a list of facts with `;` between them:
//!
//! | fact | where it goes |
//! |---|---|
//! | `role:slave` | INFO |
//! | `appendonly=no` | CONFIG |
//! | `client id=7 omem=5`, `user default on nopass`, `node <line of CLUSTER NODES>` | lines of lists |
//! | `slow 90000 HGETALL users`, `event fork 900` | slow log, latency events |
//! | `watched quorum=2 …`, `process swapped=5`, `machine overcommit=0`, `clock 9000`, `certified db1` | the same names as in the picture |
//! | `login _member #1 #2` | `ACL LOGINS` |
//! | `another`, `another 10.0.0.1` | the facts behind it are of another server |
//! | `sentinel`, `away refused` | what the server is |

use std::collections::BTreeSet;

use client::Address;
use cluster_admin::Node;

use super::*;
use crate::access::Failure;
use crate::facts::Slow;
use crate::login::{Link, Login};

const EXAMPLES: &[&[(&str, &str)]] = &[
    persistence::EXAMPLES,
    memory::EXAMPLES,
    durability::EXAMPLES,
    recovery::EXAMPLES,
    serving::EXAMPLES,
    fence::EXAMPLES,
    replication::EXAMPLES,
    copies::EXAMPLES,
    cluster::EXAMPLES,
    balance::EXAMPLES,
    sentinel::EXAMPLES,
    drift::EXAMPLES,
    file_edits::EXAMPLES,
    sites::EXAMPLES,
    proxy::EXAMPLES,
    access::EXAMPLES,
    clients::EXAMPLES,
    speed::EXAMPLES,
    machine::EXAMPLES,
];

const INFO: &str = "run_id:a\nrole:master\nredis_version:7.2.4\nvalkey_version:9.1.2\nuptime_in_seconds:1000000\n\
    rdb_last_bgsave_status:ok\naof_last_write_status:ok\naof_last_bgrewrite_status:ok\nused_memory:1000000000\n\
    maxmemory:4000000000\nmaxmemory_policy:allkeys-lru\ntotal_system_memory:16000000000\nconnected_clients:10\n\
    maxclients:10000\ncluster_enabled:0\nmaster_repl_offset:1000000\nrepl_backlog_size:10485760\nevicted_keys:0\n\
    mem_fragmentation_ratio:1.1\ntotal_commands_processed:100000\ndb0:keys=1000,expires=900,avg_ttl=0\n\
    tls_server_cert_serial:none\ntls_server_cert_expires_in_seconds:0\nkeyspace_hits:1000\nkeyspace_misses:10";

const CONFIG: &str = "save:3600 1 300 100\nappendonly:yes\nappendfsync:everysec\nrequirepass:(set)\nmasterauth:(set)\n\
    bind:127.0.0.1\nprotected-mode:yes\nmaxclients:10000\ntcp-backlog:511\ntimeout:0\nslowlog-log-slower-than:10000\n\
    replica-read-only:yes\nenable-debug-command:no";

fn healthy() -> Server {
    let mut server = Server::new(Address::tcp("10.0.0.1", 7000), "rubellite cli".to_owned());
    server.info = Fields::of_lines(INFO);
    server.config = Fields::of_lines(CONFIG);
    server.users = vec!["user default on # ~* &* +@all".to_owned()];
    server.clock = Some(3);
    server.process = Fields::of_words(
        "here=yes open_files=65535 swapped=0 huge_pages=no disk_free=90000000000 disk_total=100000000000",
        ' ',
    );
    server
}

pub fn picture(example: &str) -> Picture {
    let machine = "overcommit=1 somaxconn=4096 clocksource=tsc total=16000000000 available=9000000000";
    let machine = Some(Fields::of_words(machine, ' '));
    let mut picture = Picture { servers: vec![healthy()], machine, ..Picture::default() };
    for fact in example.split(';').map(str::trim).filter(|fact| !fact.is_empty()) {
        let number = picture.servers.len();
        let server = picture.servers.last_mut().expect("the first is there");
        let merge = |fields: &mut Fields, text: &str| {
            for (name, value) in text.split(' ').filter_map(|word| word.split_once('=')) {
                fields.set(name, value);
            }
        };
        match fact.split_once(' ').unwrap_or((fact, "")) {
            ("client", rest) => server.clients.push(Fields::of_words(rest, ' ')),
            ("user", _) => server.users = vec![fact.to_owned()],
            ("node", line) => server.nodes.push(Node::parse(line).expect("a line of CLUSTER NODES")),
            ("slow", rest) => {
                let (micros, words) = rest.split_once(' ').expect("a time and a command");
                let words = words.split(' ').map(Vec::from).collect();
                let micros = micros.parse().expect("a time");
                server.slow.push(Slow { id: 1, micros, words, ..Slow::default() });
            }
            ("event", rest) => {
                let (name, ms) = rest.split_once(' ').expect("a name and a time");
                server.events.push((name.to_owned(), ms.parse().expect("a time")));
            }
            ("watched", rest) => server.watched.push(Fields::of_words(rest, ' ')),
            ("process", rest) => merge(&mut server.process, rest),
            ("machine", rest) => merge(picture.machine.as_mut().expect("it is there"), rest),
            ("login", rest) => {
                let (user, passwords) = rest.split_once(' ').expect("a user and passwords");
                let passwords = Some(passwords.split(' ').map(str::to_owned).collect());
                server.logins.push(Login { passwords, ..Login::new(Link::Primary, user) });
            }
            ("certified", name) => server.certified = Some(vec![name.to_owned()]),
            ("clock", ms) => server.clock = ms.parse().ok(),
            ("sentinel", _) => server.info = Fields::of_lines("redis_mode:sentinel\nrun_id:s"),
            ("away", why) => {
                *server = Server::new(server.address.clone(), String::new());
                server.away = Some(match why {
                    "Connection refused" => Failure::NotListening,
                    "timed out" => Failure::TimedOut,
                    error => Failure::Login(error.to_owned()),
                });
            }
            ("another", host) => {
                let address = Address::tcp(if host.is_empty() { "10.0.0.2" } else { host }, 7000 + number as u16);
                picture.servers.push(Server { address, ..healthy() });
            }
            _ => match fact.split_once([':', '=']) {
                Some((name, value)) if fact.as_bytes()[name.len()] == b':' => server.info.set(name, value),
                Some((name, value)) => server.config.set(name, value),
                None => panic!("what is {fact}?"),
            },
        }
    }
    picture
}

fn found(example: &str) -> Vec<&'static str> {
    examine(&picture(example)).iter().map(|finding| finding.check.name).collect()
}

#[test]
fn nothing_is_wrong_with_the_healthy() {
    assert_eq!(found(""), [""; 0]);
    assert_eq!(found("another; role:slave; master_link_status:up"), [""; 0]);
    let first = "process_id:7; dir=/d; dbfilename=a";
    for other in ["10.0.0.2; process_id:8; dbfilename=a", "10.0.0.1; process_id:8; dbfilename=b"] {
        assert_eq!(found(&format!("{first}; another {other}; dir=/d")), [""; 0]);
    }
}

#[test]
fn a_certificate_alarms_in_the_last_tenth_of_its_lifetime_and_of_the_last_month() {
    for (lifetime_hours, left_hours, alarms) in
        [(24, 23, false), (24, 3, false), (24, 2, true), (24, -1, true), (87_600, 750, false), (87_600, 700, true)]
    {
        let [lifetime, left] = [lifetime_hours, left_hours].map(|hours| hours * 3600);
        let example = format!(
            "tls_ca_cert_serial:1; tls_ca_cert_lifetime_seconds:{lifetime}; tls_ca_cert_expires_in_seconds:{left}"
        );
        assert_eq!(found(&example) == ["certificate-expires"], alarms, "{example}");
    }
}

#[test]
fn a_replica_needs_compression_or_room_for_the_plain_data() {
    let pair = "value_compression:yes; compression_saved_bytes:3500000000; \
                another; role:slave; master_host:10.0.0.1; master_port:7000";
    for (replica, is_found) in [
        ("value_compression:no", true),
        ("maxmemory:0; cgroup_memory_limit:5000000000", true),
        ("value_compression:yes", false),
        ("maxmemory:5000000000", false),
    ] {
        assert_eq!(found(&format!("{pair}; {replica}")).contains(&"needs-compression"), is_found, "{replica}");
    }
}

#[test]
fn a_healthy_durable_group_has_no_durability_findings() {
    for example in durability::HEALTHY {
        let found = found(example);
        assert!(durability::CHECKS.iter().all(|check| !found.contains(&check.name)), "{example}: {found:?}");
    }
}

#[test]
fn recovery_advice_names_one_server_by_its_history() {
    let stopped = "durability_state:outside; durability_reason:not-a-member; durability_version:5; durability_group:a";
    let advice = |history: &str| {
        let example = format!(
            "{stopped}; durability_history:a/1/2/1; durability_data_offset:505372; \
             another; {stopped}; durability_history:{history}; durability_data_offset:37797"
        );
        let findings = examine(&picture(&example));
        format!("{:?}", findings.iter().find(|finding| finding.check.name == "recovery-needed").unwrap().cases)
    };
    for (history, named) in [("a/1/5/2", "-p 7001 DURABILITY FORCE"), ("a/1/3/1", "-p 7000 DURABILITY FORCE")] {
        assert!(advice(history).contains(named) && advice(history).matches("Run(").count() == 1, "{}", advice(history));
    }
    assert!(advice("none").contains("cannot be ranked") && !advice("none").contains("Run("));
    assert!(advice("none").contains(":7000 has the best copy"), "{}", advice("none"));
}

#[test]
fn a_group_that_recovers_without_a_command_has_no_recovery_findings() {
    for example in recovery::HEALTHY {
        let found = found(example);
        assert!(recovery::CHECKS.iter().all(|check| !found.contains(&check.name)), "{example}: {found:?}");
    }
}

#[test]
fn shared_or_saved_users_have_no_findings() {
    for example in drift::HEALTHY {
        assert_eq!(found(example), [""; 0], "{example}");
    }
}

#[test]
fn every_check_has_an_example_in_which_it_finds_something() {
    let mut shown = BTreeSet::new();
    for (name, example) in EXAMPLES.iter().flat_map(|subject| subject.iter()) {
        assert!(found(example).contains(name), "{name}: {example}: {:?}", found(example));
        shown.insert(*name);
    }
    let risks =
        survival::tests::examples().iter().chain([&logins::tests::example()]).flat_map(examine).collect::<Vec<_>>();
    let needs_deployment = |check: &&Check| matches!(check.look, Look::Risk(_) | Look::All(_) | Look::Cases(_));
    shown.extend(risks.iter().map(|it| it.check).filter(needs_deployment).map(|check| check.name));
    shown.extend(group::tests::examples().iter().flat_map(|(picture, ..)| examine(picture)).map(|it| it.check.name));
    shown.extend(examine(&standbys::tests::example("")).iter().map(|it| it.check.name));
    let all: Vec<_> = CHECKS.iter().flat_map(|subject| subject.iter()).collect();
    let names: BTreeSet<_> = all.iter().map(|check| check.name).collect();
    assert_eq!(names.len(), all.len(), "two checks have one name");
    assert_eq!(shown, names, "a check without an example");
}

#[test]
fn the_slow_log_is_ranked_by_total_time() {
    let mut picture = picture(&format!("slow 90000 EVALSHA 4e6d; {}", "slow 30000 sunionstore copy all;".repeat(7)));
    let slowest = &mut picture.servers[0].slow[3];
    (slowest.micros, slowest.client, slowest.name) = (30_001, b"10.0.0.9:4000".into(), b"reports".into());
    let expected = "SUNIONSTORE took 210 ms in 7 calls, 70 % of the slow log; the slowest was sunionstore copy with 30 ms, \
                    from the client 10.0.0.9:4000 reports; EVALSHA took 90 ms";
    assert_eq!(examine(&picture)[0].cases[0].fact, expected);
    let busy_host =
        "slow 90000 SET a; slow 90000 INCR a; slow 90000 INFO all; slow 90000 CONFIG GET; slow 20000 MGET a";
    assert_eq!(found(busy_host), [""; 0]);
    assert_eq!(found(&"slow 900 MGET a;".repeat(128)), [""; 0]);
}

#[test]
fn only_the_slow_replica_is_named() {
    let facts = |times: [u64; 2]| {
        let replica = |n: usize| {
            let address = format!("ip=h,port={n}");
            format!("slave{n}:{address}; durability_replica{n}:{address},member=1,ack_usec={};", times[n] * 1000)
        };
        let findings = examine(&picture(&(replica(0) + &replica(1))));
        findings.iter().find(|it| it.check.name == "slow-replica").map(|it| it.cases[0].fact.clone())
    };
    assert_eq!(facts([1, 80]).unwrap(), "h:1 takes 80 ms to acknowledge");
    assert_eq!([[1, 30], [70, 90]].map(facts), [None, None]);
}

#[test]
fn a_server_that_tells_nothing_has_no_findings() {
    let mut picture = picture("");
    picture.servers[0] = Server::new(Address::tcp("h", 1), String::new());
    picture.servers[0].info = Fields::of_lines("redis_version:2.8.0");
    picture.servers[0].process = Fields::of_words("here=yes", ' ');
    assert_eq!(examine(&picture).len(), 0);
}

#[test]
fn the_worst_comes_first() {
    let findings = examine(&picture("appendfsync=no; role:slave; master_link_status:down; aof_delayed_fsync:7"));
    let gravities: Vec<_> = findings.iter().map(|finding| finding.gravity).collect();
    assert!(gravities.is_sorted() && gravities[0] == Gravity::Danger, "{gravities:?}");
}

/// The cases of a check, or of the cause that replaces it, with the primary at 10.0.0.1:7000 in the state `primary` and one replica of it.
fn remedies(check: &str, primary: &str, rest: &str) -> String {
    let replica = "role:slave; master_link_status:down; master_host:10.0.0.1; master_port:7000";
    let findings = examine(&picture(&format!("{primary}; another; {replica}; {rest}")));
    let names_it = |finding: &&Finding| format!("{:?}", finding.cases).contains(&format!("({check})"));
    let finding = findings.iter().find(|it| it.check.name == check || names_it(it)).expect("the check fires");
    format!("{:?}", finding.cases)
}

#[test]
fn a_lost_link_is_explained_by_the_state_of_the_failover() {
    const DOWN: &str = "away Connection refused";
    let sentinel = "another; sentinel; watched name=m ip=10.0.0.1 port=7000";
    let cluster = "cluster_enabled:1; node b 10.0.0.3:1@2 master - 0 0 2 connected 1";
    let durable = |member: u8, witnesses: u8| {
        format!("durability_reason:none; durability_member:{member}; durability_witnesses:{witnesses}")
    };
    let (owner, third) =
        ("node a 10.0.0.1:7000@2 master,fail - 0 0 1 disconnected", "node c 10.0.0.4:1@2 master - 0 0 3 connected 2");
    for (primary, rest, expected) in [
        ("", String::new(), "masterauth"),
        ("", format!("{sentinel} flags=master"), "masterauth"),
        ("away WRONGPASS invalid username-password pair", String::new(), "masterauth"),
        (DOWN, String::new(), "no automatic failover"),
        (DOWN, "client id=1 name=sentinel-abc-cmd".to_owned(), "failover pending"),
        (DOWN, format!("{sentinel} flags=master usable=yes"), "failover pending"),
        (DOWN, format!("{sentinel} flags=master,o_down; {sentinel} flags=failover_in_progress"), "in progress"),
        (DOWN, format!("{sentinel} flags=master,s_down usable=NOQUORUM"), "too few Sentinels"),
        (DOWN, format!("slave_priority:0; {sentinel} flags=master,o_down"), "eligible"),
        (DOWN, format!("db0:keys=0; slave_repl_offset:0; {sentinel} flags=master,o_down"), "without its data"),
        (DOWN, format!("db0:keys=0; slave_repl_offset:90; {sentinel} flags=master,o_down"), "failover pending"),
        (DOWN, "another; sentinel; watched name=m ip=10.0.0.9 port=1 flags=master".to_owned(), "in progress"),
        (DOWN, format!("{cluster}; {owner} 0; {third}"), "failover pending"),
        (DOWN, format!("db0:keys=0; slave_repl_offset:0; {cluster}; {owner} 0; {third}"), "eligible"),
        (DOWN, format!("{cluster}; {owner}; {third}"), "in progress"),
        (DOWN, format!("{cluster}; {owner} 0"), "no majority"),
        (DOWN, format!("{}; {sentinel} flags=master", durable(1, 3)), "failover pending"),
        (DOWN, format!("{}; {sentinel} flags=master", durable(0, 3)), "in the in-sync set"),
        ("", "durability_reason:no-leader".to_owned(), "is not confirmed"),
        (DOWN, durable(1, 0), "can confirm a successor"),
    ] {
        let text = remedies("link-down", primary, &rest);
        assert!(text.contains(expected), "{primary}; {rest}: {text}");
    }
    assert!(remedies("watched-down", DOWN, &format!("{sentinel} flags=master,s_down")).contains("failover pending"));
    assert!(remedies("out-of-reach", DOWN, "").contains("Nothing listens"));
    assert!(remedies("out-of-reach", "away timed out", "").contains("reachable from this host"));
    assert!(remedies("out-of-reach", "away ERR max number of clients reached", "").contains("too many clients"));
}

#[test]
fn advice_on_replicas_takes_the_backlog_on_disk_into_account() {
    const SPILLS: &str = "connected_slaves:1; repl_backlog_disk_status:ok; repl-backlog-disk-size=4294967296";
    let busy = format!("{SPILLS}; instantaneous_output_repl_kbps:10000");
    assert_eq!(found(&busy), [""; 0]);
    for without_disk in ["repl-backlog-disk-size=0", "repl_backlog_disk_status:err", "repl_backlog_size:16384"] {
        assert!(remedies("small-backlog", &format!("{busy}; {without_disk}"), "").contains("SET repl-backlog-size"));
    }
    for (check, fact, expected) in [
        ("small-backlog", "instantaneous_output_repl_kbps:900000", "SET repl-backlog-disk-size"),
        ("full-copies", "sync_partial_err:50", "SET repl-backlog-disk-size"),
        ("output-limit-hit", "client_output_buffer_limit_disconnections:2", "remove any"),
    ] {
        let text = remedies(check, &format!("{SPILLS}; {fact}"), "");
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn containers_and_protected_mode_are_not_taken_for_other_faults() {
    let container = "tcp_port:6379; dir=/d; dbfilename=a";
    assert_eq!(found(&format!("process_id:7; {container}; another 10.0.0.1; {container}")), [""; 0]);
    let protected = "rejected_connections:3; bind=*; protected-mode=yes; user default on nopass ~* +@all";
    let text = format!("{:?}", examine(&picture(protected))[0].cases);
    assert!(text.contains("protected mode") && !text.contains("maxclients"), "{text}");
}
