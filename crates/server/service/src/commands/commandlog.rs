//! COMMANDLOG and SLOWLOG: what `stats::commandlog` has noted. SLOWLOG is the older name of the first kind.

use resp::error::{self, Error};
use stats::commandlog::Kind;
use structures::number;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[
    free("commandlog|get", |call| get(call, Some(3))),
    free("commandlog|len", |call| len(call, Some(2))),
    free("commandlog|reset", |call| reset(call, Some(2))),
    free("commandlog|help", super::help::help),
    free("slowlog|get", |call| get(call, None)),
    free("slowlog|len", |call| len(call, None)),
    free("slowlog|reset", |call| reset(call, None)),
    free("slowlog|help", super::help::help),
];

/// The kind that the argument at `index` names; without one, that of SLOWLOG.
fn kind(call: &Call<'_, '_>, index: Option<usize>) -> Result<Kind, Error> {
    index.map_or(Ok(Kind::Slow), |index| Kind::parse(call.args.at(index)))
}

fn get(call: &mut Call<'_, '_>, index: Option<usize>) -> Done {
    let count = match call.args.get(2) {
        None => 10,
        Some(arg) => match number::parse_i64(arg) {
            Some(-1) => usize::MAX,
            Some(n) if n >= 0 => n as usize,
            _ => return Err(error::server::COMMANDLOG_COUNT),
        },
    };
    let kind = kind(call, index)?;
    let out = &mut call.client.out;
    call.executor.server.stats.command_logs.read(kind, |entries| {
        out.array(count.min(entries.len()));
        for entry in entries.iter().take(count) {
            out.array(6);
            out.integer(entry.id as i64);
            out.integer(entry.at / 1000);
            out.integer(entry.value as i64);
            out.array(entry.args.len());
            entry.args.iter().for_each(|arg| out.bulk(arg));
            out.bulk(entry.peer.as_bytes());
            out.bulk(&entry.name);
        }
    });
    Ok(())
}

fn len(call: &mut Call<'_, '_>, index: Option<usize>) -> Done {
    let n = call.executor.server.stats.command_logs.read(kind(call, index)?, |entries| entries.len());
    call.client.out.integer(n as i64);
    Ok(())
}

fn reset(call: &mut Call<'_, '_>, index: Option<usize>) -> Done {
    call.executor.server.stats.command_logs.clear(kind(call, index)?);
    call.client.out.ok();
    Ok(())
}
