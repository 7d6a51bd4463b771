//! The descriptor of time series.

use structures::defrag::Defrag;
use value::digest::Digest;
use value::extension::{DataType, Format, Invalid, Reader, Sample, SitePolicy, ValueType, Writer, loader};

use crate::format;
use crate::sample::MAX_TIME;
use crate::scan::Direction;
use crate::series::{Series, Settings};

pub static TYPE: ValueType = ValueType {
    name: "TSDB-TYPE",
    encoding: "raw",
    singular: "a time series",
    plural: "time series",
    format: Format::Module { version: format::VERSION, oldest: format::OLDEST_VERSION, load: loader::<Series> },
    capability: "timeseries",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: true,
    size: None,
    sample: Sample {
        create: &[
            "TS.CREATE KEY CHUNK_SIZE 48 LABELS room hall",
            "TS.CREATE KEY:sum",
            "TS.CREATERULE KEY KEY:sum AGGREGATION sum 100",
            "TS.MADD KEY 10 0.1 KEY 20 0.7 KEY 35 1e9 KEY 40 0.3 KEY 45 9.1 KEY 900 -2.3 KEY 901 3.3 KEY 950 8.1",
        ],
        change: &["TS.INCRBY KEY 1.5 TIMESTAMP 1000", "TS.ADD KEY 15 4 ON_DUPLICATE SUM", "TS.DEL KEY 20 20"],
        read: &["TS.RANGE KEY - +", "TS.RANGE KEY:sum - +"],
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

    /// The content, whatever its division into chunks: a server that loaded it from Redis may have written other chunks since.
    fn digest(&self, digest: &mut Digest) {
        let Settings { retention_ms, chunk_size, encoding, ignore_ms, ignore_value, .. } = self.settings;
        let (encoding, policy) = (encoding as u64, self.settings.policy() as u64);
        let mut numbers = vec![retention_ms, chunk_size.into(), encoding, policy, ignore_ms, ignore_value.to_bits()];
        numbers.extend([self.labels.all().len() as u64, self.source.is_some().into(), self.rules().len() as u64]);
        for rule in self.rules() {
            let (time, value) = rule.latest().map_or((u64::MAX, 0), |open| (open.time, open.value.to_bits()));
            numbers.extend([rule.aggregator as u64, rule.grid.duration, rule.grid.alignment, time, value]);
        }
        digest.mix(TYPE.name.as_bytes());
        self.terms(&mut |term| digest.mix(term));
        self.links(&mut |name| digest.mix(name));
        let samples = self.view().scan(0..=MAX_TIME, Direction::Forward).flat_map(|it| [it.time, it.value.to_bits()]);
        let mut bytes = numbers.into_iter().chain(samples).flat_map(u64::to_be_bytes).peekable();
        while bytes.peek().is_some() {
            digest.mix(&Vec::from_iter(bytes.by_ref().take(4096)));
        }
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
