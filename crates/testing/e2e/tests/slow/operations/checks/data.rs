//! Compares the stored data with the clients' ledgers, and the copies with each other.

use std::collections::{BTreeMap, BTreeSet};

use e2e::load::Record;
use e2e::{Program, Reply};

use crate::operations::deployment::{Deployment, Kind, Node};
use crate::operations::features::{Feature, Setup};
use crate::operations::finding::{Check, Checked, ensure, eventually};
use crate::operations::workload::jobs::TAGS;
use crate::operations::workload::prefix;

/// The digest and expiry time of each key.
#[derive(Default)]
pub struct Snapshot(BTreeMap<String, (String, i64)>);

impl Snapshot {
    /// Reads the matching keys from one server of each shard.
    pub fn of<'a>(shards: impl IntoIterator<Item = &'a Node>, pattern: &str) -> Checked<Snapshot> {
        let mut snapshot = BTreeMap::new();
        for node in shards {
            let keys: Vec<String> = node.query(&format!("KEYS {pattern}"))?.items().iter().map(Reply::text).collect();
            let mut lines = vec!["READONLY".to_owned()];
            lines.extend(
                keys.iter().flat_map(|key| [format!("DEBUG DIGEST-VALUE {key}"), format!("PEXPIRETIME {key}")]),
            );
            for (key, replies) in keys.iter().zip(node.pipeline(&lines)?[1..].chunks(2)) {
                ensure!(
                    Service,
                    !replies.iter().any(Reply::is_error),
                    "{node} cannot read {key}: {} {}",
                    replies[0],
                    replies[1]
                );
                let value = (replies[0].items()[0].text(), replies[1].integer());
                ensure!(Copies, snapshot.insert(key.clone(), value).is_none(), "{key} is on two shards");
            }
        }
        Ok(Snapshot(snapshot))
    }

    pub fn of_primaries(deployment: &Deployment, pattern: &str) -> Checked<Snapshot> {
        eventually(|| Snapshot::of(deployment.primaries().into_iter().map(|id| &deployment[id]), pattern))
    }

    /// The keys that no client changes. `MIGRATE` shifts expiry times, so they are left out; a digest still says whether there is one.
    pub fn of_fixed_data(deployment: &Deployment) -> Checked<Snapshot> {
        let mut snapshot = Snapshot::of_primaries(deployment, "*:fixed:*")?;
        snapshot.0.values_mut().for_each(|(_, expiry)| *expiry = 0);
        Ok(snapshot)
    }

    pub fn compare(&self, found: &Snapshot, check: Check, name: &str) -> Checked {
        let keys = self.0.keys().chain(found.0.keys());
        let different: BTreeSet<_> = keys.filter(|key| self.0.get(*key) != found.0.get(*key)).collect();
        let Some(&key) = different.first() else { return Ok(()) };
        let (count, expected, found) = (different.len(), self.0.get(key), found.0.get(key));
        Err(check.failed(format!("{count} keys differ in {name}; {key} is {found:?} instead of {expected:?}")))
    }
}

pub fn nothing_is_evicted(deployment: &Deployment) -> Checked {
    for node in deployment.data_nodes() {
        let evicted = node.info("stats")?.number("evicted_keys")?;
        ensure!(Eviction, evicted == 0, "{node} has evicted {evicted} keys, although all data fit in maxmemory");
    }
    Ok(())
}

/// Checks each client's writes at its own site.
pub fn writes_are_kept(deployment: &Deployment, records: &[Record]) -> Checked {
    for tag in TAGS.iter() {
        let owner = &deployment[eventually(|| deployment.owner(tag))?];
        for node in deployment.all(Kind::Remote).chain([owner]) {
            has_writes(node, tag, records, &deployment.setup)?;
        }
    }
    Ok(())
}

/// Checks the writes that the clients of this node's site have made under a tag.
pub fn has_writes(node: &Node, tag: &str, records: &[Record], setup: &Setup) -> Checked {
    for record in records.iter().filter(|record| record.job.keys[0].starts_with(&prefix(tag, node.kind))) {
        let was_merged = setup.has(Feature::Sites) && record.ledger.was_excused();
        record.verify(&node.endpoint(), was_merged).map_err(|fault| Check::Writes.failed(fault))?;
    }
    Ok(())
}

/// Holds some time after the workload has stopped.
pub fn sessions_have_expired(deployment: &Deployment) -> Checked {
    for node in deployment.data_nodes() {
        let left = node.query("KEYS *:session:*")?;
        ensure!(Writes, left.items().is_empty(), "keys have outlived their TTL on {node}: {left}");
    }
    Ok(())
}

/// Holds some time after the workload has stopped.
pub fn copies_are_equal(deployment: &Deployment) -> Checked {
    let mut all = Snapshot::default();
    for primary in deployment.primaries() {
        let shard = Snapshot::of([&deployment[primary]], "*")?;
        for replica in deployment.replicas_of(primary).into_iter().map(|id| &deployment[id]) {
            shard.compare(&Snapshot::of([replica], "*")?, Check::Copies, &replica.to_string())?;
        }
        all.0.extend(shard.0);
    }
    deployment
        .all(Kind::Remote)
        .try_for_each(|remote| all.compare(&Snapshot::of([remote], "*")?, Check::Copies, "the other site"))
}

/// No comparison has found a difference, and one more finds every replica equal. It also holds under load.
pub fn comparisons_agree(deployment: &Deployment) -> Checked {
    for node in deployment.data_nodes() {
        ensure!(Copies, !node.has_logged("the data differ"), "a comparison has found other data on {node}");
    }
    let Some(replica) = deployment.replicas().pop() else { return Ok(()) };
    let mut command = Program::ours().by_own_name();
    command.arg("compare");
    let output = deployment.tool(command, &deployment[replica].address());
    ensure!(Copies, output.status.success(), "rubellite compare: {}{}", output.stdout, output.stderr);
    Ok(())
}
