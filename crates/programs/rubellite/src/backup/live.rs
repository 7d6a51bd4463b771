//! Writes restored keys into a running deployment with `RESTORE`.
//!
//! They are ordinary writes, so they reach replicas, the archive and other active-active sites. Each key is written atomically, but
//! the restore as a whole is not. It can be repeated.

use std::collections::BTreeSet;

use archive::Error;
use service::drive::restore::{Dumped, Restore};

use super::job::Job;
use super::options::Options;
use super::output::{complain, now, say};
use super::replay::Replayer;
use super::router::{Command, Router};

/// The most keys, and about the most bytes, of one pipeline.
const BATCH_KEYS: usize = 256;
const BATCH_BYTES: usize = 4 << 20;
/// So many refused keys are named.
const NAMED: u64 = 10;

pub struct Writer<'a> {
    options: &'a Options,
    router: Router<'a>,
    /// The shards that are written. A new plan, after a damaged object, skips them.
    done: BTreeSet<String>,
    written: u64,
    existing: u64,
    expired: u64,
    refused: u64,
}

impl<'a> Writer<'a> {
    /// A wrong address or password fails here, before any download.
    pub fn connect(options: &'a Options) -> Result<Self, Error> {
        let router = Router::connect(&options.server).map_err(|error| Error::Local(error.to_string()))?;
        Ok(Writer { options, router, done: BTreeSet::new(), written: 0, existing: 0, expired: 0, refused: 0 })
    }

    pub fn restore(&mut self, job: &Job<'_>) -> Result<(), Error> {
        let work = std::env::temp_dir();
        let replayer = Replayer::new(job, &work)?;
        for &index in &job.chosen {
            let name = job.plan.shards[index].name;
            if !self.done.contains(name) {
                replayer.run(index, &work, |restore| {
                    replayer.change_ttls(index, restore).and_then(|()| self.write(restore))
                })?;
                self.done.insert(name.to_owned());
            }
        }
        Ok(())
    }

    /// Reports what was written, also after a failure.
    pub fn finish(self, result: Result<(), Error>) -> Result<(), Error> {
        let Writer { options, written, existing, expired, refused, .. } = self;
        if result.is_ok() || written > 0 {
            let verb = if options.is_dry_run { "Would write" } else { "Wrote" };
            say(format_args!("{verb} {written} keys into {}", options.server.address()));
        }
        if existing > 0 {
            say(format_args!("Skipped {existing} keys that exist; --replace overwrites them"));
        }
        if expired > 0 {
            say(format_args!("Skipped {expired} keys that have expired; see --hold-ttls"));
        }
        result.and(if refused == 0 { Ok(()) } else { Err(Error::Local(format!("the server refused {refused} keys"))) })
    }

    fn write(&mut self, restore: &mut Restore<'_>) -> Result<(), Error> {
        let (options, mut batch, mut bytes) = (self.options, Vec::new(), 0);
        for key in restore.dump(&options.selection) {
            let Dumped { db, name, expiry, fields_expiry, payload } = key.map_err(Error::Local)?;
            // With `REPLACE` it would delete the current value.
            if expiry.into_iter().chain(fields_expiry).any(|at| at <= now()) {
                self.expired += 1;
                continue;
            }
            bytes += payload.len();
            let words = if options.is_dry_run {
                vec!["EXISTS".into(), name]
            } else {
                let words = ["RESTORE".into(), name, expiry.unwrap_or(0).to_string().into(), payload, "ABSTTL".into()];
                words.into_iter().chain(options.replaces.then(|| "REPLACE".into())).collect()
            };
            batch.push(Command { db, words });
            if batch.len() == BATCH_KEYS || bytes >= BATCH_BYTES {
                self.send(&std::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        self.send(&batch)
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
        sent.map_err(|error| Error::Local(error.to_string()))
    }
}
