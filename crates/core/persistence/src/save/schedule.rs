//! When a save starts by itself: save points, automatic AOF rewrites, and requests that had to wait.

use config::Config;

use super::State;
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
    /// An AOF rewrite was scheduled.
    ScheduledRewrite,
    /// The AOF has grown by this percentage.
    Growth(u64),
}

impl Persistence {
    /// The save that should start now, if any. `changes` is the server's number of changes since startup.
    pub fn due(&self, config: &Config, changes: u64, may_rewrite: bool) -> Option<Due> {
        let (now, mut state) = (self.seconds(), self.saves.lock());
        if self.running_in(&state).is_some() {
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
            None => (has_failed && config.snapshot.failure_stops_writes()).then_some(Due::Retry),
        }
    }

    fn rewrite_due(&self, state: &mut State, config: &Config, now: i64) -> Option<Due> {
        if let Some(text) = state.rewrites.look(now, || self.aof.trouble(config)) {
            self.platform.warning(text);
        }
        let (aof, sizes) = (&config.aof, self.aof.sizes());
        let growth = sizes.map_or(0, |(base, size)| size.saturating_sub(base) * 100 / base.max(1));
        let has_grown = aof.auto_aof_rewrite_percentage > 0
            && sizes.is_some_and(|(_, size)| size >= aof.auto_aof_rewrite_min_size)
            && growth >= u64::from(aof.auto_aof_rewrite_percentage);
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
        self.begin_save(data).is_ok()
    }
}
