//! What servers promise to keep in files of which nobody reads before the next start.
//!
//! | promised by | there in every later life |
//! |---|---|
//! | a BGSAVE that has succeeded | every write that was answered before it began |
//! | ACL SAVE | the users of that moment |
//!
//! A server that has neither an append-only file nor a snapshot begins with nothing, which is no news to anybody.

use super::World;
use crate::process::server::ServerProgram;
use crate::world::{Micros, Pid};

/// The file of users, and what is in it at first.
const USERS: &str = "users.acl";
const FIRST_USERS: &[u8] = b"user default on nopass ~* &* +@all\n";

/// What one server has promised.
#[derive(Clone, Default)]
pub(super) struct Kept {
    /// The snapshot under way: in which life, since when, and how many had ended before.
    saving: Option<(u32, Micros, u64)>,
    /// What was answered before this moment is in the snapshot file.
    snapshot: Micros,
    /// How many users somebody has wanted.
    wanted: usize,
    users: Vec<String>,
}

impl World<'_> {
    /// Puts there what a server must find at its first start.
    pub(super) fn prepare_files(&mut self, pid: Pid) {
        if self.template.config.security.aclfile == USERS.as_bytes() {
            self.processes[pid.index()].disk.place(USERS, FIRST_USERS.to_vec());
        }
    }

    /// Somebody asks for a snapshot.
    pub(super) fn begin_save(&mut self, pid: Pid) {
        let process = &mut self.processes[pid.index()];
        let life = process.life;
        let Some(server) = process.server_mut() else { return };
        let (ended, _) = server.saves();
        if server.ask(&["BGSAVE"], &mut self.u).starts_with('+') {
            self.kept[pid.index()].saving = Some((life, self.u.now, ended));
        }
        process.nudge(&mut self.u);
    }

    /// Somebody adds a user, and has the file written.
    pub(super) fn add_user(&mut self, pid: Pid) {
        let (process, kept) = (&mut self.processes[pid.index()], &mut self.kept[pid.index()]);
        let Some(server) = process.server_mut() else { return };
        kept.wanted += 1;
        let name = format!("user-{}", kept.wanted);
        server.ask(&["ACL", "SETUSER", &name, "on"], &mut self.u);
        if server.ask(&["ACL", "SAVE"], &mut self.u) == "+OK\r\n" && !server.has_ended() {
            kept.users.push(name);
        }
        process.nudge(&mut self.u);
    }

    /// Looks whether the snapshot under way has ended, and how.
    pub(super) fn watch_save(&mut self, pid: Pid) {
        let Some(kept) = self.kept.get_mut(pid.index()) else { return };
        let (Some((life, since, before)), Some(server)) = (kept.saving, self.processes[pid.index()].server()) else {
            return;
        };
        let (ended, good) = server.saves();
        if self.processes[pid.index()].life != life {
            kept.saving = None;
        } else if ended > before {
            kept.saving = None;
            if good && !server.has_ended() {
                kept.snapshot = since;
            }
        }
    }

    /// A server has started: what it has promised must be there.
    pub(super) fn recall(&mut self, pid: Pid) {
        let process = &mut self.processes[pid.index()];
        let life = process.life;
        let Some(server) = process.server_mut() else { return };
        let kept = &self.kept[pid.index()];
        for name in &kept.users {
            let found = server.ask(&["ACL", "GETUSER", name], &mut self.u);
            assert!(found.contains("flags"), "server {} has forgotten {name}, which ACL SAVE has kept", pid.0);
        }
        if !self.scenario.patient || self.chosen.0 != pid || life == 1 || server.is_durable() {
            return;
        }
        // What its former life has answered and is still on the way is no promise any more.
        self.chosen.1 = life;
        self.ledger.excuse_since(kept.snapshot);
        for promise in self.ledger.in_force() {
            let is_there = server.glance(promise.key.as_bytes());
            assert!(is_there, "{} is lost, and server {} had saved a snapshot with it", promise.key, pid.0);
        }
    }
}

impl ServerProgram<'_> {
    /// How many snapshot files were tried, and whether the last one is good.
    fn saves(&self) -> (u64, bool) {
        let saving = self.server.persistence.status().history;
        (saving.saves, saving.last_ok)
    }
}
