//! Scripts in a transaction that holds only the shards of its keys.
//!
//! A script may touch a key that it has not declared, and find its shard locked. Alone it would be rolled back and restarted. In a
//! transaction the commands before it must not become visible meanwhile, so the whole transaction is *provisional* up to the end
//! of its last script:
//!
//! ```text
//!   EXEC ─► undo log opens, reports are withheld ─► SET … EVAL … EVAL ─► confirmed ─► the remaining commands ─► commit
//!     ▲                                                    │
//!     └─ still queued, still watching ◄─ all rolled back ◄─┘ a script needs a locked shard, or the global lock
//! ```
//!
//! The undo log has no savepoints, and `SCRIPT KILL` must roll back one script only. So a provisional script cannot be killed: before
//! it has run long enough for that, the transaction restarts under the global lock, and starts there the next time.

use command::row::{Flags, Row};
use keyspace::DbIndex;
use script::Ended;
use session::Client;

use super::keeping::LONG;
use super::{Calls, End};
use crate::handlers::Bound;
use crate::run::Executor;
use crate::run::effects::publication::forward_unsent;

/// What one script of a provisional transaction passes on to the next.
#[derive(Clone, Copy)]
pub(crate) struct Provisional {
    /// See [`Calls::follows`].
    pub(super) follows: i64,
    pub(super) has_run_script: bool,
}

/// Whether all effects of a command that needs no global lock can be rolled back.
pub(crate) fn can_roll_back(row: &Row, bound: Bound) -> bool {
    match bound {
        Bound::Data(..) => !row.has(Flags::NOSCRIPT),
        _ => matches!(row.fullname, "ping" | "echo" | "time" | "select" | "publish" | "spublish"),
    }
}

impl Executor<'_> {
    /// What the transaction does from now on can be rolled back.
    pub(crate) fn begin_provisional(&mut self) {
        self.scratch.open();
        self.scripts.withheld.is_on = true;
        self.scripts.provisional = Some(Provisional { follows: i64::MIN, has_run_script: false });
    }

    /// The last script has ended, so the transaction will not restart.
    pub(crate) fn confirm_provisional(&mut self, client: &Client) {
        self.scripts.provisional = None;
        self.release_withheld(&client.info);
        let control = self.control();
        self.within(&control, client.db, |operation| operation.keep());
        forward_unsent(self, client);
    }

    /// Rolls the whole transaction back.
    pub(crate) fn roll_back_provisional(&mut self, db: DbIndex) {
        self.scripts.provisional = None;
        self.scripts.withheld.discard();
        self.roll_back(db);
    }
}

impl Calls<'_, '_> {
    /// Restarts the transaction if the script has run for long, or could be killed.
    pub(super) fn look_provisional(&mut self) -> Result<(), Ended> {
        if self.ended.is_some() {
            return Err(Ended);
        }
        let is_busy = self.watch.measure();
        let limit = self.executor.present().config.scripting.lua_kill_after;
        let is_long = self.watch.steps() >= LONG;
        if is_long {
            self.habits.note_length(true);
        }
        if is_long || is_busy || limit > 0 && self.watch.millis() >= limit || self.executor.server.is_over() {
            return self.begin_again_alone();
        }
        Ok(())
    }

    /// The script has ended. The transaction keeps or rolls back what it has done.
    pub(super) fn finish_provisional(&mut self) -> Result<(), End> {
        self.executor.scripts.provisional = Some(Provisional { follows: self.follows, has_run_script: true });
        self.ended.take().map_or(Ok(()), Err)
    }
}
