//! What happens to the servers of an archive and to its store.

use archive::catalog::Catalog;
use archive::format::{ID_FILE, ONLY_SHARD, TICKET_FILE};
use archive::plan::ShardPlan;
use service::drive::restore::Restore;

use super::store::Faults;
use super::{Expected, Run};
use crate::net::CALLER;
use crate::process::host::CONFIG;
use crate::process::server::{PORT, address, build};
use crate::world::Pid;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Store,
    Load,
    Save,
    Restart,
    RestartEmpty,
    Failover,
    Switchover,
    Clone,
    Restore,
    Takeover,
    Tidy,
}

impl Run<'_, '_, '_> {
    pub(super) fn fault(&mut self) -> Result<(), String> {
        use Fault::*;
        let common =
            [Store, Store, Store, Store, Save, Save, Restart, Restart, Restart, Failover, Switchover, Tidy, Tidy];
        let rare = [Load, RestartEmpty, Clone, Restore, Takeover];
        let fault = *self.random.pick(&[&common[..], &rare].concat());
        let any = self.random.pick(&self.members).pid;
        let pid = if self.random.chance(600) { self.primary } else { any };
        self.world.u.trace.say(self.world.u.now, || format!("{fault:?} at {}, primary {}", pid.0, self.primary.0));
        if !matches!(fault, Store | Load | Save) {
            self.members.iter_mut().for_each(|member| member.expected = Expected::Anything);
        }
        match fault {
            Store => self.break_store(pid),
            Load => self.load = *self.random.pick(&[0, 50, 400, 1000]),
            Save => self.send(pid, &["BGSAVE"]),
            Restart => self.restart(pid, false)?,
            RestartEmpty => self.restart(pid, true)?,
            Failover => self.fail_over(true)?,
            Switchover => self.fail_over(false)?,
            Clone => {
                let (clone, image) = (self.add_machine(), self.world.processes[pid.index()].disk.image());
                self.world.processes[clone.index()].disk.restore(image, &[CONFIG]);
                self.start(clone, None);
            }
            Restore => self.start_restored()?,
            Takeover => self.take_over(pid),
            Tidy => {
                self.stop_other_primaries();
                self.take_over(self.primary);
            }
        }
        Ok(())
    }

    fn break_store(&mut self, pid: Pid) {
        let mut rate = |rates: &[u64]| *self.random.pick(rates);
        let faults = Faults {
            refused: rate(&[0, 0, 100, 1000]),
            unanswered: rate(&[0, 100, 400]),
            delayed: rate(&[0, 200]),
            full: rate(&[0, 0, 1000]),
        };
        self.member(pid).faults = (faults, self.world.u.now + self.random.below(8_000_000));
    }

    /// Sends a command without waiting for its reply.
    pub(super) fn send(&mut self, pid: Pid, words: &[&str]) {
        let (conn, mut bytes) = (self.world.u.connect(self.operator, pid, PORT), Vec::new());
        resp::encode::command(&mut bytes, words);
        self.world.u.send(conn, CALLER, bytes);
    }

    pub(super) fn take_over(&mut self, pid: Pid) {
        self.member(pid).expected = Expected::Anything;
        self.send(pid, &["ARCHIVE", "TAKEOVER"]);
    }

    fn crash(&mut self, pid: Pid) {
        self.members.retain(|member| member.pid != pid);
        self.world.processes[pid.index()].stop(self.random.chance(700), &mut self.world.u);
    }

    pub(super) fn stop_other_primaries(&mut self) {
        let primary = self.primary;
        self.primaries().into_iter().filter(|pid| *pid != primary).for_each(|pid| self.crash(pid));
    }

    /// Whether it has the newest term, and has reported a time after one of its own writes.
    fn has_archived_writes(&mut self, pid: Pid) -> bool {
        let (id, reported) = (self.history(pid), self.member(pid).reported);
        let first = self.model.primaries.get(&id).and_then(|primary| primary.writes.first());
        let objects = self.objects.lock();
        let newest =
            objects.iter().rfind(|(key, _)| key.contains("/claims/")).map(|(_, it)| String::from_utf8_lossy(it));
        first.is_some_and(|(time, _)| Some(*time) < reported)
            && newest.is_some_and(|claim| claim.contains(&format!("\"history\": \"{id}\"")))
    }

    fn restart(&mut self, pid: Pid, is_wiped: bool) -> Result<(), String> {
        let primaries = self.primaries();
        let is_only_writer = primaries == [pid] && self.has_archived_writes(pid);
        if self.random.chance(400) {
            self.shut_down(pid)?;
        }
        self.crash(pid);
        if is_wiped {
            self.world.processes[pid.index()].disk.wipe(&[CONFIG, ID_FILE, TICKET_FILE]);
        }
        self.pass_up_to(2)?;
        self.start(pid, (!primaries.contains(&pid)).then_some(self.primary));
        if is_only_writer {
            let has_snapshot = self.world.processes[pid.index()].disk.look("dump.rdb".as_ref()).is_some();
            self.member(pid).expected = match (self.value(pid).is_empty(), has_snapshot) {
                (false, _) => Expected::Admitted,
                (true, false) => Expected::Fenced,
                // A snapshot without keys continues the archive only if the writer's own history saved it.
                (true, true) => Expected::Anything,
            };
        }
        if self.random.chance(300) {
            self.break_store(pid);
        }
        Ok(())
    }

    /// The steps of a clean shutdown: a save, and the last log.
    fn shut_down(&mut self, pid: Pid) -> Result<(), String> {
        self.ask(pid, &["BGSAVE"]);
        self.world.pass(self.world.u.now + super::TURN)?;
        let (scope, now, store) = (self.scope, self.world.u.now, self.store());
        let index = self.members.iter().position(|member| member.pid == pid).expect("it runs");
        let server = self.members[index].server;
        let (handle, archive) = super::archive_of(server);
        self.members[index].logs.turn(scope, now, store, move |logs, store| logs.finish(&handle, archive, store));
        self.observe(index)
    }

    /// Promotes a replica, which may lag. The old primary goes on for a while, or crashes and returns as a primary.
    fn fail_over(&mut self, has_crashed: bool) -> Result<(), String> {
        let (old, primaries) = (self.primary, self.primaries());
        let mut followers: Vec<Pid> =
            self.members.iter().map(|it| it.pid).filter(|it| !primaries.contains(it)).collect();
        if followers.is_empty() {
            return Ok(());
        }
        let new = followers.swap_remove(self.random.below(followers.len() as u64) as usize);
        self.world.u.net.cut(old, new, true);
        if self.random.chance(300) {
            self.pass_up_to(3)?;
        }
        if has_crashed {
            self.crash(old);
        }
        if self.random.chance(400) {
            self.break_store(new);
        }
        self.ask(new, &["REPLICAOF", "NO", "ONE"]);
        self.world.u.net.cut(old, new, false);
        self.note_primaries();
        (self.primary, self.world.choices) = (new, self.world.choices + 1);
        if self.random.chance(700) {
            self.pass_up_to(4)?;
        }
        if has_crashed {
            self.start(old, None);
            if primaries == [old] && self.has_archived_writes(new) {
                self.member(old).expected = Expected::Fenced;
            }
            self.pass_up_to(4)?;
        }
        self.follow(followers.into_iter().chain([old]).collect());
        Ok(())
    }

    fn follow(&mut self, followers: Vec<Pid>) {
        for pid in followers {
            self.ask(pid, &["REPLICAOF", &address(self.primary).to_string(), &PORT.to_string()]);
        }
    }

    /// Restores the latest data on a new machine, which starts beside the primary or in its place.
    fn start_restored(&mut self) -> Result<(), String> {
        let store = self.store();
        let Ok(catalog) = Catalog::read(&store) else { return Ok(()) };
        let Some(shard) = catalog.shards.get(ONLY_SHARD) else { return Ok(()) };
        let Ok(Some(plan)) = ShardPlan::latest(&store, ONLY_SHARD, shard) else { return Ok(()) };
        let pid = self.add_machine();
        let process = &mut self.world.processes[pid.index()];
        let server =
            build(self.world.template, process.clock.clone(), process.new_desk(false), &process.disk, None, None)?;
        let mut restore = Restore::new(&server);
        let replayed = plan.base_info(&store).and_then(|info| plan.restore(&store, &info, &mut restore, &|_| ()));
        replayed.map_err(|error| error.to_string())?;
        restore.set_position(&plan.position(restore.offset()));
        restore.save()?;
        process.disk.place(ID_FILE, catalog.format.deployment.clone().into_bytes());
        process.disk.place(TICKET_FILE, plan.ticket(shard, true, restore.offset()).to_text().into_bytes());
        self.start(pid, None);
        if self.random.chance(500) {
            self.primary = pid;
            self.stop_other_primaries();
            self.follow(self.members.iter().map(|member| member.pid).filter(|other| *other != pid).collect());
            self.pass_up_to(50)?;
        }
        Ok(())
    }
}
