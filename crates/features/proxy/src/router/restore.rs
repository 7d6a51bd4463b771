//! Brings a client's subscriptions and tracking links in line with the topology, without involving its queue.

use std::collections::BTreeSet;

use super::Router;
use crate::class::Topic;
use crate::client::Client;
use crate::link::{self, End, Link, Purpose, Recipient};
use crate::part::Target;
use crate::slab::Key;
use crate::topology::NodeIndex;

impl Router {
    /// Sends what is missing. `needs_restore` stays set until the servers have confirmed everything.
    pub fn restore(&mut self, client: &mut Client) {
        client.needs_restore = !(self.restore_subscriptions(client) & self.restore_tracking(client));
    }

    /// Disconnects a client whose subscriber link has failed, as a server would: Pub/Sub has no other way to report lost messages.
    ///
    /// There are two exceptions. In a planned failover, publishers wait for the new subscriptions. And a cluster's ordinary channels
    /// continue on another node if theirs has died; the client is disconnected later if the same node takes them back.
    pub fn lose_subscriptions(&self, client: &mut Client, link: &Link) {
        if !matches!(link.end, Some(End::Failed(_))) || link.node.is_none() || self.topology.is_held {
            return;
        }
        for (topic, name) in
            link.subscriptions.iter().filter(|(topic, name)| client.subscriptions.of(*topic).contains(*name))
        {
            if !self.topology.is_cluster() || topic.targets(name, &self.topology) != [Target::Home] {
                client.is_closing = true;
            } else if client.home == Some(link.key) {
                client.lost_home = Some(link.endpoint);
            }
        }
    }

    /// Broadcast invalidations come only from nodes that the client is connected to.
    fn restore_tracking(&mut self, client: &mut Client) -> bool {
        let mut is_complete = true;
        if client.tracking.is_some() {
            for shard in &self.topology.clone().shards {
                let node = self.node_of(Target::Slot(shard.first_slot), None).ok();
                let key = node.and_then(|node| self.ensure_link(client, node, Purpose::Private));
                is_complete &= key.and_then(|key| self.links.get(key)).is_some_and(|link| link.checks.is_empty());
            }
        }
        is_complete
    }

    fn restore_subscriptions(&mut self, client: &mut Client) -> bool {
        let subscribers = |router: &Router, client: &Client| -> Vec<Key> {
            let is_subscriber =
                |key: &Key| router.links.get(*key).is_some_and(|link| link.purpose == Purpose::Subscriber);
            client.links.iter().copied().filter(is_subscriber).collect()
        };
        let busy: Vec<Key> = subscribers(self, client)
            .into_iter()
            .filter(|&key| self.links.get(key).is_some_and(|link| !link.pending.is_empty()))
            .collect();
        let mut is_complete = busy.is_empty();
        let mut wanted = BTreeSet::new();
        if self.home_of(client).is_none() && !client.subscriptions.is_empty() {
            let node = self.topology.home().map(|shard| shard.primary);
            client.home = node.and_then(|node| self.ensure_link(client, node, Purpose::Subscriber));
        }
        for (topic, name) in client.subscriptions.iter() {
            for target in topic.targets(name, &self.topology) {
                // A hold does not apply, so that subscriptions are in place before the held messages are published.
                let node = match target {
                    Target::Slot(slot) => self.topology.shard_of(slot).map(|shard| shard.primary),
                    _ => self.home_of(client),
                };
                is_complete &= node.is_some();
                wanted.extend(node.map(|node| (node, topic, name.to_vec())));
            }
        }
        let mut requests = Vec::new();
        // While some node is unknown, the old subscriptions are better than none.
        for link in subscribers(self, client).into_iter().filter(|_| is_complete).filter_map(|key| self.links.get(key))
        {
            for (topic, name) in link.subscriptions.iter() {
                // A node that has lost a shard channel's slot would redirect the request. Its messages are ignored.
                let has_moved = topic == Topic::ShardChannel && client.subscriptions.of(topic).contains(name);
                if !has_moved && link.node.is_some_and(|node| !wanted.contains(&(node, topic, name.to_vec()))) {
                    requests.push((link.key, link::request(&[topic.unsubscribe(), name])));
                }
            }
        }
        for (node, topic, name) in wanted {
            let key = self.ensure_link(client, node, Purpose::Subscriber).filter(|key| !busy.contains(key));
            match key.and_then(|key| self.links.get(key)) {
                Some(link) if link.subscriptions.of(topic).contains(&name) => {}
                Some(link) => requests.push((link.key, link::request(&[topic.subscribe(), &name]))),
                None => is_complete = false,
            }
        }
        for (key, request) in &requests {
            self.send_aside(*key, request, 1, Recipient::Nobody, 0);
        }
        is_complete && requests.is_empty()
    }

    /// The node from which the client receives ordinary messages.
    pub fn home_of(&self, client: &Client) -> Option<NodeIndex> {
        self.links.get(client.home?).filter(|link| link.is_usable())?.node
    }

    /// The client's link to `node`, which is opened if necessary and possible.
    pub fn ensure_link(&mut self, client: &mut Client, node: NodeIndex, purpose: Purpose) -> Option<Key> {
        let existing = self.owned_link(client, node, &purpose);
        existing.or_else(|| self.down_reason(node).is_none().then(|| self.open_owned(client, node, purpose)))
    }
}
