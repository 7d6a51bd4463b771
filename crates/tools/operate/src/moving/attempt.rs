//! What the steps of a move share: the two deployments, the screen, and waiting until both are stable.

use std::ops::RangeInclusive;
use std::time::Duration;

use inspect::text::listed;

use super::copy::Copier;
use super::definitions::{self, Functions};
use super::hold::Nodes;
use super::options::Options;
use super::topology::Locator;
use crate::error::{Error, Result};
use crate::interrupt::Interrupt;
use crate::screen::Screen;
use crate::wait::{self, Seen, Waiter};

#[derive(Default)]
pub struct Console {
    pub screen: Screen,
    pub interrupt: Interrupt,
}

impl Waiter for Console {
    const INTERVAL: RangeInclusive<Duration> = Duration::from_millis(50)..=Duration::from_millis(500);

    fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    fn report(&mut self, state: &str, has_changed: bool) -> bool {
        self.screen.progress(state);
        has_changed
    }
}

impl Console {
    /// Shows how far a step is, and fails after Ctrl-C.
    pub fn progress(&mut self, state: &str) -> Result<()> {
        self.screen.progress(state);
        self.interrupt.check()
    }

    /// Repeats `step` while it fails for a reason that may pass, such as a failover.
    pub fn until_stable<T>(&mut self, mut step: impl FnMut() -> Result<T>) -> Result<T> {
        wait::until(self, "waiting for the servers", wait::TIMEOUT, |_| match step() {
            Err(error) if error.may_pass() => Ok(Seen::NotYet(error.to_string())),
            result => result.map(Seen::Is),
        })
    }
}

/// What outlasts an attempt.
pub struct Move<'a> {
    pub options: &'a Options,
    pub source: Locator,
    pub target: Locator,
    pub console: Console,
    pub functions: Functions,
    pub is_checked: bool,
    pub has_stopped_writers: bool,
    /// The source may be fenced, although the target may be closed.
    pub is_stuck: bool,
}

impl Move<'_> {
    /// Lets the source take writes again, whichever of its nodes is the primary by now. Ctrl-C does not interrupt that.
    pub fn release_source(&mut self) -> Result<()> {
        let source = &mut self.source;
        Console::default().until_stable(|| {
            let topology = source.find()?;
            let mut nodes = Nodes::open(&source.access, &topology)?;
            // A Sentinel's failover writes the fence to the configuration files.
            nodes.release().map(|has_changed| has_changed && !topology.replicas.is_empty() && nodes.save())
        })?;
        self.is_stuck = false;
        Ok(())
    }

    /// Copies the functions and indexes, which tracking does not report. It then fails if either side has other primaries than the copy has used.
    pub fn confirm(&mut self, copier: &mut Copier) -> Result<()> {
        definitions::copy_indexes(&mut copier.source.side, copier.target.side()?)?;
        self.functions.copy(&mut copier.source.side, copier.target.side()?)?;
        for (name, locator, side) in
            [("source", &mut self.source, &mut copier.source.side), ("target", &mut self.target, copier.target.side()?)]
        {
            if !locator.find()?.is_same(&side.topology) {
                return Err(Error::Changing(format!("the {name} has failed over, or has moved slots")));
            }
        }
        Ok(())
    }

    /// Recopies until that no longer shortens the pause. Returns the pause to expect, unless it is above the limit.
    /// `pass` is how long reading all keys has taken.
    pub fn catch_up(&mut self, copier: &mut Copier, pass: Duration) -> Result<Duration> {
        /// Rounds without a gain, after which the limit counts as out of reach.
        const TRIES: u32 = 3;
        /// About those of the pause, the fence, the round behind it and the opening.
        const ROUND_TRIPS: u32 = 20;
        let limit = self.options.max_pause;
        self.console.screen.switch("copying the changes");
        let ping = timed(|| copier.source.side.links().try_for_each(|link| link.try_ask(&["PING"]).map(drop)))?;
        let overhead = timed(|| self.confirm(copier))? + ping * ROUND_TRIPS;
        let (mut best, mut tries) = (Duration::MAX, 0);
        loop {
            let round = match copier.is_tracking() || pass > limit {
                true => timed(|| copier.round(false, &mut |state| self.console.progress(state)))?,
                false => pass,
            };
            let (large, names) = copier.postponed();
            let pause = round + large + overhead;
            // Halving a round is worth another, and any gain is while the limit is not met.
            let gains = |percent: u32| round < best / 100 * percent && copier.is_tracking();
            tries += u32::from(!gains(95));
            if pause <= limit && !gains(50) {
                return Ok(pause);
            } else if pause > limit && (tries >= TRIES || !copier.is_tracking()) {
                let cause = match copier.is_tracking() {
                    true if large > round => format!("These keys are large and keep changing: {}", listed(&names)),
                    true => "Most of it is for the keys that change, and for checking the streams".to_owned(),
                    false => "Without tracking, it reads every key".to_owned(),
                };
                return Err(self.too_long(&format!("a cut-over would hold writes for {}", seconds(pause)), &cause));
            }
            best = best.min(round);
            self.console.progress(&format!("a cut-over would hold writes for {}", seconds(pause)))?;
        }
    }

    pub fn too_long(&self, what: &str, cause: &str) -> Error {
        let limit = self.options.max_pause.as_secs_f64();
        Error::Check(format!(
            "{what}, and --max-pause is {limit}. {cause}\nRaise that limit, or try again under less load."
        ))
    }
}

pub fn timed(step: impl FnOnce() -> Result<()>) -> Result<Duration> {
    let start = std::time::Instant::now();
    step().map(|()| start.elapsed())
}

pub fn seconds(time: Duration) -> String {
    format!("{:.*} s", if time.as_millis() < 950 { 2 } else { 1 }, time.as_secs_f64())
}
