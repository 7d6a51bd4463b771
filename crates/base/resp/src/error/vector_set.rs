//! Errors of vector sets.

use super::{Error, formatted, naming};

pub const VECTOR: Error = Error::fixed("ERR invalid vector specification");
pub const OPTION_AFTER_ELEMENT: Error = Error::fixed("ERR invalid option after element");
pub const M: Error = Error::fixed("ERR invalid M");
pub const EF: Error = Error::fixed("ERR invalid EF");
pub const COUNT: Error = Error::fixed("ERR invalid COUNT");
pub const EPSILON: Error = Error::fixed("ERR invalid EPSILON");
pub const FILTER_EF: Error = Error::fixed("ERR invalid FILTER-EF");
pub const VSIM_SYNTAX: Error = Error::fixed("ERR syntax error in VSIM command");
pub const OTHER_QUANTIZATION: Error = Error::fixed("ERR asked quantization mismatch with existing vector set");
pub const OTHER_M: Error = Error::fixed("ERR asked M value mismatch with existing vector set");
pub const NO_PROJECTION: Error = Error::fixed("ERR cannot add projection to existing set without projection");
pub const NO_ELEMENT: Error = Error::fixed("ERR element not found in set");
pub const NO_KEY: Error = Error::fixed("ERR key does not exist");
pub const OPTION: Error = Error::fixed("ERR invalid option");
pub const RANDOM_COUNT: Error = Error::fixed("ERR COUNT value is not an integer");
pub const RANGE_ENDS: Error = Error::fixed("ERR '-' can only be used as first argument, '+' only as second");
pub const RANGE_START: Error = Error::fixed("ERR invalid start range format");
pub const RANGE_END: Error = Error::fixed("ERR invalid end range format");
pub const RANGE_COUNT: Error = Error::fixed("ERR invalid COUNT value");

pub fn other_dimension(got: usize, has: usize) -> Error {
    formatted(format_args!("ERR Vector dimension mismatch - got {got} but set has {has}"))
}

pub fn other_input(got: usize, expected: usize) -> Error {
    formatted(format_args!("ERR Input dimension mismatch for projection - got {got} but projection expects {expected}"))
}

/// `rest` is the expression from the place on that makes no sense.
pub fn filter(rest: &[u8]) -> Error {
    naming("ERR syntax error in FILTER expression near: ", rest, "")
}

/// As Redis says it of the commands of a module: with their names as they were registered.
pub fn wrong_arity(name: &str) -> Error {
    super::common::wrong_arity(&name.to_ascii_uppercase())
}
