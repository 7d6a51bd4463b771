//! Where a command belongs: here, on another node, or nowhere for now.
//!
//! ```text
//!   slot of the keys ─► owner? ─► slot on its way? ─► cluster up? ─┬─ not on its way: owner is us ─► run, else MOVED
//!      │ several           │ none                       │ no       │
//!      ▼                   ▼                            ▼          └─ on its way: are all its keys here? (under the locks)
//!   CROSSSLOT        CLUSTERDOWN                  CLUSTERDOWN            all ─► run   some ─► TRYAGAIN   none ─► ASK
//! ```
//!
//! The order of the questions is Redis', so that a command with two faults gets the error that clients expect. It is asked
//! behind the gate: what the view says holds until the command has run. Only for a slot that is on its way the keys have to
//! be looked for, and that is done when their shard is held; so no key can leave between the look and the command.

use ::cluster::{Asker, Hold, NodeIndex, Slot, View};
use authority::Reason;
use command::row::{Flags, Row};
use command::traits::Traits;
use engine::lease::Lease;
use keyspace::{DbIndex, Key, OnExpired, ShardMap};
use resp::args::Args;
use resp::error::{self, Error};
use session::{Client, Flag};
use structures::{crc16, number};

use super::asker;
use crate::control::Control;

/// Whether a command is routed at all: whatever names keys or shard channels, and transactions.
pub fn concerns(row: &Row) -> bool {
    row.has_keys() || !row.key_specs.is_empty() || row.is(Traits::RUNS_QUEUE)
}

/// The slot of a command's keys; `None` without keys.
pub fn slot_of(row: &Row, args: &Args<'_>) -> Result<Option<u16>, Error> {
    match row.only_key(*args) {
        Some(key) => Ok(Some(crc16::slot(key))),
        None => {
            let keys = row.routed_by(args).unwrap_or_default();
            common_slot(keys.iter().map(|at| crc16::slot(args.at(at.index as usize))))
        }
    }
}

/// The same from keys that are hashed already.
#[inline(always)]
pub(crate) fn slot_of_keys(map: ShardMap, keys: &[Key<'_>]) -> Result<Option<u16>, Error> {
    common_slot(keys.iter().map(|key| map.slot_of(key)))
}

#[inline(always)]
fn common_slot(mut slots: impl Iterator<Item = u16>) -> Result<Option<u16>, Error> {
    let first = slots.next();
    if slots.all(|slot| Some(slot) == first) { Ok(first) } else { Err(error::cluster::CROSSSLOT) }
}

/// How a slot is on its way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Open {
    No,
    Leaves(NodeIndex),
    Comes,
}

/// While keys are moved back, the two shards swap roles for a client that follows an `ASK`.
#[inline]
fn open(view: &View, client: &Client, slot: Slot, is_asking: bool) -> Open {
    if !view.has_open_slots() || !view.me().is_primary && !client.info.is(Flag::ReadOnly) {
        return Open::No;
    }
    let is_swapped = is_asking && view.is_returning(slot);
    match (view.migrating_to(slot).filter(|_| view.is_my_shards(slot)), view.importing_from(slot)) {
        (Some(_), _) if is_swapped => Open::Comes,
        (Some(target), _) => Open::Leaves(target),
        (_, Some(source)) if is_swapped => Open::Leaves(source),
        (_, Some(_)) => Open::Comes,
        (None, None) => Open::No,
    }
}

/// What is asked of a command and of EXEC alike.
pub(crate) struct Asked {
    pub slot: Slot,
    pub flags: Flags,
}

/// Judges a command; an error redirects its client. What depends on the keys of a slot that is on its way is left to
/// [`open_slot`].
///
/// `flags` are the command's, or those of the script that it runs. A primary whose lease has expired takes no writes, because
/// another node may take them by now.
pub fn route(
    control: &Control,
    view: &View,
    client: &Client,
    row: &Row,
    flags: Flags,
    args: Args<'_>,
    lease_has_expired: bool,
) -> Result<(), Error> {
    let Some(asked) = asked(client, row, flags, &args)? else { return Ok(()) };
    route_slot(control, view, client, row, asked, args, lease_has_expired)
}

/// The same for a command whose slot is known.
#[inline(always)]
pub(crate) fn route_slot(
    control: &Control,
    view: &View,
    client: &Client,
    row: &Row,
    asked: Asked,
    args: Args<'_>,
    lease_has_expired: bool,
) -> Result<(), Error> {
    let slot = asked.slot;
    let Some(owner) = view.owner(slot) else { return Err(error::cluster::NOT_SERVED) };
    let is_asking = client.asking || row.has(Flags::ASKING);
    let open = open(view, client, slot, is_asking);
    let shard_message = asked.flags.contains(Flags::PUBSUB);
    let writes = asked.flags.contains(Flags::WRITE);
    if open != Open::No && moves_between_databases(client, row, &args) {
        return Err(error::cluster::TRYAGAIN);
    }
    if control.authority.applies(Reason::ClusterRecovering) && owner == view.my_index() && !shard_message {
        return Err(error::cluster::DOWN);
    }
    if control.authority.applies(Reason::ClusterDown) {
        let cluster = &control.config.cluster;
        if shard_message {
            if !cluster.allow_pubsubshard_when_down {
                return Err(error::cluster::DOWN);
            }
        } else if !cluster.allow_reads_when_down {
            return Err(error::cluster::DOWN);
        } else if writes {
            return Err(error::cluster::DOWN_READONLY);
        }
    }
    if lease_has_expired && writes {
        return Err(error::cluster::DOWN);
    }
    if open != Open::No && row.name() == "migrate" && view.me().is_primary {
        return Ok(());
    }
    if open != Open::No && is_asking && view.importing_from(slot).is_some() {
        return Ok(());
    }
    let reads_here = (client.info.is(Flag::ReadOnly) || shard_message) && !writes && !view.me().is_primary;
    if reads_here && view.is_my_shards(slot) || owner == view.my_index() {
        return Ok(());
    }
    // [`is_held`] decides about a slot that waits for an entry.
    if view.entry_hold(slot).is_some() && !shard_message || view.is_marked(slot) && row.name() == "migrate" {
        return Ok(());
    }
    Err(redirect(error::cluster::moved, view, asker(&client.info), slot, owner))
}

/// Whether a command that belongs here has to wait, because its slot is being handed over.
#[cold]
pub fn is_held(
    control: &Control,
    view: &View,
    client: &Client,
    row: &Row,
    flags: Flags,
    args: Args<'_>,
) -> Result<bool, Error> {
    let is_queued = client.multi.is_some() && !row.is(Traits::RUNS_QUEUE);
    let Some(Asked { slot, flags }) = asked(client, row, flags, &args)?.filter(|_| !is_queued) else {
        return Ok(false);
    };
    let is_message = row.has(Flags::PUBSUB);
    match view.hold(slot).filter(|_| !is_message) {
        None => Ok(false),
        // The target may have newer values already.
        Some(Hold::Granted) if control.authority.awaits_commits() => Ok(true),
        Some(Hold::Throttled | Hold::Writes | Hold::Granted) => {
            Ok(flags.contains(Flags::WRITE) || flags.contains(Flags::MAY_REPLICATE))
        }
        Some(Hold::All) => Ok(true),
        Some(Hold::Refused) => Err(error::cluster::MIGRATE_IN_DOUBT),
    }
}

/// `None`: it has no keys.
fn asked(client: &Client, row: &Row, mut flags: Flags, args: &Args<'_>) -> Result<Option<Asked>, Error> {
    let slot = match &client.multi {
        Some(multi) if row.is(Traits::RUNS_QUEUE) => {
            flags = flags.union(multi.flags);
            if multi.is_cross_slot() {
                return Err(error::cluster::CROSSSLOT);
            }
            multi.slot()
        }
        None if row.is(Traits::RUNS_QUEUE) => None,
        _ => slot_of(row, args)?,
    };
    Ok(slot.and_then(Slot::new).map(|slot| Asked { slot, flags }))
}

/// MOVE, and COPY to another database: not while the slot is on its way, because what is missing in the other database may
/// have been missing before.
#[cold]
fn moves_between_databases(client: &Client, row: &Row, args: &Args<'_>) -> bool {
    let other = |db: &[u8]| number::parse_i64(db) != Some(i64::from(client.db.0));
    let moves = |args: &Args<'_>| {
        let is = |at: usize, word: &[u8]| args.at(at).eq_ignore_ascii_case(word);
        let elsewhere = |at: usize| is(at, b"db") && other(args.at(at + 1));
        is(0, b"move") || is(0, b"copy") && (3..args.len().saturating_sub(1)).any(elsewhere)
    };
    match &client.multi {
        Some(multi) if row.is(Traits::RUNS_QUEUE) => multi.commands().any(|(_, args)| moves(&args)),
        _ => moves(args),
    }
}

/// Whether [`open_slot`] has anything to check.
pub(crate) fn has_open_slots(control: &Control) -> bool {
    let is_unsaved = || control.unsaved_slots.as_ref().is_some_and(|slots| slots.get().is_some());
    control.cluster.as_ref().is_some_and(|view| view.has_open_slots() || is_unsaved())
}

/// The last question to a command whose slot is on its way: are its keys here? The lease holds their shards. `rests` becomes true
/// if the reply must wait until `nodes.conf` has the state of the slot.
pub fn open_slot(
    lease: &mut Lease<'_>,
    control: &Control,
    client: &Client,
    commands: &[(&Row, Args<'_>)],
    rests: &mut bool,
) -> Result<(), Error> {
    let Some(view) = control.cluster.as_ref().filter(|_| has_open_slots(control)) else { return Ok(()) };
    let unsaved = control.unsaved_slots.as_ref().and_then(|slots| slots.get());
    let slots = commands.iter().filter_map(|(row, args)| slot_of(row, args).ok().flatten());
    let Some(slot) = slots.into_iter().next().and_then(Slot::new) else { return Ok(()) };
    let any = |flag: Flags| commands.iter().any(|(row, _)| row.has(flag));
    let is_asking = client.asking || any(Flags::ASKING);
    let open = open(view, client, slot, is_asking);
    *rests |= open != Open::No || unsaved.is_some_and(|slots| slots.contains(slot));
    if open == Open::No || any(Flags::PUBSUB) || commands.iter().any(|(row, _)| row.name() == "migrate") {
        return Ok(());
    }
    let (mut missing, mut present, mut several) = (false, false, false);
    let mut first: Option<&[u8]> = None;
    let mut db = client.db;
    for (row, args) in commands {
        if row.name() == "select"
            && let Some(n) = number::parse_i64(args.at(1)).and_then(|n| u16::try_from(n).ok())
            && n < control.env.databases
        {
            db = DbIndex(n);
        }
        for at in row.keys_of(args).into_iter().flatten() {
            let name = args.at(at.index as usize);
            several |= *first.get_or_insert(name) != name;
            let mut space = lease.space(db);
            space.on_expired = OnExpired::Hide;
            let key = space.key(name);
            // On an active-active site a key is here for as long as its metadata are.
            match space.glance(&key).is_some() || control.config.site.name.is_some() && space.shadow(&key).is_some() {
                true => present = true,
                false => missing = true,
            }
            // A linked key that has moved, or has not come yet, would miss the write.
            if row.is(Traits::FOLLOWS_LINKS)
                && row.has(Flags::WRITE)
                && let Some(shard) = space.shard_ref(space.map().of(key.hash))
            {
                shard.links(db, &key, |linked| {
                    several = true;
                    missing |= space.glance(&linked).is_none();
                });
            }
        }
    }
    match open {
        Open::Leaves(_) if missing && present => Err(error::cluster::TRYAGAIN),
        Open::Leaves(target) if missing => Err(redirect(error::cluster::ask, view, asker(&client.info), slot, target)),
        Open::Comes if missing && several && is_asking => Err(error::cluster::TRYAGAIN),
        // An interrupted MIGRATE has left the key on both shards, and clients have used the owner's copy since.
        Open::Comes
            if present && any(Flags::ASKING) && view.is_my_shards(slot) && control.config.site.name.is_none() =>
        {
            Err(error::common::BUSYKEY)
        }
        _ => Ok(()),
    }
}

/// What a client that waits for keys is told when its slot is not served here any more; `None` while it may wait.
pub fn blocked(view: &View, waits: &Blocked<'_>) -> Option<Error> {
    if !view.is_ok() {
        return Some(error::cluster::DOWN);
    }
    let slot = Slot::of(waits.key);
    let Some(owner) = view.owner(slot) else { return Some(error::cluster::NOT_SERVED) };
    let reads_here = waits.read_only && !waits.writes && !view.me().is_primary && view.is_my_shards(slot);
    if owner == view.my_index() || reads_here || view.importing_from(slot).is_some() {
        return None;
    }
    Some(redirect(error::cluster::moved, view, waits.asker, slot, owner))
}

/// A client that waits for keys.
pub struct Blocked<'k> {
    /// The first of them.
    pub key: &'k [u8],
    /// It has said READONLY.
    pub read_only: bool,
    /// Its command may write.
    pub writes: bool,
    /// How it connected.
    pub asker: Asker,
}

/// A MOVED or ASK error with the address and port that suit the client's connection.
#[cold]
fn redirect(kind: fn(u16, &[u8], u16) -> Error, view: &View, asker: Asker, slot: Slot, to: NodeIndex) -> Error {
    let node = view.node(to);
    if !node.has_address() {
        return error::cluster::DOWN;
    }
    kind(slot.number(), view.endpoint(node, asker.ipv6), node.port_for(asker.tls))
}
