//! The time by which retention goes. A wall clock that jumps ahead must not make backups look old.
//!
//! | The jump happens | It shows as | Retention |
//! |---|---|---|
//! | while the server runs | a change of the wall clock against the monotonic one | goes by elapsed time |
//! | before it becomes the writer | a silence between the times of two logs, or after the last | does not count the silence |
//!
//! Either ends when the new time has held for a day. A silence may also be downtime, and then objects only expire a day late.

use crate::catalog::Shard;
use crate::time::AHEAD_MS;
use crate::{Error, Store, listing};

/// How long a new time must hold before retention believes it.
pub(crate) const HOLD_MS: i64 = 86_400_000;

/// Compares the wall clock with the monotonic one. An *offset* is the first minus the second.
#[derive(Default)]
pub(crate) struct Clock {
    /// The offset that is believed.
    trusted: Option<i64>,
    /// The latest offset, and the monotonic time since which it has held.
    held: (i64, i64),
}

impl Clock {
    /// The wall clock without its recent jumps ahead.
    pub fn read(&mut self, (now, monotonic): (i64, i64)) -> i64 {
        let offset = now - monotonic;
        let mut trusted = self.trusted.unwrap_or(offset).min(offset);
        if self.trusted.is_none() || (offset - self.held.0).abs() > AHEAD_MS {
            self.held = (offset, monotonic);
        } else if monotonic - self.held.1 >= HOLD_MS {
            (trusted, self.held) = (offset, (offset, monotonic));
        }
        self.trusted = Some(trusted);
        monotonic + trusted
    }
}

/// Goes back from the time `at` through `left` milliseconds that logs vouch for, and adds up the silences on the way. A running
/// writer's logs are at most `longest` apart. The shard needs only its bases, and the last log of each history but the current.
pub(crate) fn silences(
    store: &dyn Store,
    shard: &Shard,
    mut at: i64,
    mut left: i64,
    longest: i64,
) -> Result<i64, Error> {
    let bases = || shard.histories.values().flat_map(|history| &history.bases).map(|base| base.time);
    let mut silent = 0;
    while left > 0
        && let Some(from) = bases().filter(|time| *time < at - left).max().or(bases().min()).filter(|from| *from < at)
    {
        // The first and the last time of each sequence of logs without a silence.
        let mut periods = vec![(from, from)];
        for history in shard.histories.values().filter(|it| it.runs.last().is_none_or(|last| last.until >= from)) {
            let first = history.bases.iter().rfind(|base| base.time <= from).map_or(0, |base| base.offset);
            for log in listing::logs_around(store, &history.directory, (first, u64::MAX)) {
                match (log?.until, periods.last_mut()) {
                    (until, _) if until > at => break,
                    (until, Some((_, last))) if (*last..=*last + longest).contains(&until) => *last = until,
                    (until, _) => periods.extend((until > from).then_some((until, until))),
                }
            }
        }
        periods.sort_unstable_by_key(|(_, last)| *last);
        while let Some((first, last)) = periods.pop().filter(|_| left > 0) {
            if at - last > longest {
                (silent, at) = (silent + at - last, last);
            }
            (left, at) = (left - (at - first).max(0), at.min(first));
        }
    }
    Ok(silent)
}
