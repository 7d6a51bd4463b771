//! Times every disk call of a server, so that a slow one can be reported while it is still running.

mod wrapper;

use std::path::Path;
use std::sync::Arc;

use engine::Clock;
use parking_lot::Mutex;

use crate::{Host, Platform, event_loop};

/// A call that takes this long is slow. Redis reports a delayed fsync after the same time.
pub const SLOW_NANOS: u64 = 2_000_000_000;

/// The disk calls in progress, and the slow ones so far.
#[derive(Default)]
pub struct DiskMonitor(Mutex<State>);

#[derive(Default)]
struct State {
    next_id: u64,
    running: Vec<Running>,
    /// The slowest call that has ended since the last [`DiskMonitor::take_slowest`].
    ended: Option<SlowCall>,
    slow_calls: u64,
}

struct Running {
    id: u64,
    name: &'static str,
    path: Arc<Path>,
    began: u64,
}

/// A call that has taken at least [`SLOW_NANOS`].
pub struct SlowCall {
    /// The kind of call, such as `fsync`.
    pub name: &'static str,
    /// Its file.
    pub path: Arc<Path>,
    /// Its duration so far.
    pub nanos: u64,
}

impl Running {
    fn slow(&self, now: u64) -> Option<SlowCall> {
        let nanos = now.saturating_sub(self.began);
        (nanos >= SLOW_NANOS).then(|| SlowCall { name: self.name, path: self.path.clone(), nanos })
    }
}

impl DiskMonitor {
    /// Replaces the platform's disk by one that reports to the returned monitor.
    pub fn install(platform: &mut Platform) -> Arc<Self> {
        let monitor = Arc::new(DiskMonitor::default());
        let watch =
            Arc::new(Watch { monitor: monitor.clone(), clock: platform.clock.clone(), host: platform.host.clone() });
        platform.disk = Arc::new(wrapper::MonitoredDisk { disk: platform.disk.clone(), watch });
        monitor
    }

    /// A call begins. Returns its ID for [`DiskMonitor::end`].
    pub fn begin(&self, name: &'static str, path: Arc<Path>, now_nanos: u64) -> u64 {
        let mut state = self.0.lock();
        let id = state.next_id;
        state.next_id += 1;
        state.running.push(Running { id, name, path, began: now_nanos });
        id
    }

    /// It has returned.
    pub fn end(&self, id: u64, now_nanos: u64) {
        let mut state = self.0.lock();
        let index = state.running.iter().position(|call| call.id == id);
        if let Some(slow) = index.and_then(|index| state.running.remove(index).slow(now_nanos)) {
            state.slow_calls += 1;
            state.ended = state.ended.take().filter(|other| other.nanos > slow.nanos).or(Some(slow));
        }
    }

    /// The oldest running call, if it is slow.
    pub fn stalled(&self, now_nanos: u64) -> Option<SlowCall> {
        self.0.lock().running.first()?.slow(now_nanos)
    }

    /// The slowest of the slow calls that are running, or have ended since the last time.
    pub fn take_slowest(&self, now_nanos: u64) -> Option<SlowCall> {
        let ended = self.0.lock().ended.take();
        ended.into_iter().chain(self.stalled(now_nanos)).max_by_key(|call| call.nanos)
    }

    /// The number of slow calls, including running ones.
    pub fn slow_calls(&self, now_nanos: u64) -> u64 {
        let state = self.0.lock();
        state.slow_calls + state.running.iter().filter_map(|call| call.slow(now_nanos)).count() as u64
    }

    /// `CONFIG RESETSTAT`.
    pub fn reset_stats(&self) {
        self.0.lock().slow_calls = 0;
    }
}

struct Watch {
    monitor: Arc<DiskMonitor>,
    clock: Arc<dyn Clock>,
    host: Arc<dyn Host>,
}

impl Watch {
    fn call<T>(&self, name: &'static str, path: &Arc<Path>, call: impl FnOnce() -> T) -> T {
        event_loop::assert_may_block((name, path));
        let id = self.monitor.begin(name, path.clone(), self.clock.nanos());
        let result = call();
        self.monitor.end(id, self.clock.nanos());
        result
    }
}
