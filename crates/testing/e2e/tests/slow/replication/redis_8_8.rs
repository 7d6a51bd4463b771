//! Replication of the data types of Redis 8.8 to and from a real Redis.

use e2e::{Program, Server};

use crate::support::redis_8_8::copy_and_stream_arrive;

#[test]
fn redis_follows_and_is_followed() {
    let program = Program::redis_8_8();
    let redis = Server::start_program(&program, &[]);
    let ours = Server::start(&["--rdb-compatible-with", "redis-8.8"]);
    copy_and_stream_arrive(&ours, &redis);
    redis.run("FLUSHALL");
    copy_and_stream_arrive(&redis, &ours);
}
