//! A client, as its thread sees it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::pubsub::Kind;
use acl::UserId;
use command::unpacked::Unpacked;
use engine::lease::Attempt;
use engine::wait_queue::Conflict;
use keyspace::{DbIndex, ShardId, UnixMillis, WaitEntry};
use resp::args::{ArgRange, OwnedArgs};
use resp::reply::{Proto, Reply};
use resp::request::Parser;
use structures::hash::Set;

use crate::{ClientInfo, Flag, Multi, ReplyQueue, Tracks, WatchSet};

/// CLIENT REPLY.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReplyMode {
    /// Every command is answered.
    #[default]
    On,
    /// Nothing is answered.
    Off,
    /// The command in progress (CLIENT REPLY SKIP itself) is not answered; then the next one is not.
    SkipNext,
    /// This command is not answered.
    Skip,
}

/// Why a client's further input stays unread.
#[derive(Debug, Default)]
pub enum Waiting {
    /// It does not wait.
    #[default]
    No,
    /// Its command waits for keys.
    Keys(Arc<WaitEntry>),
    /// Its command could not get its locks, or waits behind a pause; it is run again from the start.
    Parked(OwnedArgs),
    /// WAIT: until so many replicas have acknowledged the offset.
    Replicas {
        /// How many are wanted.
        wanted: i64,
        /// The offset they must have reached.
        offset: u64,
        /// When to answer anyway.
        deadline: Option<UnixMillis>,
    },
    /// WAITAOF: until the offset is on our disk and on that of so many replicas.
    Durable {
        /// Whether our own disk counts (0 or 1).
        local: i64,
        /// How many replicas are wanted.
        replicas: i64,
        /// The offset.
        offset: u64,
        /// When to answer anyway.
        deadline: Option<UnixMillis>,
    },
    /// Until a condition that its command has supplied holds.
    Condition {
        /// The condition, in a type of the crate that runs commands.
        poll: Box<dyn std::any::Any + Send>,
        /// When to give up.
        deadline: Option<UnixMillis>,
    },
    /// A command that is carried out when so many replicas have it (CLUSTER SETSLOT): it is run again then.
    Replicated {
        /// The command.
        args: OwnedArgs,
        /// How many are wanted.
        wanted: i64,
        /// The offset they must have reached.
        offset: u64,
        /// When to give up.
        deadline: Option<UnixMillis>,
    },
    /// Enough of its replies are on their way: its further requests run when it has read most of them. When it has read
    /// nothing until then, it may be one that sends everything before it reads anything.
    Reader(UnixMillis),
    /// Its input runs when its thread has the hot lock.
    HotLock,
    /// A control command that goes on elsewhere (SAVE, SHUTDOWN, FAILOVER, MIGRATE) and will post its reply.
    Action,
}

/// A script that has touched what others had: it was taken back, and begins again with all that it has needed so far.
#[derive(Clone, Debug, Default)]
pub struct Rerun {
    /// The shards of the keys that it touched.
    pub shards: Vec<ShardId>,
    /// It needs everything.
    pub alone: bool,
    /// How often it has begun.
    pub times: u32,
    /// How many lines it has logged: they are not to stand there twice.
    pub lines: usize,
    /// It runs for long, and notes its keys from the start.
    pub keeps: bool,
    /// What it waits for before it begins.
    pub conflict: Option<Conflict>,
    /// How often it has been rolled back at a key that another operation held or had claimed.
    pub conflicts: u32,
}

/// The content of a file, or the text of an error.
pub type FileInput = Result<Vec<u8>, Vec<u8>>;

/// A request to the disk thread for a parked command.
pub struct FileRead {
    /// How many writes of the file were requested before it.
    pub version: u64,
    /// Set by the disk thread.
    pub result: std::sync::OnceLock<FileInput>,
}

/// One client of one thread.
pub struct Client {
    /// What others may know of it.
    pub info: Arc<ClientInfo>,
    /// Bytes read and not consumed yet.
    pub input: Vec<u8>,
    /// How many of them have been counted as read.
    pub counted: usize,
    /// Whether the memory of `input` stays with the client between two turns.
    pub owns_input: bool,
    /// The bytes of its empty buffers that its worker has counted.
    pub spare: usize,
    /// The most that was in `input` of late.
    pub input_peak: usize,
    /// How many bytes the request in progress lacks, if it is known to be big.
    pub want: usize,
    /// The request parser's state.
    pub parser: Parser,
    /// Ranges of the arguments of the request in progress.
    pub ranges: Vec<ArgRange>,
    /// Replies, messages, the replication stream; its protocol version is the client's.
    pub out: Reply,
    /// Which part of `out` waits for the journal to become durable.
    pub replies: ReplyQueue,
    /// It does not read what it is sent: nobody waits for that any more.
    pub is_heedless: bool,
    /// Other threads may send to it by themselves (`crate::pubsub::Line`).
    pub rests: bool,
    /// The selected database.
    pub db: DbIndex,
    /// Who it is.
    pub user: UserId,
    /// Whether it has given a password, or needs none.
    pub authenticated: bool,
    /// Whether it was ever authenticated, or needed not to be: it is trusted with larger replies.
    pub known: bool,
    /// The open transaction.
    pub multi: Option<Box<Multi>>,
    /// The watched keys.
    pub watch: Option<Box<WatchSet>>,
    /// What it has said of the copies that it keeps of keys; `None` while it keeps none.
    pub tracks: Option<Box<Tracks>>,
    /// It reads too little of what it hears without having asked: it was told that all copies are old, and hears no more
    /// until it has read something, or has read keys again.
    pub is_deaf: bool,
    /// Bytes of it that its thread has counted, where the memory of all clients is limited.
    pub weighed: u64,
    /// Subscriptions by kind: channels, patterns, shard channels.
    pub subscriptions: [Set<Box<[u8]>>; 3],
    /// Why its further input stays unread.
    pub waiting: Waiting,
    /// CLIENT REPLY.
    pub reply_mode: ReplyMode,
    /// While replies are not wanted: what of the output in progress is no reply, and is sent all the same.
    pub pushed: Vec<u8>,
    /// To be closed when its output has gone out.
    pub close_after_reply: bool,
    /// To be closed at once.
    pub close_asap: bool,
    /// ASKING: the next command may use an importing slot.
    pub asking: bool,
    /// Its command has been replicated already, and is now run.
    pub replicated: bool,
    /// Its attempts to get locks, while its command is parked.
    pub attempt: Attempt,
    /// When its parked command runs again, if it waits for eviction.
    pub retry_at: Option<UnixMillis>,
    /// Admission holds its parked command back, as during `CLIENT PAUSE`.
    pub is_postponed: bool,
    /// The delay of its writes for a lagging replica.
    pub throttled: Option<Throttled>,
    /// Its scripts are debugged.
    pub debugs: bool,
    /// What its script lacked the last time: it is run again from the start.
    pub rerun: Option<Box<Rerun>>,
    /// What another thread makes for its command in progress.
    pub unpacked: Option<Unpacked>,
    /// The state of its parked command, if that runs in steps.
    pub task: Option<Box<dyn std::any::Any + Send>>,
    /// What the disk thread has read for its parked command, or why it could not.
    pub file_input: Option<Arc<FileRead>>,
    /// End offset of its own newest write, for WAIT.
    pub write_offset: u64,
    /// When its output first exceeded the soft limit.
    pub soft_limit_since: Option<UnixMillis>,
    /// Names of fields that it has said once for many hashes (HIMPORT), if it has.
    pub fieldsets: Option<Box<Fieldsets>>,
    /// The state of the link, if this is a node of another active-active site.
    pub peer_link: Option<Box<dyn std::any::Any + Send>>,
}

/// One delay for a lagging replica. It is shared by all input that has arrived when a delayed write passes.
#[derive(Clone, Copy)]
pub struct Throttled {
    /// When it began.
    pub since: UnixMillis,
    /// How much of that input is still in the socket; `None` while a write waits.
    pub unread: Option<usize>,
}

impl Throttled {
    /// The delay after `bytes` more have been read; `None` if they all arrived later.
    pub fn after_read(self, bytes: usize) -> Option<Self> {
        let unread = self.unread.map(|unread| unread.saturating_sub(bytes));
        (bytes == 0 || self.unread != Some(0)).then_some(Throttled { unread, ..self })
    }
}

/// Names of fields, in the order of their values.
pub type Fieldsets = BTreeMap<Box<[u8]>, Box<[Box<[u8]>]>>;

impl Client {
    /// A client that has just connected.
    pub fn new(info: Arc<ClientInfo>, authenticated: bool) -> Self {
        let client_id = info.id;
        Client {
            info,
            input: Vec::new(),
            counted: 0,
            owns_input: false,
            spare: 0,
            input_peak: 0,
            want: 0,
            parser: Parser::new(),
            ranges: Vec::new(),
            out: Reply::new(Proto::Resp2),
            replies: ReplyQueue::default(),
            is_heedless: false,
            rests: false,
            db: DbIndex(0),
            user: UserId::DEFAULT,
            authenticated,
            known: authenticated,
            multi: None,
            watch: None,
            tracks: None,
            is_deaf: false,
            weighed: 0,
            subscriptions: Default::default(),
            waiting: Waiting::No,
            reply_mode: ReplyMode::On,
            pushed: Vec::new(),
            close_after_reply: false,
            close_asap: false,
            asking: false,
            replicated: false,
            attempt: Attempt::new(client_id),
            retry_at: None,
            task: None,
            is_postponed: false,
            throttled: None,
            debugs: false,
            rerun: None,
            unpacked: None,
            file_input: None,
            write_offset: 0,
            soft_limit_since: None,
            fieldsets: None,
            peer_link: None,
        }
    }

    /// Whether it expects something from others while it has nothing to do: then they may send it by themselves, unless a
    /// reply that is due is not to be sent at all.
    pub fn may_rest(&self) -> bool {
        self.out.is_empty() && self.will_rest()
    }

    /// The same as soon as its output has left.
    pub fn will_rest(&self) -> bool {
        let expects = self.info.is(Flag::PubSub)
            || self.info.is(Flag::Monitor)
            || self.tracks.is_some()
            || matches!(self.waiting, Waiting::Keys(..));
        expects && self.reply_mode == ReplyMode::On && !self.close_after_reply && !self.close_asap
    }

    /// How many bytes at the start of its output may be sent now.
    #[inline]
    pub fn sendable_len(&self) -> usize {
        self.replies.sendable(self.out.len())
    }

    /// Those bytes, in pieces.
    #[inline]
    pub fn sendable(&self) -> impl Iterator<Item = &[u8]> {
        let mut left = self.sendable_len();
        self.out.bytes.pieces().map_while(move |piece| {
            let piece = &piece[..piece.len().min(left)];
            left -= piece.len();
            (!piece.is_empty()).then_some(piece)
        })
    }

    /// The client's id.
    pub fn id(&self) -> u64 {
        self.info.id
    }

    /// Whether further input may be looked at.
    pub fn is_ready(&self) -> bool {
        matches!(self.waiting, Waiting::No)
            && !self.close_after_reply
            && !self.close_asap
            && !self.info.is(Flag::CloseAsap)
    }

    /// Whether the client is blocked or paused, as it would be in Redis. Its input is then read but not executed, so that a disconnect is
    /// noticed and cancels its commands. During any other wait the input stays in the socket, and runs even after a disconnect.
    pub fn waits_long(&self) -> bool {
        match self.waiting {
            Waiting::No | Waiting::Reader(_) | Waiting::HotLock => false,
            Waiting::Parked(_) => self.info.is(Flag::Paused) && (self.is_postponed || self.info.is(Flag::SlotImport)),
            Waiting::Action => self.input.is_empty(),
            _ => true,
        }
    }

    /// Says that the output from `start` on is no reply but a message (a confirmation of SUBSCRIBE), which CLIENT REPLY
    /// does not silence.
    pub fn keep_pushed(&mut self, start: usize) {
        if self.reply_mode != ReplyMode::On {
            self.pushed.extend(self.out.bytes.copy_from(start));
        }
    }

    /// What a command has answered is complete, from `start` on: CLIENT REPLY may have it taken back. SKIP is used up by
    /// the reply, which a command that waits still owes.
    pub fn finish_reply(&mut self, start: usize) {
        if self.reply_mode == ReplyMode::On {
            return;
        }
        self.silence(start);
        self.reply_mode = match self.reply_mode {
            ReplyMode::SkipNext => ReplyMode::Skip,
            ReplyMode::Skip if matches!(self.waiting, Waiting::No) => ReplyMode::On,
            other => other,
        };
    }

    /// Takes the replies back that were written from `start` on, but not the messages among them.
    fn silence(&mut self, start: usize) {
        self.out.bytes.cut(start);
        self.replies.rewind(start);
        self.out.is_cut = false;
        self.out.raw(&std::mem::take(&mut self.pushed));
    }

    /// Records in its info how much of its input buffer is in use, in bytes.
    pub fn note_input(&self, used: usize, capacity: usize) {
        self.info.query_used.store(used as u64, Ordering::Relaxed);
        self.info.query_free.store(capacity.saturating_sub(used) as u64, Ordering::Relaxed);
    }

    /// How many subscriptions of all kinds there are.
    pub fn subscription_count(&self, kind: Kind) -> usize {
        match kind {
            // The confirmations of SUBSCRIBE and PSUBSCRIBE count both kinds, as in every Redis.
            Kind::Channel | Kind::Pattern => self.subscriptions[0].len() + self.subscriptions[1].len(),
            Kind::Shard => self.subscriptions[2].len(),
        }
    }

    /// Whether any subscription is open.
    pub fn is_subscribed(&self) -> bool {
        self.subscriptions.iter().any(|s| !s.is_empty())
    }
}
