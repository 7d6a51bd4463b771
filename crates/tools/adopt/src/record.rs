//! The file that remembers what has been done, so that a stop in the middle can go on or go back.
//!
//! ```text
//!   kind sentinel
//!   pair 127.0.0.1:6379 7000          the old server, the port of ours beside it
//!   begun start-1
//!   done start-1
//!   note moved-1 7001                 what a step has to know later; the last one of a name counts
//!   undone start-1
//! ```
//!
//! Lines are only added, each forced to the disk before what it announces happens. A last line that was cut off is no line. No secret
//! stands in it. Whoever works on a folder holds a lock on the file, so that two of them do not meet.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use client::Address;

use crate::deployment::Kind;
use crate::error::{Error, Result};
use crate::pair::Pair;

const FILE: &str = "adoption";
const HEAD: &str = "# Written by `rubellite adopt`, which resumes from this file. Do not edit it.\n";

/// How far a step has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Begun,
    Done,
    Undone,
}

/// An adoption on disk, locked until dropped.
#[derive(Debug)]
pub struct Record {
    /// Absolute.
    pub folder: PathBuf,
    pub kind: Kind,
    pub pairs: Vec<Pair>,
    steps: BTreeMap<String, State>,
    notes: BTreeMap<String, String>,
    /// None: it is a plan, and nothing is written.
    file: Option<File>,
    /// The lines of a plan.
    unwritten: String,
}

impl Drop for Record {
    /// Closing is not enough: a process that is being started has a copy of the file until its `exec`.
    fn drop(&mut self) {
        let _ = self.file.as_ref().map(File::unlock);
    }
}

/// The step that ends an adoption.
pub const FINISHED: &str = "finished";

impl Record {
    /// One that is on no disk, to see which steps there would be.
    pub fn plan(kind: Kind, pairs: &[Pair]) -> Record {
        let (steps, notes) = (BTreeMap::new(), BTreeMap::new());
        let mut unwritten = format!("{HEAD}kind {}\n", kind.name());
        unwritten.extend(pairs.iter().map(|pair| format!("pair {} {}\n", pair.old, pair.port)));
        Record { folder: PathBuf::new(), kind, pairs: pairs.to_vec(), steps, notes, file: None, unwritten }
    }

    /// Whether a folder has an adoption that may still go back.
    pub fn is_unfinished(folder: &Path) -> bool {
        let finished = format!("{} {FINISHED}", word(State::Done));
        fs::read_to_string(folder.join(FILE)).is_ok_and(|text| text.lines().all(|line| line != finished))
    }

    /// The one in a folder.
    pub fn open(folder: &Path) -> Result<Option<Record>> {
        let path = folder.join(FILE);
        let failed = Error::file(&path);
        let mut file = match OpenOptions::new().read(true).append(true).open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(error)),
        };
        lock(&file, folder)?;
        let mut text = String::new();
        file.read_to_string(&mut text).map_err(failed)?;
        if text.lines().any(|line| line == "kind grow") {
            return Err(Error::ShardsRemoved);
        }
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        if whole < text.len() {
            file.set_len(whole as u64).map_err(failed)?;
        }
        let mut record = Record {
            folder: fs::canonicalize(folder).map_err(failed)?,
            kind: Kind::One,
            pairs: Vec::new(),
            steps: BTreeMap::new(),
            notes: BTreeMap::new(),
            file: Some(file),
            unwritten: String::new(),
        };
        for line in text[..whole].lines().filter(|line| !line.starts_with('#')) {
            record.read(line).ok_or_else(|| record.damaged(line))?;
        }
        if record.pairs.is_empty() { Err(record.damaged("")) } else { Ok(Some(record)) }
    }

    /// Writes a plan to disk.
    pub fn create(mut self, folder: &Path) -> Result<Record> {
        let failed = Error::file(folder);
        fs::create_dir_all(folder).map_err(failed)?;
        self.folder = fs::canonicalize(folder).map_err(failed)?;
        // The file appears complete or not at all.
        let draft = folder.join(format!("{FILE}.{}", std::process::id()));
        let file = File::create(&draft).map_err(failed)?;
        lock(&file, folder)?;
        self.file = Some(file);
        let text = std::mem::take(&mut self.unwritten);
        let linked = self.write(&text).and_then(|()| fs::hard_link(&draft, folder.join(FILE)).map_err(failed));
        let _ = fs::remove_file(&draft);
        linked.map(|()| self)
    }

    /// Forgets the adoption; the folder and what else is in it stay.
    pub fn remove(self) -> Result<()> {
        let path = self.folder.join(FILE);
        fs::remove_file(&path).map_err(Error::file(&path))
    }

    /// `None`: it was never begun.
    pub fn state(&self, step: &str) -> Option<State> {
        self.steps.get(step).copied()
    }

    pub fn set_state(&mut self, step: &str, state: State) -> Result<()> {
        self.add(&format!("{} {step}", word(state)))
    }

    /// What a step has noted; of several notes of a name the last.
    pub fn note(&self, name: &str) -> Option<&str> {
        self.notes.get(name).map(String::as_str)
    }

    /// Notes something for later. Neither name nor value may have a line break, and the name no space.
    pub fn set_note(&mut self, name: &str, value: &str) -> Result<()> {
        self.add(&format!("note {name} {value}"))
    }

    /// The Sentinels that watch the deployment, as they were seen when it began. `watched` has the names of what they watch.
    pub fn sentinels(&self) -> Vec<Address> {
        self.note("sentinels").unwrap_or_default().split(' ').filter_map(Address::parse).collect()
    }

    fn add(&mut self, line: &str) -> Result<()> {
        let line = line.replace(['\n', '\r'], " ");
        self.write(&format!("{line}\n"))?;
        self.read(&line).ok_or_else(|| self.damaged(&line))
    }

    fn damaged(&self, line: &str) -> Error {
        Error::DamagedRecord { path: self.folder.join(FILE), line: line.to_owned() }
    }

    fn write(&mut self, text: &str) -> Result<()> {
        let Some(file) = &mut self.file else {
            self.unwritten.push_str(text);
            return Ok(());
        };
        let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_data());
        written.map_err(Error::file(&self.folder.join(FILE)))
    }

    fn read(&mut self, line: &str) -> Option<()> {
        let (verb, rest) = line.split_once(' ')?;
        match verb {
            "kind" => self.kind = Kind::named(rest)?,
            "pair" => {
                let (old, port) = rest.rsplit_once(' ')?;
                let pair = Pair { number: self.pairs.len() + 1, old: Address::parse(old)?, port: port.parse().ok()? };
                self.pairs.push(pair);
            }
            "note" => {
                let (name, value) = rest.split_once(' ')?;
                self.notes.insert(name.to_owned(), value.to_owned());
            }
            _ => {
                let state =
                    [State::Begun, State::Done, State::Undone].into_iter().find(|state| word(*state) == verb)?;
                self.steps.insert(rest.to_owned(), state);
            }
        }
        Some(())
    }
}

fn word(state: State) -> &'static str {
    match state {
        State::Begun => "begun",
        State::Done => "done",
        State::Undone => "undone",
    }
}

fn lock(file: &File, folder: &Path) -> Result<()> {
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => Error::Locked(folder.to_owned()),
        TryLockError::Error(error) => Error::file(folder)(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_noted_is_there_after_a_crash() {
        let dir = tempfile::tempdir().unwrap();
        assert!(Record::open(dir.path()).unwrap().is_none());
        let pair = |number, host: &str| Pair { number, old: Address::tcp(host, 6379), port: 7000 + number as u16 };
        let pairs = [pair(1, "127.0.0.1"), pair(2, "::1")];
        let mut record = Record::plan(Kind::Sentinels, &pairs).create(dir.path()).unwrap();
        assert!(Record::open(dir.path()).unwrap_err().to_string().contains("another `adopt`"));
        record.set_state("start-1", State::Begun).unwrap();
        record.set_state("start-1", State::Done).unwrap();
        record.set_state("start-2", State::Begun).unwrap();
        record.set_note("moved-1", "7010").unwrap();
        record.set_note("moved-1", "7011 or so").unwrap();
        let _inherited = record.file.as_ref().unwrap().try_clone().unwrap();
        drop(record);
        let path = dir.path().join(FILE);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, format!("{text}done start-2")).unwrap();
        let record = Record::open(dir.path()).unwrap().unwrap();
        assert_eq!((record.kind, record.pairs.as_slice()), (Kind::Sentinels, &pairs[..]));
        assert_eq!(record.state("start-1"), Some(State::Done));
        assert_eq!(record.state("start-2"), Some(State::Begun), "a line that was cut off is none");
        assert_eq!((record.state("start-3"), record.note("moved-1")), (None, Some("7011 or so")));
        assert!(Record::is_unfinished(dir.path()));
        record.remove().unwrap();
        assert!(Record::open(dir.path()).unwrap().is_none());
    }

    #[test]
    fn the_record_of_a_move_with_shards_is_refused_and_left_as_it_is() {
        let dir = tempfile::tempdir().unwrap();
        let (path, text) = (dir.path().join(FILE), fs::read_to_string("fixtures/0.7.0/grow").unwrap() + "begun ref");
        fs::write(&path, &text).unwrap();
        std::assert_matches!(Record::open(dir.path()), Err(Error::ShardsRemoved));
        assert_eq!(fs::read_to_string(path).unwrap(), text);
    }

    #[test]
    fn a_file_of_somebody_else_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "kind ring\n").unwrap();
        assert!(Record::open(dir.path()).unwrap_err().to_string().contains("cannot parse \"kind ring\""));
    }
}
