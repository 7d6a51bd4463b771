//! Points and circles on the sphere that Redis' `GEO` commands use.

use resp::Error;

use crate::engine::arguments::{float, lookup};
use crate::engine::error;

const EARTH_RADIUS_M: f64 = 6_372_797.560_856;
const UNITS: &[(&str, f64)] = &[("m", 1.0), ("km", 1000.0), ("mi", 1609.34), ("ft", 0.3048)];

#[derive(Clone, Copy, Debug)]
pub struct Point {
    pub longitude: f64,
    pub latitude: f64,
}

impl Point {
    pub fn new(longitude: f64, latitude: f64) -> Option<Point> {
        (longitude.abs() <= 180.0 && latitude.abs() <= 90.0).then_some(Point { longitude, latitude })
    }

    /// `longitude,latitude`, or with a space between them.
    pub fn parse(text: &[u8]) -> Option<Point> {
        let mut parts = text.split(|byte| b", ".contains(byte)).filter(|part| !part.is_empty());
        Point::new(float(parts.next()?)?, float(parts.next()?)?).filter(|_| parts.next().is_none())
    }

    pub fn distance_m(self, other: Point) -> f64 {
        let haversine = |degrees: f64| (degrees.to_radians() / 2.0).sin().powi(2);
        let scale = self.latitude.to_radians().cos() * other.latitude.to_radians().cos();
        let sum = haversine(self.latitude - other.latitude) + scale * haversine(self.longitude - other.longitude);
        2.0 * EARTH_RADIUS_M * sum.sqrt().min(1.0).asin()
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Circle {
    pub centre: Point,
    pub radius_m: f64,
}

impl Circle {
    pub fn parse([longitude, latitude, radius, unit]: [&[u8]; 4]) -> Result<Circle, Error> {
        let centre =
            float(longitude).zip(float(latitude)).and_then(|(x, y)| Point::new(x, y)).ok_or(error::GEO_POINT)?;
        let radius = float(radius).filter(|radius| *radius > 0.0).ok_or(error::GEO_RADIUS)?;
        Ok(Circle { centre, radius_m: radius * lookup(UNITS, unit).ok_or(error::GEO_UNIT)? })
    }

    /// The lowest and the highest latitude that it can contain.
    pub fn latitudes(self) -> (f64, f64) {
        let reach = (self.radius_m / EARTH_RADIUS_M).to_degrees() + 1e-9;
        (self.centre.latitude - reach, self.centre.latitude + reach)
    }
}
