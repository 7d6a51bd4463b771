//! What the workers and the monitor of one proxy have in common.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use command::Registry;
use newtypes::LogLevel;
use parking_lot::Mutex;

use crate::class::Handling;
use crate::cursors::Cursors;
use crate::scripts::Scripts;
use crate::settings::Settings;
use crate::stats::{self, Stat, Totals};
use crate::subscribing::Subscribing;
use crate::topology::Topology;

/// What the core needs from the program that runs it.
pub trait Process: Send + Sync {
    /// Makes every worker's thread call [`crate::Worker::woken`].
    fn wake_workers(&self);
    /// Makes the monitor's thread call [`crate::Monitor::tick`].
    fn wake_monitor(&self);
    fn log(&self, level: LogLevel, line: &str);
    fn id(&self) -> u32;
    /// The proxy's own value of a field of `INFO tls`. Clients see its certificates, not the servers'.
    fn tls_field(&self, _name: &str) -> Option<String> {
        None
    }
}

/// Where a client connects from.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    pub address: String,
    pub local_address: String,
    /// It uses a loopback address or a Unix socket.
    pub is_local: bool,
    pub fd: i32,
}

/// What `CLIENT LIST` shows of a client.
#[derive(Default)]
pub(crate) struct ClientInfo {
    pub peer: Peer,
    pub connected_at: u64,
    pub name: Vec<u8>,
    pub lib_name: Vec<u8>,
    pub lib_version: Vec<u8>,
    pub user: Vec<u8>,
    pub db: u32,
    pub resp: i64,
    /// The numbers of channels, patterns and shard channels.
    pub subscriptions: [usize; 3],
    pub is_killed: bool,
    pub activity: Activity,
}

/// What changes with every request. Workers copy it to the info periodically, to keep the lock off the request path.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Activity {
    pub at: u64,
    pub command: Option<&'static str>,
    pub is_blocked: bool,
    /// The number and the size of the commands after `MULTI`.
    pub multi: Option<(usize, usize)>,
    pub input_bytes: usize,
    pub queued_bytes: usize,
    pub output_bytes: usize,
}

/// The state of one proxy that all its threads use.
pub struct Shared {
    pub settings: Settings,
    pub(crate) process: Box<dyn Process>,
    pub(crate) threads: usize,
    pub(crate) started_at: u64,
    pub(crate) registry: Registry,
    /// By row of the registry.
    pub(crate) handling: Vec<Handling>,
    pub(crate) scripts: Mutex<Scripts>,
    /// The number of `SCRIPT FLUSH` commands so far.
    pub(crate) script_flushes: AtomicU64,
    /// The number of `FUNCTION` commands that write, so far.
    pub(crate) function_changes: AtomicU64,
    /// A connection pool may continue a scan on any of its connections.
    pub(crate) cursors: Mutex<Cursors<16_384>>,
    pub(crate) subscribing: Arc<Subscribing>,
    pub(crate) totals: Totals,
    /// By client ID.
    pub(crate) infos: Mutex<BTreeMap<u64, ClientInfo>>,
    pub(crate) last_id: AtomicU64,
    topology: Mutex<Arc<Topology>>,
    wants_refresh: AtomicBool,
    needs_password: AtomicBool,
    is_stopping: AtomicBool,
    has_logged_cross_slot: AtomicBool,
}

impl Shared {
    pub fn new(settings: Settings, threads: usize, process: Box<dyn Process>, now: u64) -> Shared {
        Shared {
            needs_password: AtomicBool::new(!settings.login.is_empty()),
            registry: settings.registry.clone(),
            settings,
            process,
            threads,
            started_at: now,
            handling: command::table::rows().map(Handling::of).collect(),
            scripts: Mutex::default(),
            function_changes: AtomicU64::new(0),
            script_flushes: AtomicU64::new(0),
            cursors: Mutex::default(),
            has_logged_cross_slot: AtomicBool::new(false),
            subscribing: Arc::default(),
            totals: Totals::default(),
            infos: Mutex::default(),
            last_id: AtomicU64::new(0),
            topology: Mutex::default(),
            wants_refresh: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
        }
    }

    pub fn topology(&self) -> Arc<Topology> {
        self.topology.lock().clone()
    }

    pub(crate) fn publish(&self, topology: Topology) {
        *self.topology.lock() = Arc::new(topology);
        self.process.wake_workers();
    }

    /// Asks the monitor to read the topology soon.
    pub(crate) fn request_refresh(&self) {
        if !self.wants_refresh.swap(true, Ordering::AcqRel) {
            self.process.wake_monitor();
        }
    }

    pub(crate) fn wants_refresh(&self) -> bool {
        self.wants_refresh.load(Ordering::Acquire)
    }

    pub(crate) fn take_refresh_request(&self) -> bool {
        self.wants_refresh.swap(false, Ordering::AcqRel)
    }

    pub(crate) fn set_needs_password(&self, needs: bool) {
        self.needs_password.store(needs, Ordering::Relaxed);
    }

    /// Whether protected mode refuses other hosts: the servers were last seen to need no password.
    pub fn is_protected(&self) -> bool {
        self.settings.protected_mode && !self.needs_password.load(Ordering::Relaxed)
    }

    /// Begins a graceful shutdown: workers answer what they have received and then close their clients.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Release);
        self.process.wake_workers();
    }

    pub fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// The page for `/metrics`, in Prometheus' text format.
    pub fn metrics(&self) -> String {
        let mut page = String::new();
        let mut metric = |field: &str, kind: &str, help: &str, value: i64| {
            let name = format!("rubellite_proxy_{field}{}", if kind == "counter" { "_total" } else { "" });
            let _ = writeln!(page, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}");
        };
        let topology = self.topology();
        metric(
            "ready",
            "gauge",
            "1 if every slot has a primary that is not known to be down or to refuse writes.",
            (topology.gap().is_none() && topology.unready().is_none()).into(),
        );
        metric("ok", "gauge", "1 if proxy_status is ok.", topology.fault().is_none().into());
        metric("primaries", "gauge", "Primaries that serve slots.", topology.shards.len() as i64);
        for &(stat, field, kind, help) in stats::ALL {
            metric(field, kind, help, self.totals.get(stat));
        }
        page
    }

    /// Logs the first such error, because job queues tend to retry or hide it.
    #[cold]
    pub(crate) fn log_cross_slot(&self, error: &[u8]) {
        if !self.has_logged_cross_slot.swap(true, Ordering::Relaxed) {
            let error = String::from_utf8_lossy(&error[..error.len().min(512)]).replace(char::is_control, " ");
            let line = format!(
                "A request needs keys of several hash slots ({error}). Put a hash tag in the application's key prefix, as in \
                 {{jobs}}; if it has no such setting, use a Sentinel group. Later CROSSSLOT errors are not logged"
            );
            self.process.log(LogLevel::Warning, &line);
        }
    }

    pub(crate) fn count(&self, stat: Stat) {
        self.totals.add(stat, 1);
    }
}
