use node::import::Replay;
use node::run::{Executor, OwnTask};

use crate::testing::{Node, args};

const BUSY: &str = "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.\r\n";

/// One thread, and two with clients on each.
fn both(config: &str, test: impl Fn(Node)) {
    for (threads, shards) in [(1, 1), (2, 8)] {
        test(Node::with_threads(config, threads, shards));
    }
}

#[test]
fn a_script_that_has_not_written_is_killed_by_who_is_served_meanwhile() {
    both("busy-reply-threshold 100", |mut node| {
        let a = node.connect();
        let b = node.connect_to(node.server.clients.mailboxes.len() - 1, "127.0.0.1:7000");
        node.looks_take(10);
        node.arrives(b, b"GET k\r\nFUNCTION STATS\r\nFUNCTION KILL\r\nSCRIPT KILL\r\n");
        let heard = node.say(a, "EVAL \"redis.call('GET', 'k') while true do end\" 0");
        assert_eq!(heard, "-ERR Script killed by user with SCRIPT KILL.\r\n");
        assert_eq!(node.heard(b), format!("{BUSY}{BUSY}{BUSY}+OK\r\n"));
        assert_eq!(node.say(b, "SCRIPT KILL"), "-NOTBUSY No scripts in execution right now.\r\n");
        assert_eq!(node.say(a, "EVAL \"return 1\" 0"), ":1\r\n");
    });
}

#[test]
fn a_script_that_was_killed_has_never_written() {
    both("busy-reply-threshold 100\nnotify-keyspace-events KEA", |mut node| {
        let (a, listener) = (node.connect(), node.connect());
        let b = node.connect_to(node.server.clients.mailboxes.len() - 1, "127.0.0.1:7000");
        let waiter = node.connect();
        node.say(a, "RPUSH l a b");
        node.say(a, "SADD s 1 x");
        node.say(b, "WATCH l n");
        node.say(listener, "PSUBSCRIBE *");
        assert_eq!(node.say(waiter, "BLPOP none 0"), "");
        let (dirty, digest) = (node.say(a, "INFO persistence"), node.say(a, "DEBUG DIGEST"));
        let changes = |info: &str| info.lines().find(|line| line.starts_with("rdb_changes")).map(str::to_owned);
        node.looks_take(10);
        node.arrives(b, b"SCRIPT KILL\r\n");
        let script = "redis.call('RPOP', 'l') redis.call('SET', 'n', 1) redis.call('RENAME', 's', 't') \
            redis.call('RPUSH', 'none', 1) redis.call('PUBLISH', 'news', 'x') while true do end";
        assert!(node.say(a, &format!("EVAL \"{script}\" 0")).starts_with("-ERR Script killed by user"));
        node.looks_take(0);
        assert_eq!((node.heard(b), node.heard(waiter)), ("+OK\r\n".to_owned(), String::new()));
        assert!(!node.heard(listener).contains("message"));
        assert_eq!(node.say(a, "DEBUG DIGEST"), digest);
        assert_eq!(changes(&node.say(a, "INFO persistence")), changes(&dirty));
        node.send(b, b"MULTI\r\nLRANGE l 0 -1\r\nEXEC\r\n");
        assert!(node.heard(b).ends_with("*1\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n"));
        // What is not killed is seen by all.
        node.say(a, "EVAL \"redis.call('RPUSH', 'none', 1) return redis.call('PUBLISH', 'news', 'x')\" 0");
        assert!(node.heard(waiter).contains("none") && node.heard(listener).contains("news"));
    });
}

#[test]
fn a_script_that_has_written_too_much_runs_to_its_end() {
    both("busy-reply-threshold 100\nlua-undo-limit 1", |mut node| {
        let a = node.connect();
        let b = node.connect_to(node.server.clients.mailboxes.len() - 1, "127.0.0.1:7000");
        node.looks_take(10);
        node.arrives(b, b"SCRIPT KILL\r\n");
        let script = "redis.call('SET', 'k', 'v') for n = 1, 100000 do end return redis.call('GET', 'k')";
        assert_eq!(node.say(a, &format!("EVAL \"{script}\" 0")), "$1\r\nv\r\n");
        assert!(node.heard(b).starts_with("-UNKILLABLE Sorry the script already executed write commands"));
    });
}

#[test]
fn functions_have_a_kill_of_their_own() {
    let mut node = Node::start("busy-reply-threshold 100");
    let (a, b) = (node.connect(), node.connect());
    node.say(a, "FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() while true do end end)\"");
    node.looks_take(10);
    node.arrives(b, b"SCRIPT KILL\r\nFUNCTION STATS\r\nFUNCTION KILL\r\n");
    assert_eq!(node.say(a, "FCALL f 0"), "-ERR Script killed by user with FUNCTION KILL.\r\n");
    let heard = node.heard(b);
    assert!(heard.starts_with("-BUSY") && heard.contains("FUNCTION KILL or SHUTDOWN"), "{heard}");
    assert!(heard.contains("$5\r\nFCALL\r\n$1\r\nf\r\n") && heard.ends_with("+OK\r\n"), "{heard}");
}

#[test]
fn calls_have_the_rights_of_the_caller() {
    let mut node = Node::start("");
    let a = node.connect();
    node.say(a, "ACL SETUSER bob on nopass ~a* +@all -set");
    node.say(a, "AUTH bob x");
    let denied = node.say(a, "EVAL \"return redis.pcall('SET', 'a', '1').err\" 0");
    assert!(
        denied.contains("ERR ACL failure in script: User bob has no permissions to run the 'set' command"),
        "{denied}"
    );
    let denied = node.say(a, "EVAL \"return redis.pcall('GET', 'b').err\" 0");
    assert!(denied.contains("ERR ACL failure in script: No permissions to access a key"), "{denied}");
    assert_eq!(node.say(a, "EVAL \"return redis.acl_check_cmd('GET', 'b')\" 0"), "$-1\r\n");
    assert!(node.say(a, "ACL LOG").contains("$3\r\nlua\r\n"));
}

#[test]
fn a_replica_runs_what_reads() {
    let mut node = Node::start("");
    let a = node.connect();
    node.say(a, "SET k v");
    node.say(a, "REPLICAOF 127.0.0.1 7000");
    assert_eq!(node.say(a, "EVAL \"return redis.call('GET', 'k')\" 0"), "$1\r\nv\r\n");
    let refused = node.say(a, "EVAL \"return redis.pcall('SET', 'k', 'w').err\" 0");
    assert!(refused.contains("READONLY You can't write against a read only replica."), "{refused}");
    assert!(node.say(a, "EVAL \"#!lua\\nreturn 1\" 0").starts_with("-READONLY"));
    assert_eq!(node.say(a, "EVAL \"#!lua flags=no-writes\\nreturn 1\" 0"), ":1\r\n");
}

#[test]
fn memory_is_asked_for_before_the_first_write() {
    let mut node = Node::start("maxmemory 1000000\nmaxmemory-policy noeviction");
    let a = node.connect();
    node.say(a, "SET k v");
    node.set_other_memory(100_000_000);
    let first = node.say(a, "EVAL \"return redis.pcall('SET', 'k', 'w').err\" 0");
    assert!(first.contains("OOM command not allowed"), "{first}");
    let behind = "EVAL \"redis.call('DEL', 'k') return redis.call('SET', 'k', 'w')\" 0";
    assert_eq!(node.say(a, behind), "+OK\r\n", "there is no way back any more");
    assert_eq!(node.say(a, "EVAL \"#!lua flags=allow-oom\\nreturn redis.call('SET', 'k', 'x')\" 0"), "+OK\r\n");
    assert!(node.say(a, "EVAL \"#!lua\\nreturn 1\" 0").starts_with("-OOM"));
}

#[test]
fn in_a_cluster_keys_belong_to_this_node_and_to_one_slot() {
    let mut node = Node::start("cluster-enabled yes");
    let a = node.connect();
    // The slot of `a` is 15495, that of `b` 3300.
    node.say(a, "CLUSTER ADDSLOTSRANGE 0 15494");
    node.say(a, "CLUSTER ADDSLOTSRANGE 15496 16383");
    node.pass(60_000);
    node.say(a, "CLUSTER BUMPEPOCH");
    node.say(a, "CONFIG SET cluster-require-full-coverage no");
    node.pass(60_000);
    node.say(a, "CLUSTER BUMPEPOCH");
    assert_eq!(node.say(a, "EVAL \"return redis.call('SET', KEYS[1], 1)\" 1 b"), "+OK\r\n");
    assert!(node.say(a, "EVAL \"return 1\" 2 b c").starts_with("-CROSSSLOT"));
    let undeclared = node.say(a, "EVAL \"return redis.pcall('GET', 'a').err\" 1 b");
    assert!(undeclared.contains("ERR Attempted to access a non local key in a cluster node"), "{undeclared}");
    let declared = node.say(a, "EVAL \"#!lua\\nreturn redis.pcall('GET', 'c').err\" 1 b");
    assert!(declared.contains("do not hash to the same slot"), "{declared}");
    assert_eq!(
        node.say(a, "EVAL \"#!lua flags=allow-cross-slot-keys\\nreturn redis.call('GET', 'c')\" 1 b"),
        "$-1\r\n"
    );
}

#[test]
fn a_script_in_an_old_file_is_run_when_it_is_loaded() {
    let node = Node::start("");
    let mut executor = Executor::new(node.server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::Load);
    assert_eq!(executor.lease.take_global_lock(&mut attempt), engine::lease::Taken::Yes);
    let script = args("EVAL redis.call('SET',KEYS[1],1)return{redis.call('INCR',KEYS[1])} 1 k");
    Replay::default().execute(&mut executor, script.as_args()).expect("it is run");
    assert!(executor.lease.space(keyspace::DbIndex(0)).exists(&node.server.engine.map.key(b"k")));
}

#[test]
fn a_key_on_its_way_to_another_server_is_met_by_no_script() {
    both("", |mut node| {
        let a = node.connect();
        let b = node.connect_to(node.server.clients.mailboxes.len() - 1, "127.0.0.1:7000");
        node.say(a, "SET k v");
        assert_eq!(node.say(a, "MIGRATE host 7000 k 0 100"), "");
        assert_eq!(node.say(b, "EVAL \"return redis.call('SET', 'k', 'w')\" 0"), "");
        let (order, done) = node.notes.migrations.lock().pop().expect("a migration has begun");
        done(node::migrate::Sent::new(vec![true; order.keys], Ok(())));
        node.settle();
        assert_eq!((&*node.heard(a), &*node.heard(b)), ("+OK\r\n", "+OK\r\n"));
        assert_eq!(node.say(a, "GET k"), "$1\r\nw\r\n");
    });
}

#[test]
fn a_script_that_keeps_to_its_keys_runs_beside_others() {
    let mut node = Node::with_threads("busy-reply-threshold 100", 2, 128);
    let (a, b) = (node.connect(), node.connect_to(1, "127.0.0.1:7000"));
    let script = "redis.call('INCR', KEYS[1]) for n = 1, 100000 do end return redis.call('GET', KEYS[1])";
    let say = format!("EVAL \"{script}\" 1 n");
    // The first time it is not known yet.
    assert_eq!(node.say(a, &say), "$1\r\n1\r\n");
    node.looks_take(10);
    node.arrives(b, b"SET other v\r\nGET n\r\n");
    assert_eq!(node.say(a, &say), "$1\r\n2\r\n");
    assert_eq!(node.heard(b), format!("+OK\r\n{BUSY}"), "only what it holds is busy");
    node.looks_take(0);
    // Whoever waits for its key is served.
    node.say(a, "EVAL \"return redis.call('RPUSH', KEYS[1], 'v')\" 1 other-list");
    assert_eq!(node.say(b, "BLPOP x list 0"), "");
    node.say(a, "EVAL \"return redis.call('RPUSH', KEYS[1], 'v')\" 1 list");
    assert_eq!(node.heard(b), "*2\r\n$4\r\nlist\r\n$1\r\nv\r\n");
}

#[test]
fn scripts_on_undeclared_keys_run_beside_others() {
    let mut node = Node::with_threads("busy-reply-threshold 100", 2, 128);
    let (a, b) = (node.connect(), node.connect_to(1, "127.0.0.1:7000"));
    let script = "redis.call('INCR', ARGV[1]) redis.log(redis.LOG_WARNING, 'once') for n = 1, 100000 do end \
        return redis.call('INCR', 'b' .. ARGV[1])";
    // Nobody knows what it does before it has come to its end.
    assert_eq!(node.say(a, &format!("EVAL \"{script}\" 0 n")), ":1\r\n");
    node.say(a, "DEL n bn");
    node.looks_take(10);
    node.arrives(b, b"SET other v\r\nGET n\r\n");
    assert_eq!(node.say(a, &format!("EVAL \"{script}\" 0 n")), ":1\r\n");
    assert_eq!(node.heard(b), format!("+OK\r\n{BUSY}"), "only what it has touched is busy");
    node.looks_take(0);
    // Another thread has a key that the script comes to: it is taken back, and runs when it can have all.
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    let mut attempt = other.new_attempt(OwnTask::Load);
    assert_eq!(other.lease.enter(&mut attempt), engine::lease::Taken::Yes);
    assert_eq!(other.lease.take(&[node.server.engine.map.of_key(b"bn")], &mut attempt), engine::lease::Taken::Yes);
    let logged = |node: &Node| node.notes.log.lock().iter().filter(|line| line.contains("once")).count();
    let before = logged(&node);
    assert_eq!(node.say(a, &format!("EVAL \"{script}\" 0 n")), "");
    assert_eq!(node.say(b, "GET n"), "$1\r\n1\r\n");
    other.lease.release();
    node.settle();
    assert_eq!(node.heard(a), ":2\r\n");
    assert_eq!(node.say(b, "GET n"), "$1\r\n2\r\n");
    assert_eq!(logged(&node), before + 1);
    // What looks at everything gets everything.
    node.say(a, "EVAL \"for n = 1, 9 do redis.call('SET', 'k' .. n, n) end\" 0");
    assert_eq!(node.say(a, "EVAL \"redis.call('SET', 'x', 1) return redis.call('DBSIZE')\" 0"), ":13\r\n");
    assert_eq!(
        node.say(a, "EVAL \"redis.call('SET', 'y', 1) redis.call('FLUSHALL') return redis.call('DBSIZE')\" 0"),
        ":0\r\n"
    );
}

#[test]
fn a_script_is_debugged_while_others_are_served_and_leaves_nothing() {
    both("", |mut node| {
        let (a, b) = (node.connect(), node.connect_to(node.server.clients.mailboxes.len() - 1, "127.0.0.1:7000"));
        let lines = |heard: String| heard.replace("\r\n", "|");
        node.say(a, "SCRIPT DEBUG yes");
        let script = "local n = redis.call('INCR', KEYS[1])\\nlocal m = n + 1\\nreturn m";
        let stopped = |line, text| format!("*2|+* Stopped at {line}, stop reason = step over|+-> {line}   {text}|");
        let first = stopped(1, "local n = redis.call('INCR', KEYS[1])");
        assert_eq!(lines(node.say(a, &format!("EVAL \"{script}\" 1 k"))), first);
        let second = stopped(2, "local m = n + 1").replace("*2|", "*4|+<command> INCR k|+<reply> 1|");
        assert_eq!(lines(node.say(a, "step")), second);
        assert_eq!(node.say(b, "SET k 7"), "+OK\r\n");
        // The script goes on with what it has heard, and its own commands see what is there.
        assert_eq!(lines(node.say(a, "print")), "*1|+<value> n = 1|");
        assert_eq!(lines(node.say(a, "redis GET k")), "*2|+<command> GET k|+<reply> \"8\"|");
        assert_eq!(lines(node.say(a, "eval #KEYS + 1")), "*1|+<retval> 2|");
        assert_eq!(
            lines(node.say(a, "FLUSHALL")),
            "*1|+<error> Unknown debugger command or wrong number of arguments.|"
        );
        assert_eq!(lines(node.say(a, "continue")), "*1|+<endsession>|:2|");
        assert_eq!(node.say(b, "GET k"), "$1\r\n7\r\n");
    });
}

#[test]
fn a_script_that_is_debugged_on_the_data_itself_keeps_others_waiting() {
    both("", |mut node| {
        let (a, b) = (node.connect(), node.connect_to(node.server.clients.mailboxes.len() - 1, "127.0.0.1:7000"));
        let other = node.connect();
        let eval = "EVAL \"redis.call('INCR', 'k')\\nreturn redis.call('INCR', 'k')\" 0";
        node.say(a, "SCRIPT DEBUG sync");
        node.say(a, eval);
        assert_eq!(node.say(b, "INCR k"), "");
        assert!(node.say(a, "continue").ends_with(":2\r\n"));
        assert_eq!(node.heard(b), ":3\r\n");
        // One that goes away in the middle has done nothing, and holds up nobody.
        node.say(other, "SCRIPT DEBUG sync");
        node.say(other, eval);
        assert_eq!(node.say(b, "GET k"), "");
        node.close(other);
        node.settle();
        assert_eq!(node.heard(b), "$1\r\n3\r\n");
    });
}

#[test]
fn the_clock_of_a_script_goes_on() {
    let mut node = Node::start("");
    let a = node.connect();
    node.looks_take(10);
    assert_eq!(node.say(a, "EVAL \"local began = os.clock() return os.clock() > began\" 0"), ":1\r\n");
}

#[test]
fn each_limit_ends_a_script_and_is_counted() {
    both("lua-memory-limit 1mb\nlua-depth-limit 100\nlua-kill-after 200", |mut node| {
        let a = node.connect();
        let long = "EVAL \"return #string.rep('x', 2e6)\" 0";
        let deep = "EVAL \"local function f(n) return n == 0 and 0 or 1 + f(n - 1) end return f(200)\" 0";
        assert!(node.say(a, long).contains("not enough memory"));
        assert!(node.say(a, deep).contains("stack overflow"));
        node.looks_take(10);
        let endless =
            "EVAL \"redis.call('SET', KEYS[1], 1) while true do pcall(function() while true do end end) end\" 1 k";
        assert!(node.say(a, endless).contains("lua-kill-after"));
        assert_eq!(node.say(a, "EXISTS k"), ":0\r\n");
        // What cannot be taken back is not left half done.
        assert_eq!(node.say(a, "EVAL \"redis.call('FLUSHALL') for i = 1, 1e5 do end return 7\" 0"), ":7\r\n");
        node.looks_take(0);
        let stats = node.say(a, "INFO stats");
        assert!(
            stats.contains("scripts_out_of_memory:1\r\nscripts_too_deep:1\r\nscripts_out_of_time:1\r\n"),
            "{stats}"
        );
        node.say(a, "CONFIG SET lua-memory-limit 8mb lua-depth-limit 300");
        assert_eq!([node.say(a, long), node.say(a, deep)], [":2000000\r\n", ":200\r\n"]);
    });
}

#[test]
fn a_limit_on_memory_or_depth_rolls_back_one_script() {
    both("lua-memory-limit 1mb\nlua-depth-limit 100", |mut node| {
        let a = node.connect();
        for (excess, error) in [
            ("string.rep('x', 2e6)", "not enough memory"),
            ("pcall(string.rep, 'x', 2e6)", "not enough memory"),
            ("local s = ('x'):rep(3e5) redis.pcall('EXISTS', s, s, s, s)", "arguments are too long"),
            ("pcall(string.find, ('x'):rep(3000), ('x?'):rep(3000))", "pattern too complex"),
            ("local function f() return 1 + f() end pcall(f)", "stack overflow"),
        ] {
            let script = format!("EVAL \"redis.call('INCR', KEYS[1]) {excess} redis.call('DECR', KEYS[1])\" 1 k");
            node.say(a, "SET k 0");
            let reply = node.say(a, &script);
            assert!(reply.contains(error) && reply.lines().count() == 1, "{reply}");
            for line in ["MULTI", "INCR k", &script, "INCR k"] {
                node.say(a, line);
            }
            assert_eq!(node.say(a, "EXEC"), format!("*3\r\n:1\r\n{reply}:2\r\n"));
        }
    });
}

#[test]
fn cjson_keeps_empty_arrays_as_redis_8_8_does() {
    let mut node = Node::with_threads("", 2, 8);
    let a = node.connect();
    for (script, expected) in [
        ("return cjson.encode(cjson.decode('[[]]'))", "[{}]"),
        ("local c = cjson.new() c.decode_array_with_array_mt('on') return cjson.encode(c.decode('[]'))", "[]"),
        ("return tostring(cjson.decode_array_with_array_mt())", "false"),
        ("return tostring(cjson.decode_array_with_array_mt(true))", "true"),
        ("return cjson.encode(cjson.decode('[[],{},[1]]'))", "[[],{},[1]]"),
        ("local a = cjson.decode('[1,2]') a.x, a[500] = 1, 1 return cjson.encode(a)", "[1,2]"),
        ("return cjson.encode(setmetatable({}, {__is_cjson_array = 0}))", "[]"),
        ("return cjson.encode(setmetatable({}, {__is_cjson_array = false}))", "{}"),
        ("return cjson.encode(setmetatable({}, setmetatable({}, {__index = {__is_cjson_array = true}})))", "[]"),
    ] {
        assert_eq!(node.say(a, &format!("EVAL \"{script}\" 0")).lines().nth(1), Some(expected), "{script}");
    }
}

#[test]
fn a_thread_tells_its_recent_scripts_apart_and_forgets_them_with_the_server() {
    let mut node = Node::with_threads("", 2, 8);
    let (a, b) = (node.connect(), node.connect_to(1, "127.0.0.1:7000"));
    let names = Vec::from_fn(12, |n| node.say(b, &format!("SCRIPT LOAD \"return {n}\""))[5..45].to_owned());
    for n in (0..12).chain((0..12).rev()).chain([3, 1, 3]) {
        assert_eq!(node.say(a, &format!("EVALSHA {} 1 k", names[n])), format!(":{n}\r\n"));
    }
    node.say(b, "SCRIPT FLUSH");
    assert!(node.say(a, &format!("EVALSHA {} 1 k", names[1])).starts_with("-NOSCRIPT"));
}
