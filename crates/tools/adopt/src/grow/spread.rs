//! `finish`: the slots are spread over the shards, and the result is checked.

use std::io::Write;

use client::Address;
use inspect::access::Access;
use inspect::doctor::Verdict;
use inspect::picture::order;
use inspect::probe::{Depth, Probe};
use inspect::sites;
use inspect::survey::Surveyor;
use inspect::text::several;
use operate::cluster::admin::Admin;
use operate::wait::Seen;

use super::{INHERITED, proxy_address, shards, timeout};
use crate::error::{Error, Result};
use crate::ours;
use crate::pair::Pair;
use crate::step::Step;
use crate::work::Work;

/// The checks of `doctor` that mean that the cluster is not built correctly yet. The others judge settings, hosts and past events, which
/// `finish` cannot change.
const FAULTS: [&str; 19] = [
    "login-fails",
    "slots-uncovered",
    "cluster-down",
    "nodes-failed",
    "moves-interrupted",
    "keys-aside",
    "shards-uneven",
    "not-serving",
    "out-of-reach",
    "proxy-not-ready",
    "link-down",
    "first-sync",
    "replica-late",
    "replica-differs",
    "no-successor",
    "no-way-back",
    "empty-restart",
    "aof-failed",
    "dir-unwritable",
];

/// How often the shards are measured and leveled at most. Data that keep changing are never exactly even; `doctor` judges the result.
const PASSES: usize = 3;

pub struct Room;
/// The number of shards.
pub struct Spread(pub usize);
pub struct Check;

pub fn nodes(work: &Work) -> Vec<Address> {
    work.record.pairs.iter().map(Pair::ours).collect()
}

/// While slots move, a primary that crashes comes back with its append-only file, instead of being replaced by a replica that may lack
/// its last writes.
pub fn forbid_failover(work: &Work, value: &str) -> Result<()> {
    let set = |replica: &Address| {
        let mut link = work.connect(replica)?;
        link.ask(&["CONFIG", "SET", "cluster-replica-no-failover", value])?;
        Ok(link.try_ask(&["CONFIG", "REWRITE"]).map(drop)?)
    };
    nodes(work).iter().skip(shards(&work.record)).try_for_each(set)
}

/// Waits until each of these servers reports that it is ready.
pub fn wait_until_ready(work: &mut Work, servers: &[Address]) -> Result<()> {
    for address in servers {
        let mut probe = Probe::new(&work.access, address.clone());
        work.wait("waiting for the cluster to be ready", |_| {
            let server = probe.read(Depth::STATUS);
            let why = server.failure().map(|it| it.to_string()).or(server.readiness().err().map(|it| it.to_string()));
            let received = server.info.get("master_sync_read_bytes").map(|bytes| format!(", {bytes} bytes received"));
            Ok(why
                .map_or(Seen::Is(()), |why| Seen::NotYet(format!("{address}: {why}{}", received.unwrap_or_default()))))
        })?;
    }
    Ok(())
}

/// The first node, for the cluster manager.
fn first_node(work: &Work) -> arguments::Server {
    let (host, port) = order(&work.record.pairs[0].ours());
    arguments::Server { host, port, ..work.access.server.clone() }
}

/// The proxy must find the cluster at its next start, whichever node is down then.
fn add_seeds(work: &Work) -> Result<()> {
    let file = ours::proxy(&work.record).files.config;
    let text = std::fs::read_to_string(&file).map_err(Error::file(&file))?;
    let seeds = nodes(work).into_iter().map(|node| format!("upstream {node}\n"));
    let seeds: String = seeds.filter(|line| !text.contains(line)).collect();
    let appended =
        std::fs::OpenOptions::new().append(true).open(&file).and_then(|mut it| it.write_all(seeds.as_bytes()));
    appended.map_err(Error::file(&file))
}

impl Step for Room {
    fn name(&self) -> String {
        "room".to_owned()
    }

    fn plan(&self) -> String {
        "check that each shard has the memory for its share".to_owned()
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        timeout::suspended(work, |work| Ok(cli::check_spread(&first_node(work))?))
    }

    fn repeats(&self) -> bool {
        true
    }

    /// A rollback does not depend on the other nodes.
    fn undo(&self, work: &mut Work) -> Result<()> {
        if let Err(error) = timeout::restore(work) {
            work.screen.tell(&format!("{error}. The `timeout` of this node may still be 0"));
        }
        Ok(())
    }
}

impl Step for Spread {
    fn name(&self) -> String {
        "spread".to_owned()
    }

    fn plan(&self) -> String {
        format!("spread the slots over {} by memory", several(self.0 as i64, "shard"))
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        add_seeds(work)?;
        timeout::suspended(work, spread)
    }
}

fn spread(work: &mut Work) -> Result<()> {
    let (first, mut passes) = (first_node(work), 0);
    while passes < PASSES {
        let (mut done, mut planned) = (0, 0);
        let outcome = cli::spread_by_memory(&first, &mut |moved, all| {
            (done, planned) = (moved, all);
            if all > 0 {
                work.screen.progress(&format!("{moved} of {all} slots"));
            }
        });
        work.interrupt.check()?;
        match outcome {
            // Slots have moved, so the fault may have passed.
            Err(error) if done > 0 => work.screen.tell(&format!("{error}; trying again")),
            Err(error) => return Err(error.into()),
            Ok(hot) if planned == 0 => {
                hot.iter().for_each(|it| work.screen.tell(&format!("slot {it} holds more than a shard's share")));
                break;
            }
            Ok(_) => passes += 1,
        }
    }
    Ok(())
}

impl Step for Check {
    fn name(&self) -> String {
        "check".to_owned()
    }

    fn plan(&self) -> String {
        "turn on automatic failover, and check the cluster and the proxy with `rubellite doctor`".to_owned()
    }

    fn repeats(&self) -> bool {
        true
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let (nodes, proxy) = (nodes(work), proxy_address(&work.record));
        wait_until_ready(work, &[&nodes[..], std::slice::from_ref(&proxy)].concat())?;
        forbid_failover(work, "no")?;
        Admin::connect(&work.access, &nodes)?.wait_until_ready()?;
        let doctor = format!("rubellite doctor {proxy}{}", work.access.flags);
        let verdict = work.wait("waiting for `doctor` to pass", |work| {
            let verdict = examine(&work.access, &proxy);
            let faults = verdict.findings.iter().filter(|finding| FAULTS.contains(&finding.check.name));
            let faults: Vec<&str> = faults.map(|finding| finding.check.title).collect();
            let state = format!("{}. For the remedies, run: {doctor}", faults.join(". "));
            Ok(if faults.is_empty() { Seen::Is(verdict) } else { Seen::NotYet(state) })
        })?;
        work.screen.tell(&verdict.summary());
        for finding in &verdict.findings {
            let check = finding.check;
            let origin = match work.record.note(INHERITED).unwrap_or_default().split(' ').any(|it| it == check.name) {
                true => "as on the old server",
                false => "from the hosts, the number of nodes or the load",
            };
            work.screen.tell(&format!("{}  {} ({origin})", finding.gravity.label(), check.title));
        }
        if !verdict.findings.is_empty() {
            work.screen.tell(&format!("for the remedies, run: {doctor}"));
        }
        Ok(())
    }
}

/// What `rubellite doctor` finds at this address.
pub fn examine(access: &Access, address: &Address) -> Verdict {
    Verdict::of(sites::survey(&mut Surveyor::new(access, Depth::ALL).measuring_slots(), std::slice::from_ref(address)))
}
