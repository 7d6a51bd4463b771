//! Times as people type them, and as they are printed back.

use std::fmt;

use chrono::{DateTime, MappedLocalTime, NaiveDateTime, NaiveTime, SecondsFormat, TimeZone};

/// An archive whose times are this far ahead of a clock is reported.
pub const AHEAD_MS: i64 = 10_000;

/// Shows Unix milliseconds in RFC 3339, in UTC.
pub struct Utc(pub i64);

impl fmt::Display for Utc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match DateTime::from_timestamp_millis(self.0) {
            Some(time) => f.write_str(&time.to_rfc3339_opts(SecondsFormat::Millis, true)),
            None => write!(f, "{} ms", self.0),
        }
    }
}

/// Why a text is not a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BadTime {
    /// It has none of the known forms.
    Syntax,
    /// The local clock showed it twice or never.
    Ambiguous,
    /// It needs a time zone whose rules are not known.
    Zone,
}

impl fmt::Display for BadTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BadTime::Syntax => "use 2026-03-01T14:05:00Z, a local '2026-03-01 14:05:00' or 14:05, or Unix seconds",
            BadTime::Zone => "its time zone is unknown; add an offset such as +01:00",
            BadTime::Ambiguous => "daylight saving time repeats or skips that local time; add an offset such as +01:00",
        })
    }
}

/// The local time zone.
pub struct Local<'a, Zone> {
    /// Its rules.
    pub zone: Zone,
    /// Its TZif file or POSIX rule, in which its abbreviations occur.
    pub definition: &'a [u8],
}

/// RFC 3339, the server's log, and `date` in the C and English locales and with `-R`. `{}` is the time of day.
const FORMS: [&str; 6] =
    ["%Y-%m-%d {}", "%Y-%m-%dT{}", "%d %b %Y {}", "%a %b %d {} %Y", "%a %d %b %Y {}", "%a %d %b {} %Y"];
const CLOCKS: [&str; 3] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p"];

/// Reads a date and time, a local time of the day of `now`, Unix seconds or milliseconds, or a stream ID. Fractions of a millisecond
/// are dropped.
pub fn parse<Zone: TimeZone>(text: &str, now: i64, local: Option<&Local<'_, Zone>>) -> Result<i64, BadTime> {
    let text = text.trim().to_ascii_uppercase().replace(", ", " ").replace(',', ".");
    if let Some(time) = unix_seconds(text.trim_prefix('@')).or_else(|| unix_millis(&text)) {
        return Ok(time);
    }
    let text = text.replace("UTC", "Z").replace("GMT", "Z");
    let mut words: Vec<&str> = text.split_whitespace().collect();
    // The zone follows the time of day, and may precede the year.
    let clock = words.iter().position(|word| word.contains(':')).ok_or(BadTime::Syntax)?;
    let is_zone = |word: &str| !word.starts_with(|c: char| c.is_ascii_digit()) && word != "AM" && word != "PM";
    let zone = (clock + 1..words.len()).find(|at| is_zone(words[*at])).map(|at| words.remove(at));
    let text = words.join(" ");
    let forms = || FORMS.iter().flat_map(|form| CLOCKS.map(|clock| form.replace("{}", clock)));
    let zoned = zone.map_or(text.clone(), |zone| format!("{text} {zone}"));
    if let Some(time) = forms().find_map(|form| DateTime::parse_from_str(&zoned, &format!("{form} %#z")).ok()) {
        return Ok(time.timestamp_millis());
    }
    let dated = forms().find_map(|form| NaiveDateTime::parse_from_str(&text, &form).ok());
    let of_day = CLOCKS.iter().find_map(|clock| NaiveTime::parse_from_str(&text, clock).ok());
    let of_day = dated.map(|time| time.time()).or(of_day).ok_or(BadTime::Syntax)?;
    // Abbreviations are not unique, so only those of the local zone are understood.
    let is_named = |local: &&Local<'_, Zone>| {
        let mut names = local.definition.split(|byte| !byte.is_ascii_uppercase());
        zone.is_none_or(|zone| zone.len() > 2 && names.any(|name| name == zone.as_bytes()))
    };
    let zone = &local.filter(is_named).ok_or(BadTime::Zone)?.zone;
    let today = || Some(zone.timestamp_millis_opt(now).single()?.date_naive().and_time(of_day));
    match zone.from_local_datetime(&dated.or_else(today).ok_or(BadTime::Syntax)?) {
        MappedLocalTime::Single(time) => Ok(time.timestamp_millis()),
        _ => Err(BadTime::Ambiguous),
    }
}

fn unix_millis(text: &str) -> Option<i64> {
    let (millis, sequence) = text.split_once('-').unwrap_or((text, "0"));
    millis.parse().ok().filter(|_| millis.len() == 13 && sequence.parse::<u64>().is_ok())
}

fn unix_seconds(text: &str) -> Option<i64> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number =
        (1..=11).contains(&seconds.len()) && seconds.chars().chain(fraction.chars()).all(|c| c.is_ascii_digit());
    is_number.then(|| format!("{seconds}{fraction:0<3.3}").parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_in_every_form() {
        let (zone, now) = (chrono::FixedOffset::east_opt(3600).expect("an offset"), 1_772_380_000_000);
        let local = Local { zone, definition: b"CET-1" };
        let read = |text| parse(text, now, Some(&local)).map(|time| Utc(time).to_string());
        for text in [
            "2026-03-01T13:05:00Z",
            "2026-03-01t15:05:00+02:00",
            "2026-03-01 13:05 UTC",
            "2026-03-01 08:05:00 -0500",
            "2026-03-01 14:05:00",
            "2026-03-01T14:05",
            "14:05",
            "1772370300",
            "@1772370300",
            "1772370300000",
            "1772370300000-7",
            "01 Mar 2026 14:05:00.000",
            "2026-03-01T13:05:00,000000000+00:00",
            "Sun Mar  1 13:05:00 UTC 2026",
            "Sun Mar  1 02:05:00 PM CET 2026",
            "Sun Mar  1 10:05:00 -03 2026",
            "Sun, 01 Mar 2026 14:05:00 +0100",
        ] {
            assert_eq!(read(text).as_deref(), Ok("2026-03-01T13:05:00.000Z"), "{text}");
        }
        for text in ["1772370300.25", "1772370300.250999", "2026-03-01T13:05:00.2509Z", "14:05:00.25"] {
            assert_eq!(read(text).as_deref(), Ok("2026-03-01T13:05:00.250Z"), "{text}");
        }
        for text in ["", "yesterday", "2026-02-30 10:00", "-5", "1772370300000000", "1.é"] {
            assert_eq!(read(text), Err(BadTime::Syntax), "{text}");
        }
        assert_eq!(read("Sun Mar  1 13:05:00 PST 2026"), Err(BadTime::Zone));
        assert_eq!(parse::<chrono::Utc>("2026-03-01 14:05", now, None), Err(BadTime::Zone));
    }
}
