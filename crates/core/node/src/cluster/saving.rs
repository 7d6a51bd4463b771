//! When `nodes.conf` is written, and what waits for it. The disk thread does the writing.
//!
//! | Change | The file is | What waits |
//! |---|---|---|
//! | A vote, a new epoch, a slot that was added or taken | fsynced at once | The command's reply, and packets (`cluster-driver/src/outgoing.rs`) |
//! | The same, if it changes this node's role or data | fsynced at once | Also the AOF and replicas |
//! | Any other command | written at once, fsynced within a second | Its reply |
//! | A slot that is new, or open for migration | fsynced at the latest when the slot is used | Replies on that slot, and then the AOF and replicas |
//! | Gossip | fsynced within a second | Nothing |
//!
//! An fsync takes milliseconds, and moving one slot changes the file about ten times on several nodes.

use ::cluster::{Cluster, Due};
use config::Config;
use config::directives::cluster::ConfigSaveBehavior;
use keyspace::UnixMillis;
use platform::{DiskThread, Host, LogLevel};

use super::ClusterNode;

/// For how long a change that nothing waits for may be without an fsync.
const LATEST_MS: i64 = 1000;

/// The kinds of write, weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Write {
    /// Without an fsync, and a failure does not matter.
    Refresh,
    Unsynced,
    Synced,
}

/// How far the file is behind the state machine.
#[derive(Default, Debug)]
pub(super) struct PendingSave {
    requested: Option<Write>,
    /// The time of the oldest change for which no fsync is requested.
    unsynced_since: Option<UnixMillis>,
    /// The pass of the disk thread with the last requested fsync.
    sync_pass: u64,
    /// The same for the last promise.
    promise_pass: u64,
    /// The next write only repeats one that has failed.
    is_retry: bool,
}

impl PendingSave {
    fn request(&mut self, disk: &DiskThread, write: Write) -> u64 {
        self.requested = self.requested.max(Some(write));
        let pass = disk.request();
        if write == Write::Synced {
            (self.unsynced_since, self.sync_pass) = (None, pass);
        }
        pass
    }
}

impl ClusterNode {
    /// The file is out of date. Returns the pass of the disk thread that a command's reply waits for, or 0.
    pub fn config_changed(&self, disk: &DiskThread, now: UnixMillis, by: Due) -> u64 {
        let mut save = self.pending_save.lock();
        save.unsynced_since.get_or_insert(now);
        save.is_retry &= matches!(by, Due::Soon);
        match by {
            Due::Soon => 0,
            Due::Answer => save.request(disk, Write::Unsynced),
            Due::Promise => {
                save.promise_pass = save.request(disk, Write::Synced);
                save.promise_pass
            }
        }
    }

    /// Only a time in the file is out of date.
    pub(crate) fn refresh_config(&self, disk: &DiskThread) {
        self.pending_save.lock().request(disk, Write::Refresh);
    }

    /// The pass after which all promises so far are durable.
    pub(crate) fn promise_pass(&self) -> u64 {
        self.pending_save.lock().promise_pass
    }

    /// Makes all changes so far durable. Returns the pass that does.
    pub fn sync_config(&self, disk: &DiskThread) -> u64 {
        let mut save = self.pending_save.lock();
        if save.unsynced_since.is_some() { save.request(disk, Write::Synced) } else { save.sync_pass }
    }

    /// The same, if the oldest has waited long enough.
    pub fn sync_config_if_due(&self, disk: &DiskThread, now: UnixMillis) {
        let mut save = self.pending_save.lock();
        // The clock may have been set back.
        if save.unsynced_since.is_some_and(|since| (now.0 - since.0).abs() >= LATEST_MS) {
            save.request(disk, Write::Synced);
        }
    }

    /// Writes the file if that was requested. Returns false if it has failed and the server must stop.
    pub(crate) fn write_config(&self, host: &dyn Host, config: &Config, now: UnixMillis) -> bool {
        let Some(write) = self.pending_save.lock().requested.take() else { return true };
        let Err(why) = self.save(&self.ask(Cluster::saved_config), write == Write::Synced) else { return true };
        if write == Write::Refresh {
            host.log(LogLevel::Verbose, &why);
            return true;
        }
        let is_retry = {
            let mut save = self.pending_save.lock();
            save.unsynced_since = Some(now);
            std::mem::replace(&mut save.is_retry, true)
        };
        let stops = config.cluster.config_save_behavior == ConfigSaveBehavior::Sync;
        let complains = self.may_complain(now);
        if !is_retry || stops || complains {
            host.log(LogLevel::Warning, &why);
        }
        if stops {
            host.log(LogLevel::Warning, log_text::cluster_node::CANNOT_SAVE);
        } else if complains {
            host.log(LogLevel::Warning, log_text::cluster_node::SAVE_IGNORED);
        }
        !stops
    }
}
