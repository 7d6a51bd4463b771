//! A primary's snapshot on its way in: it is loaded beside the data that are here, and takes their place in one step.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use journal::{History, ReplId, ReplOffset};
use keyspace::DbIndex;
use rdb::{Acceptance, Header};

use super::{Applier, Gone, Halt, resume_point, set_online};
use crate::persistence::loading::{Loader, flush};
use crate::persistence::{origin, saving, snapshot_version};
use crate::replication::LinkStage;
use crate::replication::staging::Staging;
use crate::run::Purpose;
use crate::server::{LogLevel, Server};
use persistence::aof::received::{Received, Receiving};
use platform::replication_id;

/// A snapshot on its way in.
pub(super) struct Load {
    loader: Loader,
    staging: Staging,
    id: ReplId,
    offset: ReplOffset,
    /// Bytes that have come.
    read: u64,
    /// The same bytes, as the next base of the append-only file.
    base: Option<Receiving>,
}

/// What becomes of the present data while others are loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Old {
    /// They go before the first new key is loaded: there is memory for one of both.
    Goes,
    /// They stay until the new are complete, and nobody sees them.
    Stays,
    /// They stay, and are served if they are of the same history.
    Served,
}

impl Applier<'_> {
    /// The data are to be replaced by a snapshot of this position. One that `is_short` keeps the world until its end, so that
    /// clients wait for a moment and are not refused.
    pub fn begin_load(&mut self, id: ReplId, offset: ReplOffset, old: Old, is_short: bool) -> Result<(), Gone> {
        self.world()?;
        let serve = old == Old::Served && resume_point(self.server).is_some_and(|(known, _)| known == id);
        self.executor.publish_control(|control| {
            control.loading = !serve;
            control.async_loading = serve;
        });
        if old == Old::Goes {
            self.let_old_data_go();
            self.server.host.log(LogLevel::Notice, log_text::replica::FLUSHING);
            flush(&mut self.executor);
            // Nothing is a version of the former history any more, so nobody may be asked to continue it.
            self.server.journal.set_history(History::new(replication_id(&*self.server.host)));
            self.server.replication.hollow.store(true, Ordering::Relaxed);
        }
        self.server.host.log(LogLevel::Notice, log_text::replica::LOADING);
        let databases = usize::from(self.executor.control().env.databases);
        let staging = Staging::new(self.server.engine.map, databases);
        let (loader, config) = (Loader::of_primary(&mut self.executor), self.executor.control().config.clone());
        if !is_short {
            self.executor.lease.release();
        }
        let base = for_base(self.server, self.server.persistence.aof.receive(&config)).flatten();
        self.load = Some(Load { loader, staging, id, offset, read: 0, base });
        Ok(())
    }

    /// Whoever follows us has the data that go now, and a snapshot of them must not take the place of a newer file.
    fn let_old_data_go(&self) {
        self.server.disconnect_replicas();
        saving::give_up_snapshot(self.server);
    }

    /// The next bytes of the snapshot; answers how many keys were in them. After an error the link is over.
    pub fn load(&mut self, bytes: &[u8]) -> Result<u64, Halt> {
        if !self.follows() {
            return Err(Halt::Gone);
        }
        let Some(load) = &mut self.load else { return Ok(0) };
        let before = load.loader.keys();
        load.read += bytes.len() as u64;
        load.loader.feed_staging(self.server, &mut load.staging, bytes).map_err(Halt::Refused)?;
        load.base.take_if(|base| for_base(self.server, base.write(bytes)).is_none());
        Ok(load.loader.keys() - before)
    }

    /// The snapshot is complete: it takes the place of what was here, and the stream begins at its position. Answers the name
    /// that it has as the base of the append-only file, if it has become that.
    pub fn end_load(&mut self) -> Result<Option<PathBuf>, Halt> {
        let Some(mut load) = self.load.take() else { return Ok(None) };
        // A start is stricter than a link, and reads commands where something follows the snapshot.
        let header = load.loader.header().filter(|header| header.is_accepted(Acceptance::Strict));
        let header = header.filter(|_| load.loader.is_done() && load.loader.rest().is_empty());
        let told = load.loader.finish_staging(self.server, &mut load.staging);
        let header = header.filter(|_| told.as_ref().is_ok_and(|told| told.left_out == 0));
        let base =
            load.base.zip(header).and_then(|(base, header)| Some((for_base(self.server, base.finish())?, header)));
        self.wait_for_world();
        let told = match told {
            Ok(told) if self.follows() => told,
            told => {
                self.executor.lease.release();
                self.abandon_load(load.staging);
                return Err(told.err().map_or(Halt::Gone, Halt::Refused));
            }
        };
        self.let_old_data_go();
        flush(&mut self.executor);
        load.staging.install(&mut self.executor.lease.space(DbIndex(0)));
        self.server.functions.flush();
        for code in &told.functions {
            if let Err(e) = self.server.functions.adopt(self.server, code, true) {
                let why = log_text::snapshot::function(&String::from_utf8_lossy(e.text()));
                self.server.host.log(LogLevel::Warning, &why);
            }
        }
        let db = DbIndex(told.stream_db.unwrap_or(0));
        self.client.db = db;
        self.server.replication.id_is_given.store(true, Ordering::Relaxed);
        self.server.journal.restart(History::new(load.id), load.offset, Some(db));
        self.server.replication.hollow.store(false, Ordering::Relaxed);
        self.server.replication.has_local_writes.store(false, Ordering::Relaxed);
        self.server.replication.keepalive_bytes.store(0, Ordering::Relaxed);
        self.server.replication.missed.lock().clear();
        origin::inherit(&mut self.executor, told.writer);
        let base = if self.server.persistence.aof.is_on() { self.restart_log(base) } else { None };
        self.executor.publish_control(|control| {
            control.loading = false;
            control.async_loading = false;
            set_online(control, true);
        });
        self.note_stage(LinkStage::Connected);
        if let (Some(node), Some(text)) = (&self.server.cluster, &told.open_slots) {
            let open = crate::cluster::parse_open_slots(text);
            node.with(|machine, out| machine.open_slots(self.server.engine.now(), &open, out));
            self.executor.carry_out();
        }
        self.wake_blocked_clients();
        self.executor.lease.release();
        self.server.host.log(LogLevel::Notice, log_text::replica::FINISHED);
        let seconds = self.server.engine.clock().nanos().saturating_sub(self.sync_began) as f64 / 1e9;
        self.server.host.log(LogLevel::Notice, &log_text::replica::full_sync_loaded(told.keys, load.read, seconds));
        Ok(base)
    }

    /// Blocked clients look at their keys again, which may have come or gone. The lease has the global lock.
    fn wake_blocked_clients(&mut self) {
        let is_writable = !self.executor.control().config.replication.replica_read_only;
        self.executor.begin(Purpose::Stream);
        for shard in self.executor.lease.all_shards() {
            if is_writable && !shard.waiting.is_empty() {
                // Such a client may pop what has come.
                self.server.replication.has_local_writes.store(true, Ordering::Relaxed);
            }
            shard.waiting.keys().for_each(|(db, key)| self.executor.scratch.mark_ready(db, key));
        }
        self.executor.commit(self.client.db);
    }

    /// The append-only file begins anew with the data that have come. The lease has the world.
    fn restart_log(&mut self, received: Option<(Received, Header)>) -> Option<PathBuf> {
        let (server, control) = (self.server, self.executor.control());
        server.persistence.aof.follow_restart();
        server.persistence.aof.record_position();
        saving::overtake_rewrite(server);
        let base = received.as_ref().and_then(|(received, _)| {
            // What was set aside may be in the old files only.
            let aside = server.cluster.as_ref().map(|node| &node.aside);
            let kept = aside.map_or(Ok(()), |aside| aside.write(server, &control, Some(aside.times_put_back())));
            for_base(server, kept)?;
            for_base(server, server.persistence.aof.take_as_base(received, &control.config))
        });
        // Files have the version that `rdb-compatible-with` asks for, whatever the primary writes.
        let wanted = Header::of(snapshot_version::of_file(server, &control.config, self.executor.lease.all_shards()));
        if base.is_none() || received.is_none_or(|(_, header)| header != wanted) {
            server.persistence.saving.lock().ask_rewrite();
        }
        base
    }

    /// The link has ended, perhaps in the middle of a snapshot, which was `cut_off` then.
    pub(super) fn give_up_load(&mut self, cut_off: bool) {
        let Some(load) = self.load.take() else { return };
        if cut_off {
            let text = log_text::snapshot::damaged(load.read, log_text::replica::CUT_OFF);
            self.server.host.log(LogLevel::Warning, &text);
        }
        self.abandon_load(load.staging);
    }

    /// A snapshot did not come to its end: half of it is worth nothing.
    fn abandon_load(&mut self, staging: Staging) {
        self.server.host.log(LogLevel::Notice, log_text::replica::DISCARDING);
        self.server.host.free_dbs(staging.give_up());
        self.wait_for_world();
        self.executor.publish_control(|control| {
            control.loading = false;
            control.async_loading = false;
        });
        self.executor.lease.release();
    }
}

/// A step towards the base. When it fails the copy is loaded all the same.
fn for_base<T>(server: &Server, step: Result<T, impl ToString>) -> Option<T> {
    step.inspect_err(|why| server.host.log(LogLevel::Warning, &log_text::aof::no_received_base(&why.to_string()))).ok()
}
