//! The console's own commands, which are subtracted from the load that it shows.
//!
//! Hiding them by name would also hide an application that floods a server with `INFO` or `SCAN`. So each connection counts what it
//! sends, and the counts are subtracted from the server's.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Calls by command, named as in `INFO commandstats`.
pub type Counts = BTreeMap<String, u64>;

/// Commands that the console sends with a subcommand.
const CONTAINERS: &[&str] =
    &["acl", "client", "cluster", "config", "hotkeys", "latency", "memory", "object", "sentinel", "slowlog", "xinfo"];

/// What the console has sent to one server, shared by all connections to it.
#[derive(Clone, Debug, Default)]
pub struct Tally(Arc<Mutex<Counts>>);

impl Tally {
    pub fn add<S: AsRef<[u8]>>(&self, words: &[S]) {
        let word = |at: usize| String::from_utf8_lossy(words.get(at).map_or(b"", AsRef::as_ref)).to_lowercase();
        let name = if CONTAINERS.contains(&word(0).as_str()) { format!("{}|{}", word(0), word(1)) } else { word(0) };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_default() += 1;
    }

    pub fn take(&self) -> Counts {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Own calls that have not yet appeared in a server's counter.
///
/// A call is noted before it is sent, so it appears in this interval or the next. After that it is dropped: the server rejected it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pending {
    recent: u64,
    older: u64,
}

impl Pending {
    pub fn add(&mut self, calls: u64) {
        self.recent += calls;
    }

    /// Ends an interval in which the server counted `calls`, and returns how many came from other clients.
    pub fn subtract_from(&mut self, calls: u64) -> u64 {
        let own = self.recent + self.older;
        *self = Pending { recent: 0, older: own.saturating_sub(calls).min(self.recent) };
        calls.saturating_sub(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_named_as_in_commandstats() {
        let tally = Tally::default();
        [&["INFO", "commandstats"][..], &["INFO"], &["CLIENT", "LIST"]].into_iter().for_each(|words| tally.add(words));
        assert_eq!(tally.take(), Counts::from([("info".to_owned(), 2), ("client|list".to_owned(), 1)]));
        assert_eq!(tally.take(), Counts::new());
    }

    #[test]
    fn a_call_is_subtracted_when_it_appears_late_but_not_forever() {
        let mut pending = Pending::default();
        pending.add(5);
        assert_eq!([3, 12].map(|calls| pending.subtract_from(calls)), [0, 10]);
        pending.add(5);
        assert_eq!([0, 0, 7].map(|calls| pending.subtract_from(calls)), [0, 0, 7]);
    }
}
