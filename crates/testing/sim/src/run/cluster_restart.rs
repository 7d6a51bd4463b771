//! What a restarted cluster primary may lose, and the second deployment that takes over addresses.
//!
//! A write that a restarted primary lacks is excused only if no running replica holds it, or if another fault keeps each such
//! replica from being elected.

use ::cluster::Slot;

use super::World;
use super::cluster::view_of;
use crate::fault::Name;
use crate::process::server::{ServerProgram, build};
use crate::process::{Process, Program};
use crate::world::{Micros, Pid};

/// For how long before a restart a fault still affects who is elected: FAIL flags and reports outlive their cause,
/// by twice the node timeout.
const AFTERMATH: Micros = 6_000_000;

/// A write that survives only on replicas.
#[derive(Clone, Debug)]
pub(super) struct AtRisk {
    pub primary: Pid,
    pub since: Micros,
    pub holders: Vec<Pid>,
}

impl World<'_> {
    /// The running replicas of a restarted primary that hold a key and are ahead of it.
    pub(super) fn holders(&mut self, primary: Pid, key: &str, slot: Slot) -> Vec<Pid> {
        let Some(server) = self.processes[primary.index()].server() else { return Vec::new() };
        let (Some(id), (_, offset)) = (view_of(server).map(|view| view.me().id), server.position()) else {
            return Vec::new();
        };
        let mut holders = Vec::new();
        for process in &mut self.processes[..self.servers] {
            let (pid, life) = (process.pid, process.life);
            let Some(server) = process.server_mut() else { continue };
            let Some(view) = view_of(server) else { continue };
            let follows = view.primary_of(view.my_index()).is_some_and(|node| node.id == id) && view.is_my_shards(slot);
            let was_in_sync = self.cluster.as_ref().is_some_and(|watch| watch.was_in_sync(pid, life, view.me().shard));
            let is_ahead = server.position().1 > offset && !server.is_syncing();
            if follows && was_in_sync && is_ahead && server.glance(key.as_bytes()) {
                holders.push(pid);
            }
        }
        holders
    }

    /// Whether faults have hit every replica that could have saved a write.
    pub(super) fn is_excused(&self, risk: &AtRisk) -> bool {
        let faults = self.faults.iter().zip(&self.hit).filter_map(|(fault, hit)| Some((fault, (*hit)?)));
        let aftermath = AFTERMATH + 2 * self.settings.extra.failure_ms * 1000;
        let faults: Vec<_> = faults.filter(|(fault, _)| fault.until + aftermath >= risk.since).collect();
        risk.holders.iter().all(|holder| {
            faults.iter().any(|(fault, who)| match fault.name {
                Name::Partition | Name::OneWay | Name::IsolatePrimary | Name::SwapAddresses => true,
                Name::Isolate | Name::Firewall => [*holder, risk.primary].contains(who),
                Name::Slow | Name::Reset => false,
                _ => who == holder,
            })
        })
    }

    /// Starts a cluster of one node that owns all slots, if addresses are reused in this universe.
    pub(super) fn begin_second_cluster(&mut self) {
        if !self.faults.iter().any(|fault| fault.name == Name::ReuseAddress) {
            return;
        }
        let pid = Pid(self.processes.len() as u16);
        let mut process = Process::new(pid, &mut self.u);
        let desk = process.new_desk(self.u.trace.loud);
        let built = build(self.template, process.clock.clone(), desk.clone(), &process.disk, None, None);
        let mut program = built
            .and_then(|server| {
                ServerProgram::new(pid, self.arena.put(server), desk, process.clock.clone(), &process.disk)
            })
            .unwrap_or_else(|why| panic!("the second cluster cannot start: {why}"));
        assert_eq!(program.ask(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"], &mut self.u), "+OK\r\n");
        process.start(Program::Server(Box::new(program)), &mut self.u);
        self.processes.push(process);
    }

    /// The node of the second cluster.
    pub(super) fn second_cluster(&self) -> Option<Pid> {
        let last = self.processes.last().filter(|_| self.cluster.is_some())?;
        (last.pid.index() >= self.servers && last.server().is_some()).then_some(last.pid)
    }

    /// The two clusters must neither merge nor replicate from each other.
    pub(super) fn watch_second_cluster(&self) -> Result<(), String> {
        let Some(server) = self.second_cluster().and_then(|pid| self.processes[pid.index()].server()) else {
            return Ok(());
        };
        if server.server.replication.replica_count() > 0 {
            return Err("a replica syncs from the second cluster".to_owned());
        }
        match view_of(server).map_or(1, |view| view.nodes().len()) {
            1 => Ok(()),
            known => Err(format!("the second cluster knows {known} nodes")),
        }
    }
}
