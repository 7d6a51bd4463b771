//! What clients take: buffers, arguments, transactions, registrations; and `maxmemory-clients`, the limit of all of them together.
//!
//! ```text
//!   a client was read from, has run, or was sent something ─► what it takes now ─► its thread's sum ─┐
//!                                                    all sums > limit: the largest clients are closed ◄┘
//! ```
//!
//! The sum is an account of the [`Ledger`], so it also counts against `maxmemory`. Only when it exceeds the limit are all clients
//! visited. Replicas, our primary and the links of slot migrations do not count.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use config::Config;
use keyspace::{Account, Ledger};
use log_text::Complaint;
use session::{Client, ClientInfo, ClientKind, ClientRegistry, Flag};
use structures::hint::cold_path;

/// Output up to this counts for no limit.
pub const STATIC_OUTPUT: usize = 16 * 1024;

/// An input buffer that is larger than this is cut when its client has come to send less.
pub const LARGE_INPUT: usize = 32 * 1024;

/// A smaller limit is taken for this one, so that somebody can still connect and mend it.
const LEAST: u64 = 128 * 1024;

/// When nobody can be closed, nobody is looked for again for so long.
const PATIENCE_MS: i64 = 100;

/// The limit, and what became of it.
#[derive(Default)]
pub struct ClientMemory {
    /// In bytes; 0 if there is none.
    limit: AtomicU64,
    /// It was changed, and nobody has looked at all clients since.
    is_new: AtomicBool,
    /// Until when nothing can be done.
    rests_until: AtomicI64,
    /// What closed clients take until their threads have noticed.
    leaving: AtomicI64,
    /// Limits how often it is logged that no client can be evicted.
    pub(crate) complaint: Complaint,
}

impl ClientMemory {
    /// Whether there is a limit.
    #[inline]
    pub fn is_limited(&self) -> bool {
        self.limit.load(Ordering::Relaxed) != 0
    }

    /// Bytes of closed clients that are about to be freed.
    pub(super) fn leaving(&self) -> u64 {
        self.leaving.load(Ordering::Relaxed).max(0) as u64
    }

    /// Takes the limit from the configuration. A new one is kept to when the turn of the client ends that has set it.
    pub fn configure(&self, config: &Config) {
        let limit = config.clients.maxmemory_clients.of(config.memory_limit()).map_or(0, |bytes| bytes.max(LEAST));
        self.rests_until.store(0, Ordering::Relaxed);
        if self.limit.swap(limit, Ordering::Relaxed) != limit {
            self.is_new.store(true, Ordering::Relaxed);
        }
    }
}

/// What a client takes, in bytes. An input buffer in which nothing is left does not count, nor what a former request has left free
/// in it while a command runs: that is given back soon. Room for a request that is still arriving does.
pub fn of(info: &ClientInfo) -> u64 {
    let bytes = |part: &AtomicU64| part.load(Ordering::Relaxed);
    let query = bytes(&info.query_used);
    let query = match bytes(&info.query_free) {
        _ if query == 0 => 0,
        free if bytes(&info.args_bytes) == 0 => query + free,
        free => query + free.min(LARGE_INPUT as u64),
    };
    let output = bytes(&info.output).saturating_sub(STATIC_OUTPUT as u64);
    let parts = [&info.args_bytes, &info.multi_bytes, &info.registered];
    let itself = size_of::<Client>() + size_of::<ClientInfo>();
    parts.into_iter().map(bytes).sum::<u64>() + query + output + itself as u64
}

/// Whether a client counts for the limit. What is closed already does not.
fn counts(info: &ClientInfo) -> bool {
    matches!(info.kind(), ClientKind::Normal | ClientKind::PubSub)
        && !info.is(Flag::CloseAsap)
        && !info.is(Flag::SlotImport)
        && !info.is(Flag::SlotExport)
}

impl ClientMemory {
    /// Counts what a client takes now. Returns whether clients may have to be evicted.
    pub(crate) fn weigh(&self, ledger: &Ledger, client: &mut Client, now: impl FnOnce() -> i64) -> bool {
        let saving = client.out.bytes.saving() as u64;
        let weight = if counts(&client.info) { of(&client.info).saturating_sub(saving) } else { 0 };
        ledger.resize(Account::Clients, std::mem::replace(&mut client.memory.total, weight) as usize, weight as usize);
        if !self.is_limited() {
            return false;
        }
        cold_path();
        let is_new = self.is_new.load(Ordering::Relaxed) && self.is_new.swap(false, Ordering::Relaxed);
        let is_over = ledger.bytes(Account::Clients) > self.limit.load(Ordering::Relaxed);
        is_new || is_over && now() >= self.rests_until.load(Ordering::Relaxed)
    }

    /// A client has disconnected.
    pub fn forget(&self, ledger: &Ledger, client: &mut Client) {
        let leaving = client.info.leaving.swap(-1, Ordering::Relaxed);
        self.leaving.fetch_sub(leaving.max(0), Ordering::Relaxed);
        ledger.resize(Account::Clients, std::mem::take(&mut client.memory.total) as usize, 0);
    }

    /// Evicts clients, the largest first, until the others are within the limit. Returns false if the limit is still exceeded.
    /// Threads that do this at the same time choose the same clients, so a client that is closed already counts as evicted.
    pub(crate) fn make_room(&self, connected: &ClientRegistry, now: i64, mut close: impl FnMut(&ClientInfo)) -> bool {
        let limit = self.limit.load(Ordering::Relaxed);
        if limit == 0 {
            return true;
        }
        let all = connected.all().into_iter().filter(|info| counts(info)).map(|info| (of(&info), info));
        let mut all: Vec<(u64, Arc<ClientInfo>)> = all.collect();
        let mut total: u64 = all.iter().map(|(bytes, _)| bytes).sum();
        if total <= limit {
            return true;
        }
        all.retain(|(_, info)| !info.is(Flag::NoEvict));
        all.sort_by_key(|(bytes, info)| (std::cmp::Reverse(*bytes), info.id));
        for (bytes, info) in all {
            if info.leaving.compare_exchange(0, bytes as i64, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
                self.leaving.fetch_add(bytes as i64, Ordering::Relaxed);
            }
            close(&info);
            total -= bytes;
            if total <= limit {
                return true;
            }
        }
        self.rests_until.store(now + PATIENCE_MS, Ordering::Relaxed);
        false
    }
}
