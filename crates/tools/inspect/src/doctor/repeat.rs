//! Keeps a verdict current for `top` and the console.
//!
//! The checks need replies that are too costly for every second, such as `CONFIG GET *` and `CLIENT LIST`. So they run at
//! intervals that grow with that cost, and sooner when the view's own polling sees a change.

use std::thread;
use std::time::{Duration, Instant};

use client::Address;
use discovery::Fields;

use super::verdict::Verdict;
use crate::access::Access;
use crate::facts;
use crate::picture::Server;
use crate::probe::Depth;
use crate::sites::{self, Link};
use crate::survey::Surveyor;

/// The bounds of the interval, in seconds.
const SHORTEST: f64 = 5.0;
const LONGEST: f64 = 600.0;

/// The interval as a multiple of the time that a survey costs a server.
const REST: f64 = 3000.0;

/// How often the view is asked for changes.
const TICK: Duration = Duration::from_millis(500);

/// After this time the Sentinels are looked for again, and connections to former members are closed.
const RETRY: Duration = Duration::from_secs(300);

/// What a live view knows of one server. A change triggers the checks.
#[derive(PartialEq, Eq)]
pub struct Glance {
    address: Address,
    state: Option<Vec<String>>,
}

impl Glance {
    /// `info` is `None` while the server does not answer.
    pub fn new(address: &Address, info: Option<&Fields>) -> Glance {
        let state = info.map(|info| {
            let is_state = |name: &str| {
                name.ends_with("_status")
                    || name.ends_with("_state")
                    || ["role", "connected_slaves", "durability_copies"].contains(&name)
            };
            let states = info.iter().filter(|(name, _)| is_state(name)).map(|(_, value)| value.to_owned());
            states.chain(Link::all(info).map(|link| link.state().to_owned())).collect()
        });
        Glance { address: address.clone(), state }
    }
}

/// Passes verdicts to `show` until `glance` returns `None`. Each survey starts from all servers of the view, so that it does not
/// depend on any one of them.
pub fn repeat(access: &Access, glance: impl Fn() -> Option<Vec<Glance>>, show: impl Fn(Verdict)) {
    loop {
        let (mut surveyor, begun) = (Surveyor::new(access, Depth::ALL).measuring_slots(), Instant::now());
        while begun.elapsed() < RETRY {
            let Some(seen) = glance() else { return };
            let seeds: Vec<Address> = seen.iter().map(|server| server.address.clone()).collect();
            surveyor.retry_logins(&seeds);
            let verdict = Verdict::of(sites::survey(&mut surveyor, &seeds));
            let cost = verdict.servers().map(cost).fold(0.0, f64::max);
            show(verdict);
            let due = Instant::now() + Duration::from_secs_f64((cost * REST).clamp(SHORTEST, LONGEST));
            thread::sleep(TICK);
            while Instant::now() < due && glance().is_some_and(|now| now == seen) {
                thread::sleep(TICK);
            }
        }
    }
}

/// The seconds that a survey costs a server, by its command statistics.
fn cost(server: &Server) -> f64 {
    let stats = facts::commands(&server.info);
    let costly = ["info", "cluster|nodes", "slowlog|get", "client|list", "config|get", "acl|list", "function|list"];
    costly.iter().filter_map(|name| stats.get(*name)).map(|it| it.micros as f64 / it.calls.max(1) as f64 / 1e6).sum()
}
