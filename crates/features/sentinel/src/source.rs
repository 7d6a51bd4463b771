//! How far a hello or a vote request is believed. Run IDs and epochs are public, so only its source can prove its sender.
//!
//! | Source | Its hello | Its vote request |
//! |---|---|---|
//! | A client that is local, or has logged in with a Sentinel's rights | Is believed | Counts |
//! | A guest at the address of a known Sentinel | Moves a running primary only if the servers confirm that | Counts |
//! | Any other guest | Only prompts a look at the replica that it names. A Sentinel behind NAT is heard on the servers | Counts if the primary is down, or a hello has announced the epoch |
//! | A server's channel, where Redis and Valkey let applications publish | Moves the primary only if the servers confirm that, and displaces no Sentinel that answers | |
//!
//! Only the first raises an epoch by more than [`EPOCH_STEP`], so no other can use the epochs up.

use std::net::IpAddr;

use authority::hello::Hello;

use crate::address::Addr;
use crate::event::Outbox;
use crate::instance::{GroupId, Instance, InstanceId, Role};
use crate::machine::Sentinel;

const EPOCH_STEP: u64 = 1 << 12;

/// The client that has sent a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    Trusted,
    /// On another host, and without a login, while protected mode applies.
    Guest(IpAddr),
}

/// Where a hello comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Client(Sender),
    Channel(InstanceId),
}

impl Sentinel {
    /// A group's servers are all ours, and guard their channel.
    fn is_trusted(&self, source: Source) -> bool {
        source == Source::Client(Sender::Trusted) || self.member.is_some()
    }

    /// Whether this is a guest on a host without a known Sentinel.
    pub(crate) fn is_unknown_host(&self, sender: Sender) -> bool {
        let Sender::Guest(ip) = sender else { return false };
        let is_there = |it: &Instance| it.is_sentinel() && it.addr.ip.map(|ip| ip.to_canonical()) == Some(ip);
        !self.instances.values().any(is_there)
    }

    /// The highest epoch that is accepted from this source now.
    pub(crate) fn epoch_limit(&self, source: Source) -> u64 {
        if self.is_trusted(source) { u64::MAX } else { self.current_epoch + EPOCH_STEP }
    }

    /// Whether a hello would move or replace a Sentinel that still answers at its address, and may not.
    pub(crate) fn displaces_sentinel(&self, group: GroupId, source: Source, runid: &[u8], addr: &Addr) -> bool {
        let is_displaced = |id: &InstanceId| {
            let (other, link) = (self.instance(*id), self.link(*id));
            let answers = link.commands.is_ready() && self.now - link.last_pong <= 2 * self.periods.ping;
            answers && (other.name == runid) != other.addr.same(addr)
        };
        matches!(source, Source::Channel(_))
            && !self.is_trusted(source)
            && self.group(group).sentinels.values().any(is_displaced)
    }

    /// Whether a hello may move the primary to `addr`.
    pub(crate) fn may_move_primary(&self, id: GroupId, source: Source, addr: &Addr) -> bool {
        let is_lost = self.primary_of(id).s_down || self.group(id).succession.verdict.is_lost();
        self.is_trusted(source) || matches!(source, Source::Client(_)) && is_lost || self.is_confirmed(id, addr)
    }

    /// Whether the server at `addr` reports that it is a primary or, if it cannot be asked, a known server replicates it.
    fn is_confirmed(&self, id: GroupId, addr: &Addr) -> bool {
        let group = self.group(id);
        let mut servers = group.replicas.values().chain([&group.primary]).map(|id| self.instance(*id));
        match servers.clone().find(|server| server.addr.same(addr)) {
            Some(named) if named.role_reported == Role::Primary => true,
            Some(named) if self.is_identified(named.id) && !named.s_down => false,
            _ => servers.any(|server| !server.foreign && self.replicates(server, addr)),
        }
    }

    /// A hello from an unknown host. If it names the result of an election that this Sentinel knows of, the replica is asked
    /// at once, so that NAT does not delay a failover.
    pub(crate) fn take_hint(&mut self, payload: &[u8], out: &mut Outbox) {
        let Ok(hello) = Hello::parse(payload) else { return };
        let Some(group) = self.group_named(hello.group) else { return };
        if let Some(from) = self.group(group).sentinels.get(hello.runid).copied()
            && (self.group(group).config_epoch + 1..=self.current_epoch).contains(&hello.config_epoch)
            && let Ok(addr) = self.names.addr(hello.primary_host, hello.primary_port.into())
        {
            self.ask_named(group, from, &addr, hello.config_epoch, out);
        }
    }

    /// Asks the replica at `addr` for its role, because the Sentinel `from` names it as the primary of `epoch`.
    pub(crate) fn ask_named(&mut self, group: GroupId, from: InstanceId, addr: &Addr, epoch: u64, out: &mut Outbox) {
        let mut replicas = self.group(group).replicas.values().copied();
        let Some(id) = replicas.find(|id| self.instance(*id).addr.same(addr)) else { return };
        self.instance_mut(id).named_by = Some((from, epoch));
        if self.instance(id).info_asked.is_none() {
            self.send_info(id, out);
        }
    }

    /// A server has answered INFO: follows the hello that has waited for that.
    pub(crate) fn follow_if_confirmed(&mut self, id: InstanceId, out: &mut Outbox) {
        let Some(server) = self.instances.get_mut(&id) else { return };
        let Some((from, epoch)) = server.named_by.take() else { return };
        let (group, addr) = (server.group, server.addr.clone());
        if server.role_reported == Role::Primary && self.instances.contains_key(&from) {
            self.follow_config(group, from, addr, epoch, out);
        }
    }
}
