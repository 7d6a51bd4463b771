//! One snapshot that several replicas share in a full sync.
//!
//! ```text
//!   repl-diskless-sync no    export ─► complete file ─► each replica reads it at its own pace
//!   repl-diskless-sync yes   export ─► [ … window … ] ─► sockets
//!                                      ▲ slowest replica   full: the export waits
//! ```
//!
//! A *streamed* transfer needs no disk. Its bytes stay in memory until the slowest replica has read them, up to `repl-spool-limit`.
//! Beyond that the export waits, holding no lock. A replica that does not read a whole window within `repl-timeout` is
//! disconnected, so a transfer of `n` windows takes at most `n` timeouts. Redis waits for its slowest replica without such a bound.
//!
//! Further replicas can join while the first byte is in the window. After that they wait for the next snapshot.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use config::Config;
use engine::Clock;
use journal::{Journal, ReplId};
use parking_lot::{Condvar, Mutex};
use platform::disk::ReadFile;

use crate::export::{Position, Tail};
use crate::version::{ReplicaFormat, ReplicaReads};

/// The length of the mark after a streamed payload.
const MARK: usize = 40;
/// Bytes that a replica is given at a time.
const PIECE: usize = 256 * 1024;
/// The smallest window. With less, the export would wait for every network round trip.
const LEAST_WINDOW: u64 = 1 << 20;

/// The snapshot of a full sync. Replicas are named by their client ids.
pub struct Transfer {
    start: Position,
    streamed: bool,
    format: ReplicaFormat,
    keys: AtomicU64,
    mark: [u8; MARK],
    /// Keeps the journal from `start` on, until no reader that wants the stream is left.
    tail: Mutex<Option<Tail>>,
    progress: Mutex<Progress>,
    /// A replica has read something, or left.
    taken: Condvar,
}

#[derive(Default)]
struct Progress {
    /// The complete snapshot, if it is not streamed.
    file: Option<Arc<dyn ReadFile>>,
    /// The streamed pieces that are still needed, with their offsets.
    window: VecDeque<(u64, Bytes)>,
    /// Bytes produced so far.
    len: u64,
    /// Whether it succeeded, once it has ended.
    outcome: Option<bool>,
    /// The replicas that do not have all of it yet.
    readers: Vec<Reader>,
    /// The replicas that do.
    served: Vec<u64>,
    /// Since when the export waits, in ms, and the offset that every replica must reach within `repl-timeout`.
    waits: Option<(u64, u64)>,
}

struct Reader {
    client: u64,
    name: String,
    at: u64,
    wants_stream: bool,
}

/// What a replica finds at its offset.
pub enum Part {
    /// The next bytes.
    Piece(Bytes),
    /// The next bytes are in the file.
    OnDisk(FilePiece),
    /// Nothing yet.
    Nothing,
    /// It has everything.
    End,
    /// The snapshot has failed or cannot be read.
    Broken,
}

/// A part of a complete snapshot file.
pub struct FilePiece {
    file: Arc<dyn ReadFile>,
    at: u64,
    len: usize,
}

impl FilePiece {
    /// Waits for the disk. `None` if the file cannot be read.
    pub fn read(self) -> Option<Bytes> {
        let mut piece = vec![0; self.len];
        let len = self.file.read_at(self.at, &mut piece).ok().filter(|len| *len > 0)?;
        piece.truncate(len);
        Some(piece.into())
    }
}

impl Transfer {
    /// A transfer of the data at the journal's end. `mark` is random. The caller holds the global lock.
    pub(crate) fn new(journal: &Arc<Journal>, mark: ReplId, format: ReplicaFormat, streamed: bool) -> Arc<Self> {
        // A new replica has selected no database.
        journal.reset_db();
        let start = Position::end_of(journal);
        Arc::new(Transfer {
            start,
            streamed,
            format,
            keys: AtomicU64::new(0),
            mark: std::array::from_fn(|at| mark.as_bytes()[at]),
            tail: Mutex::new(Tail::spillable(journal, start).ok()),
            progress: Mutex::default(),
            taken: Condvar::new(),
        })
    }

    /// The position of the snapshot, where each replica's [`Tail`] starts.
    pub fn start(&self) -> Position {
        self.start
    }

    /// Whether it is sent while it is produced.
    pub fn is_streamed(&self) -> bool {
        self.streamed
    }

    /// The RDB version and the data types in it.
    pub fn format(&self) -> ReplicaFormat {
        self.format
    }

    /// The number of keys in it.
    pub fn keys(&self) -> u64 {
        self.keys.load(Ordering::Relaxed)
    }

    /// What follows a payload of unknown length.
    pub fn mark(&self) -> &[u8] {
        &self.mark
    }

    /// Whether it is encoded as a snapshot for this replica alone would be.
    pub fn suits(&self, replica: ReplicaReads) -> bool {
        self.format.suits(replica) && (replica.eof_mark || !self.streamed)
    }

    /// Whether the first bytes may be sent.
    pub fn may_begin(&self) -> bool {
        let progress = self.progress.lock();
        progress.outcome.is_some() || self.streamed && progress.len > 0
    }

    /// The line before the payload, which has its length unless it `is_marked`; `None` if the snapshot has failed.
    pub fn head(&self, is_marked: bool) -> Option<Vec<u8>> {
        let progress = self.progress.lock();
        match progress.outcome {
            Some(false) => None,
            _ if is_marked => Some([b"$EOF:", &self.mark[..], b"\r\n"].concat()),
            _ => Some(format!("${}\r\n", progress.len).into_bytes()),
        }
    }

    /// Whether [`Transfer::part`] has something to report at this offset.
    pub fn has_more(&self, at: u64) -> bool {
        let progress = self.progress.lock();
        progress.len > at || progress.outcome.is_some()
    }

    /// Reads at this offset for a replica.
    pub fn part(&self, client: u64, at: u64) -> Part {
        let mut progress = self.progress.lock();
        match progress.outcome {
            Some(false) => return Part::Broken,
            Some(true) if at == progress.len => return Part::End,
            None if at == progress.len => return Part::Nothing,
            _ => {}
        }
        if self.streamed {
            let next = progress.window.partition_point(|(start, _)| *start <= at);
            let Some((start, piece)) = next.checked_sub(1).map(|index| &progress.window[index]) else {
                return Part::Broken;
            };
            let from = (at - start) as usize;
            let piece = piece.slice(from..piece.len().min(from + PIECE));
            if let Some(reader) = progress.readers.iter_mut().find(|reader| reader.client == client) {
                reader.at = at + piece.len() as u64;
            }
            drop(progress);
            self.taken.notify_one();
            return Part::Piece(piece);
        }
        let Some(file) = progress.file.clone() else { return Part::Broken };
        let left = usize::try_from(progress.len - at).unwrap_or(PIECE);
        Part::OnDisk(FilePiece { file, at, len: PIECE.min(left) })
    }

    /// Whether another replica can still join.
    pub(crate) fn is_open(&self) -> bool {
        let progress = self.progress.lock();
        let is_whole = !self.streamed || progress.window.front().map_or(progress.len == 0, |(at, _)| *at == 0);
        let has_stream = self.tail.lock().as_ref().and_then(Tail::kept_from).is_some();
        is_whole && has_stream && progress.outcome.is_none() && !progress.readers.is_empty()
    }

    pub(crate) fn set_keys(&self, keys: u64) {
        self.keys.store(keys, Ordering::Relaxed);
    }

    /// No replica will need the journal from the snapshot's position on. No further replica can join.
    pub fn release_journal(&self) {
        *self.tail.lock() = None;
    }

    /// The snapshot is this complete file.
    pub(crate) fn set_file(&self, file: Arc<dyn ReadFile>, len: u64) {
        let mut progress = self.progress.lock();
        (progress.file, progress.len) = (Some(file), len);
    }

    /// Appends to a streamed transfer.
    pub(crate) fn push(&self, piece: Bytes) {
        let mut progress = self.progress.lock();
        let at = progress.len;
        progress.len += piece.len() as u64;
        progress.window.push_back((at, piece));
    }

    /// The snapshot is complete, or never will be.
    pub(crate) fn end(&self, succeeded: bool) {
        self.progress.lock().outcome = Some(succeeded);
    }

    /// Waits at most `patience` for room in the window. The error lists the replicas that must be disconnected by now, if any,
    /// each with its log line.
    pub(crate) fn wait_for_room(
        &self,
        clock: &dyn Clock,
        config: &Config,
        patience: Duration,
    ) -> Result<(), Vec<(u64, String)>> {
        let limit = config.replication.repl_spool_limit.max(LEAST_WINDOW);
        let mut progress = self.progress.lock();
        if progress.make_room(limit) {
            return Ok(());
        }
        self.taken.wait_for(&mut progress, patience);
        if progress.make_room(limit) {
            return Ok(());
        }
        let (now, len) = (clock.nanos() / 1_000_000, progress.len);
        let (since, due) = *progress.waits.get_or_insert((now, len));
        if now.saturating_sub(since) <= u64::from(config.replication.repl_timeout) * 1000 {
            return Err(Vec::new());
        }
        progress.waits = None;
        let slow = progress.readers.iter().filter(|reader| reader.at < due);
        Err(slow.map(|reader| (reader.client, log_text::primary::too_slow(&reader.name, limit))).collect())
    }
}

impl Progress {
    /// Drops pieces that every replica has read, if their space is needed. True if there is room.
    fn make_room(&mut self, limit: u64) -> bool {
        let slowest = self.readers.iter().map(|reader| reader.at).min().unwrap_or(self.len);
        if self.waits.is_some_and(|(_, due)| slowest >= due) {
            self.waits = None;
        }
        while self.held() >= limit
            && self.window.front().is_some_and(|(start, piece)| start + piece.len() as u64 <= slowest)
        {
            self.window.pop_front();
        }
        self.held() < limit
    }

    fn held(&self) -> u64 {
        self.window.front().map_or(0, |(start, _)| self.len - start)
    }
}

/// Which replica reads which transfer.
#[derive(Default)]
pub struct Transfers {
    by_client: Mutex<BTreeMap<u64, Arc<Transfer>>>,
    /// The newest streamed transfer, until its last replica has left.
    streaming: Mutex<Option<Arc<Transfer>>>,
}

/// A transfer whose last replica has left.
pub(crate) struct Deserted {
    pub(crate) transfer: Arc<Transfer>,
    pub(crate) has_ended: bool,
    /// The replicas that received all of it.
    pub(crate) served: Vec<u64>,
}

impl Transfers {
    /// The transfer that this replica is to read, or is reading.
    pub fn of(&self, client: u64) -> Option<Arc<Transfer>> {
        self.by_client.lock().get(&client).cloned()
    }

    /// Adds a replica to a transfer. `name` is for the log. It `wants_stream` unless it asked for `rdb-only`.
    pub fn join(&self, transfer: &Arc<Transfer>, client: u64, name: String, wants_stream: bool) {
        transfer.progress.lock().readers.push(Reader { client, name, at: 0, wants_stream });
        self.by_client.lock().insert(client, transfer.clone());
    }

    /// Bytes in the window of the streamed transfer.
    pub fn memory(&self) -> u64 {
        self.streaming.lock().as_ref().map_or(0, |transfer| transfer.progress.lock().held())
    }

    /// Whether replicas are still reading a streamed transfer.
    pub fn is_streaming(&self) -> bool {
        self.streaming.lock().is_some()
    }

    pub(crate) fn set_streaming(&self, transfer: &Arc<Transfer>) {
        *self.streaming.lock() = Some(transfer.clone());
    }

    pub(crate) fn leave(&self, client: u64, was_served: bool) -> Option<Deserted> {
        let transfer = self.by_client.lock().remove(&client)?;
        let mut progress = transfer.progress.lock();
        progress.readers.retain(|reader| reader.client != client);
        progress.served.extend(was_served.then_some(client));
        // Nothing limits the lag of the other readers.
        if !progress.readers.iter().any(|reader| reader.wants_stream) {
            transfer.release_journal();
        }
        if !progress.readers.is_empty() {
            transfer.taken.notify_one();
            return None;
        }
        let (has_ended, served) = (progress.outcome.is_some(), std::mem::take(&mut progress.served));
        drop(progress);
        self.streaming.lock().take_if(|streaming| Arc::ptr_eq(streaming, &transfer));
        Some(Deserted { transfer, has_ended, served })
    }
}

#[cfg(test)]
mod tests {
    use journal::{History, ReplOffset};

    use super::*;

    struct At(u64);

    impl Clock for At {
        fn unix_micros(&self) -> i64 {
            self.0 as i64 * 1000
        }

        fn nanos(&self) -> u64 {
            self.0 * 1_000_000
        }
    }

    #[test]
    fn the_slowest_replica_holds_a_transfer_up_until_it_times_out() {
        let mut config = Config::default();
        (config.replication.repl_timeout, config.replication.repl_spool_limit) = (2, 1 << 20);
        let journal = Arc::new(Journal::new(History::new(ReplId::NONE), ReplOffset(0), 1 << 20));
        journal.wake(ReplId::NONE);
        let (transfers, quick, slow) = (Transfers::default(), 1, 2);
        let transfer = Transfer::new(&journal, ReplId::NONE, ReplicaFormat::FOR_ALL, true);
        [quick, slow].into_iter().for_each(|client| transfers.join(&transfer, client, String::new(), true));
        let room = |ms| {
            let room = transfer.wait_for_room(&At(ms), &config, Duration::ZERO);
            room.map_err(|slow| slow.into_iter().map(|(client, _)| client).collect::<Vec<_>>())
        };
        let read = |client: u64, mut at: u64| {
            while let Part::Piece(piece) = transfer.part(client, at) {
                at += piece.len() as u64;
            }
            at
        };
        assert!(room(0).is_ok() && transfer.is_open());
        transfer.push(Bytes::from(vec![0; 1 << 20]));
        assert_eq!(room(0), Err(vec![]), "no replica has read anything");
        assert_eq!((read(quick, 0), read(slow, 0)), (1 << 20, 1 << 20));
        assert!(room(0).is_ok() && !transfer.is_open(), "the first byte is gone");
        transfer.push(Bytes::from(vec![0; 1 << 20]));
        read(quick, 1 << 20);
        assert_eq!([room(0), room(1500), room(3000)], [Err(vec![]), Err(vec![]), Err(vec![slow])]);
        assert!(transfers.leave(slow, false).is_none());
        assert!(room(3000).is_ok());
    }
}
