//! What operators do to the machines of a group with `durability replicated`: they replace them, and clone or roll back their disks.
//!
//! An operation is skipped unless all servers are running and in sync. Other faults may follow it at any time.

use std::collections::BTreeMap;

use ::cluster::{NodeId, ShardId};

use super::World;
use super::cluster::view_of;
use crate::disk::Image;
use crate::fault::Name;
use crate::process::host::CONFIG;
use crate::process::sentinel::GROUP;
use crate::process::server::{PORT, address};
use crate::world::{Event, Pid};

/// The files that a server keeps when it gets the data of another.
const OWN_FILES: &[&str] = &[CONFIG, "nodes.conf", "nodes.conf.previous", "nodes.conf.witness"];

/// The operations in progress.
#[derive(Default)]
pub(super) struct Maintenance {
    /// By the number of the fault: the server, the generation of its machine, and its disk when the fault began.
    images: BTreeMap<usize, (Pid, usize, Image)>,
    /// The rollbacks whose other servers are shutting down.
    delayed: BTreeMap<usize, (Pid, Image)>,
    /// The machines that were replaced, with their former Sentinel or node IDs.
    retired: Vec<(Pid, String)>,
    /// New cluster nodes, the shards that they have yet to join, and the life of the process that they have replaced.
    joining: BTreeMap<Pid, (ShardId, u32)>,
}

impl Maintenance {
    /// Whether the witness of this name is gone for good.
    pub fn is_retired(&self, name: &str) -> bool {
        self.retired.iter().any(|(_, id)| name.starts_with(id))
    }

    /// Whether a Sentinel or cluster node has forgotten its votes.
    pub fn has_retired_voters(&self) -> bool {
        !self.retired.is_empty()
    }

    fn generation(&self, pid: Pid) -> usize {
        self.retired.iter().filter(|(retired, _)| *retired == pid).count()
    }
}

impl World<'_> {
    /// Whether all servers are running and in sync.
    pub(super) fn is_healthy(&self) -> bool {
        let is_linked = |n: usize| {
            self.processes[n]
                .server()
                .is_some_and(|it| (it.leads() || it.is_in_sync()) && !it.server.life.shutdown.is_under_way())
        };
        self.maintenance.delayed.is_empty()
            && (0..self.servers).all(|n| self.processes[n].is_up() && is_linked(n))
            && self.roster_disagreement().is_none()
    }

    fn primary_of(&self, pid: Pid) -> Pid {
        self.processes[pid.index()].server().and_then(|it| it.follows()).map_or(pid, |(primary, _)| primary)
    }

    /// A replica that `fits`.
    fn some_replica(&self, draw: u64, fits: impl Fn(Pid) -> bool) -> Option<Pid> {
        let mut all = (0..self.servers).map(|n| Pid(((n + draw as u16 as usize) % self.servers) as u16));
        all.find(|pid| self.primary_of(*pid) != *pid && fits(*pid))
    }

    /// Copies the disk of a server for the fault of this number.
    pub(super) fn take_image(&mut self, number: usize, who: Pid) {
        let pid = Pid(who.0 % self.servers as u16);
        let image = (pid, self.maintenance.generation(pid), self.processes[pid.index()].disk.image());
        self.maintenance.images.insert(number, image);
    }

    /// Restarts a server from that image: the same server, or for a clone another replica of its group.
    pub(super) fn start_from_image(&mut self, number: usize) {
        if let Some((pid, image)) = self.maintenance.delayed.remove(&number) {
            self.note_destruction(pid);
            return self.restore_disk(pid, image, &[]);
        }
        let (name, draw) = (self.faults[number].name, self.faults[number].side);
        let is_clone = name == Name::Clone;
        let Some((source, generation, image)) = self.maintenance.images.remove(&number) else { return };
        let is_sibling = |pid: Pid| pid != source && self.primary_of(pid) == self.primary_of(source);
        let target = if is_clone { self.some_replica(draw, is_sibling) } else { Some(source) };
        let is_possible = self.is_healthy() && generation == self.maintenance.generation(source);
        let Some(pid) = target.filter(|_| is_possible) else { return };
        let siblings: Vec<Pid> = (0..self.servers).map(|n| Pid(n as u16)).filter(|pid| is_sibling(*pid)).collect();
        self.u.trace.say(self.u.now, || format!("server {} gets an earlier disk of server {}", pid.0, source.0));
        let delay = 1_000 + draw % 300_000;
        if name == Name::RollBackLast && self.u.now + delay < self.faults_end {
            siblings.into_iter().for_each(|pid| self.order(pid, &["SHUTDOWN", "SAVE"]));
            self.maintenance.delayed.insert(number, (pid, image));
            self.active[number] = Some(pid);
            return self.u.later(delay, Event::Fault { number, begins: false });
        }
        for pid in siblings.into_iter().filter(|_| name == Name::RollBackAlone) {
            self.processes[pid.index()].stop(true, &mut self.u);
            let outage = self.u.random.between(1_000, 6_000_000);
            self.u.later(outage, Event::Start { pid });
        }
        self.restore_disk(pid, image, if is_clone { OWN_FILES } else { &[] });
    }

    pub(super) fn restore_disk(&mut self, pid: Pid, image: Image, kept: &[&str]) {
        let process = &mut self.processes[pid.index()];
        process.stop(true, &mut self.u);
        process.disk.restore(image, kept);
        self.durable.iter_mut().for_each(|watch| _ = watch.outdated.insert(pid));
        self.revive(pid);
    }

    /// Restarts a Sentinel with a new configuration file, and half of the time with an empty disk. The others are reset.
    pub(super) fn replace_sentinel(&mut self, draw: u64) {
        let all = self.servers..self.servers + self.sentinels;
        let primary = self.primary_of(Pid(0));
        // A reset would forget a former primary that is still cut off.
        let has_one_primary = (0..self.servers).all(|n| self.primary_of(self.processes[n].pid) == primary);
        if all.is_empty() || !has_one_primary || !self.is_healthy() || self.dissent(primary, all.clone()).is_some() {
            return;
        }
        let config = self.first_paper(primary, self.sentinels);
        let pid = self.processes[self.servers + (draw >> 1) as usize % self.sentinels].pid;
        let Some(sentinel) = self.processes[pid.index()].sentinel_mut() else { return };
        let reply = sentinel.ask(&["SENTINEL", "MYID"], &mut self.u);
        let id = reply.lines().nth(1);
        if id.is_some_and(|id| self.is_needed_for_drop(id)) {
            return;
        }
        self.maintenance.retired.extend(id.map(|id| (pid, id.to_owned())));
        let process = &mut self.processes[pid.index()];
        process.stop(true, &mut self.u);
        if draw & 1 == 1 {
            process.disk.wipe(&[]);
        }
        process.disk.place(CONFIG, config);
        for other in &mut self.processes[all] {
            if let Some(sentinel) = other.sentinel_mut() {
                sentinel.ask(&["SENTINEL", "RESET", GROUP], &mut self.u);
                other.nudge(&mut self.u);
            }
        }
        self.revive(pid);
    }

    /// Replaces a replica with an empty server.
    pub(super) fn replace_replica(&mut self, draw: u64) {
        let Some(pid) = self.some_replica(draw, |_| true).filter(|_| self.is_healthy()) else { return };
        let process = &mut self.processes[pid.index()];
        if let Some(view) = process.server().and_then(view_of) {
            self.maintenance.retired.push((pid, view.me().id.to_string()));
            self.maintenance.joining.insert(pid, (view.me().shard, process.life));
        }
        process.stop(true, &mut self.u);
        process.disk.wipe(&[CONFIG]);
        self.revive(pid);
    }

    /// Sends the `CLUSTER FORGET`, `MEET` and `REPLICATE` that replaced nodes still need.
    pub(super) fn continue_replacements(&mut self) {
        if self.maintenance.retired.is_empty() {
            return;
        }
        let servers = self.processes[..self.servers].iter();
        let views: BTreeMap<Pid, _> = servers.filter_map(|it| Some((it.pid, view_of(it.server()?)?))).collect();
        for (_, name) in self.maintenance.retired.clone() {
            let Some(id) = NodeId::parse(name.as_bytes()) else { continue };
            for (pid, _) in views.iter().filter(|(_, view)| view.find(&id).is_some()) {
                self.order(*pid, &["CLUSTER", "FORGET", &name]);
            }
        }
        for (pid, (shard, replaced_life)) in self.maintenance.joining.clone() {
            let primary = views.iter().find(|(_, view)| view.me().is_primary && view.me().shard == shard);
            let (Some(own), Some((primary, theirs))) = (views.get(&pid), primary) else { continue };
            let is_known = views.iter().any(|(other, view)| *other != pid && view.find(&own.me().id).is_some());
            // A node repeats an incomplete handshake only until it restarts.
            let has_restarted = self.processes[pid.index()].life > replaced_life + 1;
            if !own.me().is_primary && is_known {
                self.maintenance.joining.remove(&pid);
            } else if own.me().is_primary && own.find(&theirs.me().id).is_some() {
                self.order(pid, &["CLUSTER", "REPLICATE", theirs.me().id.as_str()]);
            } else if own.me().is_primary || has_restarted {
                self.order(pid, &["CLUSTER", "MEET", &address(*primary).to_string(), &PORT.to_string()]);
            }
        }
    }
}
