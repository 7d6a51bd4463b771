//! What the checks read of a simulated server.

use config::directives::aof::AppendFsync;
use journal::{ReplId, ReplOffset};
use node::control::Role;
use persistence::save::Kind;
use replication::LinkStage;

use super::{ServerProgram, pid_of};
use crate::world::{Micros, Pid};

impl ServerProgram<'_> {
    /// Whether it has yet to load its files.
    pub fn is_loading(&self) -> bool {
        self.loads_until.is_some()
    }

    /// Whether it has had `SIGTERM`, and may still be shutting down.
    pub fn is_stopping(&self) -> bool {
        self.clock.micros() < self.stops_until
    }

    /// Whether its link has acknowledged a primary's stream.
    pub fn streams(&self) -> bool {
        self.traffic.streams
    }

    /// Whether its link has been in a full sync since the last [`Self::take_full_sync`].
    pub fn has_full_sync(&self) -> bool {
        self.traffic.has_full_sync
    }

    /// Whether its link has been in a full sync since the last call.
    pub fn take_full_sync(&mut self) -> bool {
        let is_over = self.traffic.streams;
        if is_over { std::mem::take(&mut self.traffic.has_full_sync) } else { self.traffic.has_full_sync }
    }

    /// The codec of each of its replicas.
    pub fn codecs(&self) -> Vec<Option<&'static str>> {
        let codec = |replica: &replication::Replica| replica.announced().codec.map(|codec| codec.name());
        self.server.replication.with(|state| state.replicas().iter().map(codec).collect())
    }

    /// Whether its snapshot thread is working on a full sync.
    pub fn sends_snapshot(&self) -> bool {
        self.job.is_some() && self.server.persistence.running() == Some(Kind::Sync)
    }

    /// The value of a string key, without a trace in the server.
    pub fn glance(&mut self, key: &[u8]) -> bool {
        self.threads.length(key).is_some() || !self.unapplied(key).is_empty()
    }

    /// The length of a list, in the same way.
    pub fn length(&mut self, key: &[u8]) -> usize {
        self.threads.length(key).unwrap_or(0) + self.unapplied(key).len()
    }

    /// One element of a list, in the same way.
    pub fn element(&mut self, key: &[u8], index: usize) -> Option<Vec<u8>> {
        match index.checked_sub(self.threads.length(key).unwrap_or(0)) {
            Some(beyond) => self.unapplied(key).into_iter().nth(beyond),
            None => self.threads.read_list(key, |list| list.get(index, |item| item.to_vec()))?,
        }
    }

    /// The elements of a list, in the same way.
    pub fn elements(&mut self, key: &[u8]) -> Vec<Vec<u8>> {
        let all = |list: &value::List| (0..list.len()).filter_map(|at| list.get(at, |item| item.to_vec())).collect();
        [self.threads.read_list(key, all).unwrap_or_default(), self.unapplied(key)].concat()
    }

    /// Whether requests may be parked behind a slow command.
    pub fn is_contended(&self) -> bool {
        !self.threads.is_calm()
    }

    /// Whether a slow apply is under way, for which reads wait.
    pub fn is_applying(&self) -> bool {
        self.slow_apply.is_some()
    }

    /// Whether it leads under a durability roster.
    pub fn leads(&self) -> bool {
        self.server.control.load().authority.leads()
    }

    /// Whether it leads, and would answer a read now.
    pub fn answers_reads(&self) -> bool {
        let authority = self.server.control.load().authority;
        authority.leads()
            && authority.verdict(false).reason().is_none()
            && !self.server.durability.read_lease().has_expired(self.server.monotonic_ms())
    }

    /// Whether it takes writes.
    pub fn is_primary(&self) -> bool {
        self.server.control.load().role == Role::Primary
    }

    /// Whether it is about to give its place to a replica (FAILOVER).
    pub fn hands_over(&self) -> bool {
        self.server.replication.with(|state| state.is_handing_over())
    }

    /// Whether whatever it has answered is on its disk.
    pub fn is_durable(&self) -> bool {
        let control = self.server.control.load();
        control.config.aof.appendonly && control.config.aof.appendfsync == AppendFsync::Always
    }

    /// Whom it follows, and whether the link is up.
    pub fn follows(&self) -> Option<(Pid, bool)> {
        match &self.server.control.load().role {
            Role::Primary => None,
            Role::Replica { host, online, .. } => Some((host.parse().ok().and_then(pid_of)?, *online)),
        }
    }

    /// Whether a snapshot of its primary is on the way, so that what it has is about to go.
    pub fn is_syncing(&self) -> bool {
        self.server.replication.with(|state| state.link().stage) == LinkStage::Sync
    }

    /// Whether it has all that its primary had a moment ago.
    pub fn is_in_sync(&self) -> bool {
        self.follows().is_some_and(|(_, online)| online) && !self.server.replication.with(|state| state.is_hollow())
    }

    /// When its primary was last heard.
    pub fn heard_primary(&self) -> Micros {
        self.heard
    }

    /// Takes the events that a Sentinel has told of: when, which, and about what.
    pub fn take_events(&self) -> Vec<(Micros, String, String)> {
        std::mem::take(&mut *self.desk.events.lock())
    }

    /// Takes the votes that this Sentinel has received: the voter, the candidate and the epoch.
    pub fn take_received_votes(&mut self) -> Vec<(Pid, String, u64)> {
        self.watcher.as_mut().map_or_default(|watcher| std::mem::take(&mut watcher.votes))
    }

    /// Takes the votes that it has told of.
    pub fn take_votes(&self) -> Vec<(String, u64)> {
        std::mem::take(&mut *self.desk.votes.lock())
    }

    /// Whether it has set keys of a slot aside.
    pub fn set_aside(&self, slot: cluster::Slot) -> bool {
        self.server.cluster.as_ref().is_some_and(|node| node.aside.has(slot))
    }

    /// The history and its end here.
    pub fn position(&self) -> (ReplId, ReplOffset) {
        (self.server.journal.history().id, self.server.journal.end())
    }
}
