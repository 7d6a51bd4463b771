//! What a snapshot and an AOF record about each other, so that a start can load the later one.
//!
//! ```text
//!   AOF         1 ─────────── 2 ──── off             5 ─────►      a start or a new base begins a generation
//!   snapshots        1 1         2        3    4         5         without the AOF, so does each snapshot
//! ```
//!
//! Replication IDs cannot do this: a full sync, an edit or a sleeping journal replaces them, and the older file stays behind.

use std::fmt;

use statefile::{Format, LINEAGE};

/// The place of a file among those that one server has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// Random, and inherited from the file that a start loads.
    pub id: u64,
    /// Higher in a later file.
    pub generation: u64,
    /// The AOF of this generation was being written.
    pub is_aof_on: bool,
}

/// The lineage file of an AOF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AofLineage {
    pub lineage: Lineage,
    /// The sequence number of the base that it describes, or 0. Other programs rewrite the AOF and leave this file.
    pub base: u64,
    /// If a command had turned the AOF on: [`AofLineage::owner`] of that server. Others in the directory do not load it.
    pub commanded_by: Option<u64>,
}

impl Lineage {
    /// The auxiliary field of a snapshot.
    pub const FIELD: &str = "data-lineage";

    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let [id, generation, aof] = text.split(' ').collect::<Vec<_>>()[..] else { return None };
        let generation = generation.parse().ok().filter(|it| *it < 1 << 62)?;
        Some(Lineage { id: u64::from_str_radix(id, 16).ok()?, generation, is_aof_on: aof == "on" })
    }

    /// Whether both are of one generation of one server.
    pub fn is_level_with(self, other: Lineage) -> bool {
        (self.id, self.generation) == (other.id, other.generation)
    }

    /// Whether this snapshot can have writes that an AOF with the same ID lacks.
    pub fn is_after(self, aof: Lineage) -> bool {
        self.generation > aof.generation || self.generation == aof.generation && !self.is_aof_on
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x} {} {}", self.id, self.generation, if self.is_aof_on { "on" } else { "off" })
    }
}

impl AofLineage {
    const ENVELOPE: statefile::Envelope = match LINEAGE.format {
        Format::Sealed(envelope) => envelope,
        _ => panic!("the lineage file is sealed"),
    };

    /// Distinguishes the servers in one directory, by their `dbfilename`.
    pub fn owner(dbfilename: &[u8]) -> u64 {
        xxhash_rust::xxh3::xxh3_64(dbfilename)
    }

    /// The file.
    pub fn to_text(self) -> String {
        let cause = self.commanded_by.map_or("directive".to_owned(), |owner| format!("command:{owner:x}"));
        Self::ENVELOPE.seal(&format!("{} {cause} {}\n", self.base, self.lineage))
    }

    /// Reads the file; `None` if it is damaged.
    pub fn parse(file: &[u8]) -> Option<Self> {
        let (base, rest) = Self::ENVELOPE.open(file).ok()?.trim_end().split_once(' ')?;
        let (cause, lineage) = rest.split_once(' ')?;
        Some(AofLineage {
            lineage: Lineage::parse(lineage)?,
            base: base.parse().ok()?,
            commanded_by: cause.strip_prefix("command:").and_then(|owner| u64::from_str_radix(owner, 16).ok()),
        })
    }
}
