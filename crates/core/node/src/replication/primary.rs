//! What serving replicas needs the global lock or the journal for: starting snapshots, pings and requests for acknowledgements.
//! [`replication::feed`] sends the bytes.

use std::sync::Arc;

use engine::lease::{Attempt, Taken};
use journal::Kind;
use keyspace::RdbFeatures;
use persistence::export::Tail;
use persistence::save::SyncNeed;
use persistence::transfer::Transfer;
use persistence::version::{ReplicaFormat, ReplicaReads};
use replication::{Action, Replica, Tick, Wants};
use resp::encode;
use session::{Client, Flag, Message};

use crate::control::{Control, Pause, PauseReason};
use crate::persistence::saving;
use crate::run::{Executor, OwnTask};
use crate::server::{LogLevel, Server};

/// Makes a cut for the replicas that wait for one, unless a snapshot is under way or it is not time yet. The lease has the
/// global lock.
pub fn begin_sync(executor: &mut Executor<'_>) {
    let server = executor.server;
    let control = executor.control();
    let features = executor.dataset().features();
    let waiting = readers(server, features);
    if waiting.is_empty() {
        return;
    }
    let running = server.persistence.running_transfer();
    let is_new = running.is_none();
    let transfer = match running {
        Some((transfer, true)) => transfer,
        None if is_time(server, &control, &waiting, server.engine.now().0) => {
            let format = ReplicaFormat::new(&control.config, reads(&waiting[0]), features);
            if format.lacks_field_times() {
                server.host.log(LogLevel::Notice, &log_text::primary::without_field_times(&waiting[0].name()));
            }
            // Open slots concern a replica of this moment, and no file that is loaded later.
            let open_slots = control.cluster.iter().filter_map(|view| crate::cluster::open_slots_aux(view));
            let extra = [(persistence::aof::FULL_SYNC.into(), b"1".to_vec())].into_iter().chain(open_slots).collect();
            let streamed = is_streamed(&control, &waiting);
            let Ok(transfer) = server.persistence.begin_sync(&mut executor.dataset(), format, streamed, extra) else {
                return;
            };
            saving::note_started(server);
            transfer
        }
        _ => return,
    };
    // Replicas that need another encoding get the next snapshot.
    let suits = |replica: &&Replica| {
        transfer.suits(reads(replica)) && replica.announced().lacks(transfer.format().features()).is_none()
    };
    waiting.iter().filter(suits).for_each(|replica| join(server, &transfer, replica));
    // A backup needs no stream, and in a dual-channel sync the replica keeps it.
    if is_new && waiting.iter().filter(suits).all(|replica| replica.announced().rdb_only) {
        transfer.release_journal();
    }
}

/// A replica that wants no keys gets its snapshot at once. The executor holds the global lock.
pub fn send_part(executor: &mut Executor<'_>, replica: &Replica) {
    let (server, with_functions) = (executor.server, replica.announced().wants == Wants::Functions);
    let transfer = server.persistence.sync_without_keys(&executor.dataset(), with_functions);
    join(server, &transfer, replica);
    if replica.announced().rdb_only {
        transfer.release_journal();
    }
    server.clients.mailboxes[replica.info().thread].post(Message::Stream);
}

fn reads(replica: &Replica) -> ReplicaReads {
    let announced = replica.announced();
    ReplicaReads {
        is_valkey_9: announced.version.is_some_and(|version| version >= (9, 0, 0)),
        is_redis_8: announced.version.is_none() && announced.is_redis_8,
        is_backup: announced.is_backup(),
        eof_mark: announced.eof,
    }
}

fn join(server: &Server, transfer: &Arc<Transfer>, replica: &Replica) {
    server.replication.with(|state| {
        if state.snapshot_assigned(replica.id(), transfer.start().offset.0, transfer.is_streamed()) {
            server.persistence.transfers.join(transfer, replica.id(), replica.name(), !replica.announced().rdb_only);
            if replica.announced().is_channel
                && let Ok(tail) = Tail::spillable(&server.journal, transfer.start())
            {
                state.keep_for_channel(replica, tail);
            }
        }
    });
}

fn waiting(server: &Server) -> Vec<Replica> {
    server
        .replication
        .with(|state| state.replicas().iter().filter(|replica| replica.needs_snapshot()).cloned().collect())
}

/// Those who wait and can read what there is. The others are told in the log, and sent away.
fn readers(server: &Server, features: RdbFeatures) -> Vec<Replica> {
    let mut waiting = waiting(server);
    waiting.retain(|replica| {
        let Some(lacked) = replica.announced().lacks(features) else { return true };
        server.replication.with(|state| state.note_refusal(replica, lacked));
        server.host.log(LogLevel::Warning, &log_text::primary::without_type(&replica.name(), lacked));
        server.kill(replica.info());
        false
    });
    waiting
}

/// Whether a snapshot for these is sent while it is made.
fn is_streamed(control: &Control, waiting: &[Replica]) -> bool {
    control.config.replication.repl_diskless_sync && waiting.iter().all(|replica| replica.announced().eof)
}

/// Whether it is begun now, or more replicas are waited for. A leader that cannot commit does not wait.
fn is_time(server: &Server, control: &Control, waiting: &[Replica], now: i64) -> bool {
    let config = &control.config.replication;
    let most = config.repl_diskless_sync_max_replicas as usize;
    let delay = i64::from(config.repl_diskless_sync_delay) * 1000;
    let first = waiting.iter().map(Replica::since).min().unwrap_or(now);
    let is_urgent = || {
        control.authority.on_data().reason().is_some()
            && server.durability.with(|it, _| it.member.leads()) == Some(true)
            && has_newcomer(server, control, waiting)
    };
    !is_streamed(control, waiting) || now - first >= delay || most > 0 && waiting.len() >= most || is_urgent()
}

/// Whether one of these replicas could join the roster after its sync.
fn has_newcomer(server: &Server, control: &Control, waiting: &[Replica]) -> bool {
    let may_join = |it: &Replica| server.durability.with(|state, _| state.may_join(it.id())) == Some(true);
    control.authority.awaits_commits() && waiting.iter().any(may_join)
}

/// How much the roster needs the snapshot that these replicas wait for.
fn sync_need(server: &Server, control: &Control, waiting: &[Replica], now: i64) -> SyncNeed {
    match control.authority.on_data().reason() {
        _ if !has_newcomer(server, control, waiting) || !is_time(server, control, waiting, now) => SyncNeed::None,
        Some(_) => SyncNeed::Writes,
        None => SyncNeed::Copy,
    }
}

/// Whether the stream must not move: replicas are to reach its end.
fn frozen(control: &Control) -> bool {
    [PauseReason::Shutdown, PauseReason::Failover].iter().any(|why| control.pauses[*why as usize].what != Pause::None)
}

/// Appends what concerns no data (PING, REPLCONF GETACK), if this server is a primary with replicas. False when the gate could
/// not be passed at once.
fn append_notice(executor: &mut Executor<'_>, bytes: &[u8]) -> bool {
    let server = executor.server;
    if server.replication.replica_count() == 0 {
        return true;
    }
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    if server.engine.gate.global_lock_wanted() || executor.lease.enter(&mut attempt) != Taken::Yes {
        return false;
    }
    let control = executor.control();
    // The offset that this primary has loaded is yet to be compared with those of its other replicas.
    let is_withheld = !control.authority.allows_own_writes() && server.has_unused_id();
    if !control.is_replica() && !frozen(&control) && !is_withheld {
        append_raw(server, bytes);
    }
    true
}

fn append_raw(server: &Server, bytes: &[u8]) {
    let mut operation = journal::Operation::new();
    operation.raw(None, Kind::StreamOnly, bytes);
    if server.journal.has_backlog() {
        server.journal.append(&operation);
    }
}

const GET_ACK: &[u8] = b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n";

/// Asks the replicas how far they are. The caller has the global lock, and this server is a primary.
pub(crate) fn append_get_ack(server: &Server) {
    append_raw(server, GET_ACK);
}

/// Appends a record and asks the replicas to acknowledge it. Returns its end. The caller has the global lock, and this
/// server is a primary.
pub fn append_record(server: &Server, kind: journal::RecordKind, payload: &[u8]) -> u64 {
    if !server.journal.has_backlog() {
        return 0;
    }
    append_raw(server, &kind.encode(payload));
    let end = server.journal.end().0;
    append_get_ack(server);
    end
}

/// Tells the replica of this name to take over; the others read it, too, and go on. The caller has the global lock, and this
/// server is a primary.
pub fn append_take_over(server: &Server, heir: &[u8], force: bool) {
    append_raw(server, &take_over_command(heir, force));
}

/// The same without the global lock, for a failover that pauses writes itself. False if the gate was closed.
pub fn request_take_over(executor: &mut Executor<'_>, successor: &[u8]) -> bool {
    append_notice(executor, &take_over_command(successor, false))
}

fn take_over_command(successor: &[u8], force: bool) -> Vec<u8> {
    let mut words = vec![&b"CLUSTER"[..], b"FAILOVER"];
    words.extend(force.then_some(&b"FORCE"[..]));
    words.extend([&b"REPLICAID"[..], successor]);
    let mut bytes = Vec::new();
    encode::command(&mut bytes, &words);
    bytes
}

/// Asks the replicas how far they are, if anybody of this thread has begun to wait for them.
pub fn ask_for_acks(executor: &mut Executor<'_>) {
    if executor.pending.wants_acks && executor.control().pause == Pause::None {
        // Who was not let in asks again at the end of the next turn: somebody waits.
        executor.pending.wants_acks = !append_notice(executor, GET_ACK);
    }
}

/// A client has sent an empty line, which is a replica's keepalive while it loads its snapshot.
pub fn heard(server: &Server, client: &Client) {
    if client.info.is(Flag::Replica) {
        server.replication.with(|state| state.keepalive_received(client.id(), server.engine.now().0));
    }
}

/// A replica has acknowledged the offsets that it has applied and synced.
pub fn acknowledged(server: &Server, client: &Client, offset: u64, fsynced: u64) {
    let now = server.engine.now().0;
    let ((is_first, has_advanced), is_failing_over) = server
        .replication
        .with(|state| (state.acknowledged(client.id(), offset, fsynced, now), state.is_failing_over()));
    if is_first {
        server.clients.mailboxes[client.info.thread].post(Message::Stream);
    }
    if has_advanced {
        server.clients.acknowledged();
    }
    if has_advanced && (is_failing_over || server.life.shutdown.progress().is_some()) {
        server.host.wake_control();
    }
}

/// Whether a replica that returns could be promoted automatically. Such a primary keeps its backlog, because without one its
/// snapshots record no offset, and after a restart any outdated replica would seem to have more data.
fn can_be_replaced(server: &Server) -> bool {
    let Some(node) = &server.cluster else { return server.watched.with(|monitored| monitored.has_sentinels()) };
    let view = node.view();
    view.nodes().iter().any(|other| other.shard == view.me().shard && other.id != view.me().id)
}

/// How long a dropped copy that no configuration lists is expected to return.
const ABSENCE_MS: u64 = 3_600_000;

/// What the control thread remembers from tick to tick.
#[derive(Default)]
pub struct ReplicationCron {
    attempt: Option<Attempt>,
    /// The size of the largest recent roster, and when the roster last had it.
    most_copies: (usize, u64),
}

impl ReplicationCron {
    /// What is due by the clock.
    pub fn tick(&mut self, executor: &mut Executor<'_>) {
        let server = executor.server;
        let control = executor.control();
        let now = server.engine.now().0;
        self.global_work(executor, &control, now);
        server.note_older_copies();
        let (monotonic_ms, end) = (server.engine.clock().nanos() / 1_000_000, server.journal.end().0);
        server.persistence.aof.set_group_in_sync(self.is_group_in_sync(server, &control, monotonic_ms));
        let spill = server.persistence.spill.tick(control.config.replication.repl_backlog_disk_size);
        for action in server.replication.tick(&Tick { config: &control.config, now, monotonic_ms, end, spill }) {
            match action {
                Action::Ping => {
                    append_notice(executor, b"*1\r\n$4\r\nPING\r\n");
                    executor.lease.release();
                }
                Action::KeepAlive => server.clients.mailboxes.iter().for_each(|it| it.post(Message::SignOfLife)),
                Action::Log(level, text) => server.host.log(level, &text),
                Action::Disconnect(info, why) => {
                    server.host.log(LogLevel::Warning, &why);
                    server.kill(&info);
                }
            }
        }
    }

    /// Whether the roster has all the copies that are listed, or without a list all that it has had lately.
    fn is_group_in_sync(&mut self, server: &Server, control: &Control, now_ms: u64) -> bool {
        let in_sync = server.durability.with(|state, _| state.member.roster().map(|roster| roster.members.len()));
        let (in_sync, (most, seen_ms)) = (in_sync.flatten().unwrap_or(0), self.most_copies);
        if control.config.has_group_guarantees() {
            let shard_size = control.cluster.as_ref().map(|view| view.my_shard().count());
            let listed = shard_size.or(control.config.group.list.as_ref().map(|list| list.members.len()));
            return listed.is_some_and(|listed| in_sync >= listed);
        }
        let is_complete = in_sync >= most || now_ms.saturating_sub(seen_ms) >= ABSENCE_MS;
        if is_complete {
            self.most_copies = (in_sync, now_ms);
        }
        is_complete
    }

    /// A cut for whoever waits; the end of a backlog that nobody has come back for.
    fn global_work(&mut self, executor: &mut Executor<'_>, control: &Control, now: i64) {
        let server = executor.server;
        let is_unused = server.replication.with(|state| state.is_backlog_unused(&control.config, now));
        let forget = is_unused && !can_be_replaced(server) && !server.durability.is_on();
        let waiting = waiting(server);
        server.persistence.make_way_for_sync(sync_need(server, control, &waiting, now));
        let cut =
            !waiting.is_empty() && server.persistence.running().is_none() && is_time(server, control, &waiting, now);
        if !forget && !cut && self.attempt.is_none() {
            return;
        }
        let mut attempt = self.attempt.take().unwrap_or_else(|| executor.new_attempt(OwnTask::Sync));
        if executor.lease.take_global_lock(&mut attempt) != Taken::Yes {
            self.attempt = Some(attempt);
            return;
        }
        if cut {
            begin_sync(executor);
        }
        if forget && !server.durability.is_on() && server.replication.with(|state| state.free_backlog()) {
            let id = server.journal.history().id;
            server.replication.with(|state| state.guard.discard(id));
            server.journal.sleep();
        }
        executor.lease.release();
    }
}
