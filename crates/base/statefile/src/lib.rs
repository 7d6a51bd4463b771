//! The files that a server keeps besides its data: their names, their envelope, and what their loss or damage means.
//!
//! The registry, [`ALL`], is the only place that spells a name. `docs/reference/files.md`, `rubellite reset-identity` and the test
//! that damages every file all derive from it. The files are separate because they need their fsyncs at different times.
//!
//! A new file gets a row in the registry and an [`Envelope`]. It is read with `platform::state_file::read`, and replaced atomically
//! with `Disk::replace`. The other formats are those that Redis or an earlier release reads.
#![forbid(unsafe_code)]

mod envelope;
mod file;
mod registry;

pub use envelope::{Damage, Envelope};
pub use file::{Format, Identity, OnDamage, StateFile};
pub use registry::*;
