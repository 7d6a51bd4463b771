//! Keeps a server from writing to another deployment's archive.
//!
//! A server belongs to an archive if its `archive.id` file names it, or if the archive has a history that it continues, or a shard of
//! its cluster. A server that has lost its directory has none of these, so its empty dataset never becomes the newest backup.

use crate::feed::Run;
use crate::format::{self, FORMAT, Format, VERSION};
use crate::{Error, Situation, Store, catalog};

/// Returns the deployment's ID. A primary creates the archive if there is none.
pub(crate) fn join(store: &dyn Store, situation: &Situation, run: &Run) -> Result<String, Error> {
    let cluster = !situation.cluster_shards.is_empty();
    let relatives: Vec<&String> = match cluster {
        true => situation.cluster_shards.iter().collect(),
        false => [&run.id].into_iter().chain(run.origin.parents.iter().map(|fork| &fork.id)).collect(),
    };
    let found = match Format::read(store) {
        Err(Error::NoArchive) if situation.is_primary => {
            let objects = store.list("", "").map_err(Error::store("list", ""))?;
            // Its own objects are there if the store was emptied while it was running.
            let is_own =
                |(shard, id, _): (&str, &str, &str)| relatives.iter().any(|name| *name == shard || *name == id);
            if objects.iter().all(|object| catalog::split(&object.key).is_none_or(is_own)) {
                let founder = if cluster { situation.shard.clone() } else { run.id.clone() };
                let deployment = situation.deployment.clone().unwrap_or_else(|| run.id.clone());
                format::put_json(store, FORMAT, &Format { version: VERSION, deployment, cluster, founder })?;
            }
            // Another server may have been first.
            match Format::read(store) {
                Err(Error::NoArchive) => {
                    let cause =
                        "it is missing beside the logs of other servers; put it back, or use another archive-url";
                    return Err(Error::damaged(FORMAT, cause));
                }
                found => found?,
            }
        }
        found => found?,
    };
    if found.cluster != cluster {
        return Err(Error::Foreign(found.deployment));
    }
    if situation.deployment.as_ref() == Some(&found.deployment) || relatives.contains(&&found.founder) {
        return Ok(found.deployment);
    }
    for name in relatives {
        let key =
            if cluster { format::shard_key(name) } else { format::origin_key(&format!("{}/{name}", situation.shard)) };
        if format::read_json::<serde_json::Value>(store, &key)?.is_some() {
            return Ok(found.deployment);
        }
    }
    Err(Error::Foreign(found.deployment))
}
