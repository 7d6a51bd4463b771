//! `durability replicated` in a group without witnesses. Automatic failovers are in the slow tier.

use std::path::PathBuf;
use std::time::Duration;

use e2e::{Builder, Connection, Program, Server, wait};

const MODE: &[&str] = &["--durability", "replicated"];

/// Long enough that no member is dropped, and no lease ends, unless a test waits for it.
const PATIENT: &[&str] = &["--durability-timeout", "60000"];
const HASTY: &[&str] = &["--durability-timeout", "200"];

fn leader(arguments: &[&str]) -> Server {
    let primary = Server::start(&[MODE, arguments].concat());
    primary.connect().expect("DURABILITY FORCE", "OK");
    primary.wait_for_info("durability_state", "leading");
    primary
}

fn follower(primary: &Server, arguments: &[&str]) -> Server {
    Builder::ours().arguments(arguments).replica_of(primary)
}

fn pair(arguments: &[&str]) -> (Server, Server) {
    let primary = leader(arguments);
    let replica = follower(&primary, &[MODE, arguments].concat());
    replica.wait_for_info("durability_member", "1");
    (primary, replica)
}

fn send(server: &Server, line: &str) -> Connection {
    let mut client = server.connect();
    client.send(&line.split(' ').collect::<Vec<_>>()).unwrap();
    client
}

fn has_input(client: &mut Connection) -> bool {
    let socket = client.reader().get_ref();
    socket.set_nonblocking(true).unwrap();
    let has_input = socket.peek(&mut [0]).is_ok();
    socket.set_nonblocking(false).unwrap();
    has_input
}

fn state_file(server: &Server) -> PathBuf {
    server.file(&format!("durability-{}.state", server.port()))
}

fn refusal(server: &Server, line: &str) -> String {
    let reply = server.run(line);
    assert!(reply.is_error(), "{line}: {reply}");
    reply.to_string()
}

#[test]
fn writes_commit_while_a_script_blocks_the_replica() {
    // One script has the global lock, and the other only the key's shard.
    for read in ["redis.call('KEYS', '*')", "redis.call('GET', 'n')"] {
        let aof = ["--appendonly", "yes", "--appendfsync", "always", "--busy-reply-threshold", "10", "--threads", "2"];
        let (primary, replica) = pair(&[PATIENT, &aof].concat());
        let (mut reader, mut writer) = (replica.connect(), primary.connect());
        reader.send(&["EVAL_RO", &format!("{read} while true do end"), "0"]).unwrap();
        wait::until("the script to run", || replica.run("GET n").is_error());
        (1..=20).for_each(|n| writer.expect("INCR n", &format!("(integer) {n}")));
        assert!(refusal(&replica, "GET n").contains("BUSY"));
        replica.connect().expect("SCRIPT KILL", "OK");
        wait::until("the script to end", || !replica.run("GET n").is_error());
        assert_eq!(replica.run("GET n").to_string(), primary.run("GET n").to_string());
        assert_eq!(primary.info("durability_drops"), "0");
    }
}

#[test]
fn whatever_reveals_a_write_waits_for_the_replica() {
    let (primary, replica) = pair(PATIENT);
    primary.connect().expect("SET settled 1", "OK");
    let blocked = send(&primary, "BLPOP queue 0");
    primary.wait_for_info("blocked_clients", "1");
    replica.signal("STOP");

    let mut hasty = primary.connect();
    hasty.expect("CLIENT DURABILITY ASYNC", "OK");
    hasty.expect("SET key value", "OK");
    hasty.expect("DEL settled", "(integer) 1");
    hasty.expect("RPUSH queue job", "(integer) 1");
    let mut waiting = [
        (blocked, "job"),
        (send(&primary, "SET other 1"), "OK"),
        (send(&primary, "GET key"), "value"),
        (send(&primary, "GET settled"), "(nil)"),
        (send(&primary, "LPOP key"), "WRONGTYPE"),
        (send(&primary, "DBSIZE"), "(integer)"),
        (send(&primary, "EVAL return(redis.call('GET','key')) 0"), "value"),
    ];
    // The reply to a blocked client waits elsewhere, and is not counted.
    wait::until("the replies to be held", || primary.info("durability_held_clients").parse::<usize>().unwrap() >= 6);
    for (client, expected) in &mut waiting {
        assert!(!has_input(client), "{expected} came early");
    }
    primary.connect().expect("PING", "PONG");

    replica.signal("CONT");
    for (mut client, expected) in waiting {
        let reply = client.receive().unwrap().to_string();
        assert!(reply.contains(expected), "{reply}");
    }
    assert_eq!(primary.info("durability_drops"), "0");
}

#[test]
fn a_message_waits_for_the_commit_of_its_publishers_writes() {
    let (primary, replica) = pair(&[PATIENT, &["--appendonly", "yes", "--appendfsync", "always"]].concat());
    let mut subscriber = primary.connect();
    subscriber.run("SUBSCRIBE news");
    replica.signal("STOP");
    primary.connect().expect("PUBLISH news unrelated", "(integer) 1");
    assert!(subscriber.receive().unwrap().to_string().contains("unrelated"));

    let mut publisher = send(&primary, "SET job 1");
    publisher.send(&["PUBLISH", "news", "ready"]).unwrap();
    wait::until("the message", || primary.run("INFO commandstats").text().contains("cmdstat_publish:calls=2"));
    // This reply shows that the primary's own fsync is over.
    let mut hasty = primary.connect();
    hasty.expect("CLIENT DURABILITY ASYNC", "OK");
    hasty.expect("SET other 1", "OK");
    assert!(!has_input(&mut subscriber) && !has_input(&mut publisher));

    replica.signal("CONT");
    assert!(subscriber.receive().unwrap().to_string().contains("ready"));
    assert_eq!([(); 2].map(|()| publisher.receive().unwrap().to_string()), ["OK", "(integer) 1"]);
}

#[test]
fn publishers_wait_for_the_disk_only_when_they_are_far_ahead_of_it() {
    let settings = ["--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes"];
    let mut primary = leader(&[PATIENT, &settings].concat());
    let mut publisher = primary.connect();
    publisher.expect("SET key value", "OK");
    publisher.expect("DEBUG AOF-FLUSH-SLEEP 1000000000", "OK");
    publisher.expect("PUBLISH news short", "(integer) 0");
    publisher.send(&["PUBLISH", "news", &"long".repeat(1 << 19)]).unwrap();
    primary.wait_for_info("durability_held_clients", "1");
    assert!(!has_input(&mut publisher));
    primary.kill();
}

#[test]
fn publishers_that_are_far_ahead_of_a_replica_are_slowed_to_the_pace_of_the_disk() {
    let settings = ["--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes"];
    let (mut primary, mut replica) = pair(&[PATIENT, &settings].concat());
    let mut publisher = primary.connect();
    replica.signal("STOP");
    publisher.send(&["PUBLISH", "news", &"long".repeat(1 << 19)]).unwrap();
    assert_eq!(publisher.receive().unwrap().to_string(), "(integer) 0");
    publisher.expect("DEBUG AOF-FLUSH-SLEEP 1000000000", "OK");
    publisher.send(&["PUBLISH", "news", "short"]).unwrap();
    wait::until("the message", || primary.run("INFO commandstats").text().contains("cmdstat_publish:calls=2"));
    primary.wait_for_info("durability_held_clients", "1");
    assert!(!has_input(&mut publisher));
    primary.kill();
    replica.kill();
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_late_replica_is_dropped_and_added_again() {
    let (primary, replica) = pair(HASTY);
    replica.signal("STOP");
    primary.connect().expect("SET key value", "OK");
    assert_eq!(primary.info("durability_copies"), "1");
    replica.signal("CONT");
    primary.wait_for_info("durability_copies", "2");
    assert_eq!(replica.run("GET key").text(), "value");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn too_few_copies_refuse_new_commands_and_close_waiting_ones() {
    let (primary, replica) = pair(HASTY);
    primary.connect().expect("CONFIG SET durability-min-copies 2", "OK");
    primary.wait_for_info("durability_copies", "2");
    replica.signal("STOP");
    let mut waiting = send(&primary, "SET key value");
    primary.wait_for_info("serving_reason", "too-few-copies");
    primary.wait_for_log("writes are refused");
    assert_eq!(primary.info("durability_reason"), "too-few-copies");
    assert!(refusal(&primary, "SET refused 1").contains("NOREPLICAS"));
    assert_eq!(primary.info("serving_write_error"), "NOREPLICAS");
    waiting.set_patience(Duration::from_secs(20)).unwrap();
    // On a slow machine even the first command can come too late to run.
    let was_refused = waiting.receive().inspect(|reply| assert!(reply.is_error())).is_ok();
    assert_eq!(primary.info("durability_closed_clients"), if was_refused { "0" } else { "1" });
    replica.signal("CONT");
    // With so short a timeout, a slow replica can be dropped again at any time.
    let exists = || primary.connect().call(&["EXISTS", "key", "refused"]).ok().filter(|reply| !reply.is_error());
    assert_eq!(wait::until_some("commands to run again", exists).integer(), i64::from(!was_refused));
}

#[test]
fn too_few_copies_leave_committed_data_readable() {
    let (primary, replica) = pair(HASTY);
    primary.connect().expect("CONFIG SET durability-min-copies 2", "OK");
    wait::until("a commit", || primary.connect().call(&["SET", "committed", "1"]).is_ok_and(|reply| !reply.is_error()));
    replica.signal("STOP");
    let mut hasty = primary.connect();
    hasty.expect("CLIENT DURABILITY ASYNC", "OK");
    // On a slow machine even this command can come too late to run.
    let has_written = !hasty.call(&["SET", "uncommitted", "1"]).unwrap().is_error();
    primary.wait_for_info("serving_reason", "too-few-copies");

    let mut client = primary.connect();
    client.expect("GET committed", "\"1\"");
    client.expect("EVAL_RO return(redis.call([[GET]],KEYS[1])) 1 committed", "\"1\"");
    client.expect("MULTI", "OK");
    client.expect("STRLEN committed", "QUEUED");
    client.expect("EXEC", "1) (integer) 1");
    for line in ["SET committed 2", "GETDEL committed", "EVAL return(redis.call([[DEL]],KEYS[1])) 1 committed"] {
        assert!(refusal(&primary, line).contains("NOREPLICAS"), "{line}");
    }
    for line in ["GET uncommitted", "DBSIZE", "KEYS *", "SCAN 0"] {
        let reply = primary.run(line);
        assert_eq!(reply.to_string().contains("NOREPLICAS"), has_written, "{line}: {reply}");
    }
}

#[test]
fn too_few_copies_leave_the_keys_countable() {
    let (primary, replica) = pair(HASTY);
    primary.connect().expect("CONFIG SET durability-min-copies 2", "OK");
    wait::until("a commit", || primary.connect().call(&["SET", "committed", "1"]).is_ok_and(|reply| !reply.is_error()));
    replica.signal("STOP");
    primary.wait_for_info("serving_reason", "too-few-copies");
    primary.connect().expect("DBSIZE", "(integer) 1");
}

#[test]
fn without_witnesses_nothing_is_acknowledged_until_forced() {
    let primary = Server::start(&[MODE, HASTY].concat());
    primary.wait_for_info("durability_reason", "too-few-witnesses");
    assert!(refusal(&primary, "SET key value").contains("DURABILITY FORCE"));
    primary.connect().expect("DURABILITY FORCE", "OK");
    primary.connect().expect("SET key value", "OK");
    assert!(primary.run("DURABILITY STATUS").to_string().contains("leading"));
}

#[test]
fn a_replica_joins_a_roster_that_was_announced_before_its_snapshot() {
    let primary = Server::start(&[MODE, PATIENT, &["--repl-diskless-sync-delay", "600"]].concat());
    let replica = Server::start(&[MODE, PATIENT, &["--replicaof", "127.0.0.1", &primary.port().to_string()]].concat());
    primary.wait_for_info("connected_slaves", "1");
    let mut client = primary.connect();
    client.expect("DURABILITY FORCE", "OK");
    client.expect("SET key value", "OK");
    client.expect("CONFIG SET repl-diskless-sync-delay 0", "OK");
    replica.wait_for_info("durability_member", "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_planned_failover_keeps_both_members() {
    let (primary, replica) = pair(&[]);
    primary.connect().expect("SET key value", "OK");
    assert!(refusal(&replica, "REPLICAOF NO ONE").contains("no witnesses"));
    primary.connect().expect("FAILOVER", "OK");
    replica.wait_for_info("durability_state", "leading");
    replica.connect().expect("APPEND key s", "(integer) 6");
    replica.wait_for_info("durability_copies", "2");
    assert_eq!(primary.run("GET key").text(), "values");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_failover_to_a_dropped_member_is_given_up() {
    let (primary, target) = pair(&[]);
    let _other = follower(&primary, MODE);
    primary.wait_for_info("durability_copies", "3");
    target.signal("STOP");
    let mut client = primary.connect();
    client.expect("CLIENT DURABILITY ASYNC", "OK");
    client.expect("SET key value", "OK");
    client.run(&format!("FAILOVER TO 127.0.0.1 {}", target.port()));
    primary.wait_for_info("master_failover_state", "no-failover");
    assert_eq!(primary.run("GET key").text(), "value");
}

#[test]
fn a_new_cluster_node_takes_functions_before_it_has_witnesses() {
    let node = Server::start(&[MODE, HASTY, &["--cluster-enabled", "yes"]].concat());
    node.wait_for_info("durability_reason", "too-few-witnesses");
    assert!(node.run("FUNCTION LIST").items().is_empty());
    node.connect().expect("FUNCTION FLUSH", "OK");
}

#[test]
fn a_primary_that_returns_empty_does_not_lead_or_wipe_its_replica() {
    let (mut primary, replica) = pair(PATIENT);
    primary.connect().expect("SET key value", "OK");
    primary.kill_and_restart();
    primary.wait_for_info("durability_reason", "not-a-member");
    replica.wait_for_log("does not lead");
    replica.wait_for_info("durability_reason", "no-leader");
    assert!(refusal(&primary, "GET key").contains("MASTERDOWN"));
    assert!(refusal(&primary, "DURABILITY FORCE").contains(&format!(":{} has a better copy", replica.port())));

    replica.connect().expect("DURABILITY FORCE", "OK");
    primary.run(&format!("REPLICAOF 127.0.0.1 {}", replica.port()));
    primary.wait_for_info("durability_member", "1");
    assert_eq!(primary.run("GET key").text(), "value");
}

#[test]
fn the_data_offset_shows_which_server_has_more_after_a_crash() {
    for has_snapshot in [true, false] {
        let (mut primary, mut replica) = pair(PATIENT);
        primary.connect().expect("SET early write", "OK");
        if has_snapshot {
            primary.connect().expect("SAVE", "OK");
        }
        primary.connect().expect("SET late write", "OK");
        replica.connect().expect("SAVE", "OK");
        replica.kill();
        primary.kill();
        if !has_snapshot {
            std::fs::remove_file(state_file(&primary)).unwrap();
        }
        primary.boot();
        replica.boot();
        primary.wait_for_info("durability_reason", "not-a-member");
        primary.run(&format!("PUBLISH __sentinel__:hello {}", "x".repeat(10_000)));

        let offsets = |field| [&primary, &replica].map(|server| server.info(field).parse::<u64>().unwrap());
        assert!(offsets("master_repl_offset")[0] < offsets("master_repl_offset")[1], "the hello is not journaled");
        assert!(offsets("durability_data_offset")[0] < offsets("durability_data_offset")[1], "{has_snapshot}");
    }
}

/// Both servers have crashed without an AOF, and only the replica's snapshot has the key `late`.
fn pair_with_a_better_replica(arguments: &[&str]) -> (Server, Server) {
    let (mut primary, mut replica) = pair(arguments);
    for (key, server) in [("early", &primary), ("late", &replica)] {
        primary.connect().expect(&format!("SET {key} write"), "OK");
        wait::until("the write to arrive", || server.run(&format!("EXISTS {key}")).integer() == 1);
        server.connect().expect("SAVE", "OK");
    }
    replica.signal("STOP");
    primary.kill();
    replica.kill();
    primary.boot();
    replica.boot();
    (primary, replica)
}

#[test]
fn force_names_a_better_copy_unless_it_insists() {
    let (primary, replica) = pair_with_a_better_replica(PATIENT);
    replica.wait_for_log("does not lead");
    assert!(refusal(&primary, "DURABILITY FORCE").contains(&format!("127.0.0.1:{} has a better copy", replica.port())));
    primary.connect().expect("DURABILITY FORCE ANYWAY", "OK");
    primary.connect().expect("EXISTS early late", "(integer) 1");
}

#[test]
fn a_primary_recovers_the_data_of_a_better_replica_and_stays_the_primary() {
    let (primary, replica) = pair_with_a_better_replica(&["--durability-recovery", "automatic"]);
    replica.wait_for_log("no copy had on disk are lost");
    primary.wait_for_info("durability_state", "leading");
    wait::until("a read", || primary.run("EXISTS early late").to_string() == "(integer) 2");
    replica.wait_for_info("durability_member", "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_copy_survives_a_restart_only_with_a_proof() {
    let aof: &[&str] = &["--appendonly", "yes"];
    for (arguments, shutdown, survives) in
        [(aof, None, true), (&[][..], Some("SAVE"), true), (&[][..], Some("NOSAVE"), false), (&[][..], None, false)]
    {
        let mut primary = leader(&[HASTY, arguments].concat());
        primary.connect().expect("SET key value", "OK");
        if !arguments.is_empty() {
            let file = state_file(&primary);
            wait::until("the proof", || std::fs::read_to_string(&file).unwrap().contains("written"));
        }
        match shutdown {
            Some(words) => assert!(primary.shut_down(words).success()),
            None => primary.kill(),
        }
        primary.boot();
        primary.wait_for_info("durability_state", if survives { "leading" } else { "outside" });
        assert_eq!(primary.run("GET key").is_error(), !survives, "{arguments:?} {shutdown:?}");
    }
}

/// A server with an AOF that holds `key` and vouches for it.
fn proven_leader() -> Server {
    let primary = leader(&[HASTY, &["--appendonly", "yes"]].concat());
    primary.connect().expect("SET key value", "OK");
    wait::until("the proof", || std::fs::read_to_string(state_file(&primary)).unwrap().contains("written"));
    primary
}

#[test]
fn a_repaired_aof_is_no_proof() {
    let mut primary = proven_leader();
    primary.kill();
    let aof = primary.file("appendonlydir/appendonly.aof.1.incr.aof");
    std::fs::write(&aof, "*nonsense\r\n").unwrap();
    primary.spawn();
    assert!(!primary.wait_for_end().success());
    std::fs::write(&aof, "").unwrap();
    primary.boot();
    primary.wait_for_info("durability_reason", "not-a-member");
}

#[test]
fn an_aof_that_ends_in_zeros_is_a_proof_and_one_with_an_empty_base_does_not_load() {
    let mut primary = proven_leader();
    for torn in ["", "*3\r\n$3\r\nSET\r\n$1", "*2\r\n$3\r\nDEL\r\n$3\r\nkey\r"] {
        primary.kill();
        let aof = primary.file("appendonlydir/appendonly.aof.1.incr.aof");
        std::fs::write(&aof, [&std::fs::read(&aof).unwrap(), torn.as_bytes(), &[0; 5000]].concat()).unwrap();
        primary.boot();
        primary.wait_for_info("durability_state", "leading");
        assert_eq!(primary.run("GET key").text(), "value");
    }
    primary.kill();
    std::fs::write(primary.file("appendonlydir/appendonly.aof.1.base.rdb"), "").unwrap();
    primary.spawn();
    assert!(!primary.wait_for_end().success());
}

const AOF: &[&str] = &["--appendonly", "yes"];

/// Copies the AOF and the state file of a stopped server.
fn copy_data(from: &Server, to: &Server) {
    std::fs::create_dir_all(to.file("appendonlydir")).unwrap();
    for file in std::fs::read_dir(from.file("appendonlydir")).unwrap().map(Result::unwrap) {
        std::fs::copy(file.path(), to.file("appendonlydir").join(file.file_name())).unwrap();
    }
    std::fs::copy(state_file(from), state_file(to)).unwrap();
}

/// A server that has not started, with a copy of another's data.
fn clone_of(server: &mut Server) -> Server {
    let clone = Server::prepare(&Program::ours(), &[MODE, PATIENT, AOF].concat());
    wait::until("the proof", || std::fs::read_to_string(state_file(server)).unwrap().contains("written"));
    server.kill();
    copy_data(server, &clone);
    server.boot();
    clone
}

#[test]
fn a_shortened_aof_is_neither_a_proof_nor_taken_for_one_of_redis() {
    let (mut primary, _replica) = pair(&[PATIENT, AOF].concat());
    primary.connect().expect("SET kept value", "OK");
    let aof =
        std::fs::File::options().write(true).open(primary.file("appendonlydir/appendonly.aof.1.incr.aof")).unwrap();
    let kept = aof.metadata().unwrap().len();
    // Each write moves the checkpoints on.
    primary.connect().expect("CONFIG SET appendfsync always", "OK");
    (0..4).for_each(|_| primary.connect().expect("SET lost value", "OK"));
    assert!(primary.shut_down("NOSAVE").success());
    aof.set_len(kept).unwrap();
    drop(aof);
    primary.boot();
    primary.wait_for_info("durability_reason", "not-a-member");
    assert_eq!(primary.info("master_repl_origin"), "loaded");
}

#[test]
fn a_cloned_replica_joins_under_its_own_copy_id() {
    let (primary, mut replica) = pair(&[PATIENT, AOF].concat());
    let mut clone = clone_of(&mut replica);
    replica.wait_for_sync();
    clone.add_arguments(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    clone.boot();
    clone.wait_for_sync();
    assert_ne!(clone.info("durability_copy"), replica.info("durability_copy"));
    clone.wait_for_info("durability_member", "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_rolled_back_primary_does_not_lead_or_wipe_its_replica() {
    let (mut primary, replica) = pair(&[PATIENT, AOF].concat());
    let image = clone_of(&mut primary);
    replica.wait_for_log("roster version 3");
    let mut client = primary.connect();
    // A restarted primary commits nothing for a timeout.
    client.expect("CLIENT DURABILITY ASYNC", "OK");
    client.expect("SET key value", "OK");
    wait::until("the write to arrive", || replica.run("EXISTS key").to_string() == "(integer) 1");
    primary.kill();
    copy_data(&image, &primary);
    primary.boot();
    primary.wait_for_info("durability_reason", "not-a-member");
    assert_eq!(replica.run("GET key").text(), "value");
}

/// Copies the data of a running server.
fn image_of(server: &Server) -> Server {
    let image = Server::prepare(&Program::ours(), &[]);
    wait::until("the proof", || std::fs::read_to_string(state_file(server)).unwrap().contains("written"));
    server.signal("STOP");
    copy_data(server, &image);
    server.signal("CONT");
    image
}

#[test]
fn a_primary_that_is_rolled_back_after_its_replica_has_stopped_does_not_wipe_it() {
    for keeps_state_file in [false, true] {
        let (mut primary, mut replica) = pair(&[PATIENT, AOF].concat());
        let image = image_of(&primary);
        primary.connect().expect("SET key value", "OK");
        assert!(replica.shut_down("NOSAVE").success());
        primary.wait_for_info("durability_copies", "1");
        assert!(primary.shut_down("NOSAVE").success());
        if keeps_state_file {
            std::fs::copy(state_file(&primary), state_file(&image)).unwrap();
        }
        copy_data(&image, &primary);
        primary.boot();
        replica.boot();
        primary.wait_for_info("durability_state", "outside");
        replica.connect().expect("DURABILITY FORCE", "OK");
        replica.connect().expect("GET key", "\"value\"");
    }
}

#[test]
fn a_restarted_primary_leads_when_its_replica_is_back() {
    for arguments in [AOF, &[]] {
        let (mut primary, mut replica) = pair(&[PATIENT, arguments].concat());
        primary.connect().expect("SET key value", "OK");
        assert!(primary.shut_down("SAVE").success() && replica.shut_down("SAVE").success());
        primary.boot();
        primary.wait_for_log("roster version 3");
        assert_eq!(primary.info("durability_state"), "taking-over");
        replica.boot();
        primary.wait_for_info("durability_state", "leading");
    }
}

#[test]
fn a_replica_that_shuts_down_is_not_waited_for() {
    for words in ["NOSAVE", "SAVE"] {
        let (primary, mut replica) = pair(&["--durability-timeout", "600000"]);
        assert!(replica.shut_down(words).success());
        primary.wait_for_info("durability_copies", "1");
    }
}

#[test]
fn a_cluster_node_keeps_its_copy_id_on_another_port() {
    let arguments = [AOF, &["--cluster-enabled", "yes"]].concat();
    let mut node = leader(&arguments);
    let copy = node.info("durability_copy");
    assert!(node.shut_down("NOSAVE").success());
    let moved = Server::start(&[MODE, &arguments, &["--dir", node.folder().to_str().unwrap()]].concat());
    moved.wait_for_info("durability_copy", &copy);
}

#[test]
fn a_restart_without_the_directive_keeps_the_mode() {
    let mut primary = proven_leader();
    primary.add_arguments(&["--durability", "async"]);
    primary.kill_and_restart();
    primary.wait_for_log("stays in it");
    primary.wait_for_info("durability_state", "leading");
    let replica = follower(&primary, MODE);
    replica.wait_for_info("durability_member", "1");
    assert_eq!(primary.info("durability_state"), "leading");
    primary.connect().expect("CONFIG SET durability async", "OK");
    assert_eq!(primary.info("durability_state"), "off");
}

#[test]
fn a_replica_that_was_writable_needs_a_full_sync_even_after_a_restart() {
    let primary = leader(PATIENT);
    primary.connect().expect("SET key value", "OK");
    let mut replica = follower(&primary, &[MODE, &["--replica-read-only", "no"]].concat());
    replica.connect().expect("DEL key", "(integer) 1");
    assert!(replica.shut_down("SAVE").success());
    replica.add_arguments(&["--replica-read-only", "yes"]);
    replica.boot();
    replica.wait_for_info("durability_member", "1");
    assert_eq!(replica.run("GET key").text(), "value");
}

#[test]
fn a_damaged_state_file_makes_a_newcomer() {
    let (primary, mut replica) = pair(&[HASTY, &["--appendonly", "yes"]].concat());
    let copy = replica.info("durability_copy");
    replica.kill();
    std::fs::write(state_file(&replica), "nonsense\n").unwrap();
    replica.boot();
    replica.wait_for_log("damaged");
    replica.wait_for_info("durability_member", "1");
    assert_ne!(replica.info("durability_copy"), copy);
    primary.wait_for_info("durability_copies", "2");
}

#[test]
fn asynchronous_and_writable_replicas_are_no_members() {
    let primary = leader(PATIENT);
    let others = [follower(&primary, &[]), follower(&primary, &[MODE, &["--replica-read-only", "no"]].concat())];
    primary.connect().expect("SET key value", "OK");
    assert_eq!(primary.run("WAIT 2 0").integer(), 2);
    assert_eq!(primary.info("durability_copies"), "1");
    assert_eq!(others[1].info("durability_member"), "0");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_mode_is_turned_on_and_off_in_a_running_group() {
    let primary = Server::start(PATIENT);
    let replica = follower(&primary, PATIENT);
    for _ in 0..2 {
        replica.connect().expect("CONFIG SET durability replicated", "OK");
        primary.connect().expect("CONFIG SET durability replicated", "OK");
        primary.connect().expect("DURABILITY FORCE", "OK");
        replica.wait_for_info("durability_member", "1");
        assert!(refusal(&replica, "CONFIG SET durability async").contains("only on the primary"));
        assert!(refusal(&replica, "DEBUG RELOAD NOSAVE").contains("outside the replication stream"));
        primary.connect().expect("CONFIG SET durability async", "OK");
        primary.wait_for_info("durability_state", "off");
        replica.wait_for_info("durability_member", "0");
        replica.connect().expect("CONFIG SET durability async", "OK");
        replica.signal("STOP");
        primary.connect().expect("SET key value", "OK");
        replica.signal("CONT");
    }
}

#[test]
fn bad_input() {
    let server = Server::start(&[]);
    for (line, reason) in [
        ("DURABILITY FORCE", "not set to replicated"),
        ("DURABILITY FORCE NOW", "syntax error"),
        ("REPLCONF durability-copy nonsense", "Malformed"),
        ("DURABILITY WITNESS name 3 nonsense", "Malformed"),
        ("REPLCONF durability nonsense", "Malformed"),
        ("CLIENT DURABILITY SOMETIMES", "syntax error"),
        ("CONFIG SET durability sometimes", "async, replicated"),
        ("CONFIG SET durability-min-copies 33", "between 0 and 32"),
        ("CONFIG SET durability-timeout 1", "between 200 and 600000"),
    ] {
        assert!(refusal(&server, line).contains(reason), "{line}: {}", server.run(line));
    }
    assert_eq!(server.info("durability_state"), "off");
    assert!(!state_file(&server).exists());
}

#[test]
fn a_replica_that_commits_wait_for_is_synced_without_the_delay() {
    let primary = leader(&["--repl-diskless-sync-delay", "600"]);
    primary.connect().expect("CONFIG SET durability-min-copies 2", "OK");
    follower(&primary, MODE).wait_for_info("durability_member", "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_rewrite_keeps_its_increments_until_a_dropped_replica_is_back() {
    let (primary, replica) = pair(&["--appendonly", "yes"]);
    let has_history =
        || std::fs::read_to_string(primary.file("appendonlydir/appendonly.aof.manifest")).unwrap().contains("type h");
    replica.signal("STOP");
    primary.connect().expect("SET key value", "OK");
    assert!(!primary.run("BGREWRITEAOF").is_error());
    primary.wait_for_log("Background AOF rewrite finished successfully");
    assert!(has_history());
    replica.signal("CONT");
    wait::until("the increments to be removed", || !has_history());
}
