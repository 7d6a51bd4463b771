//! The compaction rules of time series, which `DUMP` leaves out.

use client::Value;
use cluster_admin::Slot;
use inspect::text::{several, shown_bytes};

use super::side::{Page, Scan, Side};
use crate::error::Result;
use crate::finding::Finding;

pub const TYPE: &str = "TSDB-TYPE";

/// A series that is the source of rules, with its `TS.INFO`.
pub struct Compacted {
    pub key: Vec<u8>,
    info: Value,
}

impl Compacted {
    /// Each has the destination, the bucket's duration, the aggregator and the alignment.
    fn rules(&self) -> impl Iterator<Item = &[Value]> {
        self.info.field("rules").and_then(Value::as_array).unwrap_or_default().iter().filter_map(Value::as_array)
    }
}

/// Those of these series that have rules.
pub fn compacted(side: &mut Side, page: &Page) -> Result<Vec<Compacted>> {
    let link = side.select(page.node, page.db)?;
    let commands = Vec::from_iter(page.keys.iter().map(|key| vec![b"TS.INFO".as_slice(), key]));
    let mut all = Vec::new();
    for (key, info) in page.keys.iter().zip(link.pipeline(&commands)?) {
        // A key that is gone by now has one of these errors.
        let is_gone =
            |error: &&[u8]| error.starts_with(b"WRONGTYPE") || String::from_utf8_lossy(error).contains("TSDB:");
        if let Some(refusal) = info.as_error().filter(|error| !is_gone(error)) {
            return Err(link.refused(&["TS.INFO"], refusal));
        }
        all.extend(Some(Compacted { key: key.clone(), info }).filter(|it| it.rules().next().is_some()));
    }
    Ok(all)
}

/// Creates the rules of these series in the target. A later `RESTORE` of either key would end them.
pub fn create_rules(target: &mut Side, db: u32, series: &[Compacted]) -> Result<()> {
    let number = |value: &Value| value.as_int().unwrap_or(0).to_string().into_bytes();
    let mut commands = vec![Vec::new(); target.topology.primaries.len()];
    for it in series {
        let own = &mut commands[target.topology.owner(&it.key)];
        for rule in it.rules() {
            let [destination, duration, aggregator, alignment @ ..] = rule else { continue };
            let [destination, aggregator] =
                [destination, aggregator].map(|it| it.as_bytes().unwrap_or_default().to_vec());
            let words = ["TS.CREATERULE".into(), it.key.clone(), destination, "AGGREGATION".into(), aggregator];
            own.push(Vec::from_iter(words.into_iter().chain([duration].into_iter().chain(alignment).map(number))));
        }
        // Adding nothing to the last sample makes the rules aggregate the samples of their open buckets.
        if let Some(last) =
            it.info.field("lastTimestamp").filter(|_| it.info.field("totalSamples") != Some(&Value::Integer(0)))
        {
            own.push(vec![
                "TS.ADD".into(),
                it.key.clone(),
                number(last),
                "-0".into(),
                "ON_DUPLICATE".into(),
                "SUM".into(),
            ]);
        }
    }
    for (node, commands) in commands.iter().enumerate() {
        let link = target.select(node, db)?;
        for (words, reply) in commands.iter().zip(link.pipeline(commands)?) {
            // Nothing can be added to a NaN.
            if let Some(error) = reply.as_error().filter(|error| words[0] != b"TS.ADD" || !error.starts_with(b"ERR")) {
                return Err(link.refused(words, &[error, b", for ", &words[1]].concat()));
            }
        }
    }
    Ok(())
}

/// Finds the rules that a cluster would refuse. It scans all keys, because a sample would miss a single rule.
pub fn between_slots(side: &mut Side) -> Result<Option<Finding>> {
    let probe = side.route(0, b"key")?.try_ask(&["TS.INFO", "key"])?;
    if probe.as_error().is_some_and(resp::error::common::is_unknown_command) {
        return Ok(None);
    }
    let (mut scan, mut count, mut example) = (Scan::new(side, Some(TYPE))?, 0, None);
    while let Some(page) = scan.next(side)? {
        for series in compacted(side, page)? {
            let destinations = series.rules().filter_map(|rule| rule.first()?.as_bytes());
            for destination in destinations.filter(|it| Slot::of(it) != Slot::of(&series.key)) {
                count += 1;
                example.get_or_insert_with(|| format!("{} to {}", shown_bytes(&series.key), shown_bytes(destination)));
            }
        }
    }
    Ok(example.map(|example| {
        Finding::blocker(
            format!("{} between slots, such as from {example}", several(count, "compaction rule")),
            "in a cluster, a rule works only within one slot",
            "RENAME both keys of each rule so that they share a hash tag, or use TS.DELETERULE",
        )
    }))
}
