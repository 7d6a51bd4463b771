//! What an old archive costs. The store generates the logs of a busy history, one for each second, when they are asked for.

use std::alloc::{GlobalAlloc, Layout, System};
use std::assert_matches;
use std::cell::Cell;
use std::io::Read;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use archive::catalog::Catalog;
use archive::format::{BaseInfo, ONLY_SHARD};
use archive::plan::{Point, plan};
use archive::read::Target;
use archive::{END, Listing, Maintenance, Object, Store, StoreError};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::bench::Bench;
use crate::parts::{Memory, policy};

/// Tracks the bytes that this thread holds, and their peak.
struct Counting;

thread_local! {
    static HELD: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

// SAFETY: it forwards to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        HELD.set(HELD.get() + layout.size() as isize);
        PEAK.set(PEAK.get().max(HELD.get()));
        // SAFETY: the caller's promise.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        HELD.set(HELD.get() - layout.size() as isize);
        // SAFETY: the caller's promise.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const DIRECTORY: &str = "main/ffffffffffffffffffffffffffffffffffffffff";
/// The bytes of the stream in each log.
const BYTES: u64 = 100;

struct Generated<'a> {
    rest: &'a Memory,
    began: u64,
    logs: u64,
    /// The logs before this number are deleted.
    oldest: AtomicU64,
    listed: AtomicU64,
}

impl Generated<'_> {
    fn time(&self, log: u64) -> u64 {
        self.began + log * 1000
    }

    fn key(&self, log: u64) -> String {
        format!("{DIRECTORY}/log-{:020}-{:020}-{}", log * BYTES, (log + 1) * BYTES, self.time(log + 1))
    }

    /// The number of the first log whose key passes the test.
    fn first(&self, test: impl Fn(&str) -> bool) -> u64 {
        let (mut low, mut high) = (self.oldest.load(Relaxed), self.logs);
        while low < high {
            let middle = low.midpoint(high);
            if test(&self.key(middle)) { high = middle } else { low = middle + 1 }
        }
        low
    }

    /// The result of some work, the peak of its memory, and how many logs it has listed.
    fn measure<T>(&self, name: &str, work: impl FnOnce() -> T) -> (T, u64, u64) {
        let before = HELD.get();
        PEAK.set(before);
        let result = work();
        let (peak, listed) = ((PEAK.get() - before) as u64, self.listed.swap(0, Relaxed));
        println!("{name}: {peak} bytes, {listed} of {} logs listed", self.logs);
        (result, peak, listed)
    }
}

fn number(key: &str) -> Option<u64> {
    Some(key.strip_prefix(DIRECTORY)?.strip_prefix("/log-")?[..20].parse::<u64>().ok()? / BYTES)
}

impl Store for Generated<'_> {
    fn put(&self, key: &str, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        self.rest.put(key, len, bytes)
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        let Some(log) = number(key) else { return self.rest.get(key, range) };
        let (mark, notes) = ([self.time(log), log * BYTES].map(u64::to_le_bytes), br#"{"layouts":[],"moves":[]}"#);
        let lengths = [1, notes.len() as u32].map(u32::to_le_bytes);
        let body = [&lengths[0][..], mark.as_flattened(), &lengths[1], notes, &[0; BYTES as usize]].concat();
        let object = [&b"RBLOG001"[..], &lz4_flex::block::compress_prepend_size(&body)].concat();
        Ok([&object[..], &xxh3_64_with_seed(&object, xxh3_64(key.as_bytes())).to_le_bytes()].concat())
    }

    fn list<'a>(&'a self, directory: &str, after: &str, before: &str) -> Listing<'a> {
        let (logs, is_inside) = (format!("{DIRECTORY}/log"), DIRECTORY.starts_with(directory));
        let numbers = self.first(|key| key > after)..if is_inside { self.first(|key| key >= before) } else { 0 };
        let generated = numbers.map(|log| {
            self.listed.fetch_add(1, Relaxed);
            Ok(Object { key: self.key(log), size: 100 })
        });
        let (first, last) =
            (self.rest.list(directory, after, before.min(&logs)), self.rest.list(directory, after.max(&logs), before));
        Box::new(first.chain(generated).chain(last))
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        let Some(log) = number(key) else { return self.rest.delete(key) };
        assert_eq!(self.oldest.fetch_add(1, Relaxed), log, "the oldest log goes first");
        Ok(())
    }
}

/// The offset that a restore reaches.
pub struct Length(pub u64);

impl Target for Length {
    fn snapshot(&mut self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }

    fn begin_stream(&mut self, _: &BaseInfo, offset: u64) -> Result<(), String> {
        self.0 = offset;
        Ok(())
    }

    fn stream(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.0 += bytes.len() as u64;
        Ok(())
    }
}

/// The history has a base before every `per_base` logs, and ends when the current writer begins. No step may need `limit` bytes.
fn check(bases: u64, per_base: u64, limit: u64) {
    let ((bench, writer), logs) = (Bench::new(), bases * per_base);
    let began = bench.now() as u64 - 4000 - logs * 1000;
    let store = Generated { rest: &bench.store, began, logs, oldest: AtomicU64::new(0), listed: AtomicU64::new(0) };
    let (rdb, json) = (bench.store.key_of(".rdb", 0), bench.store.key_of("/base-", 0));
    for log in (0..logs).step_by(per_base as usize) {
        for (extension, model) in [("rdb", &rdb), ("json", &json)] {
            let key = format!("{DIRECTORY}/base-{:020}-{}.{extension}", log * BYTES, store.time(log));
            store.put(&key, 0, &mut &*store.get(model, 0..1000).expect("a base")).expect("room");
        }
    }
    let origin = format!(r#"{{"began":{began},"parents":[]}}"#);
    store.put(&format!("{DIRECTORY}/parent.json"), 0, &mut origin.as_bytes()).expect("room");

    let (catalog, peak, listed) = store.measure("list", || {
        let catalog = Catalog::read(&store).expect("an archive");
        assert_eq!(catalog.shards[ONLY_SHARD].ranges()[0], (began as i64 + 1, store.time(logs) as i64));
        assert_eq!(catalog.shards[ONLY_SHARD].flushes(&store, &mut Vec::new()), Ok(Vec::new()));
        catalog
    });
    assert!(peak < limit && listed == logs && catalog.damage.is_empty());

    for base in [0, bases - 1] {
        let (wanted, mut length) = (base * per_base + 2500, Length(0));
        let (result, peak, listed) = store.measure("restore", || {
            let shard = plan(&store, &catalog, Point::Time(store.time(wanted) as i64), None)?.shards.remove(0);
            shard.restore(&store, &shard.base_info(&store)?, &mut length, &|_| ())
        });
        assert_eq!((result, length.0), (Ok(()), wanted * BYTES));
        assert!(peak < 1 << 20 && listed <= 5000, "the same bounds at any age");
    }

    let (uploads, _, listed) = store.measure("last uploads", || archive::last_uploads(&store));
    assert!(uploads.is_ok_and(|it| it.len() == 1) && listed <= 1000);

    // First only the oldest base expires, and then all but the last two.
    for expired in [1, bases - 2] {
        let (now, oldest) = (bench.now(), store.oldest.load(Relaxed));
        let policy = policy(now - store.time(expired * per_base + 10) as i64);
        let (result, peak, listed) = store
            .measure("retention", || Maintenance::default().expire(&writer.node.archiver, &store, (now, now), policy));
        assert_matches!(result, Some(Ok(_)));
        assert_eq!(store.oldest.load(Relaxed), expired * per_base);
        // Beside what it deletes, a new writer checks the times of about the last day.
        assert!(peak < limit && listed < expired * per_base - oldest + 2 * 86_400 + 40_000);
    }
    assert_eq!(store.list(DIRECTORY, "", END).count() as u64, 2 * per_base + 5);
}

#[test]
fn an_archive_of_a_day_needs_little_memory() {
    check(10, 8640, 1 << 20);
}

#[test]
#[ignore = "slow tier: lists 31 million logs twice"]
fn an_archive_of_a_year_needs_little_memory() {
    check(365, 86_400, 20 << 20);
}
