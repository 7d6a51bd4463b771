//! Down, in whose opinion?
//!
//! ```text
//!   SDOWN  I think so            no acceptable answer for down-after · a primary that says it is a replica, for long
//!                                · a primary that restarted and does not serve, for master-reboot-down-after-period
//!   ODOWN  enough of us think so SDOWN here, and quorum - 1 other Sentinels said "down" lately
//! ```
//!
//! While I think that the primary is down, I ask all other Sentinels once per ask period whether they do, which is also
//! how votes are asked for ([`crate::vote`]). What they said is forgotten after five periods.
//!
//! A primary that has [crashed](crate::crash) can be SDOWN sooner.
//!
//! # Strangers
//!
//! A server that rejects our password is alive, and may be the primary after a password rotation. It counts as down only when the
//! replicas have been without their link for `down-after` too. Other strangers are found by [`crate::succession`].

use crate::event::{ConnKind, Outbox};
use crate::instance::{GroupId, Instance, InstanceId, Ms, Role};
use crate::link::Asked;
use crate::machine::Sentinel;
use crate::succession::Verdict;
use crate::text::text;
use newtypes::LogLevel;
use resp::Value;

/// How often others are asked about a process that I see dead.
const ASK_ABOUT_DEAD: Ms = 200;

/// All see a death in the same moment; within this span they draw who is the first candidate.
const LOTS: u64 = 400;

/// For how many ask periods an answer counts.
const ANSWER_PERIODS: Ms = 5;

/// For how long a replica's report about its link counts.
const HEARD_LATELY: Ms = 3_000;

impl Sentinel {
    /// The replicas of a primary that have reported INFO since a moment, and lately.
    pub(crate) fn replicas_heard(&self, primary: InstanceId, since: Ms) -> impl Iterator<Item = &Instance> {
        let since = since.max(self.now - HEARD_LATELY);
        let replicas = self.group_of(primary).replicas.values().map(|id| self.instance(*id));
        replicas
            .filter(move |it| !it.foreign && it.info_refresh > Some(since) && self.follows(it, self.instance(primary)))
    }

    /// Whether the server at the primary's address has rejected both us and the replicas for `down-after`.
    fn is_locked_out(&self, id: InstanceId) -> bool {
        let (link, down_after) = (self.link(id), self.group_of(id).down_after);
        let heard = || self.replicas_heard(id, link.auth_error_since);
        link.auth_error.is_some()
            && self.now - link.auth_error_since > down_after
            && heard().any(|replica| replica.primary_link_down_ms >= down_after)
            && !heard().any(|replica| replica.primary_link_up)
    }

    /// All Sentinels see a death or a restart at the same moment. A random delay keeps them from splitting the vote.
    pub(crate) fn draw_first_candidate(&mut self, id: GroupId) {
        let lot = self.now + self.chance(LOTS) as Ms;
        self.group_mut(id).failover.not_before = Some(lot);
    }

    pub(crate) fn check_subjectively_down(&mut self, id: InstanceId, out: &mut Outbox) {
        let now = self.now;
        let instance = self.instance(id);
        let group = self.group(instance.group);
        let down_after = group.down_after;
        let link = self.link(id);
        let elapsed = match link.unanswered_ping {
            Some(since) => now - since,
            None if !link.commands.is_ready() => now - link.last_avail,
            None => 0,
        };
        // Another connection may get through where this one does not.
        let old = |kind| link.age(kind, now).is_some_and(|age| age > self.periods.min_link_reconnect);
        let mute = link.unanswered_ping.is_some_and(|since| now - since > down_after / 2)
            && now - link.last_pong > down_after / 2;
        let close_commands = old(ConnKind::Commands) && mute;
        let close_pubsub = old(ConnKind::PubSub) && now - link.pubsub_activity > self.periods.publish * 3;

        let wrong_role = instance.is_primary()
            && instance.role_reported == Role::Replica
            && now - instance.role_reported_since > down_after + self.periods.info * 2;
        let reboot = instance.rebooted_since.is_some_and(|since| now - since > group.reboot_down_after);
        let dead = instance.is_primary() && group.dead_agreed;
        let replaced = instance.is_primary()
            && match group.succession.verdict {
                Verdict::Stale => true,
                Verdict::Stranger => instance.s_down || now - group.succession.since > down_after,
                _ => false,
            };
        let locked_out = instance.is_primary() && self.is_locked_out(id);
        let deposed = instance.is_primary() && self.cannot_lead(instance);
        let is_overdue = elapsed > down_after || wrong_role || reboot || replaced || locked_out || deposed;
        let down = is_overdue || dead;
        self.instance_mut(id).is_overdue = is_overdue;
        if close_commands {
            self.close(id, ConnKind::Commands, out);
        }
        if close_pubsub {
            self.close(id, ConnKind::PubSub, out);
        }
        let was_down = self.instance(id).s_down;
        if down && !was_down {
            if locked_out {
                let what =
                    " counts as down: the server at its address rejects our password, and no replica has a link to it";
                self.log(LogLevel::Warning, text!(self.described(id), what), out);
            }
            if deposed {
                let why = self.startup_failure(self.instance(id).group);
                let why = why.unwrap_or(match self.is_cut_off(self.instance(id)) {
                    true => "commits nothing, and reaches no majority of the witnesses",
                    false => "cannot be confirmed as the primary of its shard",
                });
                self.log(LogLevel::Warning, text!(self.described(id), " counts as down: it ", why), out);
                self.draw_first_candidate(self.instance(id).group);
            }
            self.set_s_down(id);
            self.notify(LogLevel::Warning, "+sdown", id, "", out);
        } else if !down && was_down {
            let instance = self.instance_mut(id);
            instance.s_down = false;
            instance.script_kill_sent = false;
            self.notify(LogLevel::Warning, "-sdown", id, "", out);
        }
    }

    pub(crate) fn set_s_down(&mut self, id: InstanceId) {
        let now = self.now;
        let instance = self.instance_mut(id);
        instance.s_down = true;
        instance.s_down_since = Some(now);
    }

    /// Whether a Sentinel has said lately that the primary is down.
    pub(crate) fn says_down(&self, other: &Instance) -> bool {
        other.says_down && self.is_recent(other)
    }

    /// Whether what a Sentinel has answered last counts.
    pub(crate) fn is_recent(&self, other: &Instance) -> bool {
        self.now - other.last_answer <= self.periods.ask * ANSWER_PERIODS
    }

    /// How many Sentinels say that the primary is down, myself included.
    pub(crate) fn seen_down_by(&self, id: GroupId) -> usize {
        let says = |id: &&InstanceId| self.says_down(self.instance(**id));
        1 + self.group(id).sentinels.values().filter(says).count()
    }

    pub(crate) fn check_objectively_down(&mut self, id: GroupId, out: &mut Outbox) {
        let now = self.now;
        let (primary, quorum) = (self.group(id).primary, self.group(id).quorum);
        let seen_by = if self.instance(primary).s_down { self.seen_down_by(id) } else { 0 };
        let down = seen_by >= quorum as usize;
        let was_down = self.instance(primary).o_down;
        if down && !was_down {
            let instance = self.instance_mut(primary);
            instance.o_down = true;
            instance.o_down_since = Some(now);
            self.notify(LogLevel::Warning, "+odown", primary, text!(" #quorum ", seen_by, "/", quorum), out);
            if self.member.is_some() {
                let address = &self.instance(primary).addr;
                let (host, what) = (self.names.shown(address), " is down, as most members agree. A failover begins");
                self.log(LogLevel::Warning, text!("Group: the primary ", host, ":", address.port, what), out);
            }
        } else if !down && was_down {
            self.instance_mut(primary).o_down = false;
            self.notify(LogLevel::Warning, "-odown", primary, "", out);
        }
    }

    /// Asks the other Sentinels whether the primary is down, and for their votes while a failover of ours wants them.
    pub(crate) fn ask_others(&mut self, id: GroupId, at_once: bool, out: &mut Outbox) {
        let now = self.now;
        let group = self.group(id);
        let primary = self.instance(group.primary);
        let dead = self.sees_dead(group.primary);
        // A failover that was asked for needs votes, or tells of its epoch, while the primary lives.
        let underway = group.failover.in_progress() && !group.failover.is_promoted();
        if !primary.s_down && !dead && !underway {
            return;
        }
        let agreeing = dead && !primary.s_down
            || (group.succession.verdict == Verdict::Stale || self.cannot_lead(primary)) && !primary.o_down;
        let period = if agreeing { self.periods.ask.min(ASK_ABOUT_DEAD) } else { self.periods.ask };
        let wants_vote = group.failover.in_progress();
        let (epoch, candidate) = match wants_vote {
            true => (group.failover.epoch, self.myid.clone()),
            false => (self.current_epoch, b"*".to_vec()),
        };
        let host = self.names.shown(&primary.addr);
        let port = text!(primary.addr.port);
        let others: Vec<InstanceId> = group.sentinels.values().copied().collect();
        for other in others {
            let instance = self.instance_mut(other);
            let elapsed = now - instance.last_answer;
            let asked = instance.info_asked.is_some_and(|at| now - at < period);
            if elapsed > self.periods.ask * ANSWER_PERIODS {
                let instance = self.instance_mut(other);
                instance.says_down = false;
                instance.vote = None;
            }
            if !at_once && (elapsed < period || asked) {
                continue;
            }
            let args = vec![
                self.renamed(other, "SENTINEL"),
                b"is-master-down-by-addr".to_vec(),
                host.clone(),
                port.clone(),
                text!(epoch),
                candidate.clone(),
            ];
            if self.send(other, args, Asked::IsDown(wants_vote.then_some(epoch)), out) {
                self.instance_mut(other).info_asked = Some(now);
            }
        }
    }

    pub(crate) fn is_down_answered(&mut self, id: InstanceId, asked_in: Option<u64>, value: &Value, out: &mut Outbox) {
        let now = self.now;
        let Some([Value::Integer(down), leader, Value::Integer(epoch)]) = value.as_array() else { return };
        let (Some(leader), Ok(epoch)) = (leader.as_bytes(), u64::try_from(*epoch)) else { return };
        let instance = self.instance_mut(id);
        instance.last_answer = now;
        instance.info_asked = None;
        instance.says_down = *down == 1;
        if let Some(asked_in) = asked_in.filter(|asked_in| instance.says_down && (epoch < *asked_in || leader == b"*"))
        {
            instance.refused_epoch = asked_in;
        }
        if leader != b"*" && leader.len() <= 64 {
            let news = instance.vote_epoch != epoch;
            instance.vote = Some(leader.to_vec());
            instance.vote_epoch = epoch;
            if news {
                let name = instance.name.clone();
                self.log_step(LogLevel::Notice, text!(name, " voted for ", leader, " ", epoch), out);
            }
        }
        self.hurry();
    }
}
