//! A primary's side of `durability replicated`: evidence for the authority, giving up held replies, and heartbeats.
//!
//! A heartbeat is a `PING` in the stream. One that carries the roster tells the replicas which reign the stream belongs to.
//! Twice per timeout one carries the committed offset, below which no copy cuts its log.

use authority::{Evidence, Reason, Verdict};
use journal::{Kind, Record, RecordKind};
use resp::args::Args;
use resp::encode;
use roster::Announcement;

use crate::control::{Change, Pause, PauseReason};
use crate::run::Executor;
use crate::server::{LogLevel, Server};
use platform::replication_id;

/// Closes the connections whose replies or pushes wait for a commit. Their commands have run, so an error would be wrong too.
pub fn abandon_replies(server: &Server) {
    let committed = server.journal.committed.get().0;
    let mut connected = server.clients.connected.all();
    connected.retain(|info| info.line.first_after(committed).is_some() && server.kill(info));
    server.durability.abandon(connected.len() + server.clients.held());
}

/// Passes the roster's standing on to the authority. The executor holds the global lock.
pub fn update(executor: &mut Executor<'_>) {
    let (server, before) = (executor.server, executor.control().authority);
    let Some(standing) = server.durability.with(|state, at| state.standing(at.now)) else { return };
    let now = server.monotonic_ms();
    let after = before.after(now, Evidence::Roster(standing));
    if after.awaits_commits() {
        server.journal.wake(replication_id(&*server.host));
    }
    heartbeat(executor);
    if after == before {
        return;
    }
    if after.leads() {
        // Every read now reveals an offset, even of a key that was loaded or inherited.
        let end = server.journal.end().0.max(1);
        executor.lease.all_shards().for_each(|shard| shard.last_offset = end);
        let text = match server.host.logs_as_member() {
            true => "Group: this server is now the primary",
            false => "Durability: this server is now the confirmed primary",
        };
        server.host.log(LogLevel::Notice, text);
    }
    // A member that waits for its group logs for whom.
    if let Verdict::Refuse(reason) = after.on_data()
        && reason != Reason::GroupWaiting
    {
        let what = if reason.allows_committed_reads() { "writes" } else { "commands on data" };
        server.host.log(LogLevel::Warning, &format!("Durability: {what} are refused: {}", reason.text()));
    }
    if after.is_deposed() {
        abandon_replies(server);
    }
    // The votes that have made it the leader came with the witnesses' times, which must count before any command runs.
    let holds_expiry = server.compare_clocks();
    executor.publish_control(|control| {
        control.authority.observe(now, Evidence::Roster(standing));
        control.holds_expiry = holds_expiry;
    });
}

/// Compares the clock with those of the witnesses, and holds or resumes expiry.
pub fn check_clock(executor: &mut Executor<'_>) {
    if executor.server.compare_clocks() != executor.control().holds_expiry {
        let clock = executor.server.clock.clone();
        executor.later(Change::new(move |control| control.holds_expiry = clock.finding().holds_expiry()));
        executor.make_changes();
    }
}

/// Whether a heartbeat is due. During a planned failover the stream stands still, so that the successor can reach its end.
pub fn wants_heartbeat(executor: &mut Executor<'_>) -> bool {
    let control = executor.control();
    let may_append = !control.is_replica() && control.pauses[PauseReason::Failover as usize].what == Pause::None;
    may_append && executor.server.durability.with(|state, _| state.wants_heartbeat()) == Some(true)
}

/// Appends a heartbeat if one is due. The executor is inside the barrier.
pub fn heartbeat(executor: &mut Executor<'_>) {
    if !wants_heartbeat(executor) {
        return;
    }
    let (journal, durability) = (&executor.server.journal, &executor.server.durability);
    durability.with(|state, at| {
        let roster = state.member.heartbeat(at).map(|it| RecordKind::Roster.words(it));
        let record = roster.or_else(|| Some(RecordKind::Committed.words(durability.commit_report(state, at)?)));
        let words = record.unwrap_or_else(|| vec!["PING".to_owned()]);
        let (mut bytes, mut operation) = (Vec::new(), journal::Operation::new());
        encode::command(&mut bytes, &words);
        operation.raw(None, Kind::StreamOnly, &bytes);
        journal.append(&operation);
    });
}

/// A replica has applied a command of the stream, which may be a heartbeat.
pub fn note_heartbeat(server: &Server, args: &Args<'_>) {
    let text = |kind| str::from_utf8(Record::payload_of(kind, args)?).ok();
    if let Some(roster) = text(RecordKind::Roster).and_then(|text| text.parse::<Announcement>().ok()) {
        server.durability.with(|state, at| state.member.announced(at, &roster));
    } else if let Some(offset) = text(RecordKind::Committed).and_then(|text| text.parse().ok()) {
        server.durability.with(|state, _| state.member.note_committed(offset));
    }
}

/// A client begins to sync.
pub fn replica_attached(server: &Server, client: u64, name: &str) {
    if server.durability.is_on() && server.durability.with(|state, _| state.may_join(client)) == Some(false) {
        let text = format!(
            "Durability: replica {name} follows asynchronously and must not be promoted. It is not a Rubellite server with \
             durability replicated"
        );
        server.host.log(LogLevel::Warning, &text);
    }
}
