//! Search indexes and their queries, without I/O, clocks, locks or knowledge of the server.
//!
//! ```text
//!   FT.CREATE ─► Definition ── extract ──► Document ── apply ──► Index ── clone ──► an immutable version
//!
//!   FT.SEARCH ─► Request ── run ──► Matches ── load, finish ──► Part ── merge ──► Answer ── write ──► RESP
//!                        on a version       reads the keyspace       one per shard
//! ```
//!
//! `docs/internals/search.md` describes the design.

mod answer;
mod arguments;
mod cells;
mod context;
mod datum;
mod definition;
mod document;
pub mod error;
mod expression;
mod geo;
mod highlight;
pub mod hostile;
mod index;
mod info;
mod matches;
mod matching;
mod output;
mod part;
mod pipeline;
mod query;
mod ranges;
mod request;
mod selection;
mod source;
mod tokenizer;
pub mod vocabulary;

pub use answer::Answer;
pub use context::{Context, Failure, Settings};
pub use definition::{Altered, Definition, stored};
pub use document::{Deadlines, Document};
pub use index::{Index, LinkPlan};
pub use info::{Activity, Statistics, write_info};
pub use matches::{Loaded, Matches, Remaining};
pub use part::Part;
pub use request::{Command, CursorOptions, Request};
pub use source::Source;
