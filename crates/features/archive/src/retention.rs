//! Which objects of a shard are no longer needed.
//!
//! A history is *live* if it is the current one or has a log in the retention window. It keeps its newest base from before the window,
//! and everything after that base. Nothing else is kept. Without any such base nothing is deleted: after a long stop, the old history
//! may be the only good backup.

use std::collections::BTreeMap;

use crate::Object;
use crate::catalog::{self, Chain, Shard};
use crate::format::{Base, Log, Term};

/// The keys to delete, in batches whose order an interruption leaves consistent. Every time from `cutoff` on stays restorable.
pub(crate) fn expired<'a>(
    shard: &Shard,
    chains: &[Chain<'_>],
    objects: &'a [Object],
    current: &str,
    cutoff: i64,
) -> Vec<Vec<&'a str>> {
    // By directory, the base from which on it is needed.
    let mut needed = BTreeMap::<&str, Base>::new();
    let mut is_covered = false;
    for (id, history) in &shard.histories {
        if id != current && history.end() < cutoff {
            continue;
        }
        let older = chains.iter().filter(|chain| chain.id == id && chain.base.1.time < cutoff);
        is_covered |= older.clone().any(|chain| chain.first() <= cutoff);
        let older = older.map(|chain| chain.base.1).max();
        let anchor = older.unwrap_or(Base { offset: 0, time: 0 });
        for (history, _) in shard.lineage(id).into_iter().filter(|(_, limit)| *limit >= anchor.offset) {
            needed.entry(&history.directory).and_modify(|from| *from = anchor.min(*from)).or_insert(anchor);
        }
    }
    if !is_covered {
        return Vec::new();
    }
    let mut expired = Vec::new();
    for object in objects {
        let Some((_, _, name)) = catalog::split(&object.key) else { continue };
        let from = needed.get(&object.key[..object.key.len() - name.len() - 1]);
        let (order, is_needed) = match (Base::parse(name), Log::parse(name)) {
            (Some((base, extension)), _) => (u8::from(extension != "json"), from.is_some_and(|from| base >= *from)),
            (_, Some(log)) => (2, from.is_some_and(|from| (log.to, log.until) > (from.offset, from.time))),
            _ => (3, from.is_some() || name != "parent.json" && Term::parse(name).is_none()),
        };
        if !is_needed {
            expired.push((order, &*object.key));
        }
    }
    expired.sort_unstable();
    expired.chunk_by(|a, b| a.0 == b.0).map(|batch| batch.iter().map(|(_, key)| *key).collect()).collect()
}

/// The first cutoff after this one at which more objects may expire.
pub(crate) fn next_cutoff(shard: &Shard, current: &str, cutoff: i64) -> i64 {
    let times = shard.histories.iter().flat_map(|(id, history)| {
        let end = (id != current).then(|| history.end());
        history.bases.iter().map(|base| base.time).chain([history.origin.floor]).chain(end)
    });
    times.filter(|time| *time >= cutoff).min().map_or(i64::MAX, |time| time.saturating_add(1))
}
