//! A command that blocks on keys: its registration in their shards. `worker/waiting.rs` ends the wait.

use std::sync::Arc;

use command::context::Block;
use command::row::Row;
use engine::unit::{Committed, Hooks, Unit};
use keyspace::{UnixMillis, WaitEntry};
use resp::args::{Args, OwnedArgs};
use session::{Client, Flag, Waiting};

/// What others know of a client that begins to wait for keys.
pub(super) fn entry(
    client: &Client,
    thread: usize,
    args: Args<'_>,
    row: &Row,
    block: &Block,
    now: UnixMillis,
) -> Arc<WaitEntry> {
    let keys = block.keys.clone().map(|at| args.at(at).into()).collect();
    let replaced = (!block.replaced.is_empty()).then(|| {
        let mut words: Vec<&[u8]> = args.iter().collect();
        block.replaced.iter().for_each(|(at, word)| words[*at] = word);
        OwnedArgs::from_slices(&words)
    });
    let touches = row.keys_of(&args).into_iter().flatten().map(|at| args.at(at.index as usize).into()).collect();
    WaitEntry::new(
        client.id(),
        thread,
        client.db,
        replaced.unwrap_or_else(|| args.to_owned_args()),
        keys,
        touches,
        client.out.proto,
        now,
        block.deadline,
        block.begins_again,
    )
}

/// Commits the unit of a command that has to wait for keys.
#[inline(never)]
pub(super) fn begin_wait(
    client: &mut Client,
    entry: Arc<WaitEntry>,
    unit: &mut Unit<'_>,
    hooks: &mut dyn Hooks,
) -> Committed {
    unit.wait(&entry);
    let committed = unit.commit_in_place(hooks);
    *client.card.wait.lock() = Some(entry.clone());
    client.waiting = Waiting::Keys(entry);
    client.card.set(Flag::Blocked, true);
    committed
}
