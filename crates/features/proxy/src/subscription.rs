//! Sets of subscriptions, and the nodes on which each has to exist.
//!
//! Ordinary messages reach every node of a cluster, so one subscription is enough. It starts on the home shard, and stays
//! on its node through failovers and resharding, because moving it would lose messages. Keyspace notifications do not leave
//! their node, so they are subscribed to on every primary.

use std::collections::BTreeSet;

use structures::{crc16, glob};

use crate::class::Topic;
use crate::part::Target;
use crate::topology::Topology;

const NOTIFICATIONS: [&[u8]; 4] = [b"__keyspace@", b"__keyevent@", b"__subkeyspace", b"__subkeyevent@"];

impl Topic {
    pub const ALL: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::ShardChannel];

    /// The command that subscribes, which is also the first word of its confirmation.
    pub fn subscribe(self) -> &'static [u8] {
        [&b"subscribe"[..], b"psubscribe", b"ssubscribe"][self as usize]
    }

    pub fn unsubscribe(self) -> &'static [u8] {
        [&b"unsubscribe"[..], b"punsubscribe", b"sunsubscribe"][self as usize]
    }

    pub fn message(self) -> &'static [u8] {
        [&b"message"[..], b"pmessage", b"smessage"][self as usize]
    }

    /// Whether a subscription to `name` can receive keyspace notifications.
    pub fn may_match_notifications(self, name: &[u8]) -> bool {
        match self {
            Topic::ShardChannel => false,
            Topic::Channel => is_notification(name),
            Topic::Pattern => {
                let prefix = glob::prefix(name);
                is_notification(prefix) || NOTIFICATIONS.iter().any(|channel| channel.starts_with(prefix))
            }
        }
    }

    /// The shards on which a subscription to `name` must exist.
    pub fn targets(self, name: &[u8], topology: &Topology) -> Vec<Target> {
        if self == Topic::ShardChannel {
            return vec![Target::Slot(crc16::slot(name))];
        }
        let is_everywhere = topology.is_cluster() && self.may_match_notifications(name);
        let others = topology.shards.iter().filter(|_| is_everywhere);
        std::iter::once(Target::Home).chain(others.map(|shard| Target::Slot(shard.first_slot))).collect()
    }
}

pub fn is_notification(channel: &[u8]) -> bool {
    NOTIFICATIONS.iter().any(|prefix| channel.starts_with(prefix))
}

#[derive(Default)]
pub struct Subscriptions([BTreeSet<Vec<u8>>; 3]);

impl Subscriptions {
    pub fn of(&self, topic: Topic) -> &BTreeSet<Vec<u8>> {
        &self.0[topic as usize]
    }

    pub fn of_mut(&mut self, topic: Topic) -> &mut BTreeSet<Vec<u8>> {
        &mut self.0[topic as usize]
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(BTreeSet::is_empty)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Topic, &[u8])> {
        Topic::ALL.into_iter().flat_map(|topic| self.of(topic).iter().map(move |name| (topic, &name[..])))
    }

    /// The number in a confirmation. Shard channels are counted apart from the others.
    pub fn count(&self, topic: Topic) -> usize {
        let [channels, patterns, shard_channels] = self.counts();
        if topic == Topic::ShardChannel { shard_channels } else { channels + patterns }
    }

    pub fn counts(&self) -> [usize; 3] {
        Topic::ALL.map(|topic| self.of(topic).len())
    }
}
