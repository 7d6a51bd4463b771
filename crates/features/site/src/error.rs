//! The errors of this crate. Those that other crates also use are in [`resp::error::site`].

use newtypes::Slot;
use resp::error::Error;
use resp::error::site::PATCH_MISSED;
use structures::number;

/// The reply to a peer that speaks protocol 1. It shows the text in its log and in `INFO`.
pub const TOO_OLD: Error =
    Error::fixed("ERR Release 0.3.0 is too old for this site. Upgrade to 0.5.0 or later and the link resumes");

const IN_SLOT: &[u8] = b" in slot ";

/// [`PATCH_MISSED`] as protocol 3 has it.
pub fn patch_missed(slot: Slot) -> Error {
    Error::composed(&[PATCH_MISSED.text(), IN_SLOT, &number::unsigned(slot.number().into())])
}

/// The inverse of [`patch_missed`].
pub fn slot_of_missed_patch(text: &[u8]) -> Option<u16> {
    number::parse_u64(text.strip_prefix(PATCH_MISSED.text())?.strip_prefix(IN_SLOT)?)?.try_into().ok()
}
