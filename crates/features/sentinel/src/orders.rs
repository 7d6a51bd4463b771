//! The orders that servers get, each as one transaction, so that a server obeys whole or not at all.
//!
//! ```text
//!   REPLICAOF            [FAILOVER ABORT] · SLAVEOF … · CONFIG REWRITE · CLIENT KILL TYPE normal, pubsub
//!   FAILOVER             CLIENT PAUSE … WRITE · FAILOVER TO … TIMEOUT …
//!   after a hand-over    [SLAVEOF …] · CONFIG REWRITE, and then CLIENT KILL TYPE normal, pubsub · CLIENT UNPAUSE
//!   given up             FAILOVER ABORT · CLIENT UNPAUSE
//! ```
//!
//! Clients are killed so that they ask again who the primary is. Replies are not looked at: what an order did is seen in
//! the next INFO. The exception is FAILOVER, where an error means that waiting is in vain.
//!
//! A server that lacks or forbids one command (often `CONFIG`) discards the whole transaction. The commands are then sent one by
//! one. Orders go only to a server that has been identified on the current connection.

use crate::address::Addr;
use crate::event::Outbox;
use crate::instance::{HandOver, InstanceId, Ms, Role};
use crate::link::Asked;
use crate::machine::Sentinel;
use crate::member::field;
use crate::text::text;

impl Sentinel {
    /// Makes a server a replica of `primary`, or a primary without one. False, and nothing sent, without a connection.
    pub(crate) fn send_replicaof(&mut self, id: InstanceId, primary: Option<&Addr>, out: &mut Outbox) -> bool {
        let (host, port) = match primary {
            Some(addr) => (self.names.shown(addr), text!(addr.port)),
            None => (b"NO".to_vec(), b"ONE".to_vec()),
        };
        let mut orders = Vec::new();
        if self.instance(id).hand_over == HandOver::Running {
            orders.push(vec![self.renamed(id, "FAILOVER"), b"ABORT".to_vec()]);
        }
        orders.push(vec![self.renamed(id, "SLAVEOF"), host, port]);
        orders.extend(self.rewrite(id));
        orders.extend(self.kill(id));
        self.send_transaction(id, orders, Asked::Order, out)
    }

    /// Makes a primary hand over to `target` within `span`.
    pub(crate) fn send_failover(&mut self, id: InstanceId, target: &Addr, span: Ms, out: &mut Outbox) -> bool {
        // FAILOVER TO wants the replica as the primary spells it, which may be a hostname.
        let is_target =
            |(host, port): &&(Vec<u8>, i64)| *port == i64::from(target.port) && self.names.is_at(target, host);
        let listed = self.instance(id).listed.iter().find(is_target);
        let host = listed.map_or_else(|| self.names.shown(target), |(host, _)| host.clone());
        let to = vec![
            self.renamed(id, "FAILOVER"),
            b"TO".to_vec(),
            host,
            text!(target.port),
            b"TIMEOUT".to_vec(),
            text!(span),
        ];
        let sent = self.send_transaction(id, vec![self.pause(id, span), to], Asked::HandOver, out);
        if sent {
            self.instance_mut(id).identity.paused_until = Some(self.now + span);
        }
        sent
    }

    /// Pauses a server's writes for `span`.
    pub(crate) fn send_pause(&mut self, id: InstanceId, span: Ms, out: &mut Outbox) {
        if self.send(id, self.pause(id, span), Asked::Pause, out) {
            self.instance_mut(id).identity.paused_until = Some(self.now + span);
        }
    }

    /// Ends a pause of ours that could not be ended with its failover, because there was no connection then.
    pub(crate) fn end_forgotten_pause(&mut self, id: InstanceId, out: &mut Outbox) {
        let (server, group) = (self.instance(id), self.group_of(id));
        let is_paused = server.identity.paused_until.is_some_and(|until| self.now < until);
        // A former primary stays paused until it is a replica, and the current one while it is being replaced.
        let is_settled = server.role_reported == Role::Replica
            || server.is_primary() && !group.failover.in_progress() && !self.is_overtaken(group.id);
        let is_in_use = server.hand_over == HandOver::Running || group.holds_writes_back() || self.wants_pause(id);
        if is_paused && is_settled && !is_in_use {
            self.send_unpause(id, out);
        }
    }

    /// After a hand-over, names the new primary to the former one, which may have missed that it has handed over.
    pub(crate) fn confirm_demotion(&mut self, id: InstanceId, primary: &Addr, out: &mut Outbox) {
        let orders = [self.follow(id, primary)].into_iter().chain(self.rewrite(id)).collect();
        self.send_transaction(id, orders, Asked::Order, out);
    }

    /// After a hand-over, disconnects the new primary's clients. A durable one keeps them: it may already hold replies to their
    /// writes, and the other Sentinels are its witnesses.
    pub(crate) fn confirm_promotion(&mut self, id: InstanceId, out: &mut Outbox) {
        let mut orders = Vec::from_iter(self.rewrite(id));
        orders.extend(self.kill(id).filter(|_| !self.is_durable(self.instance(id).group)));
        orders.push(self.unpause(id));
        self.send_transaction(id, orders, Asked::Order, out);
    }

    /// Disconnects a former primary's clients. With its `successor` it also ends the pause, which needs the certainty that the
    /// server is a replica. False without a connection.
    pub(crate) fn send_disconnect(&mut self, id: InstanceId, successor: Option<&Addr>, out: &mut Outbox) -> bool {
        let follow = successor.map(|primary| self.follow(id, primary));
        let orders = follow.into_iter().chain(self.kill(id)).chain(successor.map(|_| self.unpause(id))).collect();
        self.send_transaction(id, orders, Asked::Order, out)
    }

    /// Ends a hand-over that is under way; with `unpause`, clients may write again. False without a connection.
    pub(crate) fn send_abort(&mut self, id: InstanceId, unpause: bool, out: &mut Outbox) -> bool {
        let mut orders = vec![vec![self.renamed(id, "FAILOVER"), b"ABORT".to_vec()]];
        orders.extend(unpause.then(|| self.unpause(id)));
        self.send_transaction(id, orders, Asked::Order, out)
    }

    /// Clients may write again.
    pub(crate) fn send_unpause(&mut self, id: InstanceId, out: &mut Outbox) {
        let unpause = self.unpause(id);
        if self.send(id, unpause, Asked::Order, out) {
            self.instance_mut(id).identity.paused_until = None;
        }
    }

    fn follow(&self, id: InstanceId, primary: &Addr) -> Vec<Vec<u8>> {
        vec![self.renamed(id, "SLAVEOF"), self.names.shown(primary), text!(primary.port)]
    }

    fn pause(&self, id: InstanceId, span: Ms) -> Vec<Vec<u8>> {
        vec![self.renamed(id, "CLIENT"), b"PAUSE".to_vec(), text!(span), b"WRITE".to_vec()]
    }

    fn unpause(&self, id: InstanceId) -> Vec<Vec<u8>> {
        vec![self.renamed(id, "CLIENT"), b"UNPAUSE".to_vec()]
    }

    /// The member of a group keeps its role in a state file, and a standby that has the list finds the primary by itself. A
    /// rewrite would copy the shared users into their files, so that deploying those again would cause a conflict.
    fn rewrite(&self, id: InstanceId) -> Option<Vec<Vec<u8>>> {
        let server = self.instance(id);
        let is_member = field(server, b"group_state").is_some_and(|state| state != b"unlisted");
        let has_list = field(server, b"group_name").is_some_and(|name| !name.is_empty());
        let is_standby = has_list && self.is_unlisted(server) && server.role_reported == Role::Replica;
        (!is_member && !is_standby).then(|| vec![self.renamed(id, "CONFIG"), b"REWRITE".to_vec()])
    }

    fn kill(&self, id: InstanceId) -> impl Iterator<Item = Vec<Vec<u8>>> {
        let client = self.renamed(id, "CLIENT");
        ["normal", "pubsub"]
            .map(|kind| vec![client.clone(), b"KILL".to_vec(), b"TYPE".to_vec(), kind.as_bytes().to_vec()])
            .into_iter()
    }

    fn send_transaction(&mut self, id: InstanceId, orders: Vec<Vec<Vec<u8>>>, what: Asked, out: &mut Outbox) -> bool {
        if !self.link(id).commands.is_ready() || !self.takes_orders(id) {
            return false;
        }
        if orders.contains(&self.unpause(id)) {
            self.instance_mut(id).identity.paused_until = None;
        }
        let (multi, exec) = (vec![self.renamed(id, "MULTI")], vec![self.renamed(id, "EXEC")]);
        for args in [multi].into_iter().chain(orders.iter().cloned()).chain([exec]) {
            self.send(id, args, what, out);
        }
        self.set_fallback(id, orders);
        true
    }
}
