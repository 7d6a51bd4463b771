//! EVAL and FUNCTION.

use super::{LONG_MAX, MB};
use crate::kind::{YES_NO, int, memory, only_zero, text};

section! {
    /// Scripts.
    Scripting in scripting;

    /// Milliseconds after which clients blocked by a long script or command get a `BUSY` error.
    busy_reply_threshold: u64 = 5000 => "busy-reply-threshold" | "lua-time-limit", int(0, LONG_MAX), [shared];
    /// Maximum undo data kept to roll back a script. A script that exceeds it cannot be killed. With 0, scripts run under the
    /// global lock and cannot be killed after a write.
    lua_undo_limit: u64 = 64 * MB => "lua-undo-limit", memory(0, u64::MAX), [shared];
    /// Maximum memory of one running script.
    lua_memory_limit: u64 = 1024 * MB => "lua-memory-limit", memory(MB, 2048 * MB), [shared];
    /// Maximum call depth of a script.
    lua_depth_limit: u64 = 20_000 => "lua-depth-limit", int(16, 200_000), [shared];
    /// Milliseconds after which a script is killed and rolled back, as by `SCRIPT KILL`; 0 means no limit.
    lua_kill_after: u64 = 0 => "lua-kill-after", int(0, LONG_MAX), [shared];
    /// Allow `getfenv` and `setfenv` in scripts.
    lua_enable_insecure_api: bool = false => "lua-enable-insecure-api" | "lua-enable-deprecated-api", YES_NO,
        [hidden, protected];
    /// Memory limit of the scripts that `EVAL` has cached.
    maxmemory_scripts: Vec<u8> = b"0".to_vec() => "maxmemory-scripts", text(only_zero),
        accepted "Only 0 is accepted. Cached scripts count towards `maxmemory`.";
}
