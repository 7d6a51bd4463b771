//! The errors of the `JSON.*` commands.

use resp::error::Error;

/// The most bytes of a path that an error repeats.
const SHOWN: usize = 256;
/// The most bytes on each side of a syntax error that it repeats.
const AROUND: usize = 24;

pub const NO_KEY: Error = Error::fixed("ERR could not perform this operation on a key that doesn't exist");
pub const REPLAY_WITHOUT_PATH: Error =
    Error::fixed("ERR the path of a replicated or replayed JSON write does not exist");
pub const NOT_AT_ROOT: Error = Error::fixed("ERR new objects must be created at the root");
pub const NOT_STATIC: Error = Error::fixed("ERR wrong static path");
pub const SET_OUT_OF_RANGE: Error = Error::fixed("ERR array index out of range");
pub const INSERT_OUT_OF_RANGE: Error = Error::fixed("ERR index out of bounds");
pub const BAD_NUMBER: Error = Error::fixed("ERR bad input number");
pub const NOT_FINITE: Error = Error::fixed("ERR result is not a number");
pub const OVERFLOW: Error = Error::fixed("ERR numeric overflow");
pub const TOO_DEEP: Error = Error::fixed("ERR recursion limit exceeded: a document can nest at most 128 levels");
pub const TOO_COSTLY: Error = Error::fixed("ERR the path visits the same values too many times");
pub const FORMAT: Error = Error::fixed("ERR the FORMAT option of JSON.GET is not supported");
pub const FPHA: Error = Error::fixed("ERR the FPHA option of JSON.SET is not supported");

pub fn malformed_json(reason: serde_json::Error) -> Error {
    Error::composed(&[b"ERR ", reason.to_string().as_bytes()])
}

pub fn malformed_path(path: &[u8], at: usize, expected: &str) -> Error {
    let (from, to) = (at.saturating_sub(AROUND), path.len().min(at + AROUND));
    let cut = |is_cut| if is_cut { "..." } else { "" };
    let excerpt = String::from_utf8_lossy(&path[from..to]);
    let (before, after) = (cut(from > 0), cut(to < path.len()));
    let text = format!("ERR invalid path '{before}{excerpt}{after}' at position {at}: expected {expected}");
    Error::composed(&[text.as_bytes()])
}

pub fn malformed_regex(reason: &regex::Error) -> Error {
    // The lines before the last repeat the pattern.
    let reason = reason.to_string();
    let reason = reason.lines().next_back().unwrap_or_default().trim_start_matches("error: ");
    Error::composed(&[b"ERR invalid regular expression: ", reason.as_bytes()])
}

/// `detail` is empty, or continues the sentence.
pub fn no_path(path: &[u8], detail: &str) -> Error {
    Error::composed(&[b"ERR Path '", shown(path), b"' does not exist", detail.as_bytes()])
}

pub fn wrong_type(expected: &str, found: &str) -> Error {
    Error::composed(&[
        b"WRONGTYPE wrong type of path value - expected ",
        expected.as_bytes(),
        b" but found ",
        found.as_bytes(),
    ])
}

fn shown(path: &[u8]) -> &[u8] {
    &path[..path.len().min(SHOWN)]
}
