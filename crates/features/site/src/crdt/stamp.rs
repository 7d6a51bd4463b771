//! When an operation happened, and on which node.

/// A reading of a hybrid logical clock, in eighths of a microsecond since the Unix epoch. It takes seven bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Stamp(pub u64);

const PER_MICRO: u64 = 8;

impl Stamp {
    /// Before everything.
    pub const NEVER: Stamp = Stamp(0);
    /// After everything that can be encoded.
    pub const END: Stamp = Stamp(1 << 56);

    /// The first stamp of this microsecond.
    pub fn from_micros(unix_micros: i64) -> Stamp {
        Stamp(u64::try_from(unix_micros).unwrap_or(0).saturating_mul(PER_MICRO).min(Stamp::END.0 / 2))
    }

    /// The last stamp of this millisecond.
    pub fn from_millis(unix_millis: i64) -> Stamp {
        Stamp(Stamp::from_micros(unix_millis.saturating_mul(1000)).0 + 1000 * PER_MICRO - 1)
    }

    /// Milliseconds since the Unix epoch.
    pub fn millis(self) -> i64 {
        (self.0 / (1000 * PER_MICRO)) as i64
    }

    /// The stamp right after this one.
    pub fn next(self) -> Stamp {
        Stamp(self.0 + 1)
    }
}

/// One term of a node as a primary. It is drawn at random, so a restored node never continues an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Writer(pub u32);

impl Writer {
    /// A node that is no primary.
    pub const NONE: Writer = Writer(0);
}

/// Identifies an operation. Dots are ordered by time, and then by writer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Dot {
    /// When it happened.
    pub born: Stamp,
    /// Where it happened.
    pub writer: Writer,
}

/// A cancelled entry of a cell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cancelled {
    /// A write.
    Write(Dot),
    /// A run of increments, which its writer may have continued.
    Increments(Dot),
}
