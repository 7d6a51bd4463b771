//! The descriptor of t-digests, and their RDB form.
//!
//! ```text
//!   compression, min, max, capacity, merged, unmerged, compressions, merged weight, unmerged weight, means…, weights…
//! ```
//!
//! The format has no place for unmerged centroids, and merging them would make the loaded digest differ from the saved one. So all
//! centroids are written, in order, as merged ones. That is a valid digest for Redis, only less compressed than its own.

use structures::defrag::Defrag;
use value::extension::{DataType, Format, Invalid, Reader, Sample, SitePolicy, ValueType, Writer, loader};

use super::digest::{Centroid, TDigest};

/// The t-digest type.
pub static TYPE: ValueType = ValueType {
    name: "TDIS-TYPE",
    encoding: "raw",
    singular: "a t-digest",
    plural: "t-digests",
    format: Format::Module { version: 0, oldest: 0, load: loader::<TDigest> },
    capability: "sketches",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: None,
    sample: Sample {
        create: &["TDIGEST.CREATE KEY", "TDIGEST.ADD KEY 3 1 2"],
        change: &["TDIGEST.ADD KEY 10 20"],
        // Only what is exact, and so equal on Redis: the extremes and the number of observations.
        read: &["TDIGEST.MIN KEY", "TDIGEST.MAX KEY", "TDIGEST.RANK KEY inf"],
    },
};

const DAMAGED: Invalid = Invalid("T-digest with inconsistent parameters or centroids");

impl DataType for TDigest {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        self.allocated()
    }

    fn elements(&self) -> usize {
        self.all.nodes
    }

    async fn save(&self, out: &mut Writer<'_>) {
        for number in [self.compression.into(), self.min, self.max] {
            out.double(number);
        }
        for number in [self.capacity() as u64, self.all.nodes as u64, 0, self.compressions] {
            out.unsigned(number);
        }
        out.double(self.all.weight as f64);
        out.double(0.0);
        let centroids = self.sorted();
        for centroid in &centroids {
            out.double(centroid.mean);
            out.pause().await;
        }
        for centroid in &centroids {
            out.double(centroid.weight);
            out.pause().await;
        }
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        let (compression, min, max) = (input.double().await?, input.double().await?, input.double().await?);
        let (capacity, nodes) = (input.unsigned().await?, input.unsigned().await?);
        let (unmerged_nodes, compressions) = (input.unsigned().await?, input.unsigned().await?);
        let (weight, unmerged_weight) = (input.double().await?, input.double().await?);
        let mut digest = TDigest::new(compression as u32);
        let is_valid = is_count(compression)
            && f64::from(digest.compression) == compression
            && digest.capacity() as u64 == capacity
            && (unmerged_nodes, unmerged_weight) == (0, 0.0)
            && (nodes == 0 || (min.is_finite() && max.is_finite() && min <= max));
        if !is_valid {
            return Err(DAMAGED);
        }
        digest.compressions = compressions;
        if nodes > 0 {
            (digest.min, digest.max) = (min, max);
        }
        let mut centroids = Vec::new();
        for _ in 0..nodes {
            // Rounding in Redis can leave a mean just outside the extremes.
            centroids.push(Centroid { mean: input.double().await?.clamp(min, max), weight: 0.0 });
        }
        for centroid in &mut centroids {
            centroid.weight = input.double().await?;
            if centroid.mean.is_nan() || !is_count(centroid.weight) {
                return Err(DAMAGED);
            }
        }
        digest.with_centroids(&centroids).filter(|digest| digest.all.weight as f64 == weight).ok_or(DAMAGED)
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.relocate(defrag);
    }
}

fn is_count(number: f64) -> bool {
    number >= 1.0 && number.fract() == 0.0
}
