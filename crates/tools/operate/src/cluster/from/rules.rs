//! Finds the compaction rules that a cluster would drop: those between time series in different slots.

use client::Value;
use cluster_admin::Slot;
use inspect::text::{several, shown_bytes};

use crate::error::Result;
use crate::finding::Finding;
use crate::link::Link;

/// It scans all keys, because a sample would miss a single rule.
pub fn between_slots(link: &mut Link) -> Result<Option<Finding>> {
    let (info, mut count, mut example) = (link.info()?, 0, None);
    for (db, _) in info.numbered("db") {
        link.ask(&["SELECT", db])?;
        let mut cursor = b"0".to_vec();
        loop {
            let reply = link.ask(&[b"SCAN".as_slice(), &cursor, b"COUNT", b"1000", b"TYPE", b"TSDB-TYPE"])?;
            let [next, keys] = reply.as_array().unwrap_or_default() else { return Err(link.bad_reply("SCAN")) };
            let keys = Vec::from_iter(keys.as_array().unwrap_or_default().iter().filter_map(Value::as_bytes));
            let commands = Vec::from_iter(keys.iter().map(|key| vec![b"TS.INFO".as_slice(), key]));
            for (key, series) in keys.iter().zip(link.pipeline(&commands)?) {
                // A key that is gone by now has another error.
                if let Some(refusal) = series.as_error().filter(|it| !String::from_utf8_lossy(it).contains("TSDB:")) {
                    return Err(link.refused(&["TS.INFO"], refusal));
                }
                let source = series.field("sourceKey").and_then(Value::as_bytes);
                if let Some(source) = source.filter(|source| Slot::of(source) != Slot::of(key)) {
                    count += 1;
                    example.get_or_insert_with(|| format!("{} to {}", shown_bytes(source), shown_bytes(key)));
                }
            }
            cursor = next.as_bytes().unwrap_or(b"0").to_vec();
            if cursor == b"0" {
                break;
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
