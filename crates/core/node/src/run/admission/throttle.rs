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
/// The same for a write that waits for an index.
const INDEX_RETRY_MS: i64 = 2;

/// Whether any write may have to wait.
pub(crate) fn is_on(server: &Server) -> bool {
    server.replication.may_throttle(&server.journal) || server.features.lagging_indexes.load(Relaxed) != 0
}

/// If an admitted command has to wait, when it is retried.
#[inline(always)]
pub(crate) fn retry_at(
    server: &Server,
    client: &mut Client,
    row: &Row,
    args: Args<'_>,
    flags: Option<Flags>,
) -> Option<UnixMillis> {
    let flags = flags.unwrap_or(row.flags);
    let may_propagate = flags.contains(Flags::WRITE) || flags.contains(Flags::MAY_REPLICATE);
    let millis = if (may_propagate || row.is(Traits::RUNS_QUEUE))
        && (server.replication.may_throttle(&server.journal) || client.input.throttled.is_some())
        && waits_for_replica(server, client, row)
    {
        RETRY_MS
    } else if server.features.lagging_indexes.load(Relaxed) != 0 && waits_for_index(server, client, row, args) {
        INDEX_RETRY_MS
    } else {
        return None;
    };
    Some(UnixMillis(server.engine.now().0 + millis))
}

#[cold]
fn waits_for_replica(server: &Server, client: &mut Client, row: &Row) -> bool {
    let now = server.engine.now();
    let writes_now = client.multi.as_ref().map_or(!row.is(Traits::RUNS_QUEUE), |multi| {
        row.is(Traits::RUNS_QUEUE) && (multi.may_write || multi.flags.contains(Flags::MAY_REPLICATE))
    });
    // A command that has waited for a lock was let through before. A Sentinel's hello would delay its PING.
    let is_exempt =
        client.request.attempt.is_queued() || client.request.rerun().is_some() || watched::is_sentinel(&client.info);
    let since = client.input.throttled.as_ref().map_or(now, |throttled| throttled.since);
    let is_due = !(0..MAX_DELAY_MS).contains(&(now.0 - since.0));
    let waits = writes_now && !is_exempt && !is_due && server.replication.throttles(&server.journal);
    if waits {
        client.input.throttled = Some(Box::new(Throttled { since, unread: None }));

        server.replication.with(|state| state.write_delayed(RETRY_MS as u64));
    } else if let Some(throttled) = &mut client.input.throttled {
        throttled.unread.get_or_insert_with(|| server.host.unread(client.info.fd));
    }
    waits
}

/// Whether a command adds to an index whose background work lags.
#[cold]
fn waits_for_index(server: &Server, client: &Client, row: &Row, args: Args<'_>) -> bool {
    let Some(owner) = &server.features.catalog else { return false };
    let is_delayed = |row: &Row, args: Args<'_>| {
        (row.has(Flags::DENYOOM) || row.is(Traits::RUNS_SCRIPT) && !row.has(Flags::READONLY))
            && row.keys_of(&args).into_iter().flatten().any(|at| owner.delays_write(args.at(at.index as usize)))
    };
    match &client.multi {
        _ if client.db.0 != 0 || client.request.attempt.is_queued() || client.request.rerun().is_some() => false,
        Some(multi) => {
            row.is(Traits::RUNS_QUEUE) && multi.commands().any(|(id, args)| is_delayed(server.registry.row(id), args))
        }
        None => is_delayed(row, args),
    }
}
