//! Pub/Sub: subscriptions and message ordering.
//!
//! ```text
//!   channels:  news      → [client 7 on thread 0, client 9 on thread 1]
//!   patterns:  n*        → [client 3 on thread 1]
//!   shard:     orders    → …          (SSUBSCRIBE; patterns do not see these)
//! ```
//!
//! Messages have one total order. Fan-out runs under one mutex, held only while references to the encoded message are added
//! to the subscribers' [queues](Line). A message is encoded once per protocol version and shared.
//!
//! Costs: PUBLISH is `O(subscribers of the channel + patterns)`; without any subscriber it is one atomic load.

mod line;
mod push;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use resp::encode;
use resp::reply::Proto;
use smallvec::SmallVec;
use structures::glob;
use structures::hash::{Map, slot_bytes};
use structures::packed::size_class;
use structures::trim::Trim;

pub use line::{Line, Post, What};
pub use push::{Push, Unheard};

/// A client that listens, the thread that owns its connection, and the way to it.
#[derive(Clone, Debug)]
pub struct Subscriber {
    /// The client's id.
    pub client: u64,
    /// Its thread.
    pub thread: usize,
    /// What others have for it.
    pub line: Arc<Line>,
}

impl PartialEq for Subscriber {
    fn eq(&self, other: &Self) -> bool {
        self.client == other.client
    }
}

/// What a subscription is to.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Kind {
    /// SUBSCRIBE
    Channel,
    /// PSUBSCRIBE
    Pattern,
    /// SSUBSCRIBE
    Shard,
}

impl Kind {
    /// The first word of the confirmation of a subscription.
    pub fn subscribe_word(self) -> &'static [u8] {
        match self {
            Kind::Channel => b"subscribe",
            Kind::Pattern => b"psubscribe",
            Kind::Shard => b"ssubscribe",
        }
    }

    /// The first word of the confirmation of a cancellation.
    pub fn unsubscribe_word(self) -> &'static [u8] {
        match self {
            Kind::Channel => b"unsubscribe",
            Kind::Pattern => b"punsubscribe",
            Kind::Shard => b"sunsubscribe",
        }
    }

    /// The first word of a message.
    fn message_word(self) -> &'static [u8] {
        match self {
            Kind::Channel => b"message",
            Kind::Pattern => b"pmessage",
            Kind::Shard => b"smessage",
        }
    }
}

/// A message as it goes out, in both protocol versions.
#[derive(Clone, Debug)]
pub struct Message {
    /// Which subscriptions it is for.
    pub kind: Kind,
    /// Their channel or pattern: a subscriber may have cancelled before the message arrives.
    pub name: Box<[u8]>,
    /// As an array, for RESP2 clients.
    pub resp2: Bytes,
    /// As a push, for RESP3 clients.
    pub resp3: Bytes,
}

impl Message {
    /// Encodes a push for both versions: its word, the subscription's name, and what is said.
    fn of(kind: Kind, name: &[u8], said: &[&[u8]]) -> Arc<Self> {
        let head = [kind.message_word(), name];
        let parts = || head.iter().chain(said);
        let mut resp2 = Vec::with_capacity(parts().map(|part| encode::header_room(part.len())).sum());
        encode::begin(&mut resp2, head.len() + said.len());
        parts().for_each(|part| encode::arg(&mut resp2, part));
        // A push differs from an array only in its type byte.
        let mut resp3 = resp2.clone();
        resp3[0] = b'>';
        Arc::new(Message { kind, name: name.into(), resp2: resp2.into(), resp3: resp3.into() })
    }

    /// The bytes for a client of this version.
    pub fn bytes(&self, proto: Proto) -> &Bytes {
        match proto {
            Proto::Resp2 => &self.resp2,
            Proto::Resp3 => &self.resp3,
        }
    }
}

/// After a long delivery or scan a waiting thread goes first, because a pipeline of such commands would starve it.
fn unlock_after(steps: usize, tables: MutexGuard<'_, Tables>) {
    const MANY_STEPS: usize = 256;
    if steps >= MANY_STEPS {
        MutexGuard::unlock_fair(tables);
    }
}

/// The subscribers of each name, sorted by client.
type Listeners = Map<Box<[u8]>, SmallVec<Subscriber, 1>>;

/// The memory of a subscription: the name and a slot in the server's table, and the same in its client's.
pub fn subscription_bytes(name: &[u8]) -> usize {
    2 * size_class(name.len()) + slot_bytes::<(Box<[u8]>, SmallVec<Subscriber, 1>)>() + slot_bytes::<Box<[u8]>>()
}

#[derive(Default)]
struct Tables {
    channels: Listeners,
    patterns: Listeners,
    shard: Listeners,
}

impl Tables {
    fn of(&mut self, kind: Kind) -> &mut Listeners {
        match kind {
            Kind::Channel => &mut self.channels,
            Kind::Pattern => &mut self.patterns,
            Kind::Shard => &mut self.shard,
        }
    }
}

/// All subscriptions of a server.
#[derive(Default)]
pub struct PubSub {
    tables: Mutex<Tables>,
    subscriptions: AtomicUsize,
}

impl PubSub {
    /// Adds a subscription; false when it was there.
    pub fn subscribe(&self, kind: Kind, name: &[u8], who: &Subscriber) -> bool {
        let mut tables = self.tables.lock();
        let list = tables.of(kind).entry(name.into()).or_default();
        let Err(at) = list.binary_search_by_key(&who.client, |other| other.client) else { return false };
        list.insert(at, who.clone());
        self.subscriptions.fetch_add(1, Ordering::SeqCst);
        true
    }

    /// Removes a subscription; false when there was none.
    pub fn unsubscribe(&self, kind: Kind, name: &[u8], client: u64) -> bool {
        let mut tables = self.tables.lock();
        let map = tables.of(kind);
        let Some(list) = map.get_mut(name) else { return false };
        let Ok(at) = list.binary_search_by_key(&client, |who| who.client) else { return false };
        list.remove(at);
        list.trim();
        if list.is_empty() {
            map.remove(name);
            map.trim();
        }
        self.subscriptions.fetch_sub(1, Ordering::SeqCst);
        true
    }

    /// Whether nobody listens to anything.
    pub fn is_silent(&self) -> bool {
        self.subscriptions.load(Ordering::SeqCst) == 0
    }

    /// Publishes to a channel and to the patterns that match it. Returns how many clients were reached.
    /// `deliver` is called under the sequencer and must only queue.
    pub fn publish(
        &self,
        channel: &[u8],
        message: &[u8],
        deliver: &mut dyn FnMut(&Subscriber, &Arc<Message>),
    ) -> usize {
        if self.is_silent() {
            return 0;
        }
        let tables = self.tables.lock();
        let mut reached = 0;
        if let Some(list) = tables.channels.get(channel) {
            let encoded = Message::of(Kind::Channel, channel, &[message]);
            list.iter().for_each(|s| deliver(s, &encoded));
            reached += list.len();
        }
        for (pattern, list) in &tables.patterns {
            if glob::matches(pattern, channel) {
                let encoded = Message::of(Kind::Pattern, pattern, &[channel, message]);
                list.iter().for_each(|s| deliver(s, &encoded));
                reached += list.len();
            }
        }
        let steps = reached + tables.patterns.len();
        unlock_after(steps, tables);
        reached
    }

    /// Publishes to a shard channel.
    pub fn publish_shard(
        &self,
        channel: &[u8],
        message: &[u8],
        deliver: &mut dyn FnMut(&Subscriber, &Arc<Message>),
    ) -> usize {
        if self.is_silent() {
            return 0;
        }
        let tables = self.tables.lock();
        let Some(list) = tables.shard.get(channel) else { return 0 };
        let encoded = Message::of(Kind::Shard, channel, &[message]);
        list.iter().for_each(|s| deliver(s, &encoded));
        let reached = list.len();
        unlock_after(reached, tables);
        reached
    }

    /// Takes out the shard channels that `is_lost` names, with everybody who listened to them.
    pub fn take_shard_channels(&self, is_lost: impl Fn(&[u8]) -> bool) -> Vec<(Arc<[u8]>, Subscriber)> {
        let mut lost = Vec::new();
        let mut tables = self.tables.lock();
        tables.shard.retain(|name, listeners| {
            if !is_lost(name) {
                return true;
            }
            let name: Arc<[u8]> = Arc::from(&**name);
            lost.extend(listeners.iter().map(|who| (name.clone(), who.clone())));
            false
        });
        tables.shard.trim();
        self.subscriptions.fetch_sub(lost.len(), Ordering::SeqCst);
        lost
    }

    /// The channels (or shard channels) with at least one listener, those that match `pattern` only.
    pub fn active(&self, kind: Kind, pattern: Option<&[u8]>) -> Vec<Box<[u8]>> {
        self.names_where(kind, |name, _| pattern.is_none_or(|p| glob::matches(p, name)))
    }

    /// What one client listens to. O(subscriptions of all).
    pub fn of_client(&self, kind: Kind, client: u64) -> Vec<Box<[u8]>> {
        self.names_where(kind, |_, list| list.iter().any(|who| who.client == client))
    }

    fn names_where(&self, kind: Kind, is_wanted: impl Fn(&[u8], &[Subscriber]) -> bool) -> Vec<Box<[u8]>> {
        let mut tables = self.tables.lock();
        let table = tables.of(kind);
        let names = table.iter().filter(|(name, list)| is_wanted(name, list)).map(|(name, _)| name.clone()).collect();
        unlock_after(table.len(), tables);
        names
    }

    /// How many clients listen to a channel.
    pub fn listeners(&self, kind: Kind, name: &[u8]) -> usize {
        self.tables.lock().of(kind).get(name).map_or(0, SmallVec::len)
    }

    /// How many different channels or patterns have listeners (PUBSUB NUMPAT, INFO).
    pub fn count(&self, kind: Kind) -> usize {
        self.tables.lock().of(kind).len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two() -> (Subscriber, Subscriber) {
        let who = |client| Subscriber { client, thread: 0, line: Arc::default() };
        (who(1), who(2))
    }

    fn published(pubsub: &PubSub, channel: &[u8]) -> Vec<(u64, Bytes)> {
        let mut got = Vec::new();
        let n = pubsub.publish(channel, b"hi", &mut |s, m| got.push((s.client, m.resp2.clone())));
        assert_eq!(n, got.len());
        got
    }

    #[test]
    fn channels_and_patterns_are_reached_once_per_subscription() {
        let (pubsub, (a, b)) = (PubSub::default(), two());
        assert!(pubsub.is_silent());
        assert!(pubsub.subscribe(Kind::Channel, b"news", &a));
        assert!(!pubsub.subscribe(Kind::Channel, b"news", &a));
        assert!(pubsub.subscribe(Kind::Pattern, b"n*", &a));
        assert!(pubsub.subscribe(Kind::Channel, b"news", &b));
        let got = published(&pubsub, b"news");
        assert_eq!(got.iter().map(|g| g.0).collect::<Vec<_>>(), [1, 2, 1]);
        assert_eq!(&got[0].1[..], b"*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$2\r\nhi\r\n");
        assert_eq!(&got[2].1[..], b"*4\r\n$8\r\npmessage\r\n$2\r\nn*\r\n$4\r\nnews\r\n$2\r\nhi\r\n");
        assert!(pubsub.unsubscribe(Kind::Channel, b"news", 1));
        assert!(!pubsub.unsubscribe(Kind::Channel, b"news", 1));
        assert_eq!(published(&pubsub, b"other").len(), 0);
        assert_eq!(pubsub.listeners(Kind::Channel, b"news"), 1);
    }

    #[test]
    fn each_of_many_subscribers_is_found() {
        let pubsub = PubSub::default();
        let shuffled = || (0..50).map(|n| Subscriber { client: n * 7 % 50, thread: 0, line: Arc::default() });
        assert!(shuffled().all(|who| pubsub.subscribe(Kind::Channel, b"news", &who)));
        assert!(!shuffled().any(|who| pubsub.subscribe(Kind::Channel, b"news", &who)));
        assert!((25..50).all(|client| pubsub.unsubscribe(Kind::Channel, b"news", client)));
        assert!(published(&pubsub, b"news").into_iter().map(|(client, _)| client).eq(0..25));
    }

    #[test]
    fn shard_channels_are_a_world_of_their_own() {
        let (pubsub, (a, b)) = (PubSub::default(), two());
        pubsub.subscribe(Kind::Shard, b"c", &a);
        pubsub.subscribe(Kind::Pattern, b"*", &b);
        assert_eq!(published(&pubsub, b"c").len(), 1);
        let mut n = 0;
        assert_eq!(pubsub.publish_shard(b"c", b"x", &mut |_, _| n += 1), 1);
        assert_eq!(n, 1);
    }
}
