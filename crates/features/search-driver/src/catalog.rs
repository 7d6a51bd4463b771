//! The definitions, aliases and dictionaries of a server, as one value. All nodes of a cluster converge on the one with the highest [`Stamp`].

use std::sync::Arc;

use keyspace::RdbFeatures;
use persistence::StoredCatalog;
use resp::{Error, encode};
use search::engine::Definition;
use search::engine::stored::{self, Stored};
use search::engine::vocabulary::Dictionaries;
use structures::crc64::crc64;
use structures::frames;
use value::extension::AuxRecord;

use crate::aliases::Aliases;
use crate::error;
use crate::names::ByName;

/// The epoch, the number of indexes and dictionaries, and a checksum, big-endian, so that it compares as bytes.
pub type Stamp = Vec<u8>;

/// Offers an encoded catalog to another node.
pub fn sync_command(catalog: Vec<u8>, base: Option<&Stamp>) -> Vec<Vec<u8>> {
    [b"FT._SYNC".to_vec(), catalog].into_iter().chain(base.cloned()).collect()
}

#[derive(Clone, Default, PartialEq)]
pub struct Catalog {
    /// Grows with each change in a cluster.
    pub epoch: u64,
    pub indexes: ByName<Arc<Definition>>,
    pub aliases: Aliases,
    pub dictionaries: Dictionaries,
}

impl Catalog {
    /// The index with this name or alias.
    pub fn resolve(&self, name: &[u8]) -> Result<&Arc<Definition>, Error> {
        let found = self.indexes.get(name).or_else(|| self.indexes.get(self.aliases.get(name)?));
        found.ok_or_else(|| error::no_index(name))
    }

    pub fn insert(&mut self, definition: Arc<Definition>) {
        self.indexes.insert(definition.name(), definition.clone());
    }

    /// Removes an index and its aliases.
    pub fn remove(&mut self, index: &[u8]) {
        self.indexes.remove(index);
        self.aliases.of(index).iter().for_each(|alias| self.aliases.remove(alias));
    }

    /// O(size of the definitions), whatever the number of synonyms and dictionary terms.
    pub fn stamp(&self) -> Stamp {
        let seed = self.indexes.values().fold(0, |seed, it| crc64(seed, &it.synonym_checksum().to_le_bytes()));
        let checksum = crc64(seed, &self.encode_indexes(false)) ^ self.dictionaries.checksum();
        [self.epoch, (self.indexes.len() + self.dictionaries.count()) as u64, checksum].map(u64::to_be_bytes).concat()
    }

    /// Whether it needs [`RdbFeatures::INDEXES_2`].
    fn is_extended(&self) -> bool {
        self.dictionaries.count() > 0 || self.indexes.values().any(|index| index.is_extended())
    }

    fn of(epoch: u64, indexes: Vec<Stored>) -> Catalog {
        let mut catalog = Catalog { epoch, ..Catalog::default() };
        for Stored { definition, aliases } in indexes {
            aliases.iter().for_each(|alias| catalog.aliases.insert(alias, definition.name()));
            catalog.insert(definition);
        }
        catalog
    }

    /// The argument of `FT._SYNC`. Synonyms and dictionaries are items that exist only if they are not empty.
    pub fn encode(&self) -> Vec<u8> {
        let dictionaries = (self.dictionaries.count() > 0).then(|| self.dictionaries.encode());
        [self.encode_indexes(true), frames::join(dictionaries)].concat()
    }

    fn encode_indexes(&self, with_synonyms: bool) -> Vec<u8> {
        let indexes = self.indexes.iter().map(|(name, definition)| {
            let own = [name.to_vec(), frames::join(definition.arguments()), frames::join(self.aliases.of(name))];
            let groups = with_synonyms.then(|| definition.synonym_groups()).into_iter().flatten();
            frames::join(own.into_iter().chain(groups.map(|(id, terms)| frames::join([id].into_iter().chain(terms)))))
        });
        frames::join([&self.epoch.to_le_bytes()[..], &frames::join(indexes)])
    }

    pub fn decode(bytes: &[u8]) -> Result<Catalog, Error> {
        let index = |bytes| {
            let items = frames::split(bytes)?;
            let [name, arguments, aliases, groups @ ..] = &items[..] else { return None };
            let mut definition = Definition::parse(name, &frames::split(arguments)?).ok()?;
            for group in groups {
                let group = frames::split(group)?;
                definition = definition.with_synonyms(group.first()?, &group[1..]).ok()?;
            }
            let aliases = frames::split(aliases)?.into_iter().map(Vec::from).collect();
            Some(Stored { definition: Arc::new(definition), aliases })
        };
        let catalog = frames::split(bytes).and_then(|items| {
            let (epoch, indexes, dictionaries) = match items[..] {
                [epoch, indexes] => (epoch, indexes, Dictionaries::default()),
                [epoch, indexes, dictionaries] => (epoch, indexes, Dictionaries::decode(dictionaries)?),
                _ => return None,
            };
            let epoch = frames::number(epoch).filter(|epoch| i64::try_from(*epoch).is_ok())?;
            let indexes = frames::split(indexes)?.into_iter().map(index).collect::<Option<_>>()?;
            Some(Catalog { dictionaries, ..Catalog::of(epoch, indexes) })
        });
        catalog.ok_or(cluster_driver::fanout::error::MALFORMED)
    }

    pub fn save(&self) -> StoredCatalog {
        let entry = |it: &Arc<Definition>| Stored { definition: it.clone(), aliases: self.aliases.of(it.name()) };
        let (indexes, mut records, mut commands) = (Vec::from_iter(self.indexes.values().map(entry)), vec![], vec![]);
        if !indexes.is_empty() {
            records.push(AuxRecord { of: search::DEFINITIONS, fields: stored::save(&indexes) });
        }
        if self.dictionaries.count() > 0 {
            records.push(AuxRecord { of: search::DICTIONARIES, fields: self.dictionaries.save() });
        }
        let lines = match self.epoch {
            0 => self.commands(b"FT._CREATEIFNX", b"FT._ALIASADDIFNX"),
            _ => vec![vec![b"FT._SYNC".to_vec(), self.encode()]],
        };
        lines.iter().for_each(|words| encode::command(&mut commands, words));
        let features = RdbFeatures::INDEXES.when(!indexes.is_empty()) | RdbFeatures::INDEXES_2.when(self.is_extended());
        StoredCatalog { epoch: self.epoch, records, features, commands }
    }

    /// The commands that create it, with these names for `FT.CREATE` and `FT.ALIASADD`.
    pub fn commands(&self, create: &[u8], add_alias: &[u8]) -> Vec<Vec<Vec<u8>>> {
        let mut all = Vec::new();
        for (name, definition) in self.indexes.iter() {
            all.push([vec![create.to_vec(), name.to_vec()], definition.arguments()].concat());
            all.extend(definition.synonym_commands());
        }
        all.extend(self.aliases.iter().map(|(alias, index)| vec![add_alias.to_vec(), alias.to_vec(), index.clone()]));
        for list in self.dictionaries.lists() {
            all.push([&b"FT.DICTADD"[..]].into_iter().chain(list).map(Vec::from).collect());
        }
        all
    }

    /// Leaves out what cannot be used.
    pub fn load(stored: &StoredCatalog) -> Catalog {
        let fields = |of| stored.records.iter().rfind(|record| record.of == of).map(|record| &record.fields);
        let indexes = fields(search::DEFINITIONS).map_or(Vec::new(), |fields| stored::load(fields.clone()).0);
        let dictionaries = fields(search::DICTIONARIES).and_then(|fields| Dictionaries::load(fields).ok());
        Catalog { dictionaries: dictionaries.unwrap_or_default(), ..Catalog::of(stored.epoch, indexes) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Catalog {
        let definition = Definition::parse(b"i", &[b"SCHEMA", b"a", b"TEXT"]).unwrap().into();
        Catalog::of(7, vec![Stored { definition, aliases: vec![b"alias".to_vec()] }])
    }

    #[test]
    fn a_change_copies_few_definitions() {
        let index =
            |number: u16| Arc::new(Definition::parse(&number.to_le_bytes(), &[b"SCHEMA", b"a", b"TEXT"]).unwrap());
        let mut catalog = Catalog::default();
        (1..2000).for_each(|number| catalog.insert(index(number)));
        let references = || catalog.indexes.values().map(Arc::strong_count).sum::<usize>();
        let (before, mut changed) = (references(), catalog.clone());
        changed.insert(index(0));
        assert!(references() < before + 100);
    }

    #[test]
    fn a_plain_catalog_has_the_encoding_and_stamp_of_release_0_4() {
        let arguments = "ON HASH LANGUAGE english SCORE 1 PREFIX 1  SCHEMA a AS a TEXT WEIGHT 1".split(' ');
        let index = frames::join([&b"i"[..], &frames::join(arguments), &frames::join(["alias"])]);
        let bytes = frames::join([&7u64.to_le_bytes()[..], &frames::join([index])]);
        assert_eq!(sample().encode(), bytes);
        assert_eq!(sample().stamp(), [7, 1, crc64(0, &bytes)].map(u64::to_be_bytes).concat());
        assert_eq!((sample().save().records.len(), sample().save().features), (1, RdbFeatures::INDEXES));
    }

    #[test]
    fn what_release_0_4_lacks_changes_the_stamp_and_survives_both_encodings() {
        let (mut synonyms, mut terms) = (sample(), sample());
        synonyms.insert(synonyms.resolve(b"i").unwrap().with_synonyms(b"g", &[b"tea", b"chai"]).unwrap().into());
        terms.dictionaries.add(b"d", &[b"Tea"]).unwrap();
        let with = |arguments: &str| {
            let definition = Definition::parse(b"i", &Vec::from_iter(arguments.split(' ').map(str::as_bytes)));
            Catalog::of(7, vec![Stored { definition: definition.unwrap().into(), aliases: Vec::new() }])
        };
        for catalog in [synonyms, terms, with("SCHEMA a TEXT PHONETIC dm:en"), with("LANGUAGE chinese SCHEMA a TEXT")] {
            assert!(catalog.stamp() != sample().stamp() && catalog.save().features.has(RdbFeatures::INDEXES_2));
            assert!(
                Catalog::decode(&catalog.encode()).unwrap() == catalog && Catalog::load(&catalog.save()) == catalog
            );
        }
    }
}
