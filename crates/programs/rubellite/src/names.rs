//! The names that people know, as links to this one program: `rubellite link [directory]`.
//!
//! An installation has `rubellite` alone. A name that is taken, by another server's program perhaps, is left alone and told.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use arguments::{Arguments, Failure, Grammar};

use crate::programs;

const FAMILIES: [&str; 2] = ["redis", "valkey"];

/// What became of one name.
#[derive(Debug, PartialEq, Eq)]
enum Made {
    New,
    There,
    Taken,
}

pub const GRAMMAR: Grammar = Grammar {
    usage: "\
Usage: rubellite link [directory]

Creates links to this executable named redis-server, redis-cli, valkey-server and so on, in the given directory or next
to the executable. Existing files are left unchanged.
",
    operands: (1, "at most one directory"),
    ..Grammar::EMPTY
};

/// Runs `rubellite link`.
pub fn link(mut arguments: Arguments) -> Result<(), Failure> {
    make_all(arguments.operands.pop_front().map(PathBuf::from), &mut io::stdout()).map_err(Failure::of)
}

/// Makes the links in a directory, or beside the executable.
fn make_all(folder: Option<PathBuf>, out: &mut dyn Write) -> Result<(), String> {
    let program = std::env::current_exe().and_then(fs::canonicalize);
    let program = program.map_err(|error| format!("cannot locate this executable: {error}"))?;
    let folder = folder.unwrap_or_else(|| program.parent().map_or_default(PathBuf::from));
    let cannot_create = |path: &Path, error| format!("cannot create {}: {error}", path.display());
    fs::create_dir_all(&folder).map_err(|error| cannot_create(&folder, error))?;
    let mut taken = Vec::new();
    for tool in programs::all().filter(|tool| tool.has_redis_name()) {
        for path in FAMILIES.map(|family| folder.join(format!("{family}-{}", tool.name))) {
            match make(&program, &path).map_err(|error| cannot_create(&path, error))? {
                Made::New => drop(writeln!(out, "{}", path.display())),
                Made::There => {}
                Made::Taken => taken.push(format!("{} already exists and was left unchanged", path.display())),
            }
        }
    }
    let _ = writeln!(out, "In your shell: export PATH={}:$PATH", folder.display());
    taken.is_empty().ok_or_else(|| taken.join("\n"))
}

fn make(program: &Path, path: &Path) -> io::Result<Made> {
    match symlink(program, path) {
        Ok(()) => Ok(Made::New),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            let leads_here = fs::canonicalize(path).is_ok_and(|target| target == program);
            Ok(if leads_here { Made::There } else { Made::Taken })
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_made_once_and_nothing_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("redis-cli"), "another program").unwrap();
        let run = || {
            let mut out = Vec::new();
            (make_all(Some(folder.path().into()), &mut out).unwrap_err(), String::from_utf8(out).unwrap())
        };
        let (err, out) = run();
        assert_eq!(out.lines().count(), 12, "{out}");
        assert!(err.contains("redis-cli already exists"), "{err}");
        assert_eq!(fs::read(folder.path().join("redis-cli")).unwrap(), b"another program");
        let itself = fs::canonicalize(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(fs::canonicalize(folder.path().join("valkey-server")).unwrap(), itself);
        assert_eq!(run().1.lines().count(), 1, "the second time there is nothing to do");
    }
}
