//! The errors of this crate. Those that other crates also use are in [`resp::error::site`].

use discovery::release;
use newtypes::Slot;
use resp::error::Error;
use resp::error::site::PATCH_MISSED;
use structures::number;

/// The reply to the greeting of an unsupported release, which shows the text in its log and in `INFO`.
pub fn too_old() -> Error {
    Error::composed(&[b"ERR Your release is too old for this site. ", release::advice().as_bytes()])
}

/// The reply to a peer that this node does not [admit](crate::ledger::Ledger::admits). It fits a field of `INFO`.
pub const OTHER_ORIGIN: Error = Error::fixed(
    "ERR The sites started with separate data and merging could undo writes. Restart all nodes of one site without their data files",
);

/// The reply to a greeting before the node knows the origins of its data.
pub const UNEXAMINED: Error = Error::fixed("LOADING This site is examining its data");

const IN_SLOT: &[u8] = b" in slot ";

/// [`PATCH_MISSED`] for a round, with the slot of the key.
pub fn patch_missed(slot: Slot) -> Error {
    Error::composed(&[PATCH_MISSED.text(), IN_SLOT, &number::unsigned(slot.number().into())])
}

/// The inverse of [`patch_missed`].
pub fn slot_of_missed_patch(text: &[u8]) -> Option<u16> {
    number::parse_u64(text.strip_prefix(PATCH_MISSED.text())?.strip_prefix(IN_SLOT)?)?.try_into().ok()
}
