//! The part of the replication backlog that is on disk, and the throttling of writers.

/// What happens while the backlog cannot grow on disk.
const CONSEQUENCE: &str = "A replica that falls further behind is served from memory, up to its output limit, and then \
                           needs a full sync. Free space in 'dir', or set 'repl-backlog-disk-size 0'";

/// A segment file cannot be created or written.
pub fn write_failed(error: &str) -> String {
    format!("Can't write the replication backlog to disk: {error}. {CONSEQUENCE}")
}

/// The files have reached half of the available space.
pub fn short_of_space(bytes: u64, limit: u64) -> String {
    format!(
        "Can't write the replication backlog to disk beyond {bytes} bytes: that is half of the available space \
         (repl-backlog-disk-size is {limit}). {CONSEQUENCE}"
    )
}

/// A segment file cannot be read.
pub fn read_failed(error: &str) -> String {
    format!("Can't read the replication backlog from disk: {error}. Replicas that need that part get a full sync")
}

/// Writers have been delayed for a replica.
pub fn throttling(replica: &str, bytes: u64) -> String {
    format!(
        "Throttling writes: replica {replica} is {bytes} bytes behind, and the replication backlog is nearly full. \
         See repl-throttle and repl-backlog-disk-size"
    )
}

/// They no longer are.
pub const THROTTLING_OVER: &str = "Writes are no longer throttled for replicas";
