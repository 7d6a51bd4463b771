//! The functions of expressions. An argument of the wrong type gives null, or NaN in a mathematical function. Times are UTC.

use std::fmt::Write;
use std::ops::RangeInclusive;

use chrono::format::{Parsed, StrftimeItems};
use chrono::{DateTime, Datelike, NaiveDate, Utc};
use resp::Error;

use crate::engine::context::{Failure, Meter};
use crate::engine::datum::Datum;
use crate::engine::error;
use crate::engine::geo::Point;

const DAY_S: i64 = 86_400;
const MAX_TIME_FORMAT_BYTES: usize = 1024;

enum Body {
    Math(fn(f64) -> f64),
    Time(fn(DateTime<Utc>) -> i64),
    Plain(fn(&[Datum]) -> Option<Datum>),
    /// Its result or its work can be much larger than any argument, so it asks the meter as it goes.
    Metered(fn(&[Datum], &Meter<'_>) -> Result<Datum, Failure>),
}

use Body::{Math, Metered, Plain, Time};

/// With the number of arguments.
const FUNCTIONS: &[(&str, RangeInclusive<usize>, Body)] = &[
    ("abs", 1..=1, Math(f64::abs)),
    ("ceil", 1..=1, Math(f64::ceil)),
    ("exp", 1..=1, Math(f64::exp)),
    ("floor", 1..=1, Math(f64::floor)),
    ("log", 1..=1, Math(f64::ln)),
    ("log2", 1..=1, Math(f64::log2)),
    ("sqrt", 1..=1, Math(f64::sqrt)),
    ("minute", 1..=1, Time(|time| round_down(time, 60))),
    ("hour", 1..=1, Time(|time| round_down(time, 3600))),
    ("day", 1..=1, Time(|time| round_down(time, DAY_S))),
    ("month", 1..=1, Time(|time| round_down(time, DAY_S) - i64::from(time.day0()) * DAY_S)),
    ("year", 1..=1, Time(|time| time.year().into())),
    ("dayofweek", 1..=1, Time(|time| time.weekday().num_days_from_sunday().into())),
    ("dayofmonth", 1..=1, Time(|time| time.day().into())),
    ("dayofyear", 1..=1, Time(|time| time.ordinal0().into())),
    ("monthofyear", 1..=1, Time(|time| time.month0().into())),
    ("timefmt", 1..=2, Plain(format_time)),
    ("parsetime", 2..=2, Plain(parse_time)),
    ("exists", 1..=1, Plain(|args| Some((!args[0].is_null()).into()))),
    ("to_number", 1..=1, Plain(|args| args[0].to_number().map(Datum::Number))),
    ("to_str", 1..=1, Plain(|args| Some(Datum::text(&args[0].to_text()?)))),
    ("upper", 1..=1, Plain(|args| Some(Datum::text(utf8(&args[0])?.to_uppercase().as_bytes())))),
    ("lower", 1..=1, Plain(|args| Some(Datum::text(utf8(&args[0])?.to_lowercase().as_bytes())))),
    ("strlen", 1..=1, Plain(|args| Some(Datum::Number(args[0].to_text()?.len() as f64)))),
    ("startswith", 2..=2, Plain(|args| Some(args[0].to_text()?.starts_with(&args[1].to_text()?).into()))),
    ("contains", 2..=2, Metered(count_occurrences)),
    ("substr", 3..=3, Plain(substring)),
    ("format", 1..=usize::MAX, Metered(format)),
    ("split", 1..=3, Metered(split)),
    ("geodistance", 2..=4, Plain(geo_distance)),
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Function(usize);

impl Function {
    pub fn find(name: &[u8], arguments: usize) -> Result<Function, Error> {
        let at = FUNCTIONS.iter().position(|it| it.0.as_bytes() == name).ok_or_else(|| error::function(name))?;
        if FUNCTIONS[at].1.contains(&arguments) { Ok(Function(at)) } else { Err(error::function_arguments(name)) }
    }

    pub fn call(self, args: &[Datum], meter: &Meter<'_>) -> Result<Datum, Failure> {
        let result = match FUNCTIONS[self.0].2 {
            Math(compute) => Datum::Number(args[0].to_number().map_or(f64::NAN, compute)),
            Time(compute) => time(&args[0]).map_or(Datum::Null, |time| Datum::Number(compute(time) as f64)),
            Plain(compute) => compute(args).unwrap_or_default(),
            Metered(compute) => return compute(args, meter),
        };
        meter.allocate(result.heap_bytes())?;
        Ok(result)
    }
}

fn utf8(value: &Datum) -> Option<&str> {
    let Datum::Text(text) = value else { return None };
    str::from_utf8(text).ok()
}

fn time(seconds: &Datum) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(seconds.to_number().filter(|seconds| seconds.is_finite())?.floor() as i64, 0)
}

fn round_down(time: DateTime<Utc>, seconds: i64) -> i64 {
    time.timestamp().div_euclid(seconds) * seconds
}

fn format_time(args: &[Datum]) -> Option<Datum> {
    let format = args.get(1).map_or(Some("%FT%TZ"), utf8).filter(|format| format.len() <= MAX_TIME_FORMAT_BYTES)?;
    let mut text = String::new();
    write!(text, "{}", time(&args[0])?.format(format)).ok()?;
    Some(Datum::text(text.as_bytes()))
}

/// As in `strptime`, the format may leave out the smaller units.
fn parse_time(args: &[Datum]) -> Option<Datum> {
    let mut parsed = Parsed::new();
    chrono::format::parse(&mut parsed, utf8(&args[0])?, StrftimeItems::new(utf8(&args[1])?)).ok()?;
    let from_parts = || {
        let first_day =
            || NaiveDate::from_ymd_opt(parsed.year()?, parsed.month().unwrap_or(1), parsed.day().unwrap_or(1));
        let date = parsed.to_naive_date().ok().or_else(first_day)?;
        let hour = parsed.hour_div_12().unwrap_or(0) * 12 + parsed.hour_mod_12().unwrap_or(0);
        let time = date.and_hms_opt(hour, parsed.minute().unwrap_or(0), parsed.second().unwrap_or(0))?;
        Some(time.and_utc().timestamp() - i64::from(parsed.offset().unwrap_or(0)))
    };
    Some(Datum::Number(parsed.timestamp().or_else(from_parts)? as f64))
}

/// Occurrences may overlap.
fn count_occurrences(args: &[Datum], meter: &Meter<'_>) -> Result<Datum, Failure> {
    let (Some(text), Some(part)) = (args[0].to_text(), args[1].to_text()) else { return Ok(Datum::Null) };
    let (finder, mut from, mut count) = (memchr::memmem::Finder::new(&*part), 0, 0.0);
    while let Some(at) = text.get(from..).and_then(|rest| finder.find(rest)) {
        meter.budget.spend(1 + part.len() / 16)?;
        (from, count) = (from + at + 1, count + 1.0);
    }
    Ok(Datum::Number(count))
}

/// A negative offset counts from the end, and a count of -1 means the rest.
fn substring(args: &[Datum]) -> Option<Datum> {
    let (text, offset, count) = (args[0].to_text()?, args[1].to_number()?, args[2].to_number()?);
    let start = if offset < 0.0 { text.len() as f64 + offset } else { offset } as usize;
    let rest = text.get(start..).unwrap_or_default();
    let len = if count < 0.0 { rest.len() as f64 + count + 1.0 } else { count } as usize;
    Some(Datum::text(rest.get(..len).unwrap_or(rest)))
}

fn format(args: &[Datum], meter: &Meter<'_>) -> Result<Datum, Failure> {
    let template = args[0].to_text().ok_or(error::BAD_FORMAT)?;
    meter.allocate(template.len())?;
    let (mut bytes, mut values, mut text) = (template.iter(), args[1..].iter(), Vec::new());
    while let Some(&byte) = bytes.next() {
        match (byte == b'%').then(|| bytes.next()) {
            None | Some(Some(b'%')) => text.push(byte),
            Some(Some(b's')) => {
                let value = values.next().ok_or(error::BAD_FORMAT)?.to_text().unwrap_or(b"(null)".into());
                meter.allocate(value.len())?;
                text.extend_from_slice(&value);
            }
            Some(_) => return Err(error::BAD_FORMAT.into()),
        }
    }
    Ok(Datum::text(&text))
}

/// `split(text, separators = ",", strip = " ")`
fn split(args: &[Datum], meter: &Meter<'_>) -> Result<Datum, Failure> {
    let Some(text) = args[0].to_text() else { return Ok(Datum::Null) };
    let [separates, is_stripped] = [(1, b","), (2, b" ")].map(|(at, default)| {
        let mut set = [false; 256];
        for byte in args.get(at).and_then(Datum::to_text).unwrap_or(default.into()).iter() {
            set[usize::from(*byte)] = true;
        }
        set
    });
    let is_kept = |byte: &u8| !is_stripped[usize::from(*byte)];
    let mut parts = Vec::new();
    for part in text.split(|byte| separates[usize::from(*byte)]) {
        if let Some((first, last)) = part.iter().position(is_kept).zip(part.iter().rposition(is_kept)) {
            meter.allocate(2 * size_of::<Datum>() + part.len())?;
            parts.push(Datum::text(&part[first..=last]));
        }
    }
    Ok(Datum::List(parts.into()))
}

/// Each point is a text or two numbers. The result is in metres, rounded to centimetres.
fn geo_distance(args: &[Datum]) -> Option<Datum> {
    let mut args = args.iter();
    let mut point = || {
        let first = args.next()?;
        match first.to_number() {
            Some(longitude) => Point::new(longitude, args.next()?.to_number()?),
            None => Point::parse(&first.to_text()?),
        }
    };
    Some(Datum::Number((point()?.distance_m(point()?) * 100.0).round() / 100.0))
}
