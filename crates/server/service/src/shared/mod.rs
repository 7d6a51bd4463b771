//! `shared-config yes`: users and directives that belong to the deployment.
//!
//! ```text
//!   ACL SETUSER ─► any node: read the newest value, edit it
//!                  └─ SYNCCONFIG ─► each primary: install, save, journal its version
//!                                   └─► each replica: fetch, install, save, acknowledge
//! ```
//!
//! Invariants
//! 1. The value changes only under the global lock, together with the users and the configuration that follow from it.
//! 2. A primary shows other primaries only a value that it has saved, so no version is made twice after a crash.
//! 3. A change is acknowledged when every owner has saved and committed it, or a value that descends from it.
//! 4. Only a node that joins, or follows a new primary, gives up its value for an older or empty one.
//!
//! `docs/internals/shared-config.md` has the reasons.

mod accept;
mod baseline;
mod change;
mod edit;
mod file_edits;
mod files;
mod group_list;
mod guards;
mod local;
pub(crate) mod member_password;
mod proposer;
mod protocol;
mod report;
mod retired;
mod startup;
mod state;
pub(crate) mod stock;
mod survey;
mod value;
mod votes;

pub(crate) use self::accept::{serve_offer, serve_question};
pub use self::baseline::Baseline;
pub(crate) use self::change::{applies, change};
pub(crate) use self::edit::{Edit, check_reserved, concerns, is_shared};
pub(crate) use self::files::loss;
pub(crate) use self::group_list::check_entry;
pub(crate) use self::local::set_local;
pub(crate) use self::protocol::{
    Answer, Purpose, is_about_files, is_question, member, question, restoration, send, upstream,
};
pub use self::report::ConfigReader;
pub(crate) use self::report::serve_report;
pub use self::startup::Startup;
pub use self::state::SharedConfig;
pub(crate) use self::value::has_revoked_password;
pub use self::value::{Value, Version};
