//! `rubellite reset-identity`: makes a copied or restored directory that of a new server with the same data.
//!
//! The registry of state files says which of them hold an identity. They are renamed, not deleted, and data files are not touched.
//! After an interruption the command can be run again.

#![forbid(unsafe_code)]

mod find;
pub mod in_use;

use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use arguments::{Arguments, Failure, Grammar, flag};
use runtime::files;
use statefile::{FORMER, Identity, SENTINEL, StateFile};

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite reset-identity <directory> [options]

Gives the copied or restored directory of a stopped server or Sentinel a new identity. It keeps its data and configuration, and
gives up its node ID, its place in a durability roster, its Sentinels, its AOF's replication offset and its claim on an archive.
The files that held them get the suffix .former.
",
    flags: &[&[
        flag!("--keep-node-id", "Keep nodes.conf and a Sentinel's ID, for a restore in place."),
        flag!("--dry-run", "Only print what would change."),
    ]],
    operands: (1, "one directory"),
    ..Grammar::EMPTY
};

#[derive(Debug)]
pub enum Error {
    InUse(PathBuf),
    File(PathBuf, String),
}

impl Error {
    fn of(path: &Path) -> impl Fn(io::Error) -> Error {
        move |error| Error::File(path.to_owned(), runtime::errno::text(&error))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::InUse(path) => {
                write!(f, "a running server uses {}; stop it first. Nothing was changed", path.display())
            }
            Error::File(path, why) => write!(f, "{}: {why}", path.display()),
        }
    }
}

/// Runs `rubellite reset-identity`.
pub fn main(mut arguments: Arguments) -> Result<(), Failure> {
    let [keeps_node, is_dry_run] = ["--keep-node-id", "--dry-run"].map(|flag| arguments.is_set(flag));
    reset_directory(Path::new(&arguments.operand()?), keeps_node, is_dry_run).map_err(Failure::of)
}

/// Prints what it changes.
pub fn reset_directory(directory: &Path, keeps_node: bool, is_dry_run: bool) -> Result<(), Error> {
    let _lock = in_use::exclude_servers(directory)?;
    let mut files = find::state_files(directory)?;
    in_use::check_cluster_locks(&files)?;
    files.retain(|(_, file)| file.identity == Identity::Directory || file.identity == Identity::Node && !keeps_node);
    // A Sentinel's copy goes first, or a start could restore the former ID from it.
    files.sort_by_key(|(_, file)| **file == SENTINEL);
    for (path, file) in &files {
        if !is_dry_run {
            reset(path, file)?;
        }
        let action = match (**file == SENTINEL, is_dry_run) {
            (true, false) => "Removed the Sentinel ID from",
            (true, true) => "Would remove the Sentinel ID from",
            (false, false) => "Renamed",
            (false, true) => "Would rename",
        };
        say(format_args!("{action} {} ({}). {}", path.display(), file.feature, file.contents));
    }
    match (files.is_empty(), is_dry_run) {
        (true, _) => {
            say(format_args!("{} has no file that holds an identity. Nothing was changed.", directory.display()))
        }
        (false, true) => say("Nothing was changed."),
        (false, false) => say("The data are unchanged. The former files have the suffix .former, and can be deleted."),
    }
    Ok(())
}

fn reset(path: &Path, file: &StateFile) -> Result<(), Error> {
    let former = FORMER.beside(path);
    if *file == SENTINEL {
        let text = std::fs::read(path).map_err(Error::of(path))?;
        let lines: Vec<&[u8]> = find::lines(&text).filter(|line| !find::is_sentinel_id(line)).collect();
        files::replace_copy(&former, path, &text).map_err(Error::of(&former))?;
        return files::replace(path, &lines.concat()).map_err(Error::of(path));
    }
    std::fs::rename(path, &former).map_err(Error::of(path))?;
    let directory = path.parent().unwrap_or(path);
    files::sync_directory(directory).map_err(Error::of(directory))
}

/// Prints a line, which may have no reader.
fn say(line: impl fmt::Display) {
    let _ = writeln!(io::stdout(), "{line}");
}
