//! Faults that leave a host running, or restarting, but unable to do its part.

use super::{SUPERVISOR, World};
use crate::fault::{Fault, Name};
use crate::random::Span;
use crate::world::{Event, Micros, Pid};

/// A process in a crash loop lives for at most so long after its load.
const LONGEST_LIFE: Micros = 1_500_000;

impl World<'_> {
    /// Half of these faults hit a primary.
    pub(super) fn sick_host(&self, fault: &Fault) -> Pid {
        let members = self.group.lists().next().filter(|list| !list.is_empty());
        let draw = (fault.side >> 8) as usize;
        let any = members.map_or(Pid((draw % self.servers) as u16), |list| list[draw % list.len()]);
        if fault.side & 1 == 1 { self.some_primary(draw as u64) } else { any }
    }

    /// Begins or ends a fault for which [`Name::is_sickness`] holds.
    pub(super) fn sicken(&mut self, number: usize, who: Pid, begins: bool) {
        let (fault, process) = (&self.faults[number], &mut self.processes[who.index()]);
        let is_variant = fault.side & 2 == 2;
        match fault.name {
            Name::Kill if begins => self.kill(who),
            Name::CrashLoop if begins => self.crash_again(number),
            Name::FullDisk => process.disk.fill_to_reserve(begins),
            Name::FullDisks => self.processes[..self.servers].iter().for_each(|it| it.disk.fill_to_reserve(begins)),
            Name::FailingDisk if is_variant => process.disk.sicken(begins),
            Name::FailingDisk => process.disk.fail_writes(begins),
            Name::DegradedDisk => process.disk.degrade(if begins { fault.amount as u64 } else { 0 }),
            Name::WrongClock if begins => process.set_clock(fault.amount, &mut self.u),
            Name::WrongClock => process.set_clock(0, &mut self.u),
            Name::SilentLink if begins => {
                let peers = (0..self.servers + self.sentinels).map(|n| Pid(n as u16));
                for peer in peers.filter(|peer| *peer != who && (is_variant || !fault.spares(*peer))) {
                    self.u.net.silence(who, peer);
                }
            }
            _ => {}
        }
    }

    /// Kills the process of a crash loop, and draws how long the next one lives.
    pub(super) fn crash_again(&mut self, number: usize) {
        let Some(pid) = self.active[number] else { return };
        self.kill(pid);
        let load = self.processes[pid.index()].disk.load_time();
        let shortest = if self.u.random.chance(500) { load } else { 0 };
        let life = self.u.random.between(shortest, load + LONGEST_LIFE);
        self.u.later(SUPERVISOR + 1 + life, Event::Crash { number });
    }

    fn kill(&mut self, pid: Pid) {
        if self.processes[pid.index()].program.is_some() {
            self.u.trace.say(self.u.now, || format!("server {} is killed", pid.0));
            self.processes[pid.index()].stop(true, &mut self.u);
            self.u.later(SUPERVISOR, Event::Start { pid });
        }
    }

    /// Draws the size of the data, as the time that a load or a snapshot takes from now on. Half of the runs have little.
    pub(super) fn grow_data(&mut self) {
        let Span { low, high } = self.scenario.load_ms;
        if high == 0 {
            return;
        }
        let most = (high - low) * 1000 / self.u.random.pick(&[1, 10, 100, 1000]);
        let time = low * 1000 + self.u.random.between(most / 2, most);
        self.u.trace.say(self.u.now, || format!("a load takes {} ms", time / 1000));
        self.processes[..self.servers].iter().for_each(|process| process.disk.set_load_time(time));
    }
}
