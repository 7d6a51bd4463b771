//! Definitions in RDB files: the body of the module record `ft_index0`, version 23, that Redis writes before the keys.
//!
//! ```text
//!   record  = count, index…
//!   index   = name, flags, count, field…, HASH | JSON, count, prefix…, filter?, language field?, score field?, payload field?,
//!             score, language, [count, stop word…], [count, synonym…], lifetime, count, alias…
//!   synonym = term, count, group…
//!   field   = name, path?, type, flags, number among the sortable fields, options of the type
//! ```
//!
//! Names end with a NUL. `x?` is 0, or 1 and a name.

use std::sync::Arc;

use crate::index::Language;
use crate::index::vectors::{Hnsw, Space};
use json::read::{Path, is_multi_valued};
use resp::Error;
use value::extension::Field as Item;

use super::{Definition, ELEMENTS, FLAGS, Field, Filter, Flag, HINTS, Kind, METRICS, Synonyms, position};
use crate::engine::arguments::lookup;
use crate::engine::error::{self, INVALID_RECORD};

/// The hints whose bit is set when the option is absent.
const INVERTED_HINTS: u64 = 0b101_0011;
const HAS_STOP_WORDS: u64 = 1 << 3;
const HAS_SYNONYMS: u64 = 1 << 8;
const HAS_PHONETICS: u64 = 1 << 10;
const SKIPS_INITIAL_SCAN: u64 = 1 << 12;
const HAS_ALIASED_FIELD: u64 = 1 << 14;
const HAS_VECTORS: u64 = 1 << 15;
const HAS_TERMS: u64 = 1 << 19;
const UNSUPPORTED: &[(&str, u64)] = &[("TEMPORARY", 1 << 9), ("GEOSHAPE", 1 << 18)];

const TEXT: u64 = 1;
const NUMERIC: u64 = 2;
const GEO: u64 = 4;
const TAG: u64 = 8;
const VECTOR: u64 = 16;
const GEOSHAPE: u64 = 32;

const TAG_FLAGS: u64 = 6;
const FLAT: u64 = 0;
const HNSW: u64 = 2;
const BLOCK_SIZE: u64 = 1024;
const PERMANENT: u64 = -1000i64 as u64;

#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    pub definition: Arc<Definition>,
    pub aliases: Vec<Vec<u8>>,
}

pub fn save(indexes: &[Stored]) -> Vec<Item> {
    let mut out = Writer(Vec::new());
    out.numbers(&[indexes.len() as u64]);
    for stored in indexes {
        out.definition(&stored.definition);
        out.names(&stored.aliases);
    }
    out.0
}

/// The indexes that can be used, and why each of the others cannot. Nothing is read after damage or an unknown layout. The end
/// mark is optional.
pub fn load(items: Vec<Item>) -> (Vec<Stored>, Vec<Error>) {
    let (mut input, mut indexes, mut errors) = (Reader(items.into_iter()), Vec::new(), Vec::new());
    let mut read = || {
        for _ in 0..input.number()? {
            let name = input.name()?;
            match (input.definition(name.clone())?, input.list(Reader::name)?) {
                (Ok(definition), aliases) => indexes.push(Stored { definition: definition.into(), aliases }),
                (Err(error), _) => errors.push(error::in_index(&error, &name)),
            }
        }
        if matches!(input.0.as_slice(), [] | [Item::End]) { Ok(()) } else { Err(INVALID_RECORD) }
    };
    let damage = read().err();
    errors.extend(damage);
    (indexes, errors)
}

struct Writer(Vec<Item>);

impl Writer {
    fn definition(&mut self, it: &Definition) {
        let features = [
            (HAS_STOP_WORDS, it.stop_words.is_some()),
            (HAS_SYNONYMS, !it.synonyms.is_empty()),
            (HAS_PHONETICS, it.has_text_field(Flag::Phonetic, |_| true)),
            (SKIPS_INITIAL_SCAN, it.skips_initial_scan),
            (HAS_ALIASED_FIELD, it.fields.iter().any(|field| field.name != field.path)),
            (HAS_VECTORS, it.fields.iter().any(|field| matches!(field.kind, Kind::Vector { .. }))),
            (HAS_TERMS, it.fields.iter().any(|field| matches!(field.kind, Kind::Text { .. } | Kind::Tag { .. }))),
        ];
        let features: u64 = features.iter().filter(|feature| feature.1).map(|feature| feature.0).sum();
        self.name(&it.name);
        self.numbers(&[features | (it.hints ^ INVERTED_HINTS), it.fields.len() as u64]);
        for (at, field) in it.fields.iter().enumerate() {
            self.field(field, &it.fields[..at], it.is_json);
        }
        self.name(if it.is_json { b"JSON" } else { b"HASH" });
        self.names(&it.prefixes);
        self.optional(it.filter.as_ref().map(|filter| &filter.text[..]));
        for name in [&it.language_field, &it.score_field, &it.payload_field] {
            self.optional(name.as_deref());
        }
        self.0.push(Item::Double(it.score));
        self.numbers(&[it.language.number().into()]);
        if let Some(words) = &it.stop_words {
            self.numbers(&[words.len() as u64]);
            self.0.extend(words.iter().cloned().map(Item::String));
        }
        if !it.synonyms.is_empty() {
            let synonyms = it.synonyms();
            self.numbers(&[synonyms.len() as u64]);
            for (term, groups) in synonyms {
                self.name(term);
                self.names(&groups);
            }
        }
        self.numbers(&[PERMANENT]);
    }

    fn field(&mut self, field: &Field, earlier: &[Field], is_json: bool) {
        let count = |test: fn(&&Field) -> bool| earlier.iter().filter(test).count() as u64;
        let sortable = if field.has(Flag::Sortable) { count(|it| it.has(Flag::Sortable)) } else { u64::MAX };
        self.name(&field.name);
        self.optional((field.path != field.name).then_some(&field.path));
        match field.kind {
            Kind::Text { weight } => {
                self.numbers(&[TEXT, field.flags, sortable, count(|it| matches!(it.kind, Kind::Text { .. }))]);
                self.0.push(Item::Double(weight));
            }
            Kind::Tag { separator, is_case_sensitive } => {
                self.numbers(&[TAG, field.flags, sortable, TAG_FLAGS | u64::from(is_case_sensitive)]);
                self.0.push(Item::String(vec![separator.unwrap_or(0)]));
            }
            Kind::Numeric => self.numbers(&[NUMERIC, field.flags, sortable]),
            Kind::Geo => self.numbers(&[GEO, field.flags, sortable]),
            Kind::Vector { space, hnsw } => {
                let is_multi = is_json && Path::parse(&field.path).is_ok_and(|path| is_multi_valued(&path));
                let shape = [position(ELEMENTS, space.element), space.dimensions, position(METRICS, space.metric)];
                self.numbers(&[VECTOR, field.flags, sortable, space.vector_bytes() as u64]);
                self.numbers(if hnsw.is_some() { &[HNSW, 1, 0] } else { &[FLAT] });
                self.numbers(&shape.map(|number| number as u64));
                self.numbers(&[is_multi.into(), BLOCK_SIZE]);
                match hnsw {
                    Some(it) => self.numbers(&[it.m, it.ef_construction, it.ef_runtime].map(|number| number as u64)),
                    None => self.numbers(&[BLOCK_SIZE]),
                }
            }
        }
    }

    fn numbers(&mut self, numbers: &[u64]) {
        self.0.extend(numbers.iter().copied().map(Item::Unsigned));
    }

    fn name(&mut self, name: &[u8]) {
        self.0.push(Item::String([name, b"\0"].concat()));
    }

    fn names(&mut self, names: &[impl AsRef<[u8]>]) {
        self.numbers(&[names.len() as u64]);
        names.iter().for_each(|name| self.name(name.as_ref()));
    }

    fn optional(&mut self, name: Option<&[u8]>) {
        self.numbers(&[name.is_some().into()]);
        name.into_iter().for_each(|name| self.name(name));
    }
}

struct Reader(std::vec::IntoIter<Item>);

impl Reader {
    /// The inner error is that of a definition which was read to its end, and cannot be used.
    fn definition(&mut self, name: Vec<u8>) -> Result<Result<Definition, Error>, Error> {
        let (flags, fields) = (self.number()?, self.list(Reader::field)?);
        let is_json = lookup(&[("HASH", false), ("JSON", true)], &self.name()?).ok_or(INVALID_RECORD)?;
        let (prefixes, filter) = (self.list(Reader::name)?, self.optional()?);
        let mut definition = Definition {
            name,
            is_json,
            prefixes,
            filter: None,
            language_field: self.optional()?,
            score_field: self.optional()?,
            payload_field: self.optional()?,
            score: self.double()?,
            language: Language::all().nth(self.size()?).ok_or(INVALID_RECORD)?,
            stop_words: (flags & HAS_STOP_WORDS != 0).then(|| self.list(Reader::string)).transpose()?,
            hints: HINTS.iter().map(|hint| hint.1 & (flags ^ INVERTED_HINTS)).sum(),
            skips_initial_scan: flags & SKIPS_INITIAL_SCAN != 0,
            fields: Vec::new(),
            by_path: Vec::new(),
            synonyms: Synonyms::default(),
        };
        let synonym = |input: &mut Reader| Ok((input.name()?, input.list(Reader::name)?));
        let synonyms = if flags & HAS_SYNONYMS == 0 { Vec::new() } else { self.list(synonym)? };
        self.skip_numbers(1)?;
        let complete = || {
            if let Some((feature, _)) = UNSUPPORTED.iter().find(|feature| flags & feature.1 != 0) {
                return Err(error::unsupported(feature));
            }
            definition.filter = filter.map(|text| Filter::parse(&text)).transpose()?;
            fields
                .into_iter()
                .try_for_each(|field| definition.add_field(field.ok_or_else(|| error::unsupported("GEOSHAPE"))?))?;
            for (term, groups) in synonyms {
                groups.iter().try_for_each(|group| definition.synonyms.insert(group, &term))?;
            }
            definition.validated()
        };
        Ok(complete())
    }

    /// `None` for a `GEOSHAPE` field.
    fn field(&mut self) -> Result<Option<Field>, Error> {
        let (name, path, kind, flags) = (self.name()?, self.optional()?, self.number()?, self.number()?);
        self.skip_numbers(if matches!(kind, TEXT | VECTOR) { 2 } else { 1 })?;
        let kind = match kind {
            TEXT => Kind::Text { weight: self.double()? },
            TAG => Kind::Tag {
                is_case_sensitive: self.number()? & 1 == 1,
                separator: self.string()?.first().copied().filter(|byte| *byte != 0),
            },
            NUMERIC => Kind::Numeric,
            GEO => Kind::Geo,
            VECTOR => self.vector()?,
            GEOSHAPE => return self.skip_numbers(1).map(|()| None),
            _ => return Err(INVALID_RECORD),
        };
        let phonetic = matches!(kind, Kind::Text { .. }).then_some(Flag::Phonetic);
        let flags = FLAGS.iter().map(|flag| flag.1).chain(phonetic).map(|flag| flag as u64 & flags).sum();
        Ok(Some(Field { path: path.unwrap_or_else(|| name.clone()), name, kind, flags }))
    }

    fn vector(&mut self) -> Result<Kind, Error> {
        let algorithm = self.number()?;
        self.skip_numbers(if algorithm == HNSW { 2 } else { 0 })?;
        let space = Space {
            element: ELEMENTS.get(self.size()?).ok_or(INVALID_RECORD)?.1,
            dimensions: self.size()?,
            metric: METRICS.get(self.size()?).ok_or(INVALID_RECORD)?.1,
        };
        self.skip_numbers(if algorithm == HNSW { 2 } else { 3 })?;
        let hnsw = match algorithm {
            FLAT => None,
            HNSW => Some(Hnsw { m: self.size()?, ef_construction: self.size()?, ef_runtime: self.size()? }),
            _ => return Err(INVALID_RECORD),
        };
        Ok(Kind::Vector { space, hnsw })
    }

    fn number(&mut self) -> Result<u64, Error> {
        if let Some(Item::Unsigned(number)) = self.0.next() { Ok(number) } else { Err(INVALID_RECORD) }
    }

    fn size(&mut self) -> Result<usize, Error> {
        self.number()?.try_into().map_err(|_| INVALID_RECORD)
    }

    /// For numbers that follow from others, or that only Redis needs.
    fn skip_numbers(&mut self, count: usize) -> Result<(), Error> {
        (0..count).try_for_each(|_| self.number().map(drop))
    }

    fn double(&mut self) -> Result<f64, Error> {
        if let Some(Item::Double(number)) = self.0.next() { Ok(number) } else { Err(INVALID_RECORD) }
    }

    fn string(&mut self) -> Result<Vec<u8>, Error> {
        if let Some(Item::String(bytes)) = self.0.next() { Ok(bytes) } else { Err(INVALID_RECORD) }
    }

    fn name(&mut self) -> Result<Vec<u8>, Error> {
        let mut name = self.string()?;
        if name.pop() == Some(0) { Ok(name) } else { Err(INVALID_RECORD) }
    }

    fn optional(&mut self) -> Result<Option<Vec<u8>>, Error> {
        (self.number()? != 0).then(|| self.name()).transpose()
    }

    fn list<T>(&mut self, item: impl Fn(&mut Reader) -> Result<T, Error>) -> Result<Vec<T>, Error> {
        (0..self.number()?).map(|_| item(self)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_index_leaves_the_others() {
        let index = |name: &[u8]| Stored {
            definition: Definition::parse(name, &[b"SCHEMA", b"a", b"TEXT"]).unwrap().into(),
            aliases: Vec::new(),
        };
        let mut items = save(&[index(b"people"), index(b"orders")]);
        let Item::Unsigned(flags) = &mut items[2] else { panic!("the flags follow the name") };
        *flags |= 1 << 9;
        let (indexes, errors) = load(items);
        assert_eq!(indexes, [index(b"orders")]);
        assert_eq!(
            errors[0].to_string(),
            "Unsupported search feature: TEMPORARY (use FT.DROPINDEX when the index is no longer needed), in the index people"
        );
    }
}
