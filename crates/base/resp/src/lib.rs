//! The RESP2 and RESP3 wire protocol, in both directions, without I/O.
//!
//! ```text
//!   client ──bytes──► request::Parser ──ranges──► args::Args ──► a command
//!   client ◄─bytes── reply::Reply ◄──────────────────────────── a command
//!
//!   we ask another server:   encode ──bytes──►      value::Decoder ◄──bytes── it answers
//! ```
//!
//! Parsers take bytes and return ranges or values. With an incomplete request the caller keeps its buffer and calls again
//! later.

#![forbid(unsafe_code)]

pub mod args;
pub mod chain;
pub mod double;
pub mod encode;
pub mod error;
pub mod inline;
pub mod integer;
pub mod reply;
pub mod request;
pub mod value;

pub use args::{ArgRange, Args, OwnedArgs};
pub use error::Error;
pub use reply::{Proto, Reply};
pub use request::{Parsed, Parser, RequestKind, RequestLimits};
pub use value::{Decoder, Value};
