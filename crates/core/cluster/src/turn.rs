//! One call of the machine: its time, where its actions go, and what is put off to its end.
//!
//! Within one event the same thing may become necessary many times (a vote changes an epoch, a claim moves a thousand
//! slots). What is expensive or must come in a certain order is therefore only noted, and done once at the end: first the
//! state, then a failover, then the file, then the picture, then the broadcast.

use newtypes::{LogLevel, UnixMillis};

use crate::action::{Due, Outbox};

/// The machine's timers count from this long before the monotonic clock's 0, so that a time of 0 can mean "never".
pub(crate) const ORIGIN_MS: i64 = 1 << 40;

/// A reading of both clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    /// Milliseconds of a clock that never steps. All timers run on it.
    pub monotonic: i64,
    /// Used only for the times that gossip, `nodes.conf` and the replies of commands carry.
    pub unix: UnixMillis,
}

impl Now {
    /// The reading where the wall clock never steps, and so can serve as both.
    pub fn at(unix_ms: i64) -> Now {
        Now { monotonic: unix_ms, unix: UnixMillis(unix_ms) }
    }

    pub(crate) fn timer(self) -> i64 {
        self.monotonic + ORIGIN_MS
    }
}

/// Converts between the times of timers and Unix times, by the last reading. A time of 0 stays 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WallClock {
    offset: i64,
}

impl WallClock {
    pub fn of(now: Now) -> WallClock {
        WallClock { offset: now.unix.0 - now.timer() }
    }

    /// Takes a new reading. The two clocks do not turn their milliseconds together, which must not make shown times flicker.
    pub fn follow(&mut self, now: Now) {
        if (WallClock::of(now).offset - self.offset).abs() > 1 {
            *self = WallClock::of(now);
        }
    }

    pub fn unix(self, timer: i64) -> UnixMillis {
        UnixMillis(if timer == 0 { 0 } else { (timer + self.offset).max(1) })
    }

    pub fn timer(self, unix: UnixMillis) -> i64 {
        if unix.0 == 0 { 0 } else { unix.0 - self.offset }
    }
}

/// The time and the outbox of one call.
pub(crate) struct Turn<'a> {
    /// Monotonic milliseconds since [`ORIGIN_MS`] before the clock's 0.
    pub now: i64,
    pub out: &'a mut Outbox,
    pub verbosity: LogLevel,
}

impl Turn<'_> {
    /// A line for the log; composed only when somebody reads that level.
    pub fn log(&mut self, level: LogLevel, text: impl FnOnce() -> String) {
        if level >= self.verbosity {
            self.out.push(crate::Action::Log { level, text: text() });
        }
    }

    pub fn notice(&mut self, text: impl FnOnce() -> String) {
        self.log(LogLevel::Notice, text);
    }

    pub fn warning(&mut self, text: impl FnOnce() -> String) {
        self.log(LogLevel::Warning, text);
    }

    pub fn verbose(&mut self, text: impl FnOnce() -> String) {
        self.log(LogLevel::Verbose, text);
    }

    pub fn debug(&mut self, text: impl FnOnce() -> String) {
        self.log(LogLevel::Debug, text);
    }
}

/// What is put off to the end of a call.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Todo {
    /// The cluster may have gone down or come up.
    pub state: bool,
    /// Votes or failures came: see whether this replica can go on.
    pub failover: bool,
    /// An offset came: see whether a manual failover can go on.
    pub manual: bool,
    /// The file is out of date.
    pub save: bool,
    /// What is promised in it must survive a crash of the machine before anything else is done.
    pub fsync: bool,
    /// Else by when it is to be written.
    pub due: Due,
    /// Everybody should hear of a change at once.
    pub broadcast: bool,
    /// The picture is out of date.
    pub view: bool,
}

impl Todo {
    /// The configuration changed.
    pub fn save(&mut self) {
        self.save = true;
        self.view = true;
    }

    /// The configuration changed in a way that others will build upon.
    pub fn save_surely(&mut self) {
        self.save();
        self.fsync = true;
    }

    /// The configuration changed, and with it maybe whether the cluster serves.
    pub fn save_and_judge(&mut self) {
        self.save();
        self.state = true;
    }
}
