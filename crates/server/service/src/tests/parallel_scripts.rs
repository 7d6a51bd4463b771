//! Functions, and scripts in transactions, hold only their keys and still behave as if they ran one after the other.

use engine::lease::Taken;
use node::run::{Executor, OwnTask};

use crate::testing::{Node, Peer};
use crate::tests::scripts::{against_a_held_key, eval, field, free_key};

/// A server with a client on each of its two threads.
fn start(config: &str) -> (Node<'static>, Peer, Peer) {
    let mut node = Node::with_threads(config, 2, 128);
    let (a, b) = (node.connect(), node.connect_to(1, "127.0.0.1:7000"));
    (node, a, b)
}

/// Loads a library with one function, `f`.
fn load(node: &mut Node, client: Peer, top: &str, body: &str) {
    let code = format!("#!lua name=lib\\n{top} redis.register_function('f', function(keys, args) {body} end)");
    assert_eq!(node.say(client, &format!("FUNCTION LOAD REPLACE \"{code}\"")), "$3\r\nlib\r\n");
}

fn queue(node: &mut Node, client: Peer, lines: &[&str]) {
    node.say(client, "MULTI");
    for line in lines {
        assert_eq!(node.say(client, line), "+QUEUED\r\n");
    }
}

/// How often the global lock has been requested.
fn global_locks(node: &Node) -> u64 {
    node.server.engine.gate.wishes()
}

#[test]
fn functions_and_scripts_in_transactions_take_no_global_lock() {
    let (mut node, a, b) = start("");
    let key = free_key(&node);
    load(
        &mut node,
        a,
        "local step = { by = 1 }",
        "local t = {} t[1] = step.by return redis.call('INCRBY', keys[1], t[1])",
    );
    // Another thread is in the middle of a command, so the global lock could not be had.
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    let mut attempt = other.new_attempt(OwnTask::Load);
    assert_eq!(other.lease.enter(&mut attempt), Taken::Yes);
    assert_eq!(other.lease.take(&[node.server.engine.map.of_key(b"taken")], &mut attempt), Taken::Yes);
    let before = global_locks(&node);
    assert_eq!(node.say(a, &format!("FCALL f 1 {key}")), ":1\r\n");
    assert_eq!(node.say(b, &format!("FCALL F 1 {key}")), ":2\r\n");
    let (script, function) =
        (eval("return redis.call('INCR', KEYS[1])", &format!("1 {key}")), format!("FCALL f 1 {key}"));
    queue(&mut node, a, &[&format!("INCR {key}"), &script, &function, "CLIENT GETNAME"]);
    assert_eq!(node.say(a, "EXEC"), "*4\r\n:3\r\n:4\r\n:5\r\n$-1\r\n");
    assert_eq!(global_locks(&node), before);
}

#[test]
fn every_kind_of_library_state_advances_once_for_each_call_on_any_thread() {
    let lazily = |make: &str, step: &str| ("local s", format!("if not s then s = {make} end {step}"));
    for (top, body) in [
        ("local n = 0", "n = n + 1 return n".to_owned()),
        ("local t = { n = 0 }", "t.n = t.n + 1 return t.n".to_owned()),
        ("local t = {}", "t[#t + 1] = true return #t".to_owned()),
        ("local t = {}", "table.insert(t, 1) return #t".to_owned()),
        ("local t = { n = 0 }", "rawset(t, 'n', t.n + 1) return t.n".to_owned()),
        ("local t = {}", "setmetatable(t, { __index = { n = (t.n or 0) + 1 } }) return t.n".to_owned()),
        lazily("coroutine.wrap(function() for n = 1, 99 do coroutine.yield(n) end end)", "return s()"),
        lazily("string.gmatch(string.rep('x', 99), '()x')", "return s()"),
        lazily("cjson.new()", "s.encode_max_depth(s.encode_max_depth() + 1) return s.encode_max_depth() - 1000"),
    ] {
        let (mut node, a, b) = start("");
        load(&mut node, a, top, &format!("if args[1] then return 0 end redis.call('INCR', keys[1]) {body}"));
        for n in 1..=4 {
            assert_eq!(node.say([a, b][n % 2], "FCALL f 1 k"), format!(":{n}\r\n"), "{body}");
            // The library becomes stable again, so the next change is first made on a copy.
            let is_parallel = (0..100).any(|_| {
                let before = global_locks(&node);
                [a, b].iter().for_each(|client| assert_eq!(node.say(*client, "FCALL f 1 k look"), ":0\r\n"));
                global_locks(&node) == before
            });
            assert!(is_parallel, "{body}");
        }
        assert_eq!(node.say(a, "GET k"), "$1\r\n4\r\n", "{body}");
    }
}

#[test]
fn a_function_that_is_restarted_or_fails_changes_its_library_once() {
    let (mut node, a, b) = start("");
    let key = free_key(&node);
    load(&mut node, a, "local n = 0", "n = n + 1 redis.call(args[1], 'taken') return n");
    assert_eq!(against_a_held_key(&mut node, a, &format!("FCALL f 1 {key} INCR"), |_| {}), ":1\r\n");
    load(&mut node, a, "local n = 10", "n = n + 1 redis.call(args[1], 'taken') return n");
    assert!(node.say(a, &format!("FCALL f 1 {key} LPOP")).starts_with("-WRONGTYPE"));
    assert_eq!(node.say(b, &format!("FCALL f 1 {key} INCR")), ":12\r\n");
    assert_eq!(field(&mut node, a, "errorstat_WRONGTYPE"), "count=1");
}

#[test]
fn a_killed_function_keeps_its_variables_and_loses_its_writes() {
    let (mut node, a, b) = start("busy-reply-threshold 100");
    load(&mut node, a, "local n = 0", "n = n + 1 redis.call('INCR', keys[1]) while args[1] do end return n");
    node.looks_take(10);
    node.arrives(b, b"FUNCTION KILL\r\n");
    assert!(node.say(a, "FCALL f 1 k forever").starts_with("-ERR Script killed"));
    node.looks_take(0);
    assert_eq!(node.heard(b), "+OK\r\n");
    assert_eq!((node.say(b, "FCALL f 1 k"), node.say(b, "GET k")), (":2\r\n".to_owned(), "$1\r\n1\r\n".to_owned()));
}

#[test]
fn a_restarted_transaction_leaves_no_trace_of_its_first_run() {
    let (mut node, a, b) = start("");
    let (key, listener, monitor, watcher) = (free_key(&node), node.connect(), node.connect(), node.connect());
    node.say(listener, "SUBSCRIBE news");
    node.say(monitor, "MONITOR");
    node.say(watcher, &format!("WATCH {key}"));
    let first = eval("redis.log(redis.LOG_WARNING, 'once') return redis.call('INCR', KEYS[1])", &format!("1 {key}"));
    let second = eval("return redis.call('INCR', 'taken')", &format!("1 {key}"));
    queue(
        &mut node,
        a,
        &[&format!("INCR {key}"), &format!("LPOP {key}"), "PUBLISH news x", &first, "SELECT 1", &second],
    );
    let reply = against_a_held_key(&mut node, a, "EXEC", |node| {
        assert_eq!(node.say(b, &format!("GET {key}")), "$-1\r\n");
        assert_eq!(node.heard(listener), "");
        queue(node, watcher, &[]);
        assert_eq!(node.say(watcher, "EXEC"), "*0\r\n", "nothing has changed yet");
    });
    assert!(reply.starts_with("*6\r\n:1\r\n-WRONGTYPE") && reply.ends_with(":1\r\n:2\r\n+OK\r\n:1\r\n"), "{reply}");
    assert_eq!(node.say(b, &format!("GET {key}")), "$1\r\n2\r\n");
    assert_eq!(node.heard(listener).matches("message").count(), 1);
    assert_eq!(node.heard(monitor).matches("\"PUBLISH\"").count(), 1);
    assert_eq!(node.notes.log.lock().iter().filter(|line| line.contains("once")).count(), 1);
    assert!(field(&mut node, b, "cmdstat_incr").starts_with("calls=3,"));
    assert!(field(&mut node, b, "cmdstat_eval").starts_with("calls=2,"));
    assert_eq!(field(&mut node, b, "errorstat_WRONGTYPE"), "count=1");
}

#[test]
fn a_restarted_transaction_still_watches() {
    for changes in [false, true] {
        let (mut node, a, b) = start("");
        let key = free_key(&node);
        node.say(a, &format!("WATCH {key}"));
        queue(
            &mut node,
            a,
            &[&format!("SET {key} mine"), &eval("return redis.call('INCR', 'taken')", &format!("1 {key}"))],
        );
        let reply = against_a_held_key(&mut node, a, "EXEC", |node| {
            if changes {
                node.say(b, &format!("SET {key} theirs"));
            }
        });
        assert_eq!(reply, if changes { "*-1\r\n" } else { "*2\r\n+OK\r\n:1\r\n" });
        assert!(node.say(a, "CLIENT INFO").contains(" multi=-1 watch=0 "));
    }
}

#[test]
fn a_restarted_transaction_skips_no_random_numbers() {
    let draws = ["", "lua-undo-limit 0"].map(|config| {
        let (mut node, a, _) = start(config);
        let draw = eval("return math.random(1000000)", "1 k");
        queue(&mut node, a, &[&draw, &eval("math.random() return redis.call('DBSIZE')", "1 k"), &draw]);
        node.say(a, "EXEC")
    });
    assert_eq!(draws[0], draws[1]);
}

#[test]
fn killing_a_script_in_a_transaction_rolls_back_that_script_only() {
    let (mut node, a, b) = start("busy-reply-threshold 100");
    queue(&mut node, a, &["INCR k", &eval("redis.call('INCRBY', KEYS[1], 10) while true do end", "1 k"), "INCR k"]);
    node.looks_take(10);
    node.arrives(b, b"SCRIPT KILL\r\n");
    assert_eq!(node.say(a, "EXEC"), "*3\r\n:1\r\n-ERR Script killed by user with SCRIPT KILL.\r\n:2\r\n");
}

#[test]
fn a_command_that_cannot_be_rolled_back_precedes_a_script_only_under_the_global_lock() {
    let (mut node, a, _) = start("");
    queue(&mut node, a, &["CLIENT SETNAME first", &eval("return 1", "1 k")]);
    let before = global_locks(&node);
    assert_eq!(node.say(a, "EXEC"), "*2\r\n+OK\r\n:1\r\n");
    assert_eq!(global_locks(&node), before + 1);
}

#[test]
fn script_flush_does_not_run_beside_a_transaction() {
    let (mut node, a, _) = start("");
    let before = global_locks(&node);
    assert_eq!(node.say(a, "SCRIPT FLUSH"), "+OK\r\n");
    assert_eq!(global_locks(&node), before + 1);
}

#[test]
fn a_restarted_transaction_does_not_find_the_script_that_its_first_run_cached() {
    let (mut node, a, _) = start("");
    let body = "redis.call('DBSIZE') return redis.call('INCR', KEYS[1])";
    let loaded = node.say(a, &format!("SCRIPT LOAD \"{body}\""));
    node.say(a, "SCRIPT FLUSH");
    queue(&mut node, a, &[&format!("EVALSHA {} 1 k", &loaded[5..45]), &eval(body, "1 k")]);
    let reply = node.say(a, "EXEC");
    assert!(reply.starts_with("*2\r\n-NOSCRIPT") && reply.ends_with(":1\r\n"), "{reply}");
}

#[test]
fn a_transaction_sets_the_random_seed_under_the_global_lock() {
    let (mut node, a, _) = start("");
    queue(&mut node, a, &[&eval("math.randomseed(5)", "1 k"), &eval("return math.random(1000000)", "1 k")]);
    let before = global_locks(&node);
    assert_eq!(node.say(a, "EXEC"), "*2\r\n$-1\r\n:524840\r\n");
    assert_eq!(global_locks(&node), before + 1);
}
