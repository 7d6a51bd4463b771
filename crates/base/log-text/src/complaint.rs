//! How often a fault that lasts is told: once, then at most every half minute, and once when it is over.
//!
//! Whatever is tried again and again (a write to a full disk, a link to a server that is gone) would otherwise fill the log
//! with one line, and where the log is on the same disk there is no room for another.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

/// Between two lines about the same fault.
const PAUSE_MS: i64 = 30_000;

/// One fault that may come, last and go, and come again at once.
#[derive(Debug)]
pub struct Complaint {
    /// When the last line was written.
    told: AtomicI64,
    /// A line says that the fault is there, and none yet that it is over.
    is_open: AtomicBool,
}

impl Default for Complaint {
    fn default() -> Self {
        Complaint { told: AtomicI64::new(i64::MIN), is_open: AtomicBool::new(false) }
    }
}

impl Complaint {
    /// The fault is met. Whether to say so now.
    pub fn is_due(&self, now_ms: i64) -> bool {
        let told = self.told.load(Ordering::Relaxed);
        let due = now_ms.saturating_sub(told) >= PAUSE_MS
            && self.told.compare_exchange(told, now_ms, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if due {
            self.is_open.store(true, Ordering::Relaxed);
        }
        due
    }

    /// The fault is gone. Whether to say so: if the log still says that it is there.
    pub fn ends(&self) -> bool {
        self.is_open.load(Ordering::Relaxed) && self.is_open.swap(false, Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_told_now_and_then_and_its_end_once() {
        let complaint = Complaint::default();
        assert!(!complaint.ends());
        let told: Vec<i64> = (0..100_000).step_by(100).filter(|now| complaint.is_due(*now)).collect();
        assert_eq!(told, [0, 30_000, 60_000, 90_000]);
        assert!(complaint.ends() && !complaint.ends());
    }

    #[test]
    fn one_that_comes_and_goes_all_the_time_is_told_no_more_often() {
        let complaint = Complaint::default();
        let lines = (0..60_000).step_by(100).map(|now| u32::from(complaint.is_due(now)) + u32::from(complaint.ends()));
        assert_eq!(lines.sum::<u32>(), 4);
    }
}
