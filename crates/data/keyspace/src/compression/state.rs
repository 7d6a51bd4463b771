//! The state of compression that all shards of a server share.

use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64};

use value::compression::Compressor;

/// How many entries a sweep examines without a saving before it gives up. That takes a few milliseconds.
const MAX_CREDIT: i64 = 1 << 16;

/// How many recently written keys are remembered.
const RECENT_KEYS: usize = 16 << 10;
/// Set in a remembered hash once its key has been written again.
const REWRITTEN: u64 = 1;
/// The values of keys that keep changing stay plain, within this fraction of the memory limit.
const CHANGING_SHARE: u64 = 64;
const CHANGING_SHARE_OF_CACHE: u64 = 4;
/// Stands for the limit until it is reported.
const ASSUMED_LIMIT: u64 = 1 << 30;

/// What the server's configuration and state ask of compression.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Nothing more is compressed.
    Off,
    /// Writes compress only near the memory limit.
    On,
    /// Writes compress, because slots are being imported.
    Importing,
    /// Writes compress, and also train, because no client waits for them.
    Loading,
}

/// The dictionaries, and what decides whether a write or a sweep compresses.
#[derive(Default)]
pub struct Compression {
    /// The dictionaries and the statistics.
    pub compressor: Compressor,
    /// The bytes that were freed by shrinking stored values, which leaves pages partly empty. Defragmentation lowers it.
    pub freed_bytes: AtomicU64,
    /// When the latest training began, in nanoseconds of the monotonic clock.
    pub training_start: AtomicU64,
    mode: AtomicU8,
    is_evicting: AtomicBool,
    is_near_limit: AtomicBool,
    limit: AtomicU64,
    /// How many more entries sweeps may examine.
    credit: AtomicI64,
    recent: OnceLock<Box<[AtomicU64]>>,
}

impl Compression {
    /// The current mode.
    #[inline]
    pub fn mode(&self) -> Mode {
        match self.mode.load(Relaxed) {
            0 => Mode::Off,
            1 => Mode::On,
            2 => Mode::Importing,
            _ => Mode::Loading,
        }
    }

    /// Changes the mode.
    pub fn set_mode(&self, mode: Mode) {
        if self.mode.swap(mode as u8, Relaxed) != mode as u8 {
            self.renew_credit();
            self.forget_writes();
            if mode == Mode::Off {
                self.compressor.reset();
            }
        }
    }

    /// Reports the server's memory use and its limit.
    pub fn set_memory(&self, used: u64, limit: u64) {
        let is_near = used > limit / 16 * 15;
        if (self.is_near_limit(), self.limit.load(Relaxed)) != (is_near, limit) {
            self.is_near_limit.store(is_near, Relaxed);
            self.limit.store(limit, Relaxed);
            self.renew_credit();
        }
    }

    /// Whether memory is so short that recently used values are compressed too.
    pub fn is_near_limit(&self) -> bool {
        self.is_near_limit.load(Relaxed)
    }

    /// Whether a sweep is likely to find something.
    pub fn has_credit(&self) -> bool {
        self.credit.load(Relaxed) > 0
    }

    /// Lets sweeps search again, because many values may be plain.
    pub fn renew_credit(&self) {
        self.credit.store(MAX_CREDIT, Relaxed);
    }

    /// The data do not fit even compressed. In such a cache, values that change are not worth compressing again and again.
    pub fn note_eviction(&self) {
        if !self.is_evicting() {
            self.is_evicting.store(true, Relaxed);
        }
    }

    pub(super) fn is_evicting(&self) -> bool {
        self.is_evicting.load(Relaxed)
    }

    /// Forgets that, and which keys keep changing.
    pub fn forget_writes(&self) {
        self.is_evicting.store(false, Relaxed);
        self.recent.get().into_iter().flatten().for_each(|slot| slot.store(0, Relaxed));
    }

    pub(super) fn add_credit(&self, entries: i64) {
        // An update that is lost to another thread only makes a sweep a little shorter or longer.
        self.credit.store((self.credit.load(Relaxed) + entries).clamp(0, MAX_CREDIT), Relaxed);
    }

    /// A value was left plain near the limit. Sweeps may spend a fraction of the time that this has saved on finding it.
    pub(super) fn note_left_plain(&self, len: usize) {
        self.add_credit(len as i64 / 16);
    }

    /// Remembers a write, and returns whether its key keeps changing.
    pub(super) fn note_write(&self, hash: u64, len: usize) -> bool {
        let slot = self.slot(hash, len);
        let former = slot.load(Relaxed);
        if former == hash & !REWRITTEN {
            slot.store(hash | REWRITTEN, Relaxed);
            self.note_left_plain(len);
        } else if former != hash | REWRITTEN {
            slot.store(hash & !REWRITTEN, Relaxed);
            return false;
        }
        true
    }

    pub(super) fn keeps_changing(&self, hash: u64, len: usize) -> bool {
        self.slot(hash, len).load(Relaxed) == hash | REWRITTEN
    }

    /// Longer values compete for fewer slots, which bounds their memory.
    fn slot(&self, hash: u64, len: usize) -> &AtomicU64 {
        let slots = self.recent.get_or_init(|| (0..RECENT_KEYS).map(|_| AtomicU64::new(0)).collect());
        let limit = Some(self.limit.load(Relaxed)).filter(|limit| *limit > 0).unwrap_or(ASSUMED_LIMIT);
        let share = if self.is_evicting() { CHANGING_SHARE_OF_CACHE } else { CHANGING_SHARE };
        let usable = limit / share / len.next_power_of_two() as u64;
        &slots[((hash >> 32) % usable.clamp(1, RECENT_KEYS as u64)) as usize]
    }
}
