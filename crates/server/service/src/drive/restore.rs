//! Restores one shard of an archive into a server that has no clients and no event loops. Nothing expires meanwhile.

mod comparison;
mod selection;

use ::archive::format::BaseInfo;
use ::archive::read::Target;
use ::cluster::Slot;
use engine::lease::Taken;
use keyspace::shadow::{Layer, Note, Shadow};
use keyspace::{DbIndex, Shard, Space, View};
use node::import::{Loading, Replay, inherit_origin};
use node::run::execution::busy::NoOtherClients;
use node::run::{Executor, OwnTask};
use node::server::Server;
use persistence::compare::Hex;
use persistence::load::{Batches, Loader, Logged, Options, Refused, Scanned, Start};
use rdb::encode::Form;
use resp::args::{Args, OwnedArgs};

pub use self::comparison::{Comparison, LastComparison};
pub use self::selection::{Dumped, Selection, Ttls};
use crate::commands;

/// So many of the restore's own commands are applied together.
const BATCH: usize = 4096;

/// A key that belongs to another shard's data.
pub struct MovedKey {
    db: DbIndex,
    name: Vec<u8>,
    /// The `RESTORE` that creates it, or on an active-active site the notes that create its shadow.
    commands: Vec<OwnedArgs>,
}

/// Holds the server's global lock for as long as it lives.
pub struct Restore<'s> {
    executor: Executor<'s>,
    /// Until the snapshot has ended.
    loader: Option<Loader>,
    replay: Replay,
    log: Batches,
    /// The offset after the bytes that `log` has been fed.
    fed: u64,
    /// The offset at which the data are to be hashed.
    pub hashes_at: Option<u64>,
    /// Their digest there.
    pub digest: Option<Hex>,
}

impl<'s> Restore<'s> {
    /// Starts with a server that has just been assembled.
    pub fn new(server: &'s Server) -> Self {
        let mut executor = Executor::new(server, commands::table(), 0);
        let mut attempt = executor.new_attempt(OwnTask::Load);
        while executor.lease.take_global_lock(&mut attempt) != Taken::Yes {}
        let loader = Loader::new(&Loading(server), Options { keep_expired: true, ..Options::default() });
        let (replay, log) = (Replay::default(), Batches::new(0));
        Restore { executor, loader: Some(loader), replay, log, fed: 0, hashes_at: None, digest: None }
    }

    /// Checks that the snapshot is complete.
    pub fn end_snapshot(&mut self) -> Result<(), String> {
        let Some(loader) = self.loader.take() else { return Ok(()) };
        let summary = loader.finish(&Loading(self.executor.server), &mut self.executor.lease.space(DbIndex(0)));
        let summary = summary.map_err(|error| error.to_string())?;
        if let Some(site) = &self.executor.server.features.shadows {
            site.restore(summary.site_state.as_deref());
        }
        self.executor.restore_catalog(&summary.catalog);
        inherit_origin(&mut self.executor, summary.writer);
        Ok(())
    }

    /// The offset after the last operation that was applied.
    pub fn offset(&self) -> u64 {
        self.log.scanner.good_up_to()
    }

    /// Makes the saved file record this position, from which a server can continue the archive without a new base.
    pub fn set_position(&self, position: &::archive::format::Fork) {
        if let Some(id) = journal::ReplId::parse(position.id.as_bytes()) {
            let (history, offset) = (journal::History::new(id), journal::ReplOffset(position.offset));
            self.executor.server.journal.restart(history, offset, Some(self.replay.db()));
        }
    }

    /// The number of keys.
    pub fn keys(&mut self) -> u64 {
        let count = |shard: &mut Shard| {
            let visible = shard.present().filter(|(db, _)| Layer::of(*db, shard.databases()) == Layer::Keys);
            visible.map(|(_, keys)| keys.len() as u64).sum::<u64>()
        };
        self.executor.lease.all_shards().map(count).sum()
    }

    /// The commands that define the search indexes and their aliases.
    pub fn indexes(&self) -> Vec<Vec<Vec<u8>>> {
        search_driver::Search::of(&self.executor.server.features).definitions()
    }

    /// The name and the code of each library of functions.
    pub fn libraries(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let codes = self.executor.server.functions.codes();
        codes.iter().map(|code| (script::Library::name_in(code).unwrap_or_default(), code.to_vec())).collect()
    }

    /// Deletes the keys of a slot. Returns them if they are `wanted`.
    pub fn remove_slot(&mut self, slot: Slot, wanted: bool) -> Result<Vec<MovedKey>, String> {
        let (mut moved, mut removals) = (Vec::new(), Vec::new());
        let map = self.executor.server.engine.map;
        let Some(shard) = self.executor.lease.shard_mut(map.of_slot(slot.number())) else { return Ok(moved) };
        for (db, keys) in shard.present() {
            for view in keys.slot_views(slot.number()) {
                let name = &*view.key();
                match Layer::of(db, shard.databases()) {
                    Layer::Keys => {
                        removals.push((db, OwnedArgs::from_slices(&[b"DEL", name])));
                        if wanted {
                            moved.push(MovedKey { db, name: name.to_vec(), commands: vec![restore_command(&view)?] });
                        }
                    }
                    Layer::Shadows(db) => {
                        removals.push((db, note_command(&Note::removal(name))));
                        if wanted {
                            let commands =
                                Shadow(view.payload()).notes(name).iter().map(|it| note_command(it)).collect();
                            moved.push(MovedKey { db, name: name.to_vec(), commands });
                        }
                    }
                    Layer::Indexes => {}
                }
            }
        }
        self.execute_all(removals.into_iter())?;
        Ok(moved)
    }

    /// Adds a key, unless it exists: during `MIGRATE` the source's value counts. On an active-active site a key that has a shadow
    /// exists, even if it is deleted. That is why [`Restore::remove_slot`] returns the shadows after the keys.
    pub fn add(&mut self, key: &MovedKey) -> Result<(), String> {
        let has_shadow = |space: Space<'_>| space.shadow(&space.key(&key.name)).is_some();
        if self.executor.server.features.shadows.is_some() && has_shadow(self.executor.lease.space(key.db)) {
            return Ok(());
        }
        self.select(key.db.0)?;
        key.commands.iter().try_for_each(|command| match self.replay.execute(&mut self.executor, command.as_args()) {
            Err(Refused::Failed(error)) if error.starts_with(b"BUSYKEY") => Ok(()),
            result => result.map_err(|refusal| refused(command.as_args(), refusal)),
        })
    }

    /// Writes the data to the server's `dbfilename`.
    pub fn save(&mut self) -> Result<(), String> {
        let server = self.executor.server;
        server.persistence.save_now(&mut self.executor.dataset()).map_err(|error| error.to_string())
    }

    fn select(&mut self, db: u16) -> Result<(), String> {
        let command = select_command(db);
        self.replay.execute(&mut self.executor, command.as_args()).map_err(|why| refused(command.as_args(), why))
    }

    fn execute_all(&mut self, mut commands: impl Iterator<Item = (DbIndex, OwnedArgs)>) -> Result<(), String> {
        let mut selected = None;
        loop {
            let mut batch = Vec::new();
            for (db, command) in commands.by_ref().take(BATCH) {
                batch.extend((selected.replace(db) != Some(db)).then(|| select_command(db.0)));
                batch.push(command);
            }
            if batch.is_empty() {
                return Ok(());
            }
            let logged = Vec::from_iter(batch.iter().map(|it| Logged { args: it.as_args(), start: Start::default() }));
            let mut fail = |command: &Logged<'_>, refusal| Err(refused(command.args, refusal));
            self.replay.apply(&mut self.executor, &logged, &mut NoOtherClients, &mut fail)?;
        }
    }
}

impl Drop for Restore<'_> {
    fn drop(&mut self) {
        self.executor.lease.release();
    }
}

fn dump(view: &View<'_>) -> Result<Vec<u8>, String> {
    let (form, mut payload) = (Form { version: rdb::Version::REDIS_8_8, compress: true }, Vec::new());
    rdb::dump::write_for(form, &mut payload, value::extension::Subject::stored(&view.key()), view.payload())
        .map_err(|_| format!("cannot serialize the key {}", view.key().escape_ascii()))?;
    Ok(payload)
}

fn restore_command(view: &View<'_>) -> Result<OwnedArgs, String> {
    let expiry = view.expire().map_or(0, |at| at.0).to_string();
    Ok(OwnedArgs::from_slices(&[b"RESTORE", &*view.key(), expiry.as_bytes(), &dump(view)?[..], b"ABSTTL"]))
}

fn select_command(db: u16) -> OwnedArgs {
    OwnedArgs::from_slices(&[b"SELECT", db.to_string().as_bytes()])
}

fn note_command(note: &[u8]) -> OwnedArgs {
    OwnedArgs::from_slices(&journal::Record::command(note))
}

fn refused(args: Args<'_>, refusal: Refused) -> String {
    let (Refused::Unknown(error) | Refused::Failed(error)) = refusal;
    format!("cannot replay {}: {}", args.get(0).unwrap_or_default().escape_ascii(), error.escape_ascii())
}

impl Target for Restore<'_> {
    fn snapshot(&mut self, mut bytes: &[u8]) -> Result<(), String> {
        let (server, Some(loader)) = (Loading(self.executor.server), &mut self.loader) else { return Ok(()) };
        loop {
            let fed = loader.feed(&server, &mut self.executor.lease.space(DbIndex(0)), std::mem::take(&mut bytes));
            let ran =
                fed.and_then(|()| loader.run_inlined(&server, |args| self.replay.execute(&mut self.executor, args)));
            if !ran.map_err(|error| error.to_string())? {
                return Ok(());
            }
        }
    }

    fn begin_stream(&mut self, info: &BaseInfo, offset: u64) -> Result<(), String> {
        self.end_snapshot()?;
        (self.log, self.fed) = (Batches::new(offset), offset);
        self.select(info.stream_db)
    }

    fn stream(&mut self, mut bytes: &[u8]) -> Result<(), String> {
        let distance = self.hashes_at.and_then(|offset| usize::try_from(offset.checked_sub(self.fed)?).ok());
        if let Some(before) = distance.filter(|_| self.digest.is_none()).and_then(|len| bytes.split_off(..len)) {
            self.apply_log(before)?;
            self.digest = Some(self.executor.digest_now());
        }
        self.apply_log(bytes)
    }
}

impl Restore<'_> {
    fn apply_log(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.fed += bytes.len() as u64;
        let Restore { executor, replay, log, .. } = self;
        let mut fail = |command: &Logged<'_>, refusal| {
            Err(format!("at offset {}: {}", command.start.operation, refused(command.args, refusal)))
        };
        // Scanned commands take more memory than their bytes.
        for chunk in bytes.chunks(1 << 20) {
            log.scanner.feed(chunk);
            for part in log.scan() {
                match part {
                    Scanned::Commands(batch) => {
                        batch
                            .parts()
                            .try_for_each(|part| replay.apply(executor, &part, &mut NoOtherClients, &mut fail))?;
                    }
                    Scanned::Writer(_) => {}
                    Scanned::Damage(_) => {
                        return Err(format!("the stream has no valid command at offset {}", log.scanner.good_up_to()));
                    }
                }
            }
        }
        Ok(())
    }
}
