//! Chooses keys among the restored data, and adjusts their TTLs.

use keyspace::shadow::Layer;
use keyspace::{DbIndex, Shard, View};
use resp::args::OwnedArgs;
use structures::entry::Payload;
use structures::glob;
use value::Value;

use super::{Restore, dump};

/// The wanted keys. An empty list allows everything.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Database numbers.
    pub databases: Vec<u16>,
    /// Glob patterns, of which one must match.
    pub patterns: Vec<Vec<u8>>,
}

impl Selection {
    /// Whether no key is left out.
    pub fn is_everything(&self) -> bool {
        self.databases.is_empty() && self.patterns.is_empty()
    }

    fn contains(&self, db: DbIndex, key: &[u8]) -> bool {
        (self.databases.is_empty() || self.databases.contains(&db.0))
            && (self.patterns.is_empty() || self.patterns.iter().any(|pattern| glob::matches(pattern, key)))
    }
}

/// A change to the TTLs of keys, hash fields and set members.
#[derive(Clone, Copy, Debug)]
pub enum Ttls {
    /// They end so many milliseconds later.
    Extend(i64),
    /// They are removed.
    Drop,
}

/// A key, as `RESTORE` takes it.
pub struct Dumped {
    /// Its database.
    pub db: u16,
    /// Its name.
    pub name: Vec<u8>,
    /// The Unix time in milliseconds at which it expires.
    pub expiry: Option<i64>,
    /// For a hash or set whose elements all expire, the time of the last.
    pub fields_expiry: Option<i64>,
    /// Its value, as from `DUMP`.
    pub payload: Vec<u8>,
    /// The bytes that it takes on a server without `value-compression`. The payload may be compressed.
    pub memory: usize,
}

impl Restore<'_> {
    /// Deletes all other keys.
    pub fn retain(&mut self, selection: &Selection) -> Result<(), String> {
        let unwanted = self.views().filter(|(db, view)| !selection.contains(*db, &view.key()));
        let unwanted: Vec<(DbIndex, Box<[u8]>)> = unwanted.map(|(db, view)| (db, view.key().into())).collect();
        self.execute_all(unwanted.into_iter().map(|(db, key)| (db, OwnedArgs::from_slices(&[b"DEL", &key[..]]))))
    }

    /// What had expired by `time`, the time of the data, is deleted instead: it must not come back.
    pub fn change_ttls(&mut self, selection: &Selection, ttls: Ttls, time: i64) -> Result<(), String> {
        let mut commands = Vec::new();
        for (db, view) in self.views().filter(|(db, view)| selection.contains(*db, &view.key())) {
            let mut add = |words: &[&[u8]]| commands.push((db, OwnedArgs::from_slices(words)));
            let (key, later) = (&*view.key(), |at: i64, by| at.saturating_add(by).to_string());
            if let Payload::Value(value) = view.payload()
                && let Some(kind) = value.element_kind()
            {
                value.for_each_expiring(|name, at| match ttls {
                    _ if at < time => add(&[kind.remove_command(), key, &name.text()]),
                    Ttls::Extend(by) => {
                        add(&[kind.expire_command(), key, later(at, by).as_bytes(), kind.keyword(), b"1", &name.text()])
                    }
                    Ttls::Drop => add(&[kind.persist_command(), key, kind.keyword(), b"1", &name.text()]),
                });
            }
            match (view.expire(), ttls) {
                (None, _) => {}
                (Some(at), _) if at.0 < time => add(&[b"DEL", key]),
                (Some(at), Ttls::Extend(by)) => add(&[b"PEXPIREAT", key, later(at.0, by).as_bytes()]),
                (Some(_), Ttls::Drop) => add(&[b"PERSIST", key]),
            }
        }
        self.execute_all(commands.into_iter())
    }

    /// The number of keys that a server would drop if it loaded the data at this time.
    pub fn expired(&mut self, now: i64) -> usize {
        self.views().filter(|(_, view)| view.expire().is_some_and(|at| at.0 < now)).count()
    }

    /// Serializes the chosen keys, one at a time.
    pub fn dump(&mut self, selection: &Selection) -> impl Iterator<Item = Result<Dumped, String>> {
        self.views().filter(|(db, view)| selection.contains(*db, &view.key())).map(|(db, view)| {
            Ok(Dumped {
                db: db.0,
                name: view.key().to_vec(),
                expiry: view.expire().map(|at| at.0),
                fields_expiry: fields_expiry(&view),
                payload: dump(&view)?,
                memory: view.allocation_size()
                    + match view.payload() {
                        Payload::Value(Value::Raw(string)) => string.memory().max(string.len()),
                        Payload::Value(value) => value.memory(),
                        _ => 0,
                    },
            })
        })
    }

    /// The keys that clients see.
    fn views(&mut self) -> impl Iterator<Item = (DbIndex, View<'_>)> {
        self.executor.lease.all_shards().flat_map(|shard| {
            let shard: &Shard = shard;
            let visible = shard.present().filter(move |(db, _)| Layer::of(*db, shard.databases()) == Layer::Keys);
            visible.flat_map(|(db, keys)| keys.views().map(move |view| (db, view)))
        })
    }
}

fn fields_expiry(view: &View<'_>) -> Option<i64> {
    let Payload::Value(value) = view.payload() else { return None };
    let (mut count, mut last) = (0, None);
    value.for_each_expiring(|_, at| (count, last) = (count + 1, last.max(Some(at))));
    last.filter(|_| count == value.len())
}
