//! The primary's side of a replication link: sends a replica its snapshot and the replication stream.
//!
//! Each replica has a *feed*, which goes through these states:
//!
//! ```text
//!   PSYNC ─┬─ partial resync ─► Replay, if the offset is only in the AOF ─────────────────────► Stream
//!          └─ Waits ─► a snapshot starts ─► Announced ─┬─ file complete ─► Snapshot ─────────► Stream
//!                                                      └─ diskless ──────► Snapshot ─► Acks ─► Stream
//! ```
//!
//! A feed belongs to the thread of the replica's connection. It queues one chunk at a time, after the socket has
//! accepted the previous one. So a slow replica needs only a position in the snapshot or the journal, not a growing
//! output buffer. No step blocks on an fsync, or on reading older parts of the stream from spill files or the AOF.
//!
//! With [compression](crate::compression), each chunk is compressed before it is queued, on another thread unless it is small. The
//! length of a snapshot is then unknown, so a file is also sent as in a diskless sync.
//!
//! After a diskless sync, the stream starts only at the first `REPLCONF ACK`, because Redis and Valkey replicas look
//! for the EOF mark at the end of what they have read.
//!
//! If a replica [is being disconnected](Replica::is_ending) because this server's replication ID or data have changed,
//! and its stream has started, it is still sent the stream up to that change, even if that must be read from disk or
//! first written to the AOF. The feed then closes the connection, without waiting for an acknowledgement.
//!
//! If the stream reaches a write of a module type that the replica does not support, the feed stops before it
//! (`Withheld`), and closes the connection.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use config::Config;
use engine::Clock;
use journal::{Journal, Reached, ReplOffset};
use parking_lot::Mutex;
use persistence::Persistence;
use persistence::aof::Replay;
use persistence::export::Tail;
use persistence::transfer::{Part, Transfer};
use platform::{Host, LogLevel};
use rdb::envelope::{Codec, Payload};
use session::{Client, Flag, Mailbox, Message};

use crate::compression::Compressor;
use crate::{Replica, Replication, Resync, Screen};

/// The event loop compresses this many bytes itself, which takes about as long as a hand-over to another thread and back.
const COMPRESSED_IN_PLACE: usize = 16 * 1024;

/// The result of a job on another thread; `None` if that has failed.
type Pending = Arc<OnceLock<Option<Bytes>>>;

/// The parts of the server that the feeds use.
pub struct Source<'a> {
    /// The replication state.
    pub replication: &'a Replication,
    /// The source of the replication stream.
    pub journal: &'a Arc<Journal>,
    /// The snapshots and the AOF.
    pub persistence: &'a Persistence,
    /// Logging and background threads.
    pub host: &'a dyn Host,
    /// The clock, for timeouts and statistics.
    pub clock: &'a dyn Clock,
    /// The current configuration.
    pub config: &'a Arc<Config>,
}

impl Source<'_> {
    fn replica<R>(&self, client: u64, read: impl FnOnce(&Replica) -> R) -> Option<R> {
        self.replication.with(|state| state.replica(client).map(read))
    }

    /// Removes a replica from its full sync, after it has received the whole snapshot or has disconnected.
    fn leave_transfer(&self, client: u64, was_served: bool) {
        self.persistence.leave_transfer(client, was_served, self.config, |other| self.replica(other, |_| ()).is_some());
    }
}

/// Wakes a thread whose feeds may have something to send.
struct Wakeup(Arc<Mailbox>);

impl Reached for Wakeup {
    fn reached(&self, _: u64) {
        self.0.post(Message::Stream);
    }
}

/// One replica's progress through its full sync and the replication stream.
struct Feed {
    /// The replica's state when it sent `PSYNC`.
    replica: Replica,
    at: At,
    /// The position in the journal. `None` before the snapshot has started, in `Withheld`, and if the replica wants
    /// only the RDB file.
    tail: Option<Tail>,
    /// Finds writes of module types that the replica lacks. `None` if it supports all of them.
    screen: Option<Screen>,
    wakeup: Arc<dyn Reached>,
    /// The offset at which the AOF writer will wake the thread.
    awaits_written: ReplOffset,
    /// The result of a pending background read from the snapshot file or the AOF.
    reading: Option<Pending>,
    /// Compresses the snapshot, and is then replaced by a compressor for the stream.
    compressor: Option<Arc<Mutex<Compressor>>>,
    /// A chunk that is being compressed, with its plain length. Nothing else is queued before it.
    compressing: Option<(Pending, usize)>,
}

/// The state of a feed.
enum At {
    /// Waiting for a snapshot to start.
    Waits,
    /// The snapshot has started, and was announced (usually with `+FULLRESYNC`). Waiting until it can be transferred.
    Announced(Arc<Transfer>),
    /// Sending the snapshot, from this byte position on.
    Snapshot(Arc<Transfer>, u64),
    /// Waiting for the first `REPLCONF ACK` after a diskless sync.
    Acks,
    /// Sending this range of offsets from the AOF. A background thread holds the lock while `reading` is pending.
    Replay(Arc<Mutex<Replay>>, Range<u64>),
    /// Sending the replication stream from the journal.
    Stream,
    /// Stopped before a write of a type that the replica does not support.
    Withheld,
}

/// Starts a background read of a chunk, or returns the chunk if that read has finished. `wakeup` is called when it
/// finishes.
fn read_in_background(
    reading: &mut Option<Pending>,
    read: impl FnOnce() -> Option<Bytes> + Send + 'static,
    host: &dyn Host,
    wakeup: &Arc<dyn Reached>,
) -> Part {
    if reading.is_none() {
        let (result, wakeup) = (reading.insert(Arc::default()).clone(), wakeup.clone());
        host.for_backlog(Box::new(move || {
            let _ = result.set(read());
            wakeup.reached(0);
        }));
    }
    let Some(read) = reading.as_ref().and_then(|result| result.get().cloned()) else { return Part::Nothing };
    *reading = None;
    read.map_or(Part::Broken, Part::Piece)
}

impl Feed {
    /// Whether there may be something to send.
    fn is_due(&self, source: &Source<'_>, end: ReplOffset) -> bool {
        let id = self.replica.id();
        match &self.at {
            _ if let Some((result, _)) = &self.compressing => result.get().is_some(),
            At::Waits => source.persistence.transfers.of(id).is_some(),
            At::Announced(transfer) => transfer.may_begin(),
            At::Snapshot(transfer, at) => transfer.has_more(*at),
            At::Acks => source.replica(id, |it| it.has_acked() || it.is_ending()) == Some(true),
            At::Replay(..) => self.reading.as_ref().is_none_or(|result| result.get().is_some()),
            At::Withheld => false,
            At::Stream => {
                self.tail.as_ref().is_none_or(|tail| tail.offset() < end)
                    || source.replica(id, Replica::is_ending) == Some(true)
            }
        }
    }

    /// Queues the next chunk for the replica, or moves to the next state. Returns false if there is nothing more to do
    /// for now, and `None` if the connection must be closed.
    fn pump(&mut self, source: &Source<'_>, client: &mut Client) -> Option<bool> {
        let (id, snapshot_codec) = (client.id(), self.snapshot_codec());
        if let Some((result, len)) = &self.compressing {
            let Some(result) = result.get() else { return Some(false) };
            let chunk = result.clone()?;
            if !matches!(self.at, At::Snapshot(..)) {
                source.replication.with(|state| state.stream_compressed(id, *len, chunk.len()));
            }
            client.out.bytes.link(chunk);
            self.compressing = None;
            return Some(true);
        }
        let progressed = |is_starved| {
            source.replication.with(|state| state.snapshot_progressed(id, is_starved, source.clock.unix_millis()));
        };
        match &mut self.at {
            At::Waits => {
                let Some(transfer) = source.persistence.transfers.of(id) else { return Some(false) };
                let start = transfer.start();
                let announced = self.replica.announced();
                let (is_channel, has_header) = (announced.is_channel, !announced.old_sync);
                if !announced.rdb_only {
                    self.tail = Some(Tail::spillable(source.journal, start).ok()?);
                }
                if self.written(source, start.offset) < start.offset {
                    return Some(false);
                }
                if is_channel {
                    let db = start.db.unwrap_or_default().0;
                    client.out.raw(format!("$ENDOFF:{} {} {db} {id}\r\n", start.offset, start.id).as_bytes());
                } else if has_header {
                    client.out.raw(format!("+FULLRESYNC {} {}\r\n", start.id, start.offset).as_bytes());
                }
                self.at = At::Announced(transfer);
            }
            At::Announced(transfer) if transfer.may_begin() => {
                client.out.raw(&transfer.head(transfer.is_streamed() || snapshot_codec.is_some())?);
                progressed(false);
                self.at = At::Snapshot(transfer.clone(), 0);
            }
            At::Snapshot(transfer, at) => {
                let part = match transfer.part(id, *at) {
                    Part::OnDisk(piece) => {
                        read_in_background(&mut self.reading, move || piece.read(), source.host, &self.wakeup)
                    }
                    part => part,
                };
                progressed(matches!(part, Part::Nothing));
                match part {
                    Part::Piece(piece) => {
                        *at += piece.len() as u64;
                        match snapshot_codec {
                            Some(codec) => self.compress(source, codec, Payload::Snapshot, vec![piece]),
                            None => client.out.bytes.link(piece),
                        }
                    }
                    Part::End if let Some(codec) = snapshot_codec.filter(|_| self.compressor.is_some()) => {
                        self.compress(source, codec, Payload::Snapshot, Vec::new());
                        self.compressor = None;
                    }
                    Part::Nothing | Part::OnDisk(_) => return Some(false),
                    Part::Broken => return None,
                    Part::End => {
                        let (transfer, bytes) = (transfer.clone(), *at);
                        return Some(self.end_snapshot(source, client, &transfer, bytes));
                    }
                }
            }
            At::Acks if source.replica(id, Replica::has_acked)? => self.at = At::Stream,
            At::Acks => {
                client.close_after_reply |= source.replica(id, Replica::is_ending)?;
                return Some(false);
            }
            At::Announced(_) => return Some(false),
            At::Withheld => {
                client.close_after_reply = true;
                return Some(false);
            }
            At::Replay(replay, unsent) => {
                let (reader, start) = (replay.clone(), ReplOffset(unsent.start));
                let part =
                    read_in_background(&mut self.reading, move || reader.lock().read(), source.host, &self.wakeup);
                // Give up if the journal has restarted, as after a full sync. Check after the read, because the files
                // may then have contained different bytes.
                self.tail.as_ref()?.kept_from()?;
                if let Part::Piece(piece) = &part {
                    unsent.start += piece.len() as u64;
                }
                let replayed = (unsent.start < unsent.end).then_some(unsent.start);
                source.replication.with(|state| state.replay_sent(id, replayed));
                match part {
                    Part::Piece(piece) => {
                        if replayed.is_none() {
                            self.at = At::Stream;
                        }
                        self.send(source, client, start, [piece]);
                    }
                    Part::Broken => {
                        // The data in memory are intact, so rewrite the AOF before a restart finds it corrupt.
                        if replay.lock().report_damage() {
                            source.persistence.schedule_rewrite();
                        }
                        return None;
                    }
                    _ => return Some(false),
                }
            }
            At::Stream => return self.stream(source, client),
        }
        Some(true)
    }

    fn stream(&mut self, source: &Source<'_>, client: &mut Client) -> Option<bool> {
        let end = source.journal.end();
        let (until, needed) = source.replica(client.id(), |it| (it.until(), it.may_resume_from(source.config)))?;
        let last = end.min(ReplOffset(until));
        let end = self.written(source, last);
        let tail = self.tail.as_mut()?;
        tail.keep_from(ReplOffset(needed));
        let Some(chunk) = tail.read_or_wake(end, &self.wakeup).ok()? else {
            client.close_after_reply |= until != u64::MAX && tail.offset() >= last;
            return Some(false);
        };
        let sent = self.send(source, client, chunk.start, chunk.pieces);
        source.replication.with(|state| state.stream_sent(client.id(), sent.0, || source.clock.nanos()));
        Some(true)
    }

    /// Queues the stream after offset `sent`, stopping at a write that the replica does not support. Returns the offset
    /// reached.
    fn send(
        &mut self,
        source: &Source<'_>,
        client: &mut Client,
        mut sent: ReplOffset,
        pieces: impl IntoIterator<Item = Bytes>,
    ) -> ReplOffset {
        let (codec, mut batch) = (self.replica.announced().codec, Vec::new());
        for mut piece in pieces {
            let lacked = self.screen.as_mut().and_then(|screen| screen.read(&piece));
            piece.truncate(lacked.map_or(usize::MAX, |(len, _)| len));
            sent.0 += piece.len() as u64;
            match codec {
                Some(_) => batch.push(piece),
                None => client.out.bytes.link(piece),
            }
            if let Some((_, of)) = lacked {
                let (history, lacks) = (source.journal.history().id, of.plural().unwrap_or_default());
                source.replication.with(|state| {
                    state.write_withheld(of, history, sent);
                    state.note_refusal(&self.replica, lacks);
                });
                let line = log_text::primary::write_withheld(&self.replica.name(), lacks);
                source.host.log(LogLevel::Warning, &line);
                (self.at, self.tail, client.close_after_reply) = (At::Withheld, None, codec.is_none());
                break;
            }
        }
        if let Some(codec) = codec.filter(|_| !batch.is_empty()) {
            self.compress(source, codec, Payload::Commands, batch);
        }
        sent
    }

    /// Only a replica that reads up to a mark can get a compressed snapshot.
    fn snapshot_codec(&self) -> Option<Codec> {
        self.replica.announced().codec.filter(|_| self.replica.announced().eof)
    }

    /// Starts to compress a chunk, which a later [`Feed::pump`] queues. No pieces end the frame.
    fn compress(&mut self, source: &Source<'_>, codec: Codec, payload: Payload, pieces: Vec<Bytes>) {
        let accepted = self.replica.announced().accepted;
        let compressor =
            self.compressor.get_or_insert_with(|| Arc::new(Mutex::new(Compressor::new(codec, payload, accepted))));
        let (compressor, result, len) = (compressor.clone(), Pending::default(), pieces.iter().map(Bytes::len).sum());
        self.compressing = Some((result.clone(), len));
        let job = move || _ = result.set(compressor.lock().compress(&pieces).ok().map(Bytes::from));
        if len <= COMPRESSED_IN_PLACE {
            return job();
        }
        let wakeup = self.wakeup.clone();
        source.host.for_compression(Box::new(move || {
            job();
            wakeup.reached(0);
        }));
    }

    /// The highest offset up to `to` that may be sent now: a replica must not get ahead of the AOF or the recovery log,
    /// or it would have writes that this server lacks after a crash. If that is below `to`, a wakeup is registered.
    fn written(&mut self, source: &Source<'_>, to: ReplOffset) -> ReplOffset {
        let written = source.persistence.sendable(to);
        if written == to {
            return written;
        }
        let next = ReplOffset(written.0 + 1);
        if std::mem::replace(&mut self.awaits_written, next) != next
            && source.journal.written.wait(next, self.wakeup.clone(), 0).is_none()
        {
            self.wakeup.reached(0);
        }
        written
    }

    fn end_snapshot(&mut self, source: &Source<'_>, client: &mut Client, transfer: &Transfer, bytes: u64) -> bool {
        let is_marked = transfer.is_streamed() || self.snapshot_codec().is_some();
        self.at = if is_marked { At::Acks } else { At::Stream };
        source.replication.with(|state| state.snapshot_sent(client.id()));
        if is_marked {
            client.out.raw(transfer.mark());
        }
        source.leave_transfer(client.id(), true);
        if self.replica.announced().rdb_only {
            client.close_after_reply = true;
            return is_marked;
        }
        let (name, ms) = (self.replica.name(), (source.clock.unix_millis() - self.replica.since()).max(0));
        source.host.log_step(LogLevel::Notice, &log_text::primary::succeeded(&name));
        let summary = log_text::primary::full_sync_sent(&name, transfer.keys(), bytes, ms as f64 / 1e3);
        source.host.log(LogLevel::Notice, &summary);
        source.host.wake_control();
        true
    }
}

/// The feeds of one thread.
#[derive(Default)]
pub struct Feeds {
    list: Vec<Feed>,
    /// A wakeup is registered for the next append to the journal.
    is_watching: bool,
}

impl Feeds {
    /// Whether the thread has no replicas.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Adds the feed of a replica on the thread that owns `mailbox`. It starts with a partial resync if `resync` is
    /// set, and otherwise with a full sync.
    pub fn add(&mut self, replica: Replica, resync: Option<Resync>, mailbox: Arc<Mailbox>) {
        let (at, tail) = match resync {
            None => (At::Waits, None),
            Some(Resync { replay: None, tail }) => (At::Stream, Some(tail)),
            Some(Resync { replay: Some(replay), tail }) => {
                let unsent = replay.unread();
                (At::Replay(Arc::new(Mutex::new(replay)), unsent), Some(tail))
            }
        };
        self.list.push(Feed {
            screen: Screen::new(replica.announced().missing_modules()),
            replica,
            at,
            tail,
            wakeup: Arc::new(Wakeup(mailbox)),
            reading: None,
            compressor: None,
            compressing: None,
            awaits_written: ReplOffset(0),
        });
    }

    /// Removes the feed of a disconnected client, if it was a replica.
    pub fn remove(&mut self, source: &Source<'_>, client: u64) {
        let feed = self.list.iter().position(|feed| feed.replica.id() == client).map(|at| self.list.remove(at));
        let (tail, now) = (feed.and_then(|feed| feed.tail), source.clock.unix_millis());
        if let Some(replica) = source.replication.with(|state| state.remove_client(client, tail, source.config, now)) {
            source.leave_transfer(client, false);
            source.host.log(LogLevel::Notice, &log_text::primary::lost(&replica.name()));
            source.host.wake_control();
        }
    }

    /// Records that the wakeup has fired, so that the next check registers a new one.
    pub fn woken(&mut self) {
        self.is_watching = false;
    }

    /// Records at the end of an event loop iteration that the replicas' input was processed. Skips those for which
    /// `is_parked` is true, because a request of theirs waits for a lock.
    pub fn note_served(&self, is_parked: impl Fn(u64) -> bool) {
        self.list.iter().filter(|feed| !is_parked(feed.replica.id())).for_each(|feed| feed.replica.note_served());
    }

    /// Calls `report` for each replica with data to send, and registers a wakeup for the next append to the journal.
    pub fn due(&mut self, source: &Source<'_>, mut report: impl FnMut(u64)) {
        let Some(first) = self.list.first() else { return };
        let mut end = source.journal.end();
        if !std::mem::replace(&mut self.is_watching, true) {
            while source.journal.appended.wait(ReplOffset(end.0 + 1), first.wakeup.clone(), 0).is_none() {
                end = source.journal.end();
            }
        }
        self.list.iter().filter(|feed| feed.is_due(source, end)).for_each(|feed| report(feed.replica.id()));
    }

    /// Queues the next chunk for a replica. Returns false if there is none for now.
    pub fn pump(&mut self, source: &Source<'_>, client: &mut Client) -> bool {
        let feed = self.list.iter_mut().find(|feed| feed.replica.id() == client.id());
        let Some(feed) = feed.filter(|_| !client.info.is(Flag::CloseAsap) && !client.close_asap) else { return false };
        let has_piece = feed.pump(source, client);
        client.close_asap |= has_piece.is_none();
        has_piece == Some(true)
    }

    /// The replicas that wait for the first byte of their snapshot, and so need keepalives.
    pub fn waiting(&self) -> impl Iterator<Item = u64> {
        let waiting = self.list.iter().filter(|feed| matches!(feed.at, At::Waits | At::Announced(_)));
        waiting.map(|feed| feed.replica.id())
    }
}
