//! What this server says that it is, to clients that know Redis and Valkey.

/// The last release of Redis all of whose commands we have. Clients take from it what they may use: Sidekiq wants 7.0, and
/// StackExchange.Redis says DELEX from 8.4 on and HIMPORT from 8.10 on. None takes it for a promise of modules; those are asked for by
/// MODULE LIST.
pub const COMPATIBLE_VERSION: &str = "8.2.0";

/// The same of Valkey, for scripts that ask.
pub const COMPATIBLE_VALKEY: &str = "9.1.2";
