//! Checks of the numbered invariants in `docs/internals/sentinel.md`, for builds with debug assertions.
//!
//! Each runs where the state changes, and derives its answer independently of the code that has decided. No input can make one fail.

use crate::failover::{Mode, State};
use crate::instance::{GroupId, InstanceId};
use crate::link::Asked;
use crate::machine::Sentinel;

impl Sentinel {
    /// A failover enters `state`.
    pub(crate) fn check_transition(&self, id: GroupId, state: State) {
        let (group, failover) = (self.group(id), &self.group(id).failover);
        let may_repeat = matches!(state, State::SelectReplica | State::SendOrder);
        assert!(state > failover.state || may_repeat, "{:?} to {state:?}", failover.state);
        // An operator's failover starts in TILT too, and a reply to an earlier order can send one back to its selection.
        let is_acting = match failover.state {
            State::None => failover.mode == Mode::Elected,
            before => before <= State::SelectReplica,
        };
        assert!(self.tilt.since.is_none() || !is_acting, "invariant 5: {state:?} in TILT");
        assert!(failover.epoch >= group.config_epoch, "invariant 2: a failover in an epoch before the configuration's");
        match (failover.state, state) {
            (State::None, _) if failover.mode == Mode::Elected => {
                let has_reason = self.primary_of(id).is_overdue || self.crash(group.primary).is_some();
                assert!(has_reason, "invariant 10: an early election without a crash");
            }
            (State::WaitStart, State::SelectReplica) if failover.mode != Mode::Forced => {
                let is_for_us = |vote: &Option<Vec<u8>>, epoch| {
                    epoch == failover.epoch && vote.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&self.myid))
                };
                let others = group.sentinels.values().map(|id| self.instance(*id));
                let own = is_for_us(&group.leader, group.leader_epoch) && self.vote_is_durable(id);
                let votes = usize::from(own) + others.filter(|it| is_for_us(&it.vote, it.vote_epoch)).count();
                let has_won = 2 * votes > group.sentinels.len() + 1 && votes >= group.quorum as usize;
                assert!(has_won, "invariant 1: elected with {votes} votes");
            }
            (State::SelectReplica, State::SendOrder) => {
                let chosen = self.instance(failover.promoted.expect("a replica is selected"));
                assert!(chosen.info_refresh >= Some(failover.state_since), "invariant 3: selected by an old INFO");
                assert!(failover.requirement.is_met_by(chosen), "invariant 10: the replica lacks reported writes");
            }
            (_, State::ReconfReplicas) => {
                assert_eq!(group.config_epoch, failover.epoch, "invariant 2: a promotion without its epoch");
            }
            _ => {}
        }
    }

    /// A command is sent.
    pub(crate) fn check_command(&self, id: InstanceId, args: &[Vec<u8>], what: Asked) {
        if self.instance(id).is_sentinel() {
            let is_identified = self.link(id).commands.is_ready();
            assert!(is_identified || !matches!(what, Asked::IsDown(_)), "invariant 4: a vote request before MYID");
        } else {
            // `SENTINEL SET` can give any command this name.
            let is_replicaof = args[0] == b"SLAVEOF" && self.group_of(id).renamed.is_empty();
            let needs_identity = is_replicaof || matches!(what, Asked::Hello | Asked::HandOver);
            assert!(self.is_identified(id) || !needs_identity, "invariant 4: {what:?} to an unidentified server");
        }
    }
}
