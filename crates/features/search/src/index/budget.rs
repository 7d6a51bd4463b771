//! Lets the caller interrupt a long query without the query reading a clock.

use std::cell::Cell;

/// Units of work between two polls. A unit is about 10 ns.
const POLL_INTERVAL: usize = 8192;

/// The caller asked the query to stop.
#[derive(Debug, PartialEq, Eq)]
pub struct Stopped;

pub struct Budget<'a> {
    spent: Cell<usize>,
    should_stop: &'a dyn Fn() -> bool,
}

impl<'a> Budget<'a> {
    pub fn new(should_stop: &'a dyn Fn() -> bool) -> Self {
        Budget { spent: Cell::new(0), should_stop }
    }

    pub fn unlimited() -> Self {
        Budget::new(&|| false)
    }

    #[inline]
    pub fn spend(&self, units: usize) -> Result<(), Stopped> {
        self.spent.set(self.spent.get().saturating_add(units));
        if self.spent.get() < POLL_INTERVAL {
            return Ok(());
        }
        self.spent.set(0);
        if (self.should_stop)() { Err(Stopped) } else { Ok(()) }
    }
}
