//! Questions and orders that combine the replication state with the server's other parts.

use std::sync::Arc;

use authority::dataset::DataState;
use authority::monitored::{Activity, Monitored, Start};
use config::Config;
use engine::operation::Sink;
use journal::Journal;
use platform::disk;
use replication::feed::Source;
use roster::weaken::{Rule, is_weak};
use session::Message;

use super::Server;
use crate::control::Control;
use crate::watched;

/// Discards writes that must not be propagated: those of a replica's clients, and imported ones.
pub struct NoLog(pub Arc<Journal>);

impl Sink for NoLog {
    fn is_awake(&self) -> bool {
        false
    }

    fn append(&self, _: &journal::Operation) -> u64 {
        self.0.end().0
    }

    fn end(&self) -> u64 {
        self.0.end().0
    }
}

impl Server {
    /// What its replicas are fed from.
    pub(crate) fn feed_source<'a>(&'a self, config: &'a Arc<Config>) -> Source<'a> {
        let Server { replication, journal, persistence, .. } = self;
        Source { replication, journal, persistence, host: &*self.host, clock: self.engine.clock(), config }
    }

    /// How many replicas have acknowledged this offset.
    pub fn replicas_at(&self, offset: u64) -> i64 {
        self.replication.with(|state| state.online().filter(|replica| replica.acked() >= offset).count() as i64)
    }

    /// How many replicas have synced this offset to their AOF.
    pub fn replicas_durable_at(&self, offset: u64) -> i64 {
        self.replication.with(|state| state.online().filter(|replica| replica.fsynced() >= offset).count() as i64)
    }

    /// Whether `min-replicas-to-write` forbids writes at this moment.
    #[inline]
    pub fn too_few_replicas(&self, control: &Control) -> bool {
        let wanted = control.config.replication.min_replicas_to_write as usize;
        wanted > 0 && self.has_fewer_good_replicas(control, wanted)
    }

    #[inline(never)]
    fn has_fewer_good_replicas(&self, control: &Control, wanted: usize) -> bool {
        let good = self.replication.with(|state| state.good_replicas(&control.config, self.engine.now().0));
        good.is_some_and(|good| good < wanted)
    }

    /// Disconnects all replicas after sending them what the journal has now. The caller holds the global lock.
    pub fn disconnect_replicas(&self) {
        self.replication.with(|state| state.end_streams(self.journal.end().0));
        for replica in self.replication.replicas() {
            if replica.is_online() {
                self.clients.mailboxes[replica.info().thread].post(Message::Stream);
            } else {
                self.kill(replica.info());
            }
        }
    }

    /// Whether the data were flushed for a full sync that has not completed, or are damaged. A file that still holds
    /// them must not be replaced.
    pub fn is_emptied(&self) -> bool {
        self.replication.with(|state| state.is_hollow()) && self.engine.counts().is_empty()
            || self.control.load().is_damaged
    }

    /// Updates what this server reports about its data under `durability replicated`.
    pub fn describe_data(&self) {
        let has_unapplied_writes = self.engine.lag.bytes() > self.replication.keepalive_bytes();
        self.durability.describe_data(has_unapplied_writes || self.engine.counts().values().any(|it| it.keys > 0));
    }

    /// Whether a test has weakened the rule that this command waits until all stored writes are applied.
    #[inline]
    pub(crate) fn skips_pin(command: &str) -> bool {
        is_weak(Rule::Apply) && matches!(command, "exec" | "replicaof" | "slaveof")
            || is_weak(Rule::Base) && command == "bgrewriteaof"
    }

    /// Tells the roster's machine in which shard this cluster node is, and which nodes there are.
    pub fn enter_shard(&self, state: &mut replication::durability::State, at: roster::Moment) {
        let Some(view) = self.cluster.as_ref().map(|node| node.view()) else { return };
        let mut primaries = std::collections::BTreeMap::<&[u8], usize>::new();
        for node in view.nodes() {
            *primaries.entry(&node.availability_zone).or_default() += usize::from(node.is_primary);
        }
        let owners: std::collections::BTreeSet<_> = view.ranges().iter().map(|(.., at)| view.node(*at).id).collect();
        let nodes = view.nodes().iter().map(|node| {
            let [host, zone] = [&node.ip, &node.availability_zone].map(|it| String::from_utf8_lossy(it).into_owned());
            let (zone_primaries, is_primary) = (primaries[&node.availability_zone[..]], owners.contains(&node.id));
            (node.id.to_string(), roster::Place { host, zone, zone_primaries, is_primary })
        });
        let shard = roster::GroupId::named(view.me().shard.as_bytes());
        state.member.set_cluster(at.now, shard, view.me().id.to_string(), nodes.collect());
        state.member.set_all_vote(at.now, view.counts_all_nodes());
        state.member.set_shard_size(view.nodes().iter().filter(|node| node.shard == view.me().shard).count());
    }

    /// Whether `durability replicated` has no roster yet.
    pub(crate) fn is_founding_group(&self) -> bool {
        self.durability.with(|it, _| it.member.roster().is_none()) == Some(true)
    }

    /// The replication IDs for a snapshot. A primary stores a new ID only once it has written under it, or a replica or
    /// the archive may know it. So restarts alone do not change what its files say.
    pub fn history_to_store(&self) -> journal::History {
        let (history, control) = (self.journal.history(), self.control.load());
        let is_known =
            control.is_replica() || self.replication.has_had_replicas() || control.config.archive.url.is_some();
        history.previous().filter(|_| !is_known && self.has_unused_id()).unwrap_or(history)
    }

    /// Whether nothing has been journaled since the replication ID changed.
    pub fn has_unused_id(&self) -> bool {
        self.journal.history().second().is_some_and(|(_, fork)| fork == self.journal.end())
    }

    /// Whether a Sentinel is connected. After a restart without its directory, a server has no other sign of them until a hello.
    pub fn has_sentinel_client(&self) -> bool {
        self.clients.connected.all().iter().any(|info| watched::is_sentinel(info))
    }

    /// The data are loaded. Returns whether writes have to wait for the Sentinels.
    pub fn recall_sentinels(&self, control: &Control) -> bool {
        let is_untracked = self.journal.history().second().is_none() && control.config.aof.appendonly;
        let has_keys = !self.engine.counts().is_empty();
        self.watched.with(|monitored| monitored.loaded(!has_keys || self.persistence.aof.is_unshared(), is_untracked));
        if self.is_sentinel() {
            return false;
        }
        let (name, is_in_cluster) = (watched::file_name(control), control.cluster.is_some());
        let text = if is_in_cluster { None } else { self.disk.read(disk::path(&name)).ok().flatten() };
        let history = self.journal.history();
        let (is_primary, file) = (!control.is_replica(), text.map(|text| (name, text)));
        let loaded = history.second().map(|(_, end)| (history.last_written(end), end));
        self.persistence.note_loaded_file(loaded.filter(|_| is_primary && !control.config.aof.appendonly));
        let position = loaded.map_or_default(watched::position);
        let start = Start { is_primary, is_in_cluster, has_keys, position, file };
        self.watched.with(|monitored| monitored.start(self.sentinel_time(), start))
    }

    /// Whether a roster decides which copy is complete, in place of [`DataState`].
    pub fn has_roster(&self, control: &Control) -> bool {
        self.durability.is_on() || control.config.group.list.is_some()
    }

    /// `master_data_state`, which only a primary without a roster has.
    pub fn data_state(&self, control: &Control) -> Option<DataState> {
        let has_state = !control.is_replica() && !control.loading && !self.has_roster(control);
        has_state.then(|| self.with_settlement(control, |monitored| monitored.state()))
    }

    /// Like `watched.with`, after this primary has settled if that is due.
    pub fn with_settlement<R>(&self, control: &Control, step: impl FnOnce(&mut Monitored) -> R) -> R {
        let (is_held, has_roster) = (control.keeps_still(), self.has_roster(control));
        // The data offset begins when the files are loaded.
        let has_written = !control.loading && self.data_offset.has_changed();
        let activity = Activity { has_written, is_held, has_roster, lacks_replicas: self.too_few_replicas(control) };
        self.watched.with(|monitored| {
            monitored.observe(self.sentinel_time(), activity);
            step(monitored)
        })
    }
}
