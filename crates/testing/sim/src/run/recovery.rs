//! Durable groups without a complete copy: the fault that leaves one with two histories, and the operator's choice of a server.

use ::cluster::Slot;
use discovery::Fields;
use roster::{CopyInfo, best_copy};

use super::World;
use super::cluster::view_of;
use crate::net::Rejection;
use crate::process::appender::list_key;
use crate::world::Pid;

/// More than a successor appends in the longest fault.
const UNCOMMITTED_BYTES: usize = 200_000;

impl World<'_> {
    /// A primary loses its power with a large write that no replica has. False if the group is not healthy.
    pub(super) fn begin_power_in_turn(&mut self, primary: Pid) -> bool {
        let Some(tags) = self.durable.as_ref().filter(|_| self.is_healthy()).map(|watch| watch.tags.clone()) else {
            return false;
        };
        self.reset(Rejection::all_of(primary));
        self.order(primary, &["CLIENT", "DURABILITY", "ASYNC"]);
        for tag in tags {
            self.order(primary, &["SET", &format!("{{{tag}}}uncommitted"), &"x".repeat(UNCOMMITTED_BYTES)]);
        }
        self.power_off_idle(primary);
        true
    }

    /// The other servers of its group lose their power too, and all return.
    pub(super) fn end_power_in_turn(&mut self, primary: Pid) {
        let group = self.durable.as_ref().map_or_default(|watch| watch.group_of(primary));
        group.iter().for_each(|pid| self.power_off_idle(*pid));
        group.into_iter().chain([primary]).for_each(|pid| self.revive(pid));
    }

    /// The disk has kept everything, but the server cannot prove that.
    fn power_off_idle(&mut self, pid: Pid) {
        let process = &mut self.processes[pid.index()];
        if process.program.is_some() {
            process.disk.restore(process.disk.image(), &[]);
            process.stop(false, &mut self.u);
            self.durable.iter_mut().for_each(|watch| _ = watch.intact.insert(pid));
        }
    }

    /// The server that `doctor` would name, by `INFO` alone. It is an error if another has kept an acknowledged write that it lacks.
    pub(super) fn choose_for_recovery(&mut self, servers: &[Pid]) -> Result<Option<Pid>, String> {
        let mut describe = |pid: &Pid| {
            let info = Fields::of_lines(&self.processes[pid.index()].server_mut()?.ask(&["INFO"], &mut self.u));
            Some((*pid, CopyInfo::from_info(|name| info.get(name), info.keys())))
        };
        let Some(chosen) = best_copy(servers.iter().filter_map(&mut describe)) else { return Ok(None) };
        let kept = self.kept_writes(chosen);
        for other in servers {
            if self.kept_writes(*other).iter().zip(&kept).any(|(theirs, own)| theirs > own) {
                return Err(format!("server {} ranks first, and lacks writes that server {} has", chosen.0, other.0));
            }
        }
        Ok(Some(chosen))
    }

    /// For each list, how much of what clients have seen is on this server. Lists of other shards count as empty.
    fn kept_writes(&mut self, pid: Pid) -> Vec<usize> {
        let (Some(watch), Some(server)) = (&self.durable, self.processes[pid.index()].server_mut()) else {
            return Vec::new();
        };
        let (view, history) = (view_of(server), &watch.record.borrow().history);
        let kept = |(list, tag): (usize, &String)| {
            let key = list_key(tag);
            let is_ours = view.as_ref().is_none_or(|view| view.is_my_shards(Slot::of(key.as_bytes())));
            if is_ours { history.common_prefix(list, &server.elements(key.as_bytes())) } else { 0 }
        };
        watch.tags.iter().enumerate().map(kept).collect()
    }
}
