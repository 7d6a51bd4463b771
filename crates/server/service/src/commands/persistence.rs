//! SAVE, BGSAVE, LASTSAVE, SHUTDOWN.

use node::life::shutdown::Wish;
use node::persistence::saving;
use node::server::LogLevel;
use persistence::save::{Kind, Waiter};
use resp::error;
use session::Wait;

use super::{Call, ControlBinding, Done, free, global};
use crate::{restart, shutdown};

pub(super) const TABLE: &[ControlBinding] = &[
    global("save", save),
    global("bgsave", bgsave),
    global("bgrewriteaof", bgrewriteaof),
    free("lastsave", lastsave),
    free("shutdown", end),
];

/// SAVE is a BGSAVE whose client waits; the others go on. Beside a rewrite of the append-only file, or a copy that replicas
/// are being sent, its turn comes after that.
fn save(call: &mut Call<'_, '_>) -> Done {
    // The file gets the oldest version that holds the current keys. `BGSAVE` must not pause clients to find that out.
    call.executor.dataset().shards.iter_mut().for_each(|shard| shard.recount_features());
    let features = call.executor.dataset().features();
    call.executor.server.replication.with(|state| state.review_refusals(features));
    let persistence = &call.executor.server.persistence;
    let waiter = Waiter { client: call.client.id(), thread: call.executor.me };
    persistence.wait_for_save(waiter).map_err(|_| error::persistence::SAVE_IN_PROGRESS)?;
    // If another snapshot is running, it stays scheduled.
    _ = saving::begin(call.executor);
    call.client.suspend(Wait::Action);
    Ok(())
}

fn bgsave(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let mut schedule = false;
    match call.args.get(1) {
        None => {}
        Some(word) if call.args.len() == 2 && word.eq_ignore_ascii_case(b"schedule") => schedule = true,
        Some(word) if call.args.len() == 2 && word.eq_ignore_ascii_case(b"cancel") => return cancel(call),
        Some(_) => return Err(error::common::SYNTAX),
    }
    let busy = server.persistence.running().map(|kind| matches!(kind, Kind::Dump | Kind::Sync));
    match busy {
        Some(true) if server.persistence.replace_early_save() => call.client.out.status("Background saving started"),
        Some(true) => return Err(error::persistence::SAVE_IN_PROGRESS),
        // What a transaction has done so far is not in the journal yet, so its middle is no place for a cut.
        _ if schedule && busy.is_some() || call.executor.in_exec() => {
            server.persistence.schedule_save();
            server.host.log(LogLevel::Notice, log_text::snapshot::SCHEDULED);
            call.client.out.status("Background saving scheduled");
        }
        Some(false) => return Err(error::persistence::CHILD_ACTIVE),
        None => {
            saving::begin(call.executor)?;
            call.client.out.status("Background saving started");
        }
    }
    Ok(())
}

fn cancel(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    if let Some(Kind::Dump | Kind::Sync) = server.persistence.running() {
        server.host.log(LogLevel::Notice, log_text::snapshot::BACKGROUND_CANCELLED);
        server.persistence.cancel(&[Kind::Dump]);
        call.client.out.status("Background saving cancelled");
        return Ok(());
    }
    let (was_scheduled, waiters) = server.persistence.unschedule_save();
    saving::answer(server, waiters, false);
    if !was_scheduled {
        return Err(error::persistence::NOTHING_TO_CANCEL);
    }
    server.host.log(LogLevel::Notice, log_text::snapshot::CANCELLED);
    call.client.out.status("Scheduled background saving cancelled");
    Ok(())
}

fn bgrewriteaof(call: &mut Call<'_, '_>) -> Done {
    let persistence = &call.executor.server.persistence;
    let started = if persistence.is_rewriting() {
        return Err(error::persistence::REWRITE_IN_PROGRESS);
    } else if persistence.running().is_some() || call.executor.in_exec() {
        persistence.schedule_rewrite()
    } else if let Err(why) = call.file_input() {
        call.executor.server.host.log(LogLevel::Warning, &String::from_utf8_lossy(&why));
        persistence.refuse_rewrite();
        return Err(error::persistence::REWRITE_FAILED);
    } else {
        saving::begin_rewrite(call.executor)?;
        true
    };
    call.client.out.status(match started {
        true => "Background append only file rewriting started",
        false => "Background append only file rewriting scheduled",
    });
    Ok(())
}

fn lastsave(call: &mut Call<'_, '_>) -> Done {
    call.client.out.integer(call.executor.server.persistence.status().history.last_save);
    Ok(())
}

fn end(call: &mut Call<'_, '_>) -> Done {
    crate::group::check_not_embedded(call.executor.server)?;
    let (mut wish, mut abort) = (Wish::default(), false);
    for word in call.args.from(1).iter() {
        match word.to_ascii_lowercase().as_slice() {
            b"save" => wish.save = true,
            b"nosave" => wish.nosave = true,
            b"force" => wish.force = true,
            b"now" => wish.now = true,
            b"abort" => abort = true,
            b"safe" => wish.safe = true,
            b"failover" => wish.failover = true,
            b"restart" => wish.restart = true,
            _ => return Err(error::common::SYNTAX),
        }
    }
    if (wish.save && wish.nosave) || (wish.restart && wish.force) || (abort && call.args.len() > 2) {
        return Err(error::common::SYNTAX);
    }
    let server = call.executor.server;
    if wish.failover && server.cluster.is_none() && !server.has_sentinel_client() {
        return Err(error::server::SHUTDOWN_FAILOVER);
    }
    if abort {
        if !shutdown::abort(server) {
            return Err(error::server::SHUTDOWN_NOT_RUNNING);
        }
        call.client.out.ok();
        return Ok(());
    }
    if (wish.restart || !wish.nosave) && server.busy.is_busy() {
        return Err(server.busy.refusal());
    }
    if wish.restart {
        return check_and_restart(call, wish);
    }
    if server.busy.is_busy() {
        // The operation that runs would keep the global lock from whoever would go about it more carefully.
        server.host.log(LogLevel::Warning, log_text::shutdown::REQUESTED);
        server.stop(0);
        // Its connection ends with the process: who sees that may start another one.
        call.client.suspend(Wait::Action);
        return Ok(());
    }
    request(call, wish);
    Ok(())
}

/// The words of the command add to `shutdown-on-sigterm`, whose `force` does not apply.
fn check_and_restart(call: &mut Call<'_, '_>, asked: Wish) -> Done {
    restart::check(call, |report, _| report.require())?;
    if call.is_resumed() {
        // The check is still running.
        return Ok(());
    }
    let (server, control) = (call.executor.server, call.executor.control());
    let usual = &control.config.process.shutdown_on_sigterm;
    let wish = Wish {
        save: asked.save || usual.save && !asked.nosave,
        nosave: asked.nosave || usual.nosave && !asked.save,
        now: asked.now || usual.now,
        safe: asked.safe || usual.safe,
        failover: asked.failover || usual.failover,
        ..asked
    };
    // After a failover, the data are replicated.
    match restart::data_at_risk(server, &control, wish).filter(|_| !shutdown::fails_over(server, &control, wish)) {
        Some(why) => return Err(error::server::cannot_restart(why)),
        None => request(call, wish),
    }
    Ok(())
}

fn request(call: &mut Call<'_, '_>, wish: Wish) {
    let who = call.executor.server.describe(&call.client.info);
    call.client.suspend(Wait::Action);
    shutdown::request(call.executor.server, wish, Some((call.client.id(), call.executor.me)), Some(&who));
}
