//! Scripting support for the server: the `redis.*` API, the script cache and function libraries.
//!
//! ```text
//!   node ──► Scripts (sha ► Script), Libraries (name ► Function)
//!     │          │
//!     └─ Runner::run(script, keys, arguments, host, reply) ──► lua ──► redis.call ──► Host::call ──► node: judge, locks, handler
//! ```
//!
//! This crate knows the language and the protocol. Permissions, shard locking and propagation
//! are the host's responsibility.
//!
//! How it is used (`tests/it/usage.rs` runs this):
//!
//! ```ignore
//! // Once for the server; all threads share them.
//! let engine = Arc::new(Engine::new(&Product { redis_version: "7.2.4", valkey_version: "9.1.2", server_name: "valkey" }));
//! let (scripts, libraries) = (Scripts::new(engine.clone()), Libraries::new(engine));
//! // Once for each thread.
//! let mut runner = Runner::default();
//! // EVAL: finds or compiles. `script.flags` says what has to be judged before it begins. EVALSHA: `scripts.find(sha)`.
//! let script = scripts.evaluate(b"return redis.call('GET', KEYS[1])")?;
//! let call = Call { arguments, keys: 1, memory: 1 << 30, depth: 20_000 };
//! // Appends one reply in the client's protocol, or none with `Ended`, which is what `host` wanted.
//! let outcome = runner.run(&script, call, &mut host, &mut reply)?;
//! // FCALL.
//! libraries.load(b"#!lua name=stock\nredis.register_function('take', function(keys, arguments) return 1 end)", false, &mut host)?;
//! let function = libraries.find(b"take").ok_or(NO_FUNCTION)?;
//! let outcome = runner.call(&function, call, &mut host, &mut reply)?;
//! ```

#![forbid(unsafe_code)]

mod debugger;
mod engine;
mod failure;
mod first_line;
mod flags;
mod habits;
mod host;
mod json;
mod libraries;
mod register;
mod request;
mod runner;
mod scripts;
mod server_table;
mod session;
mod state;
mod to_lua;
mod to_reply;

pub use debugger::Debugger;
pub use engine::{Engine, Product};
pub use flags::Flags;
pub use habits::Habits;
pub use host::{Ended, Host};
pub use libraries::{Function, Libraries, Library, Present};
pub use runner::{Call, Outcome, Runner};
pub use scripts::{Script, Scripts, Sha};
