//! Whether this server serves the clients of its group port.
//!
//! One rule keeps the errors and the data of a replica from them: their commands run only while the [`Leadership`] is
//! held, and their connections close when it is lost. Every control value is checked for that under the global lock,
//! before any command can run under it.

use authority::{Reason, Verdict};
use session::Flag;

use super::Server;
use crate::control::Control;

/// Whether this server is the one that the group port stands for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Leadership {
    Held,
    /// It is a primary that waits for a decision. Its clients stay connected, and their commands wait.
    Undecided,
    /// It is a replica, is loading, is cut off or replaced, or has no group.
    Lost,
}

impl Server {
    /// Follows from the role and the authority. A primary without a roster holds it, so a server that is turning into
    /// a group goes on serving.
    pub fn leadership(&self, control: &Control) -> Leadership {
        let authority = &control.authority;
        let has_lease = || !self.durability.read_lease().has_expired(self.monotonic_ms());
        let is_unconfirmed = authority.awaits_confirmation() && !authority.awaits_commits();
        match authority.on_data() {
            _ if control.config.group.list.is_none() || control.is_replica() || control.loading => Leadership::Lost,
            // Without a first roster no other server can lead.
            Verdict::Hold(_) | Verdict::Refuse(Reason::CannotCommit(roster::Reason::TooFewWitnesses)) => {
                Leadership::Undecided
            }
            Verdict::Refuse(reason) if !reason.allows_committed_reads() || !has_lease() => Leadership::Lost,
            _ if is_unconfirmed || control.users.is_gated() => Leadership::Undecided,
            _ => Leadership::Held,
        }
    }

    /// Closes the connections of the group port that this server serves. No further reply reaches them.
    pub fn close_group_clients(&self) {
        for info in self.clients.connected.all().iter().filter(|info| info.is(Flag::GroupPort)) {
            self.kill(info);
        }
    }

    /// Applies the rule to the control value that has just been published.
    pub(crate) fn enforce_leadership(&self) {
        if self.leadership(&self.control.load()) == Leadership::Lost {
            self.close_group_clients();
        }
        // The control thread updates the route.
        self.host.wake_control();
    }
}
