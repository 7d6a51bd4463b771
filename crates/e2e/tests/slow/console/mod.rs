//! The web console.

mod peers;
mod protected_mode;
