//! The errors of this crate. Those that other crates also use are in [`resp::error::site`].

use resp::error::Error;

/// The reply to a peer that speaks protocol 1. It shows the text in its log and in `INFO`.
pub const TOO_OLD: Error =
    Error::fixed("ERR Release 0.3.0 is too old for this site. Upgrade to 0.5.0 or later and the link resumes");
