//! The names that people know, as links to this one program: `rubellite link [directory]`.
//!
//! An installation has `rubellite` alone. A name that is taken, by another server's program perhaps, is left alone and told.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// Every name by which a program of ours is called, behind the family's.
const PROGRAMS: [&str; 6] = ["server", "cli", "benchmark", "sentinel", "check-rdb", "check-aof"];
const FAMILIES: [&str; 2] = ["redis", "valkey"];

/// What became of one name.
#[derive(Debug, PartialEq, Eq)]
enum Made {
    New,
    There,
    Taken,
}

const HELP: &str = "\
Usage: rubellite link [directory]

Creates links to this executable named redis-server, redis-cli, valkey-server and so on, in the given directory or next
to the executable. Existing files are left unchanged.
";

/// Makes the links in a folder, or beside the program; the exit code.
pub fn link(folder: Option<&Path>, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    if folder.is_some_and(|word| word == "-h" || word == "--help") {
        // Nobody may be there to read it.
        let _ = out.write_all(HELP.as_bytes());
        return 0;
    }
    let program = match std::env::current_exe().and_then(fs::canonicalize) {
        Ok(program) => program,
        Err(error) => return complain(err, &format!("cannot locate this executable: {error}")),
    };
    let folder = folder.map_or_else(|| program.parent().map(PathBuf::from).unwrap_or_default(), PathBuf::from);
    if let Err(error) = fs::create_dir_all(&folder) {
        return complain(err, &format!("cannot create {}: {error}", folder.display()));
    }
    let mut code = 0;
    for name in FAMILIES.iter().flat_map(|family| PROGRAMS.map(|program| format!("{family}-{program}"))) {
        let path = folder.join(&name);
        match make(&program, &path) {
            Ok(Made::New) => drop(writeln!(out, "{}", path.display())),
            Ok(Made::There) => {}
            Ok(Made::Taken) => {
                code = complain(err, &format!("{} already exists and was left unchanged", path.display()))
            }
            Err(error) => return complain(err, &format!("cannot create {}: {error}", path.display())),
        }
    }
    let _ = writeln!(out, "In your shell: export PATH={}:$PATH", folder.display());
    code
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

fn complain(err: &mut dyn Write, line: &str) -> u8 {
    // Nobody may be there to read it.
    let _ = writeln!(err, "rubellite link: {line}");
    1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asks_for_help_gets_no_folder_of_that_name() {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        assert_eq!(link(Some(Path::new("--help")), &mut out, &mut err), 0);
        assert!(out.starts_with(b"Usage: rubellite link") && !Path::new("--help").exists());
    }

    #[test]
    fn links_are_made_once_and_nothing_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("redis-cli"), "another program").unwrap();
        let run = || {
            let (mut out, mut err) = (Vec::new(), Vec::new());
            let code = link(Some(folder.path()), &mut out, &mut err);
            (code, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
        };
        let (code, out, err) = run();
        assert_eq!((code, out.lines().count()), (1, 12), "{out}");
        assert!(err.contains("redis-cli already exists"), "{err}");
        assert_eq!(fs::read(folder.path().join("redis-cli")).unwrap(), b"another program");
        let itself = fs::canonicalize(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(fs::canonicalize(folder.path().join("valkey-server")).unwrap(), itself);
        assert_eq!(run().1.lines().count(), 1, "the second time there is nothing to do");
    }
}
