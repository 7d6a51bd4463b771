//! INFO, TIME, DBSIZE by itself, LOLWUT.

use platform::product::COMPATIBLE_VERSION;

use super::{Call, ControlBinding, Done, free, keys};
use crate::info;

pub(super) const TABLE: &[ControlBinding] =
    &[free("info", information), free("time", time), keys("dbsize", dbsize), free("lolwut", lolwut)];

fn information(call: &mut Call<'_, '_>) -> Done {
    let text = info::page(call.executor, &call.client.info, call.args.from(1));
    if call.executor.server.is_sentinel() {
        // The peers' Sentinels answer like this in either protocol.
        call.client.out.bulk(text.as_bytes());
    } else {
        call.client.out.verbatim(b"txt", text.as_bytes());
    }
    Ok(())
}

/// Seconds and microseconds. Within a transaction or a script time stands still.
fn time(call: &mut Call<'_, '_>) -> Done {
    let mut now = call.executor.server.engine.now_micros();
    if call.executor.in_exec() {
        now = *call.executor.op.told_time.get_or_insert(now);
    }
    call.client.out.array(2);
    call.client.out.bulk_int(now / 1_000_000);
    call.client.out.bulk_int(now % 1_000_000);
    Ok(())
}

/// Runs with all shards locked, so it counts no key of an unfinished operation. Within a transaction or a script the data command
/// serves instead ([`Executor::bound`](node::run::Executor::bound)).
fn dbsize(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    call.executor.lease.publish_counts();
    call.client.out.length(server.engine.keys(call.client.db));
    // The count must be as durable as the reply to any read.
    let last_write = call.executor.last_write();
    call.executor.hold(last_write);
    Ok(())
}

fn lolwut(call: &mut Call<'_, '_>) -> Done {
    let text = match call.executor.control().config.general.extended_redis_compatibility {
        true => format!("Redis ver. {COMPATIBLE_VERSION}\n"),
        false => format!("Rubellite ver. {}\n", call.executor.server.host.process().version),
    };
    call.client.out.verbatim(b"txt", text.as_bytes());
    Ok(())
}
