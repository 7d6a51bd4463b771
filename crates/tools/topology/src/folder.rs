//! The folder of a topology, and the file in it that tells what it is.
//!
//! ```text
//!   shape primary-replica
//!   base-port 7000
//!   primaries 1
//!   replicas 2
//!   names by-number
//!   formed yes
//! ```
//!
//! The last line comes when the nodes have been made a cluster of. From then on what they are to each other is their own matter.
//! When a cluster grows, its new sizes are added, where the last line of a kind counts, and `members`: how many nodes it has already.
//!
//! While `up` or `down` works on a folder it holds a lock on that file, so that two of them do not meet.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use crate::error::{Damage, Error};
use crate::shape::{Shape, Sizes};

pub const FILE: &str = "topology";

const HEAD: &str = "# Made by `rubellite up`; `rubellite down` and the next `rubellite up` read it.\n";

const FORMED: &str = "formed yes\n";
const BY_NUMBER: &str = "names by-number\n";

/// A topology on disk, locked until dropped.
#[derive(Debug)]
pub struct Folder {
    /// Absolute.
    pub path: PathBuf,
    pub shape: Shape,
    pub sizes: Sizes,
    /// Whether the nodes were made what the shape wants of them, all the way.
    pub is_formed: bool,
    /// How many of the nodes, the first ones, are members of a cluster that grows; `None`: all.
    pub members: Option<usize>,
    /// Nobody else works on it while this is open.
    lock: File,
}

/// Closing is not enough: a program that another thread is starting has a copy of the descriptor until its `exec`.
impl Drop for Folder {
    fn drop(&mut self) {
        let _ = self.lock.unlock();
    }
}

impl Folder {
    /// The topology in a folder; `None` if there is none.
    pub fn open(path: &Path) -> Result<Option<Folder>, Error> {
        let file = path.join(FILE);
        let mut lock = match File::open(&file) {
            Ok(lock) => lock,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::file(&file)(error)),
        };
        take(&lock, path)?;
        let mut text = String::new();
        lock.read_to_string(&mut text).map_err(Error::file(&file))?;
        let known = understand(&text).map_err(|reason| Error::Damaged { path: file.clone(), reason })?;
        let Known { shape, sizes, is_formed, members } = known;
        let path = fs::canonicalize(path).map_err(Error::file(path))?;
        Ok(Some(Folder { path, shape, sizes, is_formed, members, lock }))
    }

    pub fn existing(path: &Path) -> Result<Folder, Error> {
        Folder::open(path)?.ok_or_else(|| Error::NoTopology(path.to_owned()))
    }

    /// Makes a new one.
    pub fn create(path: &Path, shape: Shape, sizes: Sizes) -> Result<Folder, Error> {
        let failed = Error::file(path);
        fs::create_dir_all(path).map_err(failed)?;
        let mut lock = OpenOptions::new().write(true).create_new(true).open(path.join(FILE)).map_err(failed)?;
        take(&lock, path)?;
        lock.write_all(describe(shape, &sizes).as_bytes()).map_err(failed)?;
        let path = fs::canonicalize(path).map_err(failed)?;
        Ok(Folder { path, shape, sizes, is_formed: false, members: None, lock })
    }

    /// Writes down that the nodes need not be formed again.
    pub fn note_formed(&self) -> Result<(), Error> {
        self.add(FORMED)
    }

    /// Writes down that there are to be more nodes, of which the first `members` are there.
    pub fn grow(&mut self, sizes: Sizes, members: usize) -> Result<(), Error> {
        self.add(&format!("primaries {}\nreplicas {}\nmembers {members}\n", sizes.primaries, sizes.replicas))?;
        (self.sizes, self.members) = (sizes, Some(members));
        Ok(())
    }

    /// Writes down that so many nodes are members.
    pub fn note_members(&self, members: usize) -> Result<(), Error> {
        self.add(&format!("members {members}\n"))
    }

    fn add(&self, lines: &str) -> Result<(), Error> {
        let file = self.path.join(FILE);
        let written = OpenOptions::new().append(true).open(&file).and_then(|mut file| file.write_all(lines.as_bytes()));
        written.map_err(Error::file(&file))
    }
}

fn take(lock: &File, path: &Path) -> Result<(), Error> {
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => Error::Locked(path.to_owned()),
        TryLockError::Error(error) => Error::file(path)(error),
    })
}

fn describe(shape: Shape, sizes: &Sizes) -> String {
    let Sizes { base_port, sites, primaries, replicas, named_by_role } = sizes;
    let sites = if *sites > 1 { format!("sites {sites}\n") } else { String::new() };
    let names = if *named_by_role { "" } else { BY_NUMBER };
    format!(
        "{HEAD}shape {}\nbase-port {base_port}\n{sites}primaries {primaries}\nreplicas {replicas}\n{names}",
        shape.name()
    )
}

/// What the file tells.
#[derive(Debug)]
struct Known {
    shape: Shape,
    sizes: Sizes,
    is_formed: bool,
    members: Option<usize>,
}

fn understand(text: &str) -> Result<Known, Damage> {
    let (mut is_formed, mut named_by_role, mut members) = (false, true, None);
    let (mut shape, mut base_port, mut sites, mut primaries, mut replicas) = (None, None, Some(1), None, None);
    for line in text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()) {
        let not_understood = || Damage::Line(line.to_owned());
        let (name, value) = line.split_once(' ').ok_or_else(not_understood)?;
        let size = || value.parse::<u16>().map(Some).map_err(|_| not_understood());
        match name {
            "shape" => shape = Some(Shape::named(value)?),
            "base-port" => base_port = size()?,
            "sites" => sites = size()?,
            "primaries" => primaries = size()?,
            "replicas" => replicas = size()?,
            "formed" if value == "yes" => is_formed = true,
            "names" if value == "by-number" => named_by_role = false,
            "members" => members = Some(value.parse().map_err(|_| not_understood())?),
            _ => return Err(not_understood()),
        }
    }
    let sizes = base_port.zip(sites).zip(primaries).zip(replicas);
    let sizes = sizes.map(|(((base_port, sites), primaries), replicas)| Sizes {
        base_port,
        sites,
        primaries,
        replicas,
        named_by_role,
    });
    let known = shape.zip(sizes).map(|(shape, sizes)| Known { shape, sizes, is_formed, members });
    known.ok_or(Damage::Incomplete)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn what_was_written_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/t");
        assert!(Folder::open(&path).unwrap().is_none());
        let sizes = Sizes { base_port: 7000, sites: 1, primaries: 1, replicas: 2, named_by_role: false };
        let folder = Folder::create(&path, Shape::PrimaryReplica, sizes).unwrap();
        assert!(folder.path.is_absolute());
        assert_matches!(Folder::open(&path), Err(Error::Locked(_)));
        let _inherited = folder.lock.try_clone().unwrap();
        drop(folder);
        let folder = Folder::open(&path).unwrap().unwrap();
        assert_eq!((folder.shape, folder.sizes, folder.is_formed), (Shape::PrimaryReplica, sizes, false));
        folder.note_formed().unwrap();
        drop(folder);
        let mut folder = Folder::open(&path).unwrap().unwrap();
        assert!(folder.is_formed && folder.members.is_none());
        let more = Sizes { replicas: 3, ..sizes };
        folder.grow(more, 3).unwrap();
        drop(folder);
        let folder = Folder::open(&path).unwrap().unwrap();
        assert_eq!((folder.sizes, folder.members, folder.is_formed), (more, Some(3), true));
        drop(folder);
        assert!(Folder::create(&path, Shape::Cluster, sizes).is_err());
    }

    #[test]
    fn a_folder_of_old_has_the_names_of_old() {
        let known = understand("shape sentinel\nbase-port 7000\nprimaries 1\nreplicas 2\nformed yes\n").unwrap();
        assert!(known.sizes.named_by_role);
    }

    #[test]
    fn nonsense_is_refused() {
        for text in
            ["", "shape ring", "shape cluster", "shape cluster\nnode a", "shape cluster\nreplicas many", "shape"]
        {
            assert!(understand(text).is_err(), "{text:?}");
        }
    }
}
