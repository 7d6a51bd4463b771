//! A replica keeps the journal that its primary has not archived, and reports when no server archives it.

use crate::feed::Run;
use crate::format::{HEARTBEAT_MS, Log};
use crate::{Archiver, Error, Situation, Store, listing};

/// The time between two polls while a few writes are waiting.
const BUSY_MS: i64 = 5000;
/// With this many bytes waiting, it polls once per interval.
const MANY: u64 = 1 << 20;
/// The time between two polls while none are.
const IDLE_MS: i64 = 600_000;
/// A log that is this late is reported, and polls slow down to this period.
const OVERDUE_MS: i64 = 30_000;

/// What a replica has seen of its primary's history. Times are monotonic.
pub(crate) struct Standby {
    directory: String,
    seen: Option<Log>,
    polled: Option<i64>,
    /// When a new log was last seen.
    advanced: i64,
    /// Since when it has expected a log.
    expecting: Option<i64>,
    pub is_overdue: bool,
}

impl Standby {
    /// Keeps `current` if it is about the history that the server follows.
    pub fn resume<'a>(current: &'a mut Option<Standby>, situation: &Situation, run: &Run) -> &'a mut Standby {
        let (directory, advanced) = (format!("{}/{}", situation.shard, run.id), situation.monotonic);
        current.take_if(|it| it.directory != directory);
        current.get_or_insert(Standby {
            directory,
            seen: None,
            polled: None,
            advanced,
            expecting: None,
            is_overdue: false,
        })
    }

    /// `waiting` is the length of the unarchived journal, if it holds a write.
    pub fn is_due(&mut self, situation: &Situation, waiting: Option<u64>) -> bool {
        let expects = waiting.is_some() || self.seen.is_none();
        self.expecting = expects.then(|| self.expecting.unwrap_or(situation.monotonic));
        let period = match waiting {
            _ if self.is_overdue => OVERDUE_MS,
            Some(MANY..) => 0,
            _ if expects => BUSY_MS,
            _ => IDLE_MS,
        };
        self.polled.is_none_or(|polled| situation.monotonic - polled >= period.max(situation.interval))
    }

    pub fn poll(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        situation: &Situation,
        run: &Run,
    ) -> Result<(), Error> {
        let now = situation.monotonic;
        if let Some((log, _)) = listing::last_log(store, &self.directory, self.seen)? {
            (self.seen, self.advanced, self.expecting) = (Some(log), now, None);
            let mut status = archiver.status.lock();
            (status.offset, status.until) = (log.to, log.until);
        }
        if let Some(log) = self.seen {
            archiver.feed.release(run.serial, log.to, log.until);
        }
        let due = self.expecting.unwrap_or(self.advanced + HEARTBEAT_MS) + situation.interval;
        (self.polled, self.is_overdue) = (Some(now), now - due >= OVERDUE_MS);
        Ok(())
    }
}
