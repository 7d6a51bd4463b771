//! The keyspace against naive models: slots, and a snapshot while it is changed.

mod slots;
mod snapshot;
