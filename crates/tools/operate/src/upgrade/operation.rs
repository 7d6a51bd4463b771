//! What `upgrade` and the tasks of a group have in common: waiting for servers, and restarting one.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use cluster_admin::order::{Members, Step, Way};
use cluster_admin::progress::Progress;
use discovery::Unready;
use inspect::access::Failure;
use inspect::picture::Server;

use super::fleet::Fleet;
use super::members::{self, Outdated};
use super::release::Release;
use crate::error::{Error, Result};
use crate::interrupt::Interrupt;
use crate::link::Link;
use crate::screen::Screen;
use crate::wait::{self, Seen, Waiter};

/// A plan that is being carried out.
pub struct Operation {
    pub fleet: Fleet,
    pub screen: Screen,
    pub outdated: Outdated,
    pub within: Duration,
    interrupt: Interrupt,
}

/// A step as people read it.
pub fn line(members: &Members, step: Step, homes: &[usize]) -> String {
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

impl Operation {
    pub fn new(fleet: Fleet, outdated: Outdated, within: Duration) -> Result<Operation> {
        let interrupt = Interrupt::listen()?;
        Ok(Operation { fleet, screen: Screen::default(), outdated, within, interrupt })
    }

    /// Shows a step while it runs.
    pub fn step<T>(&mut self, title: &str, work: impl FnOnce(&mut Operation) -> Result<T>) -> Result<T> {
        self.interrupt.check()?;
        self.screen.begin(title);
        let result = work(self);
        self.screen.end(result.is_ok());
        result
    }

    /// Waits until all servers are ready, and every replica has reached the offset that its primary had then.
    pub fn settle(&mut self) -> Result<Members> {
        let outdated = self.outdated.clone();
        let mut goals: Option<Vec<u64>> = None;
        self.wait("waiting for all servers to be in sync", |fleet| {
            let (picture, earlier) = (fleet.read_all(), goals.take());
            let members =
                match (members::transition(&fleet.names, &picture), members::read(&fleet.names, &picture, &outdated)) {
                    (Some(state), _) => return Ok(Seen::NotYet(state)),
                    (None, Err(problems)) => return Ok(Seen::NotYet(problems.join("; "))),
                    (None, Ok(members)) => members,
                };
            let (all, offset) = (0..picture.servers.len(), |at: usize| picture.servers[at].info.offset());
            let goals = goals.insert(earlier.unwrap_or_else(|| all.map(|at| offset(members.leader(at))).collect()));
            Ok(match (0..goals.len()).find(|at| offset(*at) < goals[*at]) {
                Some(at) => {
                    fleet.progress.note(at, "offset", offset(at) as f64);
                    Seen::NotYet(format!("{} is behind its primary", fleet.names[at]))
                }
                None => Seen::Is(members),
            })
        })
    }

    /// Restarts a server, and waits until it is back in its role.
    pub fn restart(&mut self, at: usize) -> Result<()> {
        let process = |server: &Server| (server.info.text("run_id").to_owned(), server.info.int("process_id"));
        let (name, outdated) = (self.fleet.names[at].clone(), self.outdated.clone());
        let before = self.read(at)?;
        let mut request = self.fleet.restarts_itself().then(RestartRequest::default);
        if request.is_none() {
            self.fleet.restart(at, self.within)?;
        }
        self.wait("waiting for the restart", |fleet| {
            request.iter_mut().try_for_each(RestartRequest::poll)?;
            let server = match answer(fleet, at) {
                Seen::Is(server) if process(&server) != process(&before) => server,
                Seen::Is(server) => {
                    request.iter_mut().try_for_each(|request| request.send(fleet, at, &server))?;
                    return Ok(Seen::NotYet(format!("{name} has not restarted yet")));
                }
                Seen::NotYet(state) => return Ok(Seen::NotYet(state)),
            };
            if let Some(ours) = &outdated.other_than
                && ours.replaces(&server)
            {
                let (found, expected) = (Release::of(&server).to_string(), ours.to_string());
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

    /// Sends an idempotent command until it has taken effect: servers close their connections when they change roles.
    pub fn send(&mut self, at: usize, words: &[&str]) -> Result<()> {
        self.wait("sending a command", |fleet| attempt(fleet, at, words))
    }

    /// Polls until there has been no progress for `--within`.
    pub fn wait<T>(&mut self, what: &'static str, mut poll: impl FnMut(&mut Fleet) -> Result<Seen<T>>) -> Result<T> {
        self.fleet.progress = Progress::default();
        wait::until(self, what, self.within, |it| poll(&mut it.fleet))
    }
}

/// `SHUTDOWN RESTART`, on a connection of its own: it is answered only if it fails, which may take as long as a save.
#[derive(Default)]
struct RestartRequest(Option<Link>);

impl RestartRequest {
    const WORDS: [&str; 2] = ["SHUTDOWN", "RESTART"];

    /// Fails if the server has refused.
    fn poll(&mut self) -> Result<()> {
        let Some(link) = &mut self.0 else { return Ok(()) };
        match link.next_before(Instant::now() + Duration::from_millis(10)) {
            Ok(Some(reply)) => return Err(link.refused(&Self::WORDS, reply.as_error().unwrap_or_default())),
            Ok(None) => {}
            Err(_) => self.0 = None,
        }
        Ok(())
    }

    /// Sends it to the old process, unless it is in progress. A server drops it if the connection closes during the check.
    fn send(&mut self, fleet: &Fleet, at: usize, server: &Server) -> Result<()> {
        if self.0.is_none() && !members::is_stopping(server) {
            self.0.insert(fleet.connect(at)?).send(&Self::WORDS)?;
        }
        Ok(())
    }
}

impl Waiter for Operation {
    /// A reading is not cheap for the servers.
    const INTERVAL: RangeInclusive<Duration> = Duration::from_millis(50)..=Duration::from_secs(1);

    fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    fn report(&mut self, state: &str, _: bool) -> bool {
        self.screen.progress(state);
        self.fleet.progress.take()
    }
}

/// A complete reading of a server, once it gives one.
pub fn answer(fleet: &mut Fleet, at: usize) -> Seen<Server> {
    match fleet.read(at) {
        server if server.failure().is_none() => Seen::Is(server),
        server => Seen::NotYet(format!("{} {}", fleet.names[at], members::silence(&server))),
    }
}

/// One try of an idempotent command.
pub fn attempt(fleet: &mut Fleet, at: usize, words: &[&str]) -> Result<Seen<()>> {
    let Err(error) = fleet.ask(at, words) else { return Ok(Seen::Is(())) };
    match &error {
        Error::Refused { reply, .. } if !is_transient(reply) => Err(error),
        Error::Connect { reason: Failure::Login(reply), .. } if reply.starts_with("WRONGPASS") => Err(error),
        _ => Ok(Seen::NotYet(error.to_string())),
    }
}

fn is_transient(reply: &str) -> bool {
    let not_applied = resp::error::config::shared::not_applied(&resp::Error::foreign(b""));
    [not_applied.text(), b"LOADING", b"UNCONFIRMED"].iter().any(|start| reply.as_bytes().starts_with(start))
}
