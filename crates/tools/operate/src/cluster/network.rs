//! What the planner's loop runs on: the clock, the screen, and connections that are used in parallel.
//!
//! A node that hangs delays one pass, and is then probed in the background.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use client::{Address, Client};
use cluster_admin::apply::{Host, Network, Survey};
use cluster_admin::execute::Refusal;
use cluster_admin::planner::{self, Command, Member, Step};
use inspect::access::{Access, Failure};
use inspect::text::{bytes, several};
use resp::Value;

use crate::screen::Screen;

/// A failure that takes this long is not waited for again.
const SLOW: Duration = Duration::from_secs(1);

pub struct Connections {
    access: Access,
    links: BTreeMap<String, Link>,
    created: Instant,
    /// `None` if the caller shows the progress.
    pub screen: Option<Screen>,
}

enum Link {
    Closed,
    Open(Box<Client>),
    /// The last failure, and the thread that tests whether it lasts.
    Probed(Failure, JoinHandle<Result<(), Failure>>),
}

impl Connections {
    pub fn new(access: &Access, screen: Option<Screen>) -> Connections {
        Connections { access: access.clone(), links: BTreeMap::new(), created: Instant::now(), screen }
    }

    /// Ends the step that is shown.
    pub fn end(&mut self, is_done: bool) {
        self.screen.iter_mut().for_each(|screen| screen.end(is_done));
    }
}

impl Network for Connections {
    async fn exchange(&mut self, requests: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>> {
        let Connections { access, links, .. } = self;
        let access = &*access;
        thread::scope(|scope| {
            let calls = Vec::from_iter(requests.iter().map(|(name, commands)| {
                let link = links.remove(name).unwrap_or(Link::Closed);
                (name, scope.spawn(move || call(access, name, link, commands)))
            }));
            let results = calls.into_iter().map(|(name, call)| {
                let (link, result) = call.join().expect("a call does not panic");
                links.insert(name.clone(), link);
                result.map_err(|it| {
                    if it.is_down() { Refusal::Lost(it.to_string()) } else { Refusal::Error(it.to_string()) }
                })
            });
            results.collect()
        })
    }

    fn resolve(&self, host: &str) -> Option<String> {
        Some((host, 0).to_socket_addrs().ok()?.min_by_key(SocketAddr::is_ipv6)?.ip().to_string())
    }
}

impl Host for Connections {
    fn now(&self) -> Duration {
        self.created.elapsed()
    }

    async fn sleep(&mut self, duration: Duration) {
        thread::sleep(duration);
    }

    fn begin(&mut self, step: &Step) {
        self.screen.iter_mut().for_each(|screen| screen.switch(&step.message));
    }

    fn report(&mut self, state: &str) {
        self.screen.iter_mut().for_each(|screen| screen.progress(state));
    }

    fn details(&self, survey: &Survey) -> String {
        let (cluster, mut text) = (survey.cluster(), String::new());
        for member @ Member { name, report, .. } in cluster.members() {
            let (info, size) = (&report.info, |field| bytes(report.info.int(field).unwrap_or(0)));
            if member.is_importing() {
                text += &format!("; {name} holds {}", size("mem_keyspace"));
            } else if info.is("master_sync_in_progress", "1") && info.number("master_sync_read_bytes") > 0 {
                text += &format!("; {name} has received {}", size("master_sync_read_bytes"));
            } else if info.is("loading", "1") {
                text += &format!("; {name} has loaded {}", size("loading_loaded_bytes"));
            }
        }
        if planner::running(&cluster).is_some() {
            let left: usize = planner::transfers(&cluster).iter().map(|it| it.slots.len()).sum();
            text.extend((left > 0).then(|| format!("; {} left to move", several(left as i64, "slot"))));
        }
        text
    }
}

fn connect(access: &Access, name: &str) -> Result<Box<Client>, Failure> {
    access.connect(&Address::parse(name).unwrap_or_else(|| Address::unix(name))).map(Box::new)
}

fn call(access: &Access, name: &str, link: Link, commands: &[Command]) -> (Link, Result<Vec<Value>, Failure>) {
    let probe = |failure: Failure| {
        let (access, name) = (access.clone(), name.to_owned());
        let ping = move || connect(&access, &name)?.call(&["PING"]).map(drop).map_err(Failure::from);
        (Link::Probed(failure.clone(), thread::spawn(ping)), Err(failure))
    };
    let start = Instant::now();
    let client = match link {
        Link::Closed => connect(access, name),
        Link::Open(client) => Ok(client),
        Link::Probed(failure, thread) if !thread.is_finished() => {
            return (Link::Probed(failure.clone(), thread), Err(failure));
        }
        Link::Probed(_, thread) => match thread.join().expect("a probe does not panic") {
            Ok(()) => connect(access, name),
            Err(failure) => return probe(failure),
        },
    };
    match client.and_then(|mut client| Ok((client.pipeline(commands)?, client))) {
        Ok((replies, client)) => (Link::Open(client), Ok(replies)),
        Err(failure) if start.elapsed() >= SLOW => probe(failure),
        Err(failure) => (Link::Closed, Err(failure)),
    }
}
