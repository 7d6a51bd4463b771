//! The parts of a server that a feature may use. A handle cannot run commands, change the role or reach another feature.

use command::registry::Registry;
use config::{Config, Generated};
use engine::Engine;
use engine::background::Background;
use engine::control::Published;
use engine::id::ExecutorId;
use journal::Journal;
use keyspace::Shard;
use persistence::Persistence;
use platform::{Disk, DiskThread, Host};
use session::pubsub::PubSub;
use stats::Counters;

use crate::clients::Clients;
use crate::control::Control;
use crate::life::Life;

/// The tickets with which executors queue for locks on their own account lie above all client IDs.
pub const EXECUTOR_TICKETS: u64 = 1 << 62;

/// Borrowed from the fields of the same names in `Server`.
#[derive(Clone, Copy)]
pub struct Handle<'s> {
    pub host: &'s dyn Host,
    pub disk: &'s dyn Disk,
    /// The thread that writes state files.
    pub disk_thread: &'s DiskThread,
    pub engine: &'s Engine,
    pub journal: &'s Journal,
    pub control: &'s Published<Control>,
    pub persistence: &'s Persistence,
    pub clients: &'s Clients,
    pub life: &'s Life,
    pub registry: &'s Registry,
    pub(crate) pubsub: &'s PubSub,
    pub(crate) counters: &'s [Counters],
}

impl<'s> Handle<'s> {
    /// Milliseconds of the clock that never steps.
    pub fn monotonic_ms(&self) -> u64 {
        self.engine.clock().nanos() / 1_000_000
    }

    /// Locks single shards as executor `me`, which holds no other lock meanwhile.
    pub fn background(&self, me: usize) -> Background<'s, Shard> {
        Background::new(&self.engine.gate, &self.engine.shards, ExecutorId(me as u16), EXECUTOR_TICKETS + me as u64)
    }

    /// Admits the commands that are held again.
    pub fn recheck(&self) {
        self.clients.mailboxes.iter().for_each(|mailbox| mailbox.post(session::Message::Recheck));
    }

    /// Counts changes of executor `me` towards the save points.
    pub fn count_changes(&self, me: usize, changes: u64) {
        stats::add(&self.counters[me].changes, changes);
    }

    /// Sends a message to this server's subscribers.
    pub fn publish(&self, channel: &[u8], message: &[u8]) {
        // The last executor has no event loop, so its messages are delivered at once.
        let owed = self.clients.owed(self.counters.last().expect("a server has executors"));
        owed.publish(self.pubsub, channel, message, 0);
    }

    /// The `role` and `user` lines of a configuration file.
    pub fn user_lines(&self, config: &Config) -> [Generated; 2] {
        crate::users::config_lines(&self.control.load().users, config, self.registry)
    }
}
