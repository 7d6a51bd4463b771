//! `finish`: the other nodes join, and the slots are spread over the shards.

use std::io::Write;

use client::Address;
use cluster_admin::{Plan, Step as ClusterStep};
use inspect::access::Access;
use inspect::doctor::Verdict;
use inspect::picture::order;
use inspect::probe::{Depth, Probe};
use inspect::sites;
use inspect::survey::Surveyor;
use inspect::text::several;
use topology::admin::Admin;

use super::{INHERITED, proxy_address, shards};
use crate::error::{Error, Result};
use crate::ours;
use crate::recipe::Pair;
use crate::step::Step;
use crate::work::{PATIENCE, Seen, Work};

/// The checks of `doctor` that mean that the cluster is not built correctly yet. The others judge settings, hosts and past events, which
/// `finish` cannot change.
const FAULTS: [&str; 17] = [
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
    "replica-late",
    "replica-differs",
    "no-successor",
    "no-way-back",
    "empty-restart",
    "aof-failed",
];

/// How often the shards are measured and leveled at most. Data that keep changing are never exactly even; `doctor` judges the result.
const PASSES: usize = 3;

pub struct Join;
/// The number of shards.
pub struct Spread(pub usize);
pub struct Check;

pub fn admin(access: &Access, nodes: &[Address]) -> Result<Admin> {
    let mut admin = Admin::default();
    for address in nodes {
        let (host, port) = order(address);
        let client = access.connect(address).map_err(|reason| Error::Connect { address: address.clone(), reason })?;
        admin.add(&host, port, client)?;
    }
    Ok(admin)
}

fn nodes(work: &Work) -> Vec<Address> {
    work.record.pairs.iter().map(Pair::ours).collect()
}

/// While slots move, a primary that crashes comes back with its append-only file, instead of being replaced by a replica that may lack
/// its last writes.
fn forbid_failover(work: &Work, value: &str) -> Result<()> {
    let set = |replica: &Address| {
        work.connect(replica)?.ask(&["CONFIG", "SET", "cluster-replica-no-failover", value]).map(drop)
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

impl Step for Join {
    fn name(&self) -> String {
        "join".to_owned()
    }

    fn plan(&self) -> String {
        "join the nodes into one cluster, and wait for the replicas".to_owned()
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let (nodes, shards) = (nodes(work), shards(&work.record));
        wait_until_ready(work, &nodes[..1])?;
        forbid_failover(work, "yes")?;
        let mut admin = admin(&work.access, &nodes)?;
        let members = admin.picture.nodes.clone();
        let id = |at: usize| members[at].id.clone();
        let meet = (1..nodes.len()).map(|at| ClusterStep::Meet { at: id(at), with: id(0) });
        let replicas = (shards..nodes.len()).filter(|at| !members[*at].is_replica());
        let replicate = replicas.map(|at| ClusterStep::Replicate { at: id(at), primary: id(at % shards) });
        admin.run(&Plan::new("adopt", &admin.picture, meet.chain(replicate).collect()))?;
        admin.wait_until_ready(PATIENCE)?;
        wait_until_ready(work, &nodes)?;

        // The proxy must find the cluster at its next start, whichever node is down then.
        let file = ours::proxy(&work.record).files.config;
        let seeds: String = nodes[1..].iter().map(|node| format!("upstream {node}\n")).collect();
        let appended =
            std::fs::OpenOptions::new().append(true).open(&file).and_then(|mut it| it.write_all(seeds.as_bytes()));
        appended.map_err(Error::file(&file))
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
        let nodes = nodes(work);
        forbid_failover(work, "yes")?;
        wait_until_ready(work, &nodes)?;
        let mut admin = admin(&work.access, &nodes)?;
        // The first node may have crashed before it saved all the nodes that had joined.
        let id = |at: usize| admin.picture.nodes[at].id.clone();
        let meet = (1..nodes.len()).map(|at| ClusterStep::Meet { at: id(0), with: id(at) }).collect();
        admin.run(&Plan::new("adopt", &admin.picture, meet))?;
        admin.wait_until_ready(PATIENCE)?;
        let functions = work.connect(&nodes[0])?.ask(&["FUNCTION", "DUMP"])?;
        for (node, address) in admin.picture.nodes.iter().zip(&nodes) {
            if node.slots.is_empty() && !node.is_replica() {
                work.connect(address)?.ask(&[
                    &b"FUNCTION"[..],
                    b"RESTORE",
                    functions.as_bytes().unwrap_or_default(),
                    b"FLUSH",
                ])?;
            }
        }
        let (host, port) = order(&nodes[0]);
        let first = arguments::Server { host, port, ..work.access.server.clone() };
        for _ in 0..PASSES {
            let mut planned = 0;
            let hot = cli::spread_by_memory(&first, &mut |moved, all| {
                planned = all;
                if all > 0 {
                    work.screen.progress(&format!("{moved} of {all} slots"));
                }
            })?;
            if planned == 0 {
                hot.iter().for_each(|slot| work.screen.tell(&format!("slot {slot} holds more than a shard's share")));
                return Ok(());
            }
        }
        Ok(())
    }
}

impl Step for Check {
    fn name(&self) -> String {
        "check".to_owned()
    }

    fn plan(&self) -> String {
        "turn on automatic failover, and check the cluster and the proxy with `rubellite doctor`".to_owned()
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let (nodes, proxy) = (nodes(work), proxy_address(&work.record));
        wait_until_ready(work, &[&nodes[..], std::slice::from_ref(&proxy)].concat())?;
        forbid_failover(work, "no")?;
        admin(&work.access, &nodes)?.wait_until_ready(PATIENCE)?;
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
            work.screen.tell(&format!("{}  {} ({origin})", check.gravity.label(), check.title));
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
