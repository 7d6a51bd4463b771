//! A client, as its thread sees it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use acl::UserId;
use keyspace::{DbIndex, UnixMillis};
use resp::reply::{Proto, Reply};
use structures::hint::{unlikely, unlikely_some};

use crate::pubsub::Kind;
use crate::{ClientInfo, Flag, Input, Multi, Obstacle, ReplyQueue, Request, Subscriptions, Tracks, Wait, WatchSet};

/// One client of one thread.
pub struct Client {
    /// What other threads may read.
    pub info: Arc<ClientInfo>,
    /// The query buffer.
    pub input: Input,
    /// The request in progress.
    pub request: Request,
    /// Replies, messages or the replication stream. It also holds the client's protocol version.
    pub out: Reply,
    /// Which part of `out` waits for the journal to become durable.
    pub replies: ReplyQueue,
    /// `CLIENT REPLY`.
    pub reply_mode: ReplyMode,
    /// While replies are off: the push messages in the output in progress, which are sent all the same.
    pushed: Option<Box<Vec<u8>>>,
    /// How far it is behind in reading `out`.
    pub backlog: Backlog,
    /// Other threads may write to its socket (`crate::pubsub::Line`).
    pub rests: bool,
    /// How much of its memory its thread has counted.
    pub memory: CountedMemory,
    /// The selected database.
    pub db: DbIndex,
    /// Its ACL user.
    pub user: UserId,
    /// Whether it has authenticated.
    pub auth: Auth,
    /// The user names in its certificate, while the server cannot admit them yet.
    pub pending_names: Option<Box<Vec<Vec<u8>>>>,
    /// The nonces of a login as `_member` that awaits its proof.
    pub challenge: Option<Box<challenge::Challenge>>,
    /// The open transaction.
    pub multi: Option<Box<Multi>>,
    /// The watched keys.
    pub watch: Option<Box<WatchSet>>,
    /// The options of `CLIENT TRACKING`, if that is on.
    pub tracks: Option<Box<Tracks>>,
    /// Its channels, patterns and shard channels.
    pub subscriptions: Subscriptions,
    /// It is closed when its output has been sent.
    pub close_after_reply: bool,
    /// It is closed at once.
    pub close_asap: bool,
    /// `ASKING`: the next command may use an importing slot.
    pub asking: bool,
    /// `SCRIPT DEBUG` is on.
    pub debugs: bool,
    /// The end offset of its newest write, for `WAIT`.
    pub write_offset: u64,
    /// The field names that it has prepared for `HIMPORT`.
    pub fieldsets: Option<Box<Fieldsets>>,
    /// The state of the link, if this is a node of another active-active site.
    pub peer_link: Option<Box<dyn std::any::Any + Send>>,
}

/// `CLIENT REPLY`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReplyMode {
    /// Every command is answered.
    #[default]
    On,
    /// Nothing is answered.
    Off,
    /// The command in progress (`CLIENT REPLY SKIP` itself) is not answered, nor is the next one.
    SkipNext,
    /// This command is not answered.
    Skip,
}

/// Whether a client has given a password, or needs none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Auth {
    is_valid: bool,
    was_valid: bool,
}

impl Auth {
    /// Whether it is authenticated now.
    #[inline]
    pub fn is_valid(self) -> bool {
        self.is_valid
    }

    /// Whether it is or ever was. Such a client may have more unread output.
    #[inline]
    pub fn was_valid(self) -> bool {
        self.was_valid
    }

    /// It has authenticated, or has to again.
    #[inline]
    pub fn set(&mut self, is_valid: bool) {
        (self.is_valid, self.was_valid) = (is_valid, self.was_valid || is_valid);
    }
}

/// The state of a client that reads its output too slowly.
#[derive(Default)]
pub struct Backlog {
    /// It has read nothing for a while, so its requests no longer wait for it to read.
    pub is_stalled: bool,
    /// It was sent one invalidation of all keys, and gets no more until it reads output or runs a command.
    pub skips_invalidations: bool,
    /// When its output first exceeded the soft limit.
    pub soft_limit_since: Option<UnixMillis>,
}

impl Backlog {
    /// So many bytes of the output were sent.
    #[inline]
    pub fn sent(&mut self, bytes: usize) {
        self.is_stalled &= bytes == 0;
        self.skips_invalidations &= bytes == 0;
    }
}

/// What one client has added to shared totals, in bytes.
#[derive(Default)]
pub struct CountedMemory {
    /// To the empty buffers of its event loop.
    pub spare: usize,
    /// To the memory of all clients.
    pub total: u64,
}

/// Names of fields, in the order of their values.
pub type Fieldsets = BTreeMap<Box<[u8]>, Box<[Box<[u8]>]>>;

impl Client {
    /// A client that has just connected.
    pub fn new(info: Arc<ClientInfo>, authenticated: bool) -> Self {
        Client {
            request: Request::new(info.id),
            info,
            input: Input::default(),
            out: Reply::new(Proto::Resp2),
            replies: ReplyQueue::default(),
            reply_mode: ReplyMode::On,
            pushed: None,
            backlog: Backlog::default(),
            rests: false,
            memory: CountedMemory::default(),
            db: DbIndex(0),
            user: UserId::DEFAULT,
            auth: Auth { is_valid: authenticated, was_valid: authenticated },
            pending_names: None,
            challenge: None,
            multi: None,
            watch: None,
            tracks: None,
            subscriptions: Subscriptions::default(),
            close_after_reply: false,
            close_asap: false,
            asking: false,
            debugs: false,
            write_offset: 0,
            fieldsets: None,
            peer_link: None,
        }
    }

    /// The client's id.
    pub fn id(&self) -> u64 {
        self.info.id
    }

    /// What its request waits for, if it is suspended.
    #[inline(always)]
    pub fn wait(&self) -> Option<&Wait> {
        unlikely_some(self.request.wait.as_ref())
    }

    /// The same together with the output, for a caller that may answer the request.
    pub fn wait_and_output(&mut self) -> Option<(&Wait, &mut Reply)> {
        Some((self.request.wait.as_ref()?, &mut self.out))
    }

    /// Suspends the request in progress, and shows that to other threads.
    pub fn suspend(&mut self, wait: Wait) {
        self.resume();
        if let Wait::Keys(entry) = &wait {
            *self.info.wait.lock() = Some(entry.clone());
            self.info.register(entry.bytes());
        }
        // In this order, because a client that is blocked and not paused can be unblocked.
        if wait.is_pause() {
            self.info.set(Flag::Paused, true);
        }
        if wait.is_blocking() {
            self.info.set(Flag::Blocked, true);
        }
        self.request.wait = Some(wait);
    }

    /// Undoes [`Client::suspend`]. The caller runs the request again, or answers it and calls [`Client::end_request`].
    #[inline]
    pub fn resume(&mut self) -> Option<Wait> {
        let wait = self.request.wait.take()?;
        if wait.is_blocking() {
            self.info.set(Flag::Blocked, false);
        }
        if wait.is_pause() {
            self.info.set(Flag::Paused, false);
        }
        if let Wait::Keys(entry) = &wait {
            *self.info.wait.lock() = None;
            self.info.deregister(entry.bytes());
        }
        Some(wait)
    }

    /// The request has run or was refused, and its reply is in the output from `start` on. Drops its state, and applies
    /// `CLIENT REPLY`. A request that has blocked ends a second time when it is answered, which uses up `SKIP`.
    #[inline]
    pub fn end_request(&mut self, start: usize) {
        self.request.finish();
        if self.reply_mode != ReplyMode::On {
            self.drop_reply(start);
        }
    }

    /// Removes the replies from `start` on, but not the push messages among them.
    #[cold]
    fn drop_reply(&mut self, start: usize) {
        self.out.bytes.cut(start);
        self.replies.rewind(start);
        self.out.is_cut = false;
        if let Some(pushed) = self.pushed.take() {
            self.out.raw(&pushed);
        }
        self.reply_mode = match self.reply_mode {
            ReplyMode::SkipNext => ReplyMode::Skip,
            ReplyMode::Skip if self.wait().is_none() => ReplyMode::On,
            other => other,
        };
    }

    /// Marks the output from `start` on as a push message, which `CLIENT REPLY` does not remove.
    pub fn keep_pushed(&mut self, start: usize) {
        if self.reply_mode != ReplyMode::On {
            self.pushed.get_or_insert_default().extend(self.out.bytes.copy_from(start));
        }
    }

    /// Undoes that, for messages that were written while no request was in progress.
    pub fn forget_pushed(&mut self) {
        self.pushed = None;
    }

    /// Whether its next request may run.
    #[inline]
    pub fn is_ready(&self) -> bool {
        self.wait().is_none() && !self.close_after_reply && !self.close_asap && !self.info.is(Flag::CloseAsap)
    }

    /// Whether its request has not run yet, and waits to be tried again.
    #[inline]
    pub fn is_parked(&self) -> bool {
        matches!(self.wait(), Some(Wait::Parked(..)))
    }

    /// Whether its request is blocked on keys.
    #[inline]
    pub fn waits_for_keys(&self) -> bool {
        matches!(self.wait(), Some(Wait::Keys(_)))
    }

    /// Whether the client is blocked or paused, as it would be in Redis. Its input is then read but not executed, so
    /// that a disconnect is noticed and cancels its commands. Any other wait is only a slow command, such as `SAVE`: the
    /// input stays in the socket and runs even after a disconnect, and a half-closed client gets its replies.
    pub fn waits_long(&self) -> bool {
        self.wait().is_some_and(|wait| match wait {
            Wait::Parked(Obstacle::Pause, _) => true,
            Wait::Parked(..) => wait.is_pause() && self.info.is(Flag::SlotImport),
            Wait::Action => false,
            _ => wait.is_blocking(),
        })
    }

    /// Whether other threads may write to its socket: it is idle and expects messages or the reply to a blocked
    /// command.
    #[inline]
    pub fn may_rest(&self) -> bool {
        self.out.is_empty() && self.will_rest()
    }

    /// The same as soon as its output has been sent.
    #[inline]
    pub fn will_rest(&self) -> bool {
        let expects = self.info.is(Flag::PubSub)
            || self.info.is(Flag::Monitor)
            || unlikely(self.tracks.is_some())
            || self.waits_for_keys();
        expects && self.reply_mode == ReplyMode::On && !self.close_after_reply && !self.close_asap
    }

    /// How many bytes at the start of its output may be sent now.
    #[inline]
    pub fn sendable_len(&self) -> usize {
        self.replies.sendable(self.out.len())
    }

    /// Records in its info how much of its input buffer is in use, in bytes.
    pub fn note_input(&self, used: usize, capacity: usize) {
        self.info.query_used.store(used as u64, Ordering::Relaxed);
        self.info.query_free.store(capacity.saturating_sub(used) as u64, Ordering::Relaxed);
    }

    /// The number in the confirmation of a subscription of this kind.
    pub fn subscription_count(&self, kind: Kind) -> usize {
        match kind {
            // The confirmations of SUBSCRIBE and PSUBSCRIBE count both kinds, as in every Redis.
            Kind::Channel | Kind::Pattern => {
                self.subscriptions.count(Kind::Channel) + self.subscriptions.count(Kind::Pattern)
            }
            Kind::Shard => self.subscriptions.count(Kind::Shard),
        }
    }

    /// Whether any subscription is open.
    pub fn is_subscribed(&self) -> bool {
        !self.subscriptions.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use structures::footprint::arc_size;
    use structures::packed::size_class;

    use super::*;

    /// Box a new field that few clients use, if this fails.
    #[test]
    fn an_idle_client_is_small() {
        let (client, info) = (size_of::<Client>(), size_of::<ClientInfo>());
        assert!(size_class(client) <= 640 && arc_size(info) <= 320, "{client} and {info} bytes");
    }
}
