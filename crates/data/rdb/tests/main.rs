//! The RDB format: round trips, damaged input, and the files of Redis and Valkey.

mod common;
mod hostile;
mod newer_peers;
mod peers;
mod round_trip;
