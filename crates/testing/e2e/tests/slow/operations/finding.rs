//! A violated expectation, and waiting for an expectation to hold.

use std::cell::Cell;
use std::time::{Duration, Instant};

thread_local! {
    /// How long the deployment of this thread's run may take to reach a state: several failure timeouts, to allow for a loaded machine.
    pub static DEADLINE: Cell<Duration> = const { Cell::new(Duration::from_secs(60)) };
}

/// The kind of expectation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// The commands and tools of a documented procedure succeed.
    Procedure,
    /// No write is lost, doubled, reordered or torn beyond what the mode allows.
    Writes,
    /// Nothing is evicted below `maxmemory`.
    Eviction,
    /// Clients get only the errors that they are expected to retry.
    Replies,
    /// Every client makes progress again without an operator.
    Service,
    /// Every node rejoins its group and reports that it is healthy.
    Health,
    /// Replicas and sites have the data of the primaries.
    Copies,
    /// The archive restores what it has confirmed.
    Archive,
    /// `/readyz`, `doctor` and the status commands describe the actual state.
    Status,
    /// The process stays near `maxmemory`. Memory, files and connections return to their earlier level.
    Resources,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub check: Check,
    pub detail: String,
}

pub type Checked<T = ()> = Result<T, Finding>;

impl Check {
    pub fn failed(self, detail: impl Into<String>) -> Finding {
        Finding { check: self, detail: detail.into() }
    }
}

/// Returns a finding of the named [`Check`] unless the condition holds.
macro_rules! ensure {
    ($check:ident, $condition:expr, $($detail:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::operations::finding::Check::$check.failed(format!($($detail)+)));
        }
    };
}
pub(super) use ensure;

/// Repeats an attempt until it succeeds, or returns its last finding at the deadline. Unlike `e2e::wait`, it does not panic, because
/// the finding may be an expected one, and it polls slowly, because one attempt may query every node.
pub fn eventually<T>(mut attempt: impl FnMut() -> Checked<T>) -> Checked<T> {
    let start = Instant::now();
    loop {
        let is_last = start.elapsed() > DEADLINE.get();
        let result = attempt();
        if result.is_ok() || is_last {
            return result;
        }
        std::thread::sleep((start.elapsed() / 10).max(Duration::from_millis(150)));
    }
}
