//! Leaves the runs of ended writers out of the counters in a message.
//!
//! ```text
//!   4  message      in which a counter may have one checksum in place of those runs
//! ```
//!
//! The receiver fills in its own copies before it merges, so it merges exactly the sender's state. If its copies differ,
//! as after a concurrent delete, it refuses the round like one with a missed [patch](crate::patches), and gets all runs.

use keyspace::{Key, Space};
use resp::error::Error;
use resp::error::site::{MALFORMED, PATCH_MISSED};

use crate::crdt::{Cell, Delta, Stamp, Writer};
use crate::ledger::Ledger;
use crate::shadow;

/// No other message begins with it.
pub(crate) const ABRIDGED: u8 = 4;

/// The runs that have settled and whose writers have been silent since. A wrong guess costs a round trip.
#[derive(Default)]
pub(crate) struct Ended {
    pub settled: Stamp,
    pub running: Vec<Writer>,
}

impl Ended {
    pub fn of(ledger: &Ledger) -> Self {
        let settled = ledger.settled().values().flatten().min().unwrap_or_default();
        Ended { settled, running: ledger.vector.heard_since(settled).collect() }
    }

    /// Returns whether it has left out any runs.
    pub fn abridge(&self, cell: &mut Cell) -> bool {
        cell.mark.is_none()
            && cell.counter.abridge(|writer, last| last < self.settled && !self.running.contains(&writer))
    }
}

/// Decodes a message about a key, and fills in the runs that it has left out.
pub(crate) fn parse<'m>(space: &Space<'_>, key: &Key<'_>, message: &'m [u8]) -> Result<Delta<'m>, Error> {
    let Some(message) = message.strip_prefix(&[ABRIDGED]) else { return Delta::parse(message).map_err(|_| MALFORMED) };
    let mut delta = Delta::parse(message).map_err(|_| MALFORMED)?;
    let is_whole = delta.root.string.counter.fill(|| shadow::root_and_base(space, key).0.state.string.counter)
        && (delta.elements.iter_mut())
            .all(|(name, cell)| cell.counter.fill(|| shadow::read::<Cell>(space, key, name).state.counter));
    if is_whole { Ok(delta) } else { Err(PATCH_MISSED) }
}
