//! `file://`: each object is a file, which is synced with its directory before it counts as written.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use archive::{Object, Store, StoreError};

pub(crate) struct Directory(PathBuf);

fn failed(error: io::Error) -> StoreError {
    StoreError::Failed(error.to_string())
}

fn create_directories(path: &Path) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|_| !path.is_dir()) else { return Ok(()) };
    create_directories(parent)?;
    fs::create_dir_all(path)?;
    File::open(parent)?.sync_all()
}

impl Directory {
    pub fn new(root: &Path) -> Self {
        Directory(root.to_owned())
    }

    fn collect(&self, directory: &str, after: &str, objects: &mut Vec<Object>) -> io::Result<()> {
        for entry in fs::read_dir(self.0.join(directory))? {
            let entry = entry?;
            let name = entry.file_name();
            let Some(name) = name.to_str().filter(|name| !name.starts_with('.') && *name != "lost+found") else {
                continue;
            };
            let key = if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") };
            let result = match entry.file_type()?.is_dir() {
                true => self.collect(&key, after, objects),
                false if *key > *after => entry.metadata().map(|meta| objects.push(Object { key, size: meta.len() })),
                false => Ok(()),
            };
            ignore_missing(result)?;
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
        create_directories(directory).map_err(failed)?;
        // As for snapshot files, the umask decides who may read.
        let mode = fs::Permissions::from_mode(0o666);
        let mut file =
            tempfile::Builder::new().prefix(".partial-").permissions(mode).tempfile_in(directory).map_err(failed)?;
        let mut source = io::BufReader::with_capacity(1 << 20, bytes);
        io::copy(&mut source, file.as_file_mut()).and_then(|_| file.as_file().sync_all()).map_err(failed)?;
        match file.persist_noclobber(&path) {
            Err(refused) if refused.error.kind() == ErrorKind::AlreadyExists => Err(StoreError::Exists),
            Err(refused) => Err(failed(refused.error)),
            Ok(_) => File::open(directory).and_then(|directory| directory.sync_all()).map_err(failed),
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
        let mut objects = Vec::new();
        ignore_missing(self.collect(directory, after, &mut objects)).map_err(failed)?;
        Ok(objects)
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        let path = self.0.join(key);
        ignore_missing(fs::remove_file(&path)).map_err(failed)?;
        // This succeeds only after the last object of a history.
        let _ = path.parent().map(fs::remove_dir);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
