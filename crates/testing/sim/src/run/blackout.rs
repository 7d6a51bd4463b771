//! A `blackout` of a named cluster. It follows the other faults, so that nothing excuses a shard that stays down.

use super::cluster::view_of;
use super::{SLICE, World};
use crate::fault::Name;
use crate::world::{Event, Micros, Pid};

/// How long the cluster is healthy beforehand, so that all witnesses have their seats again.
const REST: Micros = 3_000_000;
/// The last host that returns does so after this time.
const RETURN: Micros = 2_000_000;
/// That, two comparisons of ten seconds if the first candidate is behind (rule 22), and the elections around them.
const OUTAGE: Micros = 45_000_000;

impl World<'_> {
    /// All hosts lose power. One node, and a replica of another shard, stay down until every shard has taken a write.
    /// Half of the time a third returns with an earlier disk.
    pub(super) fn black_out_cluster(&mut self) -> Result<(), String> {
        if !self.faults.iter().any(|fault| fault.name == Name::Blackout) {
            return Ok(());
        }
        self.end_faults()?;
        let all = Vec::from_fn(self.servers, |n| Pid(n as u16));
        let [lost, restored] = [(); 2].map(|()| *self.u.random.pick(&all));
        let image = self.await_health(REST).map(|()| self.processes[restored.index()].disk.image())?;
        let age = self.u.random.between(SLICE, 1_000_000);
        self.await_health(age)?;

        let node = |pid: Pid| self.processes[pid.index()].server().and_then(view_of).map(|view| view.me().clone());
        let shard = node(lost).map(|it| it.shard);
        let is_other_replica = |pid: &Pid| node(*pid).is_some_and(|it| !it.is_primary && Some(it.shard) != shard);
        let replicas = Vec::from_iter(all.iter().copied().filter(is_other_replica));
        let absent = [lost, *self.u.random.pick(&replicas)];
        self.u.trace.say(self.u.now, || format!("all hosts lose power, and {absent:?} stay down"));
        for pid in all {
            self.processes[pid.index()].stop(false, &mut self.u);
            if !absent.contains(&pid) {
                let outage = self.u.random.between(1, RETURN);
                self.u.later(outage, Event::Start { pid });
            }
        }
        if self.u.random.below(2) == 0 && !absent.contains(&restored) {
            self.u.trace.say(self.u.now, || format!("server {} gets an earlier disk", restored.0));
            self.restore_disk(restored, image, &[]);
        }

        let began = self.u.now;
        while let Some(list) = self.list_without_write(began + RETURN) {
            if self.u.now > began + OUTAGE {
                return Err(format!("list {list} takes no writes after a blackout without {absent:?}"));
            }
            self.step(self.u.now + SLICE)?;
        }
        Ok(())
    }

    /// Waits until all nodes have been in sync for this long.
    pub(super) fn await_health(&mut self, duration: Micros) -> Result<(), String> {
        let (mut since, began) = (self.u.now, self.u.now);
        while self.u.now < since + duration {
            self.step(self.u.now + SLICE)?;
            if !self.is_healthy() {
                since = self.u.now;
            }
            if since > self.heal_limit(began) {
                let why = self.roster_disagreement().unwrap_or_default();
                return Err(format!("the cluster does not heal without an operator: {why}"));
            }
        }
        Ok(())
    }

    pub(super) fn list_without_write(&self, since: Micros) -> Option<usize> {
        let watch = self.durable.as_ref()?;
        (0..watch.tags.len()).find(|list| watch.record.borrow().history.last_write(*list) <= since)
    }
}
