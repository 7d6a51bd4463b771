//! The tools parse every state and reason that a server writes in `INFO`.

use authority::Verdict;
use discovery::{DurabilityReason, DurabilityState, Fields, GroupReason, GroupState, ServingReason, ServingState};
use roster::Standing;

/// All values of an enum, of which `$argument` fills the fields. It stops compiling when a variant is missing.
macro_rules! all {
    ($kind:path: $($variant:ident $(($argument:expr))?),+) => {{
        use $kind as Kind;
        let _ = |value: Kind| match value {
            $(Kind::$variant { .. } => (),)+
        };
        vec![$(Kind::$variant $(($argument))?),+]
    }};
}

/// Each word must have a known value of its own.
#[track_caller]
fn check<T: PartialEq>(
    field: &str,
    words: impl IntoIterator<Item = &'static str>,
    read: fn(&Fields) -> Option<T>,
    unknown: T,
) {
    let parse = |word: &str| read(&Fields::of_lines(&format!("{field}:{word}")));
    let mut seen = vec![None, parse("of-a-later-release")];
    assert!(seen[1] == Some(unknown) && read(&Fields::default()).is_none());
    for word in std::collections::BTreeSet::from_iter(words) {
        assert!(!seen.contains(&parse(word)), "{field}:{word}");
        seen.push(parse(word));
    }
}

#[test]
fn every_value_that_a_server_writes_is_parsed() {
    let reasons = all!(roster::Reason: TooFewWitnesses, NoMajority, TooFewCopies, NotMember, Replaced, NoWitnesses,
        OtherGroup, HandedOver, NoLeader, AwaitingMembers, Behind);
    check(
        "durability_reason",
        reasons.iter().map(|it| it.name()),
        Fields::durability_reason,
        DurabilityReason::Unknown,
    );
    let states = all!(Standing: Off, Leading, Stalled(reasons[0]), TakingOver, Following, Outside(reasons[0]));
    check("durability_state", states.iter().map(|it| it.name()), Fields::durability_state, DurabilityState::Unknown);

    let mut serving = all!(authority::Reason: Loading, RestartGuard, AwaitingSentinels, StaleData, DiskStalled,
        ClusterRecovering, ClusterDown, LeaseExpired, AwaitingWitnesses, CannotCommit(reasons[0]), CannotLead(reasons[0]),
        SiteRefilling, GroupWaiting, Isolated);
    serving.extend(reasons.into_iter().map(authority::Reason::CannotLead));
    check("serving_reason", serving.iter().map(|it| it.name()), Fields::serving_reason, ServingReason::Unknown);
    let states = all!(Verdict: Open, Hold(serving[0]), Refuse(serving[0]));
    check("serving_state", states.iter().map(|it| it.name()), Fields::serving_state, ServingState::Unknown);

    let states = all!(group::State: Waiting, Founding, Joining, Member, Leaving, Removed, Dissolving, Unlisted);
    check("group_state", states.iter().map(|it| it.name()), Fields::group_state, GroupState::Unknown);
    let reasons = all!(group::Reason: BadConfig, CopiedDirectory, ListedTwice, NotListed, OtherData, SeveralWithData,
        OldRelease, LoginRefused, ListsDiffer, Damaged, Unreachable, Loading, NoSentinel, NoPrimary, NoGroupPort, Impaired);
    check("group_reason", reasons.iter().map(|it| it.name()), Fields::group_reason, GroupReason::Unknown);
    assert_eq!(Fields::of_lines("group_reason:none").group_reason(), None);
}
