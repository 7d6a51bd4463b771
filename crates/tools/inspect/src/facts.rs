//! What servers tell of their work, taken apart: how often commands ran and how long that took, the slow log, the clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use command::Flags;
use discovery::Fields;
use resp::Value;

use crate::text::{shortened, shown_bytes};

/// Bytes of a slow command that are kept.
const LINE: usize = 300;

/// Letters of one of its words in a terminal.
const WORD: usize = 48;

/// Counters of one command since the server's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    pub calls: u64,
    pub micros: u64,
    /// Those that were refused, or ended with an error.
    pub failed: u64,
}

/// The commands of INFO by their names: `config|get`.
pub fn commands(info: &Fields) -> BTreeMap<String, Calls> {
    let calls = |stats: &Fields| {
        let (calls, micros) = (stats.int("calls")?, stats.int("usec")?);
        let failed = stats.number("failed_calls").saturating_add(stats.number("rejected_calls"));
        Some(Calls { calls: u64::try_from(calls).ok()?, micros: u64::try_from(micros).ok()?, failed })
    };
    info.family("cmdstat_").filter_map(|(name, stats)| Some((name.to_owned(), calls(&stats)?))).collect()
}

/// Whether the calls that a server counts for this command come from replication rather than from clients. A replica counts the
/// replication stream like any other command, so only its reads are client traffic.
pub fn is_replication(name: &str, on_replica: bool) -> bool {
    static READS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| {
        command::table::rows().filter(|row| row.has(Flags::READONLY)).map(|row| row.fullname).collect()
    });
    matches!(name, "replconf" | "psync" | "sync") || on_replica && !READS.contains(name)
}

/// Powers of two that a latency may reach in microseconds: the last is above a minute.
pub const BUCKETS: usize = 27;

/// How many calls took at most 1, 2, 4, … microseconds, each counted once.
pub type Histogram = [u64; BUCKETS];

/// The answer of `LATENCY HISTOGRAM`.
pub fn histograms(reply: &Value) -> BTreeMap<String, Histogram> {
    let mut found = BTreeMap::new();
    for (name, details) in reply.pairs() {
        let (Some(name), Some(buckets)) = (name.as_str(), details.field("histogram_usec")) else { continue };
        let (mut histogram, mut before) = ([0; BUCKETS], 0);
        for (limit, sum) in buckets.pairs() {
            let (Some(limit), Some(sum)) = (limit.as_int(), sum.as_int()) else { continue };
            // Peers name a bucket by its last member, a little above the power of two.
            let place = (limit.max(1) as u64).ilog2() as usize;
            let count = &mut histogram[place.min(BUCKETS - 1)];
            *count = u64::saturating_add(*count, u64::try_from(sum.saturating_sub(before)).unwrap_or(0));
            before = sum;
        }
        found.insert(name.to_owned(), histogram);
    }
    found
}

/// The microseconds within which `share` of the calls ended.
pub fn percentile(histogram: &Histogram, share: f64) -> Option<u64> {
    let all = histogram.iter().fold(0, |sum: u64, count| sum.saturating_add(*count));
    let wanted = (all as f64 * share).ceil() as u64;
    let mut sum = 0;
    let place = histogram.iter().position(|count| {
        sum = u64::saturating_add(sum, *count);
        sum >= wanted.max(1)
    })?;
    Some(1 << place)
}

/// An entry of the slow log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slow {
    pub id: i64,
    /// When it ran, in seconds of Unix time.
    pub at: i64,
    pub micros: i64,
    /// The command and its first arguments, as bytes of whoever sent it.
    pub words: Vec<Vec<u8>>,
    pub client: Vec<u8>,
    /// The client's name for itself.
    pub name: Vec<u8>,
}

impl Slow {
    /// Its first words as a terminal may show them, long ones shortened.
    pub fn shown(&self, most: usize) -> String {
        let words = self.words.iter().take(most).map(|word| shortened(&shown_bytes(word), WORD));
        words.collect::<Vec<_>>().join(" ")
    }
}

/// The answer of `SLOWLOG GET`.
pub fn slow_log(reply: &Value) -> Vec<Slow> {
    let entry = |entry: &Value| {
        let fields = entry.as_array()?;
        let number = |at: usize| fields.get(at).and_then(Value::as_int);
        let text = |at: usize| fields.get(at).and_then(Value::as_bytes).unwrap_or_default().to_vec();
        let mut room = LINE;
        let words = fields.get(3)?.as_array()?.iter().map(|word| word.as_bytes().unwrap_or_default());
        let words = words.map_while(|word| {
            let kept = &word[..word.len().min(room)];
            let has_room = room > 0;
            room = room.saturating_sub(word.len() + 1);
            has_room.then(|| kept.to_vec())
        });
        let words = words.collect();
        Some(Slow { id: number(0)?, at: number(1)?, micros: number(2)?, words, client: text(4), name: text(5) })
    };
    reply.as_array().unwrap_or_default().iter().filter_map(entry).collect()
}

/// The lines of `CLIENT LIST`.
pub fn clients(text: &str) -> Vec<Fields> {
    text.lines().filter(|line| !line.is_empty()).map(|line| Fields::of_words(line, ' ')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(text: &[u8]) -> Value {
        Value::Bulk(text.to_vec())
    }

    #[test]
    fn commands_and_clients_are_lines() {
        let info = Fields::of_lines(
            "# Commandstats\r\ncmdstat_config|get:calls=2,usec=28,usec_per_call=14.00,rejected_calls=1,failed_calls=2\r\ncmdstat_x:calls=-1,usec=0\r\n",
        );
        assert_eq!(
            commands(&info),
            BTreeMap::from([("config|get".to_owned(), Calls { calls: 2, micros: 28, failed: 3 })])
        );
        let all = clients("id=3 addr=1.1.1.1:5 name=a=b cmd=get omem=7 tot-mem=9 lib-name=\n");
        assert_eq!((all.len(), all[0].text("addr"), all[0].number("tot-mem")), (1, "1.1.1.1:5", 9));
        assert_eq!((all[0].text("name"), all[0].get("lib-name")), ("a=b", Some("")));
    }

    #[test]
    fn a_histogram_counts_each_call_once() {
        let numbers = [1, 2, 4, 5, 33, 9].map(Value::Integer).to_vec();
        let body =
            Value::Array(vec![bulk(b"calls"), Value::Integer(9), bulk(b"histogram_usec"), Value::Array(numbers)]);
        let found = histograms(&Value::Array(vec![bulk(b"get"), body]));
        let histogram = &found["get"];
        assert_eq!((histogram[0], histogram[2], histogram[5]), (2, 3, 4));
        assert_eq!([0.2, 0.5, 0.99].map(|share| percentile(histogram, share)), [Some(1), Some(4), Some(32)]);
        assert_eq!(percentile(&[0; BUCKETS], 0.5), None);
        assert_eq!(histograms(&Value::Error(b"ERR".to_vec())), BTreeMap::new());
    }

    #[test]
    fn a_slow_command_is_kept_as_far_as_anybody_reads_it() {
        let words = Value::Array(vec![bulk(b"HGETALL"), bulk(b"a\x1b[0m"), bulk(&[b'x'; 400]), bulk(b"more")]);
        let entry = Value::Array(vec![Value::Integer(7), Value::Integer(99), Value::Integer(5000), words, bulk(b"c")]);
        let read = slow_log(&Value::Array(vec![entry, Value::Null]));
        assert_eq!((read.len(), read[0].id, read[0].micros, read[0].client.as_slice()), (1, 7, 5000, &b"c"[..]));
        assert_eq!((read[0].words.len(), read[0].words[2].len()), (3, LINE - 8 - 6));
        assert_eq!(read[0].shown(2), r"HGETALL a\x1b[0m");
        assert!(read[0].shown(9).ends_with("xx…"));
    }
}
