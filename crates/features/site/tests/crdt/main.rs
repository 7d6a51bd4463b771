//! Property tests of the conflict rules.

mod extensions;
mod fields;
mod history;
mod laws;
mod oracle;
mod outages;
mod patches;
mod positions;
mod streams;
