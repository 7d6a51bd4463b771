//! Shares [`Monitored`], what this server knows of its Sentinels, between threads.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use authority::hello::{DOWN_AFTER, Hello};
use authority::monitored::Monitored;
use authority::monitored::isolation::{Address, PeerKind};
use journal::{ReplId, ReplOffset};
use parking_lot::Mutex;
use platform::sockets::{Peer, PeerReply, PeerRequest};
use platform::{Host, LogLevel};
use session::{ClientInfo, Flag, Label};

use crate::control::Control;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The Sentinels that monitor this server.
#[derive(Default)]
pub struct Watched {
    state: Arc<Mutex<Monitored>>,
    /// When the process was last seen running; 0 unless this is a monitored primary. The wall clock also counts a suspended VM.
    heartbeat: AtomicI64,
    /// The pass of the disk thread that writes the file.
    pub(crate) save_pass: AtomicU64,
    /// The last `CLIENT PAUSE` came from a Sentinel.
    pub(crate) is_paused_by_sentinel: AtomicBool,
    /// Why writes wait, as it was last logged.
    pub(crate) logged_wait: Mutex<Option<String>>,
    /// [`Watched::reported`] plus one, so that the default holds no reply.
    unreported_from: AtomicU64,
}

impl Watched {
    /// Reads or changes the state under its lock.
    pub fn with<R>(&self, step: impl FnOnce(&mut Monitored) -> R) -> R {
        step(&mut self.state.lock())
    }

    /// When the process was last seen running, if stalls are watched for.
    #[inline]
    pub fn heartbeat(&self) -> Option<i64> {
        Some(self.heartbeat.load(Ordering::Relaxed)).filter(|last| *last != 0)
    }

    /// Moves the heartbeat from `last` to `now`, unless another thread has changed it. `last` is 0 to start it.
    pub fn beat(&self, last: i64, now: i64) {
        let _ = self.heartbeat.compare_exchange(last, now, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// The offset that the last offset report covers. Under an AOF, replies that reveal a later one wait for the next report.
    #[inline]
    pub(crate) fn reported(&self) -> u64 {
        self.unreported_from.load(Ordering::SeqCst).wrapping_sub(1)
    }

    /// Sets that offset. With `u64::MAX` no reply waits.
    pub(crate) fn set_reported(&self, offset: u64) {
        self.unreported_from.store(offset.wrapping_add(1), Ordering::SeqCst);
    }

    /// Stops watching for stalls.
    pub fn stop_heartbeat(&self) {
        self.heartbeat.store(0, Ordering::Relaxed);
    }

    /// A client publishes on the Sentinels' channel.
    pub(crate) fn hear(&self, host: &dyn Host, control: &Control, now: i64, from: &ClientInfo, message: &[u8]) {
        // Hellos in the replication stream are from the primary's Sentinels, which need not know this replica.
        let (false, Ok(hello)) = (from.is(Flag::Primary) || control.cluster.is_some(), Hello::parse(message)) else {
            return;
        };
        from.set(Flag::SentHello, true);
        let laddr = from.laddr.map(|laddr| SocketAddr::new(laddr.ip().to_canonical(), laddr.port()));
        let route = from.addr.map(|addr| addr.ip().to_canonical()).zip(laddr);
        let (announced_host, announced_port) = control.config.announced_address();
        let names_this = laddr.is_some_and(|address| {
            let ip = address.ip().to_string().into_bytes();
            let announced = announced_host.is_some_and(|host| host.eq_ignore_ascii_case(hello.primary_host));
            let ports = [address.port(), announced_port];
            (ip == hello.primary_host || announced) && hello.primary_port != 0 && ports.contains(&hello.primary_port)
        });
        let is_replaced = self.with(|monitored| {
            monitored.sentinel_seen(now, &hello, route);
            let address = (String::from_utf8_lossy(hello.host).into_owned(), hello.port);
            monitored.isolation.connected(now, PeerKind::Sentinel, address, from.id);
            !control.is_replica() && monitored.hello(now, &hello, names_this)
        });
        if is_replaced {
            host.log(LogLevel::Warning, log_text::start::REPLACED);
        }
    }

    /// A client has sent `INFO` with this last argument. Only one that may publish hellos is believed to be a Sentinel.
    pub fn note_info(&self, from: &ClientInfo, argument: &[u8]) {
        let ms = argument.strip_prefix(DOWN_AFTER.as_bytes()).and_then(structures::number::parse_u64);
        if let Some(ms) = ms.filter(|_| from.is(Flag::SentHello)) {
            self.with(|monitored| monitored.isolation.set_timeout(u32::try_from(ms).unwrap_or(u32::MAX)));
        }
    }

    /// Finds out whether a silent Sentinel or replica refuses connections. It sends no login.
    pub(crate) fn probe(&self, host: &dyn Host, control: &Control, address: Address) {
        let source = control.config.network.bind_source_addr.clone();
        let peer = Peer { host: address.0.clone(), port: address.1, source, is_upstream: true, ..Peer::default() };
        let command = b"PING\r\n".to_vec();
        let state = self.state.clone();
        let done = move |reply: PeerReply| {
            let is_refused = reply.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
            state.lock().isolation.probed(&address, is_refused);
        };
        host.ask(PeerRequest { peer, command, max_age: Duration::ZERO, timeout: PROBE_TIMEOUT }, Box::new(done));
    }
}

/// The file that lists the Sentinels, in the current directory: CONFIG SET may have changed that.
pub(crate) fn file_name(control: &Control) -> Vec<u8> {
    let name = statefile::SENTINELS.of_port(control.config.main_port()).into_bytes();
    match control.config.general.dir.as_slice() {
        dir @ [b'/', ..] => [dir, b"/", &name].concat(),
        _ => name,
    }
}

/// Where data files end, in the form of the record of a shutdown.
pub(crate) fn position((id, end): (ReplId, ReplOffset)) -> String {
    format!("{id} {end}")
}

/// Whether a client has the name that Sentinels give their connections.
pub fn is_sentinel(info: &ClientInfo) -> bool {
    info.texts.lock().label(Label::Name).starts_with(b"sentinel-")
}
