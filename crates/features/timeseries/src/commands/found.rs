//! The series that a label query has found, on this server or on other shards of a cluster.

use std::ops::ControlFlow;

use structures::frames;

use crate::labels::{Label, Labels};
use crate::query::Query;
use crate::sample::Sample;
use crate::series::Series;
use crate::view::View;

/// What a command needs of each series.
#[derive(Clone, Copy)]
pub enum Wanted<'q> {
    Name,
    Last,
    Range(&'q Query),
}

pub struct Found {
    pub name: Box<[u8]>,
    pub labels: Labels,
    pub samples: Samples,
}

pub enum Samples {
    /// A series of this server, with the sample for `LATEST`.
    Stored(Box<Series>, Option<Sample>),
    /// The wanted samples, as their shard has computed them.
    Computed(Vec<Sample>),
}

impl Found {
    /// The series, if it is on this server.
    pub fn view(&self) -> Option<View<'_>> {
        match &self.samples {
            Samples::Stored(series, latest) => Some(series.view().with_latest(*latest)),
            Samples::Computed(_) => None,
        }
    }

    pub fn last(&self) -> Option<Sample> {
        match &self.samples {
            Samples::Stored(..) => self.view()?.last(),
            Samples::Computed(samples) => samples.last().copied(),
        }
    }

    /// Visits the results of the query.
    pub fn run(&self, query: &Query, visit: &mut dyn FnMut(Sample) -> ControlFlow<()>) {
        match &self.samples {
            Samples::Stored(series, latest) => query.run(series.view().with_latest(*latest), visit),
            Samples::Computed(samples) => _ = samples.iter().copied().try_for_each(visit),
        }
    }

    pub fn encode(&self, wanted: Wanted<'_>) -> Vec<u8> {
        let mut samples = Vec::new();
        let mut add = |sample: Sample| {
            samples.extend([sample.time.to_le_bytes(), sample.value.to_le_bytes()]);
            ControlFlow::Continue(())
        };
        match wanted {
            Wanted::Name => {}
            Wanted::Last => _ = self.last().map(add),
            Wanted::Range(query) => self.run(query, &mut add),
        }
        let labels = frames::join(self.labels.all().iter().flat_map(|label| [label.name(), label.value()]));
        frames::join([&self.name[..], &labels, samples.as_flattened()])
    }

    pub fn decode(bytes: &[u8]) -> Option<Found> {
        let [name, labels, samples] = frames::fields(bytes)?;
        let labels = frames::split(labels)?.as_chunks().0.iter().map(|[name, value]| Label::new(name, value)).collect();
        let sample = |[time, value]: &[[u8; 8]; 2]| Sample {
            time: u64::from_le_bytes(*time),
            value: f64::from_le_bytes(*value),
        };
        let samples = samples.as_chunks::<8>().0.as_chunks::<2>().0.iter().map(sample).collect();
        Some(Found { name: name.into(), labels, samples: Samples::Computed(samples) })
    }
}
