//! The term index: finds the keys whose values report a term (`DataType::terms`), such as a label.
//!
//! It is a subscriber of the change feed, from the moment when its shard gets a value of a type with terms. So its memory grows with
//! the writes, and a query neither builds nor enlarges it. It stores the hashes of terms, not their text.

use std::collections::BTreeSet;
use std::sync::Arc;

use structures::entry::Payload;
use structures::hash::{Map, hash};
use value::{Value, ValueType};

use crate::feed::{Change, Subscriber};
use crate::{Account, DbIndex, Ledger, OnExpired, RdbFeatures, Shard, Space, View};

type Name = Arc<[u8]>;

/// The memory that a key is taken to cost besides its name, and that each of its terms costs.
const KEY_BYTES: usize = 72;
const TERM_BYTES: usize = 52;

/// The index of one database in one shard.
#[derive(Default)]
struct Terms {
    by_key: Map<Name, Box<[u64]>>,
    /// `None` is never stored. It sorts before all keys.
    by_term: BTreeSet<(u64, Option<Name>)>,
    bytes: usize,
}

fn cost(key: &[u8], terms: &[u64]) -> usize {
    KEY_BYTES + key.len() + TERM_BYTES * terms.len()
}

fn has_terms(features: RdbFeatures) -> bool {
    features.types().any(|of| of.has_terms)
}

impl Terms {
    fn update(&mut self, view: &View<'_>) {
        let name = &*view.key();
        let Payload::Value(Value::Extension(value)) = view.payload() else { return self.remove(name) };
        let mut known = self.by_key.get(name).map_or(&[][..], |terms| terms).iter();
        let mut is_same = true;
        value.terms(&mut |term| is_same &= known.next() == Some(&hash(term)));
        if is_same && known.next().is_none() {
            return;
        }
        self.remove(name);
        let (key, mut terms) = (Name::from(name), Vec::new());
        value.terms(&mut |term| terms.push(hash(term)));
        if !terms.is_empty() {
            self.by_term.extend(terms.iter().map(|term| (*term, Some(key.clone()))));
            self.bytes += cost(&key, &terms);
            self.by_key.insert(key, terms.into());
        }
    }

    fn remove(&mut self, key: &[u8]) {
        if let Some((key, terms)) = self.by_key.remove_entry(key) {
            self.bytes -= cost(&key, &terms);
            for term in terms {
                self.by_term.remove(&(term, Some(key.clone())));
            }
        }
    }

    fn keys<'a>(&'a self, terms: &'a [u64]) -> impl Iterator<Item = &'a [u8]> {
        let with = |term: &'a u64| self.by_term.range((*term, None)..).take_while(move |entry| entry.0 == *term);
        terms.iter().flat_map(with).filter_map(|entry| entry.1.as_deref())
    }

    /// The group that the fewest keys have a term of. The lists are read side by side until one ends.
    fn rarest<'g>(&self, groups: &'g [Vec<u64>]) -> &'g [u64] {
        if groups.len() < 2 {
            return groups.first().map_or(&[], Vec::as_slice);
        }
        let mut lists: Vec<_> = groups.iter().map(|terms| self.keys(terms)).collect();
        loop {
            if let Some(ended) = lists.iter_mut().position(|keys| keys.next().is_none()) {
                return &groups[ended];
            }
        }
    }
}

struct TermIndex {
    dbs: Map<DbIndex, Terms>,
    ledger: Option<Arc<Ledger>>,
}

impl Subscriber for TermIndex {
    fn apply(&mut self, change: &Change<'_>) {
        let (Change::Changed(db, _) | Change::Removed(db, _) | Change::Replaced { db, .. }) = change;
        let terms = self.dbs.entry(*db).or_default();
        let before = terms.bytes;
        match change {
            Change::Changed(_, view) => terms.update(view),
            Change::Removed(_, key) => terms.remove(key),
            Change::Replaced { content, .. } => {
                *terms = Terms::default();
                if has_terms(content.features) {
                    content.views().for_each(|view| terms.update(&view));
                }
            }
        }
        if let Some(ledger) = self.ledger.as_ref().filter(|_| terms.bytes != before) {
            ledger.resize(Account::Keyspace, before, terms.bytes);
        }
    }
}

impl Shard {
    /// Starts the index if a database is about to have these features, and one of them needs it.
    #[cold]
    pub(crate) fn index_terms(&mut self, features: RdbFeatures) {
        if has_terms(features) && self.subscriber::<TermIndex>(DbIndex(0)).is_none() {
            self.subscribe(TermIndex { dbs: Map::default(), ledger: self.counts.ledger.clone() });
        }
    }
}

impl Space<'_> {
    /// The sorted names of some of the selected database's live keys of a type, among them all that have a term of each group. The
    /// work is in proportion to the rarest group. The operation must hold every shard.
    pub fn keys_with_terms(&mut self, of: &'static ValueType, groups: &[Vec<Vec<u8>>]) -> Vec<Box<[u8]>> {
        self.publish_changes();
        let groups: Vec<Vec<u64>> = groups.iter().map(|terms| terms.iter().map(|term| hash(term)).collect()).collect();
        let (db, map, mut found) = (self.db, self.map, Vec::new());
        let (now, obeys) = (self.now, self.on_expired == OnExpired::Obey);
        for (_, shard) in &mut self.shards {
            let Some((index, content)) = shard.subscriber::<TermIndex>(db) else { continue };
            let Some(terms) = index.dbs.get(&db) else { continue };
            let is_wanted = |view: View<'_>| view.type_name() == of.name && (obeys || !view.is_expired(now));
            let names = terms.keys(terms.rarest(&groups));
            found.extend(
                names
                    .filter(|name| content.tables.find(&map.key(name)).map(View).is_some_and(is_wanted))
                    .map(Box::from),
            );
        }
        found.sort_unstable();
        found.dedup();
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_starts_from_the_group_with_the_fewest_keys() {
        let mut terms = Terms::default();
        for (term, keys) in [(1, 50), (2, 3), (3, 4)] {
            terms.by_term.extend((0..keys).map(|key: u8| (term, Some(Name::from([key])))));
        }
        assert_eq!(terms.rarest(&[vec![1], vec![2, 3]]), [2, 3]);
        assert_eq!(terms.rarest(&[vec![2, 3], vec![3], vec![1]]), [3]);
    }
}
