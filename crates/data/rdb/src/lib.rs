//! The RDB format: encoding and decoding of snapshots and DUMP payloads, without I/O.
//!
//! ```text
//!   "REDIS0010" | "VALKEY080"
//!   AUX name value …                                        what made the file, replication id and offset
//!   FUNCTION2 code …
//!   SELECTDB n   RESIZEDB keys expires
//!   [EXPIRETIME_MS t] [IDLE s | FREQ f]  type  key  value   … one record per key
//!   EOF  crc64 of all before it, LE; 0 = not computed
//!
//!   DUMP:  type  value  version u16 LE  crc64 LE
//! ```
//!
//! - [`decode::Decoder`] takes chunks of any size and yields [`Event`]s. It buffers at most one collection element, so file
//!   size is unlimited. It reads Redis and Valkey files, including legacy encodings (zipmaps, ziplists, linked lists,
//!   textual doubles), and fully validates each structure. It decompresses a file that has an [`envelope`].
//! - [`encode::Form`] writes records whole or, for large collections, element by element. [`encode::Checksum`] is separate,
//!   so encoding can run under a lock and checksumming outside it.
//! - [`dump`] handles the payloads of DUMP and RESTORE, [`functions`] those of FUNCTION DUMP and RESTORE.
//! - [`Refusal`] describes an error for the operator: the key and the remedy. [`Verifier`] tells damage from unknown data.
//!
//! Invariants:
//! 1. No input panics, and memory stays below a fixed multiple of the bytes received. Lengths in the input are never
//!    preallocated. Bitmaps and compressed files can expand further, so [`Bounds`] limit each of their strings. So can
//!    hash templates: their field names are copied into each key, whose record may have only a few bytes.
//! 2. Every error has a cause and an offset ([`Error`]).
//! 3. Version 10 is written unless the data need a later one, so Redis 7.0 and later can read the file.
//!
//! Redis exits on a corrupt file. Here corruption is an error value, and the caller decides.
#![forbid(unsafe_code)]

pub mod decode;
pub mod dump;
pub mod encode;
pub mod envelope;
mod error;
mod event;
mod feature;
pub mod functions;
pub mod kind;
mod module;
mod old;
mod producers;
mod read;
mod refusal;
mod verify;
mod version;

pub use decode::Decoder;
pub use encode::{Checksum, Form, Meta};
pub use error::{Damage, Error, StreamDamage};
pub use event::{Content, Event, Record, Summed};
pub use feature::Feature;
pub use kind::Kind;
pub use read::Bounds;
pub use refusal::{Refusal, Remedy};
pub use verify::Verifier;
pub use version::{Acceptance, Header, Magic, Version};
