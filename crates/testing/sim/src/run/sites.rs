//! A universe of active-active sites.
//!
//! After healing, all sites must have equal keys, values and deadlines; every replica must equal its primary; every link must be
//! up with nothing left to send; no tombstone may be left; and each JSON document must be folded.
//! Under `choices lose-nothing` the counter, the list and the
//! JSON document that are only added to must have every acknowledged addition once. Between single servers, no element
//! of that list may ever be cancelled. With `sessions yes`, every session that a site has extended must exist.
//! With `tokens yes`, no token may exist whose delete was acknowledged.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use cluster_admin::Slot;
use keyspace::shadow::{Shadow, shadows_of};
use keyspace::{DbIndex, ShardId};

use super::World;
use super::cluster::view_of;
use crate::fault::Name;
use crate::process::host::CONFIG;
use crate::process::operator::{Bench, Operator};
use crate::process::script::{Hand, ScriptProgram};
use crate::process::server::{PORT, address};
use crate::process::site_client::{LOG, SiteClient, TOTAL, Tally};
use crate::process::site_tokens::TokenClient;
use crate::process::{ACCESS, Process, Program, site_sessions};
use crate::scenario::SiteShape;
use crate::world::{Micros, Pid};

/// How often convergence is checked.
const LOOK: Micros = 500_000;

/// Of a site that has any.
pub(super) const SENTINELS: usize = 3;

/// Overrides the earlier line of a configuration.
const NO_PEERS: &str = "site-peers \"\"\n";

/// The deadline and the digest of each key.
type Data = BTreeMap<String, (Option<i64>, String)>;

impl World<'_> {
    pub(super) fn live_as_sites(&mut self) -> Result<(), String> {
        let (scenario, mut pids) = (self.scenario, (0..).map(Pid));
        let sites: Vec<Vec<Pid>> = scenario.sites.iter().map(|it| pids.by_ref().take(it.servers()).collect()).collect();
        let sentinels: Vec<Pid> = (0..sites.len()).flat_map(|site| self.configure_site(site, &sites)).collect();
        self.start_in_any_order(&sentinels)?;
        let benches: Vec<_> =
            sites.iter().zip(&scenario.sites).filter_map(|(nodes, shape)| self.manage(nodes, *shape)).collect();
        benches.iter().try_for_each(|bench| self.await_creation(bench, scenario.run_ms))?;
        let tally = Rc::<RefCell<Tally>>::default();
        for nodes in &sites {
            let (nodes, random, tally) = (nodes.clone(), self.u.random.fork(), tally.clone());
            let (tags, has_only_documents) = (scenario.tags, scenario.has_only_documents);
            let client = SiteClient { nodes, tags, has_only_documents, think: self.think, random, tally };
            self.start_script(|hand| client.work(hand));
        }
        for nodes in sites.iter().filter(|_| scenario.has_sessions) {
            let (node, random, tally) = (nodes[0], self.u.random.fork(), tally.clone());
            self.start_script(|hand| site_sessions::work(hand, node, random, tally));
        }
        for nodes in sites.iter().filter(|_| scenario.has_tokens) {
            let client = TokenClient { nodes: nodes.clone(), random: self.u.random.fork(), tally: tally.clone() };
            self.start_script(|hand| client.work(hand));
        }
        let mut watch = super::site_watch::Watch::default();
        self.begin_faults()?;
        benches.iter().for_each(|bench| bench.borrow_mut().is_ready = true);
        while self.u.now < self.faults_end {
            self.pass((self.u.now + LOOK).min(self.faults_end))?;
            self.check_nothing_is_cancelled()?;
            self.watch_sites(&mut watch)?;
        }
        self.heal()?;
        // A server that was paused has missed the end of its fault.
        if self.faults.iter().any(|fault| fault.name == Name::RestartAlone) {
            sites.iter().flatten().for_each(|pid| self.restore_peers(*pid));
        }
        if let Some(limit) = scenario.max_backlog {
            self.check_backlogs(limit, || tally.borrow_mut().is_quiet = true, &mut watch)?;
        }
        tally.borrow_mut().is_quiet = true;
        benches.iter().for_each(|bench| bench.borrow_mut().mends = true);
        let began = self.u.now;
        loop {
            self.pass(self.u.now + LOOK)?;
            self.check_nothing_is_cancelled()?;
            self.watch_sites(&mut watch)?;
            let is_repaired = benches.iter().all(|bench| bench.borrow().clean);
            let Err(why) = (if is_repaired { self.compare(&sites) } else { Err("a cluster needs repair".to_owned()) })
            else {
                break;
            };
            self.u.trace.say(self.u.now, || format!("not yet: {why}"));
            if self.u.now - began >= scenario.heal_ms * 1000 {
                return Err(format!("the sites do not converge: {why}"));
            }
        }
        self.healed_in = self.u.now - began;
        self.check_sessions(sites[0][0], &tally.borrow())?;
        let data = self.data_of(sites[0][0])?;
        if let Some(token) = tally.borrow().deleted_tokens.iter().find(|token| data.contains_key(*token)) {
            return Err(format!("{token} has returned after an acknowledged delete"));
        }
        self.check_additions(&sites[0], &tally.borrow())
    }

    /// Places the files of its servers and Sentinels, and returns the Sentinels.
    fn configure_site(&mut self, site: usize, sites: &[Vec<Pid>]) -> Vec<Pid> {
        let (shape, nodes) = (self.scenario.sites[site], &sites[site]);
        let mut text = format!("{ACCESS}{}site-name s{site}\nsite-peers", self.scenario.server);
        for (peer, nodes) in sites.iter().enumerate().filter(|(peer, _)| *peer != site) {
            let seeds: Vec<_> = nodes.iter().take(2).map(|pid| format!("{}:{PORT}", address(*pid))).collect();
            text.push_str(&format!(" s{peer}={}", seeds.join(",")));
        }
        for pid in nodes {
            let role = match shape {
                SiteShape::Cluster(..) => "cluster-enabled yes".to_owned(),
                _ if *pid != nodes[0] => format!("replicaof {} {PORT}", address(nodes[0])),
                _ => String::new(),
            };
            self.processes[pid.index()].disk.place(CONFIG, format!("{text}\n{role}\n").into_bytes());
        }
        let sentinels: Vec<Pid> =
            (0..SENTINELS).filter(|_| shape == SiteShape::Sentinel).map(|_| self.add_process()).collect();
        for pid in &sentinels {
            self.processes[pid.index()].disk.place(CONFIG, self.first_paper(nodes[0], SENTINELS));
        }
        sentinels
    }

    fn configuration(&self, pid: Pid) -> String {
        let bytes = self.processes[pid.index()].disk.look(CONFIG.as_ref()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).replace(NO_PEERS, "")
    }

    pub(super) fn restart_alone(&mut self, pid: Pid, is_emptied: bool) {
        let (text, process) = (self.configuration(pid) + NO_PEERS, &mut self.processes[pid.index()]);
        process.stop(true, &mut self.u);
        if is_emptied {
            process.disk.wipe(&[]);
        }
        process.disk.place(CONFIG, text.into_bytes());
        self.revive(pid);
    }

    pub(super) fn restore_peers(&mut self, pid: Pid) {
        let text = self.configuration(pid);
        let peers = text.lines().find_map(|line| line.strip_prefix("site-peers ")).unwrap_or_default();
        self.order(pid, &["CONFIG", "SET", "site-peers", peers]);
        self.processes[pid.index()].disk.place(CONFIG, text.into_bytes());
    }

    /// No client removes anything from [`LOG`]. Only sites that have two primaries at once may lose a write that way.
    fn check_nothing_is_cancelled(&self) -> Result<(), String> {
        if self.scenario.sites.iter().any(|shape| *shape != SiteShape::Single) {
            return Ok(());
        }
        for process in &self.processes[..self.servers] {
            let Some(engine) = process.server().map(|it| &it.server.engine) else { continue };
            let (mut cells, mut elements) = (0, 0);
            engine.shards.inspect(engine.map.of_key(LOG.as_bytes()), |shard| {
                let find = |db| shard.db(db).views().find(|view| view.key() == LOG.as_bytes());
                cells = find(shadows_of(DbIndex(0))).map_or(0, |view| Shadow(view.payload()).elements().count());
                if let Some(structures::entry::Payload::Value(list)) = find(DbIndex(0)).map(|view| view.payload()) {
                    elements = list.len();
                }
            });
            if cells > elements {
                return Err(format!("server {} has cancelled elements of {LOG}", process.pid.0));
            }
        }
        Ok(())
    }

    fn add_process(&mut self) -> Pid {
        let pid = Pid(self.processes.len() as u16);
        self.processes.push(Process::new(pid, &mut self.u));
        pid
    }

    fn start_script<F: Future<Output = ()> + 'static>(&mut self, script: impl FnOnce(Hand) -> F) {
        let pid = self.add_process();
        self.processes[pid.index()].start(Program::Script(Box::new(ScriptProgram::new(pid, script))), &mut self.u);
    }

    /// Starts the operator of a site that is a cluster.
    fn manage(&mut self, nodes: &[Pid], shape: SiteShape) -> Option<Rc<RefCell<Bench>>> {
        let SiteShape::Cluster(_, replicas) = shape else { return None };
        let bench = Rc::<RefCell<Bench>>::default();
        let operator = Operator {
            zones: 1,
            nodes: nodes.to_vec(),
            replicas,
            slots: (0..self.scenario.tags).map(|tag| Slot::of(tag.to_string().as_bytes())).collect(),
            chores: self.scenario.chores,
            rest: self.scenario.rest_ms * 1000,
            random: self.u.random.fork(),
            bench: bench.clone(),
        };
        self.start_script(|hand| operator.work(hand));
        Some(bench)
    }

    fn compare(&mut self, sites: &[Vec<Pid>]) -> Result<(), String> {
        sites.iter().flatten().try_for_each(|pid| self.check_quiet(*pid))?;
        let mut first: Option<Data> = None;
        for (site, nodes) in sites.iter().enumerate() {
            let mut data = Data::new();
            for pid in nodes {
                let own = self.data_of(*pid)?;
                match self.processes[pid.index()].server().and_then(|server| server.follows()) {
                    None => data.extend(own),
                    Some((primary, _)) => same(&own, &self.data_of(primary)?, &format!("replica {}", pid.0))?,
                }
            }
            same(&data, first.get_or_insert_with(|| data.clone()), &format!("site {site}"))?;
        }
        Ok(())
    }

    fn check_quiet(&self, pid: Pid) -> Result<(), String> {
        let server = self.processes[pid.index()].server().ok_or(format!("server {} is down", pid.0))?;
        if view_of(server).is_some_and(|view| !view.is_ok()) {
            return Err(format!("server {} says that the cluster is down", pid.0));
        }
        let report = site::driver::site(&server.server.features).map_or_default(|site| site.report());
        let is_quiet = match server.follows() {
            Some((_, is_online)) => is_online,
            None => report.unsettled == 0 && report.peers.iter().all(|peer| peer.down.is_none() && peer.pending == 0),
        };
        if is_quiet && report.serving == site::Serving::Open {
            Ok(())
        } else {
            Err(format!("server {} is not quiet: {report:?}", pid.0))
        }
    }

    /// The data of a server, if each element has one cell or inherits, and it has no shadow without a key.
    fn data_of(&mut self, pid: Pid) -> Result<Data, String> {
        let server = self.processes[pid.index()].server_mut().ok_or(format!("server {} is down", pid.0))?;
        server.ask(&["PING"], &mut self.u);
        let (engine, mut keys, mut sizes) = (&server.server.engine, Vec::new(), [BTreeMap::new(), BTreeMap::new()]);
        let (mut details, mut fault) = (BTreeMap::new(), Ok(()));
        for id in (0..engine.map.shards() as u16).map(ShardId) {
            engine.shards.inspect(id, |shard| {
                let name = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
                for view in shard.db(DbIndex(0)).views() {
                    keys.push((name(&view.key()), view.expire().map(|at| at.0)));
                    let structures::entry::Payload::Value(value) = view.payload() else {
                        sizes[0].insert(name(&view.key()), 0);
                        continue;
                    };
                    match super::site_values::describe(shard, &view.key(), value) {
                        Ok((cells, text)) => {
                            sizes[0].insert(name(&view.key()), if view.string().is_ok() { 0 } else { cells });
                            details.insert(name(&view.key()), text);
                        }
                        Err(why) => fault = Err(format!("{} at server {}: {why}", name(&view.key()), pid.0)),
                    }
                }
                let shadows = shard.db(shadows_of(DbIndex(0))).views();
                sizes[1].extend(shadows.map(|view| (name(&view.key()), Shadow(view.payload()).elements().count())));
            });
        }
        fault?;
        same(&sizes[1], &sizes[0], &format!("the number of cells at server {}", pid.0))?;
        let mut digest = |key: &str| {
            server.ask(&["DEBUG", "DIGEST-VALUE", key], &mut self.u) + details.get(key).map_or("", String::as_str)
        };
        Ok(keys.into_iter().map(|(key, deadline)| (key.clone(), (deadline, digest(&key)))).collect())
    }

    fn check_sessions(&mut self, pid: Pid, tally: &Tally) -> Result<(), String> {
        let server = self.processes[pid.index()].server_mut().ok_or(format!("server {} is down", pid.0))?;
        for probe in &tally.sessions.extended {
            let reply = server.ask(&probe.iter().map(String::as_str).collect::<Vec<_>>(), &mut self.u);
            if reply.trim_end() != ":1" {
                return Err(format!("an extended session is lost: {} answers {reply:?}", probe.join(" ")));
            }
        }
        Ok(())
    }

    fn check_additions(&mut self, nodes: &[Pid], tally: &Tally) -> Result<(), String> {
        let document = tally.document.as_deref().unwrap_or_default();
        let commands: [&[&str]; 5] = [
            &["GET", TOTAL],
            &["LLEN", LOG],
            &["JSON.GET", document, ".n"],
            &["JSON.ARRLEN", document, ".l"],
            &["JSON.OBJLEN", document, ".m"],
        ];
        for (at, command) in commands.into_iter().enumerate() {
            let mut count = |pid: &Pid| {
                let reply = self.processes[pid.index()].server_mut()?.ask(command, &mut self.u);
                reply.lines().last()?.trim_start_matches(':').parse::<usize>().ok()
            };
            let found = nodes.iter().filter_map(&mut count).max().unwrap_or(0);
            // A site that loses the creation of the document loses all additions to it.
            if command[1] != document {
                self.progress.acknowledged += tally.acknowledged[at];
                self.progress.excused += tally.acknowledged[at].saturating_sub(found);
            }
            if self.scenario.nothing_lost && !(tally.acknowledged[at]..=tally.possible[at]).contains(&found) {
                return Err(format!(
                    "{} has {found} additions, not {}..={}",
                    command[1..].join(" "),
                    tally.acknowledged[at],
                    tally.possible[at]
                ));
            }
        }
        Ok(())
    }
}

fn same<V: PartialEq + std::fmt::Debug>(
    found: &BTreeMap<String, V>,
    expected: &BTreeMap<String, V>,
    what: &str,
) -> Result<(), String> {
    match found.keys().chain(expected.keys()).find(|key| found.get(*key) != expected.get(*key)) {
        Some(key) => Err(format!("{what} differs in {key}: {:?}, not {:?}", found.get(key), expected.get(key))),
        None => Ok(()),
    }
}
