//! A search index on the JSON documents of the `order` job.

use std::collections::BTreeSet;

use e2e::Reply;

use crate::operations::deployment::{Deployment, Kind};
use crate::operations::finding::{Checked, ensure, eventually};

pub const CREATE: &str = "FT.CREATE orders ON JSON PREFIX 1 order: SCHEMA $.n AS n NUMERIC";

/// Creates it at each site.
pub fn create(deployment: &Deployment) -> Checked {
    let mut sites = deployment.all(Kind::Remote).chain([&deployment[deployment.primaries()[0]]]);
    sites.try_for_each(|node| node.query(CREATE).map(drop))
}

fn stored(deployment: &Deployment) -> Checked<BTreeSet<String>> {
    let mut keys = BTreeSet::new();
    for primary in deployment.primaries() {
        keys.extend(deployment[primary].query("KEYS order:*")?.items().iter().map(Reply::text));
    }
    Ok(keys)
}

/// Every node finds each document once. Documents are only added, so two scans bound the result.
pub fn equals_a_scan(deployment: &Deployment) -> Checked {
    eventually(|| {
        let before = stored(deployment)?;
        for node in deployment.data_nodes() {
            let reply = node.query("FT.SEARCH orders '@n:[0 +inf]' NOCONTENT LIMIT 0 1000000")?;
            let (total, found) =
                (reply.items()[0].integer(), BTreeSet::from_iter(reply.items()[1..].iter().map(Reply::text)));
            let is_equal =
                total as usize == found.len() && before.is_subset(&found) && found.is_subset(&stored(deployment)?);
            ensure!(
                Copies,
                is_equal,
                "the index on {node} has {total} documents, and a scan has found {}",
                before.len()
            );
        }
        Ok(())
    })
}
