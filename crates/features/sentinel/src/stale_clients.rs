//! Moves the clients off a primary that was replaced while it was running.
//!
//! Many clients ask a Sentinel for the primary only when their connection closes. One that asks a Sentinel with the old
//! configuration returns to the former primary, and gets `READONLY` for good. So the leader disconnects the clients once the hellos
//! of the other Sentinels show the new epoch. It waits only briefly, and disconnects them again for each Sentinel that switches later.
//!
//! The leader may be gone by then, or have moved on. So a Sentinel that has missed the election disconnects them itself.

use std::collections::BTreeSet;

use crate::address::Addr;
use crate::event::Outbox;
use crate::instance::{Group, GroupId, InstanceId, Ms, Role};
use crate::machine::Sentinel;

/// How long paused clients wait for the other Sentinels.
const WAIT: Ms = 500;

/// The pending disconnections of a former primary's clients.
#[derive(Debug)]
pub(crate) struct StaleClients {
    former: Addr,
    epoch: u64,
    promoted_at: Ms,
    /// The Sentinels that may still name the former primary.
    unaware: BTreeSet<InstanceId>,
    is_waiting: bool,
    is_due: bool,
}

impl Group {
    /// Whether the former primary's clients have yet to be disconnected for the first time.
    pub fn awaits_sentinels(&self) -> bool {
        self.stale_clients.as_ref().is_some_and(|it| it.is_waiting)
    }

    /// Whether a failover of this Sentinel may have paused the primary's clients.
    pub fn holds_writes_back(&self) -> bool {
        self.failover.holds_writes_back() || self.failover.plan.told && self.awaits_sentinels()
    }
}

impl Sentinel {
    /// A replica has been promoted in place of the group's primary.
    pub(crate) fn await_sentinels(&mut self, id: GroupId) {
        let (former, promoted_at) = (self.primary_of(id).addr.clone(), self.now);
        let group = self.group_mut(id);
        let (epoch, unaware) = (group.config_epoch, group.sentinels.values().copied().collect());
        group.stale_clients =
            Some(StaleClients { former, epoch, promoted_at, unaware, is_waiting: true, is_due: true });
    }

    /// This Sentinel is about to switch to a configuration that it has from another.
    pub(crate) fn note_late_switch(&mut self, id: GroupId) {
        let (former, now) = (self.primary_of(id).addr.clone(), self.now);
        let group = self.group_mut(id);
        let is_recent = group.failover.started_at.is_some_and(|voted_at| now - voted_at < group.failover_timeout / 2);
        if !(is_recent && group.leader.is_some() && group.leader_epoch == group.config_epoch) {
            let (epoch, unaware) = (group.config_epoch, BTreeSet::new());
            group.stale_clients =
                Some(StaleClients { former, epoch, promoted_at: now, unaware, is_waiting: false, is_due: true });
        }
    }

    /// Another Sentinel's hello has this configuration epoch.
    pub(crate) fn note_config_epoch(&mut self, id: GroupId, sentinel: InstanceId, epoch: u64) {
        if let Some(it) = &mut self.group_mut(id).stale_clients
            && epoch >= it.epoch
            && it.unaware.remove(&sentinel)
        {
            it.is_due = true;
            self.hurry();
        }
    }

    pub(crate) fn disconnect_stale_clients(&mut self, id: GroupId, out: &mut Outbox) {
        let group = self.group(id);
        let Some(it) = &group.stale_clients else { return };
        let age = self.now - it.promoted_at;
        if it.epoch != group.config_epoch || age > group.failover_timeout.max(2 * WAIT) {
            return self.group_mut(id).stale_clients = None;
        }
        let is_up = |other: &InstanceId| self.instances.get(other).is_some_and(|other| !other.s_down);
        if !it.is_due || it.is_waiting && age < WAIT && it.unaware.iter().any(is_up) {
            return;
        }
        let servers = group.replicas.values().chain([&group.primary]);
        let former = servers.map(|id| self.instance(*id)).find(|server| server.addr.same(&it.former));
        // The first order follows the REPLICAOF on the same connection.
        let former = former.filter(|server| it.is_waiting || server.role_reported == Role::Replica).map(|it| it.id);
        let successor = (it.is_waiting && group.failover.plan.told).then(|| self.current_primary(id).clone());
        let is_sent = former.is_some_and(|former| self.send_disconnect(former, successor.as_ref(), out));
        if let Some(it) = &mut self.group_mut(id).stale_clients {
            (it.is_waiting, it.is_due) = (false, !is_sent);
        }
    }
}
