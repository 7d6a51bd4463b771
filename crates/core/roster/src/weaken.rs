//! Switches off one rule of the protocol on the current thread, so that tests can show that they would notice its absence.
//!
//! The switch exists only with the feature `weaken`, and only tests and the simulator use it.

/// A rule, by what happens without it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rule {
    /// Rule 2: the slowest member is not waited for.
    Commit,
    /// Rule 3: a late member is no longer waited for when its removal is proposed.
    Drop,
    /// Rule 4: a newcomer is not waited for until it is a member.
    Add,
    /// Rule 5: a candidate leads without a decision.
    TakeOver,
    /// Rule 6: a member follows any server.
    Follow,
    /// Rule 7: a copy ID survives every restart.
    Restart,
    /// Rule 8: the read lease never expires.
    Lease,
    /// Rule 9: a restarted copy leads whatever the others have.
    Compare,
    /// Rule 10: any server may acknowledge under a member's copy ID.
    Unique,
    /// Rule 11: a leader replaces lost witnesses without asking the members.
    Reseat,
    /// The read lease that the witnesses give never expires.
    WitnessLease,
    /// Rule 13: a restarted copy waits only three timeouts for the other members.
    Await,
    /// Rule 14: a restarted primary accepts a drop that its file does not record.
    Intent,
    /// Rule 15: what a primary has appended while it waited counts as data after its next restart.
    Inherited,
    /// Rule 16: the only member accepts an AOF of any length.
    Floor,
    /// Rule 17: a primary goes on when a replica's roster shows that it has lost data.
    Premise,
    /// Rule 18: a leader verifies a replica even if it has been replaced.
    Confirm,
    /// Rule 19: copies are ranked by their offsets alone.
    Rank,
    /// Rule 20: a copy resumes although a member has not returned.
    Recover,
    /// Rule 21: a replica acknowledges the record of a shared configuration without fetching it.
    SharedConfig,
    /// Rule 22: in a group, a comparison ends with one member less than a majority.
    Majority,
    /// Rule 23: a rolled-back witness keeps its vote.
    Stamps,
    /// Rule 24: a group is founded by a majority of its members instead of all.
    Found,
    /// Rule 27: a primary that is loading counts as serving.
    Replace,
    /// Rule 28: a log is cut below its fork.
    Cut,
    /// Rule 29: a winner fetches the tail of any longer log.
    Level,
    /// Rule 28: a log is cut for the leader of any reign after its own.
    CutForNewest,
    /// Rule 28: a replica records a fork where it resumed.
    CopyForks,
    /// Rule 7: a copy that has cut a damaged tail counts as intact.
    Doubt,
    /// Rule 22: an empty server counts towards the majority.
    CountEmpty,
    /// Rule 22: so does one that answers for a member and has more data.
    CountSurplus,
    /// Rule 22: a majority ends a comparison at once.
    Patience,
    /// Rule 22: a running copy with more data is ignored at once.
    Yield,
    /// Rule 3: a large group drops members although too few of the others answer.
    Keep,
    /// Rule 10: in a group, a second process replaces the first under its copy ID at once.
    Defer,
    /// Rule 2: a large group commits with two copies.
    Half,
    /// Rule 1: a group's silent member loses its seat.
    Seats,
    /// Rule 1: a group adds a seat although that stops its commits.
    AddSeat,
    /// Rule 27: a replica that is late again returns as soon as the first time.
    Relapse,
    /// Rule 27: a primary that was handed its role hands it on at once.
    Rotate,
    /// Rule 3: a replica's timeout restarts although enough others have the operation.
    SlowLink,
    /// A replica leads before it has applied all that it has stored.
    Apply,
    /// A rewrite labels its base with the stored offset, although less is applied.
    Base,
    /// A primary serves a partial sync from its AOF although a digest does not match.
    Digest,
    /// A primary begins to hash its data one operation after the record of a comparison.
    CompareLate,
    /// The recovery log names a snapshot only after its rename.
    LogNaming,
    /// The recovery log is replayed on any snapshot.
    LogFingerprint,
    /// Keys that have expired are left out of a snapshot before its recovery log is replayed.
    LogExpiry,
    /// The recovery log goes on after a change that it lacks.
    LogEnd,
    /// Sentinel's rule 1: a primary takes writes right after a stall.
    Hold,
    /// Sentinel's rule 2: a replica with a longer log replaces any primary.
    Settle,
    /// Sentinel's rule 3: no silent or loading replica is waited for.
    AwaitReplica,
    /// Sentinel's rule 4: a replica goes on refusing a settled primary.
    EndRefusal,
    /// Sentinel's rule 5: a restored snapshot counts as lost data.
    Restore,
    /// Sentinel's rule 6: a primary does not list the replicas that refuse it.
    Discover,
    /// Sentinel's rule 7: a rebuilt host is foreign.
    Rebuilt,
    /// Sentinel's rule 8: an empty replica is promoted.
    PromoteEmpty,
    /// Only the primaries of a named cluster vote.
    AllVote,
    /// The seats of a named cluster leave a silent zone.
    ZoneSeats,
    /// A primary takes a config epoch without the read lease.
    EpochLease,
    /// A replica stays with a replaced primary that has a slot left.
    Successor,
    /// Slots, rule 1: an entry is announced before it is committed.
    Announce,
    /// Slots, rule 2: only its leader announces an entry, and only once.
    Relay,
    /// Slots, rule 3: a shard gives a slot away although it has keys.
    GiveEmpty,
    /// Slots, rule 3: a target keeps the keys of a cancelled import.
    StaleImport,
    /// Slots, rule 4: a new leader leaves its predecessor's atomic move open.
    Cancel,
    /// Slots, rule 4: a target declines a move although it has keys.
    Decline,
    /// Slots, rule 5: a claim with a greater epoch wins a recorded slot.
    Claims,
    /// Slots, rule 7: a shard records its slots without asking the others.
    Confirmations,
    /// Slots, rule 8: a holder ignores another shard's later entry.
    Overrule,
    /// Slots, rule 9: a shard ignores its own entries that a forced recovery has lost.
    Forced,
}

#[cfg(feature = "weaken")]
impl Rule {
    /// Every rule with its number. Further ways to weaken one add a multiple of 100.
    pub const NUMBERED: [(u8, Rule); 71] = [
        (2, Rule::Commit),
        (3, Rule::Drop),
        (4, Rule::Add),
        (5, Rule::TakeOver),
        (6, Rule::Follow),
        (7, Rule::Restart),
        (8, Rule::Lease),
        (9, Rule::Compare),
        (10, Rule::Unique),
        (11, Rule::Reseat),
        (12, Rule::WitnessLease),
        (13, Rule::Await),
        (14, Rule::Intent),
        (15, Rule::Inherited),
        (16, Rule::Floor),
        (17, Rule::Premise),
        (18, Rule::Confirm),
        (19, Rule::Rank),
        (20, Rule::Recover),
        (21, Rule::SharedConfig),
        (22, Rule::Majority),
        (23, Rule::Stamps),
        (24, Rule::Found),
        (27, Rule::Replace),
        (28, Rule::Cut),
        (29, Rule::Level),
        (40, Rule::Apply),
        (41, Rule::Base),
        (42, Rule::Digest),
        (43, Rule::CompareLate),
        (44, Rule::LogNaming),
        (45, Rule::LogFingerprint),
        (46, Rule::LogExpiry),
        (47, Rule::LogEnd),
        (51, Rule::Hold),
        (52, Rule::Settle),
        (53, Rule::AwaitReplica),
        (54, Rule::EndRefusal),
        (55, Rule::Restore),
        (56, Rule::Discover),
        (57, Rule::Rebuilt),
        (58, Rule::PromoteEmpty),
        (60, Rule::AllVote),
        (61, Rule::ZoneSeats),
        (63, Rule::EpochLease),
        (67, Rule::Successor),
        (71, Rule::Announce),
        (72, Rule::Relay),
        (73, Rule::GiveEmpty),
        (74, Rule::Cancel),
        (75, Rule::Claims),
        (77, Rule::Confirmations),
        (78, Rule::Overrule),
        (79, Rule::Forced),
        (101, Rule::Seats),
        (102, Rule::Half),
        (103, Rule::Keep),
        (107, Rule::Doubt),
        (109, Rule::Yield),
        (110, Rule::Defer),
        (113, Rule::Patience),
        (122, Rule::CountEmpty),
        (127, Rule::Relapse),
        (128, Rule::CutForNewest),
        (173, Rule::StaleImport),
        (174, Rule::Decline),
        (201, Rule::AddSeat),
        (203, Rule::SlowLink),
        (222, Rule::CountSurplus),
        (227, Rule::Rotate),
        (228, Rule::CopyForks),
    ];
}

#[cfg(feature = "weaken")]
thread_local!(static WEAKENED: std::cell::Cell<Option<Rule>> = const { std::cell::Cell::new(None) });

/// Switches a rule off for all machines that run on this thread, or all rules on.
#[cfg(feature = "weaken")]
pub fn set(rule: Option<Rule>) {
    WEAKENED.set(rule);
}

/// Whether a rule is switched off.
#[cfg(feature = "weaken")]
pub fn is_weak(rule: Rule) -> bool {
    WEAKENED.get() == Some(rule)
}

/// No rule can be switched off.
#[cfg(not(feature = "weaken"))]
pub const fn is_weak(_: Rule) -> bool {
    false
}

#[cfg(feature = "weaken")]
thread_local!(static FORBIDS_GUESSES: std::cell::Cell<bool> = const { std::cell::Cell::new(false) });

/// Makes [`crate::guesses`] panic on this thread.
#[cfg(feature = "weaken")]
pub fn forbid_guesses() {
    FORBIDS_GUESSES.set(true);
}

pub(crate) fn note_guess() {
    #[cfg(feature = "weaken")]
    assert!(!FORBIDS_GUESSES.get(), "a server's data were guessed, although all servers report their history");
}
