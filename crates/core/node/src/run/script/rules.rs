//! What the flags of a script, the role of its server and the state of its disk let it do.

use command::row::{Flags as RowFlags, Row};
use command::traits::Traits;
use resp::args::Args;
use resp::error::{self, Error, script as text};
use script::Flags;

use super::Rules;
use crate::control::Role;
use crate::run::Executor;
use crate::run::admission::write_check::check_write;
use crate::run::execution::call::Call;

/// What a script is called with, so many keys first, and its limits. One that is obeyed has run elsewhere within the limits there.
#[inline]
pub fn arguments<'c>(call: &mut Call<'c, '_>, keys: usize) -> script::Call<'c> {
    let obeys = call.executor.obeys();
    let config = &call.executor.present().config.scripting;
    let limit = |limit: u64| if obeys { usize::MAX } else { limit as usize };
    script::Call {
        arguments: call.args.from(3),
        keys,
        memory: limit(config.lua_memory_limit),
        depth: limit(config.lua_depth_limit),
    }
}

/// What a script may do, or why it may not begin.
pub fn rules(call: &mut Call<'_, '_>, flags: Flags) -> Result<Rules, Error> {
    let executor = &mut *call.executor;
    let control = executor.control();
    let (config, obeys) = (&control.config.replication, executor.obeys());
    let only_reads = !call.row.has(RowFlags::MAY_REPLICATE);
    let is_stale = matches!(control.role, Role::Replica { online: false, .. }) && !config.replica_serve_stale_data;
    if !flags.is_declared() {
        return match is_stale {
            true => Err(error::common::MASTERDOWN),
            false => Ok(Rules { reads_only: only_reads, ignores_memory: false, crosses_slots: true }),
        };
    }
    if flags.has(Flags::NO_CLUSTER) && control.cluster.is_some() {
        return Err(text::NO_CLUSTER);
    }
    if is_stale && !flags.has(Flags::ALLOW_STALE) {
        return Err(text::NOT_STALE);
    }
    if flags.may_write() {
        if !obeys {
            check_write(executor.server, &control).map_err(|refusal| refusal.for_script())?;
        }
        if only_reads {
            return Err(text::RO_COMMAND);
        }
    }
    if executor.op.lacks_memory && !obeys && !flags.may_begin_when_full() {
        return Err(text::OOM);
    }
    Ok(Rules {
        reads_only: only_reads || !flags.may_write(),
        ignores_memory: flags.has(Flags::ALLOW_OOM),
        crosses_slots: flags.has(Flags::ALLOW_CROSS_SLOT_KEYS),
    })
}

impl Executor<'_> {
    /// The flags of a command, or of the script that it is to run, if that says something of itself.
    pub(crate) fn flags_of(&mut self, row: &Row, args: &Args<'_>) -> RowFlags {
        if !row.is(Traits::RUNS_SCRIPT) {
            return row.flags;
        }
        let name = args.at(1);
        let flags = match row.fullname {
            "fcall" | "fcall_ro" => self.find_function(name).map(|function| function.flags()),
            "evalsha" | "evalsha_ro" => self.find_script(row, args).map(|script| script.flags),
            _ => Some(Flags::of_script(name)),
        };
        let Some(flags) = flags.filter(|flags| flags.is_declared()) else { return row.flags };
        let told = RowFlags::STALE.union(RowFlags::DENYOOM).union(RowFlags::WRITE).union(RowFlags::MAY_REPLICATE);
        let mut all = row.flags.without(told);
        for (flag, is_so) in [
            (RowFlags::DENYOOM, !flags.may_begin_when_full()),
            (RowFlags::WRITE, flags.may_write()),
            (RowFlags::STALE, flags.has(Flags::ALLOW_STALE)),
        ] {
            if is_so {
                all = all.union(flag);
            }
        }
        all
    }
}
