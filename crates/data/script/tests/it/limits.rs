//! What ends a script, and what no script may do to its server.

use resp::{OwnedArgs, Proto, Reply};
use script::{Call, Ended, Outcome, Runner, Scripts};

use crate::host::{Map, engine, shown};

fn run(text: &str, memory: usize, host: &mut Map) -> Result<String, Ended> {
    let script = Scripts::new(engine()).evaluate(text.as_bytes()).unwrap();
    let (mut reply, arguments) = (Reply::new(Proto::Resp2), OwnedArgs::from_slices(&["k"]));
    let call = Call { arguments: arguments.as_args(), keys: 1, memory, depth: 20_000 };
    let outcome = Runner::default().run(&script, call, host, &mut reply);
    assert_eq!(reply.is_empty(), outcome.is_err());
    outcome.map(|_| shown(&reply.bytes.into_vec()))
}

#[test]
fn nothing_catches_the_end_that_the_host_wants() {
    for text in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() while true do end end) end",
        "coroutine.wrap(function() while true do end end)()",
        "return ('x'):rep(40):find(('x*'):rep(40) .. 'y')",
        "local t = {} t[1] = t t[2] = t return t",
        "return setmetatable({}, {__index = function() while true do end end}).x",
        "error(setmetatable({}, {__index = function() while true do end end}))",
    ] {
        let mut host = Map { patience: Some(20), ..Map::default() };
        assert_eq!(run(text, 1 << 30, &mut host), Err(Ended), "{text}");
    }
    for text in ["redis.call('incr', 'n')", "redis.pcall('incr', 'n')", "pcall(redis.call, 'incr', 'n')"] {
        let mut host = Map { fatal: Some(b"incr"), ..Map::default() };
        assert_eq!(run(&format!("{text} {text} return 1"), 1 << 30, &mut host), Err(Ended), "{text}");
        assert_eq!(host.calls, 1);
    }
}

#[test]
fn memory_is_bounded() {
    for text in [
        "local t = {} while true do t[#t + 1] = {} end",
        "local s = 'x' while true do s = s .. s end",
        "return ('x'):rep(1e9)",
        "local s = ('x'):rep(1e5) while true do redis.call('rpush', 'l', s, s, s, s) redis.call('lrange', 'l', 0, -1) s = s .. s end",
    ] {
        let reply = run(text, 8 << 20, &mut Map::default()).unwrap();
        assert_eq!(reply, "-ERR Error running script, not enough memory", "{text}");
    }
}

#[test]
fn what_a_script_returns_is_bounded() {
    let deep = "local t = {} for i = 1, 9000 do t = {t} end return t";
    let reply = run(deep, 64 << 20, &mut Map::default()).unwrap();
    assert!(reply.starts_with("*1 *1") && reply.ends_with("*1 -ERR reached lua stack limit"));
}

#[test]
fn one_call_carries_so_much_and_no_more() {
    let text =
        "local s = ('x'):rep(2^24) local t = {'echo'} for i = 2, 100 do t[i] = s end return redis.call(unpack(t))";
    let reply = run(text, 64 << 20, &mut Map::default()).unwrap();
    assert_eq!(reply, "-ERR Error running script, the command's arguments are too long");
}

#[test]
fn a_run_leaves_nothing_to_the_next() {
    let scripts = Scripts::new(engine());
    let (mut runner, mut host) = (Runner::default(), Map::default());
    let arguments = OwnedArgs::from_slices(&["k"]);
    let mut run = |text: &[u8]| {
        let script = scripts.evaluate(text).unwrap();
        let mut reply = Reply::new(Proto::Resp3);
        let call = Call { arguments: arguments.as_args(), keys: 1, memory: 64 << 20, depth: 20_000 };
        let outcome = runner.run(&script, call, &mut host, &mut reply);
        (shown(&reply.bytes.into_vec()), outcome)
    };
    assert_eq!(run(b"redis.setresp(3) KEYS[2] = 'x' return true"), ("#t".into(), Ok(Outcome::Done)));
    assert_eq!(run(b"return {#KEYS, true}"), ("*2 :1 :1".into(), Ok(Outcome::Done)));
    // Random numbers go on instead of beginning anew.
    assert_ne!(run(b"return math.random(1e9)").0, run(b"return math.random(1e9)").0);
    // A command's error has been counted when the command failed, a script's own has not.
    let failed = |is_counted| Ok(Outcome::Failed { is_counted });
    assert_eq!(run(b"return redis.call('nothing')").1, failed(true));
    assert_eq!(run(b"return redis.pcall('nothing')").1, failed(true));
    assert_eq!(run(b"return redis.error_reply('x')").1, failed(false));
    assert_eq!(run(b"error('x')").1, failed(false));
}

#[test]
fn a_runner_frees_the_buffers_of_a_large_call() {
    let script = Scripts::new(engine()).evaluate(b"return #redis.call('echo', ('x'):rep(2^22))").unwrap();
    let (mut runner, mut reply) = (Runner::default(), Reply::new(Proto::Resp2));
    let arguments = OwnedArgs::from_slices(&["k"]);
    let call = Call { arguments: arguments.as_args(), keys: 1, memory: 64 << 20, depth: 20_000 };
    assert_eq!(runner.run(&script, call, &mut Map::default(), &mut reply), Ok(Outcome::Done));
    assert!(runner.bytes() < 1 << 20, "{} bytes", runner.bytes());
}
