//! Places: a sorted set whose scores are cells of a grid over the earth.
//!
//! ```text
//!   longitude, latitude ─► cell of 52 bits ─► score        (cell.rs)
//!   circle, box, polygon ─► at most nine coarser cells ─► ranges of scores ─► what lies inside    (shape.rs)
//! ```
//!
//! So everything that sorted sets can do is possible with places, and their files are those of sorted sets.

use command::binding::{Binding, keys};
use resp::error::{self, Error};
use structures::number;

use self::cell::{Cell, LATITUDES, LONGITUDES, Place};
use crate::options::is;

mod cell;
mod geoadd;
mod geopos;
mod geosearch;
mod shape;

pub(crate) const TABLE: &[Binding] = &[
    keys("geoadd", geoadd::geoadd),
    keys("geodist", geopos::geodist),
    keys("geohash", geopos::geohash),
    keys("geopos", geopos::geopos),
    keys("georadius", geosearch::georadius),
    keys("georadius_ro", geosearch::georadius_ro),
    keys("georadiusbymember", geosearch::georadiusbymember),
    keys("georadiusbymember_ro", geosearch::georadiusbymember_ro),
    keys("geosearch", geosearch::geosearch),
    keys("geosearchstore", geosearch::geosearchstore),
];

/// The place that two arguments name.
fn place(longitude: &[u8], latitude: &[u8]) -> Result<Place, Error> {
    let float = |arg| number::parse_f64(arg).ok_or(error::common::NOT_FLOAT);
    let place = Place { longitude: float(longitude)?, latitude: float(latitude)? };
    let is_on_grid = LONGITUDES.holds(place.longitude) && LATITUDES.holds(place.latitude);
    if is_on_grid { Ok(place) } else { Err(error::geo::invalid_pair(place.longitude, place.latitude)) }
}

/// How many metres a unit has.
fn unit(word: &[u8]) -> Result<f64, Error> {
    let units = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
    units.into_iter().find(|(name, _)| is(word, name)).map(|(_, metres)| metres).ok_or(error::geo::UNIT)
}

/// The place of a member with this score.
fn place_of(score: f64) -> Place {
    Cell::of_score(score).center()
}

/// A distance as it is answered: with four decimals.
fn distance_text(distance: f64) -> String {
    let parts = (distance * 10_000.0).round_ties_even() as i64;
    format!("{}.{:04}", parts / 10_000, parts % 10_000)
}

/// A coordinate as it is answered: 17 decimals, without zeros at the end.
fn degrees(value: f64) -> String {
    let text = format!("{value:.17}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    if text == "-0" { "0".to_owned() } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distances_and_degrees_are_written_as_people_read_them() {
        assert_eq!(distance_text(0.0), "0.0000");
        assert_eq!(distance_text(0.775), "0.7750");
        assert_eq!(distance_text(166_274.151_56), "166274.1516");
        assert_eq!(degrees(13.361_389_338_970_184), "13.36138933897018433");
        assert_eq!((degrees(-10.5), degrees(0.0), degrees(-0.0)), ("-10.5".into(), "0".into(), "0".into()));
    }
}
