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
}

impl fmt::Display for BadTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BadTime::Syntax => "use 2026-03-01T14:05:00Z, a local '2026-03-01 14:05:00' or 14:05, or Unix seconds",
            BadTime::Ambiguous => "daylight saving time repeats or skips that local time; add an offset such as +01:00",
        })
    }
}

/// Reads RFC 3339, a local date and time, a local time of the day of `now`, or Unix seconds. Fractions of a millisecond are dropped.
pub fn parse<Zone: TimeZone>(text: &str, now: i64, zone: &Zone) -> Result<i64, BadTime> {
    let text = text.trim().to_ascii_uppercase();
    if let Some(time) = unix_seconds(text.strip_prefix('@').unwrap_or(&text)) {
        return Ok(time);
    }
    let text = text.replace("UTC", "Z").replace('T', " ");
    for clock in ["%H:%M:%S%.f", "%H:%M"] {
        if let Ok(time) = DateTime::parse_from_str(&text, &format!("%Y-%m-%d {clock} %#z")) {
            return Ok(time.timestamp_millis());
        }
        let today = || {
            let day = zone.timestamp_millis_opt(now).single()?.date_naive();
            Some(day.and_time(NaiveTime::parse_from_str(&text, clock).ok()?))
        };
        if let Some(local) = NaiveDateTime::parse_from_str(&text, &format!("%Y-%m-%d {clock}")).ok().or_else(today) {
            let MappedLocalTime::Single(time) = zone.from_local_datetime(&local) else {
                return Err(BadTime::Ambiguous);
            };
            return Ok(time.timestamp_millis());
        }
    }
    Err(BadTime::Syntax)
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
        let read = |text| parse(text, now, &zone).map(|time| Utc(time).to_string());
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
        ] {
            assert_eq!(read(text).as_deref(), Ok("2026-03-01T13:05:00.000Z"), "{text}");
        }
        for text in ["1772370300.25", "1772370300.250999", "2026-03-01T13:05:00.2509Z", "14:05:00.25"] {
            assert_eq!(read(text).as_deref(), Ok("2026-03-01T13:05:00.250Z"), "{text}");
        }
        for text in ["", "yesterday", "2026-02-30 10:00", "-5", "1772370300000", "1.é"] {
            assert_eq!(read(text), Err(BadTime::Syntax), "{text}");
        }
    }
}
