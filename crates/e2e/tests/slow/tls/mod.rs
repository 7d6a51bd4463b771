//! TLS with other implementations.

mod peers;
