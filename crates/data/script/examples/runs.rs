//! What scripts cost without the server behind them: nanoseconds of a run, with a host that has its answers ready.
//!
//! `cargo run --release -p script --example runs`

use std::sync::Arc;

use newtypes::LogLevel;
use resp::{Args, OwnedArgs, Proto, Reply};
use script::{Call, Ended, Engine, Host, Product, Runner, Scripts};

struct Ready;

impl Host for Ready {
    fn call(&mut self, arguments: Args<'_>, reply: &mut Reply) -> Result<(), Ended> {
        match arguments.at(0) {
            b"GET" => reply.bulk(b"some value"),
            b"SET" => reply.ok(),
            b"LRANGE" => {
                reply.array(10);
                (0..10).for_each(|_| reply.bulk(b"element"));
            }
            _ => reply.integer(1),
        }
        Ok(())
    }

    fn may_run(&mut self, _: Args<'_>) -> Option<bool> {
        None
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}

    fn log_effects(&mut self, _: bool) {}
}

const SCRIPTS: &[(&str, &str)] = &[
    ("nothing", "return 1"),
    ("get", "return redis.call('GET', KEYS[1])"),
    ("set", "return redis.call('SET', KEYS[1], ARGV[1])"),
    ("range", "return redis.call('LRANGE', KEYS[1], 0, -1)"),
    (
        "limiter",
        "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end
        redis.call('SET', KEYS[1] .. ':last', ARGV[2]) return {n, redis.call('TTL', KEYS[1])}",
    ),
    ("fifty", "for i = 1, 50 do redis.call('INCRBY', KEYS[1], i) end return 1"),
];

/// Time that this process has computed, in seconds: others may share its processor.
fn computed() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    stat.split(' ').next().and_then(|nanos| nanos.parse::<f64>().ok()).unwrap_or(0.0) / 1e9
}

fn main() {
    let product = Product { redis_version: "7.2.4", valkey_version: "9.1.2", server_name: "valkey" };
    let scripts = Scripts::new(Arc::new(Engine::new(&product)));
    let request = OwnedArgs::from_slices(&["user:1234", "60", "1700000000"]);
    let call = Call { arguments: request.as_args(), keys: 1, memory: 1 << 30, depth: 20_000 };
    let (mut runner, mut reply) = (Runner::default(), Reply::new(Proto::Resp2));
    for (name, body) in SCRIPTS {
        let sha = scripts.evaluate(body.as_bytes()).map(|script| script.sha.text()).expect("it compiles");
        let best = (0..5).map(|_| {
            let (start, runs) = (computed(), 200_000);
            for _ in 0..runs {
                let script = scripts.find(&sha).expect("it is there");
                reply.bytes.clear();
                runner.run(&script, call, &mut Ready, &mut reply).expect("nobody ends it");
            }
            (computed() - start) * 1e9 / f64::from(runs)
        });
        println!("{name:8} {:6.0} ns", best.fold(f64::INFINITY, f64::min));
    }
}
