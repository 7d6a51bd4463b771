//! Delays writes while a replica is about to lose its place in the backlog. [`replication::State`] decides from which offset on.
//! Also delays the writers of an index that lags behind them.

use std::sync::atomic::Ordering::Relaxed;

use command::row::{Flags, Row};
use command::traits::Traits;
use keyspace::UnixMillis;
use resp::args::Args;
use session::{Client, Throttled};

use crate::server::Server;
use crate::watched;

/// The longest delay of a write and of the input that has arrived behind it, in ms.
const MAX_DELAY_MS: i64 = 500;
/// How often a delayed write asks again, in ms.
const RETRY_MS: i64 = 10;

/// Whether any write may have to wait.
pub(super) fn is_on(server: &Server) -> bool {
    server.replication.may_throttle(&server.journal) || server.features.lagging_indexes.load(Relaxed) != 0
}

/// Whether an admitted command has to wait. Then it is run again at `client.retry_at`.
#[inline(always)]
pub(super) fn delays(server: &Server, client: &mut Client, row: &Row, flags: Option<Flags>) -> bool {
    let flags = flags.unwrap_or(row.flags);
    let may_propagate = flags.contains(Flags::WRITE) || flags.contains(Flags::MAY_REPLICATE);
    (may_propagate || row.is(Traits::RUNS_QUEUE))
        && (server.replication.may_throttle(&server.journal) || client.throttled.is_some())
        && delay(server, client, row)
}

#[cold]
fn delay(server: &Server, client: &mut Client, row: &Row) -> bool {
    let now = server.engine.now();
    let writes_now = client.multi.as_ref().map_or(!row.is(Traits::RUNS_QUEUE), |multi| {
        row.is(Traits::RUNS_QUEUE) && (multi.may_write || multi.flags.contains(Flags::MAY_REPLICATE))
    });
    // A command that has waited for a lock was let through before. A Sentinel's hello would delay its PING.
    let is_exempt = client.attempt.is_queued() || client.rerun.is_some() || watched::is_sentinel(&client.info);
    let since = client.throttled.map_or(now, |throttled| throttled.since);
    let is_due = !(0..MAX_DELAY_MS).contains(&(now.0 - since.0));
    let waits = writes_now && !is_exempt && !is_due && server.replication.throttles(&server.journal);
    if waits {
        client.throttled = Some(Throttled { since, unread: None });
        client.retry_at = Some(UnixMillis(now.0 + RETRY_MS));
        server.replication.with(|state| state.write_delayed(RETRY_MS as u64));
    } else if let Some(throttled) = &mut client.throttled {
        throttled.unread.get_or_insert_with(|| server.host.unread(client.info.fd));
    }
    waits
}

/// Like [`delays`], for a command that adds to an index whose background work lags.
#[inline(always)]
pub(super) fn waits_for_index(server: &Server, client: &mut Client, row: &Row, args: Args<'_>) -> bool {
    server.features.lagging_indexes.load(Relaxed) != 0 && wait_for_index(server, client, row, args)
}

#[cold]
fn wait_for_index(server: &Server, client: &mut Client, row: &Row, args: Args<'_>) -> bool {
    const INDEX_RETRY_MS: i64 = 2;
    let Some(owner) = &server.features.catalog else { return false };
    let is_delayed = |row: &Row, args: Args<'_>| {
        (row.has(Flags::DENYOOM) || row.is(Traits::RUNS_SCRIPT) && !row.has(Flags::READONLY))
            && row.keys_of(&args).into_iter().flatten().any(|at| owner.delays_write(args.at(at.index as usize)))
    };
    let waits = match &client.multi {
        _ if client.db.0 != 0 || client.attempt.is_queued() || client.rerun.is_some() => false,
        Some(multi) => {
            row.is(Traits::RUNS_QUEUE)
                && multi.queue.iter().any(|it| is_delayed(server.registry.row(it.row), it.args.as_args()))
        }
        None => is_delayed(row, args),
    };
    if waits {
        client.retry_at = Some(UnixMillis(server.engine.now().0 + INDEX_RETRY_MS));
    }
    waits
}
