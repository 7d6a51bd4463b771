//! One copy of the data on its way to replicas.
//!
//! ```text
//!   repl-diskless-sync no    walk ─► file, complete ─► every replica reads it at its own pace
//!   repl-diskless-sync yes   walk ─► [ … window … ] ─► sockets
//!                                    ▲ slowest replica   full: the walk waits
//! ```
//!
//! A *streamed* copy needs no disk: what is made is kept in memory until the slowest replica has taken it, and no more than
//! `repl-spool-limit` bytes of it. When so much is there the walk waits, holding nothing that a client wants. How long is
//! bounded, too: who does not take a whole window within `repl-timeout` is disconnected, so a copy of `n` windows takes at
//! most `n` times as long, whoever reads it. Redis' child writes to its slowest replica without such a bound.
//!
//! As long as the first byte is in the window, replicas that come later share the copy; then they wait for the next.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use journal::{Hold, ReplId, ReplOffset};
use parking_lot::{Condvar, Mutex};
use replication::Replica;
use session::{ClientCard, Letter};

use crate::persistence::saving::Current;
use crate::persistence::snapshot_version::Written;
use crate::server::{LogLevel, Server};
use platform::disk::ReadFile;
use platform::replication_id;

/// The length of the mark behind a streamed payload.
const MARK: usize = 40;
/// How much a replica is given at a time.
const PIECE: usize = 256 * 1024;
/// The smallest window: with less the walk would wait for every reply of the network.
const LEAST_WINDOW: u64 = 1 << 20;

/// See the head of this file.
pub struct Sync {
    /// The history that it belongs to.
    pub id: ReplId,
    /// The position of its cut.
    pub cut: ReplOffset,
    /// It is sent while it is made, up to a mark.
    pub streamed: bool,
    /// Its file becomes the snapshot file when it is complete: where snapshots are wanted, this one is the newest.
    pub kept: bool,
    /// In which version of the format it is written.
    pub written: Written,
    /// How many keys it holds.
    pub keys: AtomicU64,
    /// Keeps the stream behind the cut for as long as a replica may join.
    hold: Mutex<Option<Hold>>,
    /// What a streamed copy ends with.
    pub(super) mark: [u8; MARK],
    progress: Mutex<Progress>,
    /// A replica has taken something.
    taken: Condvar,
}

/// How far a copy is.
#[derive(Default)]
struct Progress {
    /// The complete snapshot. Its bytes are kept until their last reader is gone.
    file: Option<Arc<dyn ReadFile>>,
    /// What is streamed and has yet to be taken, each piece with its offset.
    window: VecDeque<(u64, Bytes)>,
    /// How many bytes of it were made.
    len: u64,
    outcome: Option<Result<(), String>>,
    /// Replicas that have not got all of it.
    readers: Vec<Reader>,
    /// The clients of replicas that have.
    served: Vec<u64>,
    /// Since when the slowest is waited for, in ms, and what it must have taken when `repl-timeout` is over.
    waits: Option<(u64, u64)>,
}

struct Reader {
    card: Arc<ClientCard>,
    name: String,
    at: u64,
}

/// What a feed finds in its copy.
pub(super) enum Part {
    Piece(Bytes),
    /// Nothing for now.
    Nothing,
    End,
    Broken,
}

impl Sync {
    /// A copy that is cut now. The caller has the world.
    pub(super) fn cut(server: &Server, written: Written, streamed: bool, kept: bool) -> Self {
        // Whoever begins here has selected no database.
        server.journal.reset_db();
        let (cut, mark) = (server.journal.end(), replication_id(&*server.host));
        Sync {
            id: server.journal.history().id,
            cut,
            streamed,
            kept,
            written,
            keys: AtomicU64::new(0),
            hold: Mutex::new(server.journal.hold(cut)),
            mark: std::array::from_fn(|at| mark.as_bytes()[at]),
            progress: Mutex::default(),
            taken: Condvar::new(),
        }
    }

    /// The file is there.
    pub fn open(&self, server: &Server, file: Arc<dyn ReadFile>) {
        self.progress.lock().file = Some(file);
        tell(server);
    }

    /// So many bytes of the file can be read.
    pub fn grow(&self, server: &Server, len: u64) {
        self.progress.lock().len = len;
        tell(server);
    }

    /// The next bytes of a streamed copy. Whoever makes them asks [`Sync::has_room`] first.
    pub fn push(&self, server: &Server, piece: Bytes) {
        if piece.is_empty() {
            return;
        }
        let mut progress = self.progress.lock();
        let at = progress.len;
        progress.len += piece.len() as u64;
        progress.window.push_back((at, piece));
        drop(progress);
        tell(server);
    }

    /// Whether more of a streamed copy may be made; waits for it at most so long.
    pub fn has_room(&self, server: &Server, patience: Duration) -> bool {
        let config = server.control.load().config.clone();
        let limit = config.replication.repl_spool_limit.max(LEAST_WINDOW);
        let mut progress = self.progress.lock();
        if progress.make_room(limit) {
            return true;
        }
        self.taken.wait_for(&mut progress, patience);
        if progress.make_room(limit) {
            return true;
        }
        let now = server.engine.clock().nanos() / 1_000_000;
        let len = progress.len;
        let (since, due) = *progress.waits.get_or_insert((now, len));
        if now.saturating_sub(since) <= u64::from(config.replication.repl_timeout) * 1000 {
            return false;
        }
        progress.waits = None;
        let slow: Vec<_> = progress.readers.iter().filter(|reader| reader.at < due).collect();
        let slow: Vec<_> = slow.into_iter().map(|reader| (reader.card.clone(), reader.name.clone())).collect();
        drop(progress);
        for (card, name) in slow {
            server.host.log(LogLevel::Warning, &log_text::primary::too_slow(&name, limit));
            server.kill(&card);
        }
        false
    }

    /// Memory of what has yet to be taken.
    pub(super) fn held(&self) -> u64 {
        self.progress.lock().held()
    }

    /// The copy is complete, or never will be.
    pub fn end(&self, server: &Server, outcome: Result<(), String>) {
        if let Err(reason) = &outcome {
            server.host.log(LogLevel::Warning, reason);
        }
        self.progress.lock().outcome = Some(outcome);
        tell(server);
    }

    /// Whether it is as good for this replica as one of its own.
    pub(super) fn suits(&self, replica: &Replica) -> bool {
        self.written.suits(replica.announced()) && (replica.announced().eof || !self.streamed)
    }

    /// Whether one more replica may share it.
    pub(super) fn is_open(&self) -> bool {
        let progress = self.progress.lock();
        let whole = !self.streamed || progress.window.front().map_or(progress.len == 0, |(at, _)| *at == 0);
        whole && progress.outcome.is_none() && !progress.readers.is_empty()
    }

    /// Whether the first bytes may be sent.
    pub(super) fn may_begin(&self) -> bool {
        let progress = self.progress.lock();
        progress.outcome.is_some() || self.streamed && progress.len > 0
    }

    /// What it is announced by; nothing if it has failed.
    pub(super) fn head(&self) -> Option<Vec<u8>> {
        let progress = self.progress.lock();
        match &progress.outcome {
            Some(Err(_)) => None,
            _ if self.streamed => Some([b"$EOF:", &self.mark[..], b"\r\n"].concat()),
            _ => Some(format!("${}\r\n", progress.len).into_bytes()),
        }
    }

    pub(super) fn has_more(&self, at: u64) -> bool {
        let progress = self.progress.lock();
        progress.len > at || progress.outcome.is_some()
    }

    /// What follows at this offset, for a replica's client.
    pub(super) fn part(&self, client: u64, at: u64) -> Part {
        let mut progress = self.progress.lock();
        match &progress.outcome {
            Some(Err(_)) => return Part::Broken,
            Some(Ok(())) if at == progress.len => return Part::End,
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
            if let Some(reader) = progress.readers.iter_mut().find(|reader| reader.card.id == client) {
                reader.at = at + piece.len() as u64;
            }
            drop(progress);
            self.taken.notify_one();
            return Part::Piece(piece);
        }
        let Some(file) = progress.file.clone() else { return Part::Broken };
        let left = usize::try_from(progress.len - at).unwrap_or(PIECE);
        drop(progress);
        let mut piece = vec![0; PIECE.min(left)];
        match file.read_at(at, &mut piece) {
            Ok(n @ 1..) => {
                piece.truncate(n);
                Part::Piece(piece.into())
            }
            _ => Part::Broken,
        }
    }

    /// One more replica is to get it.
    pub(super) fn join(self: &Arc<Self>, server: &Server, replica: &Replica) {
        server.replication.with(|state| {
            if state.snapshot_assigned(replica.id(), self.cut.0, self.streamed) {
                self.progress.lock().readers.push(Reader { card: replica.card().clone(), name: replica.name(), at: 0 });
                server.transfers.by_replica.lock().insert(replica.id(), self.clone());
            }
        });
    }
}

/// The snapshots that replicas are receiving.
#[derive(Default)]
pub struct Transfers {
    by_replica: Mutex<HashMap<u64, Arc<Sync>>>,
    /// The diskless one, until its last replica has it.
    pub(super) diskless: Mutex<Option<Arc<Sync>>>,
}

impl Transfers {
    /// The snapshot of the replica with this client ID.
    pub(super) fn of(&self, replica: u64) -> Option<Arc<Sync>> {
        self.by_replica.lock().get(&replica).cloned()
    }

    /// The memory of the diskless transfer, if there is one.
    pub fn diskless_memory(&self) -> Option<u64> {
        self.diskless.lock().as_ref().map(|sync| sync.held())
    }
}

impl Progress {
    /// Lets go what every replica has taken, if its place is needed. True if there is any.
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

/// A replica has got its copy, or is gone. What is made for nobody is given up.
pub(super) fn leave(server: &Server, replica: &Replica, served: bool) {
    let Some(sync) = server.transfers.by_replica.lock().remove(&replica.id()) else { return };
    let (made, served) = {
        let mut progress = sync.progress.lock();
        progress.readers.retain(|reader| reader.card.id != replica.id());
        progress.served.extend(served.then_some(replica.id()));
        if !progress.readers.is_empty() {
            drop(progress);
            sync.taken.notify_one();
            return;
        }
        (progress.outcome.is_some(), std::mem::take(&mut progress.served))
    };
    let mut transfer = server.transfers.diskless.lock();
    if transfer.as_ref().is_some_and(|present| Arc::ptr_eq(present, &sync)) {
        *transfer = None;
    }
    drop(transfer);
    if sync.streamed {
        let up = server.replication.with(|state| served.iter().filter_map(|id| state.replica(*id)).count());
        let text = if made { log_text::primary::streamed(up) } else { log_text::primary::LAST_LEFT.to_owned() };
        server.host.log(LogLevel::Notice, &text);
    }
    let saving = server.persistence.saving.lock();
    let is_its = |current: &Current| current.sync().is_some_and(|current| Arc::ptr_eq(&current, &sync));
    // With save points its file is worth something without replicas.
    let kept = !sync.streamed && !server.control.load().config.snapshot.save.is_empty();
    if let Some(current) = saving.current.as_ref().filter(|current| !made && !kept && is_its(current)) {
        // Who makes the copy may take long to notice.
        *sync.hold.lock() = None;
        current.cancelled.set();
    }
}

/// There is something new for replicas.
fn tell(server: &Server) {
    server.clients.mailboxes.iter().for_each(|mailbox| mailbox.post(Letter::Stream));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use session::Flag;

    use super::{Part, leave};
    use crate::testing::Node;

    #[test]
    fn the_slowest_reader_holds_a_copy_up_and_not_for_ever() {
        let mut node = Node::start("repl-diskless-sync-delay 0\nrepl-timeout 2\nrepl-spool-limit 1mb");
        let server = node.server;
        for _ in 0..2 {
            let replica = node.connect();
            node.say(replica, "REPLCONF capa eof");
            node.send(replica, b"PSYNC ? -1\r\n");
        }
        let replicas = server.replication.replicas();
        let [quick, slow] = &replicas[..] else { panic!("two replicas") };
        let sync = server.transfers.of(quick.id()).expect("a copy");
        let has_room = || sync.has_room(server, Duration::ZERO);
        let take = |client: u64, mut at: u64| {
            while let Part::Piece(piece) = sync.part(client, at) {
                at += piece.len() as u64;
            }
            at
        };
        assert!(has_room() && sync.is_open());
        sync.push(server, Bytes::from(vec![0; 1 << 20]));
        assert!(!has_room(), "nobody has taken anything");
        assert_eq!((take(quick.id(), 0), take(slow.id(), 0)), (1 << 20, 1 << 20));
        assert!(has_room() && !sync.is_open(), "the first byte is gone");
        sync.push(server, Bytes::from(vec![0; 1 << 20]));
        take(quick.id(), 1 << 20);
        for (passes, is_let_go) in [(0, false), (1500, false), (1500, true)] {
            node.pass(passes);
            assert!(!has_room());
            assert_eq!(slow.card().is(Flag::CloseAsap), is_let_go);
        }
        leave(server, slow, false);
        assert!(has_room() && !quick.card().is(Flag::CloseAsap));
    }
}
