//! Choosing the node and the link for a part, and writing it there.

use discovery::Refusal;
use resp::Error;
use resp::error::proxy as errors;

use super::Router;
use crate::client::Client;
use crate::frame;
use crate::link::{self, Purpose, Recipient};
use crate::part::{Form, Part, State, Target, Timeout, Via};
use crate::slab::Key;
use crate::topology::{Kind, NodeIndex};

pub const EMPTY_TRANSACTION: &[u8] = b"*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nEXEC\r\n";
const ASKING: &[u8] = b"*1\r\n$6\r\nASKING\r\n";

impl Router {
    /// Appends a part to the client's queue and sends it, or leaves it waiting if its node is unavailable.
    #[inline]
    pub fn submit(&mut self, client: &mut Client, mut part: Part) {
        part.caching = client.caching.filter(|_| part.via == Via::Private);
        if client.in_flight == 0 {
            client.epoch = self.epoch;
        }
        let index = client.enqueue(part);
        self.send(client, index, None);
    }

    /// Sends a waiting part again, where its last reply says.
    pub(super) fn resend(&mut self, client: &mut Client, index: usize) {
        let part = &mut client.queue[index];
        part.retries += 1;
        let error = frame::error(part.reply()).unwrap_or_default();
        // Redirections are followed only to nodes that the topology lists.
        let refused_by = part.link.and_then(|key| self.links.get(key));
        let find = |redirect: discovery::Redirect| match &refused_by?.address {
            discovery::Address::Tcp { host, .. } => self.topology.find(&redirect.address(host)),
            discovery::Address::Unix(_) => None,
        };
        let (node, is_asking) = match Refusal::parse(error) {
            Some(Refusal::Moved(redirect)) => (find(redirect), false),
            Some(Refusal::Ask(redirect)) => (find(redirect), true),
            _ if errors::is_noscript(error) => (refused_by.and_then(|link| link.node), part.is_asking),
            Some(_) if part.target == Target::Any && self.topology.is_cluster() => {
                (self.primary_in_turn(part.retries), false)
            }
            _ => (None, false),
        };
        // A node that has just been promoted gets requests once the topology says so.
        let node = node.filter(|&node| !self.topology.nodes[node].is_replica);
        part.is_asking = is_asking && node.is_some();
        if part.losses > 0 && matches!(part.via, Via::Shared | Via::Replica) {
            // If the server is still running, this read's reply may be why it dropped the link.
            let server = self.node_of(part.target, None).ok().map(|node| self.topology.nodes[node].instance);
            if server == client.recovery.lost_on || part.via == Via::Replica {
                part.via = Via::Private;
            }
        }
        self.send(client, index, node);
    }

    /// Another primary for each retry, because one may refuse what the others would serve.
    fn primary_in_turn(&self, retries: u32) -> Option<NodeIndex> {
        let up = || self.topology.shards.iter().map(|shard| shard.primary).filter(|&node| self.is_up(node));
        up().nth((retries as usize).checked_rem(up().count())?)
    }

    #[inline]
    fn send(&mut self, client: &mut Client, index: usize, node: Option<NodeIndex>) {
        let key = match self.choose_link(client, index, node) {
            Ok(key) => key,
            Err(error) => {
                if self.topology.kind != Kind::Unknown && !client.queue[index].is_once {
                    client.hold();
                }
                return self.refuse(client, index, |part| part.set_error(&error));
            }
        };
        if client.queue[index].calls_scripts {
            self.preload(key, &client.queue[index]);
        }
        let link = self.links.get_mut(key).expect("just chosen");
        let number = client.first + index as u64;
        let part = &client.queue[index];
        // If the user may not run `MULTI`, the commands after it would run one by one.
        let is_unchecked = matches!(part.form, Form::Transaction(_) | Form::Watch) && !link.accepts_transactions;
        // After `WATCH` the server is known to serve, and an empty transaction would end the watch.
        let awaits_scripts =
            link.script_loads > 0 && part.calls_scripts && matches!(part.form, Form::Transaction(_)) && !part.is_once;
        if is_unchecked || awaits_scripts {
            link.put(EMPTY_TRANSACTION);
            link.expect(Recipient::Check { client: client.key, number }, 0, 1, 0, self.now);
            client.is_exclusive = true;
        } else {
            let mut ignored = 0;
            let mut precede = |request: &[u8]| {
                link.put(request);
                ignored += 1;
            };
            if let Some(caches) = part.caching {
                precede(&link::request(&["CLIENT", "CACHING", if caches { "YES" } else { "NO" }]));
            }
            if part.is_asking {
                precede(ASKING);
            }
            match part.form {
                Form::Blocking(timeout) if part.retries > 0 => link.put(&with_remaining(part, timeout, self.now)),
                _ => link.put(part.request()),
            }
            let (queued, blocks_until) = match part.form {
                Form::Transaction(commands) => (commands + 1, 0),
                Form::Blocking(timeout) => (0, timeout.until),
                _ => (0, 0),
            };
            link.expect(Recipient::Part { client: client.key, number }, ignored, queued, blocks_until, self.now);
        }
        if !std::mem::replace(&mut link.is_touched, true) {
            self.to_write.push(key);
        }
        client.update(index, State::Sent, |part| (part.link, part.sent_at) = (Some(key), self.now));
    }

    #[inline]
    fn choose_link(&mut self, client: &mut Client, index: usize, node: Option<NodeIndex>) -> Result<Key, Error> {
        let Part { target, via, retries, .. } = client.queue[index];
        let node = match (node, target) {
            (Some(node), _) => node,
            (None, Target::Link(key)) => {
                let is_open = self.links.get(key).is_some_and(|link| link.end.is_none());
                return if is_open { Ok(key) } else { Err(errors::unavailable("its connection was lost")) };
            }
            (None, _) => self.node_of(target, (via == Via::Replica && retries == 0).then_some(client.id))?,
        };
        let pool = client.trial.as_ref().filter(|_| via == Via::Trial).unwrap_or(&client.pool);
        let purpose = match via {
            Via::Shared | Via::Replica | Via::Trial => match pool.link(node) {
                Some(key) => return Ok(key),
                None => Purpose::Shared,
            },
            Via::Private => Purpose::Private,
            Via::Subscriber => Purpose::Subscriber,
        };
        if let Some(key) = self.owned_link(client, node, &purpose) {
            return Ok(key);
        }
        if let Some(reason) = self.down_reason(node) {
            return Err(errors::unavailable(reason));
        }
        Ok(if purpose == Purpose::Shared {
            self.open_shared(pool, node)
        } else {
            self.open_owned(client, node, purpose)
        })
    }

    /// The node for a target. With `reader`, a client's ID, it is a replica if the shard has a usable one.
    #[inline]
    pub fn node_of(&self, target: Target, reader: Option<u64>) -> Result<NodeIndex, Error> {
        let topology = &*self.topology;
        let shard = match target {
            Target::Slot(slot) => topology.shard_of(slot),
            Target::Node(node) if node < topology.nodes.len() => return self.unless_down(node),
            Target::Any => topology.shards.iter().find(|shard| self.is_up(shard.primary)).or(topology.shards.first()),
            _ => topology.home(),
        };
        let Some(shard) = shard else {
            let reason = topology.fault().unwrap_or_else(|| "no node serves its slot".to_owned());
            return Err(errors::unavailable(reason));
        };
        if let Some(reader) = reader {
            let replicas = shard.replicas.iter().cycle().skip(reader as usize % shard.replicas.len().max(1));
            if let Some(&node) = replicas.take(shard.replicas.len()).find(|&&node| self.down_reason(node).is_none()) {
                return Ok(node);
            }
        }
        if topology.is_held {
            Err(errors::unavailable("a failover is in progress"))
        } else {
            self.unless_down(shard.primary)
        }
    }

    #[inline]
    fn unless_down(&self, index: NodeIndex) -> Result<NodeIndex, Error> {
        let node = &self.topology.nodes[index];
        if node.is_down() { Err(errors::unavailable(format_args!("{} is down", node.address))) } else { Ok(index) }
    }
}

/// The blocking command with the time that it has left.
fn with_remaining(part: &Part, timeout: Timeout, now: u64) -> Vec<u8> {
    if timeout.until == u64::MAX {
        return part.request().to_vec();
    }
    // A timeout of 0 would block forever.
    let left = timeout.until.saturating_sub(now).max(2);
    let text = if timeout.is_millis { left.to_string() } else { format!("{}.{:03}", left / 1000, left % 1000) };
    part.request_with(timeout.index as usize, text.as_bytes())
}
