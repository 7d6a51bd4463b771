//! What DEBUG turns on and off, for tests.
//!
//! Some of the peers' switches are about parts that we do not have. They are taken, so that tests that set them go on, and
//! do nothing.

use node::life::switches::Switch;
use node::server::Server;
use resp::error;
use structures::number;

use super::{Sub, sub};
use crate::commands::{Call, Done};

pub(super) const SUBS: &[Sub] = &[
    sub("set-active-expire", "<0|1>", "Enable or disable active expiry.", (3, 3), false, |call| {
        switch(call, |server| &server.life.switches.active_expire)
    }),
    sub("pause-cron", "<0|1>", "Pause or resume periodic tasks.", (3, 3), false, |call| {
        switch(call, |server| &server.life.switches.cron_paused)
    }),
    sub("force-tls-write-error", "<0|1>", "Stop writing replies to TLS connections.", (3, 3), false, |call| {
        switch(call, |server| &server.life.switches.tls_is_full)
    }),
    sub("shuffle-loops", "<0|1>", "Move the event loops between threads all the time.", (3, 3), false, |call| {
        switch(call, |server| &server.life.switches.shuffles_loops)
    }),
    sub(
        "config-rewrite-force-all",
        "",
        "CONFIG REWRITE of every directive, those with defaults too.",
        (2, 2),
        false,
        |call| crate::commands::config::rewrite_file(call, true),
    ),
    sub("client-enforce-reply-list", "<0|1>", "Count every reply as a large one.", (3, 3), false, |call| {
        switch(call, |server| &server.life.switches.large_replies)
    }),
    sub("set-skip-checksum-validation", "<0|1>", "Skip checksum validation in RESTORE.", (3, 3), false, |call| {
        let on = is_on(call);
        call.executor.publish_control(|control| control.skip_checksums(on));
        call.client.out.ok();
        Ok(())
    }),
    sub(
        "quicklist-packed-threshold",
        "<bytes>",
        "No effect: large elements always get their own node.",
        (3, 3),
        false,
        |call| {
            config::parse_bytes(call.args.at(2)).ok_or(error::debug::REPLYBUFFER)?;
            call.client.out.ok();
            Ok(())
        },
    ),
    sub("dict-resizing", "<0|1>", "No effect: hash tables resize segment by segment.", (3, 3), false, accept),
    sub(
        "hashtable-can-abort-shrink",
        "<0|1>",
        "No effect: hash tables shrink segment by segment.",
        (3, 3),
        false,
        accept,
    ),
    sub(
        "set-disable-deny-scripts",
        "<0|1>",
        "Allow scripts to run commands that are normally denied.",
        (3, 3),
        false,
        |call| switch(call, |server| &server.life.switches.scripts_run_all),
    ),
    sub(
        "force-free-primary-async",
        "<0|1>",
        "No effect: closing a link never waits for its thread.",
        (3, 3),
        false,
        accept,
    ),
    sub("pause-after-fork", "<0|1>", "No effect: the server does not fork.", (3, 3), false, accept),
    sub(
        "delay-rdb-client-free-seconds",
        "<seconds>",
        "No effect: an RDB channel is closed at once.",
        (3, 3),
        false,
        accept,
    ),
    sub("replybuffer", "<option> <value>", "No effect: output buffers have no fixed part.", (4, 4), false, accept),
    sub("stringmatch-len", "<length> <pattern>", "Test glob matching on a long string.", (4, 4), true, stringmatch),
];

fn is_on(call: &Call<'_, '_>) -> bool {
    number::parse_i64(call.args.at(2)).is_some_and(|n| n != 0)
}

fn switch(call: &mut Call<'_, '_>, of: fn(&Server) -> &Switch) -> Done {
    of(call.executor.server).set(is_on(call));
    call.client.out.ok();
    Ok(())
}

fn accept(call: &mut Call<'_, '_>) -> Done {
    call.client.out.ok();
    Ok(())
}

/// How long matching takes on hostile patterns: the caller measures.
fn stringmatch(call: &mut Call<'_, '_>) -> Done {
    const MOST: i64 = 1 << 30;
    let length = number::parse_i64(call.args.at(2)).filter(|n| (0..=MOST).contains(n));
    let text = vec![b'a'; length.ok_or(error::common::MUST_BE_POSITIVE)? as usize];
    let matches = structures::glob::matches(call.args.at(3), &text);
    call.client.out.integer(i64::from(matches));
    Ok(())
}
