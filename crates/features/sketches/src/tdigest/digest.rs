//! A merging t-digest (Dunning and Ertl, 2019): a distribution as weighted centroids, which are smallest in its tails.
//!
//! ```text
//!   add ─► [ merged centroids │ unmerged observations │ … ]     full at 6 × compression + 10, then compressed
//!   read ─► a compressed copy, which is kept until the next write
//! ```
//!
//! Redis compresses in place on every read and save, so its replicas drift apart. Here only writes compress, and the result depends
//! on the multiset of centroids alone, not on their order or on which of them are merged. A save keeps that multiset.

use std::cmp::Ordering;
use std::f64::consts::PI;
use std::sync::{Arc, OnceLock};

use structures::defrag::Defrag;

use crate::pages::Pages;

/// Weights are stored as doubles, which count exactly up to here.
const MOST_OBSERVATIONS: u64 = 1 << 53;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Centroid {
    /// Finite.
    pub mean: f64,
    /// The number of its observations; at least 1.
    pub weight: f64,
}

/// A centroid with the weight of those before it.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub mean: f64,
    pub weight: f64,
    pub before: f64,
}

/// A number of centroids and their total weight.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    pub nodes: usize,
    pub weight: u64,
}

#[derive(Clone, Debug)]
pub struct TDigest {
    /// At least 1.
    pub compression: u32,
    /// The extremes; while it is empty, the largest and the smallest double.
    pub min: f64,
    pub max: f64,
    pub compressions: u64,
    /// The used part of `centroids`.
    pub all: Tally,
    /// The part of that which was there after the last compression or load. It only informs `TDIGEST.INFO`.
    pub merged: Tally,
    centroids: Pages<Centroid>,
    /// So many of the first centroids are known to be sorted.
    ordered: u32,
    /// It is not counted as memory, because a read must not change that.
    spans: OnceLock<Arc<[Span]>>,
}

impl TDigest {
    pub fn new(compression: u32) -> Self {
        let (all, merged, centroids) = (Tally::default(), Tally::default(), Pages::from_slice(&[]));
        TDigest {
            compression,
            min: f64::MAX,
            max: f64::MIN,
            compressions: 0,
            all,
            merged,
            centroids,
            ordered: 0,
            spans: OnceLock::new(),
        }
    }

    /// A digest with these centroids; `None` if they weigh too much.
    pub fn with_centroids(mut self, centroids: &[Centroid]) -> Option<Self> {
        let weight = centroids.iter().fold(0u64, |sum, centroid| sum.saturating_add(centroid.weight as u64));
        self.all = Tally { nodes: centroids.len(), weight };
        (self.merged, self.centroids, self.ordered) = (self.all, Pages::from_slice(centroids), 0);
        self.spans.take();
        self.has_room_for(0).then_some(self)
    }

    /// The number of centroids that it holds at most.
    pub fn capacity(&self) -> usize {
        6 * self.compression as usize + 10
    }

    /// The bytes that it needs when it is full.
    pub fn full_size(&self) -> usize {
        self.capacity() * size_of::<Centroid>()
    }

    pub fn has_room_for(&self, observations: u64) -> bool {
        self.all.weight.saturating_add(observations) <= MOST_OBSERVATIONS
    }

    /// Adds a finite observation, for which it [has room](Self::has_room_for).
    pub fn add(&mut self, observation: f64) {
        self.push(Centroid { mean: observation, weight: 1.0 });
    }

    /// Adds the observations of another digest, for which it [has room](Self::has_room_for).
    pub fn absorb(&mut self, other: &TDigest) {
        self.compress();
        other.compressed().into_iter().for_each(|centroid| self.push(centroid));
        self.include(other.min, other.max);
    }

    fn include(&mut self, min: f64, max: f64) {
        // `f64::min` may return either of 0 and -0.
        self.min = std::cmp::min_by(self.min, min, f64::total_cmp);
        self.max = std::cmp::max_by(self.max, max, f64::total_cmp);
    }

    fn push(&mut self, centroid: Centroid) {
        if self.all.nodes >= self.capacity() - 1 {
            self.compress();
        }
        let len = self.all.nodes;
        if len == self.centroids.len() {
            let mut longer = self.to_vec();
            longer.resize((2 * len).clamp(8, self.capacity()).max(len + 1), Centroid::default());
            self.centroids = Pages::from_slice(&longer);
        }
        if self.spans.take().is_some() {
            // Reads and writes alternate, so the next read should have to sort only what is new.
            let sorted = self.sorted();
            self.centroids.write(0, &sorted);
            self.ordered = len.try_into().unwrap_or(u32::MAX);
        }
        self.centroids[len] = centroid;
        self.all = Tally { nodes: len + 1, weight: self.all.weight + centroid.weight as u64 };
        self.include(centroid.mean, centroid.mean);
    }

    fn compress(&mut self) {
        if self.all.nodes > 0 {
            let centroids = self.compressed();
            self.centroids.write(0, &centroids);
            self.spans.take();
            (self.all.nodes, self.ordered) = (centroids.len(), 0);
            self.merged = self.all;
            self.compressions = self.compressions.saturating_add(1);
        }
    }

    fn to_vec(&self) -> Vec<Centroid> {
        self.centroids.slices(0..self.all.nodes).collect::<Vec<_>>().concat()
    }

    /// All centroids, in the order of their means.
    pub fn sorted(&self) -> Vec<Centroid> {
        let (mut centroids, mut end) = (self.to_vec(), self.ordered as usize);
        centroids[end..].sort_unstable_by(order);
        let newer = if end == 0 { Vec::new() } else { centroids[end..].to_vec() };
        for (below, centroid) in newer.into_iter().enumerate().rev() {
            let at = centroids[..end].partition_point(|other| order(other, &centroid).is_le());
            centroids.copy_within(at..end, at + below + 1);
            (centroids[at + below], end) = (centroid, at);
        }
        centroids
    }

    /// The sorted centroids, with neighbours merged as far as the size bound at their quantiles allows.
    pub fn compressed(&self) -> Vec<Centroid> {
        let total = self.all.weight as f64;
        let normalizer = f64::from(self.compression) / (2.0 * PI * total * total.ln());
        let (mut centroids, mut before) = (self.sorted(), 0.0);
        centroids.dedup_by(|next, kept| {
            let weight = kept.weight + next.weight;
            let fits_at = |quantile: f64| weight * normalizer <= quantile * (1.0 - quantile);
            let fits = fits_at(before / total) && fits_at((before + weight) / total);
            if fits {
                *kept = Centroid { mean: between(kept.mean, next.mean, next.weight, weight), weight };
            } else {
                before += kept.weight;
            }
            fits
        });
        centroids
    }

    /// The compressed centroids. The first call after a write takes O(n), and sorts what was added since the last one.
    pub fn spans(&self) -> &[Span] {
        self.spans.get_or_init(|| {
            let mut total = 0.0;
            let span = |Centroid { mean, weight }| {
                let before = total;
                total += weight;
                Span { mean, weight, before }
            };
            self.compressed().into_iter().map(span).collect()
        })
    }

    pub fn allocated(&self) -> usize {
        self.centroids.memory()
    }

    pub fn relocate(&mut self, defrag: &mut Defrag<'_>) {
        self.centroids.defrag(defrag, |_, _| ());
    }
}

fn order(a: &Centroid, b: &Centroid) -> Ordering {
    a.mean.total_cmp(&b.mean).then_with(|| a.weight.total_cmp(&b.weight))
}

/// The point that is `part / whole` of the way from `low` to `high`, even if their distance overflows.
pub fn between(low: f64, high: f64, part: f64, whole: f64) -> f64 {
    let mut point = low + (high - low) * part / whole;
    if !point.is_finite() {
        point = low * (1.0 - part / whole) + high * (part / whole);
    }
    if point > high {
        high
    } else if point < low {
        low
    } else {
        point
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_share_their_work_until_a_write() {
        let mut digest = TDigest::new(100);
        digest.add(1.0);
        assert!(std::ptr::eq(digest.spans(), digest.spans()));
        digest.add(2.0);
        assert_eq!(digest.spans().len(), 2);
    }

    #[test]
    fn reads_between_writes_leave_little_to_sort_and_change_no_result() {
        let (mut read, mut unread, mut random) =
            (TDigest::new(50), TDigest::new(50), structures::random::Random::new(1));
        for _ in 0..300 {
            let (count, compressions) = (1 + random.below(5), read.compressions);
            read.spans();
            for _ in 0..count {
                let observation = random.below(200) as f64;
                read.add(observation);
                unread.add(observation);
            }
            assert!(read.compressions > compressions || read.all.nodes - read.ordered as usize <= 5);
            assert_eq!((read.sorted(), unread.ordered), (unread.sorted(), 0));
        }
    }
}
