//! Errors of hash commands.

use super::Error;

pub const NOT_INTEGER: Error = Error::fixed("ERR hash value is not an integer");
pub const NOT_FLOAT: Error = Error::fixed("ERR hash value is not a float");
pub const INCREMENT_NAN: Error = Error::fixed("ERR value is NaN or Infinity");
pub const NUMFIELDS: Error =
    Error::fixed("ERR numfields should be greater than 0 and match the provided number of fields");

pub const NO_FIELDSET: Error = Error::fixed("ERR no such fieldset");
pub const FIELDSET_VALUES: Error = Error::fixed("ERR the number of values does not match the fields of the fieldset");
pub const FIELDSET_NAME: Error = Error::fixed("ERR a fieldset needs a name");
pub const FIELDSET_TWICE: Error = Error::fixed("ERR a fieldset has each field once");
pub const FIELDSETS: Error = Error::fixed("ERR the connection has too many fieldsets");
