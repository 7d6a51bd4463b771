//! A script that runs beside others, or runs again, cannot be told from one that ran once and alone.

use engine::lease::Taken;
use node::run::{Executor, OwnTask};

use crate::testing::{Node, Peer};

/// Long enough to be rolled back once, so that it can keep its keys, while each look at the clock takes a millisecond.
const SPIN: &str = "for n = 1, 50000 do end";

pub(super) fn eval(body: &str, rest: &str) -> String {
    format!("EVAL \"{body}\" {rest}")
}

/// The value of a field of `INFO`.
pub(super) fn field(node: &mut Node, client: Peer, name: &str) -> String {
    let info = node.say(client, "INFO everything");
    let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap_or_else(|| panic!("no {name} in {info}")).to_owned()
}

/// Runs a script while another thread holds the shard of the key `taken`, and lets `meanwhile` run before that is released.
pub(super) fn against_a_held_key(
    node: &mut Node,
    client: Peer,
    line: &str,
    meanwhile: impl FnOnce(&mut Node),
) -> String {
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    let mut attempt = other.new_attempt(OwnTask::Load);
    assert_eq!(other.lease.enter(&mut attempt), Taken::Yes);
    assert_eq!(other.lease.take(&[node.server.engine.map.of_key(b"taken")], &mut attempt), Taken::Yes);
    assert_eq!(node.say(client, line), "", "it waits");
    meanwhile(node);
    other.lease.release();
    node.settle();
    node.heard(client)
}

/// A key in another shard than `taken`.
pub(super) fn free_key(node: &Node) -> String {
    let map = node.server.engine.map;
    (0..).map(|n| format!("k{n}")).find(|key| map.of_key(key.as_bytes()) != map.of_key(b"taken")).expect("many shards")
}

#[test]
fn a_script_that_runs_again_is_counted_once() {
    let mut node = Node::start("slowlog-log-slower-than 0");
    let a = node.connect();
    node.say(a, "ACL SETUSER default -hget");
    node.looks_take(1);
    let calls = "redis.call('GET', 'none') redis.call('INCR', KEYS[1]) redis.pcall('LPOP', KEYS[1]) \
        redis.pcall('HGET', 'h', 'f')";
    assert_eq!(node.say(a, &eval(&format!("{calls} {SPIN}"), "1 n")), "$-1\r\n");
    node.looks_take(0);
    assert!(field(&mut node, a, "cmdstat_incr").starts_with("calls=1,"));
    assert!(field(&mut node, a, "cmdstat_lpop").ends_with("failed_calls=1"));
    assert!(field(&mut node, a, "cmdstat_hget").contains("rejected_calls=1,"));
    for (name, once) in [("errorstat_WRONGTYPE", "count=1"), ("keyspace_misses", "1"), ("acl_access_denied_cmd", "1")] {
        assert_eq!(field(&mut node, a, name), once, "{name}");
    }
    assert_eq!(node.say(a, "SLOWLOG GET -1").matches("$4\r\nINCR\r\n").count(), 1);
    assert!(node.say(a, "ACL LOG").contains("count\r\n:1\r\n"));
}

#[test]
fn many_calls_are_all_counted_and_info_in_a_script_sees_them() {
    let mut node = Node::start("");
    let a = node.connect();
    let calls = "for n = 1, 1500 do redis.call('INCR', KEYS[1]) end";
    node.say(a, &eval(calls, "1 n"));
    let info = node.say(a, &eval(&format!("{calls} return redis.call('INFO', 'commandstats')"), "1 n"));
    assert!(info.contains("cmdstat_incr:calls=3000,"), "{info}");
}

#[test]
fn monitors_and_the_log_show_only_the_run_that_counts() {
    let mut node = Node::with_threads("", 2, 128);
    let (a, b, monitor) = (node.connect(), node.connect_to(1, "127.0.0.1:7000"), node.connect());
    let key = free_key(&node);
    node.say(b, &format!("SET {key} old"));
    node.say(monitor, "MONITOR");
    let script =
        "local v = redis.call('GET', KEYS[1]) redis.log(redis.LOG_WARNING, 'saw ' .. v) redis.call('SET', 'taken', v)";
    against_a_held_key(&mut node, a, &eval(script, &format!("1 {key}")), |node| {
        node.say(b, &format!("SET {key} new"));
    });
    let shown = node.heard(monitor);
    let verbs: Vec<&str> = shown.lines().filter_map(|line| line.split('"').nth(1)).collect();
    assert_eq!(verbs, ["SET", "EVAL", "GET", "SET"], "{shown}");
    let logged: Vec<String> = node.notes.log.lock().iter().filter(|line| line.contains("saw ")).cloned().collect();
    assert!(logged.len() == 1 && logged[0].contains("saw new"), "{logged:?}");
}

#[test]
fn a_script_that_runs_again_gets_the_same_random_numbers() {
    let draw = |millis| {
        let mut node = Node::start("");
        let a = node.connect();
        node.looks_take(millis);
        [0, 1].map(|_| node.say(a, &eval(&format!("local n = math.random(1e9) {SPIN} return n"), "1 k")))
    };
    assert_eq!(draw(1), draw(0));
}

#[test]
fn scripts_that_overlap_get_different_random_numbers() {
    let mut node = Node::start("");
    let (a, b) = (node.connect(), node.connect());
    node.looks_take(1);
    node.arrives(b, format!("{}\r\n", eval("return math.random(1e9)", "1 other")).as_bytes());
    let first = node.say(a, &eval(&format!("local n = math.random(1e9) {SPIN} return n"), "1 k"));
    let second = node.heard(b);
    assert!(first.starts_with(':') && second.starts_with(':') && first != second, "{first} {second}");
}

#[test]
fn a_script_never_finds_a_time_that_is_later_than_its_own() {
    let stamp = |spin: &str| {
        format!(
            "local t = redis.call('TIME') local now = t[1] * 1e6 + t[2] {spin} \
            local last = tonumber(redis.call('GET', 'stamp') or 0) redis.call('SET', 'stamp', now) return now >= last"
        )
    };
    for keys in ["1 other", "1 stamp"] {
        for (threads, shards) in [(1, 1), (2, 8)] {
            let mut node = Node::with_threads("", threads, shards);
            let (a, b) = (node.connect(), node.connect_to(threads - 1, "127.0.0.1:7000"));
            node.looks_take(1);
            node.arrives(b, format!("{}\r\n", eval(&stamp(""), "1 stamp")).as_bytes());
            assert_eq!(node.say(a, &eval(&stamp(SPIN), keys)), ":1\r\n", "{keys}");
            node.settle();
            assert_eq!(node.heard(b), ":1\r\n");
        }
    }
}

#[test]
fn events_and_messages_arrive_in_the_order_of_their_commands() {
    let calls = "redis.call('SET', 'k', 1) redis.call('PUBLISH', 'c', 'written') redis.call('DEL', 'k')";
    for config in ["", "lua-undo-limit 0"] {
        let mut node = Node::start(&format!("notify-keyspace-events K$g\n{config}"));
        let (a, listener) = (node.connect(), node.connect());
        node.say(listener, "PSUBSCRIBE *");
        node.say(a, &format!("FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() {calls} end)\""));
        for request in ["MULTI\r\nSET k 1\r\nPUBLISH c written\r\nDEL k\r\nEXEC", &eval(calls, "1 k"), "FCALL f 0"] {
            node.send(a, format!("{request}\r\n").as_bytes());
            let heard = node.heard(listener);
            let order: Vec<&str> = heard.lines().filter(|line| ["set", "written", "del"].contains(line)).collect();
            assert_eq!(order, ["set", "written", "del"], "{request}");
        }
    }
}

#[test]
fn a_transaction_does_not_get_a_message_that_it_published_before_subscribing() {
    let mut node = Node::start("");
    let a = node.connect();
    node.say(a, "HELLO 3");
    node.send(a, b"MULTI\r\nPUBLISH c early\r\nSUBSCRIBE c\r\nPUBLISH c late\r\nEXEC\r\n");
    let heard = node.heard(a);
    assert!(heard.contains("late") && !heard.contains("early"), "{heard}");
}

#[test]
fn settings_of_cjson_last_until_the_scripts_are_flushed() {
    let mut node = Node::with_threads("", 2, 8);
    let (a, b) = (node.connect(), node.connect_to(1, "127.0.0.1:7000"));
    let encode = eval("return cjson.encode(1.23456)", "0");
    assert_eq!(
        node.say(a, &eval("cjson.encode_number_precision(3) return redis.call('INCR', KEYS[1])", "1 n")),
        ":1\r\n"
    );
    assert_eq!(node.say(b, &encode), "$4\r\n1.23\r\n");
    node.say(
        a,
        "FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() return cjson.encode(1.23456) end)\"",
    );
    assert_eq!(node.say(b, "FCALL f 0"), "$7\r\n1.23456\r\n", "functions have settings of their own");
    node.say(a, "SCRIPT FLUSH");
    assert_eq!(node.say(b, &encode), "$7\r\n1.23456\r\n");
}
