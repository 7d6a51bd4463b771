//! What `FT.CREATE` defines: which keys an index covers, and its fields.

mod command;
mod parse;
pub mod stored;
mod synonyms;

use crate::index::Language;
use crate::index::terms::Posting;
use crate::index::vectors::{Element, Hnsw, Metric, Space};
use json::read::Path;
use resp::Error;

pub use self::parse::Altered;
pub use self::synonyms::Synonyms;
use crate::engine::error;
use crate::engine::expression::Expression;
use crate::engine::tokenizer::{fold_case, is_default_stop_word};

const MAX_FIELDS: usize = Posting::MAX_FIELDS;
const MAX_M: usize = 512;
const MAX_EF_CONSTRUCTION: usize = 4096;

/// In the order of their numbers in RDB files.
pub const ELEMENTS: &[(&str, Element)] = &[
    ("FLOAT32", Element::Float32),
    ("FLOAT64", Element::Float64),
    ("BFLOAT16", Element::BFloat16),
    ("FLOAT16", Element::Float16),
    ("INT8", Element::Int8),
    ("UINT8", Element::UInt8),
];
pub const METRICS: &[(&str, Metric)] = &[("L2", Metric::L2), ("IP", Metric::InnerProduct), ("COSINE", Metric::Cosine)];

/// Options with which Redis saves memory, and their bits in RDB files. They are kept and reported, and save nothing.
pub const HINTS: &[(&str, u64)] =
    &[("NOFREQS", 1 << 4), ("NOFIELDS", 1 << 1), ("NOOFFSETS", 1), ("NOHL", 1 << 6), ("MAXTEXTFIELDS", 1 << 7)];

/// A position in the schema.
pub type FieldId = u16;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Definition {
    pub(crate) name: Vec<u8>,
    pub(crate) is_json: bool,
    pub(crate) prefixes: Vec<Vec<u8>>,
    pub(crate) filter: Option<Filter>,
    pub(crate) language: Language,
    pub(crate) language_field: Option<Vec<u8>>,
    pub(crate) score: f64,
    pub(crate) score_field: Option<Vec<u8>>,
    pub(crate) payload_field: Option<Vec<u8>>,
    /// Sorted. `None` stands for the default list.
    pub(crate) stop_words: Option<Vec<Vec<u8>>>,
    pub(crate) hints: u64,
    pub(crate) skips_initial_scan: bool,
    pub(crate) fields: Vec<Field>,
    /// All fields, in the order of their paths.
    by_path: Vec<FieldId>,
    pub(crate) synonyms: Synonyms,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Filter {
    pub text: Vec<u8>,
    pub expression: Expression,
    /// The names of the expression's row.
    pub properties: Vec<Vec<u8>>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// What queries call it.
    pub name: Vec<u8>,
    /// The hash field or JSONPath.
    pub path: Vec<u8>,
    pub kind: Kind,
    flags: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Text { weight: f64 },
    Tag { separator: Option<u8>, is_case_sensitive: bool },
    Numeric,
    Geo,
    Vector { space: Space, hnsw: Option<Hnsw> },
}

/// The options of a field, with their bits in RDB files.
#[derive(Clone, Copy, PartialEq)]
pub enum Flag {
    Sortable = 1,
    NoStem = 1 << 1,
    NoIndex = 1 << 2,
    /// It takes an argument, and so is not among [`FLAGS`].
    Phonetic = 1 << 3,
    Unnormalized = 1 << 5,
    SuffixTrie = 1 << 6,
    IndexEmpty = 1 << 8,
    IndexMissing = 1 << 9,
}

/// In the order of `FT.INFO`.
pub const FLAGS: &[(&str, Flag)] = &[
    ("SORTABLE", Flag::Sortable),
    ("UNF", Flag::Unnormalized),
    ("NOSTEM", Flag::NoStem),
    ("NOINDEX", Flag::NoIndex),
    ("WITHSUFFIXTRIE", Flag::SuffixTrie),
    ("INDEXEMPTY", Flag::IndexEmpty),
    ("INDEXMISSING", Flag::IndexMissing),
];

impl Definition {
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Never empty: an index of all keys has the empty prefix.
    pub fn prefixes(&self) -> &[Vec<u8>] {
        &self.prefixes
    }

    pub fn covers(&self, key: &[u8]) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }

    pub fn skips_initial_scan(&self) -> bool {
        self.skips_initial_scan
    }

    /// Of the documents that name no other.
    pub fn language(&self) -> Language {
        self.language
    }

    /// In the order of the schema.
    pub fn field_names(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.fields.iter().map(|field| &field.name[..])
    }

    /// Whether `FT.ALTER` can turn `older` into this definition, apart from the synonyms.
    pub fn extends(&self, older: &Definition) -> bool {
        let options = |it: &Definition| {
            let (fields, by_path, synonyms) = Default::default();
            Definition { fields, by_path, synonyms, ..it.clone() }
        };
        self.fields.starts_with(&older.fields) && options(self) == options(older)
    }

    pub(crate) fn find(&self, name: &[u8]) -> Option<(FieldId, &Field)> {
        (0..).zip(&self.fields).find(|(_, field)| field.name == name)
    }

    pub(crate) fn field(&self, id: FieldId) -> &Field {
        &self.fields[usize::from(id)]
    }

    /// The fields that index this path.
    pub(crate) fn fields_at(&self, path: &[u8]) -> impl Iterator<Item = FieldId> {
        let start = self.by_path.partition_point(|id| *self.field(*id).path < *path);
        self.by_path[start..].iter().copied().take_while(move |id| self.field(*id).path == path)
    }

    /// The path of a field of the schema. Any other name is a path itself.
    pub(crate) fn path_of<'a>(&'a self, name: &'a [u8]) -> &'a [u8] {
        self.find(name).map_or(name, |(_, field)| &field.path)
    }

    /// Whether the column of a field holds lower-case text. On JSON, `SORTABLE` implies `UNF`. The flag is not added to
    /// the field, because a cluster's nodes compare the checksums of their definitions, also across releases.
    pub(crate) fn is_normalized(&self, field: &Field) -> bool {
        !self.is_json && field.has(Flag::Sortable) && !field.has(Flag::Unnormalized)
    }

    pub(crate) fn is_stop_word(&self, term: &[u8]) -> bool {
        match &self.stop_words {
            Some(words) => words.binary_search_by(|word| word[..].cmp(term)).is_ok(),
            None => is_default_stop_word(term),
        }
    }

    /// Whether one of its text fields with this flag is among the wanted ones.
    pub(crate) fn has_text_field(&self, flag: Flag, is_wanted: impl Fn(FieldId) -> bool) -> bool {
        (0..).zip(&self.fields).any(|(id, it)| it.has(flag) && matches!(it.kind, Kind::Text { .. }) && is_wanted(id))
    }

    pub(crate) fn allows_highlighting(&self) -> bool {
        !HINTS.iter().any(|hint| matches!(hint.0, "NOHL" | "NOOFFSETS") && self.hints & hint.1 != 0)
    }

    fn add_field(&mut self, field: Field) -> Result<(), Error> {
        if self.fields.len() == MAX_FIELDS {
            return Err(error::exceeds("Number of fields", MAX_FIELDS));
        }
        if self.find(&field.name).is_some() {
            return Err(error::duplicate_field(&field.name));
        }
        if self.is_json && Path::parse(&field.path).is_err() {
            return Err(error::json_path(&field.path));
        }
        field.kind.check()?;
        let at = self.by_path.partition_point(|id| self.field(*id).path <= field.path);
        self.by_path.insert(at, self.fields.len() as FieldId);
        self.fields.push(field);
        Ok(())
    }

    /// Checks and normalises the options, whether they come from a command or a file.
    fn validated(mut self) -> Result<Definition, Error> {
        if !(0.0..=1.0).contains(&self.score) {
            return Err(error::INVALID_SCORE);
        }
        if self.prefixes.is_empty() {
            self.prefixes.push(Vec::new());
        }
        if let Some(words) = &mut self.stop_words {
            *words = words.drain(..).map(fold_case).collect();
            words.sort();
            words.dedup();
        }
        Ok(self)
    }
}

impl Filter {
    fn parse(text: &[u8]) -> Result<Filter, Error> {
        let mut properties: Vec<Vec<u8>> = Vec::new();
        let expression = Expression::parse(text, &mut |name| match properties.iter().position(|it| it == name) {
            Some(at) => Ok(at),
            None if properties.len() == MAX_FIELDS => Err(error::exceeds("Number of fields", MAX_FIELDS)),
            None => {
                properties.push(name.to_vec());
                Ok(properties.len() - 1)
            }
        })?;
        Ok(Filter { text: text.to_vec(), expression, properties })
    }
}

impl Field {
    pub fn has(&self, flag: Flag) -> bool {
        self.flags & flag as u64 != 0
    }

    /// Whether its column holds the value itself, so that sorting and grouping need not read the document.
    pub fn has_value_column(&self) -> bool {
        match self.kind {
            Kind::Text { .. } => self.has(Flag::Sortable),
            Kind::Tag { .. } | Kind::Numeric => true,
            Kind::Geo | Kind::Vector { .. } => false,
        }
    }

    pub fn weight(&self) -> f32 {
        if let Kind::Text { weight } = self.kind { weight as f32 } else { 0.0 }
    }
}

impl Kind {
    pub fn name(&self) -> &'static str {
        match self {
            Kind::Text { .. } => "TEXT",
            Kind::Tag { .. } => "TAG",
            Kind::Numeric => "NUMERIC",
            Kind::Geo => "GEO",
            Kind::Vector { .. } => "VECTOR",
        }
    }

    fn check(&self) -> Result<(), Error> {
        let within = |option: &str, value: usize, most: usize| match value {
            0 => Err(error::out_of_bounds(option)),
            _ if value > most => Err(error::exceeds(option, most)),
            _ => Ok(()),
        };
        match *self {
            Kind::Text { weight } if !(0.0..=1e12).contains(&weight) => Err(error::out_of_bounds("WEIGHT")),
            Kind::Vector { space, hnsw } => {
                if let Some(hnsw) = hnsw {
                    within("M", hnsw.m, MAX_M)?;
                    within("EF_CONSTRUCTION", hnsw.ef_construction, MAX_EF_CONSTRUCTION)?;
                    within("EF_RUNTIME", hnsw.ef_runtime, usize::MAX)?;
                }
                within("DIM", space.dimensions, Space::MAX_DIMENSIONS)
            }
            _ => Ok(()),
        }
    }
}

/// The position of a value in one of the tables above.
pub fn position<T: PartialEq>(table: &[(&str, T)], value: T) -> usize {
    table.iter().position(|entry| entry.1 == value).expect("the table lists every value")
}
