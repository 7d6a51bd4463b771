//! The web console.

mod peers;
