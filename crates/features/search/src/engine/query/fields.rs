//! Parses the clauses that name a field: tags, numeric ranges, circles and `ismissing`.

use resp::Error;

use super::scanner::Parser;
use super::{Node, Pattern, Scope};
use crate::engine::arguments::float;
use crate::engine::definition::{FieldId, Flag, Kind};
use crate::engine::error;
use crate::engine::geo::Circle;
use crate::engine::tokenizer::{fold_case, is_word_byte, unescape};

/// A number, and whether it is excluded.
type Bound = (f64, bool);

const LOWEST: Bound = (f64::NEG_INFINITY, false);
const HIGHEST: Bound = (f64::INFINITY, false);

/// A field as the query names it.
#[derive(Clone, Copy)]
pub struct Mention {
    id: Option<FieldId>,
    offset: usize,
}

pub fn range(field: FieldId, low: Bound, high: Bound) -> Node {
    if low == (f64::INFINITY, true) || high == (f64::NEG_INFINITY, true) {
        return Node::Nothing;
    }
    Node::Range(field, if low.1 { low.0.next_up() } else { low.0 }, if high.1 { high.0.next_down() } else { high.0 })
}

impl Parser<'_> {
    pub fn field_clause(&mut self) -> Result<Node, Error> {
        let first = self.mention("@")?;
        if let Some(node) = self.predicate(first)? {
            return Ok(node);
        }
        let mut fields = Vec::from_iter(self.resolve(first, "TEXT")?);
        while !self.accept(":") {
            self.count_clause()?;
            let next = self.mention("|")?;
            fields.extend(self.resolve(next, "TEXT")?);
        }
        self.scoped(&Scope::of(fields.into_iter().filter(|field| self.syntax.scope.contains(*field))))
    }

    /// After `ismissing(`.
    pub fn missing(&mut self) -> Result<Node, Error> {
        let mention = self.mention("@")?;
        let id = self.known(mention)?;
        self.expect(")")?;
        let field = self.definition.field(id);
        if field.has(Flag::IndexMissing) { Ok(Node::Missing(id)) } else { Err(error::missing_not_indexed(&field.name)) }
    }

    pub fn mention(&mut self, symbol: &str) -> Result<Mention, Error> {
        self.expect(symbol)?;
        let offset = self.at - 1;
        self.skip_space();
        Ok(Mention { id: self.definition.find(&self.word()?).map(|found| found.0), offset })
    }

    pub fn known(&self, mention: Mention) -> Result<FieldId, Error> {
        mention.id.ok_or_else(|| error::at("Unknown field", self.text, mention.offset))
    }

    pub fn wrong_type(&self, mention: Mention, expected: &str) -> Error {
        error::at(&format!("Expected a {expected} field"), self.text, mention.offset)
    }

    /// In dialect 1, a field that is unknown or has another type matches nothing.
    fn resolve(&self, mention: Mention, kind: &str) -> Result<Option<FieldId>, Error> {
        let id = mention.id.filter(|id| self.definition.field(*id).kind.name() == kind);
        if id.is_some() || self.is_dialect_1() {
            return Ok(id);
        }
        self.known(mention)?;
        Err(self.wrong_type(mention, kind))
    }

    /// What follows a field, unless it is text.
    fn predicate(&mut self, mention: Mention) -> Result<Option<Node>, Error> {
        if self.accept_all(&[":", "{"]) {
            return self.tags(mention).map(Some);
        }
        if self.accept_all(&[":", "["]) {
            let node = self.bracketed(mention)?;
            return self.expect("]").map(|()| Some(node));
        }
        let mut operators = ["==", "!=", ">=", "<=", ">", "<"].into_iter();
        let Some(operator) = operators.find(|it| !self.is_dialect_1() && self.accept(it)) else { return Ok(None) };
        let bound = (self.signed(float)?, operator.len() == 1);
        Ok(self.resolve(mention, "NUMERIC")?.map(|field| match operator {
            "==" => range(field, bound, bound),
            "!=" => Node::Not(range(field, bound, bound).into()),
            ">" | ">=" => range(field, bound, HIGHEST),
            _ => range(field, LOWEST, bound),
        }))
    }

    fn bracketed(&mut self, mention: Mention) -> Result<Node, Error> {
        if !self.is_dialect_1() && self.accept("VECTOR_RANGE") {
            return self.vector_range(mention);
        }
        if let Some(operator) = ["WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"].iter().find(|it| self.accept(it)) {
            return Err(error::unsupported(format!("GEOSHAPE {operator}")));
        }
        if let Some(field) = mention.id.filter(|id| self.definition.field(*id).kind == Kind::Geo) {
            let mut value = || self.value().inspect(|_| _ = self.accept(","));
            return Ok(Node::Geo(field, Circle::parse([value()?, value()?, value()?, value()?])?));
        }
        let field = self.resolve(mention, "NUMERIC")?;
        let low = self.bound()?;
        self.accept(",");
        let is_single = !low.1 && !self.is_dialect_1() && self.rest().trim_ascii_start().starts_with(b"]");
        let high = if is_single { low } else { self.bound()? };
        Ok(field.map_or(Node::Nothing, |field| range(field, low, high)))
    }

    /// The `(` of an excluded bound may also be in its parameter.
    fn bound(&mut self) -> Result<Bound, Error> {
        let mut is_excluded = self.accept("(");
        let number = self.signed(|text| {
            is_excluded |= text.starts_with(b"(");
            float(text.strip_prefix(b"(").unwrap_or(text))
        })?;
        Ok((number, is_excluded))
    }

    /// A sign may also precede a parameter.
    fn signed(&mut self, convert: impl FnOnce(&[u8]) -> Option<f64>) -> Result<f64, Error> {
        let is_negative = !self.accept("+") && self.accept("-");
        self.converted(convert).map(|number| if is_negative { -number } else { number })
    }

    fn tags(&mut self, mention: Mention) -> Result<Node, Error> {
        let id = self.resolve(mention, "TAG")?;
        let field = id.map(|id| self.definition.field(id));
        let keeps_case = field.is_some_and(|it| matches!(it.kind, Kind::Tag { is_case_sensitive: true, .. }));
        let mut patterns = Vec::new();
        loop {
            match self.tag(if keeps_case { std::convert::identity } else { fold_case })? {
                Some(Pattern::Exact(tag)) if tag.is_empty() && field.is_some_and(|it| !it.has(Flag::IndexEmpty)) => {
                    return Err(error::EMPTY_NOT_INDEXED);
                }
                pattern => patterns.extend(pattern),
            }
            if !self.accept("|") {
                self.expect("}")?;
                return Ok(id.map_or(Node::Nothing, |id| Node::Tags(id, patterns)));
            }
        }
    }

    fn tag(&mut self, fold: fn(Vec<u8>) -> Vec<u8>) -> Result<Option<Pattern>, Error> {
        self.count_clause()?;
        self.skip_space();
        if let Some(pattern) = self.wildcard()? {
            return Ok(Some(Pattern::Wildcard(fold(pattern))));
        }
        let is_open = self.adjoins("*");
        let tag = match self.quoted()? {
            Some(quoted) => unescape(quoted),
            None => self.parameter()?.map_or_else(|| self.bare_tag(), |value| Ok(unescape(value)))?,
        };
        Ok(self.affix(is_open, fold(tag)))
    }

    /// Ends at punctuation that has a meaning in queries. Any unescaped white space between its words stands for one space.
    fn bare_tag(&mut self) -> Result<Vec<u8>, Error> {
        let mut tag = Vec::new();
        loop {
            let end = self.at;
            self.skip_space();
            let len = match self.rest() {
                [b'\\', _, ..] | [b'-', b'0'..=b'9', ..] => 2,
                [byte, ..] if is_word_byte(*byte) || b".,/+#&?!^'=<>`".contains(byte) => 1,
                _ if tag.is_empty() => return Err(self.unexpected()),
                _ => return Ok(unescape(&tag)),
            };
            tag.extend((self.at > end).then_some(b' '));
            tag.extend_from_slice(&self.rest()[..len]);
            self.at += len;
        }
    }
}
