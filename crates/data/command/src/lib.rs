//! Command metadata: the table of all commands, their key specifications, and lookup by name.
//!
//! ```text
//!   table ── rows of every command and subcommand, one file per group
//!     │
//!   row ──── what a row holds           keyspec ── the keys, channels and databases among the arguments
//!     │                                 traits ─── how the server treats it, beside its flags
//!     │
//!   registry ── name ► RowId ► Row
//! ```
//!
//! This crate executes no command and knows no client.

#![forbid(unsafe_code)]

pub mod binding;
pub mod conditions;
pub mod context;
pub mod effects;
pub mod family;
pub mod keyspec;
pub mod registry;
pub mod row;
pub mod table;
pub mod traits;
pub mod unpacked;

pub use keyspec::{InvalidKeys, KeyAt, KeyFlags, Keys};
pub use registry::{Lookup, Mode, Registry, RowId};
pub use row::{Categories, Flags, Group, Row};
