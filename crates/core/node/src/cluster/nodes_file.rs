//! The file in which a node keeps what it knows of its cluster.
//!
//! Two copies: the newest, and the one before it under the same name with `.previous` behind. When the first is damaged, it is
//! kept under `.damaged` and the second takes its place. The newest is written aside and renamed, so that there is always one that is whole; and it is
//! guarded by a lock in a file beside it, so that two processes that were given the same file do not become one node.
//!
//! Its name may be relative: when the working directory changes it moves there, and the lock with it.

use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use config::Config;
use parking_lot::Mutex;
use platform::disk::{self, Disk, DiskError, Lock, Making};
use statefile::{DAMAGED, NODES_LOCK, NODES_PREVIOUS, SET_ASIDE};

/// The newest copy and the one before it, as far as there are any.
pub struct Copies {
    pub newest: Option<Vec<u8>>,
    pub previous: Option<Vec<u8>>,
}

/// The file of a node. Nobody else uses it until [`NodesFile::release`].
pub struct NodesFile {
    disk: Arc<dyn Disk>,
    place: Mutex<Place>,
}

/// Where it is now.
struct Place {
    path: PathBuf,
    lock: Option<Lock>,
}

/// Where the file is under a configuration, whatever the working directory is later.
fn path(config: &Config) -> PathBuf {
    let path = disk::path(&config.general.dir).join(disk::path(&config.cluster.config_file));
    path.components().filter(|part| *part != Component::CurDir).collect()
}

impl NodesFile {
    /// Locks the file that the configuration names. The error is for the log.
    pub fn open(disk: Arc<dyn Disk>, config: &Config) -> Result<NodesFile, String> {
        let path = path(config);
        let lock = Some(lock(&*disk, &path)?);
        Ok(NodesFile { disk, place: Mutex::new(Place { path, lock }) })
    }

    /// The working directory has changed. If the name is relative, the file goes along.
    pub fn follow(&self, config: &Config) -> Result<(), String> {
        let (disk, new) = (&*self.disk, path(config));
        let mut place = self.place.lock();
        if new == place.path {
            return Ok(());
        }
        let held = lock(disk, &new)?;
        let (ours, there) = (read(disk, &place.path)?.unwrap_or_default(), read(disk, &new)?.unwrap_or_default());
        if !there.is_empty() && node_name(&there) != node_name(&ours) {
            return Err(log_text::cluster_node::of_another(&new.display().to_string()));
        }
        let failed = |e: DiskError| log_text::cluster_node::cannot_write(&new.display().to_string(), &e.text);
        for file in [&NODES_PREVIOUS, &SET_ASIDE] {
            match disk.copy(&file.beside(&place.path), &file.beside(&new)) {
                Err(e) if e.kind != ErrorKind::NotFound => return Err(failed(e)),
                _ => {}
            }
        }
        disk.replace_copy(&new, &place.path, &ours).map_err(failed)?;
        *place = Place { path: new, lock: Some(held) };
        Ok(())
    }

    /// Both copies, as far as there are any.
    pub fn path(&self) -> PathBuf {
        self.place.lock().path.clone()
    }

    pub fn read(&self) -> Result<Copies, String> {
        let (disk, place) = (&*self.disk, self.place.lock());
        // A crash leaves the newest, whole or not. Who has deleted it wants a new node.
        if disk.len(&place.path).is_none() {
            return Ok(Copies { newest: None, previous: None });
        }
        Ok(Copies { newest: read(disk, &place.path)?, previous: read(disk, &NODES_PREVIOUS.beside(&place.path))? })
    }

    /// Keeps the damaged newest copy beside the file, and puts the `previous` one in its place, so that the next save does not
    /// overwrite the only good copy with the damaged one. Returns the warning for the log.
    pub fn restore(&self, damaged: &[u8], previous: &[u8], why: &str) -> Result<String, String> {
        let place = self.place.lock();
        let (path, shown) = (&place.path, place.path.display().to_string());
        let kept = self.disk.replace_copy(&DAMAGED.beside(path), path, damaged);
        let restored = kept.and_then(|()| self.disk.replace(path, previous));
        restored.map_err(|e| log_text::cluster_node::cannot_restore(&shown, why, &e.text))?;
        Ok(log_text::cluster_node::restored(&shown, why))
    }

    /// Replaces the newest copy; with `keep`, what was the newest is the previous one afterwards. Without `fsync` the system
    /// may take its time.
    pub fn save(&self, bytes: &[u8], fsync: bool, keep: bool) -> Result<(), String> {
        let place = self.place.lock();
        let path = &place.path;
        let write = || {
            let mut file = self.disk.create(path, Making::default())?;
            file.write(bytes)?;
            if keep {
                self.disk.keep(path, &NODES_PREVIOUS.beside(path))?;
            }
            if fsync { file.commit() } else { file.commit_soon() }
        };
        write().map_err(|e| log_text::cluster_node::cannot_write(&path.display().to_string(), &e.text))
    }

    /// The next process may have it.
    pub fn release(&self) {
        self.place.lock().lock = None;
    }
}

fn lock(disk: &dyn Disk, path: &Path) -> Result<Lock, String> {
    let shown = path.display().to_string();
    match disk.lock(&NODES_LOCK.beside(path)) {
        Ok(lock) => lock.ok_or_else(|| log_text::cluster_node::locked(&shown)),
        Err(e) => Err(log_text::cluster_node::cannot_lock(&shown, &e.text)),
    }
}

fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<u8>>, String> {
    let failed = |e: DiskError| log_text::cluster_node::cannot_read(&path.display().to_string(), &e.text);
    Ok(disk.read(path).map_err(failed)?.filter(|bytes| !bytes.is_empty()))
}

/// The name of the node whose file this is.
fn node_name(file: &[u8]) -> Option<&[u8]> {
    let own = |line: &&[u8]| line.windows(6).any(|word| word == b"myself");
    file.split(|byte| *byte == b'\n').find(own)?.split(|byte| *byte == b' ').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_known_by_the_line_about_itself() {
        let file = b"aaa 1.2.3.4:1@2 master - 0 0 1 connected\nbbb :0@0 myself,master - 0 0 0 connected\nvars 1\n";
        assert_eq!(node_name(file), Some(&b"bbb"[..]));
        assert_eq!(node_name(b"vars currentEpoch 0\n"), None);
    }
}
