//! Commands that wait for another client's `SAVE`.
//!
//! Redis runs nothing during `SAVE`. Here other commands continue, except those that would fail because of it, cancel
//! it or move its file. They are parked without locks, and start again when the save has ended.

use command::row::Row;
use resp::args::Args;

use crate::server::Server;

/// Whether a command has to wait. `Message::Recheck` follows the end of each save.
#[inline(never)]
pub(crate) fn must_wait(server: &Server, row: &Row, args: &Args<'_>) -> bool {
    let has = |word: &str| args.from(1).iter().any(|arg| arg.eq_ignore_ascii_case(word.as_bytes()));
    let conflicts = match row.fullname {
        "save" | "bgrewriteaof" | "flushall" => true,
        "bgsave" => !has("cancel"),
        // These options remain a way out of a save that hangs.
        "shutdown" => !has("now") && !has("force") && !has("abort"),
        "debug" => has("reload"),
        "config|set" => has("dir"),
        _ => false,
    };
    conflicts && server.persistence.is_saving_for_client()
}
