//! Where a server's data came from.

/// What a server had when its process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// No keys, or an AOF that began empty and was never replicated.
    #[default]
    Empty,
    /// Keys from a file. Had they been replicated, and were the file intact, it would have named the history.
    Loaded,
    /// Keys that an earlier full sync has left on a replica without persistence. They may have been deleted long ago, so
    /// they count as none.
    Leftover,
    /// Keys from an AOF that does not record a replication ID.
    Untracked,
    /// Keys from a replica's AOF that goes on past its recorded position, as after a power failure. The replica has a new
    /// replication ID, but its offset still counts bytes of the former one.
    Unverified,
}

impl Origin {
    /// The value of `master_repl_origin` in INFO.
    pub fn name(self) -> &'static str {
        match self {
            Origin::Empty => "empty",
            Origin::Loaded => "loaded",
            Origin::Leftover => "leftover",
            Origin::Untracked => "untracked",
            Origin::Unverified => "unverified",
        }
    }
}
