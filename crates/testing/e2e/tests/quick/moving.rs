//! `rubellite move` between two single servers.

use std::hash::{BuildHasher, RandomState};

use e2e::{Builder, Server, dataset};

use crate::support::admits;
use crate::support::doctor::run;
use crate::support::moving::{Move, apply, assert_closed, assert_fenced};

const COMPLETE: &str = "nothing was missed";

/// A source and a target.
fn pair() -> [Server; 2] {
    [Server::start(&[]), Server::start(&[])]
}

fn library(result: u32) -> String {
    format!(r##"FUNCTION LOAD REPLACE "#!lua name=app\nredis.register_function('f', function() return {result} end)""##)
}

/// Bytes that do not compress.
fn noise(length: usize) -> Vec<u8> {
    let hasher = RandomState::new();
    (0..length / 8).flat_map(|at| hasher.hash_one(at).to_le_bytes()).collect()
}

#[track_caller]
fn assert_same_replies(source: &Server, target: &Server, lines: &str) {
    let (mut old, mut new) = (source.connect(), target.connect());
    for line in lines.split("; ") {
        let wanted = old.run(line);
        assert!(!wanted.is_error(), "{line}: {wanted}");
        assert_eq!(new.run(line).to_string(), wanted.to_string(), "{line}");
    }
}

#[test]
fn every_type_arrives_with_its_ttls() {
    e2e::rubellite_only!("rubellite move");
    let [source, target] = pair();
    dataset::fill(&source);
    families::install();
    for of in value::extension::types() {
        let key = format!("sample:{}", of.name);
        let mut client = source.connect();
        for line in of.sample.create {
            assert!(!client.run(&line.replace("KEY", &key)).is_error(), "{line}");
        }
    }
    apply(&source, r#"SELECT 9; SET "\x00\xff\r\n" 1 EX 9000; HSET h a 1 b 2; HEXPIRE h 9000 FIELDS 1 a"#);
    Move::between(&source, &target).cut_over().expect(0, COMPLETE);
    dataset::assert_equal(&source, &target);
    let times = r#"PEXPIRETIME expiring; SELECT 9; PEXPIRETIME "\x00\xff\r\n"; HPEXPIRETIME h FIELDS 2 a b"#;
    assert_same_replies(&source, &target, times);
    assert_fenced(&source);
}

#[test]
fn functions_indexes_and_compaction_rules_arrive() {
    e2e::rubellite_only!("rubellite move");
    let [source, target] = pair();
    apply(&source, &library(1));
    apply(&source, "HSET d:1 n 7; FT.CREATE i PREFIX 1 d: SCHEMA n NUMERIC; FT.ALIASADD a i");
    apply(&source, "TS.CREATE raw; TS.CREATE sums; TS.CREATERULE raw sums AGGREGATION sum 10");
    apply(&source, "TS.ADD raw 1 1; TS.ADD raw 11 2; TS.ADD raw 12 4");
    Move::between(&source, &target).cut_over().expect(0, COMPLETE);

    target.connect().expect("FCALL f 0", "(integer) 1");
    let definitions = target.run("FT._DEFINITIONS");
    let head = |at: usize| definitions.items()[at].items()[..2].iter().map(|word| word.text()).collect::<Vec<_>>();
    assert_eq!([head(0), head(1)], [["FT.CREATE", "i"], ["FT.ALIASADD", "a"]]);
    let found = || target.run("FT.SEARCH a '@n:[7 7]' NOCONTENT").to_string().contains("d:1");
    e2e::wait::until("the document to be found by the alias", found);
    // The open bucket has samples from both sides of the cut-over.
    apply(&target, "TS.ADD raw 13 8; TS.ADD raw 21 0");
    let sums = target.run("TS.RANGE sums - +");
    assert_eq!(Vec::from_iter(sums.items().iter().map(|sample| sample.items()[1].text())), ["1", "14"]);
}

#[test]
fn changes_after_the_copy_arrive_without_another_pass() {
    e2e::rubellite_only!("rubellite move");
    let [source, target] = pair();
    apply(&source, &library(1));
    apply(&source, "MSET gone 1 changed 1 timed 1; XADD s 1 n 1; XADD s 2 n 2; XADD s 3 n 3; XGROUP CREATE s g 0");
    let tool = Move::between(&source, &target).stop_in_hook();
    assert_closed(&target);
    apply(&source, &library(2));
    apply(&source, "DEL gone; INCR changed; EXPIRE timed 9000; XREADGROUP GROUP g c COUNT 2 STREAMS s >; XACK s g 1");
    apply(&source, "SELECT 5; SET new 1");
    let output = tool.expect(0, COMPLETE);
    assert!(!output.contains("starting again"), "{output}");
    dataset::assert_equal(&source, &target);
    assert_same_replies(&source, &target, "PEXPIRETIME timed; XINFO GROUPS s; XPENDING s g; SELECT 5; GET new");
    target.connect().expect("FCALL f 0", "(integer) 2");
}

#[test]
fn a_swap_or_a_flush_after_the_copy_arrives() {
    e2e::rubellite_only!("rubellite move");
    for line in ["SWAPDB 0 1", "FLUSHDB"] {
        let [source, target] = pair();
        apply(&source, "SET zero 0; SELECT 1; SET one 1");
        let tool = Move::between(&source, &target).stop_in_hook();
        apply(&source, line);
        tool.expect(0, COMPLETE);
        dataset::assert_equal(&source, &target);
    }
}

#[test]
fn changes_of_large_streams_arrive() {
    e2e::rubellite_only!("rubellite move");
    let [source, target] = pair();
    let mut client = source.connect();
    for key in ["tail", "holed"] {
        for id in 1..=40 {
            let words: [&[u8]; 5] = [b"XADD", key.as_bytes(), &id.to_string().into_bytes(), b"v", &noise(32 << 10)];
            assert!(!client.call(&words).unwrap().is_error());
        }
    }
    apply(&source, "XGROUP CREATE tail g 20; XGROUP CREATE tail old 0; XREADGROUP GROUP g a COUNT 3 STREAMS tail >");
    let tool = Move::between(&source, &target).stop_in_hook();
    apply(&source, "XADD tail 41 v 1; XADD tail 42 v 2; XTRIM tail MINID 4; XDEL holed 20");
    apply(&source, "XACK tail g 21; XCLAIM tail g b 0 22; XREADGROUP GROUP g c COUNT 2 STREAMS tail >");
    apply(&source, "XGROUP DESTROY tail old; XGROUP CREATE tail new $");
    tool.expect(0, COMPLETE);
    // One more is the plan's probe.
    assert!(target.info("cmdstat_restore").starts_with("calls=4,"), "only `holed` is copied twice");
    dataset::assert_equal(&source, &target);
    assert_same_replies(&source, &target, "XLEN tail; XRANGE tail 41 +; XINFO GROUPS tail; XPENDING tail g");
    assert_same_replies(&source, &target, "XLEN holed; XRANGE holed 20 20");
}

#[test]
fn a_rehearsal_leaves_the_target_closed_and_the_next_run_deletes_stale_keys() {
    e2e::rubellite_only!("rubellite move");
    let [source, target] = pair();
    apply(&source, "MSET kept 1 gone 1; SELECT 2; SET emptied 1");
    let tool = Move::between(&source, &target);
    tool.expect(0, "Nothing was changed");
    target.connect().expect("GET kept", "(nil)");

    tool.with(&["--apply"]).expect(0, "Copied 3 keys");
    assert_closed(&target);
    let (code, status) = run(&["status", &target.address().to_string()]).unwrap();
    assert!(code != 0 && status.contains(&format!("closed until the move from {}", source.address())), "{status}");

    apply(&source, "DEL gone; SELECT 2; DEL emptied");
    tool.cut_over().expect(0, COMPLETE);
    dataset::assert_equal(&source, &target);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_refused_move_leaves_the_source_taking_writes() {
    e2e::rubellite_only!("rubellite move");
    let source = Builder::ours().password("secret").server();
    apply(&source, "SET key theirs; SETRANGE large 8000000 x; SELECT 3; SET key 3");
    let refuses = |target: &Server, password: &str, flags: &[&str], text: &str| {
        let uri = format!("redis://default:{password}@{}", source.address());
        let tool = Move::new(target.address(), "--from", &uri).with(&["--apply", "--cut-over"]);
        let output = tool.with(flags).expect(1, text);
        assert!(!output.contains(password), "{output}");
        source.connect().expect("SET written 1", "OK");
    };
    refuses(&source, "secret", &["-a", "secret", "--replace"], "are the same deployment");
    refuses(&Server::start(&["--maxmemory", "4mb"]), "secret", &[], "the target's maxmemory is");
    refuses(&Server::start(&["--databases", "2"]), "secret", &[], "the target lacks database 3");
    apply(&source, "DEL large");

    let target = Server::start(&[]);
    refuses(&target, "mistyped", &[], "WRONGPASS");
    apply(&target, "SET key ours");
    refuses(&target, "secret", &[], "has 1 key");
    target.connect().expect("GETDEL key", "\"ours\"");
    let mut other = target.connect();
    other.expect("CLIENT SETNAME rubellite-move-1", "OK");
    refuses(&target, "secret", &[], "another move is connected");
    other.expect("CLIENT SETNAME ''", "OK");
    other.expect("GET key", "(nil)");

    refuses(&target, "secret", &["--stop-writers", "false"], "--stop-writers has failed");
    refuses(&target, "secret", &["--max-pause", "0.001"], "--max-pause is 0.001");
    assert_closed(&target);
}

#[test]
fn no_rerun_overwrites_newer_writes_on_the_way_there_or_back() {
    e2e::rubellite_only!("rubellite move");
    let [old, new] = pair();
    apply(&old, "MSET key first gone 1");
    let there = Move::between(&old, &new);
    there.cut_over().expect(0, COMPLETE);
    apply(&new, "SET key second; DEL gone");
    there.with(&["--apply"]).expect(0, "nothing was copied");
    there.cut_over().with(&["--replace"]).expect(0, "nothing was copied");
    Move::between(&old, &Server::start(&[])).cut_over().expect(1, "another move has fenced");
    assert_fenced(&old);

    let back = Move::new(new.address(), "--to", &format!("redis://{}", old.address())).cut_over();
    back.expect(1, "add --replace");
    let back = back.with(&["--replace"]);
    back.expect(0, COMPLETE);
    old.connect().expect("MGET key gone", "1) \"second\"\n2) (nil)");
    apply(&old, "SET key third");
    back.expect(0, "nothing was copied");
    there.cut_over().expect(1, "has 1 key");
    old.connect().expect("SET key fourth GET", "\"third\"");
    assert_fenced(&new);
}

#[test]
fn a_refused_key_is_named_as_text_and_can_be_skipped() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (Server::start(&[]), Server::start(&["--proto-max-bulk-len", "1mb"]));
    source.connect().call(&[b"SET".to_vec(), b"\x1b[31mred".to_vec(), noise(1100 << 10)]).unwrap();
    apply(&source, "SET key 1");
    let tool = Move::between(&source, &target).cut_over();
    let output = tool.expect(1, r"refuses 1 key: '\x1b[31mred'");
    assert!(!output.contains('\x1b'), "{output:?}");
    assert_closed(&target);
    tool.with(&["--skip", "*red"]).expect(0, "without those of --skip");
    target.connect().expect("KEYS *", "1) \"key\"");
}

#[test]
fn missing_users_and_unset_settings_are_copied_but_no_revoked_password() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (Builder::ours().password("secret").server(), Server::start(&[]));
    apply(&source, "ACL SETUSER app on >leaked ~* +@all; ACL SETUSER both on >theirs; ACL SETUSER fired on >old");
    apply(&source, "CONFIG SET maxmemory-policy allkeys-lru hash-max-listpack-entries 7 timeout 9000");
    apply(&target, "ACL SETUSER both on >ours; CONFIG SET hash-max-listpack-entries 9");
    let tool = Move::new(target.address(), "--from", &format!("redis://default:secret@{}", source.address()));
    tool.with(&["--apply"]).expect(0, "not copied, and different: hash-max-listpack-entries");
    apply(&source, "ACL SETUSER app resetpass >fresh; ACL DELUSER fired");
    tool.cut_over().expect(0, COMPLETE);

    for (user, password, is_valid) in [
        ("app", "fresh", true),
        ("app", "leaked", false),
        ("fired", "old", false),
        ("both", "ours", true),
        ("both", "theirs", false),
    ] {
        assert_eq!(admits(&target, user, password), is_valid, "{user} {password}");
    }
    // `default` still needs no password.
    for (name, value) in [("maxmemory-policy", "allkeys-lru"), ("hash-max-listpack-entries", "9"), ("timeout", "0")] {
        assert_eq!(target.run(&format!("CONFIG GET {name}")).field(name), value);
    }
}

#[test]
fn a_single_server_remembers_its_move_through_restarts() {
    e2e::rubellite_only!("rubellite move");
    let (source, mut target) =
        (Server::start(&[]), e2e::Builder::ours().config("appendonly yes").config_file().server());
    apply(&source, "SET key old");
    let tool = Move::between(&source, &target).with(&["--replace"]);
    tool.with(&["--apply"]).expect(0, "stays closed");
    target.kill_and_restart();
    assert_closed(&target);
    tool.cut_over().expect(0, COMPLETE);
    apply(&target, "SET key new");
    target.kill_and_restart();
    apply(&source, "CONFIG SET min-replicas-to-write 0");
    tool.cut_over().expect(1, "has taken over");
    assert_eq!(target.read("GET key").text(), "new");
}

#[test]
fn the_variable_has_the_password_of_the_user_in_the_uri() {
    e2e::rubellite_only!("rubellite move");
    let [source, target] = pair();
    apply(&source, "ACL SETUSER mover on >secret ~* &* +@all; ACL SETUSER default off");
    let uri = format!("redis://mover@{}", source.address());
    let mut command =
        crate::support::doctor::rubellite(&["move", &target.address().to_string(), "--from", &uri]).unwrap();
    let output = command.env("RUBELLITE_FROM_AUTH", "secret").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_source_that_a_move_has_paused_for_good_is_not_moved_again() {
    e2e::rubellite_only!("rubellite move");
    let [source, first] = pair();
    apply(&source, "ACL SETUSER default -config|set");
    Move::between(&source, &first).cut_over().expect(0, "stays paused");
    Move::between(&source, &Server::start(&[])).cut_over().expect(1, "is paused");
}
