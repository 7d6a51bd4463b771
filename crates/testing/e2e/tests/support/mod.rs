//! Helpers that the quick and the slow test targets share.

#![allow(dead_code, reason = "each test target uses only some of the helpers")]

pub mod adopt;
pub mod archive;
pub mod cli_formats;
pub mod cli_modes;
pub mod clock;
pub mod compression;
pub mod console;
pub mod doctor;
pub mod edits;
pub mod emptied;
pub mod http;
pub mod migrate;
pub mod moving;
pub mod moving_loops;
pub mod queues;
pub mod redis_8_8;
pub mod sites;
pub mod slot_migration;
pub mod terminal;
pub mod tls;
pub mod topology;
pub mod vectors;

/// Whether a server accepts this login now.
pub fn admits(server: &e2e::Server, user: &'static str, password: &str) -> bool {
    let access = e2e::Access { login: Some((user, password.to_owned())), ..e2e::Access::default() };
    e2e::Connection::open_with(server.address(), &access, e2e::wait::PATIENCE).is_ok()
}
