//! Deletes large files in the background.
//!
//! The file system frees a file when its last name and its last descriptor are gone, which takes about a second per
//! gigabyte. So a file is open while it loses its last name, and a thread of its own closes it.
//!
//! The target of a rename is never open. An SMB share does not replace an open file, and Linux before 6.17 then deletes the
//! target and fails the rename. A large target gets a second name instead, which is removed afterwards.

use std::fs::{File, Metadata};
use std::io;
use std::ops::Deref;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::background::Lane;
use crate::log;

/// The extension of a complete file whose rename has failed after deleting the target.
pub(super) const UNPLACED: &str = "unplaced";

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

/// Renames a file. One that it replaces is freed in the background, if the file system has hard links. If the rename fails and
/// has deleted its target, the file is kept for [`super::remove_leftovers`].
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    rename_with(from, to, |from, to| std::fs::rename(from, to))
}

fn rename_with(from: &Path, to: &Path, rename: impl Fn(&Path, &Path) -> io::Result<()>) -> io::Result<()> {
    let (old, kept) = (to.symlink_metadata().ok().filter(Metadata::is_file), to.with_added_extension(UNPLACED));
    let spare = old.as_ref().filter(|old| old.len() >= LARGE).map(|_| to.with_file_name(temporary_name(to)));
    let spare = spare.filter(|spare| std::fs::hard_link(to, spare).is_ok());
    let mut result = rename(from, to);
    if result.is_err() && old.is_some() && !to.is_file() {
        // Another process had the target open. Its name may stay blocked until that process closes it.
        result = rename(from, to);
    }
    if result.is_err() && (old.is_some() || kept.is_file()) && !to.is_file() && rename(from, &kept).is_ok() {
        log::warning(format!("A failed rename has deleted {}. Its new version is {}", to.display(), kept.display()));
    } else if result.is_ok() && old.is_none() {
        let _ = remove(&kept);
    }
    spare.inspect(|spare| _ = remove(spare));
    result
}

/// A name that [`super::remove_leftovers`] recognizes, with the extension of `target`.
pub(super) fn temporary_name(target: &Path) -> PathBuf {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let name = PathBuf::from(format!("temp-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed)));
    name.with_extension(target.extension().unwrap_or_default())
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
    fn a_rename_that_deletes_its_target_keeps_the_new_file() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("temp-1-1.rdb"), dir.path().join("dump.rdb"));
        for failures in [1, 2] {
            std::fs::write(&from, "new").and_then(|()| std::fs::write(&to, "old")).unwrap();
            let left = std::cell::Cell::new(failures);
            let result = rename_with(&from, &to, |from, to| match left.replace((left.get() - 1).max(0)) {
                0 => std::fs::rename(from, to),
                _ => std::fs::remove_file(to).and(Err(io::ErrorKind::NotFound.into())),
            });
            assert_eq!(result.is_ok(), failures == 1);
            crate::files::remove_leftovers(dir.path());
            assert_eq!(std::fs::read(&to).unwrap(), b"new");
            assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
        }
    }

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
        let is_open = |to: &Path| {
            let mut targets =
                std::fs::read_dir("/proc/self/fd").unwrap().flatten().flat_map(|it| it.path().read_link());
            targets.any(|target| target == to)
        };
        let ways: [&dyn Fn(); 5] = [
            &|| {
                std::fs::write(dir.path().join("new"), "new").unwrap();
                let rename = |from: &Path, to: &Path| {
                    assert!(!is_open(to), "an SMB share would not replace it");
                    std::fs::rename(from, to)
                };
                rename_with(&dir.path().join("new"), &path, rename).unwrap();
            },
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
