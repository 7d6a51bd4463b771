//! DEBUG SLEEP, SEGFAULT, PANIC, RESTART, CRASH-AND-RECOVER, POPULATE, AOF-FLUSH-SLEEP, LOG, REPLICATE, CHANGE-REPL-ID: what is made to happen.

use std::time::Duration;

use journal::History;
use keyspace::Expiry;
use node::busy::About;
use node::life::shutdown::Wish;
use node::run::execution::busy::Stopwatch;
use node::server::LogLevel;
use platform::process::Crash;
use platform::replication_id;
use resp::error::{self, Error};
use session::Wait;
use structures::number;

use super::{MANY, Sub, sub};
use crate::commands::{Call, Done};
use crate::shutdown;

pub(super) const SUBS: &[Sub] = &[
    sub("sleep", "<seconds>", "Block the whole server for the given time.", (3, 3), true, sleep),
    sub("spin", "<milliseconds>", "Keep this thread busy, as a long script does.", (3, 3), false, spin),
    sub("segfault", "", "Crash the server with a segmentation fault.", (2, 2), true, |call| {
        call.executor.server.host.crash(Crash::Segfault)
    }),
    sub("panic", "", "Crash the server with a failed assertion.", (2, 2), false, |call| {
        call.executor.server.host.crash(Crash::Assertion)
    }),
    sub("assert", "", "The same as PANIC.", (2, 2), false, |call| call.executor.server.host.crash(Crash::Assertion)),
    sub(
        "restart",
        "[<milliseconds>]",
        "Rewrite the configuration, shut down, and restart after a delay.",
        (2, 3),
        false,
        restart,
    ),
    sub(
        "crash-and-recover",
        "[<milliseconds>]",
        "Exit immediately and restart after a delay.",
        (2, 3),
        false,
        |call| {
            let delay = delay(call)?;
            call.executor.server.host.crash(Crash::Recover(delay))
        },
    ),
    sub("populate", "<count> [<prefix>] [<size>]", "Create string keys.", (3, 5), false, populate),
    sub(
        "aof-flush-sleep",
        "<microseconds>",
        "Wait before each write to the append-only file.",
        (3, 3),
        false,
        |call| {
            let micros = number::parse_i64(call.args.at(2)).filter(|micros| *micros >= 0);
            let micros = micros.ok_or(error::common::NOT_INTEGER)?;
            call.executor.server.persistence.aof.set_flush_sleep(micros as u64);
            call.client.out.ok();
            Ok(())
        },
    ),
    sub("log", "<text>", "Write a line to the log.", (3, 3), false, log),
    sub("replicate", "<command> [<arg> ...]", "Send a command to the replicas.", (3, MANY), false, replicate),
    sub(
        "change-repl-id",
        "",
        "Change the replication ID and discard the replication history.",
        (2, 2),
        false,
        change_repl_id,
    ),
];

fn delay(call: &Call<'_, '_>) -> Result<Duration, Error> {
    let millis = call.args.get(2).map_or(Some(0), number::parse_i64).ok_or(error::common::NOT_INTEGER)?;
    Ok(Duration::from_millis(u64::try_from(millis).unwrap_or(0)))
}

/// The client hears of it by the end of its connection, or that the server cannot end.
fn restart(call: &mut Call<'_, '_>) -> Done {
    let wish = Wish { now: true, again: Some(delay(call)?), ..Wish::default() };
    let _blocking = platform::event_loop::exempt(platform::event_loop::Exemption::Debug);
    call.executor.server.write_files();
    match node::persistence::config_file::rewrite(call.executor.server, &call.executor.control(), false) {
        Err(e) if e != error::config::NO_FILE => return Err(e),
        _ => {}
    }
    let who = call.executor.server.describe(&call.client.info);
    call.client.suspend(Wait::Action);
    shutdown::request(call.executor.server, wish, Some((call.client.id(), call.executor.me)), Some(&who));
    Ok(())
}

/// Nobody else runs meanwhile: the caller has the global lock, and every thread stops before its next event.
fn sleep(call: &mut Call<'_, '_>) -> Done {
    let seconds = number::parse_f64(call.args.at(2)).unwrap_or(0.0);
    if let Ok(time) = Duration::try_from_secs_f64(seconds.max(0.0)) {
        call.executor.server.life.sleep.hold(|| call.executor.server.host.sleep(time));
    }
    call.client.out.ok();
    Ok(())
}

/// Shows what a long operation does for others.
fn spin(call: &mut Call<'_, '_>) -> Done {
    let millis = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
    let until = call.executor.server.engine.clock().nanos() + millis.max(0) as u64 * 1_000_000;
    let mut watch = Stopwatch::start(call.executor);
    let about = || About { name: b"spin".to_vec(), ..About::default() };
    while call.executor.server.engine.clock().nanos() < until {
        if !watch.look(call.executor, call.meanwhile, &about) {
            return Err(error::script::KILLED);
        }
        std::hint::spin_loop();
    }
    call.client.out.ok();
    Ok(())
}

/// The keys are made here only: neither replicas nor the AOF learn of them, as with the peers.
fn populate(call: &mut Call<'_, '_>) -> Done {
    let positive = |arg: &[u8]| match number::parse_i64(arg) {
        Some(n) if n >= 0 => Ok(n as usize),
        _ => Err(error::common::MUST_BE_POSITIVE),
    };
    let count = positive(call.args.at(2))?;
    let prefix = call.args.get(3).unwrap_or(b"key");
    let size = call.args.get(4).map(positive).transpose()?.unwrap_or(0);
    if size > call.executor.control().env.max_string {
        return Err(error::common::MUST_BE_POSITIVE);
    }
    if call.executor.server.durability.is_on() {
        return Err(error::replication::NOT_WHILE_DURABLE);
    }
    call.executor.server.persistence.aof.diverge();
    call.executor.server.persistence.recovery.end(persistence::recovery::Cause::Unjournaled);
    let mut space = call.executor.lease.space(call.client.db);
    for n in 0..count {
        let name = [prefix, format!(":{n}").as_bytes()].concat();
        let key = space.key(&name);
        if space.exists(&key) {
            continue;
        }
        let mut value = format!("value:{n}").into_bytes();
        if size > 0 {
            value.resize(size, 0);
        }
        space.set_string(&key, &value, Expiry::None);
        space.touch(&key);
    }
    drop(space);
    if let Some(site) = site::driver::site(&call.executor.server.features) {
        site.adopt_keys();
    }
    call.client.out.ok();
    Ok(())
}

fn log(call: &mut Call<'_, '_>) -> Done {
    let text = format!("DEBUG LOG: {}", String::from_utf8_lossy(call.args.at(2)));
    call.executor.server.host.log(LogLevel::Warning, &text);
    call.client.out.ok();
    Ok(())
}

fn replicate(call: &mut Call<'_, '_>) -> Done {
    let args: Vec<&[u8]> = call.args.from(2).iter().collect();
    call.executor.log(call.client.db, &args, true);
    call.client.out.ok();
    Ok(())
}

fn change_repl_id(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    server.host.log(LogLevel::Notice, "Changing the replication ID after DEBUG CHANGE-REPL-ID");
    server.journal.set_history(History::new(replication_id(&*server.host)));
    call.client.out.ok();
    Ok(())
}
