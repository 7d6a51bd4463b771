//! Third-party client libraries.

mod frameworks;
mod libraries;
