//! Lines of the process itself: what it listens on, how many files it may open, which signals reach it, and what a
//! crash leaves behind.
//!
//! The level of a line stands in its description: `*` notice, `#` warning; "raw" is written as it is, without level and
//! time, because a signal handler may not format.

/// `#` Writes are refused because the data have reached their limit. `evicts`: the policy evicts, but has found no key.
pub fn out_of_memory(used: u64, limit: u64, is_of_container: bool, evicts: bool) -> String {
    let (name, remedy) = match is_of_container {
        true => ("the limit for this container (cgroup)", "Give the container more memory, set maxmemory"),
        false => ("maxmemory", "Raise maxmemory"),
    };
    let why = match evicts {
        true => "maxmemory-policy finds no key to evict",
        false => "maxmemory-policy is noeviction",
    };
    format!(
        "Rejecting commands that need memory (OOM): {used} bytes are in use, {name} is {limit}, and {why}. {remedy}, \
         delete keys, or choose another policy."
    )
}

/// `#` `maxmemory` leaves too little of the cgroup's memory limit.
pub fn maxmemory_near_cgroup_limit(maxmemory: u64, limit: u64) -> String {
    format!(
        "maxmemory is {maxmemory} bytes, but the container (cgroup) is limited to {limit} bytes. The OOM killer may \
         terminate the server before maxmemory takes effect. Set maxmemory to about 80% of the container's limit."
    )
}

/// `*` The cgroup has a memory limit, from which the server derives its `own`.
pub fn cgroup_limit_without_maxmemory(limit: u64, own: u64) -> String {
    format!(
        "The container (cgroup) is limited to {limit} bytes of memory, and maxmemory is not set, so maxmemory-policy \
         applies at {own} bytes."
    )
}

/// `#` A script has run for longer than `busy-reply-threshold`: from now on others are answered BUSY.
pub fn slow_script(millis: u64, is_function: bool, name: &[u8]) -> String {
    let kill = if is_function { "FUNCTION KILL" } else { "SCRIPT KILL" };
    let name = String::from_utf8_lossy(name);
    format!(
        "Slow script detected: still in execution after {millis} milliseconds. You can try killing the script using the {kill} \
         command. Script name is: {name}."
    )
}

/// `#` An address could not be listened on. `reason` names the step: `bind: Address already in use`.
pub fn could_not_listen(address: &str, port: u16, reason: &str) -> String {
    format!("Warning: Could not create server TCP listening socket {address}:{port}: {reason}")
}

/// `#` A client has connected and could not be served.
pub fn not_accepted(reason: &str, address: &str, own_address: &str) -> String {
    format!("Error accepting a client connection: {reason} (addr={address} laddr={own_address})")
}

/// `#` A Unix socket could not be made. `reason` names the step: `bind: No such file or directory`.
pub fn no_unix_socket(path: &str, reason: &str) -> String {
    format!("Failed opening Unix socket {path}: {reason}")
}

/// `#` A connection could not be taken in, mostly for want of descriptors.
pub fn cannot_accept(reason: &str) -> String {
    format!("Accepting client connection: {reason}. New connections wait in the listen backlog.")
}

/// `*` They can be taken in again.
pub const ACCEPTS_AGAIN: &str = "Client connections are accepted again.";

/// `#` A file is a mount of its own, or its folder is not ours. `reason` is the system's.
pub fn written_in_place(path: &str, reason: &str) -> String {
    format!(
        "Cannot replace {path} atomically ({reason}), so it is overwritten in place: a crash during the write can \
         corrupt it."
    )
}

/// `#` The pid file could not be written.
pub fn no_pid_file(path: &str, reason: &str) -> String {
    format!("Failed to write PID file {path}: {reason}")
}

/// `#` Another server runs and has its number there.
pub fn pid_file_in_use(path: &str) -> String {
    format!("PID file {path} belongs to another running server and was left unchanged.")
}

/// `#` The kernel allows fewer waiting connections than `tcp-backlog`.
pub fn backlog_too_large(wanted: i32, most: i32) -> String {
    format!(
        "WARNING: The TCP backlog setting of {wanted} cannot be enforced because /proc/sys/net/core/somaxconn is set to \
         the lower value of {most}."
    )
}

/// `#` The limit of open files cannot be asked for.
pub fn nofile_unknown(reason: &str) -> String {
    format!(
        "Unable to obtain the current NOFILE limit ({reason}), assuming 1024 and setting the max clients configuration \
         accordingly."
    )
}

/// `#` Too few files for the server itself; the start ends here.
pub fn nofile_too_low(limit: u64, needed: u64) -> String {
    format!(
        "Your current 'ulimit -n' of {limit} is not enough for the server to start. Please increase your open file limit \
         to at least {needed}. Exiting."
    )
}

/// `#` The three lines told when `maxclients` had to be reduced.
pub fn nofile_reduced(wanted: u64, needed: u64, reason: &str, limit: u64, maxclients: u64) -> [String; 3] {
    [
        format!("You requested maxclients of {wanted} requiring at least {needed} max file descriptors."),
        format!("Server can't set maximum open files to {needed} because of OS error: {reason}."),
        format!(
            "Current maximum open files is {limit}. maxclients has been reduced to {maxclients} to compensate for low \
             ulimit. If you need higher maxclients increase 'ulimit -n'."
        ),
    ]
}

/// `*` The limit of open files was raised.
pub fn nofile_raised(to: u64, from: u64) -> String {
    format!("Increased maximum number of open files to {to} (it was originally set to {from}).")
}

/// From the signal handler.
pub const SIGINT: &str = "Received SIGINT scheduling shutdown...";
/// From the signal handler.
pub const SIGTERM: &str = "Received SIGTERM scheduling shutdown...";
/// From the signal handler, at the second SIGINT.
pub const INSIST: &str = "You insist... exiting now.";
/// Raw. Opens a crash report.
pub const REPORT_START: &str = "\n\n=== REDIS BUG REPORT START: Cut & paste starting from here ===\n";
/// Raw. Closes it.
pub const REPORT_END: &str = "\n=== REDIS BUG REPORT END. Make sure to include from START to END. ===\n\n";
/// Raw. The report itself has crashed.
pub const REPORT_RECURSIVE: &str =
    "Crashed running signal handler. Providing reduced version of recursive crash report.\n";
/// Raw. Before the return addresses.
pub const STACK_TRACE: &str = "\n------ STACK TRACE ------\n";
/// Raw. After them.
pub const STACK_TRACE_DONE: &str = "\n------ STACK TRACE DONE ------\n";
/// Raw. Before INFO.
pub const INFO_OUTPUT: &str = "\n------ INFO OUTPUT ------\n";
/// Raw. Before CLIENT LIST.
pub const CLIENT_LIST_OUTPUT: &str = "\n------ CLIENT LIST OUTPUT ------\n";
/// Raw, from SIGALRM, before the thread's stack trace.
pub const SIGALRM: &str = "\nReceived SIGALRM\n";
/// Raw. Opens a report of the watchdog.
pub const WATCHDOG_EXPIRED: &str = "\n--- WATCHDOG TIMER EXPIRED ---\n";
/// Raw, after the watchdog's stack trace.
pub const WATCHDOG_HINT: &str = "--------\n";
/// `#` What a panic or DEBUG ASSERT puts in place of a signal.
pub const ASSERTION_FAILED: &str = "=== ASSERTION FAILED ===";
