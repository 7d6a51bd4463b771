//! `rebalance` by memory and by CPU time, and plans that would fill a target.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use e2e::load::{Endpoint, Job, Load, Trace};
use e2e::{Program, Reply, Server, wait};
use newtypes::Slot;
use serde_json::Value;

use super::KEY_BY_KEY;
use super::scene::Scene;
use crate::support::terminal::Terminal;

const KEYS: usize = 12_000;

fn both() -> [Program; 2] {
    [Program::ours(), Program::valkey()]
}

/// The owner of a key in a new cluster of four shards.
fn shard_of(key: &str) -> usize {
    Slot::of(key.as_bytes()).index() / 4096
}

/// Four shards, whose values have these sizes.
fn filled(program: &Program, sizes: [usize; 4]) -> Scene {
    let scene = Scene::with_cluster(program, 4, 0, 0);
    for (n, server) in scene.servers.iter().enumerate() {
        server.connect().expect("CONFIG SET cluster-node-timeout 60000", "OK");
        let own = (0..KEYS).map(|at| format!("key:{at}")).filter(|key| shard_of(key) == n);
        let sets: Vec<_> = own.map(|key| vec!["SET".to_owned(), key, "v".repeat(sizes[n])]).collect();
        assert!(!server.connect().pipeline(&sets).unwrap().iter().any(Reply::is_error));
    }
    scene
}

fn rebalance<'w>(place: &'w str, by: &'w str, more: &[&'w str]) -> Vec<&'w str> {
    [&["rebalance", place, "--cluster-by", by], more].concat()
}

fn slots(scene: &Scene) -> Vec<usize> {
    (0..4).map(|n| scene.slots(n)).collect()
}

fn assert_even(scene: &Scene) {
    let bytes = |server: &Server| -> i64 {
        let lengths: Vec<_> =
            server.run("KEYS key:*").items().iter().map(|key| vec!["STRLEN".to_owned(), key.text()]).collect();
        server.connect().pipeline(&lengths).unwrap().iter().map(Reply::integer).sum()
    };
    let sizes: Vec<i64> = scene.servers.iter().map(bytes).collect();
    let mean = sizes.iter().sum::<i64>() / 4;
    assert!(sizes.iter().all(|size| (size - mean).abs() <= mean / 10), "{sizes:?}");
}

/// The text of `doctor`'s finding about uneven shards.
fn uneven(scene: &Scene) -> Option<String> {
    let mut doctor = Program::ours().by_own_name();
    doctor.args(["doctor", "--json", &scene.place(0)]);
    let report: Value = serde_json::from_str(&super::scene::run(doctor, "").out).unwrap();
    report["findings"].as_array().unwrap().iter().find(|it| it["check"] == "shards-uneven").map(Value::to_string)
}

/// Runs `work` while a client runs a job without a pause. It must get no error.
fn under_load<T>(scene: &Scene, job: Job, work: impl FnOnce() -> T) -> T {
    let mut load = Load::start(Endpoint::servers(&scene.servers), [Job { pause: Duration::ZERO, ..job }]);
    let result = work();
    assert_eq!(load.finish(), []);
    result
}

#[test]
fn a_sevenfold_skew_ends_within_a_tenth_and_no_write_is_lost() {
    for program in both() {
        let scene = filled(&program, [7000, 1000, 7000, 1000]);
        let place = scene.place(0);
        let plan: Value =
            serde_json::from_str(&scene.must(&rebalance(&place, "memory", &["--dry-run", "--json"]))).unwrap();
        let loads = |when: &str| -> Vec<u64> {
            plan["shards"].as_array().unwrap().iter().map(|shard| shard[when]["load"].as_u64().unwrap()).collect()
        };
        let skew = |loads: Vec<u64>| loads.iter().max().unwrap() * 10 / loads.iter().min().unwrap();
        assert!(skew(loads("before")) > 50 && skew(loads("after")) == 10, "{}", plan["shards"]);
        assert_eq!(slots(&scene), [4096; 4]);

        assert!(uneven(&scene).is_some_and(|it| it.contains("--cluster-by memory") && !it.contains("dry-run")));

        let job = Job::append(e2e::load::keys("log", 500));
        under_load(&scene, job, || scene.must(&rebalance(&place, "memory", &[])));
        assert_even(&scene);
        assert_eq!(scene.keys() as usize, KEYS + 500);
        assert_eq!(uneven(&scene), None);
        let again = scene.must(&rebalance(&place, "memory", &[]));
        assert!(again.contains("No rebalancing needed! All nodes are within the 10.00% threshold."), "{again}");
    }
}

#[test]
fn an_interrupted_run_is_finished_by_the_next() {
    for how in [&[][..], &[KEY_BY_KEY]] {
        let scene = filled(&Program::ours(), [7000, 1000, 1000, 1000]);
        let place = scene.place(0);
        let words = rebalance(&place, "memory", how);
        // An atomic job is held before its handover. Key by key, the manager is killed wherever it is after its first slots.
        let hold = |on: u8| scene.servers[0].connect().expect(&format!("DEBUG SLOTMIGRATION PREVENT-PAUSE {on}"), "OK");
        hold(1);
        let mut child = scene.command(&scene.ours(), &words).stdout(Stdio::piped()).spawn().unwrap();
        // The plan may first give this shard idle slots, and an import is not held.
        wait::until("an export has begun", || {
            scene.servers[0].run("CLUSTER GETSLOTMIGRATIONS").to_string().contains("EXPORT") || scene.slots(0) < 4096
        });
        child.kill().unwrap();
        child.wait().unwrap();
        let mut child = scene.command(&scene.ours(), &words).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
        let said: Vec<String> = lines
            .inspect(|line| {
                if line.contains("Waiting for a slot migration") {
                    hold(0)
                }
            })
            .collect();
        assert!(child.wait().unwrap().success(), "{said:#?}");
        assert_even(&scene);
        assert_eq!(scene.keys() as usize, KEYS);
        scene.must(&["check", &place]);
    }
}

#[test]
fn a_terminal_shows_the_shards_and_a_progress_bar() {
    let scene = filled(&Program::ours(), [2100, 300, 300, 300]);
    scene.servers[1..].iter().for_each(|server| server.connect().expect("CLIENT PAUSE 600000 WRITE", "OK"));
    let command = scene.command(&scene.ours(), &rebalance(&scene.place(0), "memory", &[]));
    let mut terminal = Terminal::run(&command, scene.home.path());
    for text in ["(25%)", "0.00%", "Moved 0 of "] {
        terminal.wait_for(text);
    }
    scene.servers[1..].iter().for_each(|server| server.connect().expect("CLIENT UNPAUSE", "OK"));
    assert_eq!(terminal.end(), Some(0));
}

#[test]
fn a_large_key_among_many_small_ones_is_reported_and_stays() {
    for program in both() {
        let scene = filled(&program, [100; 4]);
        let (owner, place) = (&scene.servers[shard_of("foo")], scene.place(0));
        let sets = Vec::from_fn(100_000, |n| vec!["SET".to_owned(), format!("{{foo}}{n}"), "v".to_owned()]);
        owner.connect().pipeline(&sets).unwrap();
        assert!(!owner.run("SETRANGE {foo}large 60000000 v").is_error());
        assert_eq!(uneven(&scene), None);
        let out = scene.must(&rebalance(&place, "memory", &[]));
        assert!(out.contains(&format!("Slot 12182 on {} is hot", scene.place(2))), "{out}");
        assert!(out.contains("No slots were moved") && !out.contains("All nodes are within"), "{out}");
        assert_eq!(slots(&scene), [4096; 4]);
    }
}

#[test]
fn cpu_time_is_spread_and_a_hot_slot_is_not_chased() {
    for program in both() {
        let scene = filled(&program, [100; 4]);
        let place = scene.place(0);
        let words = rebalance(&place, "cpu", &["--cluster-sample", "3"]);
        let refused = scene.manage(&words, "");
        assert!(refused.code == Some(1) && refused.out.contains("cluster-slot-stats-enabled yes"), "{refused:?}");
        scene.must(&["call", &place, "CONFIG", "SET", "cluster-slot-stats-enabled", "yes"]);
        assert!(scene.must(&words).contains("The cluster is idle"));

        // Bit counts of long strings, so that the commands take measurable time.
        let keys: Vec<String> = (0..800).map(|n| format!("bits:{n}")).filter(|key| shard_of(key) == 0).collect();
        keys.iter().for_each(|key| assert!(!scene.servers[0].run(&format!("SETRANGE {key} 100000 v")).is_error()));
        let count_bits = |keys: &[String]| Job::new(keys.to_vec(), Trace::None, "BITCOUNT $KEY");
        let out = under_load(&scene, count_bits(&keys[..1]), || scene.must(&words));
        assert!(out.contains(&format!("Slot {} on {place} is hot", Slot::of(keys[0].as_bytes()))), "{out}");
        assert_eq!(slots(&scene), [4096; 4]);
        under_load(&scene, count_bits(&keys), || scene.must(&words));
        let held: Vec<usize> = scene.servers.iter().map(|server| server.run("KEYS bits:*").items().len()).collect();
        // The time of a command includes any preemption, so the split is not exact.
        assert!(held.iter().all(|count| (1..keys.len() * 2 / 3).contains(count)), "{held:?}");
    }
}

#[test]
fn no_plan_fills_a_target() {
    for program in both() {
        let scene = filled(&program, [7000, 1000, 1000, 1000]);
        let (place, from, to) = (scene.place(0), scene.id(0), scene.id(1));
        scene.must(&rebalance(&place, "memory", &["--dry-run", "--cluster-plan", "plan"]));
        let limit = scene.servers[1].info("used_memory").parse::<u64>().unwrap() + 1_000_000;
        let settings = format!("CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru");
        scene.servers[1].connect().expect(&settings, "OK");
        assert!(uneven(&scene).is_some_and(|it| it.contains("Raise its maxmemory") && !it.contains("rebalance")));
        let drain = format!("{from}=0");
        let reshard = ["reshard", &place, "--cluster-from", &from, "--cluster-to", &to, "--cluster-slots", "2000"];
        let is_refused = |words: &[&str]| {
            let ended = scene.manage(&[words, &["--cluster-yes"]].concat(), "");
            let why = format!("Node {} would use about", scene.place(1));
            assert!(
                ended.code == Some(1) && format!("{}{}", ended.out, ended.err).contains(&why),
                "{words:?}: {ended:?}"
            );
            assert!(!ended.out.contains("rubellite-plan"), "{ended:?}");
            assert_eq!((slots(&scene), scene.keys() as usize), (vec![4096; 4], KEYS));
        };
        is_refused(&rebalance(&place, "memory", &[]));
        is_refused(&rebalance(&place, "memory", &["--dry-run", "--json"]));
        is_refused(&rebalance(&place, "slots", &["--cluster-weight", &drain, "--dry-run"]));
        is_refused(&rebalance(&place, "slots", &["--cluster-weight", &drain, KEY_BY_KEY]));
        is_refused(&["apply", "plan"]);
        is_refused(&reshard);
        scene.servers[0].connect().expect("ACL SETUSER default -memory", "OK");
        is_refused(&reshard);
    }
}

#[test]
fn a_target_that_fills_up_after_the_plan_was_checked_evicts_nothing() {
    for (program, how) in both().iter().flat_map(|program| [(program, &[][..]), (program, &[KEY_BY_KEY])]) {
        let scene = filled(program, [7000, 1000, 1000, 1000]);
        let (place, from, to) = (scene.place(0), scene.id(0), scene.id(1));
        let words = ["reshard", &place, "--cluster-from", &from, "--cluster-to", &to, "--cluster-slots", "2000"];
        let mut terminal = Terminal::run(&scene.command(&scene.ours(), &[&words, how].concat()), scene.home.path());
        terminal.wait_for("Do you want to proceed");
        let limit = scene.servers[1].info("used_memory").parse::<u64>().unwrap() + 4_000_000;
        let settings = format!("CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru");
        scene.servers[1].connect().expect(&settings, "OK");
        terminal.enter("yes");
        assert_eq!(terminal.end(), Some(1));
        assert_eq!((scene.servers[1].info("evicted_keys"), scene.keys() as usize), ("0".to_owned(), KEYS));
        scene.must(&["check", &place]);
    }
}

#[test]
fn bad_input_is_named_and_changes_nothing() {
    let mut scene = filled(&Program::ours(), [2100, 300, 300, 300]);
    assert_eq!(uneven(&scene), None, "a few megabytes are not worth a finding");
    let (place, gone, weight) = (scene.place(0), scene.place(3), format!("{}=two", scene.id(1)));
    let is_refused = |scene: &Scene, words: Vec<&str>, why: &str| {
        let ended = scene.manage(&words, "");
        assert!(ended.code == Some(1) && format!("{}{}", ended.out, ended.err).contains(why), "{ended:?}");
        assert_eq!([0, 1, 2].map(|n| scene.slots(n)), [4096; 3]);
    };
    is_refused(&scene, rebalance(&place, "keys", &[]), "\"keys\" for --cluster-by");
    is_refused(&scene, rebalance(&place, "memory", &["--cluster-weight", &weight]), &weight);
    scene.servers[2].connect().expect("ACL SETUSER default -memory", "OK");
    is_refused(&scene, rebalance(&place, "memory", &[]), &format!("Node {}: NOPERM", scene.place(2)));
    scene.servers.pop();
    is_refused(&scene, rebalance(&place, "memory", &[]), &format!("Cannot reach {gone}."));
}

fn reshard_first_slot(scene: &Scene) -> super::scene::Ended {
    let (place, from, to) = (scene.place(0), scene.id(0), scene.id(1));
    let words = ["reshard", &place, "--cluster-from", &from, "--cluster-to", &to, "--cluster-slots", "1"];
    scene.manage(&[&words[..], &["--cluster-yes", KEY_BY_KEY]].concat(), "")
}

#[test]
fn index_memory_that_the_estimate_misses_evicts_nothing() {
    let scene = filled(&Program::ours(), [12_000, 1000, 1000, 1000]);
    scene.servers[0].connect().expect("FT.CREATE ix PREFIX 1 d SCHEMA t TEXT", "OK");
    wait::until("the target has the index", || !scene.servers[1].run("FT._LIST").items().is_empty());
    let tag = (0..).map(|n| format!("t{n}")).find(|tag| Slot::of(tag.as_bytes()).index() == 0).unwrap();
    let text = |n: u32| (0..30).map(|at| format!("w{:x} ", (n * 30 + at).wrapping_mul(2_654_435_761))).collect();
    let sets: Vec<_> =
        (0..1500).map(|n| vec!["HSET".to_owned(), format!("d{{{tag}}}{n}"), "t".to_owned(), text(n)]).collect();
    assert!(!scene.servers[0].connect().pipeline(&sets).unwrap().iter().any(Reply::is_error));
    let limit = scene.servers[1].info("used_memory").parse::<u64>().unwrap() + 3_000_000;
    scene.servers[1].connect().expect(&format!("CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru"), "OK");

    let ended = reshard_first_slot(&scene);
    assert_eq!(scene.servers[1].info("evicted_keys"), "0");
    assert!(ended.code == Some(1) && ended.out.contains("no room for more keys of slot 0"), "{ended:?}");
    scene.servers[1].connect().expect("CONFIG SET maxmemory 0", "OK");
    scene.must(&["fix", &scene.place(1)]);
    assert_eq!((scene.slots(1), scene.keys() as usize), (4097, KEYS + 1500));
}

#[test]
fn a_target_that_lacks_a_user_is_named() {
    let scene = filled(&Program::ours(), [2100, 300, 300, 300]);
    scene.servers[0].connect().expect("ACL SETUSER app on nopass", "OK");
    let warning = format!("Node {} lacks these users", scene.place(1));
    assert!(scene.must(&rebalance(&scene.place(0), "memory", &["--dry-run"])).contains(&warning));
    let ended = reshard_first_slot(&scene);
    assert!(ended.code == Some(0) && ended.out.contains(&warning) && ended.out.contains(": app."), "{ended:?}");
    scene.servers[1].connect().expect("ACL SETUSER default -acl", "OK");
    let ended = reshard_first_slot(&scene);
    assert!(ended.code == Some(0) && !ended.out.contains("lacks"), "{ended:?}");
}

#[test]
fn weights_that_are_all_zero_are_refused() {
    let scene = filled(&Program::ours(), [300; 4]);
    let [a, b, c, d] = [0, 1, 2, 3].map(|n| format!("{}=0", scene.id(n)));
    let ended = scene.manage(&rebalance(&scene.place(0), "memory", &["--cluster-weight", &a, &b, &c, &d]), "");
    assert!(ended.code == Some(1) && ended.out.contains("All weights are 0"), "{ended:?}");
}
