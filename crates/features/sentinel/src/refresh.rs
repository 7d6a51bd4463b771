//! What follows from an INFO: new replicas, changed roles, servers that have to be put right.
//!
//! ```text
//!   primary's INFO   new replicas ──► watched too        new run id ──► +reboot      role:slave ──► down, in time
//!   replica's INFO   role:master, and we promote it ──► the failover goes on
//!                    role:master, else              ──► after 8 s it is told to be a replica     +convert-to-slave
//!                    another primary                ──► after failover-timeout it is told ours   +fix-slave-config
//!                    refuses a verified primary     ──► it is told ours again                    +fix-slave-config
//!                    follows the new primary        ──► +slave-reconf-inprog, then -done
//! ```
//!
//! Nothing is put right while TILT lasts, while our own picture of the primary is not sane, or on a server that is
//! [foreign](crate::foreign). The waits give a newer configuration the time to arrive by a hello.

use newtypes::LogLevel;

use crate::event::{Action, Outbox};
use crate::failover::State;
use crate::info::Report;
use crate::instance::{GroupId, Guard, HandOver, Instance, InstanceId, Ms, PendingOrder, Reconf, Role};
use crate::machine::Sentinel;
use crate::succession::Verdict;
use crate::text::text;

/// For how long the primary's answer confirms an order.
const CONFIRMATION: Ms = 3_000;

impl Sentinel {
    pub(crate) fn refresh(&mut self, id: InstanceId, info: &[u8], out: &mut Outbox) {
        let report = Report::parse(info);
        let now = self.now;
        self.instance_mut(id).info = Some(info.to_vec());
        let (group, known) = (self.instance(id).group, self.instance(id));
        let is_new = known.runid != report.data.runid || known.data.loading;
        self.note_runid(id, &report, out);
        self.note_fields(id, &report);
        self.note_part(id, crate::witness::Part::parse(info));
        self.instance_mut(id).info_refresh = Some(now);
        self.instance_mut(id).info_conn = self.link(id).commands.conn();
        self.note_role(id, report.role, out);
        self.note_identity(id);
        if self.instance(id).is_primary() {
            self.note_primary(group, is_new, out);
        }
        let verdict = self.group(group).succession.verdict;
        if self.instance(id).is_primary() {
            if verdict.serves() && report.role == Role::Primary {
                self.group_mut(group).extend_chain(&report.data.history);
                self.group_mut(group).note_written(&report.data.history, report.data.end);
                self.note_identity(id);
            }
            if verdict.serves() || verdict != Verdict::Stranger && !report.data.loading && !report.data.has_roster {
                self.note_replicas(id, &report.replicas, out);
                // Once this Sentinel has met another, the primary would otherwise look foreign for listing their predecessors.
                if self.group(group).sentinels.is_empty() && self.member.is_none() {
                    report.data.watchers.iter().for_each(|watcher| self.group_mut(group).trust(&watcher.id));
                }
            }
        } else if verdict.serves() {
            self.note_followed_history(id, &report);
            // A failover may have replaced this server before its INFO showed all that refused it.
            if self.is_our_channel(id) {
                let named = if self.has_late_replicas(id) { &report.replicas } else { &report.refusers };
                self.note_replicas(self.group(group).primary, named, out);
            }
        }
        let foreign = self.check_foreign(id, out);
        self.judge_primary(group, out);
        self.note_persistence(id);
        self.hurry_failover(id);
        self.call_server(id, out);
        if self.tilt.since.is_some() || foreign {
            return;
        }
        self.end_forgotten_pause(id, out);
        if self.instance(id).is_primary() {
            self.resume_orders(group, out);
            self.answer_returned(id, report.role, out);
            return self.note_hand_over(id, out);
        }
        match report.role {
            Role::Primary => self.replica_is_primary(id, out),
            Role::Replica => self.replica_is_replica(id, out),
            Role::Unknown => {}
        }
    }

    /// A primary that has come back, and takes no writes before it knows whether it still is one, is told.
    fn answer_returned(&mut self, id: InstanceId, role: Role, out: &mut Outbox) {
        let instance = self.instance(id);
        if !instance.data.holds_writes || role != Role::Primary {
            return;
        }
        let is_stale = instance.guard == Guard::Stale;
        let failover = &self.group_of(id).failover;
        match failover.promoted.filter(|_| failover.is_promoted()) {
            Some(_) if instance.data.loading => {}
            Some(promoted) => {
                let target = self.instance(promoted).addr.clone();
                self.send_replicaof(id, Some(&target), out);
            }
            // A hello would wait for the pause of the hand-over, and block the command that ends it.
            None if failover.plan.told => {}
            None if is_stale => self.release_primary(id, out),
            None => self.say_hello(id, out),
        }
    }

    fn note_runid(&mut self, id: InstanceId, report: &Report, out: &mut Outbox) {
        let Some(runid) = &report.data.runid else { return };
        let instance = self.instance(id);
        let rebooted = instance.runid.as_ref().is_some_and(|known| known != runid);
        if rebooted {
            self.instance_mut(id).guard_since = self.now;
            self.instance_mut(id).claimed_at = None;
            self.notify(LogLevel::Notice, "+reboot", id, "", out);
            if self.instance(id).is_primary() && self.group_of(id).reboot_down_after != 0 {
                self.instance_mut(id).rebooted_since = Some(self.now);
            }
        }
        let instance = self.instance_mut(id);
        if instance.runid.replace(runid.clone()).as_ref() != Some(runid) {
            (instance.looked_up, instance.is_name_confirmed) = (None, false);
        }
    }

    fn note_fields(&mut self, id: InstanceId, report: &Report) {
        let now = self.now;
        let instance = self.instance_mut(id);
        instance.primary_link_down_ms = report.primary_link_down_ms;
        let before = std::mem::replace(&mut instance.data, report.data.clone());
        instance.before_load = instance.before_load.take().or(Some(before)).filter(|_| report.data.loading);
        (instance.listed, instance.claimants) = (report.replicas.clone(), report.claimants.clone());
        instance.refuses_since = report.refuses.then(|| instance.refuses_since.unwrap_or(now));
        instance.stopping_since = report.is_stopping.then(|| instance.stopping_since.unwrap_or(now));
        let host = report.primary_host.as_ref().or(instance.primary_host.as_ref());
        let port = report.primary_port.unwrap_or(instance.primary_port);
        if instance.primary_host.as_ref() != host || instance.primary_port != port {
            instance.primary_host = host.cloned();
            instance.primary_port = port;
            instance.conf_changed_at = now;
        }
        instance.primary_link_up = report.primary_link_up.unwrap_or(instance.primary_link_up);
        instance.priority = report.priority.unwrap_or(instance.priority);
        instance.offset = report.offset.unwrap_or(instance.offset);
        instance.announced = report.announced.unwrap_or(instance.announced);
        if std::mem::replace(&mut instance.guard, report.guard) != report.guard {
            instance.guard_since = now;
        }
        if let Some(running) = report.hands_over {
            let state = if running { HandOver::Running } else { HandOver::Idle };
            if instance.hand_over != state {
                instance.hand_over = state;
                instance.hand_over_since = now;
            }
        }
    }

    /// Whose link to the primary stands has the primary's history, which is the group's. So a history is known that began
    /// after the primary's last INFO.
    fn note_followed_history(&mut self, id: InstanceId, report: &Report) {
        let instance = self.instance(id);
        let (group, primary) = (instance.group, self.primary_of(instance.group));
        let host = report.primary_host.as_deref().unwrap_or_default();
        let ours = report.primary_port == Some(i64::from(primary.addr.port)) && self.names.is_at(&primary.addr, host);
        let Some(newest) = report.data.history.first().filter(|_| report.primary_link_up == Some(true) && ours) else {
            return;
        };
        // The primary may have restarted unseen: a copy of it proves nothing while another replica holds other data.
        let disputes = |other: &Instance| {
            let is_ours = self.is_member(other) || self.group(group).chain.is_empty() && !other.foreign;
            let is_other = other.data.keys > 0 && other.data.history.first() != Some(newest) && is_ours;
            is_other || other.refuses_since.is_some() || other.info_refresh.is_none()
        };
        let is_disputed = self.group(group).replicas.values().any(|id| disputes(self.instance(*id)));
        if !is_disputed && self.group(group).place_in_chain(std::slice::from_ref(newest)).is_none() {
            self.group_mut(group).extend_chain(std::slice::from_ref(newest));
        }
    }

    /// Adds the replicas that the primary `id` names, by host and port.
    pub(crate) fn note_replicas(&mut self, id: InstanceId, named: &[(Vec<u8>, i64)], out: &mut Outbox) {
        let group = self.instance(id).group;
        // A replica without a port cannot be monitored.
        for (host, port) in named.iter().filter(|(_, port)| *port != 0) {
            let Ok(addr) = self.names.addr(host, *port) else { continue };
            if addr.ip.is_none() {
                // Its name in our tables depends on what it means; the next INFO brings it again.
                out.push(Action::Resolve { name: addr.host, port: addr.port });
                continue;
            }
            let name = self.names.joined(&addr);
            // One whose name means another address by now is still there under the old.
            let known = |id: &InstanceId| self.instance(*id).addr.same(&addr);
            let replicas = &self.group(group).replicas;
            // After an address swap a replica may announce the address at which we reach the primary.
            if known(&id)
                || replicas.contains_key(&name)
                || replicas.values().any(known)
                || self.is_taken_by_another(group, &addr, out)
            {
                continue;
            }
            if let Some(replica) = self.add_replica(group, addr) {
                self.notify(LogLevel::Notice, "+slave", replica, "", out);
                self.saving.dirty = true;
            }
        }
    }

    fn note_role(&mut self, id: InstanceId, role: Role, out: &mut Outbox) {
        let now = self.now;
        let instance = self.instance_mut(id);
        if instance.role_reported == role {
            return;
        }
        instance.role_reported = role;
        instance.role_reported_since = now;
        if role == Role::Replica {
            instance.conf_changed_at = now;
        }
        let expected = if instance.is_primary() { Role::Primary } else { Role::Replica };
        let name = if role == expected { "+role-change" } else { "-role-change" };
        let word = if role == Role::Primary { "master" } else { "slave" };
        self.notify(LogLevel::Verbose, name, id, text!(" new reported role is ", word), out);
    }

    /// Whether the primary can be told about: it is one, says so, is up, and its INFO is fresh.
    fn primary_looks_sane(&self, id: InstanceId) -> bool {
        let (group, primary) = (self.group_of(id), self.primary_of(self.instance(id).group));
        group.succession.verdict.serves()
            // An order would make it give up its data, although a failover may still come.
            && !(group.succession.is_open && self.successors_with_more(group.id).any(|(it, _)| it.id == id))
            && (self.member.is_none() || primary.calls.part.leads())
            && self.is_identified(primary.id)
            && primary.role_reported == Role::Primary
            && !primary.s_down
            && !primary.o_down
            && primary.info_refresh.is_some_and(|at| self.now - at < self.periods.info * 2)
    }

    /// Whether a replica that refuses a full sync is wrong: the primary has been verified since the refusal was seen.
    pub(crate) fn is_refusal_unfounded(&self, id: InstanceId) -> bool {
        let (replica, primary) = (self.instance(id), self.primary_of(self.instance(id).group));
        replica.refuses_since.is_some_and(|since| primary.info_refresh > Some(since))
            && self.follows(replica, primary)
            && !self.group_of(id).failover.in_progress()
            && self.primary_looks_sane(id)
    }

    fn replica_is_primary(&mut self, id: InstanceId, out: &mut Outbox) {
        let instance = self.instance(id);
        let group = self.group(instance.group);
        if instance.promoted && group.failover.state == State::WaitPromotion && !self.has_lost_chosen(group.id) {
            return self.promoted(id, out);
        }
        let wait = self.periods.publish * 4;
        let long_enough = self.now - instance.role_reported_since > wait && instance.no_down_for(wait, self.now);
        // One that has come back knows that it may have been replaced, and has clients who wait.
        let long_enough = long_enough || self.is_known_as_replaced(id);
        if !instance.promoted
            && long_enough
            && self.primary_looks_sane(id)
            && self.put_right(id, "+convert-to-slave", out)
        {
            // When it obeys, it may be promoted by somebody before we have asked for its role again.
            let now = self.now;
            self.instance_mut(id).role_reported_since = now;
        }
    }

    /// Whether a server that waits for its role need not wait for the usual time. It may as well be the new primary, and we the
    /// ones who were away: so we have voted for nobody since our configuration, and most Sentinels have told theirs since it waits.
    fn is_known_as_replaced(&self, id: InstanceId) -> bool {
        let (server, group) = (self.instance(id), self.group_of(id));
        let heard = group.sentinels.values().filter(|other| self.instance(**other).last_hello > server.guard_since);
        server.data.holds_writes
            && group.leader_epoch <= group.config_epoch
            && 2 * (1 + heard.count()) > 1 + group.sentinels.len()
    }

    /// A hello has come: servers that have waited for it are looked at again.
    pub(crate) fn ask_returned(&mut self, group: GroupId, out: &mut Outbox) {
        let replicas = self.group(group).replicas.values().copied();
        for id in replicas.filter(|id| self.is_known_as_replaced(*id)).collect::<Vec<_>>() {
            self.send_info(id, out);
        }
    }

    fn replica_is_replica(&mut self, id: InstanceId, out: &mut Outbox) {
        if self.instance(id).promoted {
            self.not_promoted_yet(id, out);
        }
        let instance = self.instance(id);
        let wait = self.group_of(id).failover_timeout;
        let primary = &self.primary_of(instance.group).addr;
        let host = instance.primary_host.as_deref().unwrap_or_default();
        let astray = instance.primary_port != i64::from(primary.port) || !self.names.is_at(primary, host);
        let stuck = instance.hand_over == HandOver::Running;
        let since = |at: Ms| self.now - at > wait;
        let due = stuck && since(instance.hand_over_since) || astray && since(instance.conf_changed_at);
        let due = due && instance.no_down_for(wait, self.now) || astray && !stuck && self.has_missed_takeover(instance);
        if due && self.primary_looks_sane(id) {
            self.put_right(id, "+fix-slave-config", out);
        } else if self.is_refusal_unfounded(id) && self.put_right(id, "+fix-slave-config", out) {
            self.instance_mut(id).refuses_since = None;
        }
        self.follow_reconf(id, out);
    }

    /// Points a server at the primary, which authorizes a full sync. The primary must have answered INFO since that was first
    /// wanted: a connection can outlive its process. False while that answer is awaited.
    fn put_right(&mut self, id: InstanceId, event: &str, out: &mut Outbox) -> bool {
        // It would refuse REPLICAOF, and the fallback would still disconnect its clients, at every attempt.
        if self.instance(id).data.loading {
            return false;
        }
        let (now, primary) = (self.now, self.group_of(id).primary);
        let Some(order) = self.instance(id).order.filter(|order| now - order.wanted_at < CONFIRMATION) else {
            self.instance_mut(id).order = Some(PendingOrder { wanted_at: now, is_confirmed: false });
            self.send_info(primary, out);
            return false;
        };
        let addr = self.instance(primary).addr.clone();
        let sent = order.is_confirmed && self.send_replicaof(id, Some(&addr), out);
        if sent {
            self.instance_mut(id).order = None;
            self.notify(LogLevel::Notice, event, id, "", out);
        }
        sent
    }

    /// The primary has answered INFO: servers whose order waited for that are looked at again.
    fn resume_orders(&mut self, group: GroupId, out: &mut Outbox) {
        let now = self.now;
        for id in self.group(group).replicas.values().copied().collect::<Vec<_>>() {
            let order = self.instance_mut(id).order.as_mut();
            if let Some(order) = order.filter(|order| now - order.wanted_at < CONFIRMATION) {
                order.is_confirmed = true;
                self.send_info(id, out);
            }
        }
    }

    /// A replica on its way to the promoted one moves on.
    fn follow_reconf(&mut self, id: InstanceId, out: &mut Outbox) {
        let instance = self.instance(id);
        let Some(promoted) = self.group_of(id).failover.promoted else { return };
        let target = &self.instance(promoted).addr;
        let host = instance.primary_host.as_deref();
        let arrived =
            host.is_some_and(|host| self.names.is_at(target, host)) && instance.primary_port == i64::from(target.port);
        if instance.reconf == Reconf::Sent && arrived {
            self.instance_mut(id).reconf = Reconf::InProgress;
            self.notify(LogLevel::Notice, "+slave-reconf-inprog", id, "", out);
        }
        let instance = self.instance(id);
        if instance.reconf == Reconf::InProgress && instance.primary_link_up {
            self.instance_mut(id).reconf = Reconf::Done;
            self.notify(LogLevel::Notice, "+slave-reconf-done", id, "", out);
            self.hurry();
        }
    }

    /// A failover that waits for fresh INFOs may go on.
    fn hurry_failover(&mut self, id: InstanceId) {
        let state = self.group_of(id).failover.state;
        let is_asked = self.member.is_some() && self.instance(id).stopping_since.is_some();
        if state == State::SelectReplica || state == State::WaitPromotion || is_asked {
            self.hurry();
        }
    }
}
