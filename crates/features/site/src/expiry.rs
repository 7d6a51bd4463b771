//! When active expiry drops a key or field, and whether that is final.
//!
//! It is final once the wall clock in each peer's last heartbeat has passed the deadline, so active expiry waits for
//! that. It does not wait for an absent peer if the key was created after its link broke, or if memory is short. Then
//! the peer can still bring the key back (`crdt/expiry.rs`).

use std::cell::RefCell;
use std::sync::atomic::Ordering;

use crate::crdt::codec::Codec;
use crate::crdt::{Root, Stamp, Stored};
use keyspace::UnixMillis;
use keyspace::shadow::{DueScan, ROOT};

use crate::{BySlot, Serving, Site};

/// Keys that wait for an absent peer are visited again in each pass. So many of them delay the next pass by a millisecond.
const WAITING_PER_MS: u64 = 50;

/// What the peers allow at one moment.
pub(crate) struct Expiry {
    /// The limit that the present peers set.
    present: BySlot<UnixMillis>,
    /// That of each absent peer, for what was born up to a stamp.
    absent: Vec<(Stamp, BySlot<i64>)>,
}

impl Expiry {
    /// The time by which the deadline of a key or field is judged.
    pub fn limit(&self, key: &[u8], born: Stamp) -> UnixMillis {
        let awaited = self.absent.iter().filter(|(since, _)| born <= *since);
        awaited.map(|(_, heard)| UnixMillis(heard.of_key(key))).fold(self.present.of_key(key), UnixMillis::min)
    }

    /// No limit is later.
    pub fn latest(&self) -> UnixMillis {
        self.present.values().max().unwrap_or(UnixMillis(0))
    }
}

/// Paces the passes over one database of one shard.
#[derive(Default)]
pub(crate) struct Pass {
    waiting: u64,
    next_ms: u64,
}

impl Site {
    /// Says whether memory is close to `maxmemory`.
    pub fn set_memory_short(&self, is_short: bool) {
        self.is_memory_short.store(is_short, Ordering::Relaxed);
    }

    /// Whether a peer may have extended a deadline that has passed here.
    pub(crate) fn may_be_extended(&self, deadline: Option<i64>) -> bool {
        deadline.is_some_and(|at| at >= self.passed_ms.load(Ordering::Relaxed))
    }

    pub(crate) fn expiry(&self, now: UnixMillis) -> Expiry {
        let settings = self.settings.lock().clone();
        let held = self.ledger.lock().settled();
        let mut expiry =
            Expiry { present: held.map(|it| if it.is_some() { now } else { UnixMillis(0) }), absent: Vec::new() };
        // A node that does not serve yet needs no memory for writes, and a peer may be about to connect.
        let is_short = self.is_memory_short.load(Ordering::Relaxed)
            && matches!(self.serving(), Serving::Open | Serving::Unconfirmed);
        let mut passed = held.map(|it| it.map(|_| now.0));
        for (name, _) in &settings.peers {
            let heard = self.ledger.lock().heard_ms(name);
            passed = passed.zip(&heard, |passed, heard| passed.map(|at| at.min(heard)));
            match self.links.lock().get(name).and_then(|link| link.absent_since) {
                Some(_) if is_short => {}
                Some(since) => expiry.absent.push((since, heard)),
                None => expiry.present = expiry.present.zip(&heard, |limit, heard| limit.min(UnixMillis(heard))),
            }
        }
        self.passed_ms.store(passed.values().flatten().min().unwrap_or(0), Ordering::Relaxed);
        expiry
    }

    /// [`keyspace::Shard::due`] for the keys that may be dropped.
    pub fn due(&self, scan: DueScan<'_>, out: &mut Vec<Box<[u8]>>) -> u64 {
        let DueScan { shard, id, db, now, cursor, budget } = scan;
        let (expiry, now_ms) = (self.expiry(now), self.clock.monotonic_ms());
        if expiry.absent.is_empty() {
            return shard.due_by(db, (expiry.latest(), |key| expiry.present.of_key(key)), cursor, budget, out);
        }
        let mut passes = self.expiry_passes.lock();
        let pass = passes.entry((id, db)).or_default();
        if cursor == 0 && now_ms < pass.next_ms {
            return 0;
        }
        // The shadows cannot be read during the scan, so all keys stay due in it.
        let visited = RefCell::new(Vec::<Box<[u8]>>::new());
        let note = |key: &[u8]| {
            visited.borrow_mut().push(key.into());
            UnixMillis(i64::MIN)
        };
        let next = shard.due_by(db, (expiry.latest(), note), cursor, budget, out);
        for key in visited.into_inner() {
            let root = shard.shadow(db, &key).and_then(|it| Stored::<Root>::from_bytes(it.get(ROOT)?).ok());
            let head = root.unwrap_or_default().state.head;
            match head.deadline() {
                Some(at) if expiry.limit(&key, head.created()).is_past(at) && !shard.kept.has(self.map, &key) => {
                    out.push(key)
                }
                Some(at) if expiry.latest().is_past(at) => pass.waiting += 1,
                _ => {}
            }
        }
        if next == 0 {
            *pass = Pass { waiting: 0, next_ms: now_ms + pass.waiting * self.map.shards() as u64 / WAITING_PER_MS };
        }
        next
    }
}
