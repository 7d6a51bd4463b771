//! Durability levels: the watermarks that a reply can wait for.

/// How durable the journal is up to some offset. Each level has a [`Watermark`](crate::Watermark).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Level {
    /// Written to the AOF: it survives the end of the process.
    Written,
    /// Fsynced: it survives a power failure.
    Fsynced,
    /// Acknowledged by every in-sync replica: it survives a failover.
    Committed,
}

impl Level {
    /// All levels, weakest first, in the order of their discriminants.
    pub const ALL: [Level; 3] = [Level::Written, Level::Fsynced, Level::Committed];
}

/// A set of levels.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Levels(u8);

impl Levels {
    /// The empty set.
    pub const NONE: Levels = Levels(0);

    /// This set, with `level` added if `wanted`.
    #[inline]
    pub fn with(self, level: Level, wanted: bool) -> Self {
        Levels(self.0 | u8::from(wanted) << level as u8)
    }

    /// The levels in either set.
    #[inline]
    pub fn union(self, other: Levels) -> Self {
        Levels(self.0 | other.0)
    }

    /// This set without the levels of `other`.
    #[inline]
    pub fn without(self, other: Levels) -> Self {
        Levels(self.0 & !other.0)
    }

    /// Whether `level` is in the set.
    #[inline]
    pub fn contains(self, level: Level) -> bool {
        self.0 & 1 << level as u8 != 0
    }

    /// The levels in the set.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = Level> {
        Level::ALL.into_iter().filter(move |level| self.contains(*level))
    }
}

/// The offset of each level at one moment. A level that replies need not wait for is at `u64::MAX`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress([u64; Level::ALL.len()]);

impl Progress {
    /// Reads the offset of each level from `offset`.
    pub fn new(offset: impl FnMut(Level) -> u64) -> Self {
        Progress(Level::ALL.map(offset))
    }

    /// The offset of one level.
    pub fn of(&self, level: Level) -> u64 {
        self.0[level as usize]
    }

    /// The offset that all levels have reached.
    pub fn of_all(&self) -> u64 {
        self.0.into_iter().fold(u64::MAX, u64::min)
    }

    /// The strongest of `levels` that has not reached `offset`.
    pub fn lagging(&self, levels: Levels, offset: u64) -> Option<Level> {
        levels.iter().filter(|level| self.of(*level) < offset).last()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_replies_wait_for_the_levels_of_both() {
        let both = Levels::NONE.with(Level::Fsynced, true).union(Levels::NONE.with(Level::Committed, true));
        for behind in [Level::Fsynced, Level::Committed] {
            let progress = Progress::new(|level| if level == behind { 9 } else { 10 });
            assert_eq!([9, 10].map(|offset| progress.lagging(both, offset)), [None, Some(behind)]);
        }
    }
}
