//! Tests through the commands, without a server.

mod accuracy;
mod damage;
mod determinism;
mod limits;
mod redis_bytes;

use command::family::Family;
use conformance::local::Keyspace;
use proptest::test_runner::Config;
use resp::value::{Decoder, Value};

fn install() {
    static ALL: &[&Family] = &[&crate::FAMILY];
    command::family::install(ALL);
}

fn keyspace() -> Keyspace {
    install();
    Keyspace::new(commands::HANDLERS)
}

fn cases(cases: u32) -> Config {
    Config { cases, failure_persistence: None, ..Config::default() }
}

fn ask<S: AsRef<[u8]>>(keyspace: &mut Keyspace, words: &[S]) -> Value {
    let reply = keyspace.raw(words);
    Decoder::new(resp::value::Limits::default()).decode(&reply).unwrap().1.unwrap()
}

/// Runs `head` with the items after it. Returns the elements of the reply as numbers.
fn numbers(keyspace: &mut Keyspace, head: &str, items: impl IntoIterator<Item = impl ToString>) -> Vec<f64> {
    let words: Vec<_> = head.split(' ').map(String::from).chain(items.into_iter().map(|it| it.to_string())).collect();
    let number = |value: &Value| match value {
        Value::Integer(number) => *number as f64,
        other => other.as_str().and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{head}: {other:?}")),
    };
    match ask(keyspace, &words) {
        Value::Array(values) => values.iter().map(number).collect(),
        Value::Simple(_) => Vec::new(),
        value => vec![number(&value)],
    }
}

fn dump(keyspace: &mut Keyspace, key: &str) -> Vec<u8> {
    ask(keyspace, &["DUMP", key]).as_bytes().expect("the key exists").to_vec()
}

fn restore(keyspace: &mut Keyspace, key: &str, payload: &[u8]) -> String {
    keyspace.call(&[b"RESTORE", key.as_bytes(), b"0", payload, b"REPLACE"])
}

/// Payloads of Redis 7.4.7 with RedisBloom 2.8.2.
mod redis {
    pub const BLOOM: &[u8] = include_bytes!("../../../../../fuzz/seeds/restored/redis-bloom");
    pub const CUCKOO: &[u8] = include_bytes!("../../../../../fuzz/seeds/restored/redis-cuckoo");
    pub const COUNT_MIN: &[u8] = include_bytes!("../../../../../fuzz/seeds/restored/redis-count-min");
    pub const TOP_K: &[u8] = include_bytes!("../../../../../fuzz/seeds/restored/redis-top-k");
    pub const T_DIGEST: &[u8] = include_bytes!("../../../../../fuzz/seeds/restored/redis-t-digest");
    pub const BLOOM_HEADER: &[u8] = include_bytes!("../../../../../fuzz/seeds/filter_chunks/bloom");
    pub const CUCKOO_HEADER: &[u8] = include_bytes!("../../../../../fuzz/seeds/filter_chunks/cuckoo");
}

#[test]
fn the_pages_hold() {
    install();
    conformance::local::check_pages(concat!(env!("CARGO_MANIFEST_DIR"), "/src"), commands::HANDLERS);
}
