//! Finding the others again after everybody has moved.
//!
//! When all nodes come back on new addresses at once, none of them knows where another is, and gossip has no path. Two
//! things still lead somewhere: the hostnames that nodes have announced, and the directive `cluster-seeds`. A node that
//! has not been reached for a node timeout is sought under its hostname, and as long as there is such a node, or nobody can be
//! reached, the seeds are asked, too. What is sent there is an ordinary ping. Who answers is known by its name, never by its address: a stranger's
//! answer is ignored, so seeds cannot join two clusters.
//!
//! Addresses are often handed from one member to another, so the last few that members have left are tried as well.
//!
//! Redis stays apart until a person says `CLUSTER MEET`.

use std::collections::VecDeque;

use crate::cluster::Cluster;
use crate::codec::{Flags, Header};
use crate::id::LinkId;
use crate::links::Link;
use crate::login::Stage;
use crate::node::{Address, Key, Node};
use crate::turn::Turn;

/// The flags of a node that is searched for.
const LOST: Flags = Flags(Flags::PFAIL.0 | Flags::FAIL.0 | Flags::NOADDR.0);

/// How many names are tried at once.
const AT_ONCE: usize = 4;

/// How many addresses that members have left are remembered.
const MOST_VACATED: usize = 8;

/// When this node last sought, and whom.
#[derive(Default, Debug)]
pub(crate) struct Seek {
    pub last: i64,
    next: usize,
    /// IP addresses and bus ports that members have left, oldest first.
    vacated: VecDeque<(Vec<u8>, u16)>,
}

impl Seek {
    /// Remembers an address that a member has left.
    pub fn vacate(&mut self, address: &Address) {
        let place = (address.ip.clone(), address.bus_port);
        if address.ip.is_empty() || address.bus_port == 0 || self.vacated.contains(&place) {
            return;
        }
        if self.vacated.len() == MOST_VACATED {
            self.vacated.pop_front();
        }
        self.vacated.push_back(place);
    }
}

impl Cluster {
    pub(crate) fn seek(&mut self, t: &mut Turn<'_>) {
        let timeout = self.config.timeout_ms().max(1000);
        if t.now - self.seek.last < timeout {
            return;
        }
        // The links of the last search would have had an answer by now, and a caller would have proven itself.
        let is_unproven = |link: &Link| self.config.login.is_some() && !matches!(link.stage, Stage::Proven(_));
        let stale: Vec<LinkId> = self
            .links
            .iter()
            .filter(|(id, link)| !id.is_inbound() || is_unproven(link))
            .filter(|(_, link)| link.node.is_none() && t.now - link.created >= timeout)
            .map(|(id, _)| id)
            .collect();
        stale.into_iter().for_each(|id| self.close(t, id));
        self.seek.last = t.now;
        let others = || self.nodes.iter().filter(|(_, node)| !node.is(Flags::MYSELF | Flags::HANDSHAKE));
        let is_lost = |(_, node): (Key, &Node)| node.is(LOST);
        let lost = others().filter(|entry| is_lost(*entry));
        let mut names: Vec<(Vec<u8>, u16)> = lost.flat_map(|(_, node)| self.leads_to(node)).collect();
        // Two groups that have found themselves through different seeds must find each other.
        let lonely = || !others().any(|(key, _)| self.is_linked(key));
        if others().next().is_some() && (others().any(is_lost) || lonely()) {
            names.extend(self.config.seeds.iter().cloned());
        }
        let is_taken = |(ip, port): &(Vec<u8>, u16)| {
            others().any(|(_, node)| node.address.ip == *ip && node.address.bus_port == *port)
        };
        let is_worth_trying =
            |place: &&(Vec<u8>, u16)| others().any(is_lost) && !is_taken(place) && !names.contains(place);
        let vacated: Vec<_> = self.seek.vacated.iter().filter(is_worth_trying).cloned().collect();
        for (ip, port) in vacated {
            self.connect_name(t, &ip, port);
        }
        for _ in 0..names.len().min(AT_ONCE) {
            let (host, port) = names[self.seek.next % names.len()].clone();
            self.seek.next = self.seek.next.wrapping_add(1);
            self.connect_name(t, &host, port);
        }
    }

    /// Where a lost node may be: under its hostname, or back at the address that a stranger had.
    fn leads_to(&self, node: &Node) -> impl Iterator<Item = (Vec<u8>, u16)> + use<> {
        let former = node.former.as_ref().map(|(address, _)| (address.ip.clone(), address.bus_port));
        // `nodes.conf` has no port for a node without an address. Nodes with hostnames mostly use the same one.
        let ports = [node.address.bus_port, former.as_ref().map_or(0, |(_, port)| *port)];
        let port = ports.into_iter().find(|port| *port != 0).unwrap_or(self.config.announced_bus_port());
        let named = (!node.announced.hostname.is_empty()).then(|| (node.announced.hostname.clone(), port));
        named.into_iter().chain(former)
    }

    /// Somebody whom we know has answered under a name: it is where that connection leads.
    pub(crate) fn found_by_name(&mut self, t: &mut Turn<'_>, sender: Key, link: LinkId, header: &Header) {
        // A node that answers at its known address stays there, even if it can be reached at another one too.
        let node = &self.nodes[sender];
        let answers =
            !node.is(LOST) && node.link.and_then(|own| self.links.get(own)).is_some_and(|own| own.has_answered);
        if sender != self.nodes.me && !answers && self.update_address(t, sender, link, header) {
            self.todo.save_and_judge();
        }
        self.close(t, link);
    }
}
