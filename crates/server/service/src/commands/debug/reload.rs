//! DEBUG RELOAD, LOADAOF: what a restart would bring back.
//!
//! The command has the global lock from the beginning to the end, so nobody sees half of the data, and no change falls between
//! what is written and what is read. The stream goes on where it was: replicas notice nothing.

use node::import::{self, Files, Loading};
use node::run::Executor;
use node::server::LogLevel;
use persistence::load::{Options, Reader};
use persistence::recovery::Cause;
use persistence::save::Kind;
use resp::error;

use super::{MANY, Sub, sub};
use crate::commands::{Call, Done};

pub(super) const SUBS: &[Sub] = &[
    sub(
        "reload",
        "[MERGE] [NOFLUSH] [NOSAVE]",
        "Save the RDB file, flush the dataset, and reload the file.",
        (2, MANY),
        false,
        reload,
    ),
    sub("loadaof", "", "Flush the dataset and reload the append-only file.", (2, 2), false, loadaof),
];

fn reload(call: &mut Call<'_, '_>) -> Done {
    let (mut merge, mut flush, mut save) = (false, true, true);
    for word in call.args.from(2).iter() {
        match word.to_ascii_lowercase().as_slice() {
            b"merge" => merge = true,
            b"noflush" => flush = false,
            b"nosave" => save = false,
            _ => return Err(error::debug::RELOAD_OPTIONS),
        }
    }
    let executor = &mut *call.executor;
    let server = executor.server;
    let _blocking = platform::event_loop::exempt(platform::event_loop::Exemption::Debug);
    server.write_files();
    if !save && server.durability.is_on() {
        return Err(error::replication::NOT_WHILE_DURABLE);
    }
    if save {
        server.persistence.cancel(&[Kind::Dump]);
        if let Err(reason) = executor.save_now() {
            server.host.log(LogLevel::Warning, &reason.to_string());
            return Err(error::common::BARE);
        }
    }
    if !save {
        server.persistence.aof.diverge();
        if flush { server.persistence.recovery.revert() } else { server.persistence.recovery.end(Cause::Unjournaled) }
    }
    let expire_fields = !executor.control().is_replica();
    let options =
        Options { keep_expired: true, expire_fields, flush, no_duplicates: !flush && !merge, ..Options::default() };
    if let Err(reason) =
        Reader::new(&Loading(server), &mut Files::in_command(executor, call.meanwhile)).reload_snapshot(options)
    {
        server.host.log(LogLevel::Warning, &reason.to_string());
        server.durability.with(|state, at| state.diverge(at));
        return Err(error::debug::RELOAD_RDB);
    }
    finish_loading_imports(executor);
    server.tracker(executor.counters).tell_all(0);
    server.host.log(LogLevel::Notice, log_text::snapshot::RELOADED);
    call.client.out.ok();
    Ok(())
}

fn loadaof(call: &mut Call<'_, '_>) -> Done {
    let executor = &mut *call.executor;
    let server = executor.server;
    let _blocking = platform::event_loop::exempt(platform::event_loop::Exemption::Debug);
    server.write_files();
    if server.durability.is_on() {
        return Err(error::replication::NOT_WHILE_DURABLE);
    }
    let config = executor.control().config.clone();
    if let Err(reason) = server.persistence.aof.flush(server.journal.end().0, &config) {
        server.host.log(LogLevel::Warning, &reason.to_string());
        return Err(error::debug::RELOAD_AOF);
    }
    import::flush(executor);
    server.functions.flush();
    if let Err(reason) = Reader::new(&Loading(server), &mut Files::in_command(executor, call.meanwhile)).reload_aof() {
        server.host.log(LogLevel::Warning, &reason.to_string());
        return Err(error::debug::RELOAD_AOF);
    }
    finish_loading_imports(executor);
    server.persistence.count_saved(server.stats.changes());
    server.host.log(LogLevel::Notice, log_text::aof::RELOADED);
    call.client.out.ok();
    Ok(())
}

fn finish_loading_imports(executor: &mut Executor<'_>) {
    if let Some(node) = &executor.server.cluster {
        node.finish_loading_imports();
        node::cluster_actions::carry_out(executor);
    }
}
