//! TLS with other implementations.

mod certificates;
mod peers;
mod samples;
