//! Connections to the nodes, used in parallel. A node that hangs delays one pass, and is then probed in the background.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use client::{Address, Client};
use cluster_admin::apply::Network;
use cluster_admin::execute::Refusal;
use cluster_admin::planner::Command;
use inspect::access::{Access, Failure};
use resp::Value;

/// A failure that takes this long is not waited for again.
const SLOW: Duration = Duration::from_secs(1);

pub struct Connections {
    access: Access,
    links: BTreeMap<String, Link>,
}

enum Link {
    Closed,
    Open(Box<Client>),
    /// The last failure, and the thread that tests whether it lasts.
    Probed(Failure, JoinHandle<Result<(), Failure>>),
}

impl Connections {
    pub fn new(access: &Access) -> Connections {
        Connections { access: access.clone(), links: BTreeMap::new() }
    }
}

impl Network for Connections {
    async fn exchange(&mut self, requests: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>> {
        let Connections { access, links } = self;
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
