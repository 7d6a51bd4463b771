//! A disk that forgets what was not synced.
//!
//! ```text
//!   append ─► bytes (what the process reads) ── sync ─► kept     power fails: kept, and some beginning of the rest
//!   rename, create ─► names ── sync of the folder ─► kept names  power fails: kept names, and some of the later ones
//! ```
//!
//! A process that is killed loses nothing here; a machine that loses its power does. It may do so between any two
//! operations: a *fuse* counts them, and when it burns through, nothing that the process does has an effect any more, on the
//! disk or in the network, until the machine is started again.
//!
//! A *full* disk takes part of what is appended. A *lying* one says that it has synced, and has not: then nothing can be
//! promised, and only what follows can be looked at. A *crowded* one has no room for another name.
//!
//! A *sick* one fails the fsyncs of the AOF. As on ext4, the blocks that were to be written then never reach the disk, even if
//! they are written and synced again, until they are truncated. Reads through the cache show them until the power fails.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use platform::disk::{
    AppendFile, Disk, DiskError, FixedFile, Lock, Making, NOT_THERE, NewFile, Operation, ReadFile, Result, ScratchFile,
    Stamp, Syncer,
};

use crate::random::Random;

/// A disk stores so many bytes together or not at all.
const SECTOR: usize = 512;

const FULL: &str = "No space left on device";
/// The end of the name of each list in a linearizable history.
const LIST: &[u8] = b":list";
const GONE: &str = "Input/output error";

#[derive(Clone, Default, Debug)]
struct Node {
    bytes: Vec<u8>,
    /// So much of it is on the disk for good, and this is its content if it was cut since.
    kept: Vec<u8>,
    /// The bytes of a failed fsync.
    dropped: Range<usize>,
}

impl Node {
    fn keep(&mut self) {
        self.kept = self.written_back();
    }

    /// The content after all dirty pages are written. In place of dropped ones, the disk has what it had, or zeros.
    fn written_back(&self) -> Vec<u8> {
        let mut bytes = self.bytes.clone();
        self.dropped.clone().for_each(|at| bytes[at] = self.kept.get(at).copied().unwrap_or(0));
        bytes
    }

    fn cut(&mut self, len: usize) {
        self.bytes.truncate(len);
        self.dropped = self.dropped.start.min(len)..self.dropped.end.min(len);
    }
}

#[derive(Clone, Debug)]
enum Change {
    Put(PathBuf, u32),
    Remove(PathBuf),
}

#[derive(Default, Debug)]
struct State {
    nodes: BTreeMap<u32, Node>,
    names: BTreeMap<PathBuf, u32>,
    kept_names: BTreeMap<PathBuf, u32>,
    /// What has happened to names since they were kept.
    pending: Vec<Change>,
    next: u32,
    is_full: bool,
    lies: bool,
    reorders: bool,
    is_sick: bool,
    is_crowded: bool,
    /// So many operations until the power fails.
    fuse: Option<u64>,
    is_dark: bool,
    power_failures: u32,
    delay_micros: u64,
    degraded_micros: u64,
    load_micros: u64,
    fails_writes: bool,
    has_reserve: bool,
    /// Only appends and small files fit.
    is_on_reserve: bool,
}

impl State {
    /// Counts an operation. False when there is no power.
    fn step(&mut self) -> bool {
        if let Some(left) = &mut self.fuse {
            *left = left.saturating_sub(1);
            self.is_dark |= *left == 0;
        }
        !self.is_dark
    }

    fn apply(names: &mut BTreeMap<PathBuf, u32>, change: &Change) {
        match change {
            Change::Put(path, node) => names.insert(path.clone(), *node),
            Change::Remove(path) => names.remove(path),
        };
    }

    fn change(&mut self, change: Change) {
        Self::apply(&mut self.names, &change);
        self.pending.push(change);
    }

    fn make(&mut self, path: &Path, bytes: Vec<u8>) -> u32 {
        self.next += 1;
        self.nodes.insert(self.next, Node { bytes, ..Node::default() });
        self.change(Change::Put(path.to_owned(), self.next));
        self.next
    }

    fn keep_names(&mut self) {
        if !self.lies {
            self.kept_names = self.names.clone();
            self.pending.clear();
        }
    }

    fn keep(&mut self, node: u32) {
        if self.lies {
            return;
        }
        if let Some(node) = self.nodes.get_mut(&node) {
            node.keep();
        }
    }

    fn node(&self, path: &Path) -> Option<&Node> {
        self.nodes.get(self.names.get(path)?)
    }
}

/// The files of a disk at one moment.
#[derive(Debug)]
pub struct Image(Vec<(PathBuf, Vec<u8>)>);

/// The disk of one machine. It outlives its processes.
#[derive(Clone, Default, Debug)]
pub struct SimDisk(Arc<Mutex<State>>);

impl SimDisk {
    /// Whether the power has failed in the middle of an operation.
    pub fn is_dark(&self) -> bool {
        self.0.lock().is_dark
    }

    /// The boot ID of its machine.
    pub fn boot_id(&self) -> String {
        self.0.lock().power_failures.to_string()
    }

    /// The power fails after so many operations.
    pub fn light(&self, operations: u64) {
        self.0.lock().fuse = Some(operations);
    }

    /// Nothing more fits, or there is room again.
    pub fn fill(&self, full: bool) {
        self.0.lock().is_full = full;
    }

    /// The same, except for the reserve if the server keeps one. The few writes of a run never use that up.
    pub fn fill_to_reserve(&self, full: bool) {
        let mut state = self.0.lock();
        (state.is_on_reserve, state.is_full) = (full && state.has_reserve, full && !state.has_reserve);
    }

    /// Whether writes and syncs succeed.
    pub fn is_writable(&self) -> bool {
        let state = self.0.lock();
        !(state.is_full || state.is_on_reserve || state.is_sick || state.fails_writes)
    }

    /// Every write fails with an I/O error, or succeeds again.
    pub fn fail_writes(&self, fails: bool) {
        self.0.lock().fails_writes = fails;
    }

    /// Sets how long each flush takes, also on a replica's link.
    pub fn degrade(&self, micros: u64) {
        self.0.lock().degraded_micros = micros;
    }

    /// That time, in microseconds.
    pub fn degradation(&self) -> u64 {
        self.0.lock().degraded_micros
    }

    /// Sets how long it takes to load the data, or to write a snapshot of them.
    pub fn set_load_time(&self, micros: u64) {
        self.0.lock().load_micros = micros;
    }

    /// That time, in microseconds. It is zero until a file has some of the clients' lists.
    pub fn load_time(&self) -> u64 {
        let state = self.0.lock();
        let has_list = |node: &Node| node.bytes.windows(LIST.len()).any(|bytes| bytes == LIST);
        let mut files = state.names.values().filter_map(|id| state.nodes.get(id));
        if state.load_micros > 0 && files.any(has_list) { state.load_micros } else { 0 }
    }

    /// It says that it syncs and does not, or does again.
    pub fn lie(&self, lies: bool) {
        self.0.lock().lies = lies;
    }

    /// Sets how much longer each piece of background work takes.
    pub fn set_delay(&self, micros: u64) {
        self.0.lock().delay_micros = micros;
    }

    /// That delay, in microseconds.
    pub fn delay(&self) -> u64 {
        let state = self.0.lock();
        state.delay_micros + state.degraded_micros
    }

    /// Syncing what was appended fails, or succeeds again.
    pub fn sicken(&self, sick: bool) {
        self.0.lock().is_sick = sick;
    }

    /// No new file can be opened, or one can again.
    pub fn crowd(&self, crowded: bool) {
        self.0.lock().is_crowded = crowded;
    }

    /// The power has failed: what is left.
    pub fn lose(&self, random: &mut Random) {
        let mut state = self.0.lock();
        let state = &mut *state;
        let mut names = state.kept_names.clone();
        state.power_failures += 1;
        // Changes of names reach the disk in their order, or not yet.
        let some = random.below(state.pending.len() as u64 + 1) as usize;
        state.pending[..some].iter().for_each(|change| State::apply(&mut names, change));
        state.names = names.clone();
        state.kept_names = names;
        state.pending.clear();
        for node in state.nodes.values_mut() {
            node.bytes = node.written_back();
            let same = node.bytes.starts_with(&node.kept);
            if same {
                let more = random.below((node.bytes.len() - node.kept.len()) as u64 + 1) as usize;
                node.bytes.truncate(node.kept.len() + more);
                if state.reorders && more > 0 && random.chance(300) {
                    let [a, b] = [(); 2].map(|()| node.kept.len() + random.below(more as u64) as usize);
                    let start = (a.min(b) / SECTOR * SECTOR).max(node.kept.len());
                    let end = (a.max(b) + 1).next_multiple_of(SECTOR).min(node.bytes.len());
                    node.bytes[start..end].fill(0);
                }
            } else {
                node.bytes.clone_from(&node.kept);
            }
            node.kept.clone_from(&node.bytes);
            node.dropped = 0..0;
        }
        let named: Vec<u32> = state.names.values().copied().collect();
        state.nodes.retain(|id, _| named.contains(id));
    }

    /// Opens a file for writing, and creates it if it does not exist.
    fn handle(&self, path: &Path) -> Result<Handle> {
        let (mut state, what) = (self.0.lock(), Use(Operation::Open, path));
        what.step(&mut state)?;
        let node = match state.names.get(path) {
            Some(node) => *node,
            None if state.is_crowded => return Err(what.full()),
            None => state.make(path, Vec::new()),
        };
        Ok(Handle { disk: self.clone(), node, path: path.to_owned() })
    }

    /// Somebody puts a file there, for good.
    pub fn place(&self, name: &str, bytes: Vec<u8>) {
        let mut state = self.0.lock();
        let node = state.make(Path::new(name), bytes);
        state.nodes.entry(node).and_modify(Node::keep);
        state.kept_names.insert(name.into(), node);
    }

    /// Removes every file except those named in `keep`.
    pub fn wipe(&self, keep: &[&str]) {
        let mut state = self.0.lock();
        state.names.retain(|path, _| keep.iter().any(|name| path.ends_with(name)));
        state.kept_names = state.names.clone();
        state.pending.clear();
    }

    /// Changes one element of the clients' lists in an incremental AOF file. False if there is none.
    pub fn flip_bit(&self, random: &mut Random) -> bool {
        let mut state = self.0.lock();
        let mut places = Vec::new();
        for (_, id) in state.names.iter().filter(|(path, _)| path.to_string_lossy().ends_with(".incr.aof")) {
            let bytes = &state.nodes[id].kept;
            let keys = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(LIST));
            // The key and the length of the element each end a line.
            places.extend(
                keys.filter_map(|key| Some((*id, (key..bytes.len()).filter(|at| bytes[at - 1] == b'\n').nth(1)?))),
            );
        }
        if places.is_empty() {
            return false;
        }
        let &(id, at) = random.pick(&places);
        state.nodes.entry(id).and_modify(|node| {
            node.bytes[at] ^= 1;
            node.kept[at] ^= 1;
        });
        true
    }

    /// From now on a power failure can leave sectors of zeros before later unsynced bytes.
    pub fn reorder_writes(&self) {
        self.0.lock().reorders = true;
    }

    /// A copy of all files, as a process would read them.
    pub fn image(&self) -> Image {
        let state = self.0.lock();
        Image(state.names.keys().filter_map(|path| Some((path.clone(), state.node(path)?.bytes.clone()))).collect())
    }

    /// Replaces all files with those of an image, except those named in `keep`.
    pub fn restore(&self, image: Image, keep: &[&str]) {
        self.wipe(keep);
        for (path, bytes) in image.0.into_iter().filter(|(path, _)| !keep.iter().any(|name| path.ends_with(name))) {
            self.place(&path.to_string_lossy(), bytes);
        }
    }

    /// All of a file, if there is one, whether there is power or not.
    pub fn look(&self, path: &Path) -> Option<Vec<u8>> {
        self.0.lock().node(path).map(|node| node.bytes.clone())
    }

    /// There is power again.
    pub fn restart(&self) {
        let mut state = self.0.lock();
        (state.fuse, state.is_dark) = (None, false);
    }
}

/// What a file is being used for when something fails.
struct Use<'p>(Operation, &'p Path);

impl Use<'_> {
    fn failed(&self, kind: ErrorKind, text: &str) -> DiskError {
        DiskError { operation: self.0, path: self.1.to_owned(), kind, text: text.to_owned() }
    }

    fn full(&self) -> DiskError {
        self.failed(ErrorKind::StorageFull, FULL)
    }

    fn gone(&self) -> DiskError {
        self.failed(ErrorKind::Other, GONE)
    }

    /// Counts an operation, if there is power.
    fn step(&self, state: &mut State) -> Result<()> {
        if state.step() && !state.fails_writes { Ok(()) } else { Err(self.gone()) }
    }
}

/// A file without a name, which ends with its process.
struct Scratch(Vec<u8>);

impl ScratchFile for Scratch {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
        let end = offset as usize + bytes.len();
        self.0.resize(self.0.len().max(end), 0);
        self.0[offset as usize..end].copy_from_slice(bytes);
        Ok(())
    }

    fn read_exact_at(&self, offset: u64, into: &mut [u8]) -> Result<()> {
        into.copy_from_slice(&self.0[offset as usize..][..into.len()]);
        Ok(())
    }
}

impl Disk for SimDisk {
    fn keep_reserve(&self, is_wanted: bool) {
        self.0.lock().has_reserve = is_wanted;
    }

    fn is_on_reserve(&self) -> bool {
        self.0.lock().is_on_reserve
    }

    fn scratch(&self) -> Result<Box<dyn ScratchFile>> {
        Ok(Box::new(Scratch(Vec::new())))
    }

    fn make_folder(&self, path: &Path) -> Result<PathBuf> {
        Ok(path.components().filter(|part| *part != Component::CurDir).collect())
    }

    fn append(&self, path: &Path) -> Result<Box<dyn AppendFile>> {
        Ok(Box::new(self.handle(path)?))
    }

    fn overwrite(&self, path: &Path) -> Result<Box<dyn FixedFile>> {
        Ok(Box::new(self.handle(path)?))
    }

    fn open(&self, path: &Path) -> Result<Option<Box<dyn ReadFile>>> {
        let state = self.0.lock();
        Ok(state.node(path).map(|node| {
            let reader: Box<dyn ReadFile> = Box::new(Reading { bytes: node.bytes.clone(), at: 0 });
            reader
        }))
    }

    fn open_uncached(&self, path: &Path) -> Option<Box<dyn ReadFile>> {
        Some(Box::new(Reading { bytes: self.0.lock().node(path)?.written_back(), at: 0 }))
    }

    /// Written aside, synced, renamed, the folder synced: the power may fail before each.
    fn create(&self, path: &Path, how: Making<'_>) -> Result<Box<dyn NewFile>> {
        let (mut state, what) = (self.0.lock(), Use(Operation::Open, path));
        if state.is_full || state.is_crowded {
            return Err(what.full());
        }
        what.step(&mut state)?;
        let temporary = how.temporary.map_or_else(|| path.with_extension("new"), |name| path.with_file_name(name));
        let node = state.make(&temporary, Vec::new());
        Ok(Box::new(Fresh { disk: self.clone(), node, temporary: Some(temporary), path: path.to_owned() }))
    }

    fn list(&self, directory: &Path) -> Result<Vec<PathBuf>> {
        Ok(self.0.lock().names.keys().filter(|path| path.parent() == Some(directory)).cloned().collect())
    }

    fn len(&self, path: &Path) -> Option<u64> {
        self.0.lock().node(path).map(|node| node.bytes.len() as u64)
    }

    fn stamp(&self, path: &Path) -> Option<Stamp> {
        self.0.lock().names.get(path).map(|node| Stamp { inode: u64::from(*node), modified: 0, created: 0 })
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        let (mut state, what) = (self.0.lock(), Use(Operation::Rename, to));
        what.step(&mut state)?;
        let Some(node) = state.names.get(from).copied() else {
            return Err(what.failed(ErrorKind::NotFound, NOT_THERE));
        };
        state.change(Change::Remove(from.to_owned()));
        state.change(Change::Put(to.to_owned(), node));
        Ok(())
    }

    fn take_place(&self, from: &Path, to: &Path) -> Result<()> {
        self.rename(from, to)?;
        self.sync_folder(to)
    }

    fn keep(&self, path: &Path, second: &Path) -> Result<()> {
        let mut state = self.0.lock();
        let Some(node) = state.names.get(path).copied() else { return Ok(()) };
        Use(Operation::Rename, second).step(&mut state)?;
        state.change(Change::Remove(second.to_owned()));
        state.change(Change::Put(second.to_owned(), node));
        Ok(())
    }

    fn copy(&self, from: &Path, to: &Path) -> Result<()> {
        let (mut state, what) = (self.0.lock(), Use(Operation::Write, to));
        what.step(&mut state)?;
        let bytes = state.node(from).map(|node| node.bytes.clone());
        let bytes = bytes.ok_or_else(|| what.failed(ErrorKind::NotFound, NOT_THERE))?;
        let node = state.make(to, bytes);
        state.nodes.entry(node).and_modify(Node::keep);
        Ok(())
    }

    fn remove(&self, path: &Path) {
        let mut state = self.0.lock();
        if state.step() {
            state.change(Change::Remove(path.to_owned()));
        }
    }

    fn cut(&self, path: &Path, len: u64) -> Result<()> {
        let mut state = self.0.lock();
        Use(Operation::Write, path).step(&mut state)?;
        let node = state.names.get(path).copied();
        if let Some(node) = node.and_then(|node| state.nodes.get_mut(&node)) {
            node.cut(len as usize);
        }
        Ok(())
    }

    fn sync_folder(&self, path: &Path) -> Result<()> {
        let mut state = self.0.lock();
        Use(Operation::Sync, path).step(&mut state)?;
        state.keep_names();
        Ok(())
    }

    /// One machine has one server.
    fn lock(&self, _: &Path) -> Result<Option<Lock>> {
        Ok(Some(Box::new(())))
    }

    fn pause(&self, _: Duration) {}
}

struct Handle {
    disk: SimDisk,
    node: u32,
    path: PathBuf,
}

impl Handle {
    fn begin(&self, operation: Operation) -> (MutexGuard<'_, State>, Use<'_>) {
        (self.disk.0.lock(), Use(operation, &self.path))
    }
}

impl FixedFile for Handle {
    fn overwrite(&mut self, bytes: &[u8]) -> Result<()> {
        let (mut state, what) = self.begin(Operation::Write);
        what.step(&mut state)?;
        let is_full = state.is_full;
        match state.nodes.get_mut(&self.node) {
            Some(node) if is_full && node.bytes.len() < bytes.len() => return Err(what.full()),
            Some(node) => {
                node.cut(bytes.len());
                node.bytes = bytes.to_vec();
            }
            None => {}
        }
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        AppendFile::sync(self)
    }
}

impl AppendFile for Handle {
    fn len(&self) -> u64 {
        self.disk.0.lock().nodes.get(&self.node).map_or(0, |node| node.bytes.len() as u64)
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let (mut state, what) = self.begin(Operation::Write);
        what.step(&mut state)?;
        let taken = if state.is_full { bytes.len() / 2 } else { bytes.len() };
        if let Some(node) = state.nodes.get_mut(&self.node) {
            node.bytes.extend_from_slice(&bytes[..taken]);
        }
        if taken < bytes.len() { Err(what.full()) } else { Ok(()) }
    }

    fn truncate(&mut self, len: u64) -> Result<()> {
        let (mut state, what) = self.begin(Operation::Write);
        what.step(&mut state)?;
        if let Some(node) = state.nodes.get_mut(&self.node) {
            node.cut(len as usize);
        }
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        let (mut state, what) = self.begin(Operation::Sync);
        what.step(&mut state)?;
        if state.is_sick {
            if let Some(node) = state.nodes.get_mut(&self.node) {
                let clean = node.bytes.iter().zip(&node.kept).take_while(|(cached, kept)| cached == kept).count();
                let start = if node.dropped.is_empty() { clean } else { clean.min(node.dropped.start) };
                node.dropped = start..node.bytes.len();
            }
            return Err(what.gone());
        }
        state.keep(self.node);
        Ok(())
    }

    fn syncer(&self) -> Result<Box<dyn Syncer>> {
        Ok(Box::new(Handle { disk: self.disk.clone(), node: self.node, path: self.path.clone() }))
    }
}

impl Syncer for Handle {
    fn sync(&self) -> Result<()> {
        AppendFile::sync(self)
    }
}

/// A file on its way to its place.
struct Fresh {
    disk: SimDisk,
    node: u32,
    /// The name that it has until then.
    temporary: Option<PathBuf>,
    path: PathBuf,
}

impl Fresh {
    fn put(&mut self, sync: bool) -> Result<()> {
        if sync {
            self.sync()?;
        }
        let mut state = self.disk.0.lock();
        Use(Operation::Rename, &self.path).step(&mut state)?;
        if let Some(temporary) = self.temporary.take() {
            state.change(Change::Remove(temporary));
        }
        state.change(Change::Put(self.path.clone(), self.node));
        if sync {
            Use(Operation::Sync, &self.path).step(&mut state)?;
            state.keep_names();
        }
        Ok(())
    }
}

impl NewFile for Fresh {
    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        let (mut state, what) = (self.disk.0.lock(), Use(Operation::Write, &self.path));
        what.step(&mut state)?;
        let is_snapshot = self.path.extension().is_some_and(|it| it == "rdb" || it == "aof");
        if state.is_full || state.is_on_reserve && is_snapshot {
            return Err(what.full());
        }
        if let Some(node) = state.nodes.get_mut(&self.node) {
            node.bytes.extend_from_slice(bytes);
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<()> {
        let (mut state, what) = (self.disk.0.lock(), Use(Operation::Sync, &self.path));
        what.step(&mut state)?;
        let name = self.path.to_string_lossy();
        if state.is_sick && (name.ends_with(".incr.aof") || name.ends_with(".position")) {
            return Err(what.gone());
        }
        state.keep(self.node);
        Ok(())
    }

    fn commit(mut self: Box<Self>) -> Result<()> {
        self.put(true)
    }

    fn commit_soon(mut self: Box<Self>) -> Result<()> {
        self.put(false)
    }
}

impl Drop for Fresh {
    fn drop(&mut self) {
        if let Some(temporary) = self.temporary.take() {
            self.disk.remove(&temporary);
        }
    }
}

struct Reading {
    bytes: Vec<u8>,
    at: usize,
}

impl ReadFile for Reading {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let n = self.read_at(self.at as u64, into)?;
        self.at += n;
        Ok(n)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize> {
        let left = self.bytes.get(offset as usize..).unwrap_or_default();
        let n = into.len().min(left.len());
        into[..n].copy_from_slice(&left[..n]);
        Ok(n)
    }

    fn size(&self) -> Result<u64> {
        Ok(self.bytes.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(disk: &SimDisk, path: &str) -> Option<Vec<u8>> {
        let mut file = disk.open(Path::new(path)).expect("it opens")?;
        let mut bytes = vec![0; 100];
        let n = file.read(&mut bytes).expect("it can be read");
        bytes.truncate(n);
        Some(bytes)
    }

    #[test]
    fn what_was_synced_stays_and_of_the_rest_a_beginning() {
        let mut random = Random::new(1);
        let mut lengths = std::collections::BTreeSet::new();
        for _ in 0..50 {
            let disk = SimDisk::default();
            let mut file = disk.append(Path::new("a")).expect("it opens");
            disk.sync_folder(Path::new(".")).expect("it syncs");
            file.append(b"kept").expect("it fits");
            AppendFile::sync(&*file).expect("it syncs");
            file.append(b"lost").expect("it fits");
            assert_eq!(read(&disk, "a").as_deref(), Some(&b"keptlost"[..]));
            disk.lose(&mut random);
            let left = read(&disk, "a").expect("its name was kept");
            assert!(b"keptlost".starts_with(&left[..]) && left.len() >= 4);
            lengths.insert(left.len());
        }
        assert_eq!(lengths.into_iter().collect::<Vec<_>>(), [4, 5, 6, 7, 8]);
    }

    #[test]
    fn a_replaced_file_is_the_old_or_the_new_one_wherever_the_power_fails() {
        let mut random = Random::new(2);
        let mut seen = std::collections::BTreeSet::new();
        for fuse in 1..8 {
            for _ in 0..20 {
                let disk = SimDisk::default();
                disk.replace(Path::new("a"), b"old").expect("it fits");
                disk.light(fuse);
                let done = disk.replace(Path::new("a"), b"new").is_ok();
                disk.lose(&mut random);
                disk.restart();
                let left = read(&disk, "a").expect("there is one");
                assert!(left == b"new" || left == b"old" && !done, "{left:?} {done}");
                seen.insert((left, done));
            }
        }
        assert_eq!(seen.len(), 3, "old, new though not told, new");
    }
}
