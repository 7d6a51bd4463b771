//! Who of the newcomers shakes hands next, and who has to go.
//!
//! ```text
//!   silent ── first byte ──► called ── its turn ──► talks ── `PATIENCE` ──► has to go
//!   └───────── of too many, who has not got on for longest has to go ─┘
//! ```
//!
//! Silence has no time limit: some libraries begin the handshake with their first command, however much later that is. And when
//! ten thousand clients come back at once, they wait for their turn instead of pushing each other out.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long a handshake may take. One program that opens thousands of connections is slow to come back to the first.
const PATIENCE: Duration = Duration::from_secs(60);

/// Since when a newcomer is in its stage, and its number.
pub(super) type Ticket = (Instant, usize);

#[derive(Default)]
pub(super) struct Lobby {
    silent: BTreeSet<Ticket>,
    called: BTreeSet<Ticket>,
    talks: BTreeSet<Ticket>,
}

impl Lobby {
    pub(super) fn enter(&mut self, ticket: Ticket) {
        self.silent.insert(ticket);
    }

    pub(super) fn call(&mut self, ticket: Ticket) {
        self.silent.remove(&ticket);
        self.called.insert(ticket);
    }

    pub(super) fn leave(&mut self, ticket: Ticket) {
        for stage in [&mut self.silent, &mut self.called, &mut self.talks] {
            stage.remove(&ticket);
        }
    }

    /// Whether somebody's handshake can begin.
    pub(super) fn has_next(&self) -> bool {
        !self.called.is_empty()
    }

    /// Whose handshake begins now: his new ticket.
    pub(super) fn next(&mut self, now: Instant) -> Option<Ticket> {
        let (_, number) = self.called.pop_first()?;
        self.talks.insert((now, number));
        Some((now, number))
    }

    /// Who has to go if only so many may be here.
    pub(super) fn surplus(&self, room: usize) -> Option<usize> {
        let stages = [&self.silent, &self.called, &self.talks];
        let (_, number) = stages.into_iter().filter_map(BTreeSet::first).min()?;
        (stages.into_iter().map(BTreeSet::len).sum::<usize>() > room).then_some(*number)
    }

    /// The next to run out of time, and when.
    pub(super) fn deadline(&self) -> Option<Ticket> {
        self.talks.first().map(|&(since, number)| (since + PATIENCE, number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_runs_from_the_first_word() {
        let (mut lobby, start) = (Lobby::default(), Instant::now());
        let later = start + Duration::from_secs(3600);
        lobby.enter((start, 7));
        assert_eq!((lobby.deadline(), lobby.next(later)), (None, None));
        lobby.call((start, 7));
        assert_eq!(lobby.next(later), Some((later, 7)));
        assert_eq!(lobby.deadline(), Some((later + PATIENCE, 7)));
        lobby.leave((later, 7));
        assert_eq!(lobby.deadline(), None);
    }

    #[test]
    fn of_too_many_the_one_that_has_stood_still_for_longest_goes() {
        let (mut lobby, start) = (Lobby::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        lobby.call((at(0), 0));
        lobby.enter((at(1), 1));
        assert_eq!(lobby.next(at(2)), Some((at(2), 0)));
        lobby.enter((at(3), 2));
        assert_eq!((lobby.surplus(3), lobby.surplus(2)), (None, Some(1)));
        lobby.leave((at(1), 1));
        assert_eq!(lobby.surplus(1), Some(0));
    }
}
