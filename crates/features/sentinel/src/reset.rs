//! Instances come and go: monitoring begins and ends, a group is reset, a group's primary moves to another address.

use newtypes::LogLevel;

use crate::address::{Addr, AddrError};
use crate::event::Outbox;
use crate::failover::Failover;
use crate::instance::{Credentials, Group, GroupId, Identity, Instance, InstanceId, Kind, Ms, Role};
use crate::machine::Sentinel;
use crate::succession::{Succession, Verdict};
use crate::witness::Part;
use std::collections::BTreeMap;

/// How many replicas a group may have.
const MOST_REPLICAS: usize = 1024;

/// Why an instance cannot be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CreateError {
    Duplicate,
    Addr(AddrError),
}

impl Sentinel {
    /// Begins to monitor.
    pub(crate) fn add_group(
        &mut self,
        name: &[u8],
        host: &[u8],
        port: i64,
        quorum: u32,
    ) -> Result<GroupId, CreateError> {
        let addr = self.names.addr(host, port).map_err(CreateError::Addr)?;
        if self.by_name.contains_key(name) {
            return Err(CreateError::Duplicate);
        }
        let id = GroupId(self.fresh_id());
        let primary = self.add_instance(id, Kind::Primary, name.to_vec(), addr);
        let group = Group {
            id,
            name: name.to_vec(),
            primary,
            replicas: BTreeMap::new(),
            sentinels: BTreeMap::new(),
            quorum,
            down_after: self.periods.default_down_after,
            failover_timeout: self.periods.default_failover_timeout,
            parallel_syncs: 1,
            reboot_down_after: 0,
            auth: Credentials::default(),
            renamed: BTreeMap::new(),
            notification_script: None,
            reconfig_script: None,
            config_epoch: 0,
            leader: None,
            leader_epoch: 0,
            first_epoch: self.current_epoch,
            vote_generation: 0,
            vouched_until: None,
            restarted: Vec::new(),
            trusted: Vec::new(),
            failover: Failover::default(),
            stale_clients: None,
            dead_agreed: false,
            chain: Vec::new(),
            written: None,
            succession: Succession::default(),
        };
        self.groups.insert(id, group);
        self.by_name.insert(name.to_vec(), id);
        Ok(id)
    }

    /// Ends to monitor.
    pub(crate) fn remove_group(&mut self, id: GroupId, out: &mut Outbox) {
        self.remove_others(id, true, out);
        let primary = self.group(id).primary;
        self.release_link(primary, out);
        self.instances.remove(&primary);
        if let Some(group) = self.groups.remove(&id) {
            self.by_name.remove(&group.name);
        }
    }

    /// A replica of the group; `None` when it is there already, or there are too many.
    pub(crate) fn add_replica(&mut self, group: GroupId, addr: Addr) -> Option<InstanceId> {
        let name = self.names.joined(&addr);
        let replicas = &self.group(group).replicas;
        if replicas.contains_key(&name) || replicas.len() >= MOST_REPLICAS {
            return None;
        }
        let id = self.add_instance(group, Kind::Replica, name.clone(), addr);
        self.group_mut(group).replicas.insert(name, id);
        Some(id)
    }

    /// Another Sentinel of the group; `None` when it is there already.
    pub(crate) fn add_sentinel(
        &mut self,
        group: GroupId,
        runid: &[u8],
        addr: Addr,
        out: &mut Outbox,
    ) -> Option<InstanceId> {
        if self.group(group).sentinels.contains_key(runid) {
            return None;
        }
        let id = self.add_instance(group, Kind::Sentinel, runid.to_vec(), addr);
        self.instance_mut(id).runid = Some(runid.to_vec());
        self.group_mut(group).sentinels.insert(runid.to_vec(), id);
        if let Some(same) = self.same_sentinel_elsewhere(id) {
            self.share_link(id, same, out);
        }
        Some(id)
    }

    fn add_instance(&mut self, group: GroupId, kind: Kind, name: Vec<u8>, addr: Addr) -> InstanceId {
        let id = InstanceId(self.fresh_id());
        let link = self.new_link(kind);
        self.instances.insert(id, Instance::new(id, group, kind, name, addr, link, self.now));
        id
    }

    /// A replica or Sentinel goes.
    pub(crate) fn remove_instance(&mut self, id: InstanceId, out: &mut Outbox) {
        self.release_link(id, out);
        let Some(instance) = self.instances.remove(&id) else { return };
        let is_trusted = instance.is_sentinel() && self.member.is_none();
        let group = self.group_mut(instance.group);
        if is_trusted {
            group.trust(&instance.name);
        }
        match instance.kind {
            Kind::Replica => group.replicas.remove(&instance.name),
            Kind::Sentinel => group.sentinels.remove(&instance.name),
            Kind::Primary => None,
        };
    }

    fn remove_others(&mut self, id: GroupId, sentinels: bool, out: &mut Outbox) {
        let group = self.group_mut(id);
        let mut gone: Vec<InstanceId> = group.replicas.values().copied().collect();
        if sentinels {
            gone.extend(group.sentinels.values());
        }
        for id in gone {
            self.remove_instance(id, out);
        }
    }

    /// Forgets replicas, Sentinels if told to, and everything that has been seen of the primary.
    pub(crate) fn reset_group(&mut self, id: GroupId, sentinels: bool, out: &mut Outbox) {
        self.group_mut(id).failover.clear();
        self.group_mut(id).leader = None;
        self.group_mut(id).dead_agreed = false;
        self.group_mut(id).succession = Succession::default();
        self.remove_others(id, sentinels, out);
        // What the others have said is about the primary of before.
        for other in self.group(id).sentinels.values().copied().collect::<Vec<_>>() {
            self.instance_mut(other).says_down = false;
        }
        let primary = self.group(id).primary;
        self.release_link(primary, out);
        let link = self.new_link(Kind::Primary);
        let now = self.now;
        let old = self.instance(primary);
        let (name, addr, priority) = (old.name.clone(), old.addr.clone(), old.priority);
        let mut fresh = Instance::new(primary, id, Kind::Primary, name, addr, link, now);
        fresh.role_reported = Role::Primary;
        fresh.priority = priority;
        self.instances.insert(primary, fresh);
    }

    /// The group's primary is at `addr` from now on. The former one stays as a replica, so that it is put right when it
    /// comes back.
    pub(crate) fn switch_address(&mut self, id: GroupId, addr: Addr, out: &mut Outbox) {
        let group = self.group(id);
        let servers = group.replicas.values().chain([&group.primary]).map(|id| self.instance(*id));
        let (promoted, replicas): (Vec<_>, Vec<_>) =
            servers.map(|server| (server.addr.clone(), server.identity.clone())).partition(|(at, _)| at.same(&addr));
        let identity = promoted.into_iter().next().map_or_default(|(_, identity)| identity);
        let replaced =
            (group.succession.verdict == Verdict::Stale).then(|| (self.primary_of(id).addr.clone(), self.now));
        self.reset_group(id, false, out);
        self.group_mut(id).vouched_until = None;
        self.group_mut(id).succession = Succession::of(identity.member.clone().map(|(runid, _)| runid));
        self.group_mut(id).succession.replaced = replaced;
        let primary = self.instance_mut(self.group(id).primary);
        (primary.addr, primary.identity) = (addr, Identity { was_replica: false, ..identity });
        for (addr, identity) in replicas {
            if let Some(replica) = self.add_replica(id, addr) {
                self.instance_mut(replica).identity = identity;
                self.notify(LogLevel::Notice, "+slave", replica, "", out);
            }
        }
        self.saving.dirty = true;
    }

    /// `RESET`: how many groups matched.
    pub(crate) fn reset_matching(&mut self, pattern: &[u8], out: &mut Outbox) -> i64 {
        let mut count = 0;
        for id in self.group_ids() {
            if structures::glob::matches(pattern, &self.group(id).name) {
                // The epoch already names the promoted replica, so no hello would correct the old address.
                if self.group(id).failover.is_promoted() {
                    let promoted = self.current_primary(id).clone();
                    self.announce_switch(id, &promoted, out);
                    self.switch_address(id, promoted, out);
                }
                let successors = self.unannounced_successors(id);
                self.reset_group(id, true, out);
                self.group_mut(id).chain.clear();
                let primary = self.group(id).primary;
                self.notify(LogLevel::Warning, "+reset-master", primary, "", out);
                for (addr, part) in successors {
                    if let Some(replica) = self.add_replica(id, addr) {
                        self.note_part(replica, part);
                        self.notify(LogLevel::Notice, "+slave", replica, "", out);
                    }
                }
                count += 1;
            }
        }
        count
    }

    /// Running replicas that have taken over under the durability roster, or are about to, as after an aborted failover. `RESET`
    /// keeps them: the primary does not list them, and one of them may be the only complete copy.
    fn unannounced_successors(&self, id: GroupId) -> Vec<(Addr, Part)> {
        let replicas = self.group(id).replicas.values().map(|id| self.instance(*id));
        replicas
            .filter(|it| it.calls.part.leads() && self.is_identified(it.id) && !it.s_down && !it.foreign)
            .map(|it| (it.addr.clone(), it.calls.part.clone()))
            .collect()
    }

    /// A new `down-after` shortens a wait that is under way, which is measured against it; nothing has to be told.
    pub(crate) fn set_down_after(&mut self, id: GroupId, span: Ms) {
        self.group_mut(id).down_after = span;
    }
}
