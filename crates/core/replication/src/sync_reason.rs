//! Why a replica takes a full sync instead of continuing its log.

use journal::{History, Relation, ReplOffset};

/// The reason for one full sync, as the replica sees it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FullSyncReason {
    /// The replica has no data.
    Empty,
    /// Its data may differ from its log, as after a restart without proof or a failed command.
    Unverified,
    /// The primary has sent no history: it is Redis or Valkey.
    OtherRelease,
    /// The histories share no ID, or their fork is not known exactly.
    UnknownHistory,
    /// The primary cannot send the part of the log that the replica lacks, or that part is much larger than the dataset.
    Backlog,
    /// The replica has a tail that the primary lacks, and may not cut it.
    Diverged,
    /// That tail begins before its AOF does, or it has no usable AOF.
    BelowBase,
    /// That tail may hold committed writes.
    BelowCommit,
    /// That tail moves cluster slots.
    Slots,
}

impl FullSyncReason {
    /// Why a primary with this history and end has not continued an intact log.
    pub fn of(own: &History, end: ReplOffset, primary: Option<&History>, primary_end: ReplOffset) -> Self {
        match primary.map(|primary| own.compare(end, primary, primary_end)) {
            None => Self::OtherRelease,
            Some(Relation::Unknown) => Self::UnknownHistory,
            Some(Relation::Same | Relation::Behind) => Self::Backlog,
            Some(Relation::Ahead | Relation::Diverged(_)) => Self::Diverged,
        }
    }

    /// Its name in `INFO` and the log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Unverified => "unverified",
            Self::OtherRelease => "other-release",
            Self::UnknownHistory => "unknown-history",
            Self::Backlog => "backlog",
            Self::Diverged => "diverged",
            Self::BelowBase => "below-base",
            Self::BelowCommit => "below-commit",
            Self::Slots => "slots",
        }
    }

    /// The line to log.
    pub fn log_line(self) -> String {
        let why = match self {
            Self::Empty => "this replica has no data",
            Self::Unverified => "this replica's data may differ from its replication stream",
            Self::OtherRelease => "the primary has refused a partial sync, and does not send its history",
            Self::UnknownHistory => "this replica's data cannot be placed in the primary's history",
            Self::Backlog => "the primary cannot send the writes that this replica lacks, or they exceed its data",
            Self::Diverged => "this replica has a part of the stream that the primary lacks",
            Self::BelowBase => "this replica has writes that the primary lacks, and no AOF from before them",
            Self::BelowCommit => "this replica has writes that the primary lacks, and they may have been committed",
            Self::Slots => "this replica has writes that the primary lacks, and slots were being moved",
        };
        format!("Reason for the full sync ({}): {why}", self.name())
    }
}
