//! What a user does to the hosts and the layout before running the tool.

use super::World;
use crate::world::Pid;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Change {
    Grow,
    Shrink,
    /// Of a host that still runs.
    Replace,
    ReplaceLost,
    Refill,
    /// Of so many that the others cannot hold an election.
    RefillPrimaries,
}

impl Change {
    pub fn needs_remove(self) -> bool {
        matches!(self, Change::Shrink | Change::Replace)
    }

    /// Whether the previous layout is still valid.
    pub fn is_reversible(self) -> bool {
        matches!(self, Change::Grow | Change::Shrink | Change::Replace)
    }
}

impl World<'_> {
    /// Makes a random change of a new kind. All copies must be in sync, because it may destroy one of each shard.
    pub(super) fn change_layout(&mut self) -> Change {
        let (mut lines, mut random) = (self.layouts.lines.clone(), self.u.random.fork());
        let size = lines[0].len();
        let resize = if self.layouts.unused.len() > size { Change::Grow } else { Change::Shrink };
        let mut kinds =
            vec![resize, resize, Change::Replace, Change::ReplaceLost, Change::Refill, Change::RefillPrimaries];
        kinds.retain(|kind| !self.covered.contains(&format!("{kind:?}")));
        let change = if kinds.is_empty() { resize } else { *random.pick(&kinds) };
        // The order of lines and nodes must not matter.
        lines.iter_mut().for_each(|line| line.rotate_left(random.below(size as u64) as usize));
        let first = random.below(lines.len() as u64) as usize;
        lines.rotate_left(first);
        let is_primary = |pid: &Pid| self.processes[pid.index()].server().is_some_and(|it| it.is_primary());
        let primaries = Vec::from_iter(lines.concat().into_iter().filter(is_primary));
        if random.chance(500) {
            lines[first].sort_by_key(|pid| !is_primary(pid));
        }
        match change {
            Change::Grow => lines.insert(first, (0..size).map(|_| self.add_host()).collect()),
            Change::Shrink => drop(lines.remove(0)),
            Change::Replace => lines[first][0] = self.add_host(),
            Change::ReplaceLost => {
                let lost = std::mem::replace(&mut lines[first][0], self.add_host());
                self.remove_host(lost);
            }
            Change::Refill => self.wipe_host(lines[first][0]),
            Change::RefillPrimaries => primaries[..lines.len().div_ceil(2)].iter().for_each(|pid| self.wipe_host(*pid)),
        }
        self.u.trace.say(self.u.now, || format!("layout after {change:?}: {lines:?}"));
        self.layouts.lines = lines;
        change
    }

    pub(super) fn add_host(&mut self) -> Pid {
        let pid = self.layouts.unused.pop_first().expect("the scenario has spares for a shard and one more host");
        self.revive(pid);
        pid
    }

    /// A later layout may list its address again.
    pub(super) fn remove_host(&mut self, pid: Pid) {
        self.layouts.unused.insert(pid);
        self.wipe_host(pid);
    }

    fn wipe_host(&mut self, pid: Pid) {
        let process = &mut self.processes[pid.index()];
        process.stop(self.u.random.chance(500), &mut self.u);
        process.disk.wipe(&[]);
        self.durable.iter_mut().for_each(|watch| _ = watch.copies.remove(&pid));
        self.revive(pid);
    }
}
