//! Compares an idle deployment's use of resources before and after a run.
//!
//! Roles and slots move and nodes are replaced, but every step restores the number of nodes. So the totals of each kind are compared.

use std::fs;
use std::path::{Path, PathBuf};

use crate::operations::deployment::{Deployment, Kind, Node};
use crate::operations::finding::{Checked, ensure};

struct Gauge {
    name: &'static str,
    kinds: &'static [Kind],
    /// The growth per node that is not a leak.
    allowance: u64,
    read: fn(&Node) -> Checked<u64>,
}

const SERVERS: &[Kind] = &[Kind::Server, Kind::Remote];
const ALL: &[Kind] = &[Kind::Server, Kind::Remote, Kind::Sentinel, Kind::Proxy];

const GAUGES: &[Gauge] = &[
    // The workload's own keys, the replication backlog and the interpreters.
    Gauge {
        name: "used_memory",
        kinds: SERVERS,
        allowance: 3 << 20,
        read: |node| node.info("memory")?.number("used_memory"),
    },
    Gauge {
        name: "blocked clients",
        kinds: SERVERS,
        allowance: 0,
        read: |node| node.info("clients")?.number("blocked_clients"),
    },
    // The proxy keeps a shared connection for each of its threads, servers and logins.
    Gauge { name: "sockets", kinds: SERVERS, allowance: 6, read: |node| Ok(descriptors(node, "socket:")) },
    Gauge { name: "sockets", kinds: &[Kind::Proxy], allowance: 18, read: |node| Ok(descriptors(node, "socket:")) },
    Gauge { name: "sockets", kinds: &[Kind::Sentinel], allowance: 1, read: |node| Ok(descriptors(node, "socket:")) },
    Gauge { name: "open files", kinds: ALL, allowance: 1, read: |node| Ok(descriptors(node, "/")) },
    // A first snapshot, and state files that are written on demand.
    Gauge { name: "files", kinds: ALL, allowance: 3, read: |node| Ok(files(node.directory())) },
];

pub struct Usage(Vec<u64>);

fn gauges() -> impl Iterator<Item = (&'static Gauge, Kind)> {
    GAUGES.iter().flat_map(|gauge| gauge.kinds.iter().map(move |kind| (gauge, *kind)))
}

impl Usage {
    pub fn of(deployment: &Deployment) -> Checked<Usage> {
        let totals = gauges().map(|(gauge, kind)| deployment.all(kind).map(gauge.read).sum::<Checked<u64>>());
        totals.collect::<Checked<_>>().map(Usage)
    }

    pub fn is_restored(&self, deployment: &Deployment) -> Checked {
        for (((gauge, kind), before), now) in gauges().zip(&self.0).zip(Usage::of(deployment)?.0) {
            let nodes = deployment.all(kind).count() as u64;
            ensure!(
                Resources,
                now <= before + nodes * gauge.allowance,
                "{} of {nodes} {kind:?} nodes grew from {before} to {now}",
                gauge.name
            );
        }
        Ok(())
    }
}

/// What a server may have resident beyond `maxmemory`: the empty process, TLS, and the buffers of saves and uploads.
const BEYOND_MAXMEMORY: u64 = 32 << 20;

pub fn stay_near_maxmemory(deployment: &Deployment) -> Checked {
    for node in deployment.data_nodes() {
        let (limit, peak) = (node.info("memory")?.number("maxmemory")?, node.peak_resident_bytes());
        let is_near = limit == 0 || peak <= limit + BEYOND_MAXMEMORY;
        ensure!(Resources, is_near, "{node} has had {peak} bytes resident, with a maxmemory of {limit}");
    }
    Ok(())
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).unwrap().flatten().map(|entry| entry.path()).collect()
}

fn descriptors(node: &Node, prefix: &str) -> u64 {
    let targets = entries(format!("/proc/{}/fd", node.process_id()).as_ref()).into_iter().flat_map(fs::read_link);
    targets.filter(|target| target.to_string_lossy().starts_with(prefix)).count() as u64
}

fn files(directory: &Path) -> u64 {
    entries(directory).iter().map(|path| if path.is_dir() { files(path) } else { 1 }).sum()
}
