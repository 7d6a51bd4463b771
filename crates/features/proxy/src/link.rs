//! One connection to a server.
//!
//! ```text
//!   connect ──► greeting: AUTH, HELLO, SELECT, ROLE ... ──► all confirmed ──► requests
//! ```
//!
//! Requests are queued from the start but leave only after the greeting is confirmed, because a server that refuses
//! `AUTH` or `SELECT` still runs what follows.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use discovery::{Address, NodeId};
use resp::chain::Chain;
use resp::encode;

use crate::frame::Framer;
use crate::pool::{Login, Pool};
use crate::scripts::Sha;
use crate::slab::Key;
use crate::subscription::Subscriptions;
use crate::topology::{Endpoint, NodeIndex};

/// What a link is for. Private and subscriber links belong to one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    Shared,
    /// Replaces a stalled shared link once its greeting is confirmed.
    Spare,
    /// Blocking commands, `WATCH`, tracking and large requests.
    Private,
    Subscriber,
    /// Waits, without consuming, until this list has an element.
    ListWaiter(Vec<u8>),
}

/// What a reply to the greeting must be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Check {
    Succeeds,
    /// Any reply but one that demands a password or rejects the connection.
    Admitted,
    /// `ROLE` does not contradict the topology, which has this primary.
    Role(Address),
    /// `CLIENT ID`, which may be forbidden.
    Id,
    /// `CLUSTER MYID`, which may be forbidden, names this node.
    Node(NodeId),
}

/// Who receives a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipient {
    Part {
        client: Key,
        number: u64,
    },
    /// The part waits for a request without effect: an empty transaction before a real one, or the probe after a script's error.
    Check {
        client: Key,
        number: u64,
    },
    /// The reply wakes a client that waits for the link's list.
    ListWaiter,
    /// The reply to a `SCRIPT LOAD` that precedes a request.
    ScriptLoad,
    /// The reply is dropped, but an error closes a subscriber link.
    Nobody,
}

/// A reply that the server owes.
#[derive(Clone, Copy, Debug)]
pub struct Pending {
    pub recipient: Recipient,
    /// How many replies precede it that are of no interest: `ASKING`, `CLIENT CACHING`.
    pub ignored: u32,
    /// How many replies of `MULTI` and queued commands precede it after those.
    pub queued: u32,
    /// The positions in the stream of the request's first byte, and after its last.
    start: u64,
    pub end: u64,
    /// The server may stay silent until this time.
    pub blocks_until: u64,
}

/// Why a link ends.
#[derive(Clone, Debug)]
pub enum End {
    /// The proxy has no more use for it.
    Unused,
    /// The node cannot be used for now. The text continues "the request was sent, but".
    Failed(String),
    /// The server rejected the greeting with this error, which is final for the queued requests.
    Rejected(Vec<u8>),
}

pub struct Link {
    pub key: Key,
    pub token: Option<usize>,
    pub address: Address,
    pub endpoint: Endpoint,
    /// Its node in the current topology. `None` means that it is retired: it gets no new requests.
    pub node: Option<NodeIndex>,
    pub to_replica: bool,
    pub purpose: Purpose,
    pub owner: Option<Key>,
    pub pool: Rc<Pool>,
    /// The replies to the greeting that are still to come.
    pub checks: VecDeque<Check>,
    greeting: Chain,
    out: Chain,
    /// How many bytes of requests have left.
    sent: u64,
    /// The position in the stream after the last whole request.
    queued_end: u64,
    pub input: Vec<u8>,
    pub framer: Framer,
    pub pending: VecDeque<Pending>,
    /// The first error among the queued commands of the transaction that is being answered.
    pub queue_error: Option<Vec<u8>>,
    /// The server has confirmed the greeting, or answered if there was none.
    pub is_ready: bool,
    pub accepts_transactions: bool,
    /// The server's ID for this connection.
    pub id: Option<i64>,
    /// What the server has confirmed.
    pub subscriptions: Subscriptions,
    /// The scripts that were loaded through it, since this many `SCRIPT FLUSH` commands.
    pub scripts: BTreeSet<Sha>,
    pub script_flushes: u64,
    /// How many of those loads are unanswered.
    pub script_loads: u32,
    /// The error with which the server has refused a load for now, such as `LOADING`.
    pub script_refusal: Option<Vec<u8>>,
    /// Of a list waiter: its clients, in order of arrival.
    pub sleepers: VecDeque<Key>,
    /// Of a stalled link: its replacement, and when that was opened.
    pub spare: Option<(Key, u64)>,
    /// When the oldest pending request was queued, or last made progress.
    pub active_at: u64,
    pub is_touched: bool,
    /// Its sending side is closed after the queued requests.
    pub is_half_closed: bool,
    pub end: Option<End>,
}

impl Link {
    /// A link with the greeting that its pool's profile needs.
    pub fn new(key: Key, address: Address, endpoint: Endpoint, pool: Rc<Pool>, now: u64) -> Link {
        let mut link = Link {
            key,
            token: None,
            address,
            endpoint,
            node: None,
            to_replica: false,
            purpose: Purpose::Shared,
            owner: None,
            pool: pool.clone(),
            checks: VecDeque::new(),
            greeting: Chain::default(),
            out: Chain::default(),
            sent: 0,
            queued_end: 0,
            input: Vec::new(),
            framer: Framer::default(),
            pending: VecDeque::new(),
            queue_error: None,
            is_ready: false,
            accepts_transactions: false,
            id: None,
            subscriptions: Subscriptions::default(),
            scripts: BTreeSet::new(),
            script_flushes: 0,
            script_loads: 0,
            script_refusal: None,
            sleepers: VecDeque::new(),
            spare: None,
            active_at: now,
            is_touched: false,
            is_half_closed: false,
            end: None,
        };
        match &pool.profile.login {
            Login::Auth(words) => link.greet(&[&[b"AUTH".to_vec()], &words[..]].concat(), Check::Succeeds),
            Login::Anonymous => link.greet(&["PING"], Check::Admitted),
            Login::Verifier | Login::Probe => {}
        }
        if pool.profile.is_resp3 {
            link.greet(&["HELLO", "3"], Check::Succeeds);
        }
        if pool.profile.db != 0 {
            link.greet(&["SELECT", &pool.profile.db.to_string()], Check::Succeeds);
        }
        link
    }

    /// Adds a command to the greeting.
    pub fn greet<S: AsRef<[u8]>>(&mut self, words: &[S], check: Check) {
        self.greeting.put(&request(words));
        self.checks.push_back(check);
    }

    #[inline]
    pub fn is_usable(&self) -> bool {
        self.node.is_some() && self.end.is_none()
    }

    /// Whether the server has refused the credentials of its pool.
    pub fn has_failed_login(&self) -> bool {
        matches!(&self.end, Some(End::Rejected(error)) if resp::error::proxy::is_login_failure(error))
    }

    #[inline]
    pub fn put(&mut self, bytes: &[u8]) {
        self.out.put(bytes);
    }

    /// Notes that what was just put has a reply, after `ignored` and `queued` others.
    #[inline]
    pub fn expect(&mut self, recipient: Recipient, ignored: u32, queued: u32, blocks_until: u64, now: u64) {
        if self.pending.is_empty() {
            self.active_at = now;
        }
        let end = self.sent + self.out.len() as u64;
        let start = std::mem::replace(&mut self.queued_end, end);
        self.pending.push_back(Pending { recipient, ignored, queued, start, end, blocks_until });
    }

    /// Removes the client's requests of which no byte has left.
    pub fn withdraw(&mut self, leaver: Key) {
        let sent = self.sent;
        let is_withdrawn = |pending: &Pending| {
            pending.start >= sent && matches!(pending.recipient, Recipient::Part { client, .. } if client == leaver)
        };
        if !self.pending.iter().any(is_withdrawn) {
            return;
        }
        let bytes = std::mem::take(&mut self.out).into_vec();
        let (mut copied, mut removed) = (0, 0);
        self.pending.retain_mut(|pending| {
            if is_withdrawn(pending) {
                self.out.put(&bytes[copied..(pending.start - sent) as usize]);
                copied = (pending.end - sent) as usize;
                removed += pending.end - pending.start;
                return false;
            }
            (pending.start, pending.end) = (pending.start - removed, pending.end - removed);
            true
        });
        self.out.put(&bytes[copied..]);
        self.queued_end -= removed;
    }

    /// Whether the server may have received the whole request.
    pub fn has_sent(&self, pending: &Pending) -> bool {
        pending.end <= self.sent
    }

    pub fn has_unsent(&self) -> bool {
        !self.out.is_empty()
    }

    /// Whether [`Link::output`] is the last that it sends.
    #[inline]
    pub fn ends_output(&self) -> bool {
        self.is_half_closed && self.checks.is_empty()
    }

    /// The bytes that may leave now.
    pub fn output(&self) -> &Chain {
        if self.checks.is_empty() { &self.out } else { &self.greeting }
    }

    pub fn sent(&mut self, n: usize, now: u64) {
        if !self.checks.is_empty() {
            return self.greeting.sent(n);
        }
        if n > 0 && self.pending.front().is_some_and(|pending| !self.has_sent(pending)) {
            self.active_at = now;
        }
        self.out.sent(n);
        self.sent += n as u64;
    }
}

pub fn request<S: AsRef<[u8]>>(words: &[S]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode::command(&mut bytes, words);
    bytes
}
