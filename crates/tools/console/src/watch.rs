//! Polling: a thread for each server, so that one that hangs delays no other.
//!
//! ```text
//!   every second         INFO, CLUSTER NODES or a Sentinel's groups                   roles, links, slots, figures
//!   every five seconds   INFO COMMANDSTATS, LATENCY HISTOGRAM, SLOWLOG, CLIENT LIST   what takes the time, and who
//! ```
//!
//! While a server is unreachable, the status is polled four times a second, which is the precision of a failover's timeline.
//!
//! Polling backs off: servers report how long each command took, and a probe waits at least [`REST`] times as long. Ten consoles use
//! at most one percent of one server thread, however many clients there are to list.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use client::Address;
use discovery::Fields;
use inspect::access::Access;
use inspect::doctor::{self, Glance};
use inspect::probe::{Depth, Probe};
use inspect::{durability, facts};

use crate::board::Board;
use crate::node::Node;

/// The interval as a multiple of the time that a poll costs the server.
const REST: f64 = 3000.0;

/// The shortest intervals: of the status, of the status during an outage, and of the details.
const SECOND: Duration = Duration::from_secs(1);
const CLOSELY: Duration = Duration::from_millis(250);
const DETAILS: Duration = Duration::from_secs(5);

/// The servers that are being polled.
pub struct Watch {
    pub access: Access,
    board: Mutex<Board>,
    /// The time of the last request from a browser, and how long after it polling ends.
    looked: AtomicU64,
    idle_limit_ms: u64,
}

impl Watch {
    /// Starts with the given server, and discovers the others from it.
    pub fn begin(access: Access, idle_limit_ms: u64) -> Arc<Watch> {
        let first = access.server.address();
        let watch = Arc::new(Watch { access, board: Mutex::default(), looked: AtomicU64::new(now()), idle_limit_ms });
        watch.board().follow(now(), &first);
        watch.spawn_probe(first);
        let checker = watch.clone();
        // Without this thread the page shows no verdict.
        drop(thread::Builder::new().name("console-checks".to_owned()).spawn(move || checker.check()));
        watch
    }

    /// Runs the checks of `doctor` until the watch is over.
    fn check(&self) {
        let glance = |node: &Node| Glance::new(&node.server.address, node.is_up().then_some(&node.server.info));
        doctor::repeat(
            &self.access,
            || (!self.is_over()).then(|| self.board().nodes.values().map(glance).collect()),
            |verdict| self.board().verdict = Some(verdict),
        );
    }

    pub fn look(&self) {
        self.looked.store(now(), Ordering::Relaxed);
    }

    pub fn end(&self) {
        self.looked.store(0, Ordering::Relaxed);
    }

    pub fn is_over(&self) -> bool {
        now().saturating_sub(self.looked.load(Ordering::Relaxed)) > self.idle_limit_ms
    }

    pub fn board(&self) -> MutexGuard<'_, Board> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn spawn_probe(self: &Arc<Self>, address: Address) {
        let (watch, thread) = (self.clone(), thread::Builder::new().name("console-probe".to_owned()));
        // Without a thread the server is shown as connecting.
        drop(thread.stack_size(512 * 1024).spawn(move || watch.poll(Probe::new(&watch.access, address))));
    }

    fn poll(self: &Arc<Self>, mut probe: Probe) {
        let (mut costs, mut details_at, mut counters) = (Costs::default(), Instant::now(), false);
        loop {
            let began = Instant::now();
            let details = began >= details_at;
            let depth = Depth { commands: details, histograms: details, clients: details, ..Depth::STATUS };
            let server = probe.read(Depth { counters, ..depth });
            // Only these send each other more than one acknowledgement a second (`upkeep.rs`).
            counters = server.is_member() || durability::is_on(&server.info);
            if details && server.failure().is_none() {
                costs = Costs::read(&server.info);
                details_at = Instant::now() + costs.details();
            }
            let mut board = self.board();
            let (news, is_uneasy) = (board.take(now(), server, details), board.is_uneasy(now()));
            drop(board);
            news.found.into_iter().for_each(|other| self.spawn_probe(other));
            if news.is_over || self.is_over() {
                return;
            }
            probe.wait(costs.status(is_uneasy).saturating_sub(began.elapsed()).max(SECOND / 10));
        }
    }
}

/// Milliseconds since 1970.
pub fn now() -> u64 {
    runtime::clock::unix_ms() as u64
}

/// The seconds that a poll costs the server.
#[derive(Default)]
struct Costs {
    status: f64,
    details: f64,
}

impl Costs {
    fn read(info: &Fields) -> Costs {
        let stats = facts::commands(info);
        let of = |name: &str| stats.get(name).map_or(0.0, |own| own.micros as f64 / own.calls.max(1) as f64 / 1e6);
        Costs {
            status: of("info") + of("cluster|nodes"),
            details: ["info", "latency|histogram", "slowlog|get", "client|list"].map(of).iter().sum(),
        }
    }

    /// A slow server is still polled every five seconds, since that is when it matters.
    fn status(&self, is_uneasy: bool) -> Duration {
        let least = if is_uneasy { CLOSELY } else { SECOND };
        least.max(Duration::from_secs_f64((self.status * REST).min(5.0)))
    }

    fn details(&self) -> Duration {
        // These replies are long, and sending them takes time too.
        DETAILS.max(Duration::from_secs_f64((self.details * 2.0 * REST).min(600.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costly_replies_are_requested_less_often() {
        let cheap = Costs::read(&discovery::Fields::of_lines(
            "cmdstat_info:calls=10,usec=500\ncmdstat_client|list:calls=1,usec=100",
        ));
        assert_eq!((cheap.status(false), cheap.status(true), cheap.details()), (SECOND, CLOSELY, DETAILS));
        let dear = Costs::read(&discovery::Fields::of_lines(
            "cmdstat_info:calls=10,usec=10000\ncmdstat_client|list:calls=1,usec=10000",
        ));
        assert_eq!((dear.status(true), dear.details()), (3 * SECOND, 66 * SECOND));
    }
}
