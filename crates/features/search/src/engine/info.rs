//! `FT.INFO`. Some clients read it by position, so the entries keep Redis' order.

use crate::index::Language;
use resp::Reply;
use structures::varint;

use crate::engine::datum::{Datum, decode_row, encode_row};
use crate::engine::definition::{Definition, ELEMENTS, FLAGS, Field, HINTS, Kind, METRICS, position};
use crate::engine::index::{Failures, Index, Lookup};

/// The figures of one index, which add up over the shards of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Statistics {
    counters: [u64; Counter::TotalBytes as usize + 1],
    /// Of the index, and then of each field.
    failures: Vec<Failures>,
}

#[derive(Clone, Copy)]
enum Counter {
    Documents,
    Arrivals,
    Terms,
    Records,
    Lists,
    Positions,
    Backlog,
    InvertedBytes,
    PositionBytes,
    VectorBytes,
    TableBytes,
    ColumnBytes,
    KeyBytes,
    TotalBytes,
}

/// What only the server knows of an index.
#[derive(Clone, Copy, Debug, Default)]
pub struct Activity {
    /// From 0 to 1, while existing keys are being indexed.
    pub progress: Option<f64>,
    pub indexing_ms: f64,
    pub uses: u64,
    pub cursors: usize,
    pub all_cursors: usize,
    pub cursor_limit: usize,
}

impl Index {
    pub fn statistics(&self) -> Statistics {
        let (contents, mut statistics) = (&self.0, Statistics::default());
        let mut add = |counter: Counter, amount: usize| statistics.counters[counter as usize] += amount as u64;
        add(Counter::Documents, self.len());
        add(Counter::Arrivals, contents.arrivals as usize);
        add(Counter::Terms, contents.text.distinct());
        add(Counter::Lists, contents.text.distinct());
        add(Counter::Records, contents.text.records());
        add(Counter::Positions, contents.text.positions());
        add(Counter::Backlog, self.backlog());
        add(Counter::InvertedBytes, contents.text.memory() - contents.text.position_bytes());
        add(Counter::PositionBytes, contents.text.position_bytes());
        add(Counter::TableBytes, contents.table_bytes());
        add(Counter::KeyBytes, contents.by_key.memory());
        add(Counter::TotalBytes, self.memory());
        for field in &contents.fields {
            let (bytes, lists, records) = match &field.lookup {
                Lookup::None => (Counter::InvertedBytes, 0, 0),
                Lookup::Tags(terms) => (Counter::InvertedBytes, terms.distinct(), terms.records()),
                Lookup::Range(ranges) => (Counter::InvertedBytes, 1, ranges.records()),
                Lookup::Vectors(_) => (Counter::VectorBytes, 0, 0),
            };
            add(bytes, field.lookup.memory());
            add(Counter::Lists, lists);
            add(Counter::Records, records);
            add(Counter::ColumnBytes, field.column_bytes());
        }
        statistics.failures.push(contents.failures.clone());
        statistics.failures.extend(contents.fields.iter().map(|field| field.failures.clone()));
        statistics
    }
}

impl Statistics {
    pub fn add(&mut self, other: &Statistics) {
        for (own, other) in self.counters.iter_mut().zip(other.counters) {
            *own = own.saturating_add(other);
        }
        self.failures.resize(self.failures.len().max(other.failures.len()), Failures::default());
        for (own, other) in self.failures.iter_mut().zip(&other.failures).filter(|(_, other)| other.count > 0) {
            *own = Failures { count: own.count.saturating_add(other.count), ..other.clone() };
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.counters.iter().for_each(|counter| varint::write(&mut out, *counter));
        for failures in &self.failures {
            varint::write(&mut out, failures.count);
            encode_row(&[failures.last_reason.clone(), failures.last_key.clone()], &mut out);
        }
        out
    }

    pub fn decode(mut bytes: &[u8]) -> Option<Statistics> {
        let mut statistics = Statistics::default();
        for counter in &mut statistics.counters {
            *counter = varint::read(&mut bytes)?;
        }
        while !bytes.is_empty() {
            let count = varint::read(&mut bytes)?;
            let [last_reason, last_key] = decode_row(&mut bytes, 0)?.try_into().ok()?;
            statistics.failures.push(Failures { count, last_reason, last_key });
        }
        Some(statistics)
    }
}

enum Info<'a> {
    Text(&'a [u8]),
    Count(u64),
    Real(f64),
    List(Vec<Info<'a>>),
    Map(Vec<(&'static str, Info<'a>)>),
}

use Info::{Count, List, Map, Real, Text};

pub fn write_info(definition: &Definition, statistics: &Statistics, activity: &Activity, reply: &mut Reply) {
    let count = |counter: Counter| statistics.counters[counter as usize];
    let megabytes = |counter| count(counter) as f64 / f64::from(1 << 20);
    let ratio = |part, whole| Real(count(part) as f64 / count(whole).max(1) as f64);
    let none = Failures::default();
    let failures = |at: usize| statistics.failures.get(at).unwrap_or(&none);
    let hints = HINTS.iter().filter(|hint| definition.hints & hint.1 != 0).map(|hint| word(hint.0));
    let cursors = vec![
        ("global_idle", Count(activity.all_cursors as u64)),
        ("global_total", Count(activity.all_cursors as u64)),
        ("index_capacity", Count(activity.cursor_limit as u64)),
        ("index_total", Count(activity.cursors as u64)),
    ];
    let mut entries = vec![
        ("index_name", Text(&definition.name)),
        ("index_options", List(hints.collect())),
        ("index_definition", rule(definition)),
        ("attributes", List(definition.fields.iter().map(|field| attribute(field, reply.is_resp3())).collect())),
        ("num_docs", Count(count(Counter::Documents))),
        ("max_doc_id", Count(count(Counter::Arrivals))),
        ("num_terms", Count(count(Counter::Terms))),
        ("num_records", Count(count(Counter::Records))),
        ("inverted_sz_mb", Real(megabytes(Counter::InvertedBytes))),
        ("vector_index_sz_mb", Real(megabytes(Counter::VectorBytes))),
        ("total_inverted_index_blocks", Count(count(Counter::Lists))),
        ("offset_vectors_sz_mb", Real(megabytes(Counter::PositionBytes))),
        ("doc_table_size_mb", Real(megabytes(Counter::TableBytes))),
        ("sortable_values_size_mb", Real(megabytes(Counter::ColumnBytes))),
        ("key_table_size_mb", Real(megabytes(Counter::KeyBytes))),
        // The dictionaries are part of `inverted_sz_mb`.
        ("tag_overhead_sz_mb", Real(0.0)),
        ("text_overhead_sz_mb", Real(0.0)),
        ("total_index_memory_sz_mb", Real(megabytes(Counter::TotalBytes))),
        ("geoshapes_sz_mb", Real(0.0)),
        ("records_per_doc_avg", ratio(Counter::Records, Counter::Documents)),
        ("bytes_per_record_avg", ratio(Counter::InvertedBytes, Counter::Records)),
        ("offsets_per_term_avg", ratio(Counter::Positions, Counter::Records)),
        (
            "offset_bits_per_record_avg",
            Real(8.0 * count(Counter::PositionBytes) as f64 / count(Counter::Positions).max(1) as f64),
        ),
        ("hash_indexing_failures", Count(failures(0).count)),
        ("total_indexing_time", Real(activity.indexing_ms)),
        ("indexing", Count(activity.progress.is_some().into())),
        ("percent_indexed", Real(activity.progress.unwrap_or(1.0))),
        ("number_of_uses", Count(activity.uses)),
        ("cleaning", Count(0)),
        ("cursor_stats", Map(cursors)),
    ];
    entries.extend(definition.stop_words.as_ref().map(|words| ("stopwords_list", texts(words))));
    let by_field = definition.fields.iter().zip(1..).map(|(field, at)| {
        Map(vec![("identifier", Text(&field.path)), ("attribute", Text(&field.name)), errors(failures(at))])
    });
    entries.extend([errors(failures(0)), ("field statistics", List(by_field.collect()))]);
    entries.push(("vector_backlog", Count(count(Counter::Backlog))));
    Map(entries).write(reply);
}

fn rule(it: &Definition) -> Info<'_> {
    let entries = [
        ("key_type", Some(word(if it.is_json { "JSON" } else { "HASH" }))),
        ("prefixes", Some(texts(&it.prefixes))),
        ("filter", it.filter.as_ref().map(|filter| Text(&filter.text))),
        ("default_language", (it.language != Language::default()).then(|| word(it.language.name()))),
        ("language_field", it.language_field.as_deref().map(Text)),
        ("default_score", Some(Real(it.score))),
        ("score_field", it.score_field.as_deref().map(Text)),
        ("payload_field", it.payload_field.as_deref().map(Text)),
    ];
    Map(entries.into_iter().filter_map(|(name, value)| Some((name, value?))).collect())
}

fn attribute(field: &Field, is_resp3: bool) -> Info<'_> {
    let mut entries = vec![("identifier", Text(&field.path)), ("attribute", Text(&field.name))];
    entries.push(("type", word(field.kind.name())));
    let mut flags = Vec::new();
    match &field.kind {
        Kind::Text { weight } => entries.push(("WEIGHT", Real(*weight))),
        Kind::Tag { separator, is_case_sensitive } => {
            entries.push(("SEPARATOR", Text(separator.as_slice())));
            flags.extend(is_case_sensitive.then(|| word("CASESENSITIVE")));
        }
        Kind::Vector { space, hnsw } => {
            entries.extend([
                ("algorithm", word(if hnsw.is_some() { "HNSW" } else { "FLAT" })),
                ("data_type", word(ELEMENTS[position(ELEMENTS, space.element)].0)),
                ("dim", Count(space.dimensions as u64)),
                ("distance_metric", word(METRICS[position(METRICS, space.metric)].0)),
            ]);
            if let Some(hnsw) = hnsw {
                entries.extend([("M", Count(hnsw.m as u64)), ("ef_construction", Count(hnsw.ef_construction as u64))]);
            }
        }
        Kind::Numeric | Kind::Geo => {}
    }
    flags.extend(FLAGS.iter().filter(|flag| field.has(flag.1)).map(|flag| word(flag.0)));
    if is_resp3 {
        entries.push(("flags", List(flags)));
        return Map(entries);
    }
    List(entries.into_iter().flat_map(|(name, value)| [word(name), value]).chain(flags).collect())
}

fn errors(failures: &Failures) -> (&'static str, Info<'_>) {
    let [reason, key] = [&failures.last_reason, &failures.last_key].map(|datum| match datum {
        Datum::Text(text) => Text(text),
        _ => word("N/A"),
    });
    let count = ("indexing failures", Count(failures.count));
    ("Index Errors", Map(vec![count, ("last indexing error", reason), ("last indexing error key", key)]))
}

fn word(text: &str) -> Info<'_> {
    Text(text.as_bytes())
}

fn texts(items: &[Vec<u8>]) -> Info<'_> {
    List(items.iter().map(|item| Text(item)).collect())
}

impl Info<'_> {
    fn write(&self, reply: &mut Reply) {
        match self {
            Text(text) if text.iter().all(|byte| matches!(byte, b' '..=b'~')) => reply.status_bytes(text),
            Text(text) => reply.bulk(text),
            Count(count) => reply.integer((*count).try_into().unwrap_or(i64::MAX)),
            Real(number) => reply.double(*number),
            List(items) => {
                reply.array(items.len());
                items.iter().for_each(|item| item.write(reply));
            }
            Map(entries) => {
                reply.map(entries.len());
                for (name, value) in entries {
                    reply.status(name);
                    value.write(reply);
                }
            }
        }
    }
}
