//! How far a reshard or a rebalance has come, and how long the rest will take at the rate so far.

use std::time::{Duration, Instant};

/// A run that is shorter than this prints nothing.
const PERIOD: Duration = Duration::from_secs(2);

pub struct Progress {
    total: usize,
    moved: usize,
    began: Instant,
    /// When the last line was due.
    shown: Duration,
}

impl Progress {
    pub fn new(slots: usize) -> Progress {
        Progress { total: slots, moved: 0, began: Instant::now(), shown: Duration::ZERO }
    }

    /// Counts slots that have moved. Returns a line if one is due.
    pub fn advance(&mut self, slots: usize) -> Option<String> {
        self.advance_at(slots, self.began.elapsed())
    }

    fn advance_at(&mut self, slots: usize, elapsed: Duration) -> Option<String> {
        self.moved += slots;
        if self.moved == 0 || self.moved >= self.total || elapsed < self.shown + PERIOD {
            return None;
        }
        self.shown = elapsed;
        let left = (elapsed.as_secs_f64() * (self.total - self.moved) as f64 / self.moved as f64).ceil() as u64;
        let left = if left < 120 { format!("{left} s") } else { format!("{} min", left.div_ceil(60)) };
        Some(format!(">>> Moved {} of {} slots, about {left} left\n", self.moved, self.total))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_due_every_two_seconds_until_the_last_slot() {
        let (mut progress, at) = (Progress::new(1000), Duration::from_secs);
        assert_eq!(progress.advance_at(5, at(1)), None);
        assert_eq!(progress.advance_at(5, at(2)).unwrap(), ">>> Moved 10 of 1000 slots, about 4 min left\n");
        assert_eq!(progress.advance_at(90, at(3)), None);
        assert_eq!(progress.advance_at(400, at(10)).unwrap(), ">>> Moved 500 of 1000 slots, about 10 s left\n");
        assert_eq!(progress.advance_at(500, at(20)), None);
    }
}
