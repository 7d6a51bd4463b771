//! Hellos: how Sentinels find each other, and how a new configuration travels.
//!
//! ```text
//!   10.0.0.5,26379,<run ID>,<current epoch>,mymaster,10.0.0.1,6379,<config epoch>
//!   └─ this Sentinel ──────────────────────┘└─ its primary of that name ─────────┘      exactly eight tokens
//!
//!   every 2 s to each server's __sentinel__:hello, where all that watch the server hear it; and to each Sentinel
//! ```
//!
//! A hello with a newer config epoch moves the group to the primary that it names. That makes it the door through which
//! groups could be mixed and lies believed, so:
//!
//! 1. Tokens are checked: addresses, 40-character run IDs, epochs below [`MAX_EPOCH`]. What does not pass is logged, at
//!    most once a second, and has no effect.
//! 2. Hellos are published only on servers that are identified as this group's, and an unknown Sentinel is believed only there.
//!    If it names an unknown primary, that server must replicate it; if it names a foreign one, our primary must. After an address
//!    has been reused, the hellos on it are another group's, even when that group has the same name.
//! 3. A primary that another group of ours has, with another history, is not followed.
//! 4. What a hello may change depends on its [source](crate::source).

use authority::hello::Hello;
use newtypes::LogLevel;

use crate::address::Addr;
use crate::event::{Action, Outbox};
use crate::instance::{GroupId, Guard, Instance, InstanceId, Kind, Ms};
use crate::link::Asked;
use crate::machine::Sentinel;
use crate::source::Source;
use crate::succession::Verdict;
use crate::text::text;

/// How many Sentinels a group may have.
const MOST_SENTINELS: usize = 256;

/// How often a hello that is not obeyed is worth a line.
const LOG_PERIOD: Ms = 1_000;

/// For how long we vote for nobody after a hello by which it may have gone on. Whoever wants to be elected sees that it is
/// back within this time.
const VOUCHED: Ms = 1_000;

impl Sentinel {
    /// Tells one instance who we are and who the primary is.
    pub(crate) fn say_hello(&mut self, id: InstanceId, out: &mut Outbox) {
        let instance = self.instance(id);
        // A replica that refuses a stranger, or a primary with a roster, takes continued hellos as approval of it.
        let would_approve = instance.refuses_since.is_some()
            && (self.group_of(id).succession.verdict == Verdict::Stranger
                || self.is_durable(instance.group) && !self.is_refusal_unfounded(id));
        if !instance.is_sentinel() && !self.is_our_channel(id) || would_approve {
            return;
        }
        let group = self.group(instance.group);
        let Some((host, port)) = self.own_address(id) else { return };
        let primary = self.current_primary(instance.group);
        let hello = text!(
            host,
            ",",
            port,
            ",",
            self.myid,
            ",",
            self.current_epoch,
            ",",
            group.name,
            ",",
            self.names.shown(primary),
            ",",
            primary.port,
            ",",
            group.config_epoch
        );
        let args = vec![self.renamed(id, "PUBLISH"), crate::HELLO_CHANNEL.to_vec(), hello];
        if self.send(id, args, Asked::Hello, out) {
            self.instance_mut(id).last_pub = self.now;
            let (now, instance) = (self.now, self.instance(id));
            if instance.is_primary() && instance.guard == Guard::Waits {
                let group = instance.group;
                self.group_mut(group).vouched_until = Some(now + VOUCHED);
            }
        }
    }

    /// The address that this Sentinel announces to an instance.
    fn own_address(&self, id: InstanceId) -> Option<(Vec<u8>, u16)> {
        let host = self.announce_ip.clone().or_else(|| Some(self.link(id).local?.to_string().into_bytes()))?;
        Some((host, if self.announce_port != 0 { self.announce_port } else { self.own.port }))
    }

    /// The primary's address, or the promoted replica's once it is known to serve as primary.
    pub(crate) fn current_primary(&self, group: GroupId) -> &Addr {
        let failover = &self.group(group).failover;
        match failover.promoted.filter(|_| failover.is_promoted()) {
            Some(promoted) => &self.instance(promoted).addr,
            None => &self.primary_of(group).addr,
        }
    }

    /// Lets everyone in the group hear of the new configuration with the next tick.
    pub(crate) fn force_hello(&mut self, group: GroupId) {
        let due = self.now - self.periods.publish - 1;
        let group = self.group(group);
        let all: Vec<InstanceId> =
            group.replicas.values().chain(group.sentinels.values()).chain([&group.primary]).copied().collect();
        for id in all {
            let instance = self.instance_mut(id);
            instance.last_pub = instance.last_pub.min(due);
        }
        self.hurry();
    }

    /// A hello, heard on a server's channel or said to us directly.
    pub(crate) fn hear_hello(&mut self, payload: &[u8], source: Source, out: &mut Outbox) {
        let heard_on = if let Source::Channel(id) = source { Some(id) } else { None };
        if payload == crate::GOODBYE {
            if let Some(id) = heard_on.filter(|id| self.instances.contains_key(id)) {
                self.link_mut(id).has_left = true;
            }
            return;
        }
        if payload.windows(self.myid.len()).any(|part| part == self.myid) {
            return;
        }
        let hello = match Hello::parse(payload) {
            Ok(hello) => hello,
            Err(why) => return self.ignore_hello(why, payload, out),
        };
        // A partial resynchronization replays old hellos. This Sentinel's predecessor would raise the majority for good.
        let own = heard_on.filter(|id| self.instances.contains_key(id)).and_then(|id| self.own_address(id));
        if own.is_some_and(|(host, port)| host == hello.host && port == hello.port) {
            return;
        }
        let named = self.group_named(hello.group);
        if let Some(id) = heard_on.filter(|id| self.instances.get(id).is_some_and(|i| Some(i.group) != named)) {
            self.instance_mut(id).claimed_at = Some(self.now);
        }
        let Some(group) = named else { return };
        let sender = self.names.addr(hello.host, hello.port.into());
        let primary = self.names.addr(hello.primary_host, hello.primary_port.into());
        let (Ok(sender), Ok(primary)) = (sender, primary) else {
            return self.ignore_hello(
                "it contains an invalid address, or a hostname while resolve-hostnames is off",
                payload,
                out,
            );
        };
        if primary.ip.is_none() {
            // Known by the time of the next hello, two seconds from now.
            out.push(Action::Resolve { name: primary.host, port: primary.port });
            return;
        }
        self.note_rebuilt_host(group, hello.runid, &sender, &primary, out);
        if !self.is_believable(group, &hello, &primary, heard_on) {
            if self.knows_server(group, &primary) {
                // The next hello is judged again, when the servers have been identified.
                return;
            }
            if let Some(id) = heard_on {
                self.instance_mut(id).claimed_at = Some(self.now);
            }
            return self.ignore_hello("an unknown Sentinel names a primary outside this deployment", payload, out);
        }
        if self.displaces_sentinel(group, source, hello.runid, &sender) {
            return;
        }
        let Some(id) = self.meet(group, hello.runid, sender, out) else {
            return self.ignore_hello("there are too many Sentinels for this primary", payload, out);
        };
        self.instance_mut(id).last_hello = self.now;
        let limit = self.epoch_limit(source);
        self.raise_epoch(group, hello.current_epoch.min(limit), out);
        if hello.config_epoch > limit {
            return;
        }
        self.note_config_epoch(group, id, hello.config_epoch);
        if self.primary_of(group).addr.same(&primary) || self.may_move_primary(group, source, &primary) {
            self.follow_config(group, id, primary, hello.config_epoch, out);
        } else if hello.config_epoch > self.group(group).config_epoch {
            self.ask_named(group, id, &primary, hello.config_epoch, out);
        }
        self.ask_returned(group, out);
    }

    fn ignore_hello(&mut self, why: &str, payload: &[u8], out: &mut Outbox) {
        if self.hostile_logged_at.is_some_and(|at| self.now - at < LOG_PERIOD) {
            return;
        }
        self.hostile_logged_at = Some(self.now);
        let shown = payload[..payload.len().min(256)].escape_ascii().to_string();
        self.log(LogLevel::Warning, text!("A hello is ignored, because ", why, ": ", shown.as_str()), out);
    }

    /// Whether a hello comes from this deployment.
    fn is_believable(&self, id: GroupId, hello: &Hello<'_>, primary: &Addr, heard_on: Option<InstanceId>) -> bool {
        let group = self.group(id);
        let is_forgotten = group.sentinels.is_empty() && group.trusted.iter().any(|known| known == hello.runid);
        if group.sentinels.contains_key(hello.runid) || is_forgotten {
            return true;
        }
        let mut servers = group.replicas.values().chain([&group.primary]).map(|id| self.instance(*id));
        let named = servers.find(|server| server.addr.same(primary));
        // A Sentinel that names a lost primary may belong to a new deployment there, but its vote may be needed to replace that primary.
        // It is ours if it is a witness, or has reached a replica that has no link to a stale primary.
        let verdict = group.succession.verdict;
        let is_unlinked = |server: &Instance| server.is_replica() && !server.primary_link_up && !self.is_durable(id);
        let is_ours = self.has_seat(id, hello.runid)
            || verdict == Verdict::Stale && heard_on.and_then(|id| self.instances.get(&id)).is_some_and(is_unlinked);
        let is_primary_suspect = verdict.is_lost() && !is_ours;
        let is_other = |server: &Instance| server.foreign || server.is_primary() && is_primary_suspect;
        let Some(server) = heard_on.and_then(|id| self.instances.get(&id)).filter(|i| i.group == id) else {
            return named.is_some_and(|named| !is_other(named));
        };
        let is_followed = self.replicates(server, primary);
        // A promoted replica looks foreign to a Sentinel that has missed its history. The former primary vouches for it.
        let is_successor = is_followed && server.is_primary() && server.primary_link_up;
        if let Some(named) = named.filter(|named| !(named.foreign && is_successor)) {
            return !is_other(named) && (self.is_our_channel(server.id) || self.is_our_channel(named.id));
        }
        // A Sentinel on the primary's host may know it by a loopback address.
        let own = &self.instance(group.primary).addr;
        let is_local = |addr: &Addr| addr.ip.is_some_and(|ip| ip.is_loopback());
        let is_alias = own.port == primary.port && is_local(own) != is_local(primary);
        self.is_our_channel(server.id) && (is_followed || is_alias)
    }

    /// Whether an address belongs to a server of the group.
    pub(crate) fn knows_server(&self, id: GroupId, addr: &Addr) -> bool {
        let group = self.group(id);
        let mut servers = group.replicas.values().chain([&group.primary]);
        servers.any(|id| self.instance(*id).addr.same(addr))
    }

    /// The Sentinel with this run ID, which is added, or moved to its new address, when it is new.
    pub(crate) fn meet(&mut self, group: GroupId, runid: &[u8], addr: Addr, out: &mut Outbox) -> Option<InstanceId> {
        let known = self.group(group).sentinels.get(runid).copied();
        if let Some(id) = known.filter(|id| self.instance(*id).addr.same(&addr)) {
            return Some(id);
        }
        let host = self.names.shown(&addr);
        let port = addr.port;
        if let Some(old) = known {
            let primary = self.group(group).primary;
            let what = text!(" ip ", host, " port ", port, " for ", runid);
            self.notify(LogLevel::Notice, "+sentinel-address-switch", primary, what, out);
            self.remove_instance(old, out);
        } else if self.group(group).sentinels.len() >= MOST_SENTINELS {
            return None;
        } else {
            self.drop_namesake(group, &addr, out);
        }
        let id = self.add_sentinel(group, runid, addr, out)?;
        if known.is_none() {
            self.notify(LogLevel::Notice, "+sentinel", id, "", out);
        } else {
            self.move_everywhere(id, out);
        }
        self.saving.dirty = true;
        Some(id)
    }

    /// Another Sentinel at the same address was there before: it is gone from all groups.
    fn drop_namesake(&mut self, group: GroupId, addr: &Addr, out: &mut Outbox) {
        let others: Vec<InstanceId> = self.group(group).sentinels.values().copied().collect();
        let Some(other) = others.into_iter().find(|id| self.instance(*id).addr.same(addr)) else { return };
        self.notify(LogLevel::Notice, "+sentinel-invalid-addr", other, "", out);
        let runid = self.instance(other).name.clone();
        for group in self.group_ids() {
            if let Some(id) = self.group(group).sentinels.get(&runid).copied() {
                self.remove_instance(id, out);
            }
        }
    }

    /// A Sentinel has moved: so it has in the other groups.
    fn move_everywhere(&mut self, id: InstanceId, out: &mut Outbox) {
        let (runid, addr) = (self.instance(id).name.clone(), self.instance(id).addr.clone());
        let mut moved = 0;
        for group in self.group_ids() {
            let Some(same) = self.group(group).sentinels.get(&runid).copied() else { continue };
            self.close_both(same, out);
            if same != id {
                self.instance_mut(same).addr = addr.clone();
                moved += 1;
            }
        }
        if moved > 0 {
            let what = text!(" ", moved as u32, " additional matching instances");
            self.notify(LogLevel::Notice, "+sentinel-address-update", id, what, out);
        }
    }

    /// Somebody is in a later epoch than we are.
    pub(crate) fn raise_epoch(&mut self, group: GroupId, epoch: u64, out: &mut Outbox) {
        if epoch > self.current_epoch {
            self.current_epoch = epoch;
            self.saving.dirty = true;
            let primary = self.group(group).primary;
            self.notify_text(LogLevel::Warning, "+new-epoch", primary, text!(epoch), out);
        }
    }

    pub(crate) fn follow_config(
        &mut self,
        group: GroupId,
        from: InstanceId,
        primary: Addr,
        epoch: u64,
        out: &mut Outbox,
    ) {
        let own = self.group(group).config_epoch;
        if own > epoch || own == epoch && !self.yields_to(group, &primary) {
            return;
        }
        if self.is_taken_by_another(group, &primary, out) {
            return;
        }
        self.group_mut(group).config_epoch = epoch;
        self.saving.dirty = true;
        if self.primary_of(group).addr.same(&primary) {
            return self.overtaken(group, epoch, out);
        }
        self.notify(LogLevel::Warning, "+config-update-from", from, "", out);
        let old = self.primary_of(group).addr.clone();
        self.note_late_switch(group);
        self.announce_switch(group, &primary, out);
        self.switch_address(group, primary.clone(), out);
        self.schedule_reconfig_script(group, "observer", &old, &primary);
        // The leader waits for this before it disconnects the former primary's clients.
        self.force_hello(group);
    }

    pub(crate) fn announce_switch(&mut self, group: GroupId, new: &Addr, out: &mut Outbox) {
        let primary = self.primary_of(group);
        let (id, old) = (primary.id, &primary.addr);
        let (from, to) = (self.names.shown(old), self.names.shown(new));
        let what = text!(primary.name, " ", from, " ", old.port, " ", to, " ", new.port);
        self.notify_text(LogLevel::Warning, "+switch-master", id, what, out);
    }

    /// The same Sentinel in another group, whose link can be shared.
    pub(crate) fn same_sentinel_elsewhere(&self, id: InstanceId) -> Option<InstanceId> {
        let instance = self.instance(id);
        debug_assert_eq!(instance.kind, Kind::Sentinel);
        let mut groups = self.groups.values().filter(|group| group.id != instance.group);
        groups.find_map(|group| group.sentinels.get(&instance.name)).copied()
    }
}
