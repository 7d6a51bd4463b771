//! Foreign servers: what happens when an address of one group is given to a server of another.
//!
//! ```text
//!   known-replica "a" 10.0.0.3          10.0.0.3 is now a replica of group "b":
//!                                         its history is none that a primary of "a" ever had,
//!                                         and "b" claims it
//!                                       ──► foreign to "a": not added, not obeyed, not promoted, not told anything
//! ```
//!
//! The original sees a replica of "a" that follows the wrong primary, and puts it right: it takes the server out of "b",
//! and its data are replaced by those of "a".
//!
//! A server is foreign to a group when its replication IDs are none of the group's chain (those that the group's primaries have
//! shown), and one of these holds:
//!
//! 1. Another monitored name has it, with that history in its own chain.
//! 2. Within the last minute, a hello heard on it spoke for another name, or an unknown Sentinel named an unknown primary.
//! 3. It is not known as a member, by its run ID or by the Sentinels that it lists, and it
//!    - was already running while a member had the address, or
//!    - is watched only by other Sentinels, or
//!    - replicates a server outside the group, or
//!    - is a primary that loaded other data, that has received keys at a replica's address, or whose replicas are all unknown.
//!
//! A Sentinel that has just started knows no chain. It goes by the Sentinels that a server lists.
//!
//! An unknown history alone is innocent: a member that restarted empty has one until it has synced. Such a server receives orders
//! but no hellos, which would introduce this Sentinel to another deployment if it turns out to be foreign. A new, empty server at a
//! member's address cannot be told from that member. The primary's address is judged in [`crate::succession`].
//!
//! A rebuilt host is watched only by its own, new Sentinel. It is ours if both have known addresses, and the server has started empty.

use newtypes::LogLevel;
use roster::weaken::{Rule, is_weak};

use crate::address::Addr;
use crate::dataset::Origin;
use crate::event::Outbox;
use crate::instance::{Group, GroupId, Instance, InstanceId, Ms, Role};
use crate::machine::Sentinel;
use crate::text::text;

/// How long a claim by a hello holds.
const CLAIM: Ms = 60_000;

/// How many restarted processes a group remembers.
const MOST_RESTARTED: usize = 16;

impl Sentinel {
    /// Whether a replica is foreign now; logged when that changes.
    pub(crate) fn check_foreign(&mut self, id: InstanceId, out: &mut Outbox) -> bool {
        let foreign = self.is_foreign(id);
        let instance = self.instance_mut(id);
        if instance.foreign != foreign {
            instance.foreign = foreign;
            let (name, what) = match foreign {
                true => ("+foreign", " #its replication history is another deployment's"),
                false => ("-foreign", ""),
            };
            self.notify(LogLevel::Warning, name, id, what, out);
        }
        foreign
    }

    fn is_foreign(&self, id: InstanceId) -> bool {
        let instance = self.instance(id);
        let group = self.group(instance.group);
        if !instance.is_replica() {
            return false;
        }
        if let Some(is_ours) = self.is_of_group(instance) {
            return !is_ours;
        }
        if !group.is_outside(&instance.data.history) {
            return group.chain.is_empty() && self.lists_only_others(instance) && !self.is_member(instance);
        }
        instance.claimed_at.is_some_and(|at| self.now - at < CLAIM)
            || self.claimed_by_another(group.id, &instance.addr, &instance.data.history).is_some()
            || self.is_stranger(id)
    }

    /// Whether a server shows that it is not a member that has restarted.
    pub(crate) fn is_stranger(&self, id: InstanceId) -> bool {
        let server = self.instance(id);
        if self.is_member(server) || self.lists_us(server) {
            return false;
        }
        let is_known = |(host, port): &(Vec<u8>, i64)| self.is_in_group(server.group, host, *port);
        let leads_others = !server.listed.is_empty() && !server.listed.iter().any(is_known);
        let was_written_by_others =
            server.identity.was_replica && server.data.origin == Origin::Empty && server.data.keys > 0;
        let has_own_data = server.data.origin == Origin::Loaded || was_written_by_others;
        server.identity.predates
            || self.lists_only_others(server)
            || self.follows_outsider(server)
            || server.role_reported == Role::Primary && (has_own_data || leads_others)
    }

    /// Whether a server has the group's history, or had it in this run.
    pub(crate) fn is_member(&self, server: &Instance) -> bool {
        self.group(server.group).place_in_chain(&server.data.history).is_some()
            || server.identity.member.as_ref().is_some_and(|(runid, _)| server.runid.as_ref() == Some(runid))
    }

    /// Whether a server remembers being watched by a Sentinel of this group.
    pub(crate) fn lists_us(&self, server: &Instance) -> bool {
        let Group { sentinels, trusted, .. } = self.group(server.group);
        let mut ids = server.data.watchers.iter().map(|watcher| &watcher.id);
        ids.any(|id| *id == self.myid || sentinels.contains_key(id) || trusted.contains(id))
    }

    /// An unknown Sentinel at `sender` names `primary`. If the two are a rebuilt host, that Sentinel is trusted from now on.
    pub(crate) fn note_rebuilt_host(
        &mut self,
        id: GroupId,
        runid: &[u8],
        sender: &Addr,
        primary: &Addr,
        out: &mut Outbox,
    ) {
        let group = self.group(id);
        let is_new = !group.sentinels.contains_key(runid) && !group.trusted.iter().any(|known| known == runid);
        let is_known_address = group.sentinels.values().any(|id| self.instance(*id).addr.same(sender));
        let is_rebuilt = |server: &&Instance| {
            server.addr.same(primary)
                && self.is_identified(server.id)
                && server.data.origin == Origin::Empty
                && !server.identity.predates
                && server.listed.iter().all(|(host, port)| self.is_in_group(id, host, *port))
        };
        let server = group.replicas.values().chain([&group.primary]).map(|id| self.instance(*id)).find(is_rebuilt);
        let is_ours = is_new && is_known_address && self.member.is_none() && !is_weak(Rule::Rebuilt);
        if let Some(server) = server.map(|it| it.id).filter(|_| is_ours) {
            self.group_mut(id).trust(runid);
            self.send_info(server, out);
        }
    }

    /// Whether a list of replicas in an INFO has this server.
    pub(crate) fn is_among(&self, server: &Instance, list: &[(Vec<u8>, i64)]) -> bool {
        list.iter().any(|(host, port)| i64::from(server.addr.port) == *port && self.names.is_at(&server.addr, host))
    }

    /// Whether a replica takes the primary for its own, restarted, and refuses to sync. That makes it a member, although
    /// it may list only former Sentinels.
    fn is_listed_refuser(&self, server: &Instance) -> bool {
        let primary = self.primary_of(server.group);
        server.refuses_since.is_some() && primary.data.state.is_some() && self.is_among(server, &primary.listed)
    }

    /// Whether the primary holds its writes for this replica.
    pub(crate) fn is_claimant(&self, server: &Instance) -> bool {
        self.is_among(server, &self.primary_of(server.group).claimants)
    }

    /// Whether a server is watched by Sentinels, but by none of this group. A Sentinel that knows no others cannot say.
    pub(crate) fn lists_only_others(&self, server: &Instance) -> bool {
        !server.data.watchers.is_empty() && !self.group(server.group).sentinels.is_empty() && !self.lists_us(server)
    }

    /// Whether a server has a working link to a primary outside the group.
    pub(crate) fn follows_outsider(&self, server: &Instance) -> bool {
        let host = server.primary_host.as_deref().unwrap_or_default();
        server.role_reported == Role::Replica
            && server.primary_link_up
            && !self.is_in_group(server.group, host, server.primary_port)
    }

    /// Whether an address, as another program spells it, is that of one of the group's servers.
    fn is_in_group(&self, id: GroupId, host: &[u8], port: i64) -> bool {
        let group = self.group(id);
        let mut servers = group.replicas.values().chain([&group.primary]).map(|id| &self.instance(*id).addr);
        servers.any(|addr| i64::from(addr.port) == port && self.names.is_at(addr, host))
    }

    /// Whether the last INFO came from the process that the current connection reaches.
    pub(crate) fn is_identified(&self, id: InstanceId) -> bool {
        let conn = self.instance(id).info_conn;
        conn.is_some() && conn == self.link(id).commands.conn()
    }

    /// Whether a server may be told to change its role.
    pub(crate) fn takes_orders(&self, id: InstanceId) -> bool {
        let server = self.instance(id);
        let is_other = match server.is_primary() {
            true => self.group_of(id).succession.verdict.is_lost() && self.is_stranger(id),
            false => server.foreign,
        };
        self.is_identified(id) && !is_other && self.is_at_its_name(server) && !self.is_left_alone(server)
    }

    /// Whether the hello channel of a server is this group's.
    pub(crate) fn is_our_channel(&self, id: InstanceId) -> bool {
        let (server, group) = (self.instance(id), self.group_of(id));
        let is_ours = match server.is_primary() {
            true => group.succession.verdict.serves(),
            false if group.chain.is_empty() => {
                !server.foreign && !self.follows_outsider(server) || self.lists_us(server)
            }
            false if group.place_in_chain(&server.data.history).is_some() => true,
            false => {
                !server.foreign && !self.follows_outsider(server) && (self.is_member(server) || self.lists_us(server))
            }
        };
        self.is_identified(id) && is_ours
    }

    /// Records which process is at a server's address.
    pub(crate) fn note_identity(&mut self, id: InstanceId) {
        let (now, server) = (self.now, self.instance(id));
        let (group, is_member) = (server.group, self.is_member(server) || self.is_listed_refuser(server));
        if server.identity.judged != server.runid {
            let predates = server.identity.member.as_ref().map(|(_, seen)| server.data.is_older_than(now - seen));
            let (runid, is_empty) = (server.runid.clone(), server.data.origin == Origin::Empty);
            let restarted = &mut self.group_mut(group).restarted;
            let is_known = runid.as_ref().is_some_and(|runid| restarted.contains(runid));
            if predates == Some(false) && is_empty && !is_known {
                restarted.truncate(MOST_RESTARTED - 1);
                restarted.splice(..0, runid.clone());
            }
            let identity = &mut self.instance_mut(id).identity;
            (identity.judged, identity.predates) = (runid, predates == Some(true) && !is_known);
        }
        let server = self.instance_mut(id);
        let is_replica = server.is_replica() && !server.promoted && server.role_reported == Role::Replica;
        let identity = &mut server.identity;
        if let Some(runid) = server.runid.clone().filter(|_| is_member) {
            (identity.member, identity.predates, identity.was_replica) = (Some((runid, now)), false, is_replica);
        }
    }

    /// Whether an address that this group is offered belongs to another group; logged if so.
    pub(crate) fn is_taken_by_another(&mut self, group: GroupId, addr: &Addr, out: &mut Outbox) -> bool {
        let servers = self.instances.values().filter(|i| i.group != group && !i.is_sentinel() && i.addr.same(addr));
        let histories: Vec<_> = servers.map(|server| server.data.history.clone()).collect();
        let owner = histories
            .iter()
            .filter(|history| self.group(group).is_outside(history))
            .find_map(|history| self.claimed_by_another(group, addr, history));
        let Some(owner) = owner.map(|owner| owner.name.clone()) else { return false };
        let what = text!(
            "Ignored for ",
            self.group(group).name,
            ": ",
            self.names.joined(addr),
            " belongs to ",
            owner,
            ", by its replication history"
        );
        self.log(LogLevel::Warning, what, out);
        true
    }

    /// Another group that has the address, and has had the history.
    fn claimed_by_another(&self, group: GroupId, addr: &Addr, history: &[Vec<u8>]) -> Option<&Group> {
        self.groups.values().find(|other| {
            other.id != group && other.place_in_chain(history).is_some() && self.knows_server(other.id, addr)
        })
    }
}
