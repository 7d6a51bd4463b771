//! What a script asks of the server that runs it.

use newtypes::LogLevel;
use resp::{Args, Reply};

/// One run's way to the server.
pub trait Host {
    /// Runs a command with the rights of the script's caller. The reply, an error too, is appended to `reply` in the version of
    /// the protocol that `reply.proto` says: a script chooses it (`redis.setresp`), whatever its client speaks.
    ///
    /// What forbids a command has texts of its own within scripts (`resp::error::script::CALL_UNKNOWN`, `CALL_ARITY`,
    /// `CALL_NOT_ALLOWED`, `call_noperm` …); the host writes those.
    fn call(&mut self, arguments: Args<'_>, reply: &mut Reply) -> Result<(), Ended>;

    /// Whether the script's caller may run this command: `None` if there is no such command.
    fn may_run(&mut self, arguments: Args<'_>) -> Option<bool>;

    /// Writes to the server's log (`redis.log`).
    fn log(&mut self, level: LogLevel, text: &[u8]);

    /// Whether the script's effects are logged from now on (`redis.set_repl`): for replicas and the append-only file alike, which
    /// read one journal. A server that starts again from its file goes on with the data that its replicas have.
    fn log_effects(&mut self, wanted: bool);

    /// Whether no other script can be running. Only then does a run change state that outlives it.
    fn has_global_lock(&self) -> bool {
        true
    }

    /// The run has ended without effect because it lacks the global lock, and is to be repeated under it.
    fn rerun_with_global_lock(&mut self) {}

    /// Whether the run is part of a transaction that does not hold the global lock.
    fn is_provisional(&self) -> bool {
        false
    }

    /// Whether a rollback of this run also rolls back the previous run of the same [`Runner`](crate::Runner).
    fn shares_rollback(&self) -> bool {
        false
    }

    /// The number of the calling thread. Threads with different numbers use different copies of a library's state.
    fn thread(&self) -> usize {
        0
    }

    /// Seconds of processor time, for `os.clock`: scripts take the difference of two.
    fn clock(&mut self) -> f64 {
        0.0
    }

    /// Asked again and again while the script computes, every few microseconds: the place to look at a clock or a kill flag.
    fn go_on(&mut self) -> Result<(), Ended> {
        Ok(())
    }
}

/// The host wants the script to end now, whatever it catches: it was killed, or is to be undone and run again. The host knows why
/// and says so itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ended;
