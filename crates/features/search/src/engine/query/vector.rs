//! Parses `=>[KNN k @field $vector …]` and `@field:[VECTOR_RANGE radius $vector]`.

use crate::index::vectors::Goal;
use resp::Error;

use super::fields::Mention;
use super::scanner::Parser;
use super::{Node, VectorClause};
use crate::engine::arguments::{float, keyword, lookup, parse};
use crate::engine::definition::Kind;
use crate::engine::error;

const DEFAULT_EPSILON: f64 = 0.01;
/// Each keeps the distances of its matches.
const MAX_CLAUSES: usize = 64;

impl Parser<'_> {
    /// After `=>[`.
    pub fn knn(&mut self) -> Result<(), Error> {
        self.expect("KNN")?;
        let (k, mention) = (self.converted(parse)?, self.mention("@")?);
        let at = self.vector_clause(mention, |ef| Goal::Nearest { k, ef })?;
        let name = &self.definition.field(self.vectors[at].field).name;
        self.vectors[at].alias = Some([b"__", &name[..], b"_score"].concat());
        while !self.accept("]") {
            self.skip_space();
            let option = self.word()?;
            self.vector_option(at, &option)?;
        }
        self.attributes(|parser, name| parser.vector_option(at, name))
    }

    /// After `VECTOR_RANGE`.
    pub fn vector_range(&mut self, mention: Mention) -> Result<Node, Error> {
        let radius = Some(self.converted(float)?).filter(|radius| *radius >= 0.0).ok_or(error::NEGATIVE_RADIUS)?;
        self.vector_clause(mention, |_| Goal::Within { radius, epsilon: DEFAULT_EPSILON }).map(Node::VectorRange)
    }

    pub fn vector_option(&mut self, at: usize, name: &[u8]) -> Result<(), Error> {
        let value = self.value()?;
        let clause = &mut self.vectors[at];
        let (count, real) = (parse::<usize>(value).filter(|it| *it > 0), float(value).filter(|it| *it > 0.0));
        let invalid = || error::vector_option(name);
        match (&*keyword(name), &mut clause.goal) {
            ("AS" | "YIELD_DISTANCE_AS", _) => clause.alias = Some(value.to_vec()),
            ("EF_RUNTIME", Goal::Nearest { ef, .. }) => *ef = count.ok_or_else(invalid)?,
            ("EPSILON", Goal::Within { epsilon, .. }) => *epsilon = real.ok_or_else(invalid)?,
            ("HYBRID_POLICY", _) => {
                clause.is_exact = lookup(&[("ADHOC_BF", true), ("BATCHES", false)], value).ok_or_else(invalid)?;
            }
            // A filter is applied during the graph search, and every shard returns all `k`.
            ("BATCH_SIZE" | "SHARD_K_RATIO", _) if real.is_some() => {}
            _ => return Err(invalid()),
        }
        Ok(())
    }

    /// Reads the vector. `goal` gets the field's `EF_RUNTIME`.
    fn vector_clause(&mut self, mention: Mention, goal: impl FnOnce(usize) -> Goal) -> Result<usize, Error> {
        let field = self.known(mention)?;
        let Kind::Vector { space, hnsw } = self.definition.field(field).kind else {
            return Err(self.wrong_type(mention, "VECTOR"));
        };
        self.skip_space();
        let bytes = self.parameter()?.ok_or_else(|| self.unexpected())?;
        if bytes.len() != space.vector_bytes() {
            return Err(error::vector_size(bytes.len(), space.vector_bytes()));
        }
        if self.vectors.len() == MAX_CLAUSES {
            return Err(error::exceeds("Number of vector clauses", MAX_CLAUSES));
        }
        let vector = space.vector(bytes).ok_or(error::VECTOR_NOT_FINITE)?;
        let goal = goal(hnsw.map_or(0, |hnsw| hnsw.ef_runtime));
        self.vectors.push(VectorClause { field, vector, goal, is_exact: false, alias: None });
        Ok(self.vectors.len() - 1)
    }
}
