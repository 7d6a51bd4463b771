//! The promise of a named cluster with one node of each shard in each of three zones: it serves whenever two zones run.
//!
//! ```text
//!   whole ─► sometimes all primaries move to one zone ─► a zone fails ─► zones fail and return at random ─► two zones run
//! ```
//!
//! Each `zone-outage` is one such round. The rounds follow the other faults, so that nothing excuses a shard that stays down. The
//! operator keeps moving slots.

use super::{SLICE, World};
use crate::fault::{Fault, Name};
use crate::net::{Delay, Rejection};
use crate::process::bus::BUS_PORT;
use crate::world::{Micros, Pid};

/// How long the cluster is whole before a round.
const REST: Micros = 3_000_000;
/// Every shard takes writes so soon after a whole cluster has lost a zone.
const ONE_ZONE: Micros = 10_000_000;
/// The same after further failures: restarted copies wait ten seconds for a missing one, and twice if the first is behind (rule 22).
pub(super) const ANY_ORDER: Micros = 45_000_000;
/// The next failure or return follows within one of these times: before a failure is noticed, during the failovers, or after them.
const PAUSES: [Micros; 4] = [300_000, 4_000_000, 9_000_000, 15_000_000];
/// How long a reply from before a failure may be on its way.
const IN_FLIGHT: Micros = 300_000;

impl World<'_> {
    pub(super) fn lose_zones(&mut self) -> Result<(), String> {
        let rounds = self.faults.iter().filter(|fault| fault.name == Name::ZoneOutage).count();
        if rounds == 0 {
            return Ok(());
        }
        self.end_faults()?;
        self.start_probes();
        let (mut random, zones) = (self.u.random.fork(), self.scenario.zones);
        for _ in 0..rounds {
            self.await_health(REST)?;
            let first = random.below(zones as u64) as usize;
            if random.chance(400) {
                self.gather_primaries(first)?;
            }
            self.power_zone(first, false);
            if random.chance(600) {
                self.await_all_shards(first, ONE_ZONE)?;
            }
            for _ in 0..random.below(4) {
                let pause = *random.pick(&PAUSES);
                self.pass(self.u.now + random.below(pause))?;
                let zone = random.below(zones as u64) as usize;
                self.power_zone(zone, !self.processes[zone].is_up());
            }
            let pause = *random.pick(&PAUSES);
            self.pass(self.u.now + random.below(pause))?;
            let absent = random.below(zones as u64) as usize;
            (0..zones).for_each(|zone| self.power_zone(zone, zone != absent));
            self.await_all_shards(absent, ANY_ORDER)?;
            self.power_zone(absent, true);
        }
        Ok(())
    }

    pub(super) fn nodes_of(&self, zone: usize) -> Vec<Pid> {
        (zone..self.servers).step_by(self.scenario.zones).map(|n| Pid(n as u16)).collect()
    }

    fn gather_primaries(&mut self, zone: usize) -> Result<(), String> {
        self.nodes_of(zone).into_iter().for_each(|pid| self.order(pid, &["CLUSTER", "FAILOVER"]));
        self.await_health(2 * REST)
    }

    pub(super) fn power_zone(&mut self, zone: usize, is_on: bool) {
        self.u.trace.say(self.u.now, || format!("zone {zone} has power: {is_on}"));
        for pid in self.nodes_of(zone) {
            match is_on {
                true => self.revive(pid),
                false => self.processes[pid.index()].stop(false, &mut self.u),
            }
        }
    }

    fn await_all_shards(&mut self, absent: usize, limit: Micros) -> Result<(), String> {
        let began = self.u.now;
        while let Some(list) = self.list_without_write(began + IN_FLIGHT) {
            if self.u.now > began + limit {
                return Err(format!(
                    "list {list} takes no writes for {} ms with only zone {absent} down",
                    limit / 1000
                ));
            }
            self.step(self.u.now + SLICE)?;
        }
        self.u.trace.say(self.u.now, || format!("two zones serve after {} ms", (self.u.now - began) / 1000));
        Ok(())
    }

    pub(super) fn cut_bus(&mut self, fault: &Fault, begins: bool) {
        for peer in (0..self.servers).map(|n| Pid(n as u16)).filter(|it| *it != fault.who && !fault.spares(*it)) {
            let rejection = Rejection { between: [fault.who, peer], port: Some(BUS_PORT), is_one_way: false };
            self.u.net.reject(rejection, begins);
        }
    }

    pub(super) fn delay_bus(&mut self, from: Pid, to: Pid, until: Micros) {
        self.u
            .trace
            .say(self.u.now, || format!("the bus from {} to {} is delayed until {}", from.0, to.0, until / 1000));
        self.u.net.delay(self.u.now, Delay { from, to, port: BUS_PORT, until });
    }

    /// It lasts until the node restarts, or its configuration changes.
    pub(super) fn let_replicas_vote(&mut self, pid: Pid, all_vote: bool) {
        let process = &mut self.processes[pid.index()];
        if let Some(node) = process.server().and_then(|it| it.server.cluster.as_ref()) {
            let now = node.now();
            node.with(|it, out| it.configure(now, ::cluster::Config { all_vote, ..it.config().clone() }, out));
            process.nudge(&mut self.u);
        }
    }
}
