//! Databases, moments, positions in the stream.

use std::fmt;

/// A database's number, `0 .. databases`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug, Default)]
pub struct DbIndex(pub u16);

impl DbIndex {
    /// The number as an index into a list of databases.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// Milliseconds since the Unix epoch; what `now` and every expiry are measured in.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug, Default)]
pub struct UnixMillis(pub i64);

impl UnixMillis {
    /// Whether an expiry lies before this moment. A key lives through the whole millisecond in which it expires.
    pub fn is_past(self, expire: i64) -> bool {
        expire < self.0
    }
}

impl fmt::Display for UnixMillis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A position in the stream: how many bytes stand before it since the history began.
///
/// The offset that INFO shows and REPLCONF ACK carries is this number. PSYNC and the backlog's first byte are told as
/// the number of the *next* byte, counted from 1: [`ReplOffset::next_byte`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug, Default)]
pub struct ReplOffset(pub u64);

impl ReplOffset {
    /// The number of the byte that follows this position, counted from 1, as PSYNC asks for it.
    pub fn next_byte(self) -> u64 {
        self.0.saturating_add(1)
    }

    /// The position before byte `number`, counted from 1; `None` for numbers that PSYNC cannot mean.
    pub fn before_byte(number: i64) -> Option<Self> {
        u64::try_from(number).ok()?.checked_sub(1).map(ReplOffset)
    }
}

impl fmt::Display for ReplOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
