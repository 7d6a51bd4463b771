//! What the backup tools need from the terminal and the clock.

use std::fmt::Display;
use std::io::{self, Write};
use std::path::Path;

use archive::Error;
use indicatif::{ProgressBar, ProgressStyle};

/// Prints a line, which may have no reader.
pub fn say(line: impl Display) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Prints a line on standard error.
pub fn complain(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Names the file in an error.
pub fn failed(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Local(format!("{}: {error}", path.display()))
}

/// "1 key", "2 keys".
pub fn count_keys(count: u64) -> String {
    format!("{count} {}", if count == 1 { "key" } else { "keys" })
}

/// It is drawn only on a terminal.
pub fn progress_bar(bytes: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{wide_bar} {bytes}/{total_bytes} {eta} {msg}");
    ProgressBar::new(bytes).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

/// Unix milliseconds.
pub fn now() -> i64 {
    runtime::clock::unix_us() / 1000
}
