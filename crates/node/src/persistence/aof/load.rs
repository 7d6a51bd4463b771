//! Files become keys: the snapshot file, and the files of an append-only log.
//!
//! ```text
//!   alone      DEBUG RELOAD, DEBUG LOADAOF     the caller's world is held from the first byte to the last
//!   in turns   at start                        the world is given back after every piece: INFO and PING are answered
//! ```
//!
//! Between two pieces nobody can change data, because `Control::loading` is set.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ::aof::{Item, Manifest, Names, Place, Role, Scanner, Tail, begins_with_snapshot};
use config::Config;
use config::directives::replication::PropagationErrorBehavior;
use engine::background::Sleeper;
use engine::lease::{Attempt, Taken};
use persistence::aof::{AofError, read_manifest};
use resp::args::{Args, OwnedArgs};

use crate::import::{Refused, Replay};
use crate::persistence::loading::{How, Loader, Told};
use crate::persistence::origin;
use crate::run::Executor;
use crate::run::busy::Meanwhile;
use crate::server::Server;
use platform::Platform;
use platform::disk::{self, DiskError};

const READ: usize = 1 << 20;
/// How often a delay looks whether it is still wanted.
const STEP: Duration = Duration::from_millis(10);

/// Why a load has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The server is to end.
    Over,
    /// For the log.
    Fatal(String),
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Failure::Fatal(reason)
    }
}

impl From<DiskError> for Failure {
    fn from(e: DiskError) -> Self {
        Failure::Fatal(e.text)
    }
}

impl From<AofError> for Failure {
    fn from(e: AofError) -> Self {
        Failure::Fatal(e.to_string())
    }
}

impl Failure {
    /// The reason, for the log.
    pub fn text(self) -> String {
        match self {
            Failure::Over => "Loading was aborted because the server is shutting down".to_owned(),
            Failure::Fatal(reason) => reason,
        }
    }
}

/// An executor that loads, and how it holds the world.
pub struct Reader<'c, 's> {
    /// The executor; between two calls it has the world.
    pub executor: &'c mut Executor<'s>,
    /// Where the files are.
    pub platform: &'c Platform,
    turns: Option<Turns>,
    piece: usize,
    /// A command has failed, or a key was left out: the data are not those that the files' writer had.
    pub(super) is_incomplete: bool,
    /// The other clients of the thread, if it has any.
    meanwhile: Option<&'c mut dyn Meanwhile>,
}

struct Turns {
    sleeper: Arc<Sleeper>,
    attempt: Attempt,
}

impl<'c, 's> Reader<'c, 's> {
    /// Loads under the world that the executor has.
    pub fn alone(executor: &'c mut Executor<'s>) -> Self {
        let platform = &executor.server.persistence.platform;
        Reader { executor, platform, turns: None, piece: READ, is_incomplete: false, meanwhile: None }
    }

    /// Loads in turns. The executor's wakes go to `sleeper`; `attempt` is its own.
    pub fn in_turns(executor: &'c mut Executor<'s>, sleeper: Arc<Sleeper>, attempt: Attempt) -> Self {
        let platform = &executor.server.persistence.platform;
        let interval = executor.control().config.snapshot.loading_process_events_interval_bytes as usize;
        let mut reader = Reader {
            executor,
            platform,
            turns: Some(Turns { sleeper, attempt }),
            piece: interval.min(READ),
            is_incomplete: false,
            meanwhile: None,
        };
        reader.take_world();
        reader
    }

    /// Lets the others in between two pieces, the last of which held so many keys or commands.
    pub(super) fn pause(&mut self, bytes: usize, keys: u64) -> Result<(), Failure> {
        let server = self.executor.server;
        server.persistence.loading.advance(bytes as u64);
        if self.turns.is_none() {
            return Ok(());
        }
        self.executor.lease.release();
        // Tests slow loading down. A delay that is taken back ends at once.
        let began = self.platform.micros();
        loop {
            if server.is_over() {
                return Err(Failure::Over);
            }
            let micros = delay_micros(server.control.load().config.snapshot.key_load_delay, keys);
            let passed = u128::from(self.platform.micros() - began);
            if passed >= micros {
                break;
            }
            self.platform.disk.pause(STEP.min(Duration::from_micros((micros - passed).min(1 << 30) as u64)));
        }
        self.take_world();
        Ok(())
    }

    fn take_world(&mut self) {
        if let Some(turns) = &mut self.turns {
            while self.executor.lease.take_world(&mut turns.attempt) != Taken::Yes {
                turns.sleeper.sleep();
            }
            turns.attempt.reset();
        }
    }

    /// Loads one snapshot file; `None` when there is none.
    pub fn snapshot(&mut self, path: &Path, how: How) -> Result<Option<Told>, Failure> {
        let opened = self.platform.disk.open(path);
        let opened = opened.map_err(|e| log_text::snapshot::cannot_open(&path.display().to_string(), &e.text))?;
        let Some(mut file) = opened else { return Ok(None) };
        let mut loader = Loader::new(self.executor, how);
        loader.expect(self.platform.disk.len(path).unwrap_or(0));
        let mut buffer = vec![0; self.piece];
        let mut keys = 0;
        loop {
            let n = file.read(&mut buffer)?;
            if n == 0 {
                break;
            }
            loader.feed(self.executor, &buffer[..n])?;
            self.pause(n, loader.keys() - std::mem::replace(&mut keys, loader.keys()))?;
        }
        let told = loader.finish(self.executor)?;
        origin::inherit(self.executor, told.writer);
        Ok(Some(told))
    }

    /// Loads the files that a manifest names, in order. Answers whether there was anything.
    pub fn log(&mut self, dir: &Path, manifest: &Manifest, config: &Config) -> Result<bool, Failure> {
        let files: Vec<_> = manifest.base().into_iter().chain(manifest.increments()).collect();
        let mut total = 0;
        for file in &files {
            let path = dir.join(disk::path(&file.name));
            total += self.platform.disk.len(&path).unwrap_or(0);
        }
        self.executor.server.persistence.loading.begin(self.platform.clock.unix_millis() / 1000, total);
        for (index, file) in files.iter().enumerate() {
            let began = self.platform.micros();
            let is_base = file.role == Role::Base;
            let is_last = index + 1 == files.len();
            self.log_file(&dir.join(disk::path(&file.name)), config, is_last)?;
            let name = String::from_utf8_lossy(&file.name);
            let seconds = (self.platform.micros() - began) as f64 / 1e6;
            self.platform.notice(match is_base {
                true => log_text::aof::base_loaded(&name, seconds),
                false => log_text::aof::increment_loaded(&name, seconds),
            });
        }
        Ok(total > 0)
    }

    /// Loads one file of an append-only log: a snapshot, commands, or both. A file that `may_be_cut` is cut back to where its
    /// last complete unit ends, if the configuration allows it.
    pub fn log_file(&mut self, path: &Path, config: &Config, may_be_cut: bool) -> Result<(), Failure> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let fail = |e: DiskError| Failure::Fatal(log_text::aof::cannot_open(&name, &e.text));
        let Some(mut file) = self.platform.disk.open(path).map_err(fail)? else {
            return Err(Failure::Fatal(log_text::aof::missing(&name, disk::NOT_THERE)));
        };
        let mut buffer = vec![0; self.piece];
        let mut n = file.read(&mut buffer).map_err(fail)?;
        let mut scanner = Scanner::new(0);
        let mut rest: Option<Vec<u8>> = None;
        if begins_with_snapshot(&buffer[..n]) {
            self.platform.notice(log_text::aof::BASE);
            let mut loader = Loader::new(self.executor, How { keep_expired: true, ..How::default() });
            loader.expect(self.platform.disk.len(path).unwrap_or(0));
            let (mut read, mut keys) = (0u64, 0);
            while !loader.is_done() {
                if n == 0 {
                    let why = "its RDB preamble is truncated. Restore it from a backup";
                    return Err(Failure::Fatal(log_text::aof::base_refused(&name, why)));
                }
                read += n as u64;
                loader
                    .feed(self.executor, &buffer[..n])
                    .map_err(|reason| log_text::aof::base_refused(&name, &reason))?;
                if !loader.is_done() {
                    self.pause(n, loader.keys() - std::mem::replace(&mut keys, loader.keys()))?;
                    n = file.read(&mut buffer).map_err(fail)?;
                }
            }
            self.is_incomplete |= loader.told().left_out > 0;
            origin::inherit(self.executor, loader.told().writer);
            let behind = loader.rest().to_vec();
            scanner = Scanner::new(read - behind.len() as u64);
            rest = Some(behind);
        }
        let mut replay = Replay::default();
        let mut unit: Vec<OwnedArgs> = Vec::new();
        let mut commands = 0;
        let mut begins = 0;
        loop {
            match rest.take() {
                Some(bytes) => scanner.feed(&bytes),
                None if n == 0 => break,
                None => scanner.feed(&buffer[..n]),
            }
            loop {
                if unit.is_empty() {
                    begins = scanner.offset();
                }
                match scanner.next() {
                    Ok(Some(Item::Command(args, Place::Alone))) => self.execute(&mut replay, args, &name, begins)?,
                    // A unit whose EXEC a crash has cut off must not be half executed.
                    Ok(Some(Item::Command(_, Place::Opens))) => unit.clear(),
                    Ok(Some(Item::Command(args, Place::Inside))) => unit.push(args.to_owned_args()),
                    Ok(Some(Item::Command(_, Place::Closes))) => {
                        for args in unit.drain(..) {
                            self.execute(&mut replay, args.as_args(), &name, begins)?;
                        }
                    }
                    Ok(Some(Item::Annotation(annotation))) => {
                        if let Some(writer) = origin::Writer::of_annotation(annotation) {
                            origin::inherit(self.executor, writer);
                        }
                    }
                    Ok(None) => break,
                    Err(e) => {
                        let allowed = 1..=config.aof.aof_load_corrupt_tail_max_size;
                        if may_be_cut
                            && let Tail::CutOff { good_up_to, .. } = scanner.tail()
                            && let Some(lost) = self.platform.disk.len(path).and_then(|len| len.checked_sub(good_up_to))
                            && allowed.contains(&lost)
                        {
                            self.platform.warning(log_text::aof::truncating(&name, good_up_to));
                            self.platform.disk.cut(path, good_up_to).map_err(fail)?;
                            self.platform.warning(log_text::aof::damaged_tail(&name, lost));
                            return Ok(());
                        }
                        return Err(Failure::Fatal(log_text::aof::bad_format(&name, &e.to_string(), may_be_cut)));
                    }
                }
            }
            self.pause(n, replay.commands - std::mem::replace(&mut commands, replay.commands))?;
            n = file.read(&mut buffer).map_err(fail)?;
        }
        if let Tail::CutOff { good_up_to, in_multi } = scanner.tail() {
            if in_multi {
                self.platform.warning(log_text::aof::reverted(&name));
            }
            if !(may_be_cut && config.aof.aof_load_truncated) {
                return Err(Failure::Fatal(log_text::aof::unexpected_end(&name, good_up_to, may_be_cut)));
            }
            self.platform.warning(log_text::aof::short_read(&name));
            self.platform.warning(log_text::aof::truncating(&name, good_up_to));
            self.platform.disk.cut(path, good_up_to).map_err(fail)?;
            self.platform.warning(log_text::aof::truncated(&name));
        }
        Ok(())
    }

    /// A command that this server does not have is as bad as a damaged file: what it changed would be missing. Whoever wants
    /// the rest all the same says so. `at` is where its unit begins.
    fn execute(&mut self, replay: &mut Replay, args: Args<'_>, name: &str, at: u64) -> Result<(), Failure> {
        let done = match &mut self.meanwhile {
            Some(meanwhile) => replay.execute_beside(self.executor, args, *meanwhile),
            None => replay.execute(self.executor, args),
        };
        let Err(refused) = done else { return Ok(()) };
        self.is_incomplete = true;
        crate::stats::add(&self.executor.counters.unexpected_errors, 1);
        let behavior = self.executor.control().config.replication.propagation_error_behavior;
        match refused {
            Refused::Unknown(error) if behavior != PropagationErrorBehavior::Ignore => {
                Err(Failure::Fatal(log_text::aof::unreadable(name, at, &String::from_utf8_lossy(&error))))
            }
            Refused::Unknown(error) | Refused::Failed(error) => {
                self.platform.warning(log_text::aof::refused(name, &error.escape_ascii().to_string()));
                Ok(())
            }
        }
    }
}

/// Loads the snapshot file. The lease has the world.
pub fn load_snapshot(executor: &mut Executor<'_>, how: How) -> Result<(), String> {
    let name = executor.control().config.snapshot.dbfilename.clone();
    let path = disk::path(&name);
    match Reader::alone(executor).snapshot(path, how) {
        Ok(Some(_)) => Ok(()),
        Ok(None) => Err(log_text::snapshot::cannot_open(&path.display().to_string(), disk::NOT_THERE)),
        Err(failure) => Err(failure.text()),
    }
}

/// Loads the append-only file into an empty keyspace. The lease has the world.
pub fn load_log(executor: &mut Executor<'_>, meanwhile: &mut dyn Meanwhile) -> Result<(), String> {
    let config = executor.control().config.clone();
    let server: &Server = executor.server;
    let aof = &server.persistence.aof;
    let loaded = aof.with_files_pinned(|| {
        // It may be where `dir` was before.
        let dir = aof.folder().unwrap_or_else(|| PathBuf::from(disk::path(&config.aof.appenddirname)));
        let names = Names::new(&config.aof.appendfilename);
        let manifest = read_manifest(&server.persistence.platform, &dir, &names)?.unwrap_or_default();
        Reader { meanwhile: Some(meanwhile), ..Reader::alone(executor) }.log(&dir, &manifest, &config)
    });
    loaded.map(drop).map_err(Failure::text)
}

/// The microseconds that so many keys take under `key-load-delay`: a negative one says how many keys share one.
pub fn delay_micros(delay: i32, keys: u64) -> u128 {
    match delay {
        0.. => u128::from(keys) * delay.unsigned_abs() as u128,
        _ => u128::from(keys / u64::from(delay.unsigned_abs())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_is_per_key_or_shared_by_several() {
        assert_eq!(delay_micros(50, 3), 150);
        assert_eq!(delay_micros(-10, 35), 3);
        assert_eq!(delay_micros(0, 35), 0);
    }
}
