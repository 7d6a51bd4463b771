//! The scoring functions. Frequencies and lengths are weighted by field.

use super::hits::Hit;
use crate::engine::index::{Contents, Rank};

const K1: f32 = 1.2;
const B: f32 = 0.75;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Scorer {
    #[default]
    Bm25,
    /// Divided by the best score.
    Bm25Normalized,
    /// `tanh(score / factor)`
    Bm25Tanh(f32),
    /// What Redis calls `BM25`. It ignores the length of the document.
    LegacyBm25,
    TfIdf,
    TfIdfByLength,
    DisMax,
    DocScore,
}

impl Scorer {
    pub const NAMES: &[(&str, Scorer)] = &[
        ("BM25STD", Scorer::Bm25),
        ("BM25STD.NORM", Scorer::Bm25Normalized),
        ("BM25STD.TANH", Scorer::Bm25Tanh(4.0)),
        ("BM25", Scorer::LegacyBm25),
        ("TFIDF", Scorer::TfIdf),
        ("TFIDF.DOCNORM", Scorer::TfIdfByLength),
        ("DISMAX", Scorer::DisMax),
        ("DOCSCORE", Scorer::DocScore),
    ];

    /// The weight of a term that `matching` documents contain.
    pub fn idf(self, contents: &Contents, matching: usize) -> f32 {
        let all = contents.ids.count().max(1) as f32;
        let matching = (matching as f32).clamp(1.0, all);
        match self {
            Scorer::LegacyBm25 | Scorer::TfIdf | Scorer::TfIdfByLength => (1.0 + (all + 1.0) / matching).log2().floor(),
            Scorer::DisMax | Scorer::DocScore => 1.0,
            _ => ((all - matching + 0.5) / (matching + 0.5)).ln_1p(),
        }
    }

    /// Replaces the frequencies of a term with its scores.
    pub fn score_term(self, contents: &Contents, idf: f32, hits: &mut [Hit]) {
        fn rescore(contents: &Contents, hits: &mut [Hit], score: impl Fn(f32, Rank) -> f32) {
            hits.iter_mut().for_each(|hit| hit.score = score(hit.score, contents.rank(hit.doc)));
        }
        let mean_length = contents.total_length.max(1) as f32 / contents.ids.count() as f32;
        let per_length = K1 * B / mean_length;
        match self {
            Scorer::LegacyBm25 => rescore(contents, hits, |tf, _| idf * tf / (tf + K1 * (0.5 + 0.5 * mean_length))),
            Scorer::TfIdf => rescore(contents, hits, |tf, rank| idf * tf / rank.top_frequency.max(1.0)),
            Scorer::TfIdfByLength => rescore(contents, hits, |tf, rank| idf * tf / rank.length.max(1) as f32),
            Scorer::DisMax | Scorer::DocScore => {}
            _ => rescore(contents, hits, |tf, rank| {
                idf * (K1 + 1.0) * tf / (tf + K1 * (1.0 - B) + per_length * rank.length as f32)
            }),
        }
    }

    /// How a union combines the scores of its clauses.
    pub fn union(self) -> fn(f32, f32) -> f32 {
        if self == Scorer::DisMax { f32::max } else { |a, b| a + b }
    }

    /// Applies the documents' own scores, and the normalisation.
    pub fn finish(self, contents: &Contents, hits: &mut [Hit]) {
        for hit in hits.iter_mut() {
            let own = contents.rank(hit.doc).score;
            hit.score = match self {
                Scorer::DocScore => own,
                Scorer::DisMax => hit.score,
                Scorer::Bm25Tanh(factor) => (hit.score * own / factor).tanh(),
                _ => hit.score * own,
            };
        }
        if self == Scorer::Bm25Normalized {
            let best = hits.iter().map(|hit| hit.score).fold(f32::MIN_POSITIVE, f32::max);
            hits.iter_mut().for_each(|hit| hit.score /= best);
        }
    }
}
