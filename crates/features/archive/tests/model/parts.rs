//! A store that can fail, and the archiving part of a server.

use std::collections::BTreeMap;
use std::io::Read;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use archive::format::{Base, BaseInfo};
use archive::{
    Archiver, Checksum, Error, Listing, Loaded, Local, Maintenance, Object, Policy, Situation, Store, StoreError,
    Uploader,
};
use journal::{History, Journal, ReplOffset};
use parking_lot::Mutex;

#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub enum Health {
    #[default]
    Up,
    Down,
    /// It stores logs, but reports a failure.
    LosesReplies,
    AppendOnly,
    /// It takes no object while it has this many.
    Full(usize),
}

#[derive(Default)]
pub struct Memory {
    pub objects: Mutex<BTreeMap<String, Vec<u8>>>,
    pub health: Mutex<Health>,
    pub requests: AtomicUsize,
}

impl Memory {
    fn unless(&self, health: Health) -> Result<(), StoreError> {
        if *self.health.lock() == health { Err(StoreError::Failed("down".into())) } else { Ok(()) }
    }

    fn request(&self) -> Result<(), StoreError> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.unless(Health::Down)
    }

    pub fn key_of(&self, part: &str, nth: usize) -> String {
        self.objects.lock().keys().filter(|key| key.contains(part)).nth(nth).expect("such an object").clone()
    }
}

impl Store for Memory {
    fn put(&self, key: &str, _: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        self.request()?;
        let (mut content, mut objects) = (Vec::new(), self.objects.lock());
        bytes.read_to_end(&mut content).expect("it is in memory");
        if matches!(*self.health.lock(), Health::Full(most) if objects.len() >= most) {
            return Err(StoreError::Full("quota".into()));
        }
        if objects.contains_key(key) {
            return Err(StoreError::Exists);
        }
        objects.insert(key.to_owned(), content);
        if key.contains("/log-") { self.unless(Health::LosesReplies) } else { Ok(()) }
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        self.request()?;
        let objects = self.objects.lock();
        let content = objects.get(key).ok_or(StoreError::NotFound)?;
        Ok(content.iter().take(range.end as usize).skip(range.start as usize).copied().collect())
    }

    fn list<'a>(&'a self, directory: &str, after: &str, before: &str) -> Listing<'a> {
        let (directory, before, mut after) = (directory.to_owned(), before.to_owned(), Some(after.to_owned()));
        let pages = std::iter::from_fn(move || {
            let start = after.take()?.max(directory.clone());
            if let Err(error) = self.request() {
                return Some(vec![Err(error)]);
            }
            let objects = self.objects.lock();
            let found = objects.range(start.clone()..).filter(|(key, _)| **key > start);
            let found = found.take_while(|(key, _)| key.starts_with(&directory) && **key < before).take(1000);
            let page =
                Vec::from_iter(found.map(|(key, content)| Object { key: key.clone(), size: content.len() as u64 }));
            after = page.get(999).map(|last| last.key.clone());
            Some(page.into_iter().map(Ok).collect())
        });
        Box::new(pages.flatten())
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.request()?;
        self.unless(Health::AppendOnly).map_err(|_| StoreError::Denied("append-only".into()))?;
        self.objects.lock().remove(key);
        Ok(())
    }
}

pub const DAY: i64 = 86_400_000;

pub fn policy(retention: i64) -> Policy {
    Policy { retention, interval: 1000, base_interval: DAY }
}

/// A server's data directory.
#[derive(Default)]
pub struct Files(pub Mutex<BTreeMap<String, String>>);

impl Local for Files {
    fn read(&self, name: &str) -> Option<Vec<u8>> {
        self.0.lock().get(name).map(|text| text.clone().into_bytes())
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        self.0.lock().insert(name.to_owned(), text.to_owned());
        Ok(())
    }

    fn pause(&self) {}
}

pub struct Node {
    pub files: Files,
    pub journal: Arc<Journal>,
    pub archiver: Archiver,
    pub uploader: Uploader,
}

pub fn node(clock: &Arc<AtomicI64>, history: History, at: ReplOffset) -> Node {
    let node = started(clock, history, at, Files::default(), Loaded::default());
    // As after a full sync.
    node.journal.restart(history, at, None);
    node.archiver.track(clock.load(Ordering::Relaxed));
    node
}

pub fn started(clock: &Arc<AtomicI64>, history: History, at: ReplOffset, files: Files, loaded: Loaded) -> Node {
    let (journal, time) = (Arc::new(Journal::new(history, at, 1 << 14)), clock.clone());
    journal.keep_marks(Box::new(move || time.load(Ordering::Relaxed)));
    journal.restart(history, at, None);
    let archiver = Archiver::new(journal.clone());
    archiver.loaded(clock.load(Ordering::Relaxed));
    Node { journal, archiver, uploader: Uploader::new(loaded, &files), files }
}

impl Node {
    /// A step of the uploader, and the search for a base that follows a claim.
    pub fn step(&mut self, store: &Memory, situation: &Situation) -> Result<bool, Error> {
        let situation = Situation { monotonic: situation.now, ..situation.clone() };
        let has_worked = self.uploader.step(&self.archiver, store, &self.files, &situation)?;
        Ok(Maintenance::default().audit(&self.archiver, store, (situation.now, 0))? || has_worked)
    }

    /// Stores a base with this content, if the server has begun archiving and the store takes it.
    pub fn store_base(&self, store: &Memory, time: i64, bytes: &[u8]) {
        let Some(timeline) = self.archiver.status().timeline else { return };
        let mut checksum = Checksum::default();
        checksum.update(bytes);
        let info = BaseInfo {
            size: bytes.len() as u64,
            checksum: checksum.finish(),
            keys: 1,
            stream_db: 0,
            databases: 1,
            is_site: false,
            compresses_values: false,
        };
        let base = Base { offset: self.journal.end().0, time };
        let _ = self.archiver.store_base(store, &timeline, (base, &info), &mut &bytes[..]);
    }
}
