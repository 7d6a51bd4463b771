//! Ends the AOF of a durable copy at the offset where a new leader's log leaves it. All of it waits for the disk.

use std::path::{Path, PathBuf};

use ::aof::{Item, Names, Scanner};
use config::Config;
use journal::{Journal, Record, RecordKind, ReplOffset, Scope};
use platform::disk::{self, Disk, DiskError, Making};
use resp::args::Args;

use super::Aof;
use super::stored::{self, Location};

/// It holds the last tail that had writes.
const KEPT: &str = "aof-tail.cut";
const MAX_KEPT: u64 = 64 << 20;
const READ: usize = 1 << 20;

/// What a log holds after a fork.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Surplus {
    /// The data in memory differ from those at the fork.
    pub has_writes: bool,
    /// So does the state of cluster slots, which loading does not restore.
    pub moves_slots: bool,
    /// The highest offset that its heartbeats report as committed.
    pub committed: u64,
}

impl Surplus {
    /// `None` if the journal does not reach back to the fork.
    pub fn in_memory(journal: &Journal, fork: ReplOffset) -> Option<Surplus> {
        let (mut surplus, mut scanner) = (Surplus::default(), Scanner::new(0));
        journal.read(fork, usize::MAX).ok()?.pieces.iter().for_each(|piece| surplus.scan(&mut scanner, piece));
        Some(surplus)
    }

    fn scan(&mut self, scanner: &mut Scanner, bytes: &[u8]) {
        scanner.feed(bytes);
        loop {
            match scanner.next() {
                Ok(Some(Item::Command(args, _))) => self.add(&args),
                Ok(Some(Item::Annotation(_))) => {}
                Ok(None) => return,
                Err(_) => {
                    (self.has_writes, *scanner) = (true, Scanner::new(0));
                    return;
                }
            }
        }
    }

    fn add(&mut self, args: &Args<'_>) {
        const NO_WRITES: [&str; 8] = ["ping", "select", "replconf", "publish", "spublish", "exists", "multi", "exec"];
        let is = |name: &str| args.at(0).eq_ignore_ascii_case(name.as_bytes());
        match Record::of_command(args) {
            Ok(Some(Record { kind: RecordKind::Committed, payload, .. })) => {
                let offset = str::from_utf8(payload).ok().and_then(|text| text.parse().ok());
                self.committed = self.committed.max(offset.unwrap_or(0));
            }
            // Each link begins by fetching the primary's shared configuration.
            Ok(Some(Record { kind: RecordKind::Roster | RecordKind::SharedConfig, .. })) => {}
            Ok(Some(Record { kind: RecordKind::Compare | RecordKind::Compared, .. })) => {}
            Ok(None) if NO_WRITES.into_iter().any(is) => {}
            record => {
                self.has_writes = true;
                self.moves_slots |= is("cluster") || matches!(record, Ok(Some(Record { scope: Scope::Slots, .. })));
            }
        }
    }
}

/// A cut that has changed nothing yet.
pub struct Cut {
    /// What it would remove.
    pub surplus: Surplus,
    location: Location,
    /// The manifest that the location is valid for: its path and its contents.
    manifest: (PathBuf, Option<Vec<u8>>),
}

impl Cut {
    /// `None` if the fork is not in the verified part of the increments.
    pub fn prepare(disk: &dyn Disk, config: &Config, fork: ReplOffset) -> Result<Option<Cut>, DiskError> {
        let name = Names::new(&config.aof.appendfilename).manifest();
        let path = disk::path(&config.aof.appenddirname).join(disk::path(&name));
        let manifest = (path.clone(), disk.read(&path)?);
        let Some(location) = stored::locate(disk, config, fork)? else { return Ok(None) };
        let (mut surplus, mut scanner) = (Surplus::default(), Scanner::new(0));
        read(disk, &location, u64::MAX, |bytes| {
            surplus.scan(&mut scanner, bytes);
            Ok(())
        })?;
        Ok(Some(Cut { surplus, location, manifest }))
    }

    /// Copies as much of the tail as there is room for to a file in `directory`. Returns where it is, as a sentence for the log.
    pub fn keep(&self, disk: &dyn Disk, config: &Config, directory: &str) -> Result<String, DiskError> {
        let (like, path) =
            (self.location.removed.first().map(|(path, _)| path.as_path()), Path::new(directory).join(KEPT));
        let limit = disk.space(Path::new(".")).map_or(MAX_KEPT, |space| MAX_KEPT.min(space.free / 2));
        let (mut file, mut select) = (disk.create(&path, Making::copy_of(like))?, Vec::new());
        resp::encode::command(&mut select, &[&b"SELECT"[..], self.location.db.unwrap_or(0).to_string().as_bytes()]);
        file.write(&select)?;
        let len = read(disk, &self.location, limit, |bytes| file.write(bytes))?;
        file.commit()?;
        let what = if len < limit { "They are".to_owned() } else { format!("Their first {len} bytes are") };
        Ok(format!("{what} kept in {}", disk::path(&config.general.dir).join(path).display()))
    }
}

impl Aof {
    /// Whether the files that a start would load are those of the journal.
    pub fn can_be_cut(&self, config: &Config) -> bool {
        self.is_on() && !self.is_incomplete() && self.trouble(config).is_none()
    }

    /// Carries out a cut durably, unless a rewrite has changed the files since it was prepared. Returns whether it has.
    /// Nothing is written from then on, also after an error, until a load or [`Aof::begin`] opens the files again.
    pub fn cut_tail(&self, cut: Cut) -> Result<bool, DiskError> {
        let (disk, _syncing) = (&*self.platform.disk, self.syncing.lock());
        let mut slot = self.lock();
        if disk.read(&cut.manifest.0) != Ok(cut.manifest.1) {
            return Ok(false);
        }
        if let Some(mut state) = slot.take() {
            self.abandon_next(&mut state);
        }
        self.index.lock().0.clear();
        cut.location.truncate(disk).map(|()| true)
    }
}

/// Gives `each` up to `limit` bytes of the tail, and returns their number.
fn read(
    disk: &dyn Disk,
    location: &Location,
    limit: u64,
    mut each: impl FnMut(&[u8]) -> Result<(), DiskError>,
) -> Result<u64, DiskError> {
    let (mut buffer, mut total) = (vec![0; READ], 0);
    for (path, start) in &location.removed {
        let (Some(file), mut at) = (disk.open(path)?, *start) else { continue };
        while let len @ 1.. = (file.read_at(at, &mut buffer)? as u64).min(limit - total) {
            each(&buffer[..len as usize])?;
            (at, total) = (at + len, total + len);
        }
    }
    Ok(total)
}
