//! `up`: from a folder, or the wish for one, to a topology that is well.
//!
//! ```text
//!   files ─► ports agree? ─► servers started ─► wait until they are well ─► Sentinels started ─► wait ─► table
//!                                  └──── a failure, or Ctrl-C: what was started is stopped again ────┘
//! ```
//!
//! A cluster that is to have more nodes than before takes them in when they answer ([`crate::grow`]).
//!
//! Sentinels come when the servers have found each other: a Sentinel asks a primary once in ten seconds who follows it, and
//! the first answer should be the whole one.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use discovery::Fields;
use operate::interrupt::Interrupt;
use operate::wait::{self, Seen, Waiter};

use crate::folder::Folder;
use crate::health::{self, Lack};
use crate::node::{Files, Node, Program, tls_directory};
use crate::options::Up;
use crate::probe::{self, Answers};
use crate::screen::{self, Progress};
use crate::shape::{Recipe, Shape, Sizes, cluster};
use crate::{Error, INTERVAL, PATIENCE, durable, grow, monitoring, process, proxy, relocate};

/// The state of a node that is where it should be.
const READY: &str = "is ready";

/// How long a process may take until its pid file is there.
const TO_WRITE_ITS_FILE: Duration = Duration::from_secs(5);

/// A topology, with what was derived from its recipe.
struct Topology {
    folder: Folder,
    recipe: &'static Recipe,
    /// The shape's own nodes, and then the proxy if there is one.
    nodes: Vec<Node>,
    /// How many are the shape's own.
    own: usize,
    /// Of each node.
    files: Vec<Files>,
}

pub fn run(up: &Up) -> Result<(), Error> {
    let interrupt = Interrupt::listen()?;
    let recipe = up.shape.recipe();
    let folder = match Folder::open(&up.folder)? {
        Some(folder) => check_same(up, folder)?,
        None => {
            let replicas = if up.name.is_some() { cluster::NAMED_REPLICAS } else { recipe.sizes.replicas };
            let sizes = up.wish.over(&Sizes { replicas, ..recipe.sizes });
            // Before anything is written, so that the next try may choose other ports.
            let mut nodes = plan(up, &sizes, &up.folder)?;
            nodes.extend(up.has_proxy.then(|| proxy::new(&nodes)).transpose()?);
            nodes.iter().try_for_each(process::check_port)?;
            nodes.iter().try_for_each(|node| check_configured(node, &node.files(&up.folder)))?;
            Folder::create(&up.folder, up.shape, sizes)?
        }
    };
    let mut nodes = plan(up, &folder.sizes, &folder.path)?;
    let tls = tls_directory(&folder.path);
    if up.is_secure {
        let is_plain =
            |node: &Node| node.files(&folder.path).config.exists() && node.files(&folder.path).tls().is_none();
        if nodes.iter().any(is_plain) {
            return Err(Error::WithoutTls(folder.path.clone()));
        }
        if !tls.join(certificates::CERTIFICATE).exists() {
            certificates::create_for_localhost(&tls)?;
        }
    }
    let is_secure = tls.exists();
    nodes.iter_mut().for_each(|node| node.is_secure = is_secure);
    let own = nodes.len();
    let proxy = proxy::existing(&folder.path).map(Ok).or_else(|| up.has_proxy.then(|| proxy::new(&nodes)));
    nodes.extend(proxy.transpose()?);
    let files = nodes.iter().map(|node| node.files(&folder.path)).collect();
    let topology = Topology { folder, recipe, nodes, own, files };
    topology.configure()?;
    let mut raising = Raising {
        progress: Progress::new(&topology.nodes),
        states: vec![String::new(); topology.nodes.len()],
        started: Vec::new(),
        is_growing: false,
        topology: &topology,
        interrupt,
    };
    let result = raising.raise();
    raising.progress.end(|at| raising.states[at] == READY);
    match result {
        Ok(answers) => topology.show(&answers),
        Err(error @ Error::StillUnready(_)) => Err(error),
        Err(error) if raising.is_growing => Err(if raising.interrupt.came() { Error::StillGrowing } else { error }),
        Err(error) => {
            raising.stop();
            Err(if raising.interrupt.came() { Error::RolledBack } else { error })
        }
    }
}

/// The nodes, with the directives that the flags or the existing files ask for.
fn plan(up: &Up, sizes: &Sizes, path: &Path) -> Result<Vec<Node>, Error> {
    let mut nodes = (up.shape.recipe().nodes)(sizes)?;
    cluster::assign_name(&mut nodes, path, up.name.as_deref())?;
    monitoring::assign(&mut nodes, path, up.metrics_port)?;
    durable::assign(&mut nodes, path, up.is_durable)?;
    Ok(nodes)
}

/// A folder that exists is taken as it is, so wishes that contradict it are refused. A cluster may grow.
fn check_same(up: &Up, mut folder: Folder) -> Result<Folder, Error> {
    if folder.shape != up.shape {
        return Err(Error::OtherShape { path: folder.path.clone(), shape: folder.shape.name() });
    }
    let (is, wished) = (folder.sizes, up.wish.over(&folder.sizes));
    if wished == is {
        return Ok(folder);
    }
    let is_more =
        wished.base_port == is.base_port && wished.primaries >= is.primaries && wished.replicas >= is.replicas;
    let before = (up.shape.recipe().nodes)(&is)?.len();
    let is_whole = folder.is_formed && folder.members.is_none_or(|members| members >= before);
    if is_more && folder.shape == Shape::Cluster && is_whole {
        plan(up, &wished, &folder.path)?[before..].iter().try_for_each(process::check_port)?;
        folder.grow(wished, before)?;
        return Ok(folder);
    }
    Err(Error::OtherSizes {
        path: folder.path.clone(),
        sizes: is.to_string(),
        can_grow: folder.shape == Shape::Cluster,
    })
}

/// A configuration file that exists must be of this topology, or its node would be waited for in vain.
fn check_configured(node: &Node, files: &Files) -> Result<(), Error> {
    match files.port() {
        Some(port) if port != node.port => {
            Err(Error::OtherPort { config: files.config.clone(), node: node.name.clone(), port, expected: node.port })
        }
        _ => Ok(()),
    }
}

impl Topology {
    /// Writes the files that are missing, and corrects those that were moved.
    fn configure(&self) -> Result<(), Error> {
        for (node, files) in self.nodes.iter().zip(&self.files) {
            node.configure(files).map_err(Error::file(&files.config))?;
            check_configured(node, files)?;
            relocate::relocate(files)?;
            // Nothing shows which of the directories with such a link is the original.
            if let Ok(target) = std::fs::read_link(&files.folder) {
                let (name, target) = (&node.name, target.display());
                crate::screen::print(&format!(
                    "Warning: {name} is a link to {target}. Every copy of this directory uses the data there.\n"
                ))?;
            }
        }
        monitoring::write(&self.folder.path, &self.nodes)
    }

    /// A process that has ended will never answer. One that has not written its file yet may still come.
    fn check_alive(&self, at: usize, since: Instant) -> Result<(), Error> {
        let files = &self.files[at];
        let is_gone = match files.process_id() {
            Some(process_id) => !process::is_alive(process_id),
            None => since.elapsed() > TO_WRITE_ITS_FILE,
        };
        if is_gone { Err(process::exited(&self.nodes[at], files)) } else { Ok(()) }
    }

    fn show(&self, answers: &Answers) -> Result<(), Error> {
        let mut text = format!("\n{}\nTry next:\n", screen::table(&self.nodes, &self.files, answers));
        let authority = tls_directory(&self.folder.path).join(certificates::CA_CERTIFICATE);
        let secure = if authority.exists() {
            format!("--tls --cacert {} ", screen::shell_word(&authority))
        } else {
            String::new()
        };
        let (nodes, proxy) = self.nodes.split_at(self.own);
        let through_proxy = proxy.iter().map(|proxy| format!("-p {} MSET a 1 b 2 c 3", proxy.port));
        for hint in through_proxy.chain((self.recipe.hints)(nodes, &answers[..self.own])) {
            text.push_str(&format!("  rubellite cli {secure}{hint}\n"));
        }
        // A proxy or a Sentinel comes last, and knows all other nodes. A group's hints have stopped its primary.
        let is_replica = |at: &usize| answers[*at].as_ref().is_some_and(|info| info.primary().is_some());
        let survivor = (0..self.own).find(is_replica).map(|at| &nodes[at]).filter(|node| node.member_ports.is_some());
        let known = self.nodes.last().filter(|node| node.program != Program::Server).or(survivor).or(nodes.first());
        text.extend(known.map(|node| format!("  rubellite console {secure}127.0.0.1:{}\n", node.port)));
        text.extend(monitoring::hint(&self.folder.path, &self.nodes).map(|hint| format!("  {hint}\n")));
        text.push_str(&format!("  rubellite down --dir {}\n", screen::shell_word(&self.folder.path)));
        screen::print(&text)
    }
}

/// A topology on its way.
struct Raising<'a> {
    topology: &'a Topology,
    progress: Progress,
    /// What was last told of each node.
    states: Vec<String>,
    /// The nodes that did not run before.
    started: Vec<usize>,
    /// New nodes may own slots, so a failure must not stop them.
    is_growing: bool,
    interrupt: Interrupt,
}

impl Waiter for Raising<'_> {
    fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    /// Each node has its own line.
    fn report(&mut self, _: &str, has_changed: bool) -> bool {
        has_changed
    }
}

impl Raising<'_> {
    fn raise(&mut self) -> Result<Vec<Option<Fields>>, Error> {
        let nodes = &self.topology.nodes;
        let servers = nodes.iter().filter(|node| node.program == Program::Server).count();
        let mut answers = Vec::new();
        for stage in [0..servers, servers..self.topology.own, self.topology.own..nodes.len()] {
            if !stage.is_empty() {
                self.start(stage.clone())?;
                answers = self.wait(stage.end)?;
            }
        }
        Ok(answers)
    }

    /// Starts those of a range that do not run.
    fn start(&mut self, range: Range<usize>) -> Result<(), Error> {
        for at in range {
            let (node, files) = (&self.topology.nodes[at], &self.topology.files[at]);
            if process::running(node, files)?.is_some() {
                self.progress.tell(at, "is running");
                continue;
            }
            let result = process::start(node, files);
            // Who was interrupted while it started may have left a process behind.
            if result.is_ok() || self.interrupt.came() {
                self.started.push(at);
            }
            result?;
            self.interrupt.check()?;
            self.progress.tell(at, "started");
        }
        Ok(())
    }

    /// Asks the first `count` nodes until every one of them is where it should be.
    fn wait(&mut self, count: usize) -> Result<Vec<Option<Fields>>, Error> {
        let Topology { folder, recipe, nodes: all, own, files: all_files } = self.topology;
        let (nodes, files) = (&all[..*own], &all_files[..*own]);
        // A cluster is formed and grown before its proxy starts.
        let is_shaping = count <= *own;
        let mut changed = Instant::now();
        let mut form = recipe.form.filter(|_| is_shaping && !folder.is_formed);
        let mut members = folder.members.filter(|members| is_shaping && *members < nodes.len());
        let mut have_joined = false;
        let result = wait::until(self, "waiting for the nodes", PATIENCE, |it| {
            let answers: Vec<_> =
                all.iter().zip(all_files).take(count).map(|(node, files)| probe::info(node, files)).collect();
            let are_loaded = answers.iter().all(|info| info.as_ref().is_some_and(|info| !info.is("loading", "1")));
            if let Some(form) = form.take_if(|_| are_loaded) {
                form(&folder.sizes, nodes, files)?;
                folder.note_formed()?;
                return Ok(Seen::NotYet("the cluster is formed".to_owned()));
            }
            if let Some(members) = members.take_if(|_| are_loaded) {
                (members..nodes.len()).for_each(|at| it.progress.tell(at, "is joining the cluster"));
                it.is_growing = true;
                grow::grow(&folder.sizes, nodes, files, members, &it.interrupt)?;
                folder.note_members(nodes.len())?;
                return Ok(Seen::NotYet("the cluster has grown".to_owned()));
            }
            let lacks = Vec::from_fn(count, |at| health::lack(recipe, at, all, &answers));
            for (at, lack) in lacks.iter().enumerate() {
                if answers[at].is_none() {
                    it.topology.check_alive(at, changed)?;
                }
                let lacking =
                    lack.as_ref().map(Lack::to_string).or_else(|| durable::awaits_sentinels(at, all, &answers));
                let state = lacking.unwrap_or_else(|| READY.to_owned());
                if it.states[at] != state {
                    changed = Instant::now();
                    it.progress.tell(at, &state);
                    it.states[at] = state;
                }
            }
            have_joined = lacks.iter().flatten().all(Lack::has_joined);
            let lacking = all.iter().zip(&it.states).take(count).filter(|(_, state)| *state != READY);
            let lacking = Vec::from_iter(lacking.map(|(node, state)| format!("{} {state}", node.name))).join(", ");
            Ok(if lacks.iter().all(Option::is_none) { Seen::Is(answers) } else { Seen::NotYet(lacking) })
        });
        result.map_err(|error| match error {
            Error::Common(operate::Error::TimedOut { state, .. }) if have_joined => Error::StillUnready(state),
            error => error,
        })
    }

    /// Stops what was started. What cannot be stopped is left: the failure that brought us here is the one to tell.
    fn stop(&self) {
        let deadline = Instant::now() + TO_WRITE_ITS_FILE;
        for &at in &self.started {
            let (node, files) = (&self.topology.nodes[at], &self.topology.files[at]);
            while files.process_id().is_none() && Instant::now() < deadline {
                std::thread::sleep(INTERVAL);
            }
            if let Ok(Some(process_id)) = process::running(node, files) {
                let _ = process::stop(node, process_id);
            }
        }
    }
}
