//! The definitions and aliases of a server, as one value. All nodes of a cluster converge on the one with the highest [`Stamp`].

use std::collections::BTreeMap;
use std::sync::Arc;

use persistence::StoredCatalog;
use resp::{Error, encode};
use search::engine::Definition;
use search::engine::stored::{self, Stored};
use structures::frames;
use value::extension::AuxRecord;

use crate::error;

/// The epoch, the number of indexes and a checksum, big-endian, so that it compares as bytes.
pub type Stamp = Vec<u8>;

#[derive(Clone, Default, PartialEq)]
pub struct Catalog {
    /// Grows with each change in a cluster.
    pub epoch: u64,
    pub indexes: BTreeMap<Vec<u8>, Arc<Definition>>,
    /// The name of each alias's index.
    pub aliases: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Catalog {
    /// The index with this name or alias.
    pub fn resolve(&self, name: &[u8]) -> Result<&Arc<Definition>, Error> {
        let found = self.indexes.get(name).or_else(|| self.indexes.get(self.aliases.get(name)?));
        found.ok_or_else(|| error::no_index(name))
    }

    pub fn insert(&mut self, definition: Arc<Definition>) {
        self.indexes.insert(definition.name().to_vec(), definition);
    }

    /// O(size of the definitions).
    pub fn stamp(&self) -> Stamp {
        [self.epoch, self.indexes.len() as u64, structures::crc64::crc64(0, &self.encode())]
            .map(u64::to_be_bytes)
            .concat()
    }

    fn aliases_of(&self, index: &[u8]) -> Vec<Vec<u8>> {
        self.aliases.iter().filter(|(_, of)| *of == index).map(|(alias, _)| alias.clone()).collect()
    }

    fn of(epoch: u64, indexes: Vec<Stored>) -> Catalog {
        let mut catalog = Catalog { epoch, ..Catalog::default() };
        for Stored { definition, aliases } in indexes {
            catalog.aliases.extend(aliases.into_iter().map(|alias| (alias, definition.name().to_vec())));
            catalog.insert(definition);
        }
        catalog
    }

    /// The argument of `FT._SYNC`.
    pub fn encode(&self) -> Vec<u8> {
        let indexes = self.indexes.iter().map(|(name, definition)| {
            frames::join([name, &frames::join(definition.arguments()), &frames::join(self.aliases_of(name))])
        });
        frames::join([&self.epoch.to_le_bytes()[..], &frames::join(indexes)])
    }

    pub fn decode(bytes: &[u8]) -> Result<Catalog, Error> {
        let index = |bytes| {
            let [name, arguments, aliases] = frames::fields(bytes)?;
            let definition = Arc::new(Definition::parse(name, &frames::split(arguments)?).ok()?);
            Some(Stored { definition, aliases: frames::split(aliases)?.into_iter().map(Vec::from).collect() })
        };
        let catalog = frames::fields(bytes).and_then(|[epoch, indexes]| {
            let epoch = frames::number(epoch).filter(|epoch| i64::try_from(*epoch).is_ok())?;
            Some(Catalog::of(epoch, frames::split(indexes)?.into_iter().map(index).collect::<Option<_>>()?))
        });
        catalog.ok_or(cluster_driver::fanout::error::MALFORMED)
    }

    pub fn save(&self) -> StoredCatalog {
        let entry = |it: &Arc<Definition>| Stored { definition: it.clone(), aliases: self.aliases_of(it.name()) };
        let indexes: Vec<Stored> = self.indexes.values().map(entry).collect();
        let record =
            (!indexes.is_empty()).then(|| AuxRecord { of: search::DEFINITIONS, fields: stored::save(&indexes) });
        StoredCatalog { epoch: self.epoch, record, commands: self.commands() }
    }

    fn commands(&self) -> Vec<u8> {
        let mut out = Vec::new();
        if self.epoch != 0 {
            encode::command(&mut out, &[&b"FT._SYNC"[..], &self.encode()]);
            return out;
        }
        for (name, definition) in &self.indexes {
            encode::command(
                &mut out,
                &[vec![b"FT._CREATEIFNX".to_vec(), name.clone()], definition.arguments()].concat(),
            );
        }
        self.aliases
            .iter()
            .for_each(|(alias, index)| encode::command(&mut out, &[&b"FT._ALIASADDIFNX"[..], alias, index]));
        out
    }

    /// Leaves out the indexes that cannot be used.
    pub fn load(epoch: u64, record: Option<&AuxRecord>) -> Catalog {
        Catalog::of(epoch, record.map_or(Vec::new(), |record| stored::load(record.fields.clone()).0))
    }
}
