//! How a server uses this crate, from its start to replies.

use std::sync::Arc;

use resp::{OwnedArgs, Proto, Reply};
use script::{Call, Engine, Flags, Libraries, Outcome, Product, Runner, Scripts};

use crate::host::{Map, shown};

#[test]
fn a_server_runs_scripts_and_functions() {
    // Once for the server; all threads share them.
    let product = Product { redis_version: "7.2.4", valkey_version: "9.1.2", server_name: "valkey" };
    let engine = Arc::new(Engine::new(&product));
    let (scripts, libraries) = (Scripts::new(engine.clone()), Libraries::new(engine));
    // Once for each thread.
    let mut runner = Runner::default();
    let mut host = Map::default();

    // EVAL "…" 1 k v: what follows the number of keys is handed on as it came.
    let request = OwnedArgs::from_slices(&["EVAL", "", "1", "k", "v"]);
    let call = Call { arguments: request.as_args().from(3), keys: 1, memory: 1 << 30, depth: 20_000 };
    let script = scripts
        .evaluate(b"#!lua flags=allow-oom\nredis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])")
        .unwrap();
    assert!(script.flags.has(Flags::ALLOW_OOM) && script.flags.may_write());
    let mut reply = Reply::new(Proto::Resp3);
    assert_eq!(runner.run(&script, call, &mut host, &mut reply), Ok(Outcome::Done));
    assert_eq!(shown(&reply.bytes.into_vec()), "$1 v");

    // EVALSHA.
    assert!(scripts.find(&script.sha.text()).is_some());

    // FUNCTION LOAD and FCALL.
    let code = b"#!lua name=stock\nredis.register_function('take', function(keys, arguments) return {keys[1], arguments[1]} end)";
    assert_eq!(libraries.load(code, false, &mut host), Ok(b"stock".to_vec()));
    let function = libraries.find(b"Take").unwrap();
    let mut reply = Reply::new(Proto::Resp2);
    assert_eq!(runner.call(&function, call, &mut host, &mut reply), Ok(Outcome::Done));
    assert_eq!(shown(&reply.bytes.into_vec()), "*2 $1 k $1 v");
}
