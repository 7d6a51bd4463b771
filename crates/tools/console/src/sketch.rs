//! The content of suggestion keys, and of those probabilistic types that can show any without being asked for an item.

use client::Value;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{CELL, PAGE};

/// `TOPK.LIST` has no pages, so a larger sketch shows only its parameters.
const LARGEST_LISTED: u64 = 16 << 20;

/// Labels, and their quantiles.
const PERCENTILES: [(&str, &str); 9] = [
    ("minimum", "0"),
    ("p1", "0.01"),
    ("p25", "0.25"),
    ("median", "0.5"),
    ("p75", "0.75"),
    ("p90", "0.9"),
    ("p99", "0.99"),
    ("p99.9", "0.999"),
    ("maximum", "1"),
];

/// Runs a command on the key, with these arguments after it.
type Ask<'a> = &'a mut dyn FnMut(&str, &[&str]) -> Result<Value, Error>;

/// The items of a top-k sketch, the percentiles of a t-digest or the best suggestions; `None` for other types. `from` is the first
/// item of the page.
pub fn read(ask: Ask<'_>, kind: &str, memory: u64, from: u64) -> Result<Option<Json>, Error> {
    let cell = |value: &Value| json::bytes(value.as_bytes().unwrap_or_default(), CELL);
    let (count, columns, rows, after) = match kind {
        "TopK-TYPE" if memory <= LARGEST_LISTED => {
            let reply = ask("TOPK.LIST", &["WITHCOUNT"])?;
            let pairs = reply.as_array().unwrap_or_default().as_chunks::<2>().0.iter();
            let (count, end) = (pairs.len() as u64, from.saturating_add(PAGE as u64));
            let rows = pairs.skip(from as usize).take(PAGE).map(|pair| vec![cell(&pair[0]), pair[1].as_int().into()]);
            (Some(count as i64), ["item", "count"], Json::from_iter(rows), (end < count).then(|| end.to_string()))
        }
        "TDIS-TYPE" => {
            // The rank of infinity is the number of observations, or negative if there are none.
            let count = ask("TDIGEST.RANK", &["inf"])?.as_array().and_then(|ranks| ranks.first()?.as_int());
            let reply = ask("TDIGEST.QUANTILE", &PERCENTILES.map(|(_, quantile)| quantile))?;
            let values = reply.as_array().filter(|_| count > Some(0)).unwrap_or_default();
            let rows = PERCENTILES.iter().zip(values).map(|((label, _), value)| vec![Json::from(*label), cell(value)]);
            (count.map(|count| count.max(0)), ["percentile", "estimate"], Json::from_iter(rows), None)
        }
        "trietype0" => {
            let reply = ask("FT.SUGGET", &["", "WITHSCORES", "MAX", &PAGE.to_string()])?;
            let pairs = reply.as_array().unwrap_or_default().as_chunks::<2>().0.iter();
            let rows = Json::from_iter(pairs.map(|pair| vec![cell(&pair[0]), cell(&pair[1])]));
            (ask("FT.SUGLEN", &[])?.as_int(), ["best suggestions", "score"], rows, None)
        }
        _ => return Ok(None),
    };
    Ok(Some(json!({ "count": count, "columns": Json::from_iter(columns), "rows": rows, "after": after })))
}
