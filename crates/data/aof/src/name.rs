//! What the files of an append-only log are called.

/// The names that follow from `appendfilename`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Names {
    stem: Vec<u8>,
}

impl Names {
    /// Names that begin with `appendfilename`, as `appendonly.aof`.
    pub fn new(stem: &[u8]) -> Self {
        Self { stem: stem.to_vec() }
    }

    /// `appendonly.aof`: also what the whole log was called before Redis 7.
    pub fn stem(&self) -> &[u8] {
        &self.stem
    }

    /// `appendonly.aof.3.base.rdb`, or `.aof` for one of commands.
    pub fn base(&self, seq: u64, snapshot: bool) -> Vec<u8> {
        self.with(format!(".{seq}.base.{}", if snapshot { "rdb" } else { "aof" }).as_bytes())
    }

    /// `appendonly.aof.3.incr.aof`
    pub fn increment(&self, seq: u64) -> Vec<u8> {
        self.with(format!(".{seq}.incr.aof").as_bytes())
    }

    /// `appendonly.aof.manifest`
    pub fn manifest(&self) -> Vec<u8> {
        self.with(b".manifest")
    }

    /// `appendonly.aof.position`: the replication id and offset.
    pub fn position(&self) -> Vec<u8> {
        statefile::POSITION.name_for(&self.stem)
    }

    /// `appendonly.aof.lineage`: its order among the snapshots.
    pub fn lineage(&self) -> Vec<u8> {
        statefile::LINEAGE.name_for(&self.stem)
    }

    fn with(&self, suffix: &[u8]) -> Vec<u8> {
        [&self.stem, suffix].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_peer() {
        let names = Names::new(b"appendonly.aof");
        assert_eq!(names.base(1, true), b"appendonly.aof.1.base.rdb");
        assert_eq!(names.base(12, false), b"appendonly.aof.12.base.aof");
        assert_eq!(names.increment(3), b"appendonly.aof.3.incr.aof");
        assert_eq!(names.manifest(), b"appendonly.aof.manifest");
        assert_eq!(names.stem(), b"appendonly.aof", "the single file of Redis 6");
    }
}
