//! Values that compress about as well as real JSON does.

use e2e::{Builder, Reply, Server};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

pub fn compressing() -> Builder {
    Builder::ours().config("value-compression yes")
}

/// All are in the slot of `{page}`.
pub fn key(number: u64) -> String {
    format!("{{page}}:{number}")
}

/// About 2 kB.
pub fn value(number: u64) -> String {
    let mut random = SmallRng::seed_from_u64(number);
    let order = |_| {
        let (id, cents) = (random.random::<u128>(), random.random_range(0..100_000));
        let state = ["ordered", "paid", "shipped", "returned"][random.random_range(0..4)];
        format!(r#"{{"id":"{id:032x}","state":"{state}","total":{{"cents":{cents},"currency":"EUR"}},"gift":false}}"#)
    };
    format!("[{}]", Vec::from_fn(18, order).join(","))
}

pub fn store(server: &Server, count: u64) {
    let mut client = server.connect();
    let commands = Vec::from_iter((0..count).map(|number| vec!["SET".to_owned(), key(number), value(number)]));
    for batch in commands.chunks(50) {
        assert_eq!(client.pipeline(batch).unwrap().into_iter().find(Reply::is_error), None);
    }
}

/// Reads all values, and then writes, which would evict keys if the reads had taken memory.
#[track_caller]
pub fn assert_whole(server: &Server, count: u64) {
    let mut client = server.connect();
    for numbers in Vec::from_iter(0..count).chunks(50) {
        let reads = Vec::from_iter(numbers.iter().map(|number| vec!["GET".to_owned(), key(*number)]));
        for (number, reply) in numbers.iter().zip(client.pipeline(&reads).unwrap()) {
            assert!(reply.bytes() == Some(value(*number).as_bytes()), "value {number} is {reply}");
        }
    }
    client.expect("SET {page}:probe 1", "OK");
    assert_eq!(server.info("evicted_keys"), "0");
}

pub fn number(server: &Server, field: &str) -> u64 {
    server.info(field).parse().expect("a number")
}
