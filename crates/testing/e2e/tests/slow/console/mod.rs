//! The web console.

mod browser;
mod peers;
mod protected_mode;
