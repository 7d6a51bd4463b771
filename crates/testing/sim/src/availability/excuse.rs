//! The reasons for which a group may stop although a healthy majority has its data.

/// One reason. A campaign counts the runs that needed it, and the scenario limits their share.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Excuse {
    /// The group has never been complete, and a member is missing.
    Founding,
    /// Writes need a second copy, and the only candidates are in a full sync although one has kept its directory.
    FullSync,
    /// The same, but they are all new, wiped or restored.
    Refill,
    /// Too many of the majority are new, wiped or restored, or have been removed from the list.
    LostVotes,
    /// Its in-sync copies have all restarted. They wait ten seconds for a missing member.
    Comparison,
}

/// A number for each excuse, in the order of [`Excuse::ALL`].
pub type PerExcuse = [usize; Excuse::ALL.len()];

impl Excuse {
    /// In the order of their declaration.
    pub const ALL: [Excuse; 5] =
        [Excuse::Founding, Excuse::FullSync, Excuse::Refill, Excuse::LostVotes, Excuse::Comparison];

    /// Its name in scenarios and in a campaign's output.
    pub fn name(self) -> &'static str {
        match self {
            Excuse::Founding => "founding",
            Excuse::FullSync => "full-sync",
            Excuse::Refill => "refill",
            Excuse::LostVotes => "lost-votes",
            Excuse::Comparison => "comparison",
        }
    }

    /// Whether the outage ends without a missing host or an operator.
    pub fn is_temporary(self) -> bool {
        matches!(self, Excuse::FullSync | Excuse::Refill | Excuse::Comparison)
    }
}
