//! Keeps a server from writing to another deployment's archive.
//!
//! A server belongs to an archive if its `archive.id` file names it, or if the archive has a history that it continues, a shard of
//! its cluster, or the candidacy of an ancestor. That does not yet make it the writer.

use super::candidacy::Candidacy;
use crate::feed::Run;
use crate::format::{self, FORMAT, Format, VERSION};
use crate::{Error, Situation, Store, catalog, listing};

/// Returns the archive's `format.json`, which a primary creates if it is missing. `known` is the content of `archive.id`.
pub(crate) fn join(store: &dyn Store, situation: &Situation, run: &Run, known: Option<&str>) -> Result<Format, Error> {
    let (cluster, is_forced) = (situation.is_cluster(), situation.takeover.is_some());
    let relatives: Vec<&String> = if cluster { situation.cluster_shards.iter().collect() } else { run.ids().collect() };
    let has_relative = || {
        for name in &relatives {
            let history = format!("{}/{name}", situation.shard);
            if format::exists(store, &if cluster { format::shard_key(name) } else { format::origin_key(&history) })? {
                return Ok(true);
            }
        }
        Candidacy::inherited(store, &situation.shard, run).map(|found| found.is_some())
    };
    let found = match Format::read(store) {
        Err(Error::NoArchive) if situation.is_primary => {
            let is_own =
                |(shard, id, _): (&str, &str, &str)| relatives.iter().any(|name| *name == shard || *name == id);
            let objects = listing::page(store, "", "")?;
            let is_unused = objects.iter().all(|object| catalog::split(&object.key).is_none_or(is_own));
            if is_unused || is_forced || has_relative()? {
                let founder = if cluster { situation.shard.clone() } else { run.id.clone() };
                let deployment = known.unwrap_or(&run.id).to_owned();
                format::put_json(store, FORMAT, &Format { version: VERSION, deployment, cluster, founder })?;
            }
            // Another server may have been first.
            match Format::read(store) {
                Err(Error::NoArchive) => return Err(Error::Foreign(format!("its {FORMAT} is missing"))),
                found => found?,
            }
        }
        found => found?,
    };
    if found.cluster != cluster {
        return Err(Error::OtherMode { is_cluster: found.cluster });
    }
    if is_forced || known == Some(&found.deployment) || relatives.contains(&&found.founder) || has_relative()? {
        return Ok(found);
    }
    Err(Error::Foreign(found.deployment))
}
