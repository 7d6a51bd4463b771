//! A command that blocks on keys: its registration in their shards. `worker/waiting.rs` ends the wait.

use std::sync::Arc;

use command::context::Block;
use command::row::{Group, Row};
use engine::operation::{Committed, Hooks, Operation};
use keyspace::{Lane, ShardMap, Space, WaitEntry, WaitKeys, WaitOwner};
use resp::args::{Args, OwnedArgs};
use session::{Client, ClientInfo, Wait};

use crate::run::Ready;

/// What others know of a client that begins to wait for keys.
pub(crate) fn entry(
    client: &Client,
    thread: usize,
    &Ready { id, row, args, .. }: &Ready<'_>,
    block: &Block,
    space: &Space<'_>,
) -> Arc<WaitEntry> {
    let mut keys = WaitKeys::default();
    block.keys.clone().for_each(|at| keys.add_awaited(at, space.key(args.at(at)).hash));
    if let Ok(named) = &row.keys_of(&args) {
        let destinations = named.iter().map(|at| at.index as usize).filter(|at| !block.keys.contains(at));
        destinations.for_each(|at| keys.add_destination(at, space.key(args.at(at)).hash));
    }
    let replaced = (!block.replaced.is_empty()).then(|| {
        let mut words: Vec<&[u8]> = args.iter().collect();
        block.replaced.iter().for_each(|(at, word)| words[*at] = word);
        OwnedArgs::from_slices(&words)
    });
    WaitEntry::new(
        client.id(),
        thread,
        WaitOwner { client: Arc::<ClientInfo>::downgrade(&client.info), row: id.0 },
        client.db,
        replaced.unwrap_or_else(|| args.to_owned_args()),
        keys,
        shared_lane(space.map(), row, args, block).unwrap_or(Lane::Client(client.id())),
        client.out.proto,
        space.now,
        block.deadline,
        block.begins_again,
    )
}

/// The lane of a command, unless it has a condition of its own, as `XREAD` has its ID. Consumers of a group share one if they
/// claim entries after the same idle time, or claim none.
fn shared_lane(map: ShardMap, row: &Row, args: Args<'_>, block: &Block) -> Option<Lane> {
    let is = |at: usize, word: &str| args.at(at).eq_ignore_ascii_case(word.as_bytes());
    match row.group {
        Group::List => Some(Lane::List),
        Group::SortedSet => Some(Lane::SortedSet),
        Group::Stream if is(1, "group") && !(4..block.keys.start).any(|at| is(at, "group")) => {
            let hash = |at: usize| map.key(args.at(at)).hash;
            let idle_times = (4..block.keys.start).filter(|at| is(*at, "claim")).map(|at| hash(at + 1));
            Some(Lane::Group(idle_times.fold(hash(2), |lane, idle| lane.rotate_left(1) ^ idle)))
        }
        _ => None,
    }
}

/// Commits the operation of a command that has to wait for keys.
#[inline(never)]
pub(crate) fn begin_wait(
    client: &mut Client,
    entry: Arc<WaitEntry>,
    operation: &mut Operation<'_>,
    hooks: &mut dyn Hooks,
) -> Committed {
    operation.wait(&entry);
    let committed = operation.commit_in_place(hooks);
    client.suspend(Wait::Keys(entry));
    committed
}
