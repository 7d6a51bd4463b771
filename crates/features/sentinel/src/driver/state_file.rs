//! sentinel.conf, which a Sentinel rewrites whenever it has learned something that a crash must not take from it.
//!
//! ```text
//!   new text ─► sentinel.conf.saved   (aside, fsync, rename)
//!            └► sentinel.conf         (aside, fsync, rename)         ends with a line that says that it is whole
//! ```
//!
//! Written like this a file is never half there, as long as the disk keeps its word. For when it does not there is the
//! copy: [`crate::is_cut`] tells a file that a crash has cut short from one that somebody has edited. Then the copy is
//! used, what was found is kept beside it under `.damaged`, and the log says so.
//!
//! Both are written in one breath. So a file that is much younger than its copy was written by somebody else, and counts as it
//! is: lines that an administrator has deleted stay deleted, the last ones too.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use platform::disk::{Disk, Result};
use statefile::{DAMAGED, SENTINEL_SAVED};

/// How long one of the two writes may take, on a busy disk.
const ONE_BREATH: Duration = Duration::from_secs(2);

/// What was found at the start.
#[derive(Debug, PartialEq, Eq)]
pub struct Found {
    /// The text that counts.
    pub text: Vec<u8>,
    /// What the log is to say about it.
    pub warning: Option<String>,
}

/// Reads the file, if there is one. A damaged one is put right first.
pub fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Found>> {
    let Some(text) = disk.read(path)? else { return Ok(None) };
    let saved = SENTINEL_SAVED.beside(path);
    let is_edited = disk.written_after(path, &saved) > ONE_BREATH && !text.contains(&0);
    let copy = match disk.read(&saved) {
        Ok(Some(copy)) if !is_edited && crate::is_cut(&text, &copy) => copy,
        _ => return Ok(Some(Found { text, warning: None })),
    };
    let damaged = DAMAGED.beside(path);
    // It is kept for whoever wants to look at it; the start does not depend on it.
    let _ = disk.replace_copy(&damaged, path, &text);
    disk.replace(path, &copy)?;
    let warning = format!(
        "Configuration file {} is damaged: {} bytes of {} are left. Its copy is used; what was found is kept as {}.",
        path.display(),
        text.iter().position(|byte| *byte == 0).unwrap_or(text.len()),
        copy.len(),
        damaged.display()
    );
    Ok(Some(Found { text: copy, warning: Some(warning) }))
}

/// Replaces the file by what `new` makes of its text. Durable when it returns.
pub fn save(disk: &dyn Disk, path: &Path, new: &dyn Fn(&[u8]) -> Vec<u8>) -> Result<()> {
    let old = read(disk, path)?.map_or(Vec::new(), |found| found.text);
    let text = crate::seal(&new(&old));
    match disk.replace_copy(&SENTINEL_SAVED.beside(path), path, &text) {
        // In a folder where nothing can be made there is no copy; the file itself is what counts.
        Err(e) if !matches!(e.kind, ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => return Err(e),
        _ => {}
    }
    disk.replace_settings(path, config::gains_secret(&old, &text), &text)
}
