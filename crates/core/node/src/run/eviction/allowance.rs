//! How much an executor may add to the keyspace before it compares the server's memory with `maxmemory` again.
//!
//! That comparison reads the counters of all threads. An allowance needs only the thread's own, and one word that rarely changes.
//!
//! | Memory | Allowance | Error |
//! |---|---|---|
//! | Below the limit by more than all threads can add unseen | [`Ledger::STEP`] | None |
//! | Nearer, and the policy evicts | [`slack`] | Keys are evicted that much later or earlier |
//! | Otherwise | None: each write compares | None |

use keyspace::{Ledger, Mark, Shard, Space};

use crate::control::Control;
use crate::server::Server;

/// The slack of all executors together is at most this fraction of `maxmemory`.
const SLACK_SHARE: u64 = 1024;

/// Evicting this much at once delays a command by some tens of microseconds.
const MOST_SLACK: u64 = 8 << 10;

/// By how many bytes one executor may miss the limit under a policy that evicts.
pub(crate) fn slack(server: &Server, limit: u64) -> u64 {
    (limit / SLACK_SHARE / server.clients.mailboxes.len() as u64).min(MOST_SLACK)
}

/// See the module's page. The default allows nothing.
#[derive(Default)]
pub(crate) struct Allowance(Option<(Mark, u64)>);

impl Allowance {
    /// Memory was `headroom` below the limit after `mark`. `slack` is 0 unless the policy evicts.
    pub fn new(server: &Server, mark: Mark, headroom: u64, slack: u64) -> Self {
        let unseen = Ledger::STEP * (server.stats.counters.len() as u64 + 1);
        let bytes = if headroom >= unseen { Ledger::STEP } else { slack };
        Allowance((bytes > 0).then_some((mark, bytes)))
    }

    /// Whether writes may follow the command that was admitted last without being admitted themselves.
    pub fn is_granted(&self, control: &Control) -> bool {
        control.env.max_memory == 0 || self.0.is_some()
    }

    /// Whether such a write may still start, after the one that has just run in `space`. Without a limit, a group declares
    /// its memory only once, at its end.
    #[inline(always)]
    pub fn lasts(&self, control: &Control, ledger: &Ledger, space: &mut Space<'_>) -> bool {
        if control.env.max_memory == 0 {
            return true;
        }
        space.for_shards_of_command(Shard::publish_counts);
        self.spent(ledger).is_some_and(|(spent, bytes)| spent <= bytes)
    }

    /// Whether enough is left for a whole group.
    #[inline]
    pub fn is_fresh(&self, ledger: &Ledger) -> bool {
        self.spent(ledger).is_some_and(|(spent, bytes)| spent <= bytes / 4)
    }

    #[inline]
    fn spent(&self, ledger: &Ledger) -> Option<(i64, i64)> {
        let (mark, bytes) = self.0?;
        Some((ledger.growth_since(mark)?, bytes as i64))
    }
}
