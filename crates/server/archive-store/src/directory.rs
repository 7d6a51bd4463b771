//! `file://`: each object is a file, which is synced with its directory before it counts as written.
//!
//! A directory can only be read whole, however few names are wanted. So each upload of a log leaves its name in the file `.newest`,
//! which replicas read instead. That file is only a hint: it is not synced, and releases up to 0.8.0 do not write it.

use std::collections::BTreeMap;
use std::fs::{self, DirEntry, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, UNIX_EPOCH};

use archive::format::Log;
use archive::{Listing, Object, Store, StoreError};
use runtime::files::{Access, create_directory, sync_directory};

use crate::sort::sorted;

/// The start of the name of a file that is being written.
const PARTIAL: &str = ".partial-";
const NEWEST: &str = ".newest";
const LOG: &str = "log-";

pub(crate) struct Directory {
    root: PathBuf,
    /// By history, the newest log that a reading of all names has found. A power failure can leave the hint behind it.
    found: Mutex<BTreeMap<String, String>>,
}

fn failed(error: io::Error) -> StoreError {
    match error.kind() {
        ErrorKind::PermissionDenied => StoreError::Denied(error.to_string()),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => StoreError::Full(error.to_string()),
        ErrorKind::ReadOnlyFilesystem => {
            StoreError::Failed(format!("{error}; under systemd, add the archive's directory to ReadWritePaths"))
        }
        _ => StoreError::Failed(error.to_string()),
    }
}

impl Directory {
    pub fn new(root: &Path) -> Self {
        Directory { root: root.to_owned(), found: Mutex::default() }
    }

    /// The keys of a directory's entries, in no order. Those of subdirectories end with `/`.
    fn entries(&self, directory: &str) -> impl Iterator<Item = io::Result<String>> + use<> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let key = move |entry: io::Result<DirEntry>| {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { return Ok(None) };
            Ok(match entry.file_type()?.is_dir() {
                true if name.starts_with('.') || name == "lost+found" => None,
                true => Some(format!("{prefix}{name}/")),
                false => Some([&*prefix, &name].concat()),
            })
        };
        let (entries, error) =
            fs::read_dir(self.root.join(directory)).map_or_else(|it| (None, Some(it)), |it| (Some(it), None));
        let entries = entries.into_iter().flatten().chain(error.map(Err));
        entries
            .filter_map(move |entry| key(entry).or_else(|error| ignore_missing(Err(error)).map(|()| None)).transpose())
    }

    fn object(&self, key: String) -> Result<Option<Object>, StoreError> {
        match fs::metadata(self.root.join(&key)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            meta => Ok(Some(Object { size: meta.map_err(failed)?.len(), key })),
        }
    }
}

fn name(key: &str) -> &str {
    key.rsplit('/').next().unwrap_or(key)
}

/// Overwrites the hint in place, which needs no new block or inode. A hint that cannot be updated is removed.
fn note_newest(directory: &Path, name: &str) -> io::Result<()> {
    let path = directory.join(NEWEST);
    let file = Access::Data.creating().write(true).open(&path);
    file.and_then(|mut file| file.write_all(format!("{name:79}\n").as_bytes()))
        .or_else(|_| ignore_missing(fs::remove_file(path)))
}

/// Retention may delete a file at any time.
fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| (error.kind() == ErrorKind::NotFound).ok_or(error))
}

impl Store for Directory {
    fn put(&self, key: &str, _: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        let path = self.root.join(key);
        let directory = path.parent().unwrap_or(&self.root);
        create_directory(directory).map_err(failed)?;
        let mode = fs::Permissions::from_mode(Access::Data.mode());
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
            Ok(_) if name(key).starts_with(LOG) => {
                sync_directory(directory).and_then(|()| note_newest(directory, name(key))).map_err(failed)
            }
            Ok(_) => sync_directory(directory).map_err(failed),
        }
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        let mut bytes = Vec::new();
        let read = File::open(self.root.join(key)).and_then(|mut file| {
            file.seek(SeekFrom::Start(range.start))?;
            file.take(range.end - range.start).read_to_end(&mut bytes)
        });
        match read {
            Err(error) if error.kind() == ErrorKind::NotFound => Err(StoreError::NotFound),
            read => read.map(|_| bytes).map_err(failed),
        }
    }

    fn list<'a>(&'a self, directory: &str, after: &str, before: &str) -> Listing<'a> {
        let is_wanted = |key: &str| {
            !name(key).starts_with('.') && key < before && (key > after || key.ends_with('/') && after.starts_with(key))
        };
        let keys = self.entries(directory).filter(|key| key.as_ref().map_or(true, |key| is_wanted(key)));
        let entries = sorted(keys.map(|key| Ok(Object { key: key.map_err(failed)?, size: 0 })));
        let (after, before) = (after.to_owned(), before.to_owned());
        Box::new(entries.flat_map(move |entry| match entry {
            Ok(Object { key, .. }) if key.ends_with('/') => self.list(&key[..key.len() - 1], &after, &before),
            entry => Box::new(entry.and_then(|entry| self.object(entry.key)).transpose().into_iter()),
        }))
    }

    fn directories(&self, directory: &str) -> Result<Vec<String>, StoreError> {
        let keys: Vec<String> = self.entries(directory).collect::<Result<_, _>>().map_err(failed)?;
        Ok(keys.iter().filter_map(|key| Some(name(key.strip_suffix('/')?).to_owned())).collect())
    }

    fn newest_log(&self, directory: &str) -> Result<Option<Object>, StoreError> {
        let all_found = || self.found.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        let hint = self.get(&format!("{directory}/{NEWEST}"), 0..80).unwrap_or_default();
        let hint = String::from_utf8_lossy(&hint);
        let found = all_found().get(directory).cloned().filter(|_| Log::parse(hint.trim()).is_some());
        if let Some(found) = found
            && let Some(log) = self.object(found.max(format!("{directory}/{}", hint.trim())))?
        {
            return Ok(Some(log));
        }
        let mut newest = None;
        for key in self.entries(directory) {
            newest = newest.max(Some(key.map_err(failed)?).filter(|key| Log::parse(name(key)).is_some()));
        }
        let Some(key) = newest else { return Ok(None) };
        all_found().insert(directory.to_owned(), key.clone());
        self.object(key)
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        let path = self.root.join(key);
        ignore_missing(fs::remove_file(&path)).map_err(failed)?;
        if !name(key).starts_with(LOG) && !name(key).starts_with("base-") {
            // Only a history that has expired loses its descriptions.
            let _ = fs::remove_file(path.with_file_name(NEWEST));
        }
        // This succeeds only after the last object of a history.
        let _ = path.parent().map(fs::remove_dir);
        Ok(())
    }

    fn remove_abandoned(&self, directory: &str, before: i64) -> Result<usize, StoreError> {
        let (time, mut removed) = (UNIX_EPOCH + Duration::from_millis(before.max(0) as u64), 0);
        for key in self.entries(directory) {
            let key = key.map_err(failed)?;
            if let Some(subdirectory) = key.strip_suffix('/') {
                removed += self.remove_abandoned(subdirectory, before)?;
            } else if name(&key).starts_with(PARTIAL) {
                let path = self.root.join(key);
                let is_old = fs::metadata(&path).and_then(|meta| meta.modified()).is_ok_and(|it| it < time);
                removed += usize::from(is_old && fs::remove_file(path).is_ok());
            }
        }
        Ok(removed)
    }
}

#[cfg(test)]
mod tests {
    use archive::END;

    use super::*;

    fn log(n: u64) -> String {
        format!("main/h/log-{n:020}-{:020}-{n}", n + 1)
    }

    #[test]
    fn a_listing_of_many_batches_is_in_order() {
        let root = tempfile::tempdir().expect("a directory");
        let store = Directory::new(root.path());
        let mut keys =
            Vec::from_iter((0..40).map(log).chain(["main/h.json", "main/h0", "main/i/a b"].map(String::from)));
        keys.iter().for_each(|key| store.put(key, 0, &mut io::empty()).unwrap());
        keys.sort();
        let list = |after, before| Vec::from_iter(store.list("", after, before).map(|object| object.unwrap().key));
        assert_eq!(list("", END), keys);
        assert_eq!(list(&keys[5], &keys[30]), keys[6..30]);
    }

    #[test]
    fn the_newest_log_is_found_whatever_the_hint_says() {
        let root = tempfile::tempdir().expect("a directory");
        let (writer, reader) = (Directory::new(root.path()), Directory::new(root.path()));
        let (hint, newest) =
            (root.path().join("main/h/.newest"), || reader.newest_log("main/h").unwrap().map(|it| it.key));
        assert_eq!(newest(), None);
        writer.put(&log(1), 0, &mut io::empty()).unwrap();
        // As after a power failure, the hint lacks this log.
        File::create(root.path().join(log(2))).unwrap();
        assert_eq!([newest(), newest()], [Some(log(2)), Some(log(2))]);
        writer.put(&log(3), 0, &mut io::empty()).unwrap();
        File::create(root.path().join(log(4))).unwrap();
        assert_eq!(newest(), Some(log(3)), "the names are not read again");
        for (n, text) in [(5, ""), (6, "../../x"), (7, name(&log(99)))] {
            File::create(root.path().join(log(n))).unwrap();
            fs::write(&hint, text).unwrap();
            assert_eq!(newest(), Some(log(n)));
        }
        (1..=7).map(log).chain(["main/h/parent.json".to_owned()]).for_each(|key| writer.delete(&key).unwrap());
        assert!(!root.path().join("main/h").exists());
    }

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
        assert_eq!(store.list("", "", END).next(), None);
        assert_eq!(store.put("a/b/c", 3, &mut &b"one"[..]), Ok(()));
        assert_eq!(store.put("a/b/c", 3, &mut &b"two"[..]), Err(StoreError::Exists));
        assert_eq!(store.get("a/b/c", 1..100), Ok(b"ne".to_vec()));
        assert_eq!(store.list("a", "a/b/b", END).next(), Some(Ok(Object { key: "a/b/c".into(), size: 3 })));
        assert_eq!(store.list("a", "a/b/c", END).next(), None);
        assert_eq!(store.delete("a/b/c").and_then(|()| store.get("a/b/c", 0..1)), Err(StoreError::NotFound));
    }
}
