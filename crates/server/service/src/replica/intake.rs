//! Appends a link's stream to the journal, and says what may be acknowledged. It takes no lock of the keyspace.
//!
//! Each operation is appended once: by the applier when it has run, or earlier by the receiver. The receiver stops before
//! an operation that this server cannot run, or whose effect belongs in a state file that only the applier can change.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use engine::lag::ApplyLag;
use journal::DbIndex;
use node::control::{Control, Pause, PauseReason};
use node::import::{Renamed, Resolved, Source};
use node::replication::gate;
use node::run::effects::durability::flush_aof;
use node::server::Server;
use parking_lot::Mutex;
use replication::follower::Store;
use replication::stream::{Batch, Operation};
use resp::args::Args;
use session::{ClientInfo, Flag};

use crate::shared::SharedConfig;

/// Where an operation ends in its batch, and the database of the stream there.
type End = (usize, Option<DbIndex>);

/// What the two threads of one link share.
pub struct Intake<'s> {
    server: &'s Server,
    generation: u64,
    has_greeted: bool,
    primary: Arc<ClientInfo>,
    /// Held from an append until the lag and the roster agree with it.
    appending: Mutex<()>,
}

impl<'s> Intake<'s> {
    pub(super) fn new(server: &'s Server, generation: u64, has_greeted: bool, primary: Arc<ClientInfo>) -> Arc<Self> {
        Arc::new(Intake { server, generation, has_greeted, primary, appending: Mutex::new(()) })
    }

    /// Whether this server still follows the link's primary, even if the connection was killed.
    pub(super) fn follows(&self) -> bool {
        self.generation == self.server.replication.generation() && !self.server.is_over()
    }

    /// Whether the link may continue.
    pub(super) fn is_current(&self) -> bool {
        self.follows() && !self.primary.is(Flag::CloseAsap) && (self.has_greeted || !self.server.durability.is_on())
    }

    /// The first operations of the batch have run, and their shards are still locked. Returns their end in the stream.
    pub(super) fn applied(&self, batch: &Batch, ends: &[End]) -> u64 {
        let (_appending, lag) = (self.appending.lock(), self.lag());
        let Some(start) = lag.applied() else { return self.append(batch, ends) };
        let (stored, size) = (lag.bytes() as usize, ends.last().map_or(0, |end| end.0));
        if size > stored {
            let (mut rest, skipped) = (batch.clone(), ends.partition_point(|end| end.0 <= stored));
            rest.take(skipped);
            self.append(&rest, &Vec::from_iter(ends[skipped..].iter().map(|(end, db)| (end - stored, *db))));
        }
        lag.advance(size as u64);
        start + size as u64
    }

    /// Appends operations that change data, or a single one that does not. Returns the journal's end.
    fn append(&self, batch: &Batch, ends: &[End]) -> u64 {
        let (server, count) = (self.server, ends.len());
        let (start, end) = server.journal.append_parsed(&batch.bytes(count), ends, batch.may_have_messages(count));
        let Some(keepalive) = batch.operations().next().filter(|first| count == 1 && changes_no_data(first)) else {
            server.replication.set_keepalive_bytes(0);
            return end.0;
        };
        server.replication.set_keepalive_bytes(server.replication.keepalive_bytes() + end.0 - start.0);
        keepalive.commands().for_each(|args| gate::note_heartbeat(server, &args));
        end.0
    }

    /// The operations at the start of the batch that one append can store ahead. They begin within `room` bytes.
    fn storable(&self, batch: &Batch, room: u64) -> Vec<End> {
        let control = &self.server.control.load();
        if !self.is_current()
            || !control.config.replication.replica_read_only
            || control.pauses[PauseReason::Client as usize].what != Pause::None
            || self.server.persistence.aof.has_failed()
        {
            return Vec::new();
        }
        let (mut ends, mut size, mut db) = (Vec::new(), 0, self.server.journal.stream_db().unwrap_or_default());
        for operation in batch.operations() {
            let is_alone = changes_no_data(&operation);
            let fits = (size as u64) < room && (!is_alone || ends.is_empty());
            let Some(next_db) = self.database_after(control, &operation, db).filter(|_| fits) else { break };
            (size, db) = (size + operation.size(), next_db);
            ends.push((size, Some(db)));
            if is_alone {
                break;
            }
        }
        ends
    }

    /// The stream's database after an operation; `None` if the operation has to be applied before it is stored.
    fn database_after(&self, control: &Control, operation: &Operation<'_>, db: DbIndex) -> Option<DbIndex> {
        let has_config =
            |stamp: &[u8]| SharedConfig::of(self.server).is_none_or(|it| stamp == it.value().version.stamp());
        let resolved = Resolved::resolve(self.server, Source::Primary, &mut Renamed::default(), operation.commands());
        resolved.database_after(self.server, control, db, has_config)
    }
}

impl Store for Intake<'_> {
    fn lag(&self) -> &ApplyLag {
        &self.server.engine.lag
    }

    fn store_ahead(&self, mut batch: Batch, end: u64, ceiling: u64) -> u64 {
        let (server, _appending) = (self.server, self.appending.lock());
        let mut stored = server.journal.end().0;
        if !self.is_current() {
            // After a promotion or a fetched tail, the journal's end says nothing about this stream.
            return 0;
        }
        if stored >= end.min(ceiling) {
            return stored;
        }
        while end - (batch.size() as u64) < stored {
            batch.take(1);
        }
        if self.storable(&batch, 1).is_empty() {
            return stored;
        }
        // The role and the configuration are checked again, now that they cannot change.
        self.lag().extend(stored, || {
            while let ends = self.storable(&batch, ceiling.saturating_sub(stored))
                && !ends.is_empty()
            {
                stored = self.append(&batch, &ends);
                batch.take(ends.len());
            }
            stored
        });
        stored
    }

    fn flush(&self) -> u64 {
        let (server, appending) = (self.server, self.appending.lock());
        let (end, disk) = (server.journal.end().0, &server.files.thread);
        drop(appending);
        // The applier may have run a CLUSTER SETSLOT.
        if server.cluster.as_ref().is_some_and(|node| node.sync_config(disk) > disk.done()) || disk.fence().is_some() {
            server.write_files();
        }
        if server.persistence.aof.is_on() && !server.is_mute() {
            // The failure is logged, and the watermarks limit the acknowledgement.
            let _ = flush_aof(server, end, &server.control.load().config.clone());
        }
        end
    }

    fn fsync_ms(&self) -> u64 {
        self.health().and_then(|health| health.fsync_ms).unwrap_or(0).into()
    }

    fn note_input(&self) {
        let now = self.server.engine.now().0;
        self.server.replication.with(|state| state.link_received(now));
        self.primary.last_seen.store(now, Ordering::Relaxed);
    }

    fn declines_promotion(&self) -> bool {
        let server = self.server;
        // Sentinels never promote a replica of priority 0, so its primary must not count on it either.
        let is_excluded = server.cluster.is_none() && server.control.load().config.replication.replica_priority == 0;
        let has_stalled_disk = server.files.monitor.stalled(server.engine.clock().nanos()).is_some();
        server.life.shutdown.is_under_way() || is_excluded || has_stalled_disk || server.persistence.aof.is_failing()
    }

    fn is_unlisted_member(&self) -> bool {
        let config = &self.server.control.load().config;
        config.member_address().zip(config.group.list.as_ref()).is_some_and(|(own, list)| !list.has(own))
    }

    fn health(&self) -> Option<roster::Health> {
        let measured =
            self.has_greeted.then(|| crate::durability::health::sample(self.server, &self.server.control.load()))?;
        Some(self.server.durability.health(measured))
    }

    fn durable_offset(&self) -> Option<u64> {
        self.server.persistence.aof.durable_offset()
    }

    fn roster_ack(&self, offset: u64) -> Option<roster::Ack> {
        let aof = &self.server.persistence.aof;
        let durability = self.has_greeted.then_some(&self.server.durability)?;
        let ack = self.follows().then(|| durability.acknowledge(offset, aof.is_on())).flatten();
        ack.or_else(|| durability.leaving())
    }
}

pub(super) fn is(args: &Args<'_>, at: usize, word: &[u8]) -> bool {
    args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word))
}

pub(super) fn changes_no_data(operation: &Operation<'_>) -> bool {
    operation
        .commands()
        .all(|args| [&b"ping"[..], b"replconf", b"select", b"publish"].iter().any(|it| is(&args, 0, it)))
}
