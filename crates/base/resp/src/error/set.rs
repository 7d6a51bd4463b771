//! Errors of set commands.

pub use super::common::{LIMIT_NEGATIVE, MUST_BE_POSITIVE, NUMKEYS_NOT_POSITIVE, NUMKEYS_TOO_BIG};
use super::{Error, naming};

// --- SADDEX and the SEXPIRE family
pub const NO_MEMBERS: Error = Error::fixed("ERR missing MEMBERS argument");
pub const MEMBERS_TWICE: Error = Error::fixed("ERR MEMBERS keyword specified multiple times");
pub const TOO_FEW_MEMBERS: Error = Error::fixed("ERR wrong number of arguments");
pub const NEGATIVE_TIME: Error = Error::fixed("ERR invalid expire time, must be >= 0");
pub const SEXPIRE_CUT_OFF: Error = Error::fixed("ERR MEMBERS requires at least nummembers and one member argument");
pub const SEXPIRE_COUNT: Error = Error::fixed("ERR Parameter `numMembers` should be greater than 0");
pub const SEXPIRE_CONDITIONS: Error = Error::fixed("ERR Multiple condition flags specified");
pub const SADDEX_COUNT: Error = Error::fixed("ERR invalid number of members");
pub const SADDEX_CONDITIONS: Error = Error::fixed("ERR Only one of MXX or MNX arguments can be specified");
pub const SADDEX_TIMES: Error =
    Error::fixed("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");
pub const SADDEX_NO_TIME: Error = Error::fixed("ERR missing expire time");
pub const STTL_KEYWORD: Error = Error::fixed("ERR Mandatory argument MEMBERS is missing or not at the right position");
pub const STTL_COUNT: Error = Error::fixed("ERR Number of members must be a positive integer");
pub const STTL_MISMATCH: Error = Error::fixed("ERR The `nummembers` parameter must match the number of arguments");

pub fn unknown_argument(word: &[u8]) -> Error {
    naming("ERR unknown argument: ", word, "")
}
