//! The plan of a pipeline: each request's command and the hashes of its keys, computed once before the first request runs.
//!
//! Locking, prefetching, the handlers and the reply's durability all use these hashes.

use command::registry::{Lookup, RowId};
use command::row::Row;
use keyspace::{Key, ShardMap};
use resp::args::Args;
use smallvec::SmallVec;

use crate::handlers::Role;
use crate::server::Server;

/// A group that has run for this long checks whether another operation waits for its locks, and again at this interval.
const CHECK_NANOS: u64 = 250_000;

/// So many requests are planned without an allocation.
pub(crate) const PLANNED: usize = 16;

/// Requests in the order in which they run.
#[derive(Default)]
pub struct Plan<'i> {
    requests: SmallVec<Planned<'i>, PLANNED>,
    keys: SmallVec<Key<'i>, 128>,
    /// The position of a `MULTI` after which there are only data commands; 0 if there is none.
    open_transaction: usize,
}

/// One request.
pub struct Planned<'i> {
    /// Empty for an empty line.
    pub args: Args<'i>,
    /// The command, unless it is unknown.
    pub id: Option<RowId>,
    pub(crate) role: Role,
    /// Its part of the plan's keys.
    pub(crate) keys: (usize, usize),
}

impl<'i> Plan<'i> {
    /// Adds a request.
    #[inline(always)]
    pub fn add(&mut self, server: &Server, args: Args<'i>) {
        let id = if let Lookup::Found(id) = server.registry.lookup(&args) { Some(id) } else { None };
        self.add_command(server, id, args);
    }

    /// Adds a request whose command has been looked up.
    #[inline(always)]
    pub(crate) fn add_command(&mut self, server: &Server, mut id: Option<RowId>, args: Args<'i>) {
        let mut role = id.map_or(Role::Alone, |id| server.handlers.roles[id.index()]);
        let first = self.keys.len();
        if let Some(row) = role.row() {
            match row.only_key(args) {
                _ if !row.accepts(args.len()) => role = Role::Alone,
                Some(key) => self.keys.push(server.engine.map.key(key)),
                // Only `transaction.rs` checks conditions.
                None if matches!(role, Role::Exec(_)) => role = if args.len() > 1 { Role::Alone } else { role },
                None if row.has_keys() && add_keys(&mut self.keys, server.engine.map, row, &args) => {}
                None if matches!(role, Role::Data(..)) => role = Role::Alone,
                None => {}
            }
        } else {
            id = id.filter(|id| server.handlers.has(*id));
        }
        match role {
            Role::Data(..) => {}
            Role::Multi(_) => self.open_transaction = self.requests.len(),
            _ => self.open_transaction = 0,
        }
        self.requests.push(Planned { args, id, role, keys: (first, self.keys.len()) });
    }

    /// Leaves a transaction whose `EXEC` is missing to the next plan, where it may be whole. It stays if it comes
    /// first.
    #[inline]
    pub fn postpone_open_transaction(&mut self) {
        if self.open_transaction > 0 {
            self.requests.truncate(self.open_transaction);
        }
    }

    /// The position of its first request.
    pub fn cursor(&self) -> Cursor<'_> {
        Cursor::new(&self.requests, &self.keys)
    }
}

/// Appends the keys of a request, hashed. Returns whether it has any.
#[inline(never)]
pub(crate) fn add_keys<'i, const N: usize>(
    keys: &mut SmallVec<Key<'i>, N>,
    map: ShardMap,
    row: &Row,
    args: &Args<'i>,
) -> bool {
    let before = keys.len();
    if let Some(indexes) = row.key_indexes(args) {
        keys.reserve(indexes.len());
        for index in indexes {
            keys.push(map.key(args.at(index)));
        }
    } else if let Ok(named) = &row.keys_of(args) {
        named.iter().for_each(|at| keys.push(map.key(args.at(at.index as usize))));
    }
    keys.len() > before
}

/// A position in a plan. The default is at the end of one, for a command that comes from no pipeline.
#[derive(Default)]
pub struct Cursor<'p> {
    /// The request in progress, and those after it.
    pub requests: &'p [Planned<'p>],
    pub(crate) keys: &'p [Key<'p>],
    /// How many of the requests belong to the group in progress.
    pub(crate) in_group: usize,
    /// How many requests after the one in progress are admitted and locked, and share its commit.
    pub(crate) followers: usize,
    check_at: u64,
}

impl<'p> Cursor<'p> {
    /// The position of the first of these requests, whose keys are in `keys`.
    #[inline(always)]
    pub(crate) fn new(requests: &'p [Planned<'p>], keys: &'p [Key<'p>]) -> Self {
        Cursor { requests, keys, ..Cursor::default() }
    }

    /// Goes to the next request.
    #[inline(always)]
    pub fn advance(&mut self) {
        self.requests = &self.requests[1..];
        self.in_group = self.in_group.saturating_sub(1);
    }

    /// The keys of a request.
    #[inline(always)]
    pub(crate) fn keys_of(&self, request: &Planned<'_>) -> &'p [Key<'p>] {
        &self.keys[request.keys.0..request.keys.1]
    }

    /// The keys of the request in progress; none if they are not hashed.
    #[inline(always)]
    pub(crate) fn current_keys(&self) -> &'p [Key<'p>] {
        self.requests.first().map_or(&[], |request| self.keys_of(request))
    }

    /// The next `len` requests form a group from `now` on.
    pub(crate) fn begin_group(&mut self, len: usize, now: u64) {
        (self.in_group, self.check_at) = (len, now + CHECK_NANOS);
    }

    /// Ends the group after the request in progress if it has run for a while and `is_wanted`. Returns whether it has.
    #[inline(always)]
    pub(crate) fn gives_way(&mut self, now: u64, is_wanted: impl FnOnce() -> bool) -> bool {
        if now < self.check_at {
            return false;
        }
        self.check_at = now + CHECK_NANOS;
        let gives_way = is_wanted();
        if gives_way {
            self.in_group = 0;
        }
        gives_way
    }
}
