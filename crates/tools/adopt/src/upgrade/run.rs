//! Looks, tells, and goes from step to step.

use std::time::{Duration, Instant};

use cluster_admin::order::{DataLoss, Members, Step, Way};
use inspect::picture::Server;
use topology::interrupt::Interrupt;

use super::effects;
use super::fleet::Fleet;
use super::look::{Release, offset, read};
use super::words::{Request, Target};
use super::{print, views};
use crate::screen::Screen;
use crate::work::Seen;

/// How often is looked.
const INTERVAL: Duration = Duration::from_millis(50);

/// An upgrade under way.
pub struct Upgrade {
    pub fleet: Fleet,
    pub screen: Screen,
    ours: Release,
    within: Duration,
    interrupt: Interrupt,
}

/// The error is a line for people and the exit code.
pub fn run(request: &Request, ours: Release) -> Result<(), (String, i32)> {
    let in_the_way = |line| (line, 1);
    let code = if matches!(request.target, Target::Folder(_)) { 1 } else { 2 };
    let fleet = Fleet::open(&request.target).map_err(|line| (line, code))?;
    let servers = fleet.look();
    print(&format!("This program is {ours}.\n\n{}\n", table(&fleet, &servers))).map_err(in_the_way)?;
    let is_down = servers.iter().any(|server| server.away.is_some()) && matches!(request.target, Target::Folder(_));
    let hint = if is_down { "\n`rubellite up` starts the servers that are down." } else { "" };
    let members = read(&fleet.names(), &servers, &ours, &|address| fleet.run_id_at(address))
        .map_err(|wrong| (format!("all servers must be healthy first:\n  {}{hint}", wrong.join("\n  ")), 1))?;
    let homes = members.homes(request.same_primaries);
    let steps = members.steps(&homes);
    if steps.is_empty() {
        return print("All servers already run this version.\n").map_err(in_the_way);
    }
    print(&plan(&members, &steps, &homes)).map_err(in_the_way)?;
    effects::describe(&fleet, &servers, &members, &steps).and_then(|text| print(&text)).map_err(in_the_way)?;
    let mut dangers: Vec<String> = members.dangers(&steps).iter().map(with_remedy).collect();
    dangers.extend(effects::missing_commands(&fleet, &members, &steps).map_err(in_the_way)?);
    if !dangers.is_empty() {
        return Err((dangers.join("\n"), 1));
    }
    if !request.apply {
        return print("\nNothing was changed. Rerun with --apply to carry out the plan.\n").map_err(in_the_way);
    }
    print("\n").map_err(in_the_way)?;
    let interrupt = Interrupt::listen().map_err(|error| in_the_way(error.to_string()))?;
    let mut upgrade = Upgrade { fleet, screen: Screen::default(), ours, within: request.within, interrupt };
    upgrade.go(&homes, &steps).map_err(|line| {
        let standing = table(&upgrade.fleet, &upgrade.fleet.look());
        (format!("{line}\n\nCurrent state:\n{standing}\nThe upgrade has stopped. Rerun the command to resume."), 1)
    })
}

/// Who runs what.
fn table(fleet: &Fleet, servers: &[Server]) -> String {
    let rows = fleet.seats.iter().zip(servers).map(|(seat, server)| {
        let release = if server.info.is_empty() { server.silence() } else { Release::of(server).to_string() };
        [seat.name.clone(), server.role().to_owned(), release]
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

fn with_remedy(loss: &DataLoss) -> String {
    format!("{loss}. Run CONFIG SET appendonly yes and CONFIG REWRITE first")
}

impl Upgrade {
    fn go(&mut self, homes: &[usize], planned: &[Step]) -> Result<(), String> {
        let mut members = self.settle()?;
        while let Some(step) = members.next(homes) {
            if let Some(danger) = members.dangers(&[step]).pop() {
                return Err(with_remedy(&danger));
            }
            if matches!(step, Step::Pause(_)) && !planned.contains(&step) {
                return Err(format!(
                    "no replica can take over, and the plan does not include: {}",
                    line(&members, step, homes)
                ));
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
        print(&format!("All servers run {} now.\n", self.ours))
    }

    /// Waits until all are well and every replica has what its primary had when it was first seen to follow.
    fn settle(&mut self) -> Result<Members, String> {
        let ours = self.ours.clone();
        let mut goals: Option<Vec<i64>> = None;
        self.wait("waiting for all servers to be healthy", |fleet| {
            let servers = fleet.look();
            if let Some(stale) = views::disagreement(&fleet.names(), &servers) {
                goals = None;
                return Ok(Seen::NotYet(stale));
            }
            let members = match read(&fleet.names(), &servers, &ours, &|address| fleet.run_id_at(address)) {
                Ok(members) => members,
                Err(wrong) => {
                    goals = None;
                    return Ok(Seen::NotYet(wrong.join("; ")));
                }
            };
            let goals = goals
                .get_or_insert_with(|| (0..servers.len()).map(|at| offset(&servers[members.leader(at)])).collect());
            let late = (0..servers.len()).find(|at| offset(&servers[*at]) < goals[*at]);
            Ok(match late {
                Some(at) => Seen::NotYet(format!("{} is behind its primary", fleet.seats[at].name)),
                None => Seen::Is(members),
            })
        })
    }

    /// Starts a server anew, and waits until it has come back as what it was, with this program.
    fn restart(&mut self, at: usize) -> Result<(), String> {
        let process = |server: &Server| (server.info.text("run_id").to_owned(), server.info.int("process_id"));
        let before = self.fleet.seats[at].look();
        self.fleet.restart(at, self.within)?;
        let ours = self.ours.clone();
        self.wait("waiting for the restart", |fleet| {
            let (name, server) = (&fleet.seats[at].name, fleet.seats[at].look());
            if server.info.is_empty() {
                return Ok(Seen::NotYet(format!("{name} is unreachable: {}", server.silence())));
            }
            if process(&server) == process(&before) {
                return Ok(Seen::NotYet(format!("{name} has not restarted yet")));
            }
            let release = Release::of(&server);
            if release.is_replaced_by(&ours, server.process.is("here", "yes")) {
                return Err(format!(
                    "{name} restarted with {release} instead of {ours}: is the new version installed there?"
                ));
            }
            if before.is_replica() && !server.is_replica() && !server.is_in_cluster() && !server.info.is("loading", "1")
            {
                // No file has told it whom it follows.
                let (host, port) = (before.info.text("master_host"), before.info.text("master_port"));
                fleet.connect(at)?.ask(&["REPLICAOF", host, port])?;
            }
            Ok(Seen::Is(()))
        })
    }

    /// Looks until it is there, as long as a server may take.
    pub fn wait<T>(
        &mut self,
        what: &str,
        mut look: impl FnMut(&Fleet) -> Result<Seen<T>, String>,
    ) -> Result<T, String> {
        let begun = Instant::now();
        loop {
            self.interrupt.check().map_err(|error| error.to_string())?;
            match look(&self.fleet)? {
                Seen::Is(found) => return Ok(found),
                Seen::NotYet(state) if begun.elapsed() > self.within => {
                    return Err(format!("timed out {what} after {} s: {state}", self.within.as_secs()));
                }
                Seen::NotYet(state) => self.screen.progress(&state),
            }
            std::thread::sleep(INTERVAL);
        }
    }
}
