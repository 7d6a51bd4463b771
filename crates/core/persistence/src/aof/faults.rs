//! A full or failing disk.
//!
//! | State | The AOF | New writes | Under `durability replicated` |
//! |---|---|---|---|
//! | On the reserve | is written | are refused | commits go on, and so do reads |
//! | Stuck | is retried ten times a second | are refused | replies and acknowledgements wait, and a replica stops applying |

use std::sync::atomic::Ordering;

use config::Config;
use config::directives::aof::AppendFsync;
use config::directives::replication::Durability;
use platform::DiskError;

use super::{Aof, AofError, Trouble, Writer};

/// How much the journal may grow during a fault, by heartbeats and expiry, before the AOF stops holding it in memory.
const MAX_GROWTH: u64 = 64 << 20;

/// Whether this configuration has a server wait for its disk, where Redis would exit or acknowledge unwritten data.
pub fn outlasts_failures(config: &Config) -> bool {
    config.replication.durability == Durability::Replicated || config.membership.is_some()
}

impl Aof {
    /// True from a failed write or fsync until a retry succeeds, and while the disk is full but for its reserve.
    pub fn is_failing(&self) -> bool {
        self.is_stuck() || self.is_on() && self.is_on_reserve.load(Ordering::Acquire)
    }

    /// True from a failed write or fsync until a retry succeeds.
    pub fn is_stuck(&self) -> bool {
        self.is_on() && (self.has_failed() || self.has_sync_failed.load(Ordering::Acquire))
    }

    /// Whether a start would find all that has reached the level of `appendfsync`. A failed write loses none of that. A
    /// failed fsync may lose what was only written.
    pub fn holds_acknowledged(&self, config: &Config) -> bool {
        let is_level_kept =
            config.aof.appendfsync == AppendFsync::Always || !self.has_sync_failed.load(Ordering::Acquire);
        self.is_on() && is_level_kept && matches!(self.trouble(config), None | Some(Trouble::Unsynced))
    }

    /// Whether the last flush has failed.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    /// Why it has failed.
    pub fn fault(&self) -> Option<AofError> {
        self.has_failed().then(|| self.health.lock().fault.clone())?
    }

    /// Why new writes are to be refused.
    pub fn refusal(&self) -> Option<AofError> {
        self.fault().or_else(|| self.is_on_reserve.load(Ordering::Acquire).then(|| DiskError::no_space().into()))
    }

    /// Bounds the memory of a long fault. Beyond the bound, only a rewrite ends it. It waits for the disk.
    pub fn limit_backlog(&self) {
        if let Some(state) = &mut *self.lock()
            && self.has_failed()
            && self.journal.end().0 > self.health.lock().failed_at + MAX_GROWTH
        {
            state.log.give_up_journal();
        }
    }

    pub(super) fn set_fault(&self, fault: Option<AofError>) {
        let mut health = self.health.lock();
        if fault.is_some() && health.fault.is_none() {
            health.failed_at = self.journal.end().0;
        }
        // Every flush ends here, and every I/O thread reads the flag.
        if self.has_failed() != fault.is_some() {
            self.has_failed.store(fault.is_some(), Ordering::Release);
        }
        health.fault = fault;
    }

    /// Extends the space that is allocated ahead in the increment, and notes whether the disk is full.
    pub(super) fn follow_reserve(&self, log: &mut Writer) {
        let is_on_reserve = !log.keep_headroom() || self.platform.disk.is_on_reserve();
        if self.is_on_reserve.load(Ordering::Relaxed) != is_on_reserve {
            self.is_on_reserve.store(is_on_reserve, Ordering::Release);
            self.platform.host.wake_control();
            match is_on_reserve {
                true => self.platform.warning("The disk of dir is full. Writes are refused until there is room"),
                false => self.platform.notice("The disk of dir has room again"),
            }
        }
    }
}
