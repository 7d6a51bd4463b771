//! Corrects the absolute paths in a node's configuration file after its topology was moved or copied.
//!
//! `up` writes relative paths. But releases up to 0.7.0 wrote absolute ones, and a Sentinel or `CONFIG REWRITE` makes `dir`
//! absolute. A node's pid file must be in its directory, so the place of that file shows where the topology was.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use resp::inline;

use crate::node::{Files, quoted};
use crate::{Error, folder};

/// Afterwards the node uses no path in the former place of its topology.
pub fn relocate(files: &Files) -> Result<(), Error> {
    let dir = files.path("dir").unwrap_or_else(|| files.folder.clone());
    let pid_file = dir.join(OsStr::from_bytes(&files.directive("pidfile").unwrap_or_default()));
    let Some(former) = pid_file.parent().filter(|_| pid_file.file_name() == files.pid.file_name()) else {
        return Ok(());
    };
    if former.canonicalize().ok() == files.folder.canonicalize().ok() {
        return Ok(());
    }
    let [old, new] = [former, &files.folder].map(|folder| folder.parent().unwrap_or(folder));
    let is_copy = old.join(folder::FILE).exists();
    let has_moved = former.file_name() == files.folder.file_name() && (is_copy || !former.exists());
    // With a `dir` elsewhere, a copy would share its data with the original.
    if !has_moved || is_copy && !dir.starts_with(old) && !dir.starts_with(new) {
        return Err(Error::ForeignDirectory { config: files.config.clone(), dir });
    }
    let text = fs::read(&files.config).map_err(Error::file(&files.config))?;
    let lines = text.split(|byte| *byte == b'\n').map(|line| relocated(line, old, new).unwrap_or(line.to_vec()));
    runtime::files::replace(&files.config, &lines.collect::<Vec<_>>().join(&b'\n')).map_err(Error::file(&files.config))
}

/// The line with its paths and `file://` URLs in `new`; `None` if it has none in `old`.
fn relocated(line: &[u8], old: &Path, new: &Path) -> Option<Vec<u8>> {
    let words = inline::split_owned(line).ok()?;
    let (name, values) = words.split_first().filter(|(name, _)| !name.starts_with(b"#"))?;
    let moved = |value: &[u8]| {
        let (scheme, path) = value.split_at(if value.starts_with(b"file://") { "file://".len() } else { 0 });
        let mut moved = OsStr::from_bytes(scheme).to_owned();
        moved.push(new.join(Path::new(OsStr::from_bytes(path)).strip_prefix(old).ok()?));
        Some(PathBuf::from(moved))
    };
    values.iter().find_map(|value| moved(value))?;
    let values = values.iter().map(|value| quoted(&moved(value).unwrap_or_else(|| OsStr::from_bytes(value).into())));
    Some([name, &b" "[..], values.collect::<Vec<_>>().join(" ").as_bytes()].concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Node;

    /// Relocates a file in the topology `ROOT/a copy`. `ROOT/first` is another topology, and `ROOT/disk/n` a plain directory.
    fn check(text: &str) -> Result<String, String> {
        let root = tempfile::tempdir().unwrap();
        let (root, files) = (root.path().to_str().unwrap(), Node::new("n", 1).files(&root.path().join("a copy")));
        for directory in ["first/n", "a copy/n", "disk/n"] {
            fs::create_dir_all(format!("{root}/{directory}")).unwrap();
        }
        fs::write(format!("{root}/first/topology"), "").unwrap();
        fs::write(&files.config, text.replace("ROOT", root)).unwrap();
        let result = relocate(&files).and_then(|()| relocate(&files));
        let after = fs::read_to_string(&files.config).unwrap().replace(root, "ROOT");
        assert!(result.is_ok() || after == text);
        result.map(|()| after).map_err(|error| error.to_string().replace(root, "ROOT"))
    }

    #[test]
    fn paths_into_a_copied_or_moved_topology_follow_it() {
        let file = |place: &str| {
            format!(
                "# ROOT/first\ndir \"{place}/n\"\npidfile \"{place}/n/server.pid\"\ntls-key-file \"{place}/tls/node.key\"\n\
                 archive-url \"file://{place}/archive\"\naclfile ROOT/first-users\n"
            )
        };
        for former in ["ROOT/first", "ROOT/gone"] {
            assert_eq!(check(&file(former)), Ok(file("ROOT/a copy")));
            let rewritten = check(&format!("dir {former}/n\npidfile server.pid"));
            assert_eq!(rewritten.as_deref(), Ok("dir \"ROOT/a copy/n\"\npidfile server.pid"));
        }
    }

    #[test]
    fn a_file_that_is_in_its_place_is_kept() {
        for text in ["dir ../n\npidfile server.pid", "dir ROOT/disk/n\npidfile \"ROOT/a copy/n/server.pid\""] {
            assert_eq!(check(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn a_directory_that_the_original_may_use_is_refused() {
        for pid_file in ["ROOT/first/n/server.pid", "server.pid"] {
            let error = check(&format!("dir ROOT/disk/n\npidfile {pid_file}")).unwrap_err();
            assert!(error.contains("sets dir ROOT/disk/n"), "{error}");
        }
    }
}
