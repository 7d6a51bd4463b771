//! Extracts what an index needs from a hash or a JSON document. The result holds no pointer into the keyspace.

use std::borrow::Cow;

use crate::index::Language;
use crate::index::terms::{Tokens, head};
use crate::index::vectors::{Space, Vector};
use json::read::{self, Path, Ref, View};
use value::Hash;

use crate::engine::arguments::float;
use crate::engine::context::{Meter, Settings};
use crate::engine::datum::Datum;
use crate::engine::definition::{Definition, Field, FieldId, Filter, Flag, Kind};
use crate::engine::geo::Point;
use crate::engine::source::{JsonFormat, Source};
use crate::engine::tokenizer::{fold_case, for_each_term};

/// Stands for the key itself among the deadlines of fields.
pub const WHOLE_KEY: FieldId = FieldId::MAX;

/// Why a value cannot be indexed.
type Reason = &'static str;

const WRONG_JSON_TYPE: Reason = "Invalid JSON type for the field";
pub const UNKNOWN_LANGUAGE: Reason =
    "Unsupported language: the text is indexed in the default language, and its words may not match";
const BAD_VECTOR: Reason = "Invalid vector: wrong size, or a component that is not finite or out of range";

#[derive(Clone)]
pub struct Document(pub(crate) Result<Content, (FieldId, Reason)>);

/// When a document expires, as `WHOLE_KEY`, and each indexed field that has a TTL.
#[derive(Clone)]
pub struct Deadlines(pub(crate) Vec<(FieldId, i64)>);

#[derive(Clone)]
pub struct Content {
    pub score: f32,
    pub language: Language,
    /// Its `LANGUAGE_FIELD` names no supported language, so `language` is that of the index.
    pub has_unknown_language: bool,
    /// Of all text fields.
    pub text: Tokens,
    /// Those that the document has, in the order of the schema.
    pub fields: Vec<(FieldId, FieldContent)>,
    pub deadlines: Deadlines,
}

#[derive(Clone, Default)]
pub struct FieldContent {
    /// The entry of the field's column. It is a list if JSON had anything but one plain value.
    ///
    /// | Field | Items |
    /// |---|---|
    /// | `NUMERIC` | Every number |
    /// | `GEO` | The latitude and longitude of every point |
    /// | `TAG`, sortable `TEXT` | The first value |
    /// | Other `TEXT` | The first six bytes as a number, which narrows a `SORTBY` down to few documents |
    /// | `VECTOR` | None; the column is unused |
    pub cell: Datum,
    pub tags: Tokens,
    pub vectors: Vec<Vector>,
}

impl Definition {
    /// `None` if the value has the wrong type or fails the `FILTER`. The caller checks the prefix.
    pub fn extract(&self, key: &[u8], source: Source<'_>, expires_at_ms: Option<i64>) -> Option<Document> {
        let is_filtered_out = || self.filter.as_ref().is_some_and(|filter| !self.passes(filter, key, source));
        if self.is_json != matches!(source, Source::Json(_)) || is_filtered_out() {
            return None;
        }
        let special = |path: &Option<Vec<u8>>| source.get(path.as_ref()?, JsonFormat::Typed, i64::MIN).ok();
        let score = special(&self.score_field).and_then(|score| score.to_number()).filter(|score| score.is_finite());
        let language = special(&self.language_field)
            .and_then(|name| Some(Language::named(&name.to_text().filter(|name| !name.is_empty())?)));
        let candidates = self.candidates(source);
        let mut content = Content {
            score: score.unwrap_or(self.score) as f32,
            language: language.flatten().unwrap_or(self.language),
            has_unknown_language: language == Some(None),
            fields: Vec::with_capacity(candidates.size_hint().0),
            text: Tokens::default(),
            deadlines: self.deadlines(source, expires_at_ms),
        };
        for (id, field) in candidates {
            let (out, items) = Default::default();
            let extractor = Extractor { definition: self, id, field, content: &mut content, out, items };
            let extracted = match source {
                Source::Hash(hash) => extractor.hash(hash),
                Source::Json(root) => extractor.json(root),
            };
            match extracted {
                Ok(field) => content.fields.extend(field.map(|field| (id, field))),
                Err(reason) => return Some(Document(Err((id, reason)))),
            }
        }
        Some(Document(Ok(content)))
    }

    /// The part of [`Definition::extract`] that depends on TTLs. It reads no value.
    pub fn deadlines(&self, source: Source<'_>, expires_at_ms: Option<i64>) -> Deadlines {
        let (mut all, mut of_last_field) = (Vec::new(), None);
        if let Source::Hash(hash) = source
            && hash.expiring() > 0
        {
            all.extend(self.candidates(source).filter_map(|(id, field)| Some((id, hash.view(&field.path)?.expire?))));
            if hash.expiring() == hash.len() {
                of_last_field = hash.iter().filter_map(|view| view.expire).max();
            }
        }
        all.extend(expires_at_ms.into_iter().chain(of_last_field).min().map(|at| (WHOLE_KEY, at)));
        Deadlines(all)
    }

    /// The fields that a document may have, in the order of the schema. A small hash is read instead of a large schema.
    fn candidates(&self, source: Source<'_>) -> impl Iterator<Item = (FieldId, &Field)> {
        let (mut all, mut found) = (0..self.fields.len() as FieldId, Vec::new());
        if let Source::Hash(hash) = source
            && hash.len() < self.fields.len() / 2
        {
            hash.iter().for_each(|view| found.extend(self.fields_at(&view.field.text())));
            found.sort_unstable();
            all = 0..0;
        }
        all.chain(found).map(|id| (id, self.field(id)))
    }

    fn passes(&self, filter: &Filter, key: &[u8], source: Source<'_>) -> bool {
        let property = |name: &Vec<u8>| {
            if name == b"__key" {
                return Datum::text(key);
            }
            let value = source.get(self.path_of(name), JsonFormat::Typed, i64::MIN).unwrap_or_default();
            let is_numeric = self.find(name).is_some_and(|(_, field)| field.kind == Kind::Numeric);
            value.to_number().filter(|_| is_numeric).map_or(value, Datum::Number)
        };
        let row: Vec<Datum> = filter.properties.iter().map(property).collect();
        let meter = Meter::new(&|| false, Settings::default().max_bytes);
        filter.expression.evaluate(&row, &meter).is_ok_and(|verdict| verdict.is_true())
    }
}

/// Collects the values of one field.
struct Extractor<'a> {
    definition: &'a Definition,
    id: FieldId,
    field: &'a Field,
    content: &'a mut Content,
    out: FieldContent,
    /// Of the cell.
    items: Vec<Datum>,
}

impl Extractor<'_> {
    fn hash(mut self, hash: &Hash) -> Result<Option<FieldContent>, Reason> {
        let Some(view) = hash.view(&self.field.path) else { return Ok(None) };
        self.add(&view.value.text())?;
        Ok(Some(self.finish(true)))
    }

    fn json(mut self, root: Ref<'_>) -> Result<Option<FieldContent>, Reason> {
        let path = Path::parse(&self.field.path).map_err(|_| "Invalid JSONPath")?;
        let mut matches = read::select(&path, root).map_err(|_| "The JSONPath needs too much work")?;
        matches.retain(|value| !matches!(value.view(), View::Null));
        for value in &matches {
            match (value.view(), self.field.kind) {
                (View::Array(array), Kind::Vector { space, .. }) => {
                    self.add(&encode_vector(space, array.entries().map(|entry| entry.1)).ok_or(BAD_VECTOR)?)?;
                }
                (View::Array(array), _) => array.entries().try_for_each(|entry| self.add_json(entry.1))?,
                _ => self.add_json(*value)?,
            }
        }
        Ok(match matches[..] {
            [] => None,
            [only] => Some(self.finish(matches!(only.view(), View::String(_) | View::Number(_)))),
            _ => Some(self.finish(false)),
        })
    }

    fn add_json(&mut self, value: Ref<'_>) -> Result<(), Reason> {
        match (value.view(), self.field.kind) {
            (View::Null, _) => {}
            (View::Number(number), Kind::Numeric) => self.items.push(Datum::Number(number.to_f64())),
            (View::Bool(_) | View::Number(_), Kind::Tag { .. }) => self.add(&read::compact(value))?,
            (View::String(text), Kind::Text { .. } | Kind::Tag { .. } | Kind::Geo) => self.add(&text.bytes())?,
            _ => return Err(WRONG_JSON_TYPE),
        }
        Ok(())
    }

    fn add(&mut self, value: &[u8]) -> Result<(), Reason> {
        match self.field.kind {
            Kind::Numeric => self.items.push(Datum::Number(float(value).ok_or("Invalid numeric value")?)),
            Kind::Geo => {
                let point = Point::parse(value).ok_or("Invalid geo string")?;
                self.items.extend([point.latitude, point.longitude].map(Datum::Number));
            }
            Kind::Vector { space, .. } => self.out.vectors.push(space.vector(value).ok_or(BAD_VECTOR)?),
            Kind::Text { .. } | Kind::Tag { .. } => {
                if self.items.is_empty() {
                    self.items.push(self.sort_key(value));
                }
                if !self.field.has(Flag::NoIndex) {
                    self.tokenize(value);
                }
            }
        }
        Ok(())
    }

    fn sort_key(&self, value: &[u8]) -> Datum {
        if !self.field.has_value_column() {
            Datum::Number((head(value) >> 16) as f64)
        } else if self.definition.is_normalized(self.field) {
            Datum::text(&fold_case(value.to_vec()))
        } else {
            Datum::text(value)
        }
    }

    fn tokenize(&mut self, value: &[u8]) {
        let (keeps_empty, has_grams) = (self.field.has(Flag::IndexEmpty), self.field.has(Flag::SuffixTrie));
        if let Kind::Tag { separator, is_case_sensitive } = self.field.kind {
            if has_grams {
                self.out.tags.add_grams();
            }
            let tags = value.split(|byte| Some(*byte) == separator).map(<[u8]>::trim_ascii);
            for tag in tags.filter(|tag| keeps_empty || !tag.is_empty()) {
                self.out.tags.push(&if is_case_sensitive { Cow::from(tag) } else { fold_case(tag.to_vec()).into() });
            }
            return;
        }
        self.content.text.start_value(self.id, self.content.language, self.field.has(Flag::Phonetic));
        if has_grams {
            self.content.text.add_grams();
        }
        if value.is_empty() && keeps_empty {
            self.content.text.push(b"");
        }
        for_each_term(value, self.content.language, |term| {
            if !self.definition.is_stop_word(term) {
                self.content.text.push(term);
            }
        });
    }

    fn finish(mut self, is_plain: bool) -> FieldContent {
        self.out.cell = match self.field.kind {
            Kind::Vector { .. } => Datum::Null,
            _ if is_plain && self.items.len() == 1 => self.items.remove(0),
            _ => Datum::List(self.items.into()),
        };
        self.out
    }
}

fn encode_vector<'a>(space: Space, components: impl Iterator<Item = Ref<'a>>) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(space.vector_bytes());
    for component in components.take(space.dimensions + 1) {
        let View::Number(number) = component.view() else { return None };
        space.element.encode(number.to_f64(), &mut bytes)?;
    }
    Some(bytes)
}
