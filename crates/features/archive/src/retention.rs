//! Which objects of a shard are no longer needed.
//!
//! A history is *live* if it is the current one or has a log in the retention window. It keeps its newest base from before the window,
//! and everything after that base. Nothing else is kept. Without any such base nothing is deleted: after a long stop, the old history
//! may be the only good backup. While the current history cannot store a log, the newest others count as live in its place.
//!
//! The decision needs the bases and the last log of each history. Other logs are listed only to be deleted.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::catalog::{self, History, Shard};
use crate::format::{self, Base, Log, Origin, Term};
use crate::lineage::claim::{self, Claim, Reason};
use crate::store::PAGE;
use crate::{END, Error, Store, listing};

/// The right to delete. The writer has it, and so has a primary that would be the writer if the store had room for its claim.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Keeper {
    pub shard: String,
    pub id: String,
    pub origin: Origin,
    /// A claim after this epoch ends the right.
    pub epoch: u64,
    /// The monotonic time at which it began.
    pub since: i64,
    /// The monotonic time before which nothing is deleted.
    pub probation_end: i64,
    /// The time of the `ARCHIVE TAKEOVER` that it comes from.
    pub takeover: Option<i64>,
    /// Whether it has stored a log since it began.
    pub has_log: bool,
}

impl Keeper {
    pub fn new(shard: &str, claim: &Claim, monotonic: i64) -> Keeper {
        Keeper {
            shard: shard.to_owned(),
            id: claim.history.clone(),
            origin: claim.origin.clone(),
            epoch: claim.epoch,
            since: monotonic,
            probation_end: monotonic + i64::from(claim.probation_ms),
            takeover: (claim.reason == Reason::Takeover).then_some(claim.since),
            has_log: false,
        }
    }

    /// The shard's histories with their origins and bases. Of the logs it has only the last of each other history.
    pub fn outline(&self, store: &dyn Store) -> Result<Shard, Error> {
        let mut shard = Shard::default();
        for id in BTreeSet::from_iter(listing::histories(store, &self.shard)?.into_iter().chain([self.id.clone()])) {
            let directory = format!("{}/{id}", self.shard);
            let (origin, last) = match id == self.id {
                true => (self.origin.clone(), None),
                false => (Origin::read(store, &directory)?, listing::last_log(store, &directory, None)?),
            };
            let (bases, runs) = (listing::bases(store, &directory)?, Vec::from_iter(last.map(|(log, _)| log)));
            shard.histories.insert(id, History { directory, origin, bases, runs, ..History::default() });
        }
        Ok(shard)
    }

    /// Deletes what no time from `cutoff` on needs. Returns the number of objects, and the next cutoff at which more may expire.
    pub fn expire(&self, store: &dyn Store, shard: &Shard, cutoff: i64) -> Result<(usize, i64), Error> {
        // By history, the base from which on it is needed.
        let mut needed = BTreeMap::<&str, Base>::new();
        let (mut is_covered, mut usable) = (false, BTreeMap::new());
        let mut newest_first = Vec::from_iter(&shard.histories);
        newest_first.sort_by_key(|(id, it)| (**id != self.id, Reverse(it.end())));
        for (id, it) in newest_first {
            if *id != self.id && it.end() < cutoff && (is_covered || self.has_log) {
                break;
            }
            let (lineage, mut older, mut anchor) = (shard.lineage(id), shard.bases(id), Base { offset: 0, time: 0 });
            older.sort_by_key(|(_, base)| *base);
            for (history, base) in older.into_iter().rev().filter(|(_, base)| base.time < cutoff) {
                if usable.get(&(history.id(), base)) == Some(&true) || is_followed(store, &lineage, base)? {
                    usable.insert((history.id(), base), true);
                    is_covered |= catalog::floor(&lineage, history) < cutoff;
                    anchor = base;
                    break;
                }
                usable.insert((history.id(), base), false);
            }
            for (history, _) in lineage.into_iter().filter(|(_, limit)| *limit >= anchor.offset) {
                needed.entry(history.id()).and_modify(|from| *from = anchor.min(*from)).or_insert(anchor);
            }
        }
        let mut histories = Vec::from_iter(shard.histories.values().filter(|_| is_covered));
        histories.sort_by_key(|history| history.origin.began);
        let deleted = histories.into_iter().map(|it| self.delete(store, &it.directory, needed.get(it.id()).copied()));
        // A log may yet reach a base that has none.
        let next = if usable.values().all(|it| *it) { next_cutoff(shard, &self.id, cutoff) } else { cutoff };
        Ok((deleted.sum::<Result<_, _>>()?, next))
    }

    /// Deletes a history's objects before a base, or all. The oldest go first, so an interruption leaves the rest consistent.
    fn delete(&self, store: &dyn Store, directory: &str, from: Option<Base>) -> Result<usize, Error> {
        let before = from.map_or(END.to_owned(), |from| listing::after_offset(directory, from.offset));
        let (mut objects, mut deleted) = (listing::objects(store, directory, "", &before).peekable(), 0);
        while objects.peek().is_some() {
            let mut expired = Vec::new();
            for object in objects.by_ref().take(PAGE) {
                let object = object?;
                let name = listing::name(&object);
                let (order, is_needed) = match (Base::parse(name), Log::parse(name)) {
                    (Some((base, extension)), _) => (u8::from(extension != "json"), from.is_some_and(|it| base >= it)),
                    (_, Some(log)) => (2, from.is_some_and(|from| log.is_after(from))),
                    _ => (3, from.is_some() || name != "parent.json" && Term::parse(name).is_none()),
                };
                expired.extend((!is_needed).then_some((order, object.key)));
            }
            expired.sort_unstable();
            for batch in expired.chunk_by(|a, b| a.0 == b.0) {
                if format::exists(store, &claim::key(&self.shard, self.epoch + 1))? {
                    return Ok(deleted);
                }
                let keys = Vec::from_iter(batch.iter().map(|(_, key)| &**key));
                store.delete_all(&keys).map_err(Error::store("delete from", &self.shard))?;
                deleted += keys.len();
            }
        }
        Ok(deleted)
    }
}

/// Whether a log continues from this base. Until then the base restores nothing, and must not replace an older one.
fn is_followed(store: &dyn Store, lineage: &[(&History, u64)], base: Base) -> Result<bool, Error> {
    let histories = lineage.iter().filter(|(_, limit)| *limit >= base.offset);
    let mut logs = histories.flat_map(|(it, _)| listing::logs_around(store, &it.directory, (base.offset, base.offset)));
    Ok(logs.find(|log| log.as_ref().map_or(true, |log| log.is_after(base))).transpose()?.is_some())
}

/// The first cutoff after this one at which more objects may expire.
fn next_cutoff(shard: &Shard, current: &str, cutoff: i64) -> i64 {
    let times = shard.histories.iter().flat_map(|(id, history)| {
        let end = (id != current).then(|| history.end());
        history.bases.iter().map(|base| base.time).chain([history.origin.floor]).chain(end)
    });
    times.filter(|time| *time >= cutoff).min().map_or(i64::MAX, |time| time.saturating_add(1))
}
