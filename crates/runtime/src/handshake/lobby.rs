//! Who of the newcomers shakes hands next, and who has to go.
//!
//! ```text
//!   silent ── first byte ──► called ── fewer than `MOST` talk ──► talks ── `PATIENCE` ──► has to go
//!   └─── a socket each; of too many, the oldest has to go ───┘    └ a session each
//! ```
//!
//! Silence has no time limit: some libraries begin the handshake with their first command, however much later that is. And when
//! ten thousand clients come back at once, they wait for their turn instead of pushing each other out.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long a handshake may take, and how long while others wait for its place.
const PATIENCE: Duration = Duration::from_secs(10);
const PATIENCE_IN_A_CROWD: Duration = Duration::from_secs(4);
/// How many are under way at a time.
const MOST: usize = 1000;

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
        !self.called.is_empty() && self.talks.len() < MOST
    }

    /// Whose handshake begins now: his new ticket.
    pub(super) fn next(&mut self, now: Instant) -> Option<Ticket> {
        let (_, number) = self.has_next().then(|| self.called.pop_first())??;
        self.talks.insert((now, number));
        Some((now, number))
    }

    /// Who has to go if only so many may wait.
    pub(super) fn surplus(&self, room: usize) -> Option<usize> {
        let (_, number) = self.silent.first().or(self.called.first())?;
        (self.silent.len() + self.called.len() > room).then_some(*number)
    }

    /// The next to run out of time, and when.
    pub(super) fn deadline(&self) -> Option<Ticket> {
        let is_crowded = !self.called.is_empty() && self.talks.len() >= MOST;
        let patience = if is_crowded { PATIENCE_IN_A_CROWD } else { PATIENCE };
        self.talks.first().map(|&(since, number)| (since + patience, number))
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
    fn a_crowd_takes_turns_and_the_silent_give_way() {
        let (mut lobby, now) = (Lobby::default(), Instant::now());
        (0..MOST + 3).for_each(|number| lobby.enter((now, number)));
        (0..MOST + 2).for_each(|number| lobby.call((now, number)));
        assert_eq!(std::iter::from_fn(|| lobby.next(now)).count(), MOST);
        assert_eq!((lobby.surplus(3), lobby.surplus(2)), (None, Some(MOST + 2)));
        assert_eq!(lobby.deadline(), Some((now + PATIENCE_IN_A_CROWD, 0)));
        lobby.leave((now, 5));
        assert_eq!((lobby.next(now), lobby.next(now)), (Some((now, MOST)), None));
    }
}
