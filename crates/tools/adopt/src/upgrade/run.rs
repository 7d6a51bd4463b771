//! Prints the plan, and carries it out step by step.

use std::time::{Duration, Instant};

use cluster_admin::order::{Members, Step, Way};
use discovery::Unready;
use inspect::picture::{Picture, Server};
use topology::interrupt::Interrupt;

use super::error::{Error, Result};
use super::fleet::Fleet;
use super::release::Release;
use super::words::{Request, Target};
use super::{effects, members};
use crate::error::Error as Common;
use crate::screen::{self, Screen};
use crate::work::Seen;

/// The interval between two polls.
const INTERVAL: Duration = Duration::from_millis(50);

/// An upgrade under way.
pub struct Upgrade {
    pub fleet: Fleet,
    pub screen: Screen,
    ours: Release,
    within: Duration,
    interrupt: Interrupt,
}

pub fn run(request: &Request, ours: Release) -> Result<()> {
    let mut fleet = Fleet::open(&request.target)?;
    let picture = fleet.read_all();
    screen::print(&format!("This program is {ours}.\n\n{}\n", table(&fleet.names, &picture)))?;
    for name in &fleet.vanished {
        screen::print(&format!(
            "{name} is left out: it is no member, is unreachable and has stopped replicating.\n\n"
        ))?;
    }
    let is_down = picture.servers.iter().any(|it| it.away.is_some()) && matches!(request.target, Target::Folder(_));
    let hint = if is_down { "\n`rubellite up` starts the servers that are down." } else { "" };
    let members =
        members::read(&fleet.names, &picture, &ours).map_err(|problems| Error::Unhealthy { problems, hint })?;
    let homes = members.homes(request.same_primaries);
    let steps = members.steps(&homes);
    if steps.is_empty() {
        return Ok(screen::print("All servers already run this version.\n")?);
    }
    screen::print(&plan(&members, &steps, &homes))?;
    screen::print(&effects::describe(&fleet, &picture.servers, &members, &steps)?)?;
    let mut blockers: Vec<Error> = members.dangers(&steps).into_iter().map(Error::DataLoss).collect();
    blockers.extend(effects::missing_commands(&fleet, &members, &steps)?);
    let has_failover = steps.iter().any(|step| matches!(step, Step::HandOver { .. }));
    let mut servers = picture.servers.iter().enumerate();
    let lacks_login = servers.any(|(at, it)| it.is_member() && it.has_member_password() && !fleet.is_member_user(at));
    blockers.extend((has_failover && lacks_login).then_some(Error::NotMemberUser));
    if !blockers.is_empty() {
        return Err(Error::Blocked(blockers));
    }
    if !request.apply {
        return Ok(screen::print("\nNothing was changed. Rerun with --apply to carry out the plan.\n")?);
    }
    screen::print("\n")?;
    let interrupt = Interrupt::listen().map_err(Common::process)?;
    let mut upgrade = Upgrade { fleet, screen: Screen::default(), ours, within: request.within, interrupt };
    upgrade.go(&homes, &steps).map_err(|cause| {
        let picture = upgrade.fleet.read_all();
        Error::Stopped { cause: Box::new(cause), table: table(&upgrade.fleet.names, &picture) }
    })
}

/// The role and release of each server.
fn table(names: &[String], picture: &Picture) -> String {
    let rows = names.iter().zip(&picture.servers).map(|(name, server)| {
        let release = if server.info.is_empty() { server.silence() } else { Release::of(server).to_string() };
        [name.clone(), server.role().to_owned(), release]
    });
    let rows: Vec<[String; 3]> = rows.collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let (name, role) = (width(0), width(1));
    rows.iter().map(|row| format!("  {:name$}  {:role$}  {}\n", row[0], row[1], row[2])).collect()
}

fn plan(members: &Members, steps: &[Step], homes: &[usize]) -> String {
    let mut text = String::from("Plan:\n");
    for (number, step) in (1..).zip(steps) {
        text.push_str(&format!("  {number}. {}\n", line(members, *step, homes)));
    }
    let alone = |step: &&Step| matches!(step, Step::HandOver { from, .. } if members.0[*from].way == Way::Alone);
    if let Some(Step::HandOver { from, .. }) = steps.iter().find(alone) {
        text.push_str(&format!(
            "Without Sentinel or Cluster, clients that know only {} cannot write until it is the primary again.\n",
            members.0[*from].name
        ));
    }
    text
}

/// A step as people read it.
fn line(members: &Members, step: Step, homes: &[usize]) -> String {
    let name = |at: usize| &members.0[at].name;
    match step {
        Step::Restart(at) => format!("restart {}", name(at)),
        Step::Pause(at) => {
            let keys = members.0[at].keys;
            format!("restart {} without a failover: its {keys} keys are unavailable meanwhile", name(at))
        }
        Step::HandOver { from, to } if matches!(members.0[from].way, Way::Sentinels(_)) && !homes.contains(&to) => {
            format!("fail over from {} to the replica that the Sentinels choose", name(from))
        }
        Step::HandOver { from, to } => format!("fail over from {} to {}", name(from), name(to)),
    }
}

impl Upgrade {
    fn go(&mut self, homes: &[usize], planned: &[Step]) -> Result<()> {
        let mut members = self.settle()?;
        while let Some(step) = members.next(homes) {
            if let Some(danger) = members.dangers(&[step]).pop() {
                return Err(Error::DataLoss(danger));
            }
            if matches!(step, Step::Pause(_)) && !planned.contains(&step) {
                return Err(Error::Unplanned(line(&members, step, homes)));
            }
            self.screen.begin(&line(&members, step, homes));
            let result = match step {
                Step::Restart(at) | Step::Pause(at) => self.restart(at),
                Step::HandOver { from, to } => self.hand_over(&members, from, to, homes.contains(&to)),
            };
            let settled = result.and_then(|()| self.settle());
            self.screen.end(settled.is_ok());
            members = settled?;
        }
        Ok(screen::print(&format!("All servers run {} now.\n", self.ours))?)
    }

    /// Waits until all servers are ready, and every replica has reached the offset that its primary had then.
    fn settle(&mut self) -> Result<Members> {
        let ours = self.ours.clone();
        let mut goals: Option<Vec<u64>> = None;
        self.wait("waiting for all servers to be healthy", |fleet| {
            let (picture, earlier) = (fleet.read_all(), goals.take());
            let members =
                match (members::transition(&fleet.names, &picture), members::read(&fleet.names, &picture, &ours)) {
                    (Some(state), _) => return Ok(Seen::NotYet(state)),
                    (None, Err(problems)) => return Ok(Seen::NotYet(problems.join("; "))),
                    (None, Ok(members)) => members,
                };
            let (all, offset) = (0..picture.servers.len(), |at: usize| picture.servers[at].info.offset());
            let goals = goals.insert(earlier.unwrap_or_else(|| all.map(|at| offset(members.leader(at))).collect()));
            Ok(match (0..goals.len()).find(|at| offset(*at) < goals[*at]) {
                Some(at) => Seen::NotYet(format!("{} is behind its primary", fleet.names[at])),
                None => Seen::Is(members),
            })
        })
    }

    /// Restarts a server, and waits until it is back in its role with this program.
    fn restart(&mut self, at: usize) -> Result<()> {
        let process = |server: &Server| (server.info.text("run_id").to_owned(), server.info.int("process_id"));
        let (name, ours) = (self.fleet.names[at].clone(), self.ours.clone());
        let before = self.read(at)?;
        self.fleet.restart(at, self.within)?;
        self.wait("waiting for the restart", |fleet| {
            let server = match answer(fleet, at) {
                Seen::Is(server) if process(&server) != process(&before) => server,
                Seen::Is(_) => return Ok(Seen::NotYet(format!("{name} has not restarted yet"))),
                Seen::NotYet(state) => return Ok(Seen::NotYet(state)),
            };
            if ours.replaces(&server) {
                let (found, expected) = (Box::new(Release::of(&server)), Box::new(ours.clone()));
                return Err(Error::WrongRelease { server: name.clone(), found, expected });
            }
            if before.is_replica() && !server.is_replica() && !server.is_in_cluster() && !before.is_member() {
                if let Err(why @ Unready::Loading { .. }) = server.readiness() {
                    return Ok(Seen::NotYet(format!("{name} {why}")));
                }
                // Its files do not name its primary.
                fleet.ask(at, &["REPLICAOF", before.info.text("master_host"), before.info.text("master_port")])?;
            }
            Ok(Seen::Is(()))
        })
    }

    pub fn read(&mut self, at: usize) -> Result<Server> {
        self.wait("waiting for the server", |fleet| Ok(answer(fleet, at)))
    }

    /// Polls for at most `--within`.
    pub fn wait<T>(&mut self, what: &'static str, mut poll: impl FnMut(&mut Fleet) -> Result<Seen<T>>) -> Result<T> {
        let begun = Instant::now();
        loop {
            if self.interrupt.came() {
                return Err(Common::Interrupted.into());
            }
            match poll(&mut self.fleet)? {
                Seen::Is(found) => return Ok(found),
                Seen::NotYet(state) if begun.elapsed() > self.within => {
                    return Err(Error::TimedOut { what, seconds: self.within.as_secs(), state });
                }
                Seen::NotYet(state) => self.screen.progress(&state),
            }
            std::thread::sleep(INTERVAL);
        }
    }
}

/// A complete reading of a server, once it gives one.
pub fn answer(fleet: &mut Fleet, at: usize) -> Seen<Server> {
    match fleet.read(at) {
        server if server.failure().is_none() => Seen::Is(server),
        server => Seen::NotYet(format!("{} is unreachable: {}", fleet.names[at], server.silence())),
    }
}
