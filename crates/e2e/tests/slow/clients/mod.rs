//! Third-party client libraries.

mod libraries;
