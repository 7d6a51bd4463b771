//! WAIT, WAITAOF.

use keyspace::UnixMillis;
use node::replication::wait;
use resp::error::{self, Error};
use session::Wait;
use structures::number;

use super::{Call, ControlBinding, Done, free};

pub(super) const TABLE: &[ControlBinding] = &[free("wait", wait), free("waitaof", waitaof)];

fn wait(call: &mut Call<'_, '_>) -> Done {
    if call.executor.control().is_replica() {
        return Err(error::replication::WAIT_ON_REPLICA);
    }
    let wanted = number::parse_i64(call.args.at(1)).ok_or(error::common::NOT_INTEGER)?;
    let deadline = deadline(call, 2)?;
    let offset = call.client.write_offset;
    begin_wait(call, Wait::Replicas { wanted, offset, deadline })
}

fn waitaof(call: &mut Call<'_, '_>) -> Done {
    let local = number::parse_i64(call.args.at(1)).ok_or(error::common::NOT_INTEGER)?;
    if !(0..=1).contains(&local) {
        return Err(error::common::out_of_range_between(0, 1));
    }
    let replicas = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
    if replicas < 0 {
        return Err(error::common::MUST_BE_POSITIVE);
    }
    let deadline = deadline(call, 3)?;
    if call.executor.control().is_replica() {
        return Err(error::replication::WAITAOF_ON_REPLICA);
    }
    if local > 0 && !call.executor.control().config.aof.appendonly {
        return Err(error::replication::WAITAOF_WITHOUT_AOF);
    }
    let offset = call.client.write_offset;
    begin_wait(call, Wait::Durable { local, replicas, offset, deadline })
}

/// When a wait ends whose timeout in ms is argument `at`; 0 is never.
pub(super) fn deadline(call: &Call<'_, '_>, at: usize) -> Result<Option<UnixMillis>, Error> {
    let timeout = number::parse_i64(call.args.at(at)).ok_or(error::common::TIMEOUT_NOT_INTEGER)?;
    if timeout < 0 {
        return Err(error::common::TIMEOUT_NEGATIVE);
    }
    let end = call.executor.server.engine.now().0.checked_add(timeout).ok_or(error::common::TIMEOUT_OUT_OF_RANGE)?;
    Ok((timeout > 0).then_some(UnixMillis(end)))
}

fn begin_wait(call: &mut Call<'_, '_>, wait: Wait) -> Done {
    let at_once = call.executor.in_exec();
    call.executor.pending.wants_acks |= !wait::answer_or_suspend(call, wait, at_once);
    Ok(())
}
