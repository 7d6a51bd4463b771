//! Deletes large files in the background.
//!
//! The file system frees a file when its last name and its last descriptor are gone, which takes about a second per
//! gigabyte. So a file is open while it loses its name, and a thread of its own closes it.

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::LazyLock;

use crate::background::Lane;

/// A shorter file is freed at once.
const LARGE: u64 = 512 * 1024;

static CLOSER: LazyLock<Lane> = LazyLock::new(|| Lane::new("close-file"));

/// An open file that is closed in the background if that would free it.
#[derive(Debug)]
pub struct LazyClose(Option<File>);

impl From<File> for LazyClose {
    fn from(file: File) -> Self {
        LazyClose(Some(file))
    }
}

impl Deref for LazyClose {
    type Target = File;

    fn deref(&self) -> &File {
        self.0.as_ref().expect("it is open until it is dropped")
    }
}

impl Drop for LazyClose {
    fn drop(&mut self) {
        if let Some(file) = self.0.take_if(|file| file.metadata().is_ok_and(|it| it.nlink() == 0 && it.len() >= LARGE))
        {
            CLOSER.submit(move || drop(file));
        }
    }
}

/// Removes a file's name now, and frees it in the background.
pub fn remove(path: &Path) -> io::Result<()> {
    let _open = hold(path);
    std::fs::remove_file(path)
}

/// Renames a file. One that it replaces is freed in the background.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    let _open = hold(to);
    std::fs::rename(from, to)
}

fn hold(path: &Path) -> Option<LazyClose> {
    std::fs::symlink_metadata(path).ok().filter(|it| it.is_file() && it.len() >= LARGE)?;
    File::open(path).ok().map(LazyClose::from)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::files::{AppendFile, Replacement, replace};

    #[test]
    fn the_caller_never_frees_a_large_file() {
        let dir = tempfile::tempdir().unwrap();
        let (path, large) = (dir.path().join("file"), vec![0; LARGE as usize]);
        let open_files = || {
            let targets = std::fs::read_dir("/proc/self/fd").unwrap().flatten().flat_map(|it| it.path().read_link());
            targets.filter(|target| target.starts_with(dir.path())).count()
        };
        let (resume, paused) = std::sync::mpsc::channel::<()>();
        CLOSER.submit(move || _ = paused.recv());
        let ways: [&dyn Fn(); 4] = [
            &|| remove(&path).unwrap(),
            &|| replace(&path, b"new").unwrap(),
            &|| Replacement::create(&path, false).unwrap().write_all(&large).unwrap(),
            &|| {
                let _writer = AppendFile::open(&path).unwrap();
                std::fs::remove_file(&path).unwrap();
            },
        ];
        for (index, delete) in ways.into_iter().enumerate() {
            std::fs::write(&path, &large).unwrap();
            let before = open_files();
            delete();
            assert!(open_files() > before, "{index}");
        }
        drop(resume);
        CLOSER.drain();
        assert_eq!(open_files(), 0);
    }
}
