//! Data types that the core knows only through a descriptor.
//!
//! ```text
//!   static TYPE: ValueType     what is true of the type: names, file format, site policy, sample commands
//!   impl DataType for T        what a value does: memory, save, load, defragmentation, links, index terms
//!   Value::Extension           any such value in the keyspace
//! ```
//!
//! Vector sets and arrays are always registered. A program registers the other types once, before it creates a keyspace or reads a
//! file, through `command::family::install`.

mod aux_record;
mod descriptor;
mod fields;
mod object;

pub use self::aux_record::{AuxRecord, AuxType};
pub use self::descriptor::{Format, Sample, SitePolicy, SizeCommand, ValueType, register, types};
pub use self::fields::{Field, Inbox, Invalid, Loading, Parts, Pending, Reader, Sink, Subject, Writer, loader};
pub use self::object::{DataType, Extension};
