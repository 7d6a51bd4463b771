//! What one session must send of one slot.
//!
//! ```text
//!            ┌──────── the receiver has all up to a recent heartbeat ────────┐
//!            │                                                               ▼
//!   Off ─────┴─► Owed ─► Walking ─► Walked ── heartbeat accepted ──────► Current
//!                 ▲                                                          │
//!                 └───── one side is stale, or has reset the slot ───────────┘
//! ```
//!
//! In every phase but `Off`, changes from `base` on are sent from the change list.

use crate::crdt::{Stamp, Writer};

use crate::Role;
use crate::message::{Claim, Standing};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Phase {
    /// We do not hold the slot, or the receiver does not own it.
    #[default]
    Off,
    /// All of its cells must be sent.
    Owed,
    Walking,
    /// The receiver has acknowledged all of them.
    Walked,
    Current,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Flow {
    pub phase: Phase,
    /// The receiver has the changes before this, or gets them by the walk.
    pub base: Stamp,
    /// `base` at the last heartbeat, or at the start of the walk. No change has been left out since.
    pub since: Stamp,
    /// The receiver's `settled` before the walk.
    pub exchanged: Stamp,
    /// Set while we are stale: the receiver cancels the entries before it that it does not know.
    pub horizon: Option<Stamp>,
}

impl Flow {
    /// After `SITE HELLO`.
    pub fn begin(mine: Standing, theirs: Standing, writer: Writer, now: Stamp) -> Flow {
        // A heartbeat of another writer came from another copy of our data, and says nothing about this one.
        let is_ours = [writer, mine.pushed.writer].contains(&theirs.heard.writer);
        let base = if is_ours { theirs.heard.born.min(mine.pushed.born) } else { Stamp::NEVER };
        let is_asked_for = mine.must_send || theirs.must_receive;
        if !is_shared(mine, theirs) {
            Flow::default()
        } else if is_asked_for || base == Stamp::NEVER || base < mine.settled || mine.met() < theirs.settled {
            Flow::owed(mine, theirs, now)
        } else {
            Flow::current(base, base)
        }
    }

    fn current(base: Stamp, since: Stamp) -> Flow {
        Flow { phase: Phase::Current, base, since, ..Flow::default() }
    }

    /// Keeps what the same receiver has acknowledged on an earlier connection.
    pub fn resume(self, earlier: Flow, mine: Standing) -> Flow {
        match (self.phase, earlier.phase) {
            _ if earlier.has_gap(mine) => self,
            (Phase::Current, Phase::Current) => Flow { base: self.base.max(earlier.base), ..self },
            (Phase::Owed, Phase::Walking | Phase::Walked) => Flow { horizon: self.horizon, ..earlier },
            _ => self,
        }
    }

    /// The receiver has acknowledged the changes before `stamp` that were still listed.
    pub fn advance(self, stamp: Stamp, settled: Option<Stamp>) -> Flow {
        let is_whole = self.phase != Phase::Off && settled.is_some_and(|settled| settled <= self.base);
        if is_whole { Flow { base: self.base.max(stamp), ..self } } else { self }
    }

    fn owed(mine: Standing, theirs: Standing, now: Stamp) -> Flow {
        // A receiver that has settled without us, or without another peer, does not know entries that were never deleted.
        let horizon = (mine.met() < theirs.settled).then(|| mine.horizon.min(theirs.settled).min(theirs.received));
        Flow { phase: Phase::Owed, base: now, since: now, exchanged: theirs.settled, horizon }
    }

    /// Whether the change list is all that is left to send.
    pub fn is_caught_up(self) -> bool {
        !matches!(self.phase, Phase::Owed | Phase::Walking)
    }

    /// Whether changes may be missing although the list was read to its end. They can have settled unread if the backlog has
    /// overflowed, or if the peer has two primaries.
    pub fn has_gap(self, mine: Standing) -> bool {
        mine.is_reset || self.base < mine.settled
    }

    /// What a heartbeat says, when the receiver has acknowledged the change list.
    pub fn claim(self, mine: Standing) -> Option<Claim> {
        let is_complete = matches!(self.phase, Phase::Walked | Phase::Current) && !self.has_gap(mine);
        let claim =
            Claim { is_fresh: self.phase == Phase::Walked, settled: mine.settled.min(self.since), met: mine.met() };
        (is_complete && mine.role == Role::Stable).then_some(claim)
    }

    /// After the reply to the heartbeat with stamp `beat`. Also returns, if its claim stands, [`Flow::exchanged`] after a full
    /// exchange and [`Stamp::NEVER`] otherwise.
    pub fn after_beat(
        self,
        claim: Option<Claim>,
        beat: Stamp,
        (mine, theirs): (Standing, Standing),
        now: Stamp,
    ) -> (Flow, Option<Stamp>) {
        if !is_shared(mine, theirs) {
            return (Flow::default(), None);
        }
        if self.phase == Phase::Off || theirs.is_reset || self.has_gap(mine) {
            return (Flow::owed(mine, theirs, now), None);
        }
        let current = Flow::current(beat.max(self.base), beat.max(self.since));
        match claim.filter(|_| theirs.role == Role::Stable && self.is_caught_up()) {
            None => (self, None),
            Some(Claim { is_fresh: true, .. }) => (current, Some(self.exchanged)),
            Some(_) if mine.pushed.born < theirs.settled => {
                (Flow { base: current.base, since: current.since, ..Flow::owed(mine, theirs, now) }, None)
            }
            Some(_) => (current, Some(Stamp::NEVER)),
        }
    }
}

fn is_shared(mine: Standing, theirs: Standing) -> bool {
    mine.role.holds() && theirs.role.owns()
}

#[cfg(test)]
mod tests {
    use crate::crdt::Dot;

    use super::*;

    const ME: Writer = Writer(1);

    fn standing(met: u64, settled: u64, writer: u32) -> Standing {
        let dot = Dot { born: Stamp(met), writer: Writer(writer) };
        Standing {
            role: Role::Stable,
            settled: Stamp(settled),
            heard: dot,
            pushed: dot,
            horizon: dot.born,
            received: dot.born,
            ..Standing::default()
        }
    }

    #[test]
    fn only_a_stale_node_or_another_history_needs_a_full_exchange() {
        let begin = |mine, theirs| {
            let Flow { phase, horizon, .. } = Flow::begin(mine, theirs, ME, Stamp(500));
            (phase, horizon)
        };
        assert_eq!(begin(standing(100, 90, 1), standing(99, 89, 1)), (Phase::Current, None), "after an outage");
        assert_eq!(begin(standing(100, 90, 7), standing(99, 89, 7)), (Phase::Current, None), "after a restart");
        assert_eq!(begin(standing(100, 90, 1), standing(0, 0, 0)), (Phase::Owed, None), "a new peer");
        assert_eq!(begin(standing(100, 90, 1), standing(50, 40, 1)), (Phase::Owed, None), "a restored peer");
        assert_eq!(begin(standing(50, 40, 7), standing(100, 90, 7)), (Phase::Owed, Some(Stamp(50))), "we are restored");
        assert_eq!(
            begin(standing(100, 90, 1), standing(0, 400, 0)),
            (Phase::Owed, Some(Stamp::NEVER)),
            "a replaced peer that has run alone"
        );
        assert_eq!(begin(standing(100, 90, 1), standing(100, 90, 8)), (Phase::Owed, None), "it has heard our twin");
    }
}
