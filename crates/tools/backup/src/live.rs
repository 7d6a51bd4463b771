//! Writes restored keys into a running deployment with `RESTORE`, and creates the missing indexes and functions.
//!
//! They are ordinary writes, so they reach replicas, the archive and other active-active sites. Each key is written atomically, but
//! the restore as a whole is not. It can be repeated.

use std::collections::BTreeSet;
use std::path::Path;

use archive::Error;
use client::Value;
use service::drive::restore::{Dumped, Restore};

use super::Offline;
use super::job::Job;
use super::options::Options;
use super::output::{complain, count_keys, now, say};
use super::replay::Replayer;
use super::router::{Command, Router};
use super::snapshots;

/// The most keys, and about the most bytes, of one pipeline.
const BATCH_KEYS: usize = 256;
const BATCH_BYTES: usize = 1 << 20;
/// So many refused keys are named.
const NAMED: u64 = 10;

pub struct Writer<'a> {
    options: &'a Options,
    offline: Offline,
    router: Router<'a>,
    /// The shards that are written. A new plan, after a damaged object, skips them.
    done: BTreeSet<String>,
    /// The indexes, aliases, dictionaries and libraries that were handled. All shards have the same.
    defined: BTreeSet<String>,
    written: u64,
    existing: u64,
    expired: u64,
    refused: u64,
    /// Those that the server has refused.
    undefined: usize,
}

impl<'a> Writer<'a> {
    /// A wrong address or password fails here, before any download.
    pub fn connect(options: &'a Options, offline: Offline) -> Result<Self, Error> {
        let router = Router::connect(&options.server).map_err(|error| Error::Local(error.to_string()))?;
        Ok(Writer {
            options,
            offline,
            router,
            done: BTreeSet::new(),
            defined: BTreeSet::new(),
            written: 0,
            existing: 0,
            expired: 0,
            refused: 0,
            undefined: 0,
        })
    }

    pub fn restore(&mut self, job: &Job<'_>) -> Result<(), Error> {
        let work = std::env::temp_dir();
        let replayer = Replayer::new(job, &work, self.offline)?;
        for &index in &job.chosen {
            let name = job.plan.shards[index].name;
            if !self.done.contains(name) {
                replayer.run(index, &work, |restore| {
                    replayer.change_ttls(index, restore)?;
                    // An index with SKIPINITIALSCAN sees only the keys that are written after it.
                    self.define(restore)?;
                    self.write(restore)
                })?;
                self.done.insert(name.to_owned());
            }
        }
        Ok(())
    }

    pub fn restore_snapshot(&mut self, file: &Path) -> Result<(), Error> {
        say(format_args!("Restoring {}", file.display()));
        snapshots::read(self.offline, file, |restore| {
            self.define(restore)?;
            self.write(restore)
        })
    }

    /// Reports what was written, also after a failure.
    pub fn finish(self, result: Result<(), Error>) -> Result<(), Error> {
        let Writer { options, written, existing, expired, refused, undefined, .. } = self;
        if result.is_ok() || written > 0 {
            let verb = if options.is_dry_run { "Would write" } else { "Wrote" };
            say(format_args!("{verb} {} into {}", count_keys(written), options.server.address()));
        }
        if existing > 0 {
            say(format_args!(
                "Skipped {} that {}; --replace overwrites them",
                count_keys(existing),
                if existing == 1 { "exists" } else { "exist" }
            ));
        }
        if expired > 0 {
            let verb = if expired == 1 { "has" } else { "have" };
            let advice = if options.snapshots.is_empty() { "; see --hold-ttls" } else { "" };
            say(format_args!("Skipped {} that {verb} expired{advice}", count_keys(expired)));
        }
        result.and(match (refused, undefined) {
            (0, 0) if options.is_dry_run => Ok(()),
            (0, 0) => options.check_matches(written + existing + expired),
            (0, _) => {
                Err(Error::Local(format!("the server refused {undefined} indexes, aliases, dictionaries or libraries")))
            }
            _ => Err(Error::Local(format!("the server refused {}", count_keys(refused)))),
        })
    }

    fn write(&mut self, restore: &mut Restore<'_>) -> Result<(), Error> {
        let (options, mut batch, mut bytes) = (self.options, Vec::new(), 0);
        for key in restore.dump(&options.selection) {
            let Dumped { db, name, expiry, fields_expiry, payload, memory } = key.map_err(Error::Local)?;
            // With `REPLACE` it would delete the current value.
            if expiry.into_iter().chain(fields_expiry).any(|at| at <= now()) {
                self.expired += 1;
                continue;
            }
            bytes += payload.len().max(memory);
            let words = if options.is_dry_run {
                vec!["EXISTS".into(), name]
            } else {
                let words = ["RESTORE".into(), name, expiry.unwrap_or(0).to_string().into(), payload, "ABSTTL".into()];
                words.into_iter().chain(options.replaces.then(|| "REPLACE".into())).collect()
            };
            batch.push(Command { db, words, memory: if options.is_dry_run { 0 } else { memory as u64 } });
            if batch.len() == BATCH_KEYS || bytes >= BATCH_BYTES {
                self.send(&std::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        self.send(&batch)
    }

    /// Creates the indexes with their synonyms, the aliases, dictionaries and libraries that the server lacks. One that exists stays
    /// as it is. A partial restore only names them.
    fn define(&mut self, restore: &Restore<'_>) -> Result<(), Error> {
        let options = self.options;
        let (synonyms, indexes): (Vec<_>, Vec<_>) =
            restore.indexes().into_iter().partition(|it| it[0] == b"FT.SYNUPDATE");
        let indexes = indexes.into_iter().map(|words| {
            let kind = match &words[0][..] {
                b"FT.CREATE" => "index",
                b"FT.DICTADD" => "dictionary",
                _ => "index alias",
            };
            (format!("{kind} '{}'", words[1].escape_ascii()), words)
        });
        let libraries = restore.libraries().into_iter().map(|(name, code)| {
            (format!("function library '{}'", name.escape_ascii()), vec!["FUNCTION".into(), "LOAD".into(), code])
        });
        for (what, words) in indexes.chain(libraries) {
            if !self.defined.insert(what.clone()) {
                continue;
            }
            if !options.selection.is_everything() {
                say(format_args!("Left out the {what}, because only some keys are restored"));
            } else if options.is_dry_run {
                say(format_args!("Would create the {what}, unless it exists"));
            } else {
                let is_defined = if words[0] == b"FUNCTION" && self.is_cluster()? {
                    self.load_on_primaries(&what, words)
                } else {
                    report(&what, self.create(words, &synonyms)?)
                };
                self.undefined += usize::from(!is_defined);
            }
        }
        Ok(())
    }

    /// The shards of a cluster do not share their libraries. Returns whether every primary has one of this name.
    fn load_on_primaries(&mut self, what: &str, words: Vec<Vec<u8>>) -> bool {
        let replies = match self.router.send_to_primaries(&Command::without_key(words)) {
            Ok(replies) => replies,
            Err(failure) => return report(what, Some(failure.to_string())),
        };
        let mut is_everywhere = true;
        for (address, reply) in replies {
            is_everywhere &= report(&format!("{what} on {address}"), error_of(&reply));
        }
        is_everywhere
    }

    /// Returns the server's error, if any.
    fn create(&mut self, words: Vec<Vec<u8>>, synonyms: &[Vec<Vec<u8>>]) -> Result<Option<String>, Error> {
        if words[0] == b"FT.DICTADD" {
            let terms = self.call(vec!["FT.DICTDUMP".into(), words[1].clone()])?;
            if terms.as_array().is_some_and(|terms| !terms.is_empty()) {
                return Ok(Some("Dictionary already exists".to_owned()));
            }
        }
        let own = Vec::from_iter(synonyms.iter().filter(|it| words[0] == b"FT.CREATE" && it[1] == words[1]).cloned());
        let mut call = |words| self.call(words).map(|reply| error_of(&reply));
        let refusal = call(words)?;
        // An application creates its index again, but not the synonyms. They only add to those of an existing index.
        if refusal.as_ref().is_none_or(|error| error.contains("already exists")) {
            for command in &own {
                if let Some(error) = call(command.clone())? {
                    return Ok(Some(error));
                }
            }
            if let Some(first) = own.first() {
                say(format_args!("Added the synonyms of the index '{}'", first[1].escape_ascii()));
            }
        }
        Ok(refusal)
    }

    fn is_cluster(&mut self) -> Result<bool, Error> {
        let info = self.call(vec!["INFO".into(), "cluster".into()])?;
        Ok(String::from_utf8_lossy(info.as_bytes().unwrap_or_default()).contains("cluster_enabled:1"))
    }

    fn call(&mut self, words: Vec<Vec<u8>>) -> Result<Value, Error> {
        let mut answer = Value::Null;
        let sent = self.router.send(&[Command::without_key(words)], |_, reply| answer = reply.clone());
        sent.map(|()| answer).map_err(|error| Error::Local(error.to_string()))
    }

    fn send(&mut self, batch: &[Command]) -> Result<(), Error> {
        let sent = self.router.send(batch, |command, reply| match reply.as_error() {
            Some(error) if error.starts_with(b"BUSYKEY") => self.existing += 1,
            Some(error) => {
                self.refused += 1;
                if self.refused <= NAMED {
                    let (key, error) = (command.key().escape_ascii(), String::from_utf8_lossy(error));
                    complain(format_args!("Cannot write '{key}' in database {}: {error}", command.db));
                }
            }
            None if reply.as_int() == Some(1) && !self.options.replaces => self.existing += 1,
            None => self.written += 1,
        });
        let checked = sent.and_then(|()| if self.options.is_dry_run { Ok(()) } else { self.router.check_evictions() });
        checked.map_err(|error| Error::Local(error.to_string()))
    }
}

/// Prints the result of creating something. Returns whether the server has one of that name now.
fn report(what: &str, error: Option<String>) -> bool {
    match error {
        None => say(format_args!("Created the {what}")),
        // "Function f already exists" is about another library.
        Some(error) if error.contains("already exists") && !error.contains("Function ") => {
            say(format_args!("Left out the {what}, because the server has one of that name"));
        }
        Some(error) => {
            complain(format_args!("Cannot create the {what}: {error}"));
            return false;
        }
    }
    true
}

fn error_of(reply: &Value) -> Option<String> {
    reply.as_error().map(|error| String::from_utf8_lossy(error).into_owned())
}
