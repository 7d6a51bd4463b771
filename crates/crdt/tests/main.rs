//! Property tests of the conflict rules.

mod history;
mod laws;
mod oracle;
mod positions;
