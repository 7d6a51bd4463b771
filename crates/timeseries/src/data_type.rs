//! The descriptor of time series.

use structures::defrag::Defrag;
use value::extension::{DataType, Format, Invalid, Reader, Sample, SitePolicy, ValueType, Writer, loader};

use crate::format;
use crate::series::Series;

pub static TYPE: ValueType = ValueType {
    name: "TSDB-TYPE",
    encoding: "raw",
    singular: "a time series",
    plural: "time series",
    format: Format::Module { version: format::VERSION, load: loader::<Series> },
    capability: "timeseries",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    size: None,
    sample: Sample {
        create: &[
            "TS.CREATE KEY CHUNK_SIZE 48 LABELS room hall",
            "TS.MADD KEY 10 0.1 KEY 20 0.7 KEY 35 1e9 KEY 900 -2.3 KEY 901 3.3 KEY 950 8.1",
        ],
        change: &["TS.INCRBY KEY 1.5 TIMESTAMP 1000", "TS.ADD KEY 15 4 ON_DUPLICATE SUM", "TS.DEL KEY 20 20"],
        read: &["TS.REVRANGE KEY - + COUNT 100"],
    },
};

impl DataType for Series {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        self.heap_bytes()
    }

    fn elements(&self) -> usize {
        self.samples().count()
    }

    async fn save(&self, out: &mut Writer<'_>) {
        format::save(self, out).await;
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        format::load(input).await
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.relocate(defrag);
    }

    fn free_effort(&self) -> usize {
        1 + self.samples().chunk_count() + self.labels.all().len()
    }

    fn write_effort(&self) -> usize {
        // Files have the full size of each chunk.
        let padded = self.samples().chunk_count().max(1) * self.settings.chunk_size as usize;
        self.free_effort() + padded.max(self.heap_bytes()) / 1024
    }

    fn links(&self, report: &mut dyn FnMut(&[u8])) {
        self.source.iter().chain(self.rules().iter().map(|rule| &rule.destination)).for_each(|name| report(name));
    }

    fn relink(&mut self, from: &[u8], to: &[u8]) {
        // A link to the key that was overwritten must not pass to the key that took its name.
        self.source.take_if(|source| **source == *to);
        if self.source.as_deref() == Some(from) {
            self.source = Some(to.into());
        }
        self.edit_rules(|rules| {
            rules.retain(|rule| *rule.destination != *to);
            rules.iter_mut().filter(|rule| *rule.destination == *from).for_each(|rule| rule.destination = to.into());
        });
    }

    fn unlink(&mut self) {
        self.source = None;
        self.edit_rules(Vec::clear);
    }

    fn terms(&self, report: &mut dyn FnMut(&[u8])) {
        self.labels.all().iter().for_each(|label| report(label.term()));
    }
}
