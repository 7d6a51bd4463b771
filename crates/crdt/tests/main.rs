//! Property tests of the conflict rules.

mod fields;
mod history;
mod laws;
mod oracle;
mod positions;
mod streams;
