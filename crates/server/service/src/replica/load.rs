//! Replaces a replica's data with its primary's snapshot, and restarts the journal and the AOF at that position.

use std::path::PathBuf;

use journal::History;
use keyspace::DbIndex;
use node::import::{Snapshot, Staged, flush, inherit_origin};
use node::server::{LogLevel, Server};
use node::slot_keys;
use persistence::aof::received::{Received, Receiving};
use persistence::load::SnapshotError;
use persistence::save::Kind;
use platform::replication_id;
use rdb::Header;
use replication::follower::{LinkError, Load, OldData};

use super::Applier;
use super::stored::StoredBase;
use crate::group::Damage;

/// A snapshot that is being received.
pub(super) struct Incoming {
    snapshot: Snapshot,
    /// `None` for a trial.
    load: Option<Load>,
    bytes: u64,
    /// The same bytes, as the next base of the AOF, unless they are read from that.
    base: Option<Receiving>,
}

impl Applier<'_> {
    /// The handshake has succeeded, which on a damaged member shows that the primary leads.
    pub(super) fn give_up_damaged_files(&mut self) -> Result<(), LinkError> {
        let server = self.server;
        let Some(damage) = Damage::of(server).filter(|_| server.control.load().is_damaged) else { return Ok(()) };
        damage.set_files_aside(server).map_err(|error| {
            LinkError::Refused(format!("Group: cannot set the damaged files aside: {}: {error}", error.path.display()))
        })?;
        self.wait_for_global_lock();
        let config = self.executor.control().config.clone();
        if config.aof.appendonly {
            server.persistence.aof.begin(&config);
            server.persistence.schedule_rewrite();
        }
        self.executor.publish_control(|control| control.is_damaged = false);
        self.executor.lease.release();
        Ok(())
    }

    pub(super) fn begin_incoming(&mut self, load: Option<Load>) -> Result<(), LinkError> {
        let mut base = None;
        if let Some(load) = load {
            self.begin_load(load)?;
        }
        if load.is_some() && self.stored.is_none() {
            base =
                for_base(self.server, self.server.persistence.aof.receive(&self.executor.control().config)).flatten();
        }
        let snapshot = Snapshot::new(&mut self.executor, load.is_none());
        self.incoming = Some(Incoming { snapshot, load, bytes: 0, base });
        Ok(())
    }

    fn begin_load(&mut self, load: Load) -> Result<(), LinkError> {
        let server = self.server;
        let total = server.replication.with(|state| state.link().sync_total);
        server.persistence.loading.begin(server.engine.now().0 / 1000, total);
        let may_flush = |this: &mut Self| if load.old == OldData::Flush { this.give_up_copy() } else { Ok(()) };
        if let Err(error) = self.lock_globally().and_then(|()| may_flush(self)) {
            self.executor.lease.release();
            if load.is_stored && self.stored.is_none() && load.old == OldData::Flush {
                // The primary's snapshot has replaced the file of the data that stay after all.
                server.persistence.schedule_save();
            }
            return Err(error);
        }
        let (history, end) = (server.journal.history(), server.journal.end());
        let (known, _) = server.replication.with(|state| state.resume_point(history, end));
        let serves = load.old == OldData::Serve && server.journal.has_backlog() && known == load.id;
        self.executor.publish_control(|control| (control.loading, control.async_loading) = (!serves, serves));
        if load.old == OldData::Flush {
            self.retire_old_data();
            server.host.log_step(LogLevel::Notice, log_text::replica::FLUSHING);
            flush(&mut self.executor);
            // No primary may be asked to continue the previous history.
            server.journal.set_history(History::new(replication_id(&*server.host)));
            server.replication.with(|state| state.set_hollow(true));
        }
        server.host.log_step(LogLevel::Notice, log_text::replica::LOADING);
        if !load.is_short {
            self.executor.lease.release();
        }
        Ok(())
    }

    /// The data are about to be replaced, so the server goes on under a new copy ID. The executor holds the global lock.
    fn give_up_copy(&self) -> Result<(), LinkError> {
        let may = self.server.durability.with(|state, at| state.member.replace_data(at.now));
        // The state files must not vouch for data that are about to be replaced.
        self.server.write_files();
        if may == Some(false) { Err(LinkError::Lost) } else { Ok(()) }
    }

    /// This server's replicas have the old data, and a snapshot of those must not replace a newer file.
    fn retire_old_data(&self) {
        self.server.disconnect_replicas();
        self.server.persistence.cancel(&[Kind::Dump, Kind::Sync]);
    }

    /// A killed connection does not stop a load: the snapshot may be all that is left of the data.
    pub(super) fn feed_incoming(&mut self, bytes: &[u8]) -> Result<u64, LinkError> {
        let (server, follows) = (self.server, self.follows());
        let incoming = self.incoming.as_mut().filter(|_| follows).ok_or(LinkError::Lost)?;
        incoming.bytes += bytes.len() as u64;
        let keys = incoming.snapshot.feed(server, bytes).map_err(unreadable)?;
        incoming.base.take_if(|base| for_base(server, base.write(bytes)).is_none());
        if incoming.load.is_some() {
            server.persistence.loading.advance(bytes.len() as u64);
        }
        Ok(keys)
    }

    pub(super) fn end_incoming(&mut self) -> Result<(), LinkError> {
        let server = self.server;
        let Incoming { snapshot, load, bytes, base } = self.incoming.take().ok_or(LinkError::Lost)?;
        let staged = snapshot.finish(server).map_err(unreadable);
        let Some(load) = load else { return staged.map(drop) };
        let staged = staged.inspect_err(|_| self.abandon_load())?;
        let stored = self.stored.take().and_then(StoredBase::into_received);
        let received = || stored.or_else(|| for_base(server, base?.finish()));
        let base = staged.reloadable.and_then(|header| Some((received()?, header)));
        self.wait_for_global_lock();
        if !self.follows() || self.give_up_copy().is_err() {
            staged.discard(server);
            self.abandon_load();
            return Err(LinkError::Lost);
        }
        self.retire_old_data();
        let told = staged.install(&mut self.executor);
        let db = DbIndex(told.stream_db.unwrap_or(0));
        let history = self.history_of(load.id).unwrap_or(History::new(load.id));
        server.persistence.aof.restart_with(|| server.journal.restart(history, load.offset, Some(db)));
        server.replication.with(|state| state.snapshot_installed());
        server.replication.take_local_writes();
        server.replication.set_keepalive_bytes(0);
        inherit_origin(&mut self.executor, told.writer);
        let base = if server.persistence.aof.is_on() { self.restart_log(base) } else { None };
        server.persistence.recovery.continue_file(&self.executor.control().config, load.is_stored.then_some(bytes));
        server.durability.with(|state, at| state.snapshot_installed(at));
        self.go_online();
        if let Some(node) = &server.cluster {
            let open = node::cluster::parse_open_slots(told.open_slots.as_deref().unwrap_or_default());
            let held = slot_keys::held_slots(&mut self.executor);
            node.with(|machine, out| machine.open_slots(node.now(), &open, &held, out));
            node.load_imports(&told.slot_imports);
            node.finish_loading_imports();
            node::cluster_actions::carry_out(&mut self.executor);
        }
        Staged::wake_blocked_clients(&mut self.executor, db);
        self.executor.lease.release();
        server.host.log_step(LogLevel::Notice, log_text::replica::FINISHED);
        let seconds = server.engine.clock().nanos().saturating_sub(self.sync_began) as f64 / 1e9;
        server.host.log(LogLevel::Notice, &log_text::replica::full_sync_loaded(told.keys, bytes, seconds));
        if let Some(base) = base {
            server
                .host
                .log_step(LogLevel::Notice, &log_text::aof::received_base(&base.to_string_lossy(), load.is_stored));
        }
        Ok(())
    }

    /// Gives the restarted AOF a base, and returns its name if that is the received snapshot.
    fn restart_log(&mut self, received: Option<(Received, Header)>) -> Option<PathBuf> {
        let (server, control) = (self.server, self.executor.control());
        server.persistence.recovery.end_bridge();
        server.persistence.aof.record_position();
        server.persistence.aof.catch_up();
        server.persistence.cancel(&[Kind::Rewrite]);
        let base = received.as_ref().and_then(|(received, _)| {
            // What was set aside may be in the old files only.
            let aside = server.cluster.as_ref().map(|node| &node.aside);
            let kept = aside.map_or(Ok(()), |aside| aside.write(&*server.disk, &control, Some(aside.times_put_back())));
            for_base(server, kept)?;
            for_base(server, server.persistence.aof.take_as_base(received, &control.config))
        });
        // Files have the version that `rdb-compatible-with` asks for, whatever the primary writes.
        let wanted = Header::of(server.persistence.file_version(&mut self.executor.dataset()));
        if base.is_none() || received.is_none_or(|(_, header)| header != wanted) {
            server.persistence.schedule_rewrite();
        }
        base
    }

    /// The link has ended, perhaps in the middle of a snapshot.
    pub(super) fn give_up_snapshot(&mut self, is_cut_off: bool) {
        self.stored = None;
        let Some(Incoming { snapshot, load: Some(_), bytes, .. }) = self.incoming.take() else { return };
        if is_cut_off {
            self.server.host.log(LogLevel::Warning, &log_text::snapshot::damaged(bytes, log_text::replica::CUT_OFF));
        }
        snapshot.discard(self.server);
        self.abandon_load();
    }

    fn abandon_load(&mut self) {
        self.server.host.log_step(LogLevel::Notice, log_text::replica::DISCARDING);
        self.wait_for_global_lock();
        self.executor.publish_control(|control| (control.loading, control.async_loading) = (false, false));
        self.executor.lease.release();
    }
}

fn unreadable(why: SnapshotError) -> LinkError {
    LinkError::Refused(log_text::replica::cannot_read(&why.to_string()))
}

/// Logs a failure to make the snapshot the base of the AOF. The snapshot is loaded all the same.
fn for_base<T>(server: &Server, step: Result<T, impl ToString>) -> Option<T> {
    step.inspect_err(|why| server.host.log(LogLevel::Warning, &log_text::aof::no_received_base(&why.to_string()))).ok()
}
