//! EVAL and FUNCTION.

use super::{LONG_MAX, MB};
use crate::kind::{YES_NO, int, memory};

section! {
    /// Scripts.
    Scripting in scripting;

    /// Milliseconds after which other clients are told that one command has the server to itself.
    busy_reply_threshold: u64 = 5000 => "busy-reply-threshold" | "lua-time-limit", int(0, LONG_MAX);
    /// How many bytes are kept to take back what a script has changed. One that needs more cannot be killed any more; with 0 none
    /// can that has written, and each has the server for itself.
    lua_undo_limit: u64 = 64 * MB => "lua-undo-limit", memory(0, u64::MAX);
    /// How many bytes the values of one script may take while it runs.
    lua_memory_limit: u64 = 1024 * MB => "lua-memory-limit", memory(MB, 2048 * MB);
    /// How many calls of a script may lie inside each other.
    lua_depth_limit: u64 = 20_000 => "lua-depth-limit", int(16, 200_000);
    /// Milliseconds after which a script is ended as by SCRIPT KILL, if that can still be done; with 0 none is.
    lua_kill_after: u64 = 0 => "lua-kill-after", int(0, LONG_MAX);
    /// Let scripts use functions by which they can change their surroundings (`getfenv`, `setfenv`).
    lua_enable_insecure_api: bool = false => "lua-enable-insecure-api" | "lua-enable-deprecated-api", YES_NO,
        [hidden, protected];
}
