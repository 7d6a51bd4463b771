//! Why a link is down.

use std::fmt;

use discovery::release;

use crate::error::OTHER_ORIGIN;

/// The longest text of a peer or of the system that is shown.
const MAX_TEXT: usize = 160;

/// The later variants say more, and are preferred when a peer has several addresses.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Down {
    NotPrimary,
    Connecting,
    /// With the system's reason.
    Disconnected(String),
    Timeout,
    /// Nodes of the peer answer, but none is the primary of some slot that we hold.
    NoPrimary,
    /// With the peer's error reply.
    Refused(String),
    /// The peer runs an unsupported release, which speaks this protocol.
    TooOld(u8),
    NotASite,
    Protocol,
    WrongName,
    Databases {
        ours: u16,
        theirs: u16,
    },
    ClockSkew,
    /// With the error that says what is wrong with the data of this node.
    Unmergeable(String),
    /// One of the two does not admit the origins of the other.
    OtherOrigin,
}

impl Down {
    /// Makes foreign text fit for a field of `INFO`.
    pub fn printable(text: &[u8]) -> String {
        let is_printable = |byte: u8| (b' '..=b'~').contains(&byte) && !b",=".contains(&byte);
        text.iter().take(MAX_TEXT).map(|byte| if is_printable(*byte) { char::from(*byte) } else { ' ' }).collect()
    }
}

impl fmt::Display for Down {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Down::NotPrimary => f.write_str("only primaries have links"),
            Down::Connecting => f.write_str("connecting"),
            Down::Disconnected(why) => write!(f, "no connection ({why})"),
            Down::Timeout => f.write_str("the peer does not answer"),
            Down::NoPrimary => f.write_str("a primary of the peer is unreachable"),
            Down::Refused(error) => write!(f, "the peer replied {error}"),
            // A comma would end the field in `INFO`.
            Down::TooOld(_) => write!(f, "the release of the peer is too old. {}", release::advice().replace(',', "")),
            Down::NotASite => f.write_str("the peer is not an active-active site"),
            Down::Protocol => f.write_str("the peer sent a malformed reply"),
            Down::WrongName => f.write_str("the peer has an unexpected site name"),
            Down::Databases { ours, theirs } => write!(f, "the peer has {theirs} databases and this site has {ours}"),
            Down::ClockSkew => f.write_str("the clock of the peer is more than a minute off"),
            Down::Unmergeable(error) => f.write_str(error),
            Down::OtherOrigin => f.write_str(&Down::printable(OTHER_ORIGIN.text())),
        }
    }
}
