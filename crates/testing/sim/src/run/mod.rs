//! One universe, from its beginning to its end.
//!
//! ```text
//!   start ─► ready ─► faults happen, clients write ─► heal: all faults are over, everybody runs ─► converge ─► final checks
//! ```

mod archive;
mod availability;
mod blackout;
mod classic;
mod cluster;
mod cluster_restart;
mod durable;
mod files;
mod group;
mod groups;
mod happen;
mod layouts;
mod maintenance;
mod moves;
mod neighbor;
mod operator;
mod outages;
mod owners;
mod proxy;
mod recovery;
mod restarts;
mod shared;
mod sickness;
mod site_values;
mod site_watch;
mod sites;
mod spread;
mod startup;
mod unfit;
mod watch;
mod zones;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use node::server::Server;
use roster::weaken::Rule;

use crate::check::{Ledger, Violation};
use crate::fault::{Fault, plan, stretch};
use crate::net::{CALLED, ConnId, Packet};
use crate::process::administrator::Roll;
use crate::process::client::{ClientProgram, Finding};
use crate::process::host::CONFIG;
use crate::process::sentinel;
use crate::process::server::{ServerProgram, build};
use crate::process::{Process, Program, Template};
use crate::progress::Progress;
use crate::random::Random;
use crate::scenario::Scenario;
use crate::settings::Settings;
use crate::world::{Event, Micros, Pid, Universe};

/// How often it is looked whether something outside of the universe's own events is to be done.
const SLICE: Micros = 100_000;
/// After so long somebody starts a server again that has ended itself.
const RESTART: Micros = 700_000;
/// After so long a supervisor does, in a scenario that checks availability.
const SUPERVISOR: Micros = 100_000;
/// After so long without agreement the operator looks for groups that have no complete copy.
const OPERATOR: Micros = 4_000_000;
/// Lives of servers and Sentinels in one universe.
const LIVES: usize = 4096;

/// What is to be run.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    /// The universe.
    pub seed: u64,
    /// Of the faults that the seed draws, only these.
    pub keep: Option<Vec<usize>>,
    /// Whether every event is told.
    pub loud: bool,
}

/// What has come out.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// What does not hold, if anything.
    pub violation: Option<Violation>,
    /// A hash over everything that has happened.
    pub hash: u64,
    /// How many events that was.
    pub events: u64,
    /// How long, in the universe's time.
    pub micros: Micros,
    /// The faults that the seed has drawn.
    pub faults: usize,
    /// What the clients have achieved.
    pub progress: Progress,
    /// Acknowledged writes that `WAIT` has confirmed on a replica.
    pub replicated: usize,
    /// How often another server became the primary.
    pub choices: usize,
    /// How long it took to agree after everything was healed.
    pub healed_in: Micros,
    /// The longest time for which a write was due and none was acknowledged.
    pub longest_outage: Micros,
    /// Slots of a cluster that went to another primary.
    pub moves: usize,
    /// The longest time for which two nodes took writes for one slot.
    pub both: Micros,
    /// With `layouts` or rounds of moves: the kinds of changes, steps and faults that have happened.
    pub covered: BTreeSet<String>,
}

/// Where the servers of a universe live. They are shared by their threads, so they stay until its end.
struct Arena {
    lives: Vec<OnceCell<Box<Server>>>,
}

impl Arena {
    fn put(&self, server: Server) -> &Server {
        let free = self.lives.iter().find(|life| life.get().is_none()).expect("a universe does not need so many lives");
        free.get_or_init(|| Box::new(server))
    }
}

/// Runs a universe.
pub fn run(scenario: &Scenario, template: &Template, orders: &Orders) -> Outcome {
    roster::weaken::set(scenario.weakened);
    roster::weaken::forbid_guesses();
    let arena = Arena { lives: (0..LIVES).map(|_| OnceCell::new()).collect() };
    let settings = Settings::draw(scenario, orders.seed);
    let template = template.with(&settings.scenario.server);
    let mut world = World::new(&settings, &template, orders, &arena);
    let lived = catch_unwind(AssertUnwindSafe(|| world.live().and_then(|()| world.check_codecs())));
    let has_panicked = lived.is_err();
    let lived = lived.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        Err(text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default())
    });
    let mut violation = lived.err().map(|what| Violation { at: world.u.now, what });
    let mut progress = Progress { outages: world.availability.outage.excused, ..world.progress };
    if let Some(watch) = &world.durable {
        progress.acknowledged += watch.record.borrow().history.acknowledged;
        if violation.take_if(|_| watch.is_unprotected && !has_panicked).is_some() {
            progress.stopped = 1;
        }
    }
    progress.comparisons = world.u.comparisons_started.len();
    progress.compared = world.u.comparisons_started.intersection(&world.u.comparisons_finished).count();
    let cluster = world.cluster.as_ref();
    let (promises, replicated) =
        cluster.map_or((world.ledger.len(), world.ledger.with_replicas(1)), cluster::Watch::promises);
    progress.acknowledged += promises;
    progress.excused += cluster.map_or(world.ledger.excused, |watch| watch.excused);
    Outcome {
        violation,
        hash: world.u.trace.hash(),
        events: world.u.events,
        micros: world.u.now,
        faults: world.faults.len(),
        progress,
        replicated,
        choices: cluster.map_or(world.choices, |watch| watch.promotions),
        healed_in: world.healed_in,
        longest_outage: world.availability.outage.longest,
        moves: cluster.map_or(0, |watch| watch.bench.borrow().moved),
        both: cluster.map_or(0, |watch| watch.longest_both),
        covered: world.covered.clone(),
    }
}

struct World<'s> {
    u: Universe,
    settings: &'s Settings,
    scenario: &'s Scenario,
    template: &'s Template,
    arena: &'s Arena,
    processes: Vec<Process<'s>>,
    servers: usize,
    sentinels: usize,
    think: Micros,
    faults: Vec<Fault>,
    /// When all faults are over.
    faults_end: Micros,
    /// Whom the faults under way have hit.
    active: Vec<Option<Pid>>,
    /// Whom faults have hit.
    hit: Vec<Option<Pid>>,
    elections: watch::Elections,
    /// The life of each server, and whether it was a primary when it was last looked at.
    roles: Vec<(u32, bool)>,
    keep: Option<Vec<usize>>,
    ledger: Ledger,
    /// What neither the ledger nor a watch counts.
    progress: Progress,
    maintenance: maintenance::Maintenance,
    outages: outages::Outages,
    availability: availability::Watch,
    /// What servers have promised to keep in files.
    kept: Vec<files::Kept>,
    /// The server that is to be the primary, by who sees everything, and which life of it.
    chosen: (Pid, u32),
    chosen_at: Micros,
    choices: usize,
    healed_in: Micros,
    /// What is known of a cluster, where the servers are one.
    cluster: Option<cluster::Watch>,
    /// What is known of rosters and the history, where that must be linearizable.
    durable: Option<durable::Watch>,
    /// What is known of a `group`, where the servers are one.
    group: group::Group,
    layouts: layouts::Layouts,
    owners: owners::Owners,
    /// See [`Outcome::covered`].
    covered: BTreeSet<String>,
    /// What the administrators of shared users were told.
    roll: Rc<RefCell<Roll>>,
}

impl<'s> World<'s> {
    fn new(settings: &'s Settings, template: &'s Template, orders: &Orders, arena: &'s Arena) -> Self {
        let (scenario, mut u) = (&settings.scenario, Universe::new(orders.seed, orders.loud));
        u.slow_apply = scenario.slow_apply;
        u.trace.say(0, || format!("servers have {:?}, Sentinels {:?}", scenario.server, scenario.sentinel));
        let mut shape = u.random.fork();
        let shards = scenario.shards.draw(&mut shape) as usize;
        let servers = shards.max(1) * (1 + scenario.replicas.draw(&mut shape) as usize);
        let servers = scenario.sites.iter().map(|site| site.servers()).reduce(|sum, n| sum + n).unwrap_or(servers);
        let servers = if scenario.archive { 0 } else { servers };
        let servers = match scenario.members.high {
            0 => servers + scenario.spares,
            _ => scenario.members.draw(&mut shape) as usize + scenario.spares,
        };
        let sentinels = scenario.sentinels.draw(&mut shape) as usize;
        let clients = scenario.clients.draw(&mut shape) as usize;
        let mut chance = Random::new(orders.seed.rotate_left(32) ^ 0xfa17);
        let mut faults = plan(settings, (servers + sentinels) as u64, &mut chance);
        if scenario.has_sparse_runs && orders.seed % 2 == 1 {
            faults.retain(|fault| fault.name.is_sickness() || chance.chance(250));
        }
        let faults_end = scenario.run_ms * 1000 + stretch(&mut faults, settings.extra.failure_ms * 1000);
        // A longer run has as many writes, so that it does not outweigh the others in the limits on progress.
        let think = scenario.think_ms.draw(&mut shape) * faults_end / scenario.run_ms;
        let operators = usize::from(shards > 0);
        let tags: Vec<String> = (0..scenario.tags).map(|n| format!("{:x}", n ^ shape.bits() << 8)).collect();
        let durable = scenario.linearizable.then(|| durable::Watch::new(tags.clone(), orders.seed));
        let owners = owners::Owners::new(if scenario.has_one_owner { &tags } else { &[] }, servers);
        let cluster = (shards > 0).then(|| cluster::Watch::new(tags, shards, servers, &template.config));
        let neighbors = neighbor::processes(scenario);
        let processes = (0..servers + sentinels + operators + clients + neighbors)
            .map(|n| Process::new(Pid(n as u16), &mut u))
            .collect();
        World {
            active: vec![None; faults.len()],
            hit: vec![None; faults.len()],
            elections: watch::Elections::default(),
            roles: vec![(0, false); servers],
            sentinels,
            think,
            keep: orders.keep.clone(),
            ledger: Ledger::default(),
            progress: Progress { runs: 1, ..Progress::default() },
            maintenance: maintenance::Maintenance::default(),
            outages: outages::Outages::default(),
            availability: availability::Watch::default(),
            kept: vec![files::Kept::default(); servers],
            chosen: (Pid(0), 1),
            chosen_at: 0,
            choices: 0,
            healed_in: 0,
            cluster,
            durable,
            owners,
            group: group::Group::default(),
            layouts: layouts::Layouts::default(),
            covered: BTreeSet::new(),
            roll: Rc::default(),
            u,
            settings,
            scenario,
            template,
            arena,
            processes,
            servers,
            faults,
            faults_end,
        }
    }

    fn start_server(&mut self, pid: Pid, primary: Option<Pid>) {
        let process = &mut self.processes[pid.index()];
        let desk = process.new_desk(self.u.trace.loud);
        process.disk.restart();
        self.u.trace.say(self.u.now, || format!("server {} starts", pid.0));
        let zone = (self.scenario.zones > 1).then(|| pid.index() % self.scenario.zones);
        let built = build(self.template, process.clock.clone(), desk.clone(), &process.disk, primary, zone);
        let program = built.and_then(|server| {
            let server = self.arena.put(server);
            ServerProgram::new(pid, server, desk, process.clock.clone(), &process.disk)
        });
        let program = match program {
            Ok(program) => program,
            Err(why) if !process.disk.is_writable() => {
                self.u.trace.say(self.u.now, || format!("server {} cannot start yet: {why}", pid.0));
                return self.u.later(self.restart_delay(), Event::Start { pid });
            }
            Err(why) => panic!("server {} cannot start: {why}", pid.0),
        };
        process.start(Program::Server(Box::new(program)), &mut self.u);
        if pid.index() >= self.servers || !self.scenario.sites.is_empty() {
            return;
        }
        if self.sentinels > 0 {
            self.reborn(pid);
        }
        self.recall(pid);
        self.node_reborn(pid);
    }

    fn restart_delay(&self) -> Micros {
        if self.scenario.outage_ms.is_some() { SUPERVISOR } else { RESTART }
    }

    fn start_sentinel(&mut self, pid: Pid) {
        self.u.trace.say(self.u.now, || format!("Sentinel {} starts", pid.0));
        let process = &mut self.processes[pid.index()];
        let desk = process.new_desk(self.u.trace.loud);
        process.disk.restart();
        let built = sentinel::build(self.template, process.clock.clone(), desk.clone(), &process.disk);
        let program = built.and_then(|server| {
            ServerProgram::new(pid, self.arena.put(server), desk, process.clock.clone(), &process.disk)
        });
        let program = program.unwrap_or_else(|why| panic!("Sentinel {} cannot start: {why}", pid.0));
        process.start(Program::Sentinel(Box::new(program)), &mut self.u);
    }

    /// Starts the servers and the Sentinels.
    fn start_deployment(&mut self) -> Result<(), String> {
        for n in 0..self.servers {
            self.prepare_files(Pid(n as u16));
            if self.sentinels > 0 {
                self.processes[n].disk.place(CONFIG, self.first_server_paper(n));
            }
        }
        for pid in self.all_sentinels() {
            let file = [self.first_paper(Pid(0), self.sentinels), self.further_monitors().into_bytes()].concat();
            self.processes[pid.index()].disk.place(CONFIG, file);
        }
        if self.scenario.second_deployment {
            self.start_neighbor_servers();
        }
        self.start_further_groups();
        self.start_in_any_order(&self.all_sentinels())?;
        if self.scenario.second_deployment {
            self.start_neighbor_sentinels();
        }
        Ok(())
    }

    fn all_sentinels(&self) -> Vec<Pid> {
        (self.servers..self.servers + self.sentinels).map(|n| Pid(n as u16)).collect()
    }

    /// Starts the clients of a group.
    fn begin(&mut self) {
        if self.durable.is_some() {
            return self.begin_appending(self.servers + self.sentinels);
        }
        for n in 0..self.own_processes() - self.servers - self.sentinels {
            let pid = Pid((self.servers + self.sentinels + n) as u16);
            let random = self.u.random.fork();
            let finding = if self.sentinels > 0 { Finding::Ask(self.all_sentinels()) } else { Finding::Told(Pid(0)) };
            let client = ClientProgram::new(pid, n, finding, self.think, random);
            self.processes[pid.index()].start(Program::Client(Box::new(client)), &mut self.u);
        }
    }

    /// Every link has the codec that the run has drawn.
    fn check_codecs(&self) -> Result<(), String> {
        let mut codecs = self.processes.iter().filter_map(|it| it.server()).flat_map(|server| server.codecs());
        let wanted = self.settings.codec;
        codecs
            .find(|codec| *codec != wanted)
            .map_or(Ok(()), |codec| Err(format!("a link has {codec:?}, not {wanted:?}")))
    }

    fn live(&mut self) -> Result<(), String> {
        if self.scenario.archive {
            return self.live_with_archive();
        }
        if !self.scenario.sites.is_empty() {
            return self.live_as_sites();
        }
        if self.is_group() {
            return self.live_as_group();
        }
        if self.is_classic() {
            return self.live_as_classic();
        }
        if self.scenario.layouts > 0 {
            return self.live_with_layouts();
        }
        self.start_deployment()?;
        if self.cluster.is_some() {
            self.form()?;
        } else {
            self.begin();
            self.begin_proxy();
        }
        self.begin_administering();
        self.begin_faults()?;
        self.cluster.iter().for_each(|watch| watch.bench.borrow_mut().is_ready = true);
        while self.u.now < self.faults_end {
            self.step((self.u.now + SLICE).min(self.faults_end))?;
        }
        self.black_out_cluster()?;
        self.lose_zones()?;
        self.play_rounds()?;
        self.heal()?;
        self.await_sentinel_service()?;
        if !self.converge()? {
            return Ok(());
        }
        self.await_owners(owners::FIRST_LEASE, "in the end")?;
        self.check_all_writes()?;
        self.complete_history()?;
        if self.cluster.is_some() { self.last_checks_of_cluster() } else { self.last_checks() }?;
        self.check_proxy()
    }

    /// Lets time pass, and then does the periodic work of a cluster's checks or of a group's operator.
    fn step(&mut self, until: Micros) -> Result<(), String> {
        self.pass(until)?;
        self.note_late_replicas();
        self.check_availability()?;
        if self.cluster.is_some() {
            self.watch_writers()
        } else if self.is_group() {
            self.tend_group()
        } else if self.sentinels == 0 && self.scenario.sites.is_empty() {
            self.tend()
        } else {
            Ok(())
        }
    }

    /// The operator makes a cluster of the nodes, and clients begin to use it.
    fn form(&mut self) -> Result<(), String> {
        self.begin_cluster();
        if let Some(bench) = self.cluster.as_ref().map(|watch| watch.bench.clone()) {
            self.await_creation(&bench, self.scenario.calm_ms)?;
        }
        match self.durable {
            Some(_) => self.begin_appending(self.servers + 1),
            None => self.begin_roaming(),
        }
        self.begin_proxy();
        self.begin_second_cluster();
        Ok(())
    }

    /// Lets everything happen that is due by a moment.
    fn pass(&mut self, until: Micros) -> Result<(), String> {
        // The recorded seeds of the other weakened rules need no comparisons.
        self.u.compares =
            self.u.now < self.faults_end && self.scenario.weakened.is_none_or(|it| it == Rule::CompareLate);
        while let Some(event) = self.u.next(until) {
            self.happen(event)?;
        }
        self.continue_replacements();
        Ok(())
    }

    fn happen(&mut self, event: Event) -> Result<(), String> {
        let now = self.u.now;
        match event {
            Event::Packet { conn, from, packet } => {
                let passed = self.u.net.passes(now, &mut self.u.agenda, conn, from, packet);
                if let Some(packet) = passed {
                    self.deliver(conn, from, packet)?;
                }
            }
            Event::Retry { conn, from } => {
                for packet in self.u.net.retry(now, &mut self.u.agenda, conn, from) {
                    self.deliver(conn, from, packet)?;
                }
            }
            Event::Timer { pid, life } => {
                self.u.trace.note(now, u64::from(pid.0) << 8 | 1, &[]);
                self.processes[pid.index()].timeout(life, &mut self.u);
                self.look_at(pid)?;
            }
            Event::Fault { number, begins } => self.fault(number, begins)?,
            Event::Crash { number } => self.crash_again(number),
            Event::Stall { number, pid, begins } => self.stall(number, pid, begins),
            Event::Start { pid } => self.revive(pid),
        }
        Ok(())
    }

    fn deliver(&mut self, conn: ConnId, from: usize, packet: Packet) -> Result<(), String> {
        if self.u.net.rejects(self.u.now, &mut self.u.agenda, conn, from, &packet) {
            return Ok(());
        }
        let to = 1 - from;
        let (sender, pid) = (self.u.net.pid(conn, from), self.u.net.pid(conn, to));
        let is_group = self.is_group();
        let process = &mut self.processes[pid.index()];
        let alive = self.u.net.is_alive(conn, to);
        let what = u64::from(conn.0) << 8;
        match packet {
            Packet::Syn if !process.listens(self.u.net.port(conn), is_group) => {
                self.u.trace.note(self.u.now, what | 2, &[]);
                self.u.net.send(self.u.now, &mut self.u.agenda, conn, CALLED, Packet::Reset);
            }
            Packet::Syn => {
                self.u.trace.note(self.u.now, what | 3, &[]);
                self.u.net.accept(self.u.now, &mut self.u.agenda, conn, process.life);
                process.accepted(conn, sender, &mut self.u);
            }
            Packet::Accepted if alive => {
                self.u.trace.note(self.u.now, what | 4, &[]);
                process.connected(conn, &mut self.u);
            }
            Packet::Bytes(bytes) if alive => {
                self.u.trace.note(self.u.now, what | (5 + to as u64), &bytes);
                process.received(conn, to, bytes, &mut self.u);
            }
            Packet::Accepted | Packet::Bytes(_) => {
                self.u.net.send(self.u.now, &mut self.u.agenda, conn, to, Packet::Reset);
            }
            Packet::Closed | Packet::Reset if alive => {
                self.u.trace.note(self.u.now, what | 7, &[]);
                self.u.net.forget(conn, to);
                process.closed(conn, to, packet == Packet::Reset, &mut self.u);
            }
            Packet::Closed | Packet::Reset => {}
        }
        self.look_at(pid)
    }

    /// Something has happened to a process: takes note of what a client was promised, and of what Sentinels do.
    fn look_at(&mut self, pid: Pid) -> Result<(), String> {
        if pid.index() >= self.own_processes() {
            return Ok(());
        }
        self.observe(pid)?;
        self.watch_node(pid)?;
        self.watch_save(pid);
        self.watch_durability(pid)?;
        self.watch_owner(pid)?;
        self.watch_users(pid)?;
        if self.is_group() {
            self.watch_member(pid)?;
        }
        if self.processes[pid.index()].has_ended() {
            self.processes[pid.index()].exit();
            // The power has failed in the middle of something; or the server did not want to go on.
            let dark = self.processes[pid.index()].disk.is_dark();
            self.u.trace.say(self.u.now, || format!("process {} has ended itself", pid.0));
            self.processes[pid.index()].stop(!dark, &mut self.u);
            self.check_assumptions();
            self.u.later(if dark { RESTART } else { self.restart_delay() }, Event::Start { pid });
        }
        let Some(client) = self.processes[pid.index()].client_mut() else { return Ok(()) };
        let fresh = client.take_settled();
        for promise in fresh {
            self.note_write(&promise.key, promise.by, promise.at);
            // What another than the chosen one has said is worth nothing: the client did not know yet. And what was said
            // before the choice was not known to whoever chose.
            if (promise.by, promise.life) == self.chosen && promise.at > self.chosen_at {
                self.ledger.add(promise);
            } else {
                self.progress += Progress::EXCUSED_WRITE;
            }
        }
        Ok(())
    }

    /// A process that was killed runs again.
    fn revive(&mut self, pid: Pid) {
        if !self.may_run(pid) || self.layouts.unused.contains(&pid) {
            return;
        }
        self.u.net.power(pid, true);
        if self.processes[pid.index()].program.is_some() {
            return;
        }
        if pid.index() < self.servers {
            self.start_server(pid, None);
        } else if pid.index() < self.servers + self.sentinels {
            self.start_sentinel(pid);
        }
    }

    fn end_faults(&mut self) -> Result<(), String> {
        self.u.trace.say(self.u.now, || "everything is healed".to_owned());
        for number in 0..self.faults.len() {
            self.fault(number, false)?;
        }
        for n in 0..self.servers + self.sentinels {
            self.revive(Pid(n as u16));
        }
        Ok(())
    }

    fn heal(&mut self) -> Result<(), String> {
        self.end_faults()?;
        self.await_write()?;
        self.quieten_proxy();
        self.roll.borrow_mut().is_healed = true;
        for process in &mut self.processes[self.servers..] {
            if let Some(client) = process.client_mut() {
                client.quiet = true;
            }
        }
        if let Some(watch) = &self.durable {
            watch.record.borrow_mut().quiet = true;
        }
        if let Some(watch) = &self.cluster {
            watch.board.borrow_mut().quiet = true;
            watch.bench.borrow_mut().mends = true;
        }
        Ok(())
    }

    /// Returns false if a group has stopped, as it must, because its last complete copy is gone.
    fn converge(&mut self) -> Result<bool, String> {
        // The servers must agree in time. Only the spreading of primaries may wait for the end of a hold.
        let (began, mut has_agreed) = (self.u.now, false);
        while self.u.now < self.heal_limit(if has_agreed { self.hold_end(began) } else { began }) {
            // Out of step with the servers' ticks, just after which a heartbeat is always on its way.
            self.step(self.u.now + SLICE + SLICE / 14)?;
            let why = self.roster_disagreement().or_else(|| self.disagreement());
            has_agreed |= why.is_none();
            let Some(why) = why.or_else(|| self.crowded_zone()) else {
                self.healed_in = self.u.now - began;
                return Ok(true);
            };
            if self.u.now - began >= OPERATOR && self.has_stopped()? {
                self.progress.stopped = 1;
                return Ok(false);
            }
            self.u.trace.say(self.u.now, || format!("not yet: {why}"));
        }
        if let Some(why) = self.crowded_zone().filter(|_| has_agreed) {
            return Err(format!("the primaries are not spread: {why}"));
        }
        let why = self.roster_disagreement().or_else(|| self.disagreement()).unwrap_or_default();
        Err(format!("no agreement {} ms after everything was healed: {why}", self.scenario.heal_ms))
    }

    /// Why the servers do not agree yet.
    fn disagreement(&mut self) -> Option<String> {
        if let Some(process) = self.processes.iter().find(|it| it.server().is_some_and(ServerProgram::is_loading)) {
            return Some(format!("server {} is loading", process.pid.0));
        }
        let is_stopping = |server: &ServerProgram| server.server.life.shutdown.is_under_way();
        if let Some(process) = self.processes[..self.servers].iter().find(|it| it.server().is_some_and(is_stopping)) {
            return Some(format!("server {} is shutting down", process.pid.0));
        }
        if self.processes[..self.servers].iter().any(|it| it.server().is_some_and(ServerProgram::is_applying)) {
            return Some("a replica has yet to apply what it has stored".to_owned());
        }
        if let Some(why) = self.lost_witness().or_else(|| self.users_disagreement()) {
            return Some(why);
        }
        if self.cluster.is_some() {
            return self.discord();
        }
        let primaries: Vec<Pid> = self.processes[..self.servers]
            .iter()
            .filter(|process| process.server().is_some_and(ServerProgram::is_primary))
            .map(|process| process.pid)
            .collect();
        let [primary] = primaries[..] else { return Some(format!("primaries are {primaries:?}")) };
        if self.processes[primary.index()].server()?.is_contended() {
            return Some("the primary may have parked writes".to_owned());
        }
        let (id, end) = self.processes[primary.index()].server()?.position();
        for process in &self.processes[..self.servers] {
            let Some(server) = process.server() else { return Some(format!("server {} is down", process.pid.0)) };
            if process.pid == primary {
                continue;
            }
            match server.follows() {
                Some((whom, true)) if whom == primary => {}
                other => return Some(format!("server {} follows {other:?}", process.pid.0)),
            }
            if server.position() != (id, end) {
                return Some(format!("server {} is at {:?}, not at {:?}", process.pid.0, server.position(), (id, end)));
            }
        }
        let sentinels = self.servers..self.servers + self.sentinels;
        let why = self.dissent(primary, sentinels.clone()).or_else(|| self.further_disagreement());
        why.or_else(|| self.pending_promotion(sentinels))
    }

    fn last_checks(&mut self) -> Result<(), String> {
        let primary = (0..self.servers).find(|n| self.processes[*n].server().is_some_and(ServerProgram::is_primary));
        let Some(primary) = primary else { return Err("there is no primary".to_owned()) };
        if self.scenario.second_deployment {
            self.check_neighbor()?;
        }
        let mut digests = Vec::new();
        for n in 0..self.servers {
            let Some(server) = self.processes[n].server_mut() else { continue };
            digests.push(server.digest(&mut self.u));
        }
        if digests.iter().any(|digest| *digest != digests[0]) {
            let ends = Vec::from_iter(self.processes[..self.servers].iter().map(|it| Some(it.server()?.position().1)));
            return Err(format!("equal offsets, different data: {digests:?}, now at {ends:?}"));
        }
        if !digests[0].starts_with('+') {
            return Err(format!("no digest: {}", digests[0]));
        }
        let Some(server) = self.processes[primary].server_mut() else { return Ok(()) };
        for promise in self.ledger.in_force() {
            if !server.glance(promise.key.as_bytes()) {
                return Err(format!(
                    "{} is lost: promised by server {} at {:.3} s, WAIT said {}",
                    promise.key,
                    promise.by.0,
                    promise.at as f64 / 1e6,
                    promise.replicas
                ));
            }
        }
        Ok(())
    }
}
