//! Makes the target equal to the source, and keeps it so.
//!
//! A [pass](Copier::pass) reads every key. A [round](Copier::round) reads only what may have changed since the last one, or
//! without tracking is another pass. A round that begins while the source takes no writes leaves the two equal.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use cluster_admin::capacity::Memory;
use command::registry::{Mode, Registry};
use inspect::text::{bytes, listed, several};
use value::fingerprint::Fingerprint;

use super::calls::Calls;
use super::digests::{Digest, Digests, KeyId, Kind};
use super::reader::{Entry, Reader};
use super::series::Compacted;
use super::side::{Page, Scan};
use super::tracker::Tracker;
use super::writer::{Writer, key_name};
use super::{series, streams};
use crate::error::{Error, Result};

/// A larger payload is copied once, and again only in the pause, because `DUMP` blocks the source for it.
const LARGE: usize = 1 << 20;
/// While more keys are reported, a pass also recopies some after each page.
const BACKLOG: usize = 100_000;

/// Shows how far a step is. An error ends it.
pub type Progress<'a> = &'a mut dyn FnMut(&str) -> Result<()>;

/// A key that needs more than its digest.
struct Special {
    db: u32,
    key: Vec<u8>,
    kind: Kind,
    /// Of a stream: the hash of its payload, which has more than the digest covers.
    payload: Option<Fingerprint>,
    has_rules: bool,
    large: Option<Large>,
}

struct Large {
    /// How long the last whole copy took.
    cost: Duration,
    /// It has changed, and is left for the pause.
    is_due: bool,
    /// [`streams::update`] has made its copy and its digest.
    is_updated: bool,
}

pub struct Copier {
    pub source: Reader,
    pub target: Writer,
    /// `None` if the source refuses tracking.
    tracker: Option<Tracker>,
    digests: Digests,
    special: HashMap<KeyId, Special>,
    /// Those in which the source has had keys.
    databases: BTreeSet<u32>,
    /// At the start of the last round.
    calls: Option<Calls>,
    /// The source's `evicted_keys` at the start of the last pass or round.
    evicted: u64,
    registry: Registry,
    /// Whether the target has keys that `digests` lacks.
    needs_sweep: bool,
    /// Whether other clients can write to the target.
    is_target_open: bool,
}

impl Copier {
    /// `tracker` is already running.
    pub fn new(source: Reader, mut target: Writer, tracker: Option<Tracker>, is_target_open: bool) -> Result<Copier> {
        let needs_sweep = target.side()?.topology.keys() > 0 || is_target_open;
        let (digests, registry) = (Digests::new(source.now()), Registry::new(Mode::Server));
        let (special, databases, calls, evicted) = Default::default();
        let mut copier = Copier {
            source,
            target,
            tracker,
            digests,
            special,
            databases,
            calls,
            evicted,
            registry,
            needs_sweep,
            is_target_open,
        };
        copier.calls = copier.read_calls()?;
        Ok(copier)
    }

    pub fn is_tracking(&self) -> bool {
        self.tracker.is_some()
    }

    pub fn keys(&self) -> u64 {
        self.digests.count()
    }

    pub fn keep_alive(&mut self) -> Result<()> {
        self.source.side.keep_alive()?;
        self.target.side()?.keep_alive()
    }

    fn read_calls(&mut self) -> Result<Option<Calls>> {
        Ok(Calls::of(&self.source.side.info("commandstats")?, &self.registry))
    }

    /// Copies every key that differs from its digest, and deletes what the source lacks.
    pub fn pass(&mut self, progress: Progress<'_>) -> Result<()> {
        let primaries = &self.source.side.topology.primaries;
        let (total, size) =
            (self.source.side.topology.keys(), primaries.iter().map(|it| Memory::of(&it.info).data).sum::<u64>());
        let (mut scan, mut seen) = (Scan::new(&mut self.source.side, None)?, 0);
        self.evicted = self.source.side.evicted_keys()?;
        self.digests.begin_pass();
        while let Some(page) = scan.next(&mut self.source.side)? {
            let left = total.saturating_sub(seen) as f64;
            let state = format!(
                "{} and {} left",
                several(left as i64, "key"),
                bytes((left / total.max(1) as f64 * size as f64) as i64)
            );
            seen += page.keys.len() as u64;
            self.databases.insert(page.db);
            self.copy(page, false, &mut |_| progress(&state))?;
            if let Some(tracker) = &self.tracker
                && tracker.pending()? > BACKLOG
            {
                self.recopy(&tracker.take(4000), &mut |_| progress(&state))?;
            }
        }
        self.needs_sweep |= self.digests.end_pass(0).0 > 0;
        self.special.retain(|id, _| self.digests.contains(*id));
        if std::mem::replace(&mut self.needs_sweep, self.is_target_open) {
            self.sweep(progress)?;
        }
        self.target.finish()
    }

    fn sweep(&mut self, progress: Progress<'_>) -> Result<()> {
        let (mut scan, mut seen) = (Scan::new(self.target.side()?, None)?, 0);
        while let Some(page) = scan.next(self.target.side()?)? {
            seen += page.keys.len();
            progress(&format!("{} of the target checked for deletion", several(seen as i64, "key")))?;
            let stale = page.keys.drain(..).filter(|key| !self.digests.contains(self.digests.id(page.db, key)));
            self.target.write(page.db, stale.map(|key| Entry { key, dump: None }).collect())?;
            self.source.side.keep_alive()?;
        }
        Ok(())
    }

    /// Copies what has changed. Large keys wait, unless writes are held.
    pub fn round(&mut self, is_held: bool, progress: Progress<'_>) -> Result<()> {
        let Some(tracker) = &self.tracker else { return self.pass(progress) };
        let reported = tracker.drain()?;
        self.evicted = self.source.side.evicted_keys()?;
        let calls = self.read_calls()?;
        let former = std::mem::replace(&mut self.calls, calls);
        let Some(reported) = reported.filter(|_| former.map(|it| it.swaps) == calls.map(|it| it.swaps)) else {
            // What has happened to an open target is unknown too.
            return if self.is_target_open {
                Err(Error::Changing("a database was flushed or swapped".to_owned()))
            } else {
                self.pass(progress)
            };
        };
        reported.chunks(BACKLOG).try_for_each(|keys| self.recopy(keys, progress))?;
        if calls.is_none() || former.map(|it| it.of_streams) != calls.map(|it| it.of_streams) {
            let large =
                self.special.values_mut().filter(|it| it.kind == Kind::Stream).filter_map(|it| it.large.as_mut());
            large.for_each(|it| it.is_due = true);
            for mut page in self.special_pages(|it| it.kind == Kind::Stream && it.large.is_none()) {
                self.copy(&mut page, false, &mut |left| progress(&format!("{left} streams to check")))?;
            }
        }
        self.copy_large(is_held, progress)?;
        self.target.finish()
    }

    /// Copies reported keys, in every database in which they may be.
    fn recopy(&mut self, keys: &[Vec<u8>], progress: Progress<'_>) -> Result<()> {
        // After the keys were taken, so that a database that they have created is listed.
        self.databases.extend(self.source.side.databases()?);
        for db in self.databases.clone() {
            let is_small = |key: &&Vec<u8>| {
                let large = self.special.get_mut(&self.digests.id(db, key)).and_then(|it| it.large.as_mut());
                large.map(|it| it.is_due = true).is_none()
            };
            for mut page in self.source.side.pages(db, keys.iter().filter(is_small).cloned()) {
                self.copy(&mut page, true, &mut |left| progress(&format!("{left} changed keys left")))?;
            }
        }
        Ok(())
    }

    fn copy_large(&mut self, is_held: bool, progress: Progress<'_>) -> Result<()> {
        for page in self.special_pages(|it| it.large.as_ref().is_some_and(|it| it.is_due)) {
            for key in page.keys {
                progress(&key_name(page.db, &key))?;
                let id = self.digests.id(page.db, &key);
                let Some(Special { kind, large: Some(large), .. }) = self.special.get_mut(&id) else { continue };
                if *kind == Kind::Stream {
                    let (source, target) = (&mut self.source.side, self.target.side()?);
                    let digest = streams::update(source.route(page.db, &key)?, target.route(page.db, &key)?, &key)?;
                    if digest.is_some() {
                        self.digests.set(id, digest.as_ref());
                        (large.is_due, large.is_updated) = (false, true);
                        continue;
                    }
                }
                if is_held {
                    self.copy(&mut Page::new(page.node, page.db, vec![key]), true, &mut |_| Ok(()))?;
                }
            }
        }
        Ok(())
    }

    fn special_pages(&self, wanted: impl Fn(&Special) -> bool) -> Vec<Page> {
        let mut keys = BTreeMap::<u32, Vec<Vec<u8>>>::new();
        self.special
            .values()
            .filter(|it| wanted(it))
            .for_each(|it| keys.entry(it.db).or_default().push(it.key.clone()));
        keys.into_iter().flat_map(|(db, keys)| self.source.side.pages(db, keys)).collect()
    }

    /// Copies the keys of a page. Unless they were `reported`, it leaves out those that are certain to be unchanged.
    fn copy(&mut self, page: &mut Page, reported: bool, progress: &mut dyn FnMut(usize) -> Result<()>) -> Result<()> {
        self.source.filter(page);
        loop {
            progress(page.keys.len())?;
            self.source.side.keep_alive()?;
            if page.keys.is_empty() {
                return Ok(());
            }
            let (start, mut entries) = (Instant::now(), self.source.read(page)?);
            let size = entries.iter().map(Entry::size).sum::<usize>();
            let large = entries.iter().filter(|it| it.size() > LARGE);
            let large = Vec::from_iter(large.map(|it| (self.digests.id(page.db, &it.key), it.size())));
            let mut series = Page::new(page.node, page.db, Vec::new());
            entries.retain(|entry| self.record(page.db, entry, reported, &mut series.keys));
            self.target.write(page.db, entries)?;
            for Compacted { key, .. } in series::compacted(&mut self.source.side, &series)? {
                let special = Special::new(page.db, &key, Kind::Series);
                self.special.entry(self.digests.id(page.db, &key)).or_insert(special).has_rules = true;
            }
            for (id, own_size) in large {
                self.target.side()?;
                let cost = start.elapsed().mul_f64(own_size as f64 / size as f64);
                self.special
                    .entry(id)
                    .and_modify(|it| it.large = Some(Large { cost, is_due: false, is_updated: false }));
            }
        }
    }

    /// Records the digest of a key that was read, and lists it if it is a time series. Returns whether it must be written.
    fn record(&mut self, db: u32, entry: &Entry, reported: bool, series: &mut Vec<Vec<u8>>) -> bool {
        let id = self.digests.id(db, &entry.key);
        let digest = entry.dump.as_ref().map(|(payload, expiry)| Digest::of(payload, *expiry));
        let (has_changed, former) = (self.digests.set(id, digest.as_ref()), self.special.remove(&id));
        let must_write = has_changed || reported && (digest.is_some() || self.is_target_open);
        let (Some(Digest { kind, .. }), Some((payload, _))) = (digest, &entry.dump) else { return must_write };
        let payload = (kind == Kind::Stream).then(|| Fingerprint::default().bytes(payload));
        if kind == Kind::Stream || entry.size() > LARGE {
            self.special.insert(id, Special { payload, ..Special::new(db, &entry.key, kind) });
        }
        series.extend((kind == Kind::Series).then(|| entry.key.clone()));
        must_write
            || match kind {
                Kind::Exact => self.is_target_open && self.tracker.is_none(),
                Kind::Stream => {
                    former.is_none_or(|it| it.payload != payload || it.large.is_some_and(|it| it.is_updated))
                }
                Kind::Series | Kind::Other => true,
            }
    }

    /// How long the large keys that have changed would take in the pause, and their names, the slowest first.
    pub fn postponed(&self) -> (Duration, Vec<String>) {
        let due = self.special.values().filter_map(|it| Some((it.large.as_ref().filter(|it| it.is_due)?.cost, it)));
        let mut due = Vec::from_iter(due);
        due.sort_by_key(|(cost, _)| std::cmp::Reverse(*cost));
        let name =
            |(cost, it): &(Duration, &Special)| format!("{} ({:.1} s)", key_name(it.db, &it.key), cost.as_secs_f64());
        (due.iter().map(|(cost, _)| *cost).sum(), due.iter().map(name).collect())
    }

    /// The last step before the target opens, after which no round may follow.
    pub fn complete(&mut self) -> Result<()> {
        for page in self.special_pages(|it| it.has_rules) {
            let series = series::compacted(&mut self.source.side, &page)?;
            series::create_rules(self.target.side()?, page.db, &series)?;
        }
        // This notices keys that the login may not see, and keys that were written to the target or removed from it.
        let of_source = self.source.side.persistent_keys()?;
        let is_comparable = self.is_tracking() && !self.source.has_left_out && !self.has_evicted()?;
        let of_target = self.target.side()?.persistent_keys()?.unwrap_or(0);
        let expected = self.digests.persistent();
        for (side, found) in [("source", of_source.filter(|_| is_comparable)), ("target", Some(of_target))] {
            if let Some(found) = found.filter(|it| !expected.contains(it)) {
                let copied = expected.end();
                return Err(Error::Check(format!(
                    "the {side} has {found} keys without a TTL, but {copied} were copied"
                )));
            }
        }
        Ok(())
    }

    /// Whether the source has evicted keys since the last round, which a fence does not prevent. A missing key is then no write.
    fn has_evicted(&mut self) -> Result<bool> {
        Ok(self.source.side.evicted_keys()? != self.evicted)
    }

    /// What clients have written since the last round, not counting expiry. `None` if they have been quiet.
    pub fn writes_since_round(&mut self, progress: Progress<'_>) -> Result<Option<String>> {
        let Some(tracker) = &self.tracker else {
            let keys = self.keys();
            let written = self.audit(progress)?;
            if written.is_none() && self.keys() < keys {
                self.sweep(progress)?;
            }
            return Ok(written);
        };
        let (Some(reported), mut written) = (tracker.drain()?, Vec::new()) else {
            return Ok(Some("a flush".to_owned()));
        };
        self.databases.extend(self.source.side.databases()?);
        for db in self.databases.clone() {
            for mut page in self.source.side.pages(db, reported.iter().cloned()) {
                self.compare(&mut page, &mut written)?;
            }
        }
        // Keys that have expired or were evicted leave the copy.
        self.recopy(&reported, progress)?;
        self.copy_large(true, progress)?;
        Ok((!written.is_empty()).then(|| listed(&written)))
    }

    /// A number that changes with each write that [`Copier::writes_since_round`] can miss.
    pub fn unseen_writes(&mut self) -> Result<Option<u64>> {
        let is_tracking = self.is_tracking();
        Ok(self.read_calls()?.map(|it| if is_tracking { it.swaps.wrapping_add(it.of_streams) } else { it.writes }))
    }

    /// Reads the whole source again. Returns the writes that the copy lacks, if there are any.
    pub fn audit(&mut self, progress: Progress<'_>) -> Result<Option<String>> {
        let (mut scan, mut written, mut left) = (Scan::new(&mut self.source.side, None)?, Vec::new(), self.keys());
        self.digests.begin_pass();
        while let Some(page) = scan.next(&mut self.source.side)? {
            progress(&format!("{} left", several(left as i64, "key")))?;
            left = left.saturating_sub(page.keys.len() as u64);
            self.compare(page, &mut written)?;
        }
        let deleted = self.digests.end_pass(self.source.now()).1;
        written.extend(
            (deleted > 0 && !self.has_evicted()?)
                .then(|| format!("the deletion of {}", several(deleted as i64, "key"))),
        );
        Ok((!written.is_empty()).then(|| written.join(", ")))
    }

    /// Adds the names of the keys that differ from their digests.
    fn compare(&mut self, page: &mut Page, written: &mut Vec<String>) -> Result<()> {
        const MAX_NAMES: usize = 100;
        self.source.filter(page);
        let (db, mut found) = (page.db, Vec::new());
        let is_updated = |key: &mut Vec<u8>| {
            let large = self.special.get(&self.digests.id(db, key)).and_then(|it| it.large.as_ref());
            large.is_some_and(|it| it.is_updated)
        };
        for key in page.keys.extract_if(.., is_updated) {
            found.push((streams::digest(self.source.side.route(db, &key)?, &key)?, key));
        }
        while !page.keys.is_empty() {
            self.source.side.keep_alive()?;
            let digest = |it: Entry| (it.dump.map(|(payload, expiry)| Digest::of(&payload, expiry)), it.key);
            found.extend(self.source.read(page)?.into_iter().map(digest));
        }
        let (now, has_evicted) = (self.source.now(), found.iter().any(|it| it.0.is_none()) && self.has_evicted()?);
        for (digest, key) in found {
            let was_written = self.digests.was_written(self.digests.id(db, &key), digest.as_ref(), now);
            if was_written && (digest.is_some() || !has_evicted) && written.len() <= MAX_NAMES {
                written.push(if written.len() < MAX_NAMES { key_name(db, &key) } else { "more".to_owned() });
            }
        }
        Ok(())
    }

    pub fn stop_tracking(&self) {
        self.tracker.iter().for_each(Tracker::stop);
    }
}

impl Special {
    fn new(db: u32, key: &[u8], kind: Kind) -> Special {
        Special { db, key: key.to_vec(), kind, payload: None, has_rules: false, large: None }
    }
}
