//! Errors of string commands.

use super::Error;

pub const TOO_LONG: Error = Error::fixed("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
pub const OFFSET_OUT_OF_RANGE: Error = Error::fixed("ERR offset is out of range");
pub const DECREMENT_OVERFLOW: Error = Error::fixed("ERR decrement would overflow");
pub const NOT_DIGEST: Error = Error::fixed("ERR must be exactly 16 hexadecimal characters");
pub const DELEX_CONDITION: Error = Error::fixed("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
pub const DELEX_TYPE: Error = Error::fixed("ERR Key should be of string type if conditions are specified");
pub const INCREX_BY_INFINITY: Error = Error::fixed("ERR BYFLOAT increment cannot be Infinity");
pub const INCREX_OF_INFINITY: Error = Error::fixed("ERR value cannot be Infinity");
pub const INCREX_ADDS_INFINITY: Error = Error::fixed("ERR applied increment would be Infinity");
pub const INCREX_OVERFLOW: Error = Error::fixed("ERR applied increment would overflow");
pub const INCREX_BOUNDS: Error = Error::fixed("ERR LBOUND can't be greater than UBOUND");
pub const INCREX_ENX: Error = Error::fixed("ERR ENX flag requires an expiration");
pub const MSETEX_NUMKEYS: Error = Error::fixed("ERR invalid numkeys value or out of range");

pub const LCS_NOT_STRINGS: Error = Error::fixed("ERR The specified keys must contain string values");
pub const LCS_LEN_AND_IDX: Error = Error::fixed("ERR If you want both the length and indexes, please just use IDX.");
pub const LCS_TOO_LONG: Error = Error::fixed("ERR String too long for LCS");
pub const LCS_MEMORY: Error =
    Error::fixed("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
pub const LCS_ALLOCATION: Error = Error::fixed("ERR Insufficient memory, failed allocating transient memory for LCS");

/// `what` is LBOUND, UBOUND or Increment.
pub fn not_integer(what: &str) -> Error {
    super::formatted(format_args!("ERR {what} is not an integer or out of range"))
}

pub fn not_float(what: &str) -> Error {
    super::formatted(format_args!("ERR {what} is not a valid float"))
}
