//! Kinds of values: how each is spelled in a line, shown by `CONFIG GET`, and written by `CONFIG REWRITE`.
//!
//! | kind | read | shown | written |
//! |---|---|---|---|
//! | yes/no | `YES` | `yes` | `yes` |
//! | integer | canonical decimal within a range | `7` | `7` |
//! | octal | `0700` | `700` | `700` |
//! | memory | `1gb`, `1G` (10⁹), `5` | `1073741824` | `1gb` |
//! | share | memory or `5%` | `5%` | `5%` |
//! | text | one word | as it is | quoted |
//! | choice | one of its words | the word | the word |
//! | lists | several words, each its own grammar | joined by spaces | one line, or one per class |

#[macro_use]
mod choice;
mod group;
mod lists;
mod number;
mod peers;
mod period;
mod text;

pub(crate) use choice::{Choice, choice, shutdown_flags, slot_stats};
pub(crate) use group::group_list;
pub(crate) use lists::{
    addresses, buffer_limits, events, oom_scores, percentiles, primary, save_points, seeds, upstreams, word_list,
};
pub(crate) use number::{hertz, int, memory, octal, optional_int, real, share, signed_memory};
pub(crate) use peers::{check_site_name, is_name, peers};
pub(crate) use period::Period;
pub(crate) use text::{YES_NO, anything, directory, only_empty, only_zero, optional_text, passwords, text};

pub use choice::ShutdownFlags;
pub use group::{GROUP_PORT_OFFSET, GroupList, SENTINEL_PORT_OFFSET};
pub use lists::{Endpoint, OutputBufferLimit, OutputBufferLimits, SavePoint, Seed};
pub use number::{Share, parse_bytes};
pub use peers::Peer;

use crate::reason::Reason;
use crate::words;
use std::fmt::Debug;

/// The values of a directive, as `CONFIG INFO` describes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Domain {
    Bool,
    /// The integers between these two, inclusive.
    Range(i128, i128),
    Text,
    Words(Vec<&'static str>),
    /// A grammar of its own.
    Special,
}

/// How values of one type are spelled.
pub(crate) trait Kind: Sync + 'static {
    type Value: Clone + PartialEq + Debug + 'static;
    /// Several words make one value. Otherwise `parse` is called with exactly one.
    const TAKES_WORDS: bool = false;

    fn parse(&self, words: &[Vec<u8>], given: Given<'_, Self::Value>) -> Result<Self::Value, Reason>;

    fn domain(&self) -> Domain {
        Domain::Special
    }

    fn show(&self, value: &Self::Value) -> Vec<u8>;

    /// The lines that set `value`. Lines of the old file that are not needed for them vanish.
    fn lines(&self, name: &str, value: &Self::Value, default: &Self::Value) -> Vec<RewriteLine> {
        vec![RewriteLine::new(name, &self.show(value), value != default)]
    }

    /// The lines that set `value` whatever the files before them have said, an absent value included.
    fn overriding(&self, name: &str, value: &Self::Value, default: &Self::Value) -> Vec<RewriteLine> {
        let mut lines = self.lines(name, value, default);
        if lines.is_empty() {
            let mut text = Vec::new();
            words::quote(&mut text, &self.show(value));
            lines.push(RewriteLine::new(name, &text, true));
        }
        lines
    }
}

/// What a value is set over.
pub(crate) struct Given<'a, V> {
    pub current: &'a V,
    /// The same load has set this directive before.
    pub again: bool,
}

/// A line that `CONFIG REWRITE` wants in the file.
pub(crate) struct RewriteLine {
    pub text: Vec<u8>,
    /// Append it when the old file has no line to put it in; otherwise only an existing line is replaced.
    pub forced: bool,
}

impl RewriteLine {
    pub fn new(name: &str, value: &[u8], forced: bool) -> RewriteLine {
        RewriteLine { text: [name.as_bytes(), b" ", value].concat(), forced }
    }
}

/// The only word of a kind that does not take several.
fn only(words: &[Vec<u8>]) -> &[u8] {
    words.first().map_or(b"", Vec::as_slice)
}

/// The integer that `text` spells as C reads it: a sign and leading zeros allowed.
fn lenient(text: &[u8]) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// `items` as shown by `each`, with spaces between.
fn joined<T>(items: impl IntoIterator<Item = T>, each: impl Fn(T) -> Vec<u8>) -> Vec<u8> {
    items.into_iter().map(each).collect::<Vec<_>>().join(&b' ')
}
