//! Features of Redis and Valkey whose data are recognised and refused.

/// Such a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Valkey 9.2.
    PathHashes,
    /// Redis 8.12.
    BlessedKeys,
}

impl Feature {
    /// The feature that a write command belongs to.
    pub fn of_command(name: &[u8]) -> Option<Self> {
        match &name.to_ascii_lowercase()[..] {
            b"phset" | b"phmset" | b"phdel" | b"phpathdel" => Some(Self::PathHashes),
            b"bless" => Some(Self::BlessedKeys),
            _ => None,
        }
    }

    /// Its name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::PathHashes => "path hashes",
            Self::BlessedKeys => "blessed keys",
        }
    }

    /// How to remove its data from one database of the server that has them.
    pub fn removal(self) -> &'static str {
        match self {
            Self::PathHashes => "list them with SCAN 0 TYPE pathhash, and convert or delete them",
            Self::BlessedKeys => "list them with BLESS SCAN 0 NO-EVICT, and run BLESS CLEAR <key> NO-EVICT for each",
        }
    }
}
