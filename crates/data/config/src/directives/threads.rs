//! How many threads run commands.
//!
//! `threads N` is the number of event loops, each of which reads, executes and writes for its own connections. Under light
//! load they share one thread. 0, the default, asks the operating system how many cores we may use. Files written for the peers say `io-threads N`
//! instead: it means the same as long as `threads` is not given. The peers' other thread settings tune a design
//! in which one thread executes and others copy; here there is nothing to tune.
//!
//! Both can be changed at run time and are then written by `CONFIG REWRITE`; the next start uses them.

use super::INT_MAX;
use crate::kind::{YES_NO, int, optional_int, word_list};

section! {
    /// Threads.
    Threads in threads, [per_host];

    /// The most threads that execute commands; the load decides how many are in use. 0 means one per available CPU, up to 16. A change takes effect at the next start.
    threads: u32 = 0 => "threads", int(0, 1024), takes Restart;
    /// Same as `threads`, and used only while `threads` is 0. Shown as 1 when not set. A change takes effect at the next
    /// start.
    io_threads: Option<u32> = None => "io-threads", optional_int(1, 256, 1), takes Restart;
    /// Use I/O threads for reads.
    io_threads_do_reads: bool = false => "io-threads-do-reads", YES_NO, accepted ALL_THREADS;
    /// Use all `threads` whatever the load. It costs CPU under light load.
    io_threads_always_active: bool = false => "io-threads-always-active", YES_NO, [hidden];
    /// The most microseconds for which a busy thread polls for the next request before it sleeps; 0 disables it. Polling lowers
    /// latency for some CPU time, and stops while CPU time is scarce. The proxy ignores it.
    busy_poll_us: u32 = 40 => "busy-poll-us", int(0, 1000);
    /// Minimum I/O threads for zero-copy replies.
    min_io_threads_avoid_copy_reply: u32 = 7 => "min-io-threads-avoid-copy-reply", int(0, INT_MAX), [hidden],
        accepted NO_COPY;
    /// Minimum string size for zero-copy replies.
    min_string_size_avoid_copy_reply: u32 = 16384 => "min-string-size-avoid-copy-reply", int(0, INT_MAX), [hidden],
        accepted NO_COPY;
    /// Minimum string size for zero-copy replies with I/O threads.
    min_string_size_avoid_copy_reply_threaded: u32 = 65536 => "min-string-size-avoid-copy-reply-threaded",
        int(0, INT_MAX), [hidden], accepted NO_COPY;
    /// Pipelined commands that are parsed, and whose keys are prefetched, before the first one runs.
    prefetch_batch_max_size: u32 = 16 => "prefetch-batch-max-size", int(0, 128);
    /// Pipelined commands to parse ahead.
    lookahead: u32 = 16 => "lookahead", int(1, INT_MAX),
        accepted "Use `prefetch-batch-max-size`.";
    /// Microseconds a busy thread of the proxy waits to batch requests from many clients, which saves CPU; 0 disables it. A server
    /// ignores it.
    gather_usec: u32 = 30 => "io-gather-usec", int(0, 100);
    /// Run vector set commands without extra threads.
    vset_force_single_threaded_execution: bool = false => "vset-force-single-threaded-execution", YES_NO,
        accepted "Vector set commands always run on the client's thread.";
    /// Kinds of clients that may use I/O threads.
    io_threads_client_types: Vec<Vec<u8>> = vec![b"all".to_vec()] => "io-threads-client-types", word_list(),
        accepted ALL_THREADS;
}

/// The default never starts more threads. A container without a CPU limit sees every CPU of its host, and each thread costs
/// memory for its shards and buffers.
const MOST_BY_DEFAULT: u32 = 16;

const ALL_THREADS: &str = "Every thread reads, executes and writes for its own clients.";
const NO_COPY: &str = "Zero-copy replies depend on a fixed size threshold.";

impl Threads {
    /// How many threads to start, `cores` being those that the operating system lets us use. At least 1.
    pub fn count(&self, cores: u32) -> u32 {
        let given = if self.threads == 0 { self.io_threads.unwrap_or(0) } else { self.threads };
        if given == 0 { cores.clamp(1, MOST_BY_DEFAULT) } else { given }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_wins_over_io_threads_which_wins_over_the_cores() {
        let given = |threads, io_threads| Threads { threads, io_threads, ..Threads::default() }.count(8);
        assert_eq!(given(0, None), 8);
        assert_eq!(given(0, Some(1)), 1);
        assert_eq!(given(0, Some(4)), 4);
        assert_eq!(given(3, Some(4)), 3);
        assert_eq!(given(3, None), 3);
        assert_eq!(Threads::default().count(0), 1);
        assert_eq!(Threads::default().count(96), 16);
        assert_eq!(given(32, None), 32);
    }
}
