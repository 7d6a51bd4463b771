//! Tests of the library through its public interface, with a map in place of the keyspace.

mod limits;
mod queries;
mod scan;
mod sparse;
mod store;
mod text;
