//! What serves each command of the table.
//!
//! ```text
//!   row ─► a data command's handler, or a control command's, or none: this server does not have it
//! ```
//!
//! A few commands have two. Within a transaction they hold the shards that they read; alone, what the control plane can answer by
//! itself stops no shard.

use std::sync::OnceLock;

use bytes::Bytes;
use command::binding::{Binding, Class};
use command::context::Handler;
use command::registry::{Registry, RowId};
use command::row::{Flags, Row};
use command::traits::Traits;

/// A control command, as its position in the table that executors are given. Its handler takes an executor, so the server cannot
/// hold it.
#[derive(Clone, Copy)]
pub struct ControlId(pub usize);

/// Whether a journal record that the core does not decode has a valid payload.
pub type RecordCheck = fn(&journal::Record<'_>) -> bool;

/// The commands and journal records that the crates above the core define.
pub struct Commands {
    /// A data command, by its full name.
    pub find_data: fn(&str) -> Option<&'static Binding>,
    /// Applies whether or not the record's feature is attached.
    pub is_valid_record: RecordCheck,
    /// A control command and what it locks, by its full name.
    pub find: fn(&str) -> Option<(ControlId, Class)>,
    /// Whether a subcommand of `DEBUG` may be used where the configuration restricts that.
    pub is_harmless: fn(&[u8]) -> bool,
}

/// What COMMAND and COMMAND COUNT answer, made once: the commands of a server stay as they are.
#[derive(Default)]
pub struct Described {
    pub count: OnceLock<usize>,
    /// The reply to COMMAND in either protocol.
    pub all: [OnceLock<Bytes>; 2],
}

/// A row's handler and what it locks.
#[derive(Clone, Copy)]
pub enum Bound {
    /// A data command.
    Data(Handler, Class),
    /// A control command.
    Control(ControlId, Class),
    /// A command of the table that this server does not have.
    Absent,
}

impl Bound {
    /// What the command locks.
    pub fn class(&self) -> Class {
        match self {
            Bound::Data(_, class) | Bound::Control(_, class) => *class,
            Bound::Absent => Class::Free,
        }
    }
}

/// What a command can be in a group of pipelined requests (`run/execution/group.rs`).
#[derive(Clone, Copy)]
pub(crate) enum Role {
    /// Nothing: it may take long, or needs locks that its keys do not name. Its keys are not hashed.
    Alone,
    /// It runs under the group's locks, and commits by itself: a script, `WATCH`, `PING`.
    Member(&'static Row),
    /// A command on the keys that it names. Consecutive ones share one commit.
    Data(&'static Row, Handler),
    /// `MULTI` and `EXEC`. With only data commands between them they share that commit too, and otherwise they are
    /// members.
    Multi(&'static Row),
    Exec(&'static Row),
}

impl Role {
    /// The command, unless it is in no group.
    #[inline(always)]
    pub fn row(self) -> Option<&'static Row> {
        match self {
            Role::Alone => None,
            Role::Member(row) | Role::Data(row, _) | Role::Multi(row) | Role::Exec(row) => Some(row),
        }
    }

    fn of(row: &'static Row, bound: Bound) -> Role {
        const SPECIAL: Traits = Traits::UNPACKS.union(Traits::FOLLOWS_LINKS).union(Traits::READS_BY_PATTERN);
        match bound {
            Bound::Absent => Role::Alone,
            Bound::Data(handler, Class::Keys)
                if row.flags.intersects(Flags::READONLY.union(Flags::WRITE))
                    && !row.has(Flags::TOUCHES_ARBITRARY_KEYS)
                    && !row.traits.intersects(SPECIAL) =>
            {
                Role::Data(row, handler)
            }
            _ if row.fullname == "multi" => Role::Multi(row),
            _ if row.is(Traits::RUNS_QUEUE) => Role::Exec(row),
            _ if row.is(Traits::RUNS_SCRIPT) => Role::Member(row),
            Bound::Control(_, Class::Free | Class::Keys) if row.has(Flags::FAST) && !row.has(Flags::PUBSUB) => {
                Role::Member(row)
            }
            _ => Role::Alone,
        }
    }
}

/// The handlers of a server.
pub struct Handlers {
    /// By row.
    pub bound: Box<[Bound]>,
    /// The same for a command that is an operation of its own.
    pub alone: Box<[Bound]>,
    /// What each of those can be in a group.
    pub(crate) roles: Box<[Role]>,
    /// Which rows this server has; of a container, whether it has any of its subcommands.
    has: Box<[bool]>,
    /// What COMMAND answers.
    pub described: Described,
    pub(crate) is_valid_record: RecordCheck,
}

impl Handlers {
    /// Finds the handlers of all rows.
    pub fn new(registry: &Registry, commands: &Commands, is_cluster: bool) -> Self {
        let rows = || (0..registry.id_count()).map(|id| registry.row(RowId(id as u16)));
        let bound: Box<[Bound]> = rows().map(|row| bind(row, commands)).collect();
        let alone = rows().zip(&bound).map(|(row, usual)| {
            let control = (commands.find)(row.fullname).filter(|_| is_cluster || !row.is(Traits::GATHERS));
            control.map_or(*usual, |(id, class)| Bound::Control(id, class))
        });
        let alone: Box<[Bound]> = alone.collect();
        let roles = rows().zip(&alone).map(|(row, bound)| Role::of(row, *bound)).collect();
        let mut has: Box<[bool]> = bound.iter().map(|bound| !matches!(bound, Bound::Absent)).collect();
        for (id, _) in registry.iter().filter(|(id, _)| !matches!(bound[id.index()], Bound::Absent)) {
            if let Some(container) = registry.parent(id) {
                has[container.index()] = true;
            }
        }
        Handlers {
            bound,
            alone,
            roles,
            has,
            described: Described::default(),
            is_valid_record: commands.is_valid_record,
        }
    }

    /// Whether this server has a command, or any subcommand of a container.
    pub fn has(&self, id: RowId) -> bool {
        self.has[id.index()]
    }
}

/// The handler of one row.
pub(crate) fn bind(row: &'static Row, commands: &Commands) -> Bound {
    let full = row.fullname;
    if let Some(b) = (commands.find_data)(full) {
        return Bound::Data(b.handler, b.class);
    }
    match (commands.find)(full) {
        Some((id, class)) => Bound::Control(id, class),
        None => Bound::Absent,
    }
}
