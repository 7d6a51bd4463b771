//! When a save starts by itself: save points, automatic AOF rewrites, and requests that had to wait.

use config::Config;

use super::{Kind, State};
use crate::{Dataset, Persistence};

/// Seconds after a failed save before the next attempt.
const RETRY_SECONDS: i64 = 5;

/// Why a save should start now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Due {
    /// A snapshot file was scheduled, or is needed for a shutdown.
    Scheduled,
    /// This save point was reached.
    Point { changes: u64, seconds: u64 },
    /// The last save failed, and writes are refused until one succeeds. No save point may be reached for an hour.
    Retry,
    /// The recovery log is too large, or has failed.
    Early,
    /// An AOF rewrite was scheduled.
    ScheduledRewrite,
    /// The AOF has grown by this percentage.
    Growth(u64),
}

/// How much a roster needs the full sync that a replica waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SyncNeed {
    /// No replica that could join it is waiting.
    None,
    /// It lacks that copy.
    Copy,
    /// Writes wait for that copy.
    Writes,
}

/// Keeps the automatic rewrites of a group's members apart. Their AOFs grow in step.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Turn {
    /// This member's position among so many. Later ones rewrite earlier, so that the last is done in time.
    pub rank: usize,
    /// The number of members; 0 outside a group.
    pub members: usize,
    /// Another member is rewriting.
    pub is_taken: bool,
    /// The free bytes of the disk, if they are known.
    pub free_space: Option<u64>,
}

impl Turn {
    /// The members start within this percentage of the configured growth, before it is reached.
    const SPREAD: usize = 30;
    /// At this percentage of it, a member stops waiting for another.
    const LATEST: usize = 150;

    /// Whether an AOF that has grown from `base` to `size` bytes is rewritten now.
    fn is_due(self, config: &Config, base: u64, size: u64) -> bool {
        let percent = match self.is_taken {
            false => 100 - Self::SPREAD * self.rank / self.members.max(1),
            // The new base may be as large as the AOF.
            true if self.free_space.is_some_and(|free| free < size + size / 4) => 100,
            true => Self::LATEST,
        };
        let aof = &config.aof;
        let by_percentage = (u128::from(base.max(1)) * u128::from(aof.auto_aof_rewrite_percentage)).div_ceil(100);
        let growth = by_percentage.max(aof.auto_aof_rewrite_min_size.saturating_sub(base).into());
        by_percentage > 0 && u128::from(size.saturating_sub(base)) * 100 >= growth * percent as u128
    }
}

impl Persistence {
    /// Updates this member's turn.
    pub fn set_turn(&self, turn: Turn) {
        self.saves.lock().turn = turn;
    }

    /// Postpones saves and rewrites, also a running one, while a full sync is needed. Unless writes wait, one is
    /// interrupted only once, so that a replica whose syncs keep failing cannot prevent all rewrites.
    pub fn make_way_for_sync(&self, need: SyncNeed) {
        let mut state = self.saves.lock();
        let is_essential = state.then_exit.is_some() || self.aof.is_incomplete() || self.aof.is_stuck();
        let is_cancelled = state.current.as_ref().is_some_and(|current| current.cancelled.get());
        let may_interrupt = need == SyncNeed::Writes || !state.was_interrupted;
        state.yields_to_sync = need != SyncNeed::None && !is_essential && (may_interrupt || state.yields_to_sync);
        if !state.yields_to_sync || !may_interrupt || is_cancelled {
            return;
        }
        match state.cancel(&[Kind::Dump, Kind::Rewrite]) {
            Some(Kind::Dump) => state.scheduled = true,
            Some(_) => state.rewrites.scheduled = true,
            None => return,
        }
        state.was_interrupted = true;
        self.platform.notice("Postponing the running save or AOF rewrite, because a missing copy needs a full sync");
    }

    /// The save that should start now, if any. `changes` is the server's number of changes since startup.
    pub fn due(&self, config: &Config, changes: u64, may_rewrite: bool) -> Option<Due> {
        let (now, mut state) = (self.seconds(), self.saves.lock());
        if self.running_in(&state).is_some() || state.yields_to_sync {
            return None;
        }
        if may_rewrite && let Some(due) = self.rewrite_due(&mut state, config, now) {
            return Some(due);
        }
        if state.scheduled || state.then_exit.is_some() {
            return Some(Due::Scheduled);
        }
        let (unsaved, history) = (self.unsaved_changes(changes), &state.history);
        let has_failed = !history.last_ok && history.saves > 0;
        if has_failed && now - state.last_try <= RETRY_SECONDS {
            return None;
        }
        let mut points = config.snapshot.save.iter();
        match points.find(|point| unsaved >= point.changes && now - history.last_save > point.seconds as i64) {
            Some(point) => Some(Due::Point { changes: point.changes, seconds: point.seconds }),
            None if has_failed && config.snapshot.failure_stops_writes() => Some(Due::Retry),
            None => self.recovery.wants_snapshot().then_some(Due::Early),
        }
    }

    fn rewrite_due(&self, state: &mut State, config: &Config, now: i64) -> Option<Due> {
        if let Some(text) = state.rewrites.look(now, || self.aof.trouble(config)) {
            self.platform.warning(text);
        }
        let sizes = self.aof.sizes();
        let growth = sizes.map_or(0, |(base, size)| size.saturating_sub(base) * 100 / base.max(1));
        let has_grown = sizes.is_some_and(|(base, size)| state.turn.is_due(config, base, size));
        if !has_grown && !state.rewrites.scheduled {
            return None;
        }
        let (is_limited, minutes) = state.rewrites.is_limited(now);
        if let Some(minutes) = minutes {
            self.platform.warning(log_text::aof::limited(minutes));
        }
        (!is_limited).then_some(if state.rewrites.scheduled { Due::ScheduledRewrite } else { Due::Growth(growth) })
    }

    /// Starts that save, and returns whether it did. If another has started meanwhile, it is due again when that one ends.
    pub fn begin_due(&self, due: Due, data: &mut Dataset<'_>) -> bool {
        let mut state = self.saves.lock();
        if self.running_in(&state).is_some() {
            return false;
        }
        match due {
            Due::Scheduled => state.scheduled = false,
            Due::Early => self.platform.notice("The recovery log needs a new snapshot. Saving..."),
            Due::Point { .. } | Due::Retry => {
                let now_ms = (self.platform.clock.nanos() / 1_000_000) as i64;
                state.quiet = !state.history.last_ok && !state.complaint.is_due(now_ms);
                if let (Due::Point { changes, seconds }, false) = (due, state.quiet) {
                    self.platform.notice(log_text::snapshot::changes(changes, seconds));
                }
            }
            Due::ScheduledRewrite | Due::Growth(_) => {
                // INFO must show it as scheduled or running throughout.
                (state.rewrites.scheduled, state.rewrites.promised) = (false, true);
                drop(state);
                if let Due::Growth(percent) = due {
                    self.platform.notice(log_text::aof::automatic(percent));
                }
                let begun = self.begin_rewrite(data);
                self.saves.lock().rewrites.promised = false;
                return begun.is_ok();
            }
        }
        drop(state);
        self.begin_dump(data, due == Due::Early).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_rewrite_at_different_sizes_and_wait_for_each_other_while_there_is_room() {
        let config = Config::default();
        let start = |base: u64, turn: Turn| (0..9000).find(|mb| turn.is_due(&config, base << 20, mb << 20)).unwrap();
        let ranks = [0, 1, 2].map(|rank| Turn { rank, members: 3, ..Turn::default() });
        assert_eq!([1000, 0].map(|base| start(base, Turn::default())), [2000, 64]);
        assert_eq!(ranks.map(|turn| start(1000, turn)), [2000, 1900, 1800]);
        assert_eq!(ranks.map(|turn| start(0, turn)), [64, 58, 52]);
        let waiting = |mb: u64| Turn { is_taken: true, free_space: Some(mb << 20), ..ranks[2] };
        assert_eq!([9000, 1500].map(|free| start(1000, waiting(free))), [2500, 2000]);
    }
}
