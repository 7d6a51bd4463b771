//! A durable copy that is ahead of its leader cuts its log at the fork, and keeps its copy ID (rule 28).
//!
//! ```text
//!   handshake ─► fork ─┬─ no writes after it ──► cut ───────────────────────────┬─► next handshake ─► partial sync
//!                      ├─ uncommitted writes ──► keep them, cut, load the AOF ──┘
//!                      └─ in doubt ────────────► keep the files ─► full sync
//! ```
//!
//! A full sync that follows no such decision keeps the files too, if it may discard acknowledged writes.

use std::path::Path;

use config::Config;
use journal::{Boundary, History, Relation, ReplOffset};
use node::import::{self, Files, Loading, Staged};
use node::run::execution::busy::NoOtherClients;
use node::server::{LogLevel, Server};
use persistence::aof::cut::{Cut, Surplus};
use persistence::load::{Reader, Recovery};
use persistence::save::Kind;
use platform::disk::DiskError;
use platform::replication_id;
use replication::FullSyncReason;
use replication::follower::{LinkError, Local};
use roster::Member;

use super::{Applier, verify};
use crate::group::aside;

/// Why a copy must not cut this surplus.
pub(crate) fn obstacle(member: &Member, fork: u64, surplus: Surplus) -> Option<FullSyncReason> {
    if surplus.has_writes && (fork < surplus.committed || member.may_be_committed(fork)) {
        return Some(FullSyncReason::BelowCommit);
    }
    surplus.moves_slots.then_some(FullSyncReason::Slots)
}

/// Keeps the writes that a cut is about to remove, and logs it.
pub(crate) fn announce(server: &Server, cut: Option<&Cut>, fork: u64, end: u64) -> Result<(), DiskError> {
    let what = format!("Durability: cutting the log from offset {end} to {fork}, where the primary's continues");
    let config = server.control.load().config.clone();
    match cut.filter(|cut| cut.surplus.has_writes).map(|cut| cut.keep(&*server.disk, &config, "")).transpose()? {
        Some(kept) => server.host.log(LogLevel::Warning, &format!("{what}. That removes uncommitted writes. {kept}")),
        None => server.host.log(LogLevel::Notice, &format!("{what}. That removes no write")),
    }
    Ok(())
}

impl Applier<'_> {
    /// Follows a successful handshake. After a cut it ends the link.
    pub(super) fn cut_if_ahead(&mut self, replies: &[Option<Vec<u8>>]) -> Result<(), LinkError> {
        let Some((greeting, Some(theirs))) = verify::answer(replies) else { return Ok(()) };
        let (server, config) = (self.server, self.config());
        let fork_of = |member: &Member, at| member.fork(at, &server.journal.history(), (&greeting, &theirs));
        let Some(fork) = server.durability.with(|it, at| fork_of(&it.member, at)).flatten() else { return Ok(()) };
        // No lock is held while the files are read, so the decision is repeated afterwards.
        let cut = prepare(server, &config, fork)?;
        self.uncut = refusal(server, fork, cut.as_ref());
        if let Some(reason) = self.uncut {
            keep_files(server, &config, reason, fork, cut.as_ref());
            return Ok(());
        }
        announce(server, cut.as_ref(), fork, server.journal.end().0).map_err(cannot_cut)?;
        self.lock_globally()?;
        let is_same_aof = cut.is_some() == server.persistence.aof.can_be_cut(&self.config());
        let may_cut = server.durability.with(|state, at| {
            state.member.set_cutting(true);
            is_same_aof && fork_of(&state.member, at) == Some(fork)
        });
        let result = if may_cut == Some(true) { self.cut_at(ReplOffset(fork), cut) } else { Ok(false) };
        if server.is_over() {
            // The data may be half loaded, and must not be saved.
            self.executor.lease.release();
            return Err(LinkError::Lost);
        }
        if result.is_err() {
            self.give_up_data();
        }
        self.executor.publish_control(|control| (control.loading, control.recovering) = (false, false));
        server.durability.with(|state, _| state.member.set_cutting(false));
        self.executor.lease.release();
        server.recheck();
        Err(if result? { LinkError::LogCut } else { LinkError::Lost })
    }

    /// A full sync to `offset` is about to begin. The handshake has found no fork if the primary is a replica, or if the
    /// two histories are unrelated.
    pub(super) fn keep_unmatched_writes(&mut self, offset: ReplOffset) -> Result<(), LinkError> {
        let (server, config) = (self.server, self.config());
        if !self.has_greeted || self.uncut.is_some() || self.is_empty() {
            return Ok(());
        }
        let (own, end) = (server.journal.history(), server.journal.end());
        let fork = match self.primary_history.map(|theirs| own.compare(end, &theirs, offset)) {
            Some(Relation::Same | Relation::Behind) => return Ok(()),
            Some(Relation::Ahead) => Some(offset.0),
            Some(Relation::Diverged(fork)) => Some(fork.0),
            Some(Relation::Unknown) | None => None,
        };
        let cut = fork.map(|fork| prepare(server, &config, fork)).transpose()?.flatten();
        let is_doubtful = match fork {
            Some(fork) => refusal(server, fork, cut.as_ref()) == Some(FullSyncReason::BelowCommit),
            None => server.durability.with(|state, _| state.member.predates_force()) == Some(true),
        };
        if is_doubtful {
            self.uncut = Some(FullSyncReason::BelowCommit);
            keep_files(server, &config, FullSyncReason::BelowCommit, fork.unwrap_or(0), cut.as_ref());
        }
        Ok(())
    }

    /// Takes the log and the data back to the fork. Returns false if nothing has changed. The executor holds the global
    /// lock before and afterwards.
    fn cut_at(&mut self, fork: ReplOffset, cut: Option<Cut>) -> Result<bool, LinkError> {
        let (server, surplus) = (self.server, cut.as_ref().map(|cut| cut.surplus));
        debug_assert!(self.executor.lease.global().is_some(), "precondition: a log is cut under the global lock");
        debug_assert!(self.executor.control().is_replica(), "rule 28: only a replica cuts its log");
        debug_assert!(fork < server.journal.end(), "rule 28: a fork lies before the end of the log");
        // No fence may lie beyond the new end.
        server.write_files();
        server.disconnect_replicas();
        server.persistence.cancel(&[Kind::Sync]);
        server.persistence.restart_save();
        if cut.map(|cut| server.persistence.aof.cut_tail(cut)).transpose().map_err(cannot_cut)? == Some(false) {
            return Ok(false);
        }
        let db = boundary(server, fork.0).and_then(|it| it.db);
        server.persistence.recovery.end(persistence::recovery::Cause::Replaced);
        server.journal.restart(server.journal.history().up_to(fork), fork, db);
        server.replication.set_keepalive_bytes(0);
        server.durability.with(|state, _| state.member.log_cut(fork.0));
        if let Some(surplus) = surplus {
            self.open_files(fork, surplus.has_writes)?;
        }
        self.executor.lease.all_shards().for_each(|shard| shard.last_offset = shard.last_offset.min(fork.0));
        Ok(true)
    }

    /// Continues the AOF after a cut, and `reloads` the data from it.
    fn open_files(&mut self, fork: ReplOffset, reloads: bool) -> Result<(), LinkError> {
        let (server, config) = (self.server, self.config());
        self.executor.publish_control(|control| (control.loading, control.recovering) = (true, true));
        if reloads {
            import::flush(&mut self.executor);
            server.functions.flush();
        }
        // As in a full sync, clients wait for a short load instead of getting `LOADING`.
        let size = server.persistence.aof.sizes().map_or(0, |(_, size)| size);
        let is_small = size < u64::from(config.snapshot.loading_process_events_interval_bytes);
        let (loading, mut no_clients) = (Loading(server), NoOtherClients);
        let mut files = match is_small && config.snapshot.key_load_delay == 0 {
            true => Files::in_command(&mut self.executor, &mut no_clients),
            false => Files::at_startup(&mut self.executor, self.sleeper.clone()),
        };
        let mut reader = Reader::new(&loading, &mut files);
        let recovery = if reloads { reader.recover() } else { reader.reopen_aof() }.map_err(cannot_cut)?;
        let is_intact = recovery == Recovery::Clean && reader.found_whole_aof() && !reader.found_altered_aof();
        drop(files);
        if !is_intact || server.journal.end() != fork || server.replication.with(|state| state.is_hollow()) {
            return Err(cannot_cut("the AOF does not load up to the fork"));
        }
        if let Some(node) = server.cluster.as_ref().filter(|_| reloads) {
            node.finish_loading_imports();
            node::cluster_actions::carry_out(&mut self.executor);
        }
        Staged::wake_blocked_clients(&mut self.executor, self.client.db);
        Ok(())
    }

    /// A cut has failed halfway, so a full sync has to replace the data.
    fn give_up_data(&mut self) {
        let (server, config) = (self.server, self.config());
        let kept = aside::keep(&*server.disk, &config, aside::DIVERGED)
            .unwrap_or_else(|error| format!("Cannot write {}: {error}", error.path.display()));
        server
            .host
            .log(LogLevel::Warning, &format!("Durability: the cut has failed, so this copy needs a full sync. {kept}"));
        server.durability.with(|state, at| {
            state.diverge(at);
            state.member.replace_data(at.now);
        });
        server.write_files();
        import::flush(&mut self.executor);
        server.journal.set_history(History::new(replication_id(&*server.host)));
        server.replication.with(|state| state.set_hollow(true));
        if config.aof.appendonly {
            server.persistence.stop_rewrites();
            server.persistence.aof.begin(&config);
        }
    }
}

/// Finds the fork in the AOF, after writing the whole log to that.
fn prepare(server: &Server, config: &Config, fork: u64) -> Result<Option<Cut>, LinkError> {
    let aof = &server.persistence.aof;
    if !aof.can_be_cut(config) {
        return Ok(None);
    }
    server.write_files();
    aof.flush(server.journal.end().0, config).and_then(|()| aof.sync()).map_err(cannot_cut)?;
    if server.journal.written.get() < server.journal.end() {
        return Err(LinkError::Lost);
    }
    let cut = Cut::prepare(&*server.disk, config, ReplOffset(fork)).map_err(cannot_cut);
    Ok(cut.inspect_err(|error| server.host.log(LogLevel::Warning, &error.to_string())).ok().flatten())
}

/// The fork with the stream's database there, if the journal knows it. Otherwise only an AOF does.
fn boundary(server: &Server, fork: u64) -> Option<Boundary> {
    server.journal.boundary_at_or_before(ReplOffset(fork)).filter(|it| it.at.0 == fork)
}

/// Why this running copy takes a full sync instead.
fn refusal(server: &Server, fork: u64, cut: Option<&Cut>) -> Option<FullSyncReason> {
    let surplus = cut.map(|cut| cut.surplus).or_else(|| Surplus::in_memory(&server.journal, ReplOffset(fork)));
    let surplus = surplus.unwrap_or(Surplus { has_writes: true, ..Surplus::default() });
    let needs_files = surplus.has_writes || server.persistence.aof.is_on() || boundary(server, fork).is_none();
    let lacks_files = cut.is_none() && needs_files;
    server.durability.with(|state, _| {
        obstacle(&state.member, fork, surplus)
            .or((!state.is_fit()).then_some(FullSyncReason::Unverified))
            .or(lacks_files.then_some(FullSyncReason::BelowBase))
    })?
}

/// A full sync is about to discard the log after the fork. It goes ahead even if nothing can be kept, because the
/// leader may need this copy to commit.
fn keep_files(server: &Server, config: &Config, reason: FullSyncReason, fork: u64, cut: Option<&Cut>) {
    let (disk, diverged) = (&*server.disk, Path::new(aside::DIVERGED));
    let (writes, keeps_all) = match reason {
        FullSyncReason::BelowCommit => ("writes that may have been acknowledged", true),
        _ if cut.is_some_and(|cut| !cut.surplus.has_writes) => return,
        _ => ("any uncommitted writes", server.persistence.aof.is_on() && reason == FullSyncReason::BelowBase),
    };
    let mut text =
        format!("Durability: the primary lacks this copy's log after offset {fork}, so a full sync discards {writes}");
    let position = format!(". This copy ends at offset {} of {}", server.journal.end().0, server.journal.history().id);
    // Each attempt to sync comes here.
    if aside::losses(disk, diverged).is_ok_and(|losses| losses.contains(&position)) {
        return server.host.log(LogLevel::Warning, &format!("{text}. Its files are in {} already", aside::DIVERGED));
    }
    let files = keeps_all.then(|| aside::keep(disk, config, aside::DIVERGED));
    if matches!(files, Some(Ok(_))) {
        text += &position;
    }
    // Beside those files, the next ordinary cut does not replace it.
    let directory =
        matches!(files, Some(Ok(_))).then(|| aside::vacant(disk, diverged).ok()).flatten().unwrap_or_default();
    for kept in cut.map(|cut| cut.keep(disk, config, &directory.to_string_lossy())).into_iter().chain(files) {
        text += ". ";
        text += &kept.unwrap_or_else(|error| format!("Cannot write {}: {error}", error.path.display()));
    }
    if reason == FullSyncReason::BelowCommit
        && let Err(error) = aside::record_loss(disk, &text)
    {
        text += &format!(". Cannot write {}: {error}", error.path.display());
    }
    server.host.log(LogLevel::Warning, &text);
}

fn cannot_cut(why: impl std::fmt::Display) -> LinkError {
    LinkError::Io(format!("Durability: cannot cut the log: {why}"))
}
