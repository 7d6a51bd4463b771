//! Quantiles and ranks from a t-digest.
//!
//! ```text
//!   rank    0   1   2         5             9  10
//!           │ • │ • │    •    │      •      │ • │      • a centroid's mean
//!           └───┴───┘╲___╱ ╲_______╱ ╲_____╱└───┘
//!          single observations are exact; between other means, values and ranks are interpolated
//! ```

use super::digest::{Span, TDigest, between};

/// The compressed form of a digest that is not empty.
pub struct Distribution<'a> {
    pub min: f64,
    pub max: f64,
    /// The number of observations.
    pub total: f64,
    spans: &'a [Span],
}

impl Span {
    /// The ranks at which the value is exactly the mean: all of a single observation's, otherwise only the middle one.
    fn exact(self) -> (f64, f64) {
        let middle = self.before + self.weight / 2.0;
        if self.weight == 1.0 { (self.before, self.before + 1.0) } else { (middle, middle) }
    }
}

impl<'a> Distribution<'a> {
    /// `None` if the digest is empty. Each estimate takes O(log n) for n centroids.
    pub fn of(digest: &'a TDigest) -> Option<Self> {
        let spans = digest.spans();
        spans.last().map(|last| Distribution {
            min: digest.min,
            max: digest.max,
            total: last.before + last.weight,
            spans,
        })
    }

    /// The value that has `rank` observations below it.
    pub fn value_at(&self, rank: f64) -> f64 {
        if rank < 1.0 {
            return self.min;
        }
        if rank >= self.total - 1.0 {
            return self.max;
        }
        let next = self.spans.partition_point(|span| span.exact().0 <= rank);
        let (low, from) =
            next.checked_sub(1).map_or((self.min, 0.0), |at| (self.spans[at].mean, self.spans[at].exact().1));
        let (high, to) = self.spans.get(next).map_or((self.max, self.total), |span| (span.mean, span.exact().0));
        if rank <= from { low } else { between(low, high, rank - from, to - from) }
    }

    /// The number of observations below a value, plus half of those that equal it.
    pub fn rank_of(&self, value: f64) -> f64 {
        if value < self.min {
            return 0.0;
        }
        if value > self.max {
            return self.total;
        }
        let equal = self.spans.partition_point(|span| span.mean < value);
        let above = self.spans.partition_point(|span| span.mean <= value);
        if equal < above {
            let end = self.spans.get(above).map_or(self.total, |span| span.before);
            return f64::midpoint(self.spans[equal].before, end);
        }
        let (low, from) =
            above.checked_sub(1).map_or((self.min, 0.0), |at| (self.spans[at].mean, self.spans[at].exact().1));
        let (high, to) = self.spans.get(above).map_or((self.max, self.total), |span| (span.mean, span.exact().0));
        // Halves keep the distance finite.
        let scale = if (high - low).is_finite() { 1.0 } else { 0.5 };
        from + (to - from) * ((value * scale - low * scale) / (high * scale - low * scale))
    }

    /// The mean of the observations between two quantiles, of which `low` is the smaller.
    pub fn trimmed_mean(&self, low: f64, high: f64) -> f64 {
        let from = (self.total * low).floor().min(self.total - 1.0);
        let to = (self.total * high).ceil().max(from + 1.0);
        let sum = |scale: f64| -> f64 {
            let inside = |span: &Span| ((span.before + span.weight).min(to) - span.before.max(from)).max(0.0);
            self.spans.iter().map(|span| span.mean * (inside(span) / scale)).sum()
        };
        Some(sum(1.0) / (to - from)).filter(|mean| mean.is_finite()).unwrap_or_else(|| sum(to - from))
    }
}
