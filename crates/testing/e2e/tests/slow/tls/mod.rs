//! TLS with other implementations.

mod peers;
mod samples;
