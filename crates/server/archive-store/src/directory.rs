//! `file://`: each object is a file, which is synced with its directory before it counts as written.

use std::fs::{self, DirEntry, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use archive::{Object, Store, StoreError};
use runtime::files::{create_directory, sync_directory};

/// The start of the name of a file that is being written.
const PARTIAL: &str = ".partial-";

pub(crate) struct Directory(PathBuf);

fn failed(error: io::Error) -> StoreError {
    match error.kind() {
        ErrorKind::PermissionDenied => StoreError::Denied(error.to_string()),
        ErrorKind::ReadOnlyFilesystem => {
            StoreError::Failed(format!("{error}; under systemd, add the archive's directory to ReadWritePaths"))
        }
        _ => StoreError::Failed(error.to_string()),
    }
}

impl Directory {
    pub fn new(root: &Path) -> Self {
        Directory(root.to_owned())
    }

    /// Visits each file in and below a directory, with its name and its key.
    fn walk(
        &self,
        directory: &str,
        visit: &mut impl FnMut(&DirEntry, &str, String) -> io::Result<()>,
    ) -> io::Result<()> {
        for entry in fs::read_dir(self.0.join(directory))? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            let key = if directory.is_empty() { name.clone() } else { format!("{directory}/{name}") };
            ignore_missing(match entry.file_type()?.is_dir() {
                true if name.starts_with('.') || name == "lost+found" => Ok(()),
                true => self.walk(&key, visit),
                false => visit(&entry, &name, key),
            })?;
        }
        Ok(())
    }
}

/// Retention may delete a file at any time.
fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

impl Store for Directory {
    fn put(&self, key: &str, _: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        let path = self.0.join(key);
        let directory = path.parent().unwrap_or(&self.0);
        create_directory(directory).map_err(failed)?;
        // As for snapshot files, the umask decides who may read.
        let mode = fs::Permissions::from_mode(0o666);
        let mut file =
            tempfile::Builder::new().prefix(PARTIAL).permissions(mode).tempfile_in(directory).map_err(failed)?;
        let mut source = io::BufReader::with_capacity(1 << 20, bytes);
        io::copy(&mut source, file.as_file_mut()).and_then(|_| file.as_file().sync_all()).map_err(failed)?;
        match file.persist_noclobber(&path) {
            Err(refused) if refused.error.kind() == ErrorKind::AlreadyExists => {
                // The call that created it may have failed at this step.
                sync_directory(directory).map_err(failed).and(Err(StoreError::Exists))
            }
            Err(refused) => Err(failed(refused.error)),
            Ok(_) => sync_directory(directory).map_err(failed),
        }
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        let mut bytes = Vec::new();
        let read = File::open(self.0.join(key)).and_then(|mut file| {
            file.seek(SeekFrom::Start(range.start))?;
            file.take(range.end - range.start).read_to_end(&mut bytes)
        });
        match read {
            Err(error) if error.kind() == ErrorKind::NotFound => Err(StoreError::NotFound),
            read => read.map(|_| bytes).map_err(failed),
        }
    }

    fn list(&self, directory: &str, after: &str) -> Result<Vec<Object>, StoreError> {
        self.list_first(directory, after, usize::MAX)
    }

    fn list_first(&self, directory: &str, after: &str, limit: usize) -> Result<Vec<Object>, StoreError> {
        let mut keys = Vec::new();
        let walked = self.walk(directory, &mut |_, name, key| {
            keys.extend((!name.starts_with('.') && *key > *after).then_some(key));
            Ok(())
        });
        ignore_missing(walked).map_err(failed)?;
        keys.sort_unstable();
        let objects = keys.into_iter().filter_map(|key| match fs::metadata(self.0.join(&key)) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            meta => Some(meta.map(|meta| Object { key, size: meta.len() }).map_err(failed)),
        });
        objects.take(limit).collect()
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        let path = self.0.join(key);
        ignore_missing(fs::remove_file(&path)).map_err(failed)?;
        // This succeeds only after the last object of a history.
        let _ = path.parent().map(fs::remove_dir);
        Ok(())
    }

    fn remove_abandoned(&self, directory: &str, before: i64) -> Result<usize, StoreError> {
        let (before, mut removed) = (UNIX_EPOCH + Duration::from_millis(before.max(0) as u64), 0);
        let walked = self.walk(directory, &mut |entry, name, _| {
            if name.starts_with(PARTIAL) && entry.metadata()?.modified()? < before {
                fs::remove_file(entry.path())?;
                removed += 1;
            }
            Ok(())
        });
        ignore_missing(walked).map(|()| removed).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_old_partial_files_are_abandoned() {
        let root = tempfile::tempdir().expect("a directory");
        let path = |name: &str| root.path().join("a/b").join(name);
        fs::create_dir_all(path("")).unwrap();
        let files = [(".partial-old", 1), (".partial-new", 3), ("object", 1)];
        for (name, time) in files {
            File::create(path(name)).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(time)).unwrap();
        }
        assert_eq!(Directory::new(root.path()).remove_abandoned("a", 2000), Ok(1));
        assert_eq!(files.map(|(name, _)| path(name).exists()), [false, true, true]);
    }

    #[test]
    fn an_object_is_never_overwritten() {
        let root = tempfile::tempdir().expect("a directory");
        let store = Directory::new(&root.path().join("new"));
        assert_eq!(store.list("", ""), Ok(Vec::new()));
        assert_eq!(store.put("a/b/c", 3, &mut &b"one"[..]), Ok(()));
        assert_eq!(store.put("a/b/c", 3, &mut &b"two"[..]), Err(StoreError::Exists));
        assert_eq!(store.get("a/b/c", 1..100), Ok(b"ne".to_vec()));
        assert_eq!(store.list("a", "a/b/b"), Ok(vec![Object { key: "a/b/c".into(), size: 3 }]));
        assert_eq!(store.list("a", "a/b/c"), Ok(Vec::new()));
        assert_eq!(store.delete("a/b/c").and_then(|()| store.get("a/b/c", 0..1)), Err(StoreError::NotFound));
    }
}
