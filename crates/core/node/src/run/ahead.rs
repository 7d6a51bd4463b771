//! What a client has sent ahead: how can the keys of a pipeline be in the cache when their commands run?
//!
//! A lookup in a large table waits twice for memory, for the bucket and for the entry. One command alone cannot help that;
//! a pipeline can: its requests are understood before the first of them runs, the buckets of all their keys are asked for,
//! then their entries, and by the time a command looks, its key has arrived.
//!
//! ```text
//!   input   *3 SET a 1 │ *2 GET b │ *2 INCR c │ *2 GE…
//!           └ look: ends, ranges, rows ───────┘ Stop::Incomplete
//!             fetch: buckets of a, b, c; then their entries; then their values
//!             run:   SET ─ GET ─ INCR
//! ```
//!
//! Invariants
//! 1. Looking ahead changes nothing that a client could see. An error in a later request is answered after all before it
//!    have run; a request whose predecessor has made the client wait is forgotten and understood again when it is due.
//! 2. An inline request is unquoted in place and could not be understood twice: it is looked at only when it is next.
//! 3. Before authentication there is no looking ahead, because what a request may hold depends on the one before.
//!
//! Fetching needs the shards that hold the tables. The thread locks those of a group of keys for a glance, and goes without the hint
//! for a shard that another thread has. With several shards, a command with many keys fetches them under the locks that it takes anyway:
//! glances would lock each of its shards twice, and double its conflicts with other threads.

use std::ops::Range;

use bytes::Bytes;
use command::registry::{Lookup, RowId};
use command::row::Row;
use keyspace::{Db, DbIndex, ShardMap};
use resp::args::{ArgRange, Args, is_nearly_all};
use resp::error::Error;
use resp::request::{Parsed, Parser, RequestKind, RequestLimits};
use session::Client;
use smallvec::SmallVec;

use engine::id::ShardId;
use engine::shard::GLANCED;

use crate::control::Control;
use crate::run::Executor;

/// An argument of this length is worth a buffer of its own.
pub const LONG: usize = 32 * 1024;

/// So few keys stay in the cache by themselves.
const CACHED_KEYS: usize = 1024;

/// With several shards, a command with so many keys fetches them itself.
const MANY_KEYS: usize = 4;

/// So many of its keys are fetched; more would leave the cache before they are used.
const MOST_FETCHED: usize = 128;

/// The requests of one look, in order.
#[derive(Default)]
pub struct Ahead {
    requests: Vec<Request>,
    hashes: Vec<u64>,
    recent: Recent,
}

/// Keys that were fetched a moment ago, and are in the cache still. A mistake here costs a hint.
#[derive(Default)]
struct Recent(Vec<u16>);

impl Recent {
    /// Leaves those that are not among them, and takes note of these.
    fn sift(&mut self, hashes: &mut Vec<u64>) {
        self.0.resize(CACHED_KEYS, 0);
        hashes.retain(|hash| {
            let (place, tag) = ((hash >> 32) as usize % CACHED_KEYS, (hash >> 48) as u16);
            std::mem::replace(&mut self.0[place], tag) != tag
        });
    }
}

/// One of them.
pub struct Request {
    /// Its bytes in the input.
    bytes: Range<usize>,
    /// Its arguments among the ranges.
    args: Range<usize>,
    kind: RequestKind,
    row: Option<RowId>,
}

impl Request {
    /// Its arguments; `None` for an empty line, which is not answered.
    #[inline]
    pub fn args<'i>(&self, input: &'i [u8], ranges: &'i [ArgRange]) -> Option<Args<'i>> {
        let is_request = self.kind == RequestKind::Multibulk;
        (!self.args.is_empty()).then(|| Args::new(&input[self.bytes.clone()], &ranges[self.args.clone()], is_request))
    }

    /// Where the next one begins.
    pub fn end(&self) -> usize {
        self.bytes.end
    }

    /// The command that it names, where that was looked up already.
    pub fn row(&self) -> Option<RowId> {
        self.row
    }
}

/// Why a look ended.
pub enum Stop {
    /// There is nothing more, or enough for this time.
    Full,
    /// A request has begun and not ended.
    Incomplete {
        /// Bytes from its first that must be there before another look can get further.
        need_len: usize,
    },
    /// What comes next is malformed.
    Error(Error),
}

impl Ahead {
    /// Understands at most `most` requests of `input`, from `at` on. `ranges` holds what an earlier look has found of the
    /// first.
    #[inline(never)]
    pub fn look(
        &mut self,
        parser: &mut Parser,
        input: &mut [u8],
        mut at: usize,
        limits: &RequestLimits,
        ranges: &mut Vec<ArgRange>,
        most: usize,
    ) -> Stop {
        self.requests.clear();
        let mut first = 0;
        while at < input.len() && self.requests.len() < most {
            if !self.requests.is_empty() && input[at] != b'*' {
                break;
            }
            match parser.next(&mut input[at..], limits, ranges) {
                Parsed::Incomplete { need_len } => return Stop::Incomplete { need_len },
                Parsed::Error(e) => return Stop::Error(e),
                Parsed::Complete { consumed, kind, .. } => {
                    self.requests.push(Request {
                        bytes: at..at + consumed,
                        args: first..ranges.len(),
                        kind,
                        row: None,
                    });
                    at += consumed;
                    first = ranges.len();
                    if kind == RequestKind::Inline || consumed >= LONG {
                        break;
                    }
                }
            }
        }
        Stop::Full
    }

    /// The request at the start of `input`, with the memory of that, if nearly all of it is one argument: then a value, the
    /// journal and replies can go on using it. What has come behind the request is all that stays.
    pub fn take_long(&self, input: &mut Vec<u8>, ranges: &[ArgRange]) -> Option<Bytes> {
        let [request] = &self.requests[..] else { return None };
        if request.bytes.len() < LONG || request.bytes.start > 0 || request.kind == RequestKind::Inline {
            return None;
        }
        let longest = ranges[request.args.clone()].iter().map(|range| range.len as usize).max()?;
        is_nearly_all(longest, input.capacity()).then(|| {
            let rest = input.split_off(request.bytes.end);
            structures::sealed::share(std::mem::replace(input, rest))
        })
    }

    /// Gives memory back that was needed for more than `keys` keys.
    pub fn shrink_to(&mut self, keys: usize) {
        self.hashes.clear();
        self.hashes.shrink_to(keys);
    }

    /// The requests found.
    pub fn requests(&self) -> &[Request] {
        &self.requests
    }

    /// How many of the ranges belong to requests that are complete.
    pub fn ranges(&self) -> usize {
        self.requests.last().map_or(0, |request| request.args.end)
    }
}

impl Executor<'_> {
    /// How many requests of this client may be looked at before the first of them runs.
    pub(crate) fn look_ahead(&self, control: &Control, client: &Client) -> usize {
        match client.authenticated {
            true => (control.config.threads.prefetch_batch_max_size as usize).max(1),
            false => 1,
        }
    }

    /// Whether a database is too large for the cache. Keys are spread evenly, so one shard tells of all.
    fn is_worth_fetching(&self, db: DbIndex) -> bool {
        self.server.engine.count_in(ShardId(0), db).keys * self.server.engine.map.shards() > CACHED_KEYS
    }

    /// Fetches the keys of a command that has many, once their shards are held.
    #[inline(always)]
    pub(super) fn fetch_many(&mut self, db: DbIndex, row: &Row, args: Args<'_>) {
        if args.len() > MANY_KEYS && self.server.engine.map.shards() > 1 && row.only_key(args).is_none() {
            self.fetch_held(db, row, args);
        }
    }

    #[inline(never)]
    fn fetch_held(&mut self, db: DbIndex, row: &Row, args: Args<'_>) {
        let Ok(keys) = &row.keys_of(&args) else { return };
        if keys.len() < MANY_KEYS || !self.is_worth_fetching(db) {
            return;
        }
        let (map, lease) = (self.server.engine.map, &self.lease);
        let places = keys.iter().take(MOST_FETCHED).filter_map(|at| {
            let hash = map.key(args.at(at.index as usize)).hash;
            Some((lease.shard(map.of(hash))?.db(db), hash))
        });
        fetch_places(&places.collect::<SmallVec<[_; 32]>>());
    }

    /// Begins a run of commands: looks them up and fetches their keys, if there are several.
    pub(crate) fn fetch(&mut self, db: DbIndex, ahead: &mut Ahead, input: &[u8], ranges: &[ArgRange]) {
        self.begin_run();
        let engine = &self.server.engine;
        let is_worth = ahead.requests.len() > 1 && self.is_worth_fetching(db);
        ahead.hashes.clear();
        for request in &mut ahead.requests {
            let Some(args) = request.args(input, ranges) else { continue };
            if let Lookup::Found(id) = self.server.registry.lookup(&args)
                && self.server.handlers.has(id)
            {
                request.row = Some(id);
                if is_worth {
                    add_keys(engine.map, self.server.registry.row(id), args, &mut ahead.hashes);
                }
            }
        }
        if ahead.hashes.is_empty() {
            return;
        }
        ahead.recent.sift(&mut ahead.hashes);
        let writes =
            |it: &Request| it.row.is_some_and(|id| self.server.registry.row(id).has(command::row::Flags::WRITE));
        if self.server.features.shadows.is_some() && ahead.requests.iter().any(writes) {
            self.fetch_hashes(keyspace::shadow::shadows_of(db), ahead);
        }
        self.fetch_hashes(db, ahead);
    }

    /// A shard that is taken is usually free a microsecond later, so its keys get a second try.
    fn fetch_hashes(&self, db: DbIndex, ahead: &Ahead) {
        let mut skipped = SmallVec::<[u64; GLANCED]>::new();
        self.fetch_free(db, &ahead.hashes, &mut |hash| skipped.push(hash));
        self.fetch_free(db, &skipped, &mut |_| ());
    }

    /// Fetches the keys whose shards are free or held by this executor, and reports the others.
    #[inline(never)]
    fn fetch_free(&self, db: DbIndex, hashes: &[u64], skip: &mut dyn FnMut(u64)) {
        let engine = &self.server.engine;
        for hashes in hashes.chunks(GLANCED) {
            let mut ids = [ShardId(0); GLANCED];
            ids.iter_mut().zip(hashes).for_each(|(id, hash)| *id = engine.map.of(*hash));
            engine.shards.glance_all(&ids[..hashes.len()], |shown| {
                let mut places = SmallVec::<[_; GLANCED]>::new();
                for ((shard, id), hash) in shown.iter().zip(ids).zip(hashes) {
                    match shard.or_else(|| self.lease.shard(id)) {
                        Some(shard) => places.push((shard.db(db), *hash)),
                        None => skip(*hash),
                    }
                }
                fetch_places(&places);
            });
        }
    }

    /// Fetches the keys of commands whose shards are held.
    pub(crate) fn fetch_batch<'a>(
        &mut self,
        db: DbIndex,
        commands: impl Iterator<Item = (&'a Row, Args<'a>)>,
        hashes: &mut Vec<u64>,
    ) {
        let engine = &self.server.engine;
        if engine.count_in(ShardId(0), db).keys * engine.map.shards() <= CACHED_KEYS && !engine.map.is_by_slot() {
            return;
        }
        hashes.clear();
        commands.for_each(|(row, args)| add_keys(engine.map, row, args, hashes));
        for step in 0..3 {
            for &hash in hashes.iter() {
                let Some(shard) = self.lease.shard_mut(engine.map.of(hash)) else { continue };
                match step {
                    0 => shard.db(db).fetch_bucket(hash),
                    1 => shard.db(db).fetch_entry(hash),
                    _ => shard.db(db).fetch_value(hash),
                }
            }
        }
    }
}

/// Each step reads what the one before has requested, so the waits for all keys overlap.
#[inline(never)]
fn fetch_places(places: &[(&Db, u64)]) {
    places.iter().for_each(|(keys, hash)| keys.fetch_bucket(*hash));
    places.iter().for_each(|(keys, hash)| keys.fetch_entry(*hash));
    places.iter().for_each(|(keys, hash)| keys.fetch_value(*hash));
}

/// Adds the hashes of a command's keys.
fn add_keys(map: ShardMap, row: &Row, args: Args<'_>, hashes: &mut Vec<u64>) {
    if let Some(key) = row.only_key(args) {
        hashes.push(map.key(key).hash);
    } else if let Ok(keys) = &row.keys_of(&args)
        && (keys.len() < MANY_KEYS || map.shards() == 1)
    {
        hashes.extend(keys.iter().map(|at| map.key(args.at(at.index as usize)).hash));
    }
}
