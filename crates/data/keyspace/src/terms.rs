//! The term index: finds the keys whose values report a term (`DataType::terms`), such as a label.
//!
//! It is a subscriber of the change feed. The first query of a database scans it, unless it has never held the type. When a
//! database is replaced its index is dropped, and the next query scans again. So a server without such queries pays nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use structures::entry::Payload;
use structures::hash::Map;
use value::{Value, ValueType};

use crate::feed::{Change, Subscriber};
use crate::{Account, DbIndex, Ledger, OnExpired, RdbFeatures, Space, View};

type Name = Arc<[u8]>;

/// The memory that a key, or one of its terms, is taken to cost besides its bytes.
const OVERHEAD: usize = 96;

/// The index of one database in one shard.
#[derive(Default)]
struct Terms {
    by_key: Map<Name, Vec<Name>>,
    by_term: BTreeSet<(Name, Name)>,
    bytes: usize,
}

fn cost(key: &[u8], terms: &[Name]) -> usize {
    OVERHEAD + key.len() + terms.iter().map(|term| OVERHEAD + term.len()).sum::<usize>()
}

impl Terms {
    fn update(&mut self, view: &View<'_>) {
        let Payload::Value(Value::Extension(value)) = view.payload() else { return self.remove(view.key()) };
        let mut known = self.by_key.get(view.key()).map_or(&[][..], Vec::as_slice).iter();
        let mut is_same = true;
        value.terms(&mut |term| is_same &= known.next().is_some_and(|known| **known == *term));
        if is_same && known.next().is_none() {
            return;
        }
        self.remove(view.key());
        let (key, mut terms) = (Name::from(view.key()), Vec::new());
        value.terms(&mut |term| terms.push(Name::from(term)));
        if !terms.is_empty() {
            self.by_term.extend(terms.iter().map(|term| (term.clone(), key.clone())));
            self.bytes += cost(&key, &terms);
            self.by_key.insert(key, terms);
        }
    }

    fn remove(&mut self, key: &[u8]) {
        if let Some((key, terms)) = self.by_key.remove_entry(key) {
            self.bytes -= cost(&key, &terms);
            for term in terms {
                self.by_term.remove(&(term, key.clone()));
            }
        }
    }

    fn keys<'a>(&'a self, term: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        let from = self.by_term.range((Name::from(term), Name::default())..);
        from.take_while(move |(known, _)| **known == *term).map(|(_, key)| &**key)
    }
}

/// The indexes of the databases that have been queried.
struct TermIndex {
    dbs: Map<DbIndex, Terms>,
    ledger: Option<Arc<Ledger>>,
}

impl TermIndex {
    fn declare(&self, before: usize, after: usize) {
        if let Some(ledger) = &self.ledger {
            ledger.resize(Account::Keyspace, before, after);
        }
    }
}

impl Subscriber for TermIndex {
    fn apply(&mut self, change: &Change<'_>) {
        let (Change::Changed(db, _) | Change::Removed(db, _) | Change::Replaced { db, .. }) = change;
        let Some(terms) = self.dbs.get_mut(db) else { return };
        let before = terms.bytes;
        match change {
            Change::Changed(_, view) => terms.update(view),
            Change::Removed(_, key) => terms.remove(key),
            Change::Replaced { .. } => {
                self.dbs.remove(db);
                return self.declare(before, 0);
            }
        }
        let after = terms.bytes;
        self.declare(before, after);
    }
}

impl Space<'_> {
    /// The sorted names of the selected database's live keys of a type that have a term. The operation must hold every shard.
    pub fn keys_with_term(&mut self, of: &'static ValueType, term: &[u8]) -> Vec<Box<[u8]>> {
        self.publish_changes();
        let (db, map, mut found) = (self.db, self.map, Vec::new());
        let (now, obeys) = (self.now, self.on_expired == OnExpired::Obey);
        for (_, shard) in &mut self.shards {
            if !shard.db(db).features.has(RdbFeatures::of_type(of)) {
                continue;
            }
            if shard.subscriber::<TermIndex>(db).is_none() {
                let ledger = shard.counts.ledger.clone();
                shard.subscribe(TermIndex { dbs: Map::default(), ledger });
            }
            let Some((index, content)) = shard.subscriber::<TermIndex>(db) else { continue };
            if !index.dbs.contains_key(&db) {
                let mut terms = Terms::default();
                content.views().for_each(|view| terms.update(&view));
                index.declare(0, terms.bytes);
                index.dbs.insert(db, terms);
            }
            let is_wanted = |view: View<'_>| view.type_name() == of.name && (obeys || !view.is_expired(now));
            let names = index.dbs[&db].keys(term);
            found.extend(
                names
                    .filter(|name| content.tables.find(&map.key(name)).map(View).is_some_and(is_wanted))
                    .map(Box::from),
            );
        }
        found.sort_unstable();
        found
    }
}
