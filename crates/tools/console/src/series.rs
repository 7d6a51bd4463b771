//! A time series: a page of its samples, newest first, and with the first page its settings and the points of a chart.

use client::Value;
use discovery::Fields;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{CELL, PAGE};

/// What `TYPE` answers.
pub const TYPE: &str = "TSDB-TYPE";

/// A series with more samples is drawn as the averages of about so many buckets.
const POINTS: u64 = 500;

/// Runs a command on the key, with these arguments after it.
type Ask<'a> = &'a mut dyn FnMut(&str, &[&str]) -> Result<Value, Error>;

/// `after` is the timestamp at which the page begins, or empty.
pub fn read(ask: Ask<'_>, after: &str) -> Result<Json, Error> {
    let info = ask("TS.INFO", &[])?;
    let page =
        ask("TS.REVRANGE", &["-", if after.is_empty() { "+" } else { after }, "COUNT", &(PAGE + 1).to_string()])?;
    // Timestamps are texts here: they may be too large for the numbers of a browser.
    let mut samples = samples(&page).map(|(time, value)| (time.to_string(), value));
    let row = |(time, value): (String, &str)| Json::from_iter([Json::from(time), json::bytes(value.as_bytes(), CELL)]);
    let rows = Json::from_iter(samples.by_ref().take(PAGE).map(row));
    let next = samples.next().map(|(time, _)| time);
    let series = if after.is_empty() { overview(ask, &info)? } else { Json::Null };
    let (count, columns) = (Fields::of_reply(&info).number("totalSamples"), Json::from_iter(["timestamp", "value"]));
    Ok(json!({ "count": count, "columns": columns, "rows": rows, "after": next, "series": series }))
}

fn overview(ask: Ask<'_>, info: &Value) -> Result<Json, Error> {
    let fields = Fields::of_reply(info);
    let (first, last) = (fields.number("firstTimestamp"), fields.number("lastTimestamp"));
    let bucket_ms = (fields.number("totalSamples") > POINTS).then(|| last.saturating_sub(first) / POINTS + 1);
    let [from, to, count, duration] = [first, last, POINTS, bucket_ms.unwrap_or(0)].map(|number| number.to_string());
    let words = [&from, &to, "COUNT", &count, "ALIGN", "start", "AGGREGATION", "avg", &duration];
    let reply = ask("TS.RANGE", if bucket_ms.is_some() { &words } else { &words[..4] })?;
    // Values stay texts, because responses round their numbers.
    let (times, values): (Vec<Json>, Vec<Json>) =
        samples(&reply).map(|(time, value)| (time.into(), value.into())).unzip();

    let field = |name: &str| {
        let mut pairs = info.as_array().unwrap_or_default().as_chunks::<2>().0.iter();
        pairs.find(|pair| pair[0].as_str() == Some(name)).map(|pair| &pair[1])
    };
    let cell = |value: &Value| value.as_bytes().map_or_else(|| value.as_int().into(), |bytes| json::bytes(bytes, CELL));
    let table = |name: &str| {
        let rows = field(name).and_then(Value::as_array).unwrap_or_default().iter().take(PAGE);
        Json::from_iter(rows.map(|row| Json::from_iter(row.as_array().unwrap_or_default().iter().map(cell))))
    };
    Ok(json!({
        "times": times,
        "values": values,
        "bucket": bucket_ms,
        "retention": fields.number("retentionTime"),
        "source": field("sourceKey").map(cell),
        "labels": table("labels"),
        "rules": table("rules"),
    }))
}

fn samples(reply: &Value) -> impl Iterator<Item = (i64, &str)> {
    reply.as_array().unwrap_or_default().iter().filter_map(|sample| {
        let [time, value] = sample.as_array()? else { return None };
        time.as_int().zip(value.as_str())
    })
}
