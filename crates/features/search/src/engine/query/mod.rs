//! The query language: its syntax tree, with fields and parameters resolved.

mod explain;
mod fields;
mod fuzzy;
mod parse;
mod pattern;
mod scanner;
mod vector;

use std::sync::Arc;

use crate::index::Language;
use crate::index::vectors::{Goal, Vector};
use structures::hash::Map;

pub use self::fields::range;
pub use self::fuzzy::{Fuzzy, Verdict};
pub use self::pattern::Pattern;
use crate::engine::definition::{Definition, FieldId, Kind};
use crate::engine::geo::Circle;
use crate::engine::ranges::{Bounds, UNBOUNDED};

#[derive(Debug)]
pub struct Query {
    pub root: Node,
    /// The range clauses, and the KNN clause last.
    pub vectors: Vec<VectorClause>,
}

/// The options of a command that affect how its query is read.
#[derive(Default)]
pub struct Syntax<'a> {
    pub dialect: u8,
    pub parameters: Map<&'a [u8], &'a [u8]>,
    pub language: Language,
    pub is_verbatim: bool,
    pub keeps_stop_words: bool,
    pub scope: Scope,
    pub proximity: Proximity,
    pub min_prefix: usize,
    pub min_stemmed: usize,
}

#[derive(Debug)]
pub enum Node {
    All,
    Nothing,
    /// Left out of an intersection or a union. Alone, it matches nothing.
    StopWord,
    Text(Scope, Pattern),
    Tags(FieldId, Vec<Pattern>),
    /// Both bounds are inclusive.
    Range(FieldId, f64, f64),
    Geo(FieldId, Circle),
    /// A position in [`Query::vectors`].
    VectorRange(usize),
    Missing(FieldId),
    Keys(Vec<Vec<u8>>),
    And(Vec<Node>, Proximity),
    Or(Vec<Node>),
    Not(Box<Node>),
    /// Matches every document, and adds to the score of some.
    Optional(Box<Node>),
    Weighted(Box<Node>, f32),
}

/// Text fields, sorted. The default is all of them.
#[derive(Clone, Debug, Default)]
pub struct Scope(Option<Arc<[FieldId]>>);

/// How close the terms of an intersection must be. The default is anywhere in the document.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Proximity {
    /// The most other terms between them, in all.
    pub slop: Option<usize>,
    pub is_ordered: bool,
}

#[derive(Debug)]
pub struct VectorClause {
    pub field: FieldId,
    pub vector: Vector,
    pub goal: Goal,
    pub is_exact: bool,
    /// The property that receives the distance.
    pub alias: Option<Vec<u8>>,
}

impl Query {
    /// The position of the KNN clause, and its `k`.
    pub fn knn(&self) -> Option<(usize, usize)> {
        let Goal::Nearest { k, .. } = self.vectors.last()?.goal else { return None };
        Some((self.vectors.len() - 1, k))
    }
}

impl Node {
    /// Whether `test` holds for each clause of an intersection, or else for the node itself.
    pub fn all_required(&self, test: &mut impl FnMut(&Node) -> bool) -> bool {
        match self {
            Node::And(nodes, _) => nodes.iter().all(|node| node.all_required(test)),
            Node::Weighted(inner, _) => inner.all_required(test),
            _ => test(self),
        }
    }

    /// The range of a numeric field outside which no document matches, unless it has several numbers.
    pub fn bounds(&self, field: FieldId) -> Bounds {
        let mut bounds = UNBOUNDED;
        self.all_required(&mut |node| {
            if let Node::Range(of, low, high) = *node
                && of == field
            {
                bounds = (bounds.0.max(low), bounds.1.min(high));
            }
            true
        });
        bounds
    }

    /// Whether it searches one of the fields from `first` on. Text without a field name is in every text field.
    pub fn uses_fields_from(&self, first: FieldId, definition: &Definition) -> bool {
        let uses = |node: &Node| node.uses_fields_from(first, definition);
        match self {
            Node::All | Node::Nothing | Node::StopWord | Node::Keys(_) | Node::VectorRange(_) => false,
            Node::Text(scope, _) => {
                let mut fields = (0..).zip(&definition.fields).skip(first.into());
                fields.any(|(id, field)| matches!(field.kind, Kind::Text { .. }) && scope.contains(id))
            }
            Node::Tags(field, _) | Node::Range(field, ..) | Node::Geo(field, _) | Node::Missing(field) => {
                *field >= first
            }
            Node::And(nodes, _) | Node::Or(nodes) => nodes.iter().any(uses),
            Node::Not(inner) | Node::Optional(inner) | Node::Weighted(inner, _) => uses(inner),
        }
    }
}

impl Scope {
    pub fn of(fields: impl Iterator<Item = FieldId>) -> Scope {
        let mut fields = Vec::from_iter(fields);
        fields.sort_unstable();
        fields.dedup();
        Scope(Some(fields.into()))
    }

    #[inline]
    pub fn contains(&self, field: FieldId) -> bool {
        self.0.as_ref().is_none_or(|fields| fields.binary_search(&field).is_ok())
    }
}

impl Proximity {
    pub const PHRASE: Proximity = Proximity { slop: Some(0), is_ordered: true };
}
