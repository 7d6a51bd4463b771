//! The wait of all operating tools. It lasts as long as there is progress, so a large data set needs no longer timeout.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::interrupt::Interrupt;

/// The limit on the time without progress, for tools that have no `--within`.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The result of one poll.
pub enum Seen<T> {
    Is(T),
    /// What is still missing.
    NotYet(String),
}

/// What a tool adds to [`until`].
pub trait Waiter {
    /// The pause between two polls. It grows during a long wait.
    const INTERVAL: RangeInclusive<Duration> = Duration::from_millis(25)..=Duration::from_millis(25);

    fn interrupt(&self) -> &Interrupt;

    /// Shows the state after a poll, and returns whether there was progress. `has_changed` compares it with the last one.
    fn report(&mut self, state: &str, has_changed: bool) -> bool;
}

/// Polls until the result is there. It fails on Ctrl-C, with the error of `poll`, and after `limit` without progress.
pub fn until<W: Waiter, T, E: From<Error>>(
    waiter: &mut W,
    what: &str,
    limit: Duration,
    mut poll: impl FnMut(&mut W) -> Result<Seen<T>, E>,
) -> Result<T, E> {
    let (begun, mut progressed, mut last) = (Instant::now(), Instant::now(), String::new());
    loop {
        waiter.interrupt().check()?;
        let state = match poll(waiter)? {
            Seen::Is(found) => return Ok(found),
            Seen::NotYet(state) => state,
        };
        if waiter.report(&state, state != last) {
            progressed = Instant::now();
        } else if progressed.elapsed() > limit {
            return Err(Error::TimedOut { what: what.to_owned(), seconds: limit.as_secs(), state }.into());
        }
        last = state;
        std::thread::sleep((begun.elapsed() / 4).clamp(*W::INTERVAL.start(), *W::INTERVAL.end()));
    }
}
