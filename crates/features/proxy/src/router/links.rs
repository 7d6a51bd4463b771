//! Opening, retiring and closing links.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use discovery::Address;

use super::Router;
use crate::client::Client;
use crate::link::{self, Check, End, Link, Purpose, Recipient};
use crate::pool::{Login, Pool};
use crate::slab::Key;
use crate::stats::Stat;
use crate::topology::{Endpoint, Kind, Node, NodeIndex, Topology};

/// How long a node is left alone after a connection attempt failed. A replica is not needed, so it is left for longer.
const PRIMARY_BACKOFF_MS: u64 = 50;
const REPLICA_BACKOFF_MS: u64 = 2000;
/// How long connecting and the greeting may take.
const CONNECT_MS: u64 = 3000;
/// How long a replaced node that is also reported as down gets to send the replies that it owes.
const GRACE_MS: u64 = 1000;

impl Router {
    /// Why no new connection to the node is attempted now.
    pub fn down_reason(&self, node: NodeIndex) -> Option<&str> {
        if self.topology.nodes[node].is_down() {
            return Some("the node is down");
        }
        self.down[node].as_ref().filter(|(until, _)| self.now < *until).map(|(_, reason)| reason.as_str())
    }

    /// Whether the latest connection attempt succeeded and the node is not reported as down.
    pub fn is_up(&self, node: NodeIndex) -> bool {
        self.down[node].is_none() && self.topology.nodes[node].is_healthy()
    }

    /// The node at which a link ends, even if the link is retired.
    pub fn node_behind(&self, key: Key) -> Option<&Node> {
        let link = self.links.get(key)?;
        self.topology.node_at(link.endpoint).map(|node| &self.topology.nodes[node])
    }

    pub fn leads_to_primary(&self, key: Key) -> bool {
        self.node_behind(key).is_some_and(|node| !node.is_replica)
    }

    pub fn mark_up(&mut self, node: NodeIndex) {
        self.down[node] = None;
    }

    pub fn mark_down(&mut self, node: NodeIndex, reason: String) {
        let backoff = if self.topology.nodes[node].is_replica { REPLICA_BACKOFF_MS } else { PRIMARY_BACKOFF_MS };
        self.down[node] = Some((self.now + backoff, reason));
    }

    #[cold]
    pub fn open_shared(&mut self, pool: &Rc<Pool>, node: NodeIndex) -> Key {
        let key = self.open(pool, node).key;
        pool.set_link(node, Some(key));
        key
    }

    /// The client's usable link to `node` for this purpose.
    pub fn owned_link(&self, client: &Client, node: NodeIndex, purpose: &Purpose) -> Option<Key> {
        let fits = |link: &Link| link.is_usable() && link.node == Some(node) && link.purpose == *purpose;
        client.links.iter().copied().find(|&key| self.links.get(key).is_some_and(fits))
    }

    pub fn open_owned(&mut self, client: &mut Client, node: NodeIndex, purpose: Purpose) -> Key {
        let link = self.open(&client.pool, node);
        if purpose == Purpose::Private {
            link.greet(&["CLIENT", "ID"], Check::Id);
            for command in client.tracking.iter().flat_map(|tracking| &tracking.commands) {
                link.greet(&command.as_args().iter().collect::<Vec<_>>(), Check::Succeeds);
            }
        }
        (link.purpose, link.owner) = (purpose, Some(client.key));
        client.links.push(link.key);
        link.key
    }

    pub fn open(&mut self, pool: &Rc<Pool>, node: NodeIndex) -> &mut Link {
        let topology = self.topology.clone();
        let Node { address, endpoint, id, is_replica, .. } = &topology.nodes[node];
        let link = self.open_address(pool, address.clone(), *endpoint);
        (link.node, link.to_replica) = (Some(node), *is_replica);
        if matches!(pool.profile.login, Login::Verifier | Login::Probe) {
            return link;
        }
        if let Some(id) = id {
            link.greet(&["CLUSTER", "MYID"], Check::Node(id.clone()));
        }
        match topology.kind {
            Kind::Cluster if link.to_replica => link.greet(&["READONLY"], Check::Succeeds),
            Kind::Sentinel => link.greet(&["ROLE"], Check::Role(topology.nodes[0].address.clone())),
            _ => {}
        }
        link
    }

    fn open_address(&mut self, pool: &Rc<Pool>, address: Address, endpoint: Endpoint) -> &mut Link {
        let key = self.links.insert_with_key(|key| Link::new(key, address, endpoint, pool.clone(), self.now));
        self.to_connect.push(key);
        self.stats.add(Stat::Links, 1);
        self.links.get_mut(key).expect("just inserted")
    }

    /// Sends commands whose replies no part waits for.
    pub fn send_aside(&mut self, key: Key, request: &[u8], replies: u32, recipient: Recipient, blocks_until: u64) {
        let Some(link) = self.links.get_mut(key) else { return };
        link.put(request);
        link.expect(recipient, replies - 1, 0, blocks_until, self.now);
        self.touch(key);
    }

    #[inline]
    pub fn touch(&mut self, key: Key) {
        if let Some(link) = self.links.get_mut(key)
            && !std::mem::replace(&mut link.is_touched, true)
        {
            self.to_write.push(key);
        }
    }

    /// Stops giving the link new requests. It stays open for the replies that it owes, and for `WAIT`.
    pub fn retire(&mut self, key: Key) {
        let Some(link) = self.links.get_mut(key) else { return };
        if let Some(node) = link.node.take() {
            if link.pool.link(node) == Some(key) {
                link.pool.set_link(node, None);
            }
            self.epoch += 1;
        }
    }

    /// Retires a private link, and closes its sending side before other links are written to.
    pub fn half_close(&mut self, key: Key) {
        let Some(link) = self.links.get_mut(key).filter(|link| !link.is_half_closed) else { return };
        (link.is_half_closed, link.node, link.active_at) = (true, None, self.now);
        // The server now replies or closes at once, so the usual timeouts apply.
        link.pending.iter_mut().for_each(|pending| pending.blocks_until = 0);
        self.to_write.insert(0, key);
    }

    /// Closes the link at the end of the turn, when its pending requests are retried or failed.
    pub fn close(&mut self, key: Key, end: End) {
        let Some(link) = self.links.get_mut(key).filter(|link| link.end.is_none()) else { return };
        if let Some(node) = link.node.filter(|&node| link.pool.link(node) == Some(key)) {
            link.pool.set_link(node, None);
        }
        // Until its pending parts are resolved, their clients must not send on another link.
        self.epoch += u64::from(!link.pending.is_empty() && !link.is_half_closed);
        link.end = Some(end);
        self.to_close.push(key);
    }

    /// Gives up those of the client's links that match. One that `WAIT` may need is only retired.
    pub fn release(&mut self, client: &Client, matches: impl Fn(&Link) -> bool) {
        for &key in &client.links {
            if !self.links.get(key).is_some_and(&matches) {
            } else if client.has_written_on(key) || client.waited.contains(&key) {
                self.retire(key);
            } else {
                self.close(key, End::Unused);
            }
        }
    }

    /// Takes the client's requests that have not left yet off their links.
    pub fn withdraw(&mut self, client: &Client) {
        for key in client.queue.iter().filter_map(|part| part.link).collect::<BTreeSet<_>>() {
            if let Some(link) = self.links.get_mut(key) {
                link.withdraw(client.key);
            }
        }
    }

    /// Asks the server to end the link's blocking command as if it had timed out. Closing the link instead could lose an
    /// element that has just been popped.
    pub fn unblock(&mut self, key: Key) {
        // If the address now leads to another server, the ID means another client there.
        let has_moved = |link: &&Link| self.node_behind(key).is_none() && self.topology.find(&link.address).is_some();
        let Some(link) = self.links.get(key).filter(|link| !has_moved(link)) else { return };
        if let Some(id) = link.id.filter(|_| link.pending.iter().any(|pending| pending.blocks_until > self.now)) {
            let helper = self.open_address(&link.pool.clone(), link.address.clone(), link.endpoint).key;
            self.send_aside(helper, &link::request(&["CLIENT", "UNBLOCK", &id.to_string()]), 1, Recipient::Nobody, 0);
        }
    }

    /// Switches to a new topology. Links to nodes that are gone or have another role are retired.
    pub fn adopt(&mut self, topology: Arc<Topology>) {
        let old = std::mem::replace(&mut self.topology, topology.clone());
        let was_down = |node: &Node| self.down[old.node_at(node.endpoint)?].clone();
        self.down = topology.nodes.iter().map(was_down).collect();
        self.epoch += 1;
        self.pools.forget_links();
        let mut retired = Vec::new();
        for link in self.links.values_mut().filter(|link| link.is_usable()) {
            let is_held = topology.is_held && !link.to_replica && link.purpose != Purpose::Subscriber;
            let fits = |node: &Node| match link.purpose {
                Purpose::Subscriber if topology.is_cluster() => !node.is_failed,
                _ => node.is_replica == link.to_replica && !is_held,
            };
            link.node = topology.node_at(link.endpoint).filter(|&node| fits(&topology.nodes[node]));
            match link.node {
                Some(node) if link.purpose == Purpose::Shared => link.pool.set_link(node, Some(link.key)),
                Some(_) => {}
                None => {
                    let has_sent = link.pending.front().is_some_and(|pending| link.has_sent(pending));
                    let carries_parts = matches!(link.purpose, Purpose::Shared | Purpose::Private);
                    // An idle link may have carried writes that a `WAIT` still has to cover.
                    retired.push((link.key, carries_parts && (has_sent || !link.has_unsent())));
                }
            }
        }
        for (key, stays) in retired {
            if stays { self.unblock(key) } else { self.close(key, End::Unused) }
        }
    }

    /// Closes the links whose server has been silent for too long.
    pub fn expire_links(&mut self) {
        let mut expired = Vec::new();
        for link in self.links.values() {
            let Some(oldest) =
                link.pending.front().map(|pending| pending.blocks_until).or(link.checks.front().map(|_| 0))
            else {
                continue;
            };
            let node = link.node.or_else(|| self.topology.node_at(link.endpoint));
            let is_failed = node.is_none_or(|node| self.topology.nodes[node].is_failed);
            let (since, limit) = if !link.is_ready || matches!(link.pool.profile.login, Login::Verifier | Login::Probe)
            {
                (link.active_at, Some(CONNECT_MS))
            } else if is_failed && (link.node.is_none() || link.to_replica) {
                (link.active_at, Some(GRACE_MS))
            } else if node.is_some_and(|node| self.topology.nodes[node].is_down()) {
                let limit = self.shared.settings.failover_wait_ms.max(GRACE_MS);
                (link.active_at.max(oldest), Some(limit.min(self.shared.settings.timeout_ms.unwrap_or(limit))))
            } else {
                (link.active_at.max(oldest), self.shared.settings.timeout_ms)
            };
            if limit.is_some_and(|limit| self.now > since.saturating_add(limit)) {
                expired.push(link.key);
            }
        }
        for key in expired {
            self.close(key, End::Failed("it did not answer in time".to_owned()));
        }
    }
}
