//! What a replica is sent.
//!
//! ```text
//!   PSYNC ─┬─ in the journal ──────────────────────────────────────────────────────────────► Stream
//!          └─ Waits ─► begin_sync (a cut, shared by all who wait) ─► Told ─┬─ complete ─► File ─────────► Stream
//!                                                                          └─ at once ──► File ─► Acks ─► Stream
//! ```
//!
//! A feed belongs to the thread of its client and gives it a bounded amount at a time, when the socket has taken what was
//! there before; so a slow replica costs a position in the copy or in the journal and no buffer. What it has yet to be sent
//! of the stream is held in the journal, up to a limit that is that of a replica's output buffer.
//!
//! Snapshots are in [`persistence::transfer`]. Whoever has read the mark at the end of a streamed one must acknowledge before the stream begins:
//! the peers' replicas look for the mark at the end of what they have read.

use std::sync::Arc;

use engine::lease::{Attempt, Taken};
use journal::Kind;
use journal::watermark::Reached;
use journal::{Journal, ReplOffset};
use keyspace::RdbFeatures;
use persistence::export::{Position, Tail};
use persistence::transfer::{Part, Transfer};
use persistence::version::{ReplicaFormat, ReplicaReads};
use replication::{Action, Replica, Tick, Wants};
use resp::encode;
use session::{Client, ClientCard, Flag, Letter, Mailbox};

use crate::control::{Control, Pause, PauseReason};
use crate::persistence::saving;
use crate::run::{Executor, OwnTask};
use crate::server::{LogLevel, Server};

/// What one replica is being sent. In the [`Executor`] of its thread.
pub struct Feed {
    /// The replica as it was when it sent `PSYNC`.
    replica: Replica,
    at: At,
    /// `None` until its snapshot has started, or if the journal has lost its position.
    tail: Option<Tail>,
    write_ahead: WriteAhead,
}

enum At {
    /// No cut has been made for it.
    Waits,
    /// It has been told of this cut; the file is being written.
    Told(Arc<Transfer>),
    File(Arc<Transfer>, u64),
    /// It has all of the snapshot; when it says so, the stream begins here.
    Acks,
    Stream,
}

impl Feed {
    /// Everything behind `from`, which the journal has.
    pub fn stream(journal: &Arc<Journal>, replica: Replica, from: ReplOffset) -> Self {
        let from = Position { id: journal.history().id, offset: from, db: None };
        Feed { at: At::Stream, tail: Tail::resume(journal, from).ok(), ..Feed::full(replica) }
    }

    /// A snapshot and what follows.
    pub fn full(replica: Replica) -> Self {
        Feed { replica, at: At::Waits, tail: None, write_ahead: WriteAhead::default() }
    }

    fn has_acked(&self, server: &Server) -> bool {
        server.replication.with(|state| state.replica(self.replica.id()).is_some_and(Replica::has_acked))
    }

    /// Whether there may be something to send.
    fn is_due(&self, server: &Server, end: ReplOffset) -> bool {
        match &self.at {
            At::Waits => server.persistence.transfers.of(self.replica.id()).is_some(),
            At::Told(sync) => sync.may_begin(),
            At::File(sync, at) => sync.has_more(*at),
            At::Acks => self.has_acked(server),
            At::Stream => self
                .tail
                .as_ref()
                .map(Tail::offset)
                .is_none_or(|at| at < end && at < end_of_stream(server, self.replica.id())),
        }
    }

    /// Gives the client its next piece, when the one before has left. False when there is none for now.
    fn pump(&mut self, server: &Server, client: &mut Client) -> bool {
        match &mut self.at {
            At::Waits => {
                let Some(sync) = server.persistence.transfers.of(client.id()) else { return false };
                let start = sync.start();
                self.tail = Tail::resume(&server.journal, start).ok();
                if self.write_ahead.limit(server, client, start.offset) < start.offset {
                    return false;
                }
                if !self.replica.announced().old_sync {
                    client.out.raw(format!("+FULLRESYNC {} {}\r\n", start.id, start.offset).as_bytes());
                }
                self.at = At::Told(sync);
                true
            }
            At::Told(sync) => {
                if !sync.may_begin() {
                    return false;
                }
                let Some(head) = sync.head().filter(|_| self.tail.is_some()) else {
                    client.close_asap = true;
                    return false;
                };
                client.out.raw(&head);
                server.replication.with(|state| state.snapshot_progressed(client.id(), false, server.engine.now().0));
                self.at = At::File(sync.clone(), 0);
                true
            }
            At::File(sync, at) => {
                let part = sync.part(client.id(), *at);
                let (is_starved, now) = (matches!(part, Part::Nothing), server.engine.now().0);
                server.replication.with(|state| state.snapshot_progressed(client.id(), is_starved, now));
                match part {
                    Part::Piece(piece) => {
                        *at += piece.len() as u64;
                        client.out.bytes.link(piece);
                        true
                    }
                    Part::Nothing => false,
                    Part::Broken => {
                        client.close_asap = true;
                        false
                    }
                    Part::End => {
                        let (sync, bytes) = (sync.clone(), *at);
                        self.end_of_snapshot(server, client, &sync, bytes)
                    }
                }
            }
            At::Acks => {
                if !self.has_acked(server) {
                    return false;
                }
                self.at = At::Stream;
                true
            }
            At::Stream => {
                let end = self.write_ahead.limit(server, client, end_of_stream(server, client.id()));
                match self.tail.as_mut().map(|tail| tail.read(end)) {
                    Some(Ok(Some(chunk))) => {
                        server.replication.with(|state| state.stream_sent(client.id(), chunk.end.0));
                        chunk.pieces.into_iter().for_each(|piece| client.out.bytes.link(piece));
                        true
                    }
                    Some(Ok(None)) => false,
                    Some(Err(_)) | None => {
                        client.close_asap = true;
                        false
                    }
                }
            }
        }
    }

    fn end_of_snapshot(&mut self, server: &Server, client: &mut Client, sync: &Transfer, bytes: u64) -> bool {
        self.at = if sync.is_streamed() { At::Acks } else { At::Stream };
        server.replication.with(|state| state.snapshot_sent(client.id()));
        if sync.is_streamed() {
            client.out.raw(sync.mark());
        }
        leave(server, &self.replica, true);
        if self.replica.announced().rdb_only {
            client.close_after_reply = true;
            return sync.is_streamed();
        }
        server.host.log(LogLevel::Notice, &log_text::primary::succeeded(&self.replica.name()));
        let (keys, ms) = (sync.keys(), server.engine.now().0 - self.replica.since());
        let summary = log_text::primary::full_sync_sent(&self.replica.name(), keys, bytes, ms.max(0) as f64 / 1e3);
        server.host.log(LogLevel::Notice, &summary);
        server.host.wake_control();
        true
    }
}

/// The offset up to which a replica may be sent the stream.
fn end_of_stream(server: &Server, replica: u64) -> ReplOffset {
    let end = server.journal.end();
    end.min(ReplOffset(server.replication.with(|state| state.replica(replica).map_or(0, Replica::until))))
}

/// Keeps a replica from getting ahead of the AOF.
#[derive(Default)]
struct WriteAhead {
    /// The offset at which the `written` watermark will wake the feed's thread.
    armed: ReplOffset,
}

impl WriteAhead {
    /// How much of the journal up to `to` may be sent now. If not all, the client's thread is woken when there is more.
    fn limit(&mut self, server: &Server, client: &Client, to: ReplOffset) -> ReplOffset {
        if server.persistence.aof.write_ahead(to, || server.control.load().config.clone()) {
            return to;
        }
        let written = server.journal.written.get().min(to);
        let (next, mailbox) = (ReplOffset(written.0 + 1), &server.clients.mailboxes[client.card.thread]);
        if std::mem::replace(&mut self.armed, next) != next
            && server.journal.written.wait(next, mailbox.clone(), 0).is_none()
        {
            mailbox.post(Letter::Progress);
        }
        written
    }
}

/// Tells a thread that the journal has grown.
struct Grown(Arc<Mailbox>);

impl Reached for Grown {
    fn reached(&self, _: u64) {
        self.0.post(Letter::Stream);
    }
}

/// The feeds of one thread.
#[derive(Default)]
pub struct Feeds {
    list: Vec<Feed>,
    /// The journal will say when it grows.
    watching: bool,
}

impl Feeds {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// One more.
    pub fn add(&mut self, feed: Feed) {
        self.list.push(feed);
    }

    /// A client is gone.
    pub fn remove(&mut self, client: u64) {
        self.list.retain(|feed| feed.replica.id() != client);
    }

    /// The journal has said that it has grown.
    pub fn woken(&mut self) {
        self.watching = false;
    }

    /// The clients for which there is something to send, and makes sure that news will come.
    pub fn due(&mut self, server: &Server, thread: usize, into: &mut Vec<u64>) {
        if self.list.is_empty() {
            return;
        }
        let mut end = server.journal.end();
        if !self.watching {
            let mailbox = &server.clients.mailboxes[thread];
            while server.journal.applied.wait(ReplOffset(end.0 + 1), Arc::new(Grown(mailbox.clone())), 0).is_none() {
                end = server.journal.end();
            }
            self.watching = true;
        }
        into.extend(self.list.iter().filter(|feed| feed.is_due(server, end)).map(|feed| feed.replica.id()));
    }

    /// Gives a client its next piece. False when there is none for now.
    pub fn pump(&mut self, server: &Server, client: &mut Client) -> bool {
        if client.card.is(Flag::CloseAsap) || client.close_asap {
            return false;
        }
        let id = client.id();
        self.list.iter_mut().find(|feed| feed.replica.id() == id).is_some_and(|feed| feed.pump(server, client))
    }

    /// A sign of life for those whose snapshot is being made.
    pub fn waiting(&self) -> impl Iterator<Item = u64> {
        self.list.iter().filter(|feed| matches!(feed.at, At::Waits | At::Told(_))).map(|feed| feed.replica.id())
    }
}

/// Makes a cut for the replicas that wait for one, unless a snapshot is under way or it is not time yet. The lease has the
/// world.
pub fn begin_sync(executor: &mut Executor<'_>) {
    let server = executor.server;
    let control = executor.control();
    let features = executor.dataset().features();
    let waiting = readers(server, features);
    if waiting.is_empty() {
        return;
    }
    let transfer = match server.persistence.running_transfer() {
        Some((transfer, true)) => transfer,
        None if is_time(&control, &waiting, server.engine.now().0) => {
            let format = ReplicaFormat::new(&control.config, reads(&waiting[0]), features);
            if format.lacks_field_times() {
                server.host.log(LogLevel::Notice, &log_text::primary::without_field_times(&waiting[0].name()));
            }
            // Open slots concern a replica of this moment, and no file that is loaded later.
            let extra = control.cluster.iter().filter_map(|view| crate::cluster::open_slots_aux(view)).collect();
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
}

/// A replica that wants no keys gets its snapshot at once. The executor holds the global lock.
pub fn send_part(executor: &mut Executor<'_>, replica: &Replica) {
    let (server, with_functions) = (executor.server, replica.announced().wants == Wants::Functions);
    join(server, &server.persistence.sync_without_keys(&executor.dataset(), with_functions), replica);
    server.clients.mailboxes[replica.card().thread].post(Letter::Stream);
}

fn reads(replica: &Replica) -> ReplicaReads {
    let announced = replica.announced();
    ReplicaReads {
        is_valkey_9: announced.version.is_some_and(|version| version >= (9, 0, 0)),
        is_redis_8: announced.version.is_none() && announced.rdb_channel,
        is_backup: announced.rdb_only,
        eof_mark: announced.eof,
    }
}

fn join(server: &Server, transfer: &Arc<Transfer>, replica: &Replica) {
    server.replication.with(|state| {
        if state.snapshot_assigned(replica.id(), transfer.start().offset.0, transfer.is_streamed()) {
            server.persistence.transfers.join(transfer, replica.id(), replica.name());
        }
    });
}

/// A replica has received its whole snapshot, or has disconnected.
fn leave(server: &Server, replica: &Replica, was_served: bool) {
    let is_connected = |client| server.replication.with(|state| state.replica(client).is_some());
    server.persistence.leave_transfer(replica.id(), was_served, &server.control.load().config, is_connected);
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
        server.host.log(LogLevel::Warning, &log_text::primary::without_type(&replica.name(), lacked));
        server.kill(replica.card());
        false
    });
    waiting
}

/// Whether a snapshot for these is sent while it is made.
fn is_streamed(control: &Control, waiting: &[Replica]) -> bool {
    control.config.replication.repl_diskless_sync && waiting.iter().all(|replica| replica.announced().eof)
}

/// Whether it is begun now, or more replicas are waited for.
fn is_time(control: &Control, waiting: &[Replica], now: i64) -> bool {
    let config = &control.config.replication;
    let most = config.repl_diskless_sync_max_replicas as usize;
    let delay = i64::from(config.repl_diskless_sync_delay) * 1000;
    let first = waiting.iter().map(Replica::since).min().unwrap_or(now);
    !is_streamed(control, waiting) || now - first >= delay || most > 0 && waiting.len() >= most
}

/// Whether the stream must not move: replicas are to reach its end.
fn frozen(control: &Control) -> bool {
    [PauseReason::Shutdown, PauseReason::Failover].iter().any(|why| control.pauses[*why as usize].what != Pause::None)
}

/// Appends what concerns no data (PING, REPLCONF GETACK), if this server is a primary with replicas. False when the gate could
/// not be passed at once.
fn append_notice(executor: &mut Executor<'_>, bytes: &'static [u8]) -> bool {
    let server = executor.server;
    if server.replication.replica_count() == 0 {
        return true;
    }
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    if server.engine.gate.world_wanted() || executor.lease.enter(&mut attempt) != Taken::Yes {
        return false;
    }
    if !executor.control().is_replica() && !frozen(&executor.control()) {
        append_raw(server, bytes);
    }
    true
}

fn append_raw(server: &Server, bytes: &[u8]) {
    let mut unit = journal::Unit::new();
    unit.raw(None, Kind::StreamOnly, bytes);
    server.journal.append(&unit);
}

const GET_ACK: &[u8] = b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n";

/// Asks the replicas how far they are. The caller has the world, and this server is a primary.
pub(crate) fn append_get_ack(server: &Server) {
    append_raw(server, GET_ACK);
}

/// Tells the replica of this name to take over; the others read it, too, and go on. The caller has the world, and this
/// server is a primary.
pub(crate) fn append_take_over(server: &Server, heir: &[u8]) {
    let mut bytes = Vec::new();
    encode::command(&mut bytes, &[&b"CLUSTER"[..], b"FAILOVER", b"FORCE", b"REPLICAID", heir]);
    append_raw(server, &bytes);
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
    if client.card.is(Flag::Replica) {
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
        server.clients.mailboxes[client.card.thread].post(Letter::Stream);
    }
    if has_advanced {
        server.clients.acknowledged();
    }
    if has_advanced && (is_failing_over || server.life.shutdown.progress().is_some()) {
        server.host.wake_control();
    }
}

/// A client has disconnected, and may have been a replica.
pub fn gone(server: &Server, card: &ClientCard) {
    if server.durability.is_on() {
        server.durability.with(|state, _| state.detach(card.id));
    }
    if let Some(replica) = server.replication.with(|state| state.remove_client(card.id, server.engine.now().0)) {
        leave(server, &replica, false);
        server.host.log(LogLevel::Notice, &log_text::primary::lost(&replica.name()));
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

/// What the control thread remembers from tick to tick.
#[derive(Default)]
pub struct ReplicationCron {
    attempt: Option<Attempt>,
}

impl ReplicationCron {
    /// What is due by the clock.
    pub fn tick(&mut self, executor: &mut Executor<'_>) {
        let server = executor.server;
        let control = executor.control();
        let now = server.engine.now().0;
        self.world_work(executor, &control, now);
        let (monotonic_ms, end) = (server.engine.clock().nanos() / 1_000_000, server.journal.end().0);
        for action in
            server.replication.with(|state| state.tick(&Tick { config: &control.config, now, monotonic_ms, end }))
        {
            match action {
                Action::Ping => {
                    append_notice(executor, b"*1\r\n$4\r\nPING\r\n");
                    executor.lease.release();
                }
                Action::KeepAlive => server.clients.mailboxes.iter().for_each(|it| it.post(Letter::SignOfLife)),
                Action::Disconnect(card, why) => {
                    server.host.log(LogLevel::Warning, &why);
                    server.kill(&card);
                }
            }
        }
    }

    /// A cut for whoever waits; the end of a backlog that nobody has come back for.
    fn world_work(&mut self, executor: &mut Executor<'_>, control: &Control, now: i64) {
        let server = executor.server;
        let is_unused = server.replication.with(|state| state.is_backlog_unused(&control.config, now));
        let forget = is_unused && !can_be_replaced(server) && !server.durability.is_on();
        let waiting = waiting(server);
        let cut = !waiting.is_empty() && server.persistence.running().is_none() && is_time(control, &waiting, now);
        if !forget && !cut && self.attempt.is_none() {
            return;
        }
        let mut attempt = self.attempt.take().unwrap_or_else(|| executor.new_attempt(OwnTask::Sync));
        if executor.lease.take_world(&mut attempt) != Taken::Yes {
            self.attempt = Some(attempt);
            return;
        }
        if cut {
            begin_sync(executor);
        }
        if forget && !server.durability.is_on() && server.replication.with(|state| state.free_backlog()) {
            server.journal.sleep();
        }
        executor.lease.release();
    }
}

#[cfg(test)]
mod tests {
    use engine::background::Sleeper;
    use journal::ReplId;

    use super::ReplicationCron;
    use crate::run::Executor;
    use crate::testing::Node;

    #[test]
    fn a_monitored_primary_keeps_its_backlog_without_replicas() {
        for is_monitored in [false, true] {
            let mut node = Node::start("repl-backlog-ttl 1");
            let server = node.server;
            if is_monitored {
                let sentinel = node.connect();
                node.say(
                    sentinel,
                    &format!("PUBLISH __sentinel__:hello 127.0.0.1,26379,{:040},0,m,127.0.0.1,6379,0", 1),
                );
            }
            server.journal.wake(ReplId::parse(&[b'a'; 40]).expect("an id"));
            server.replication.with(|state| state.set_role(&replication::Role::Primary, server.engine.now().0));
            node.pass_idle(2_000);
            ReplicationCron::default().tick(&mut Executor::with_wake(
                server,
                crate::commands::table(),
                1,
                Sleeper::new(),
            ));
            assert_eq!(server.journal.is_awake(), is_monitored);
        }
    }

    #[test]
    fn an_empty_line_is_a_sign_of_life() {
        let mut node = Node::start("");
        let replica = node.connect();
        node.send(replica, b"PSYNC ? -1\r\n");
        node.pass(50_000);
        node.send(replica, b"\n");
        assert_eq!(node.server.replication.replicas()[0].lag(node.server.engine.now().0), 0);
    }
}
