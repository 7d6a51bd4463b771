//! The families of data types that Rubellite includes. No crate of the core depends on this one, or on a family.
#![forbid(unsafe_code)]

use command::family::{self, Family};

static ALL: &[&Family] = &[&json::FAMILY, &search::FAMILY, &sketches::FAMILY, &timeseries::FAMILY];

/// Adds them to this process. A program calls it first.
pub fn install() {
    family::install(ALL);
}
