//! Member mode: the Sentinel inside a member of a group. Its server gives it a [`Membership`] in place of a
//! configuration file, and reads its [`Status`].
//!
//! | | In this mode |
//! |---|---|
//! | The primary | Before the first roster, the one that the server names. Later, whichever listed server leads the roster |
//! | Failovers and orders | None before the first roster |
//! | Identity | A server with this group's name belongs to it unless it has another roster. Histories are not compared |
//! | A primary with keys outside the roster | Gets no orders: its own state machine decides whether it may lose them |
//! | A listed server without a roster | Gets no orders unless it answers as a member: it may be another group's |
//! | Unlisted servers and Sentinels | Are forgotten when they are down, and a server also once it is promoted |
//! | Its own server is unlisted | It asks for a failover if that server leads, and gives up its seat when it retires |
//! | Timers | Shorter, because the roster makes a needless failover harmless |

use config::{Endpoint, GroupList, SENTINEL_PORT_OFFSET};
use newtypes::LogLevel;
use roster::{Record, Roster};

use crate::address::Addr;
use crate::event::{Now, Outbox};
use crate::failover::Mode;
use crate::info::fields;
use crate::instance::{GroupId, Instance, InstanceId, Ms, Role};
use crate::machine::Sentinel;
use crate::text::text;

const TILT_MS: Ms = 3_000;
const FAILOVER_TIMEOUT_MS: Ms = 10_000;
/// How long a vote or a failed attempt delays the next one.
pub(crate) const RETRY_MS: Ms = 5_000;
/// With an election, this is about as long as the crashed primary's lease.
const DEAD_GRACE_MS: Ms = 400;
/// How often the instances are compared with the list.
const REVIEW_MS: Ms = 250;
/// How long a server leads before it is adopted. The hello of the Sentinel that has promoted it usually comes first.
const ADOPT_MS: Ms = 1_000;

/// The primary that a Sentinel names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct View {
    pub primary: Endpoint,
    /// The configuration epoch.
    pub epoch: u64,
}

/// What a member's Sentinel is to monitor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Membership {
    pub list: GroupList,
    /// The address of its own server. The list omits it while that is leaving.
    pub address: Endpoint,
    pub down_after_ms: u32,
    /// `member-password`.
    pub password: Option<Vec<u8>>,
    /// That of its server's logins.
    pub context: challenge::Context,
    /// Counts only until this Sentinel has a view and knows a roster.
    pub view: Option<View>,
    /// The members that have answered as such, each with the ID of its Sentinel.
    pub members: Vec<(Endpoint, Option<String>)>,
    /// The listed members no longer need it as a witness.
    pub is_retiring: bool,
}

/// What it reports to its server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    pub id: String,
    pub view: Option<View>,
    /// It is connected to that primary, and would be its witness.
    pub is_watching: bool,
    /// The roster that it knows as a witness.
    pub roster: Option<Roster>,
    /// The members that report a running Sentinel, which does not answer this one.
    pub unreached: Vec<Endpoint>,
    /// The members that it could rely on in a failover now.
    pub ready: Vec<Endpoint>,
    /// The IDs of the other members' Sentinels. It stores them, so it also has those of members that are down.
    pub others: Vec<(Endpoint, String)>,
}

#[derive(Debug)]
pub(crate) struct Member {
    given: Membership,
    next_review: Ms,
}

/// A field of the server's last `INFO`.
pub(crate) fn field<'a>(server: &'a Instance, wanted: &[u8]) -> Option<&'a [u8]> {
    fields(server.info.as_deref()?).find(|(name, _)| *name == wanted).map(|(_, value)| value)
}

impl Sentinel {
    /// Enters member mode, or follows a change in it.
    pub fn set_membership(&mut self, now: Now, given: &Membership, out: &mut Outbox) {
        if self.member.as_ref().is_some_and(|member| member.given == *given) {
            return;
        }
        let begun = out.len();
        self.set_time(now);
        self.member = Some(Member { given: given.clone(), next_review: self.now });
        (self.names.resolve, self.names.announce) = (true, true);
        (self.periods.tilt, self.dead_grace) = (TILT_MS, Some(DEAD_GRACE_MS));
        self.announce_ip = Some(given.address.host.clone());
        self.announce_port = given.address.port.saturating_add(SENTINEL_PORT_OFFSET);
        self.own.member_password.clone_from(&given.password);
        self.own.context.clone_from(&given.context);
        if let Some(view) = &given.view {
            self.take_view(&given.list, view, out);
        }
        if let Some(id) = self.member_group() {
            let group = self.group_mut(id);
            (group.quorum, group.down_after) = (given.list.majority() as u32, given.down_after_ms.into());
            // The new primary commits nothing until its replicas follow it.
            (group.failover_timeout, group.parallel_syncs) = (FAILOVER_TIMEOUT_MS, i64::from(u16::MAX));
        }
        self.hurry();
        self.save_if_dirty(begun, out);
    }

    /// `None` outside member mode.
    pub fn member_status(&self) -> Option<Status> {
        let given = &self.member.as_ref()?.given;
        let view = |id| {
            let (addr, epoch) = (self.current_primary(id), self.group(id).config_epoch);
            View { primary: Endpoint { host: addr.host.clone(), port: addr.port }, epoch }
        };
        let is_watching = |id| {
            let primary = self.group(id).primary;
            self.is_our_channel(primary) && !self.link(primary).disconnected()
        };
        Some(Status {
            id: String::from_utf8_lossy(&self.myid).into_owned(),
            view: self.member_group().map(view),
            is_watching: self.member_group().is_some_and(is_watching),
            roster: self.record_of(given.list.name.as_bytes()).and_then(Record::roster).cloned(),
            unreached: self.unreached(),
            others: self.member_group().map_or_default(|id| self.other_sentinels(id)),
            ready: self.member_group().map_or_default(|id| self.ready_members(id, given)),
        })
    }

    fn other_sentinels(&self, id: GroupId) -> Vec<(Endpoint, String)> {
        let others = self.group(id).sentinels.values().map(|other| self.instance(*other));
        others
            .filter_map(|it| Some((self.listed(it)?.clone(), String::from_utf8_lossy(&it.name).into_owned())))
            .collect()
    }

    fn unreached(&self) -> Vec<Endpoint> {
        let Some((member, id)) = self.member.as_ref().zip(self.member_group()) else { return Vec::new() };
        let others = &self.group(id).sentinels;
        let is_down = |runid: &str| others.get(runid.as_bytes()).is_some_and(|other| self.instance(*other).s_down);
        let down = member.given.members.iter().filter(|(_, runid)| runid.as_deref().is_some_and(is_down));
        down.map(|(address, _)| address.clone()).collect()
    }

    fn member_group(&self) -> Option<GroupId> {
        self.group_named(self.member.as_ref()?.given.list.name.as_bytes())
    }

    fn take_view(&mut self, list: &GroupList, view: &View, out: &mut Outbox) {
        let Ok(addr) = self.names.addr(&view.primary.host, view.primary.port.into()) else { return };
        let id = match self.member_group() {
            None => {
                let quorum = list.majority() as u32;
                let Ok(id) = self.add_group(list.name.as_bytes(), &addr.host, addr.port.into(), quorum) else { return };
                self.notify(LogLevel::Warning, "+monitor", self.group(id).primary, text!(" quorum ", quorum), out);
                id
            }
            Some(id) if self.awaits_roster(id) && !self.primary_of(id).addr.same(&addr) => {
                self.announce_switch(id, &addr, out);
                self.switch_address(id, addr, out);
                id
            }
            Some(_) => return,
        };
        let group = self.group_mut(id);
        group.config_epoch = group.config_epoch.max(view.epoch);
        self.current_epoch = self.current_epoch.max(view.epoch);
        self.saving.dirty = true;
    }

    /// Whether this is a member's Sentinel, and its group has no roster.
    pub(crate) fn awaits_roster(&self, id: GroupId) -> bool {
        self.member.is_some() && !self.knows_active_roster(id) && !self.is_durable(id)
    }

    /// In member mode, whether a server that has the group's name belongs to it.
    pub(crate) fn is_of_group(&self, server: &Instance) -> Option<bool> {
        let name = self.member.as_ref()?.given.list.name.as_bytes();
        field(server, b"group_name").filter(|theirs| *theirs == name)?;
        let own = self.record_of(name).and_then(Record::roster).map(|roster| roster.group.to_string());
        let theirs = field(server, b"durability_group").filter(|theirs| *theirs != b"none");
        Some(own.zip(theirs).is_none_or(|(own, theirs)| own.as_bytes() == theirs))
    }

    /// Whether a member's Sentinel must not change this server's role.
    pub(crate) fn is_left_alone(&self, server: &Instance) -> bool {
        let Some(Member { given, .. }) = &self.member else { return false };
        let has_answered = |address: &Endpoint| given.members.iter().any(|(member, _)| member.is(address));
        if !server.calls.part.has_roster && self.listed(server).is_some_and(|address| !has_answered(address)) {
            return true;
        }
        let is_outside = server.role_reported == Role::Primary && !server.calls.part.is_member;
        // During a move from Sentinel, a former primary that is no member yet still depends on its Sentinels.
        let decides = || self.is_of_group(server).is_some() || !server.calls.part.has_roster;
        is_outside && (self.listed(server).is_none() || server.data.keys > 0 && decides())
    }

    /// Whether a Sentinel runs in the process of the primary. `None` stands for this one.
    pub(crate) fn is_beside_primary(&self, id: GroupId, other: Option<&Instance>) -> bool {
        let Some(member) = &self.member else { return false };
        let address = other.map_or(Some(&member.given.address), |other| self.listed(other));
        address.is_some() && address == self.listed(self.primary_of(id))
    }

    pub(crate) fn is_retiring(&self) -> bool {
        self.member.as_ref().is_some_and(|member| member.given.is_retiring)
    }

    /// Whether this is a member's Sentinel, and its list omits that server.
    pub(crate) fn is_unlisted(&self, server: &Instance) -> bool {
        self.member.as_ref().is_some_and(|it| self.listed(server).is_none_or(|address| !it.given.list.has(address)))
    }

    /// Starts a failover if its own server leads although it is leaving. True if it did.
    pub(crate) fn replace_leaving_primary(&mut self, id: GroupId, out: &mut Outbox) -> bool {
        let (failover, primary) = (&self.group(id).failover, self.primary_of(id));
        let is_due = self.is_unlisted(primary)
            && self.is_beside_primary(id, None)
            && field(primary, b"durability_state") == Some(b"leading")
            && !failover.in_progress()
            && failover.started_at.is_none_or(|at| self.now - at > RETRY_MS)
            && failover.not_before.is_none_or(|at| self.now >= at)
            && self.candidate(id, false).is_some();
        if is_due {
            self.log(LogLevel::Notice, text!(self.described(primary.id), " is leaving the group, and hands over"), out);
            self.start_failover(id, Mode::Coordinated, out);
        }
        is_due
    }

    /// The member that a server is, or that a Sentinel belongs to. Its own counts even if it is leaving.
    pub(crate) fn listed(&self, instance: &Instance) -> Option<&Endpoint> {
        let offset = if instance.is_sentinel() { SENTINEL_PORT_OFFSET } else { 0 };
        let port = instance.addr.port.checked_sub(offset)?;
        let given = &self.member.as_ref()?.given;
        let mut members = given.list.members.iter().chain([&given.address]);
        members.find(|member| member.port == port && self.names.is_at(&instance.addr, &member.host))
    }

    /// Brings the instances of the group in line with the list and the roster.
    pub(crate) fn review_member(&mut self, id: GroupId, out: &mut Outbox) {
        let now = self.now;
        let Some(member) = self.member.as_mut().filter(|member| now >= member.next_review) else { return };
        member.next_review = now + REVIEW_MS;
        let members = member.given.members.clone();
        let servers = Vec::from_iter(members.iter().map(|(member, _)| (member.host.clone(), i64::from(member.port))));
        self.note_replicas(self.group(id).primary, &servers, out);
        for (member, runid) in members {
            let addr = self.names.addr(&member.host, i64::from(member.port) + i64::from(SENTINEL_PORT_OFFSET));
            if let (Some(runid), Ok(addr)) = (runid.filter(|runid| runid.as_bytes() != self.myid), addr) {
                self.meet(id, runid.as_bytes(), addr, out);
            }
        }
        if self.group(id).failover.in_progress() || self.tilt.since.is_some() {
            return;
        }
        self.refresh_unready(id, out);
        for instance in self.instances.keys().copied().collect::<Vec<_>>() {
            self.review_instance(instance, out);
        }
        if let Some(leader) = self.unannounced_leader(id) {
            self.note_late_switch(id);
            self.announce_switch(id, &leader, out);
            self.switch_address(id, leader, out);
        }
    }

    fn review_instance(&mut self, id: InstanceId, out: &mut Outbox) {
        let instance = self.instance(id);
        let listed = self.listed(instance).map(|member| member.host.clone());
        let is_promoted = instance.info_refresh.is_some() && self.is_left_alone(instance);
        let is_successor = |other: &Instance| other.is_sentinel() && !other.s_down && other.addr.same(&instance.addr);
        let is_gone = match listed {
            _ if instance.is_primary() => false,
            None => instance.s_down || is_promoted,
            Some(_) => instance.s_down && self.instances.values().any(is_successor),
        };
        if is_gone {
            let event = if instance.is_sentinel() { "-sentinel" } else { "-slave" };
            self.notify(LogLevel::Notice, event, id, "", out);
            self.remove_instance(id, out);
            self.saving.dirty = true;
        } else if let Some(host) = listed.filter(|host| *host != instance.addr.host) {
            // Clients need the name that is in the certificates.
            self.instance_mut(id).addr.host = host;
            self.saving.dirty = true;
        }
    }

    /// Whether to monitor the primary that another Sentinel names in the same epoch. That happens if a leader fails
    /// before all have adopted it, and no quorum would find either down. Any common choice allows a failover.
    pub(crate) fn yields_to(&self, id: GroupId, theirs: &Addr) -> bool {
        let own = self.primary_of(id);
        let is_stuck = own.s_down && !self.group(id).failover.in_progress() && !self.awaits_roster(id);
        let is_higher = !own.addr.same(theirs) && (&theirs.host, theirs.port) > (&own.addr.host, own.addr.port);
        self.member.is_some() && is_stuck && is_higher
    }

    /// A server that leads the newest roster without an election, as after `DURABILITY FORCE` or `FAILOVER`.
    fn unannounced_leader(&self, id: GroupId) -> Option<Addr> {
        let (group, primary) = (self.group(id), self.primary_of(id));
        if primary.role_reported == Role::Primary && primary.calls.part.leads() && !primary.s_down {
            return None;
        }
        let newest = self.record_of(&group.name)?.roster()?.primary.to_string();
        let leads = |server: &&Instance| {
            field(server, b"durability_state") == Some(b"leading")
                && field(server, b"durability_copy") == Some(newest.as_bytes())
                && self.now - server.role_reported_since > ADOPT_MS
                && self.is_identified(server.id)
        };
        self.reachable(id).find(leads).map(|server| server.addr.clone())
    }
}
