//! The states that a Rubellite server reports in `INFO`, and their reasons. `docs/reference/info.md` explains the values.
//!
//! A value of a later release is `Unknown`. The test `states` of the crate `group` parses every value that this release writes.

use crate::Fields;

macro_rules! words {
    ($(#[$doc:meta])* $name:ident $(or $other:ident($inner:ident))? { $($variant:ident = $word:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($variant,)+
            $($other($inner),)?
            Unknown,
        }

        impl $name {
            fn parse(word: &str) -> $name {
                match word {
                    $($word => $name::$variant,)+
                    $(_ if $inner::parse(word) != $inner::Unknown => $name::$other($inner::parse(word)),)?
                    _ => $name::Unknown,
                }
            }
        }
    };
}

words! {
    /// `durability_state`.
    DurabilityState {
        Off = "off", Leading = "leading", Stalled = "stalled", TakingOver = "taking-over", Following = "following",
        Outside = "outside",
    }
}

words! {
    /// `durability_reason`.
    DurabilityReason {
        TooFewWitnesses = "too-few-witnesses", NoMajority = "no-witness-majority", TooFewCopies = "too-few-copies",
        NotMember = "not-a-member", Replaced = "replaced", NoWitnesses = "no-witnesses", OtherGroup = "other-group",
        HandedOver = "handed-over", NoLeader = "no-leader", AwaitingMembers = "awaiting-members", Behind = "behind",
    }
}

words! {
    /// `group_state`.
    GroupState {
        Waiting = "waiting", Founding = "founding", Joining = "joining", Member = "member", Leaving = "leaving",
        Removed = "removed", Dissolving = "dissolving", Unlisted = "unlisted",
    }
}

words! {
    /// `group_reason`.
    GroupReason {
        BadConfig = "bad-config", CopiedDirectory = "copied-directory", ListedTwice = "listed-twice",
        NotListed = "not-listed", OtherData = "other-data", SeveralWithData = "several-with-data",
        OldRelease = "old-release", LoginRefused = "login-refused", ListsDiffer = "lists-differ", Damaged = "damaged",
        Unreachable = "unreachable", Loading = "loading", NoSentinel = "no-sentinel", NoPrimary = "no-primary",
        NoGroupPort = "no-group-port", Impaired = "impaired",
    }
}

words! {
    /// `serving_state`.
    ServingState { Open = "open", Hold = "hold", Refuse = "refuse" }
}

words! {
    /// `serving_reason`.
    ServingReason or Durability(DurabilityReason) {
        Loading = "loading", SiteRefilling = "site-refilling", GroupWaiting = "group-waiting",
        RestartGuard = "restart-guard", AwaitingSentinels = "awaiting-sentinels", StaleData = "stale-data",
        DiskStalled = "disk-stalled", ClusterRecovering = "cluster-recovering", ClusterDown = "cluster-down",
        LeaseExpired = "lease-expired", AwaitingWitnesses = "awaiting-witnesses", Isolated = "isolated",
    }
}

/// Each is `None` if the server lacks the field. So is a reason of `none`.
impl Fields {
    pub fn durability_state(&self) -> Option<DurabilityState> {
        self.get("durability_state").map(DurabilityState::parse)
    }

    pub fn durability_reason(&self) -> Option<DurabilityReason> {
        self.reason("durability_reason").map(DurabilityReason::parse)
    }

    pub fn group_state(&self) -> Option<GroupState> {
        self.get("group_state").map(GroupState::parse)
    }

    pub fn group_reason(&self) -> Option<GroupReason> {
        self.reason("group_reason").map(GroupReason::parse)
    }

    pub fn serving_state(&self) -> Option<ServingState> {
        self.get("serving_state").map(ServingState::parse)
    }

    pub fn serving_reason(&self) -> Option<ServingReason> {
        self.reason("serving_reason").map(ServingReason::parse)
    }

    /// Whether this is the primary of `durability replicated`, and commits writes.
    pub fn is_leading(&self) -> bool {
        self.durability_state() == Some(DurabilityState::Leading)
    }

    fn reason(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|word| *word != "none")
    }
}
