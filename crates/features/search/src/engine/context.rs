//! What a query gets from the server, and the limits under which it runs.

use std::cell::Cell;

use crate::index::{Budget, Stopped};
use resp::Error;

use crate::engine::error;

/// The deepest nesting of a query or an expression. It bounds every recursion over them.
pub const MAX_DEPTH: usize = 128;

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub default_dialect: u8,
    /// The most terms that a prefix, wildcard or fuzzy term stands for.
    pub max_expansions: usize,
    pub min_prefix: usize,
    /// The fewest bytes of a word that is found through its stem.
    pub min_stemmed: usize,
    /// The name of the scorer of a query without `SCORER`.
    pub scorer: &'static str,
    pub tanh_factor: u16,
    /// The most results that `FT.SEARCH` can page through.
    pub max_results: usize,
    /// The greatest count in a `LIMIT` of `FT.AGGREGATE`.
    pub max_aggregate_results: usize,
    /// The rows of each read of a cursor without `COUNT`.
    pub cursor_count: usize,
    /// The memory for the rows of one phase of a query.
    pub max_bytes: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            default_dialect: 1,
            max_expansions: usize::MAX,
            min_prefix: 1,
            min_stemmed: 4,
            scorer: "BM25STD",
            tanh_factor: 4,
            max_results: 1_000_000,
            max_aggregate_results: usize::MAX,
            cursor_count: 1000,
            max_bytes: 512 << 20,
        }
    }
}

/// Decides by hash slot and key whether this node answers for a document.
type Visibility<'a> = &'a dyn Fn(u16, &[u8]) -> bool;

#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// Keys and hash fields that expired before this time do not match.
    pub now_ms: i64,
    pub visible: Option<Visibility<'a>>,
    /// Polled after about every 100 µs of work.
    pub should_stop: &'a dyn Fn() -> bool,
}

#[derive(Debug)]
pub enum Failure {
    /// `should_stop` returned true.
    Stopped,
    Error(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Error(error)
    }
}

impl From<Stopped> for Failure {
    fn from(_: Stopped) -> Self {
        Failure::Stopped
    }
}

/// Limits the time and the memory of a computation.
pub struct Meter<'a> {
    pub budget: Budget<'a>,
    bytes_left: Cell<usize>,
}

impl<'a> Meter<'a> {
    pub fn new(should_stop: &'a dyn Fn() -> bool, max_bytes: usize) -> Self {
        Meter { budget: Budget::new(should_stop), bytes_left: Cell::new(max_bytes) }
    }

    pub fn bytes_left(&self) -> usize {
        self.bytes_left.get()
    }

    pub fn release(&self, bytes: usize) {
        self.bytes_left.set(self.bytes_left.get().saturating_add(bytes));
    }

    pub fn allocate(&self, bytes: usize) -> Result<(), Failure> {
        self.bytes_left.set(self.bytes_left.get().checked_sub(bytes).ok_or(error::TOO_LARGE)?);
        Ok(self.budget.spend(4 + bytes / 16)?)
    }
}
