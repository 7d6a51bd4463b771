//! Comparisons of the copies, with differences that are made from outside. Other servers as replicas are in the slow tier.

use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use e2e::{Builder, Output, Program, Reply, Server, wait};

use crate::support::archive::{Archive, flush};
use crate::support::doctor;

fn tool(name: &str, server: &Server, flags: &[&str]) -> (i32, String) {
    doctor::run(&[&[name, &server.address().to_string()], flags].concat()).expect("it is Rubellite")
}

#[track_caller]
fn assert_compares(server: &Server, code: i32, texts: &[&str]) -> String {
    let (actual, output) = tool("compare", server, &[]);
    assert!(actual == code && texts.iter().all(|text| output.contains(text)), "exit code {actual}:\n{output}");
    output
}

fn run_all(server: &Server, lines: &[&str]) {
    let replies = server.connect().run_all(lines).unwrap();
    assert!(!replies.iter().any(Reply::is_error), "{lines:?}: {replies:?}");
}

/// Runs a command that is not journaled.
fn change_only(primary: &Server, words: &str) {
    run_all(primary, &[&format!("EVAL \"redis.set_repl(redis.REPL_NONE) return redis.call(unpack(ARGV))\" 0 {words}")]);
}

/// Runs a comparison, and waits until all these servers have finished it.
fn compare(primary: &Server, replicas: &[&Server], buckets: &str) {
    let id = primary.run(&format!("DURABILITY COMPARE{buckets}")).text();
    replicas.iter().chain([&primary]).for_each(|server| server.wait_for_info("compare_last_id", &id));
}

fn all_buckets() -> String {
    (0..4096).map(|bucket| format!(" {bucket}")).collect()
}

/// Runs the commands that the tool has printed.
fn repair(output: &str) {
    let script = Vec::from_iter(output.lines().filter(|line| line.starts_with("  rewrite"))).join("\n");
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("rubellite() {{ \"$0\" \"$@\"; }}\n{script}")]);
    shell.arg(Program::ours().by_own_name().get_program());
    Output::of(shell).success();
}

fn under_writes(primary: &Server, work: impl FnOnce()) {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Relaxed);
        }
    }
    let (is_over, mut client) = (AtomicBool::new(false), primary.connect());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for n in (0..).take_while(|_| !is_over.load(Relaxed)) {
                let lines =
                    [format!("INCR n{}", n % 500), format!("SADD large x{n}"), format!("SREM large x{}", n - 9)];
                client.run_all(&lines).unwrap();
            }
        });
        let _stop = Stop(&is_over);
        work();
    });
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn each_difference_is_named_under_writes_and_the_remedy_repairs_it() {
    e2e::rubellite_only!("comparisons");
    let primary = Builder::ours().server();
    let other_encodings = Builder::ours().config("hash-max-listpack-entries 0\nzset-max-listpack-entries 0");
    let replicas = [Builder::ours(), other_encodings].map(|builder| builder.online_replica_of(&primary));
    run_all(
        &primary,
        &[
            "EVAL \"for n = 1, 20000 do redis.call('SADD', 'large', n) end\" 0",
            "MSET value 1 gone 1",
            "SET deadline 1 PXAT 33177117420000",
            "HSETEX hash PXAT 33177117420000 FIELDS 1 f v",
            "SADDEX set PXAT 33177117420000 MEMBERS 1 a",
            "ZADD zset 0 a -0 b",
            "XADD stream 1-0 f v",
            "XGROUP CREATE stream g 0",
            "XREADGROUP GROUP g ann STREAMS stream >",
            "PFADD hll a b c",
        ],
    );
    under_writes(&primary, || {
        wait::until("the replica to have it", || replicas[0].run("PFCOUNT hll").integer() == 3);
        assert_compares(&replicas[0], 0, &["All connected replicas are equal: 2 replicas checked"]);
        for (words, line) in [
            ("SET value 2", "\"value\" differs on"),
            ("PEXPIREAT deadline 33177117420001", "\"deadline\" differs on"),
            ("HPEXPIREAT hash 33177117420001 FIELDS 1 f", "\"hash\" differs on"),
            ("SPEXPIREAT set 33177117420001 MEMBERS 1 a", "\"set\" differs on"),
            ("XACK stream g 1-0", "\"stream\" differs on"),
            ("SREM large 7777", "\"large\" differs on"),
            ("DEL gone", "\"gone\" is not on the primary, but on"),
            ("SET \"a\\x1b[2J'$(b)\\n\" 1", "\"a\\x1b[2J'$(b)\\n\" is missing on"),
        ] {
            change_only(&primary, words);
            let output = assert_compares(&primary, 1, &[&format!("db 0, key {line}"), "2 different"]);
            assert_eq!(
                ["db 0, key", line.rsplit('"').next().unwrap()].map(|it| output.matches(it).count()),
                [1, 1],
                "{output}"
            );
            assert_eq!(replicas[1].info("compare_last_status"), "different");
            repair(&output);
            assert_compares(&primary, 0, &[]);
        }
        run_all(
            &primary,
            &["DEBUG REPLICATE FUNCTION LOAD \"#!lua name=lib\\nredis.register_function('f', function() end)\""],
        );
        assert_compares(&primary, 1, &["function library \"lib\" is not on the primary", "refill"]);
    });
    let (_, report) = tool("doctor", &primary, &[]);
    assert!(report.contains("it agreed with") && report.contains("REPL_NONE"), "{report}");
    replicas[0].wait_for_log("the data differ from the primary's");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_that_stands_alone_is_refilled() {
    e2e::rubellite_only!("comparisons");
    let builder = Builder::ours().config("rdbchecksum no");
    let primary = builder.server();
    let [_other, mut replica] = [(); 2].map(|()| builder.online_replica_of(&primary));
    primary.run("SET key original");
    assert_compares(&primary, 0, &[]);
    replica.shut_down("SAVE");
    let mut dump = fs::read(replica.file("dump.rdb")).unwrap();
    let at = dump.windows(8).position(|bytes| bytes == b"original").unwrap();
    dump[at] = b'O';
    fs::write(replica.file("dump.rdb"), dump).unwrap();
    replica.boot();
    replica.wait_for_sync();
    assert_compares(&primary, 1, &["key \"key\" differs on", &format!("Only {} differs", replica.address())]);
    assert_compares(&primary, 1, &["if it was the primary before a failover"]);
    assert!(tool("doctor", &primary, &[]).1.contains("It stands alone"));

    replica.shut_down("NOSAVE");
    fs::remove_file(replica.file("dump.rdb")).unwrap();
    replica.boot();
    replica.wait_for_sync();
    assert_compares(&primary, 0, &[]);
}

#[test]
fn a_copy_that_takes_no_part_is_not_called_equal() {
    e2e::rubellite_only!("comparisons");
    let primary = Builder::ours().server();
    assert_compares(&primary, 1, &["not checked: it has no replica"]);
    let replica = Builder::ours().config("replica-read-only no").online_replica_of(&primary);
    assert!(replica.run("DURABILITY COMPARE").is_error() && primary.run("DURABILITY COMPARE 4096").is_error());
    assert_compares(&primary, 0, &[]);
    let (code, output) = tool("compare", &primary, &["--replicas", "2"]);
    assert!(code == 1 && output.contains("1 replica could not be found"), "{output}");
    let equal = replica.info("compare_last_id");
    replica.run("SET local 1");
    assert_compares(&primary, 1, &["not checked", "it has taken writes"]);
    assert_eq!(["status", "id"].map(|it| replica.info(&format!("compare_last_{it}"))), ["none", &equal]);
}

#[test]
fn a_verdict_ends_with_a_full_sync_and_a_promoted_copy_is_never_to_be_refilled() {
    e2e::rubellite_only!("comparisons");
    let [primary, other] = [(); 2].map(|()| Builder::ours().server());
    let [equal, promoted] = [(); 2].map(|()| Builder::ours().online_replica_of(&primary));
    compare(&primary, &[&equal], "");
    other.run("SET unrelated 1");
    equal.follow(other.port());
    wait::until("the full sync", || equal.run("EXISTS unrelated") == other.run("EXISTS unrelated"));
    assert_eq!(equal.info("compare_last_status"), "none");

    change_only(&primary, "SET key 1");
    compare(&primary, &[&promoted], "");
    promoted.run("REPLICAOF NO ONE");
    let (_, report) = tool("doctor", &promoted, &[]);
    assert!(report.contains("it was promoted with data") && !report.contains("refill"), "{report}");
    promoted.follow(other.port());
    promoted.wait_for_info("compare_last_status", "none");
}

#[test]
fn only_a_whole_result_of_the_same_comparison_gives_a_verdict() {
    e2e::rubellite_only!("comparisons");
    let primary = Builder::ours().server();
    let replica = Builder::ours().online_replica_of(&primary);
    let send = |record: &str| run_all(&primary, &[&format!("DEBUG REPLICATE PING \"rubellite:optional:{record}\"")]);
    for (id, results) in [(1, ["2 0123456789abcdef", "1 -"]), (3, ["", "3 0123"]), (4, ["\\xff \\x00", "4 equal"])] {
        ["compare:1 ", "compare:1 5 4096", &format!("compare:1 {id}")].into_iter().for_each(send);
        results.iter().for_each(|result| send(&format!("compared:1 {result}")));
        replica.wait_for_info("compare_failed_id", &format!("{id:016x}"));
        assert_eq!([replica.info("compare_in_progress"), replica.info("compare_last_status")], ["0", "none"]);
    }
    assert_compares(&primary, 0, &[]);
    assert_eq!(primary.info("sync_partial_ok"), "0", "the link has stayed up");
}

#[test]
fn a_user_learns_only_the_names_that_it_may_read() {
    e2e::rubellite_only!("comparisons");
    let primary = Builder::ours().server();
    let replica = Builder::ours().online_replica_of(&primary);
    for server in [&primary, &replica] {
        server.run("ACL SETUSER ann on >secret +@all ~open:* %W~written:* db=0");
    }
    ["SET open:1 1", "SET hidden:1 1", "SET written:1 1"].iter().for_each(|words| change_only(&primary, words));
    run_all(&primary, &["DEBUG REPLICATE SET open:2 1", "DEBUG REPLICATE MOVE open:2 1"]);
    let (code, output) = tool("compare", &primary, &["--user", "ann", "-a", "secret"]);
    assert!(code == 1 && output.contains("\"open:1\"") && output.contains("may not read"), "{output}");
    assert!(["hidden:1", "written:1", "open:2"].iter().all(|name| !output.contains(name)), "{output}");
    assert!(!output.contains("--askpass") && output.contains("REDISCLI_AUTH"), "{output}");
    for rules in ["~* +@all -@read", "+@all (~* +ping)", "+@all (~* +scan)"] {
        run_all(&primary, &[&format!("ACL SETUSER bob reset on >secret {rules}")]);
        let replies = primary.connect().run_all(&["AUTH bob secret", "DURABILITY DIGESTS"]).unwrap();
        assert_eq!((replies[1].items()[5].items().len(), replies[1].items()[9].integer()), (0, 3), "{rules}");
    }
    assert_compares(&primary, 1, &["\"hidden:1\"", "db 1, key \"open:2\""]);
}

#[test]
fn an_archive_is_verified_against_the_last_comparison() {
    e2e::rubellite_only!("comparisons");
    let archive = Archive::in_directory();
    let primary = archive.start(&[]);
    let verify = || {
        flush(&primary);
        let output = archive.run(&["archive", "verify", &archive.url]);
        assert_ne!(
            output.stdout.contains("Not compared"),
            format!("{output:?}").contains("restored data"),
            "{output:?}"
        );
        (output.status.success(), output.stdout.contains("restored data equal"), output.stderr.contains("data differ"))
    };
    run_all(&primary, &["SET a 1 EX 1000", "ARCHIVE BASE", "SELECT 2", "SADD b 1 2"]);
    assert_eq!(verify(), (true, false, false));
    compare(&primary, &[], "");
    primary.run("SET later 1");
    assert_eq!(verify(), (true, true, false));
    change_only(&primary, "PERSIST a");
    compare(&primary, &[], "");
    assert_eq!(verify(), (false, false, true));

    let last = primary.info("compare_last_id");
    run_all(&primary, &["CONFIG SET compare-interval 1d", "ARCHIVE BASE"]);
    wait::until("a comparison after the base", || primary.info("compare_last_id") != last);
    assert_eq!(verify(), (true, true, false));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_group_compares_by_itself_and_a_cluster_shard_by_shard() {
    e2e::rubellite_only!("comparisons");
    let mut members = Builder::ours().config_file().members(3);
    let primary = members.settle();
    let (leader, follower) = (&members.servers[primary], (primary + 1) % 3);
    assert_eq!(leader.run("CONFIG GET compare-interval").items()[1].text(), "1d");
    run_all(leader, &["CONFIG REWRITE"]);
    let file = fs::read_to_string(leader.info("config_file")).unwrap();
    assert!(file.contains("compare-interval 1d"), "{file}");
    run_all(leader, &["CONFIG SET compare-interval 1"]);
    members.servers[follower].wait_for_info("compare_last_status", "equal");
    run_all(leader, &["CONFIG SET compare-interval 0"]);
    assert_compares(&members.servers[follower], 0, &["2 replicas checked"]);
    members.servers[follower].kill();
    assert_compares(&members.servers[primary], 1, &["0 different, 1 not checked, 1 equal"]);
    drop(members);

    let cluster = Builder::ours().cluster(3, 1);
    let owner = &cluster.nodes[cluster.owner("key")];
    assert_compares(owner, 0, &["3 replicas checked"]);
    change_only(owner, "SET key 1");
    repair(&assert_compares(owner, 1, &["key \"key\" is missing on", "1 different, 0 not checked, 2 equal"]));
    assert_compares(owner, 0, &[]);
}

/// Other releases compute the same numbers. If one changes, the records need a new version.
#[test]
fn the_digest_of_each_type_is_fixed() {
    e2e::rubellite_only!("comparisons");
    let server = Builder::ours().server();
    run_all(
        &server,
        &[
            "SET string text PXAT 33177117420000",
            "RPUSH list a 1",
            "SADD set a 1",
            "HSETEX hash PXAT 33177117420000 FIELDS 1 f v",
            "ZADD zset 1.5 a",
            "XADD stream 1-0 f v",
            "XGROUP CREATE stream g 0",
            "XREADGROUP GROUP g ann STREAMS stream >",
            "PFADD hll a",
            "ARINSERT array a",
            "VADD vectors VALUES 2 3 4 a",
            "JSON.SET json $ [1,2.5,null]",
            "BF.ADD bloom a",
            "CF.ADD cuckoo a",
            "CMS.INITBYDIM cms 10 2",
            "CMS.INCRBY cms a 1",
            "TOPK.RESERVE topk 2",
            "TOPK.ADD topk a",
            "TDIGEST.CREATE tdigest",
            "TDIGEST.ADD tdigest 1 2",
            "TS.ADD series 1 2",
            "FT.SUGADD suggestions a 1",
        ],
    );
    compare(&server, &[], &all_buckets());
    let reply = server.run("DURABILITY DIGESTS");
    let line = |key: &Reply| format!("{} {}", key.items()[1].text(), key.items()[2].text());
    let mut lines = Vec::from_iter(reply.items()[5].items().iter().map(line));
    lines.sort();
    lines.push(format!("all {}", server.info("compare_last_digest")));
    assert_eq!(
        lines,
        [
            "array e501cbcf5dfb0c69",
            "bloom ef8c015c309abb31",
            "cms 00647748d0ebffae",
            "cuckoo 81178998028deedd",
            "hash e0bdb164a674396c",
            "hll fa4bbe5937950610",
            "json 3c33f92244a33acf",
            "list e0fbf1d872003429",
            "series abae70a524433c4c",
            "set a8c1fb13be4c1874",
            "stream 7d990846c5036390",
            "string c17bbe206b718fad",
            "suggestions 6890158c4f4e1806",
            "tdigest 0fe5def51ff781db",
            "topk f379c4ea2a810748",
            "vectors ef77c80963bd44a1",
            "zset 79dea8cccaf0148d",
            "all ee605b0e34cbf051"
        ]
    );
}

#[test]
fn a_lost_replica_is_missed_until_another_takes_its_place() {
    e2e::rubellite_only!("comparisons");
    let primary = Builder::ours().server();
    let [_kept, mut lost] = [(); 2].map(|()| Builder::ours().online_replica_of(&primary));
    assert_compares(&primary, 0, &[]);
    wait::until("both to acknowledge", || {
        primary.connect().run_all(&["SET key 1", "WAIT 2 100"]).unwrap()[1].integer() == 2
    });
    lost.kill();
    primary.wait_for_info("replicas_lost", &lost.address().to_string());
    assert_compares(&primary, 1, &[&format!("{}: not checked: it has disconnected", lost.address())]);
    assert_eq!(tool("compare", &primary, &["--replicas", "1"]).0, 0);
    let _other = Builder::ours().online_replica_of(&primary);
    primary.wait_for_info("replicas_lost", "");
    assert_compares(&primary, 0, &[]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_comparison_follows_a_failover() {
    e2e::rubellite_only!("comparisons");
    let former = Builder::ours().server();
    let successor = Builder::ours().online_replica_of(&former);
    former.connect().expect("CLIENT PAUSE 600000 WRITE", "OK");
    std::thread::scope(|scope| {
        let compared = scope.spawn(|| assert_compares(&former, 0, &[&format!("Comparing {}", successor.address())]));
        let has_asked = || former.run("INFO commandstats").text().contains("cmdstat_durability|compare");
        wait::until("the first attempt", || has_asked() || compared.is_finished());
        former.connect().expect("FAILOVER", "OK");
        successor.wait_for_info("role", "master");
        former.run("CLIENT UNPAUSE");
    });
}
