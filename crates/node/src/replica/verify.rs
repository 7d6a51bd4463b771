//! Verifies the primary before a replica accepts its data.
//!
//! ```text
//!   connected ─► Check::of ─► probes ─► Check::probed ─► PSYNC ─► +FULLRESYNC ─► Check::full_sync ─► snapshot
//! ```
//!
//! An error ends the link with the data and the offset untouched, and the next attempt follows after the usual pause.

use journal::{ReplId, ReplOffset};
use replication::follower::LinkError;
use sentinel::dataset::Dataset;
use sentinel::monitored::{Own, Refusal};

use crate::cluster_bus::sync_checks;
use crate::server::Server;

/// The rules that apply to one connection to a primary.
pub(super) enum Check {
    /// Whatever answers at the address is the primary.
    None,
    /// Sentinels monitor this replica: see [`sentinel::monitored`].
    Sentinel,
    /// The primary must be the expected cluster node, and must not have lost data.
    Cluster,
}

impl Check {
    /// Selects the rules for a connection that has just been established.
    pub fn of(server: &Server) -> Check {
        if server.cluster.is_some() {
            return Check::Cluster;
        }
        let is_monitored = server.watched.with(|monitored| monitored.verifies_primary(|| server.has_sentinel_client()));
        if is_monitored && !server.replication.with(|state| state.is_handing_over()) {
            Check::Sentinel
        } else {
            Check::None
        }
    }

    /// The commands to send before PSYNC.
    pub fn probes(&self) -> Vec<&'static [&'static str]> {
        match self {
            Check::None => Vec::new(),
            Check::Sentinel => vec![&["INFO"]],
            Check::Cluster => sync_checks::PROBES.to_vec(),
        }
    }

    /// Judges the replies to the probes. A reply is `None` if the primary refused the command.
    pub fn probed(&mut self, server: &Server, replies: &[Option<Vec<u8>>]) -> Result<(), LinkError> {
        let now = server.engine.now().0;
        match (&*self, replies.first()) {
            (Check::None, _) => Ok(()),
            (Check::Sentinel, Some(Some(info))) => {
                let (own, primary) = (own(server), Dataset::parse(info));
                server.watched.with(|monitored| monitored.judge(now, own, &primary)).map_err(refused)?;
                *self = Check::None;
                Ok(())
            }
            (Check::Sentinel, _) => server.watched.with(|monitored| monitored.may_ask(now)).map_err(refused),
            (Check::Cluster, _) => sync_checks::verify_primary(server, replies).map_err(untrusted),
        }
    }

    /// Judges the position that `+FULLRESYNC` announces.
    pub fn full_sync(&self, server: &Server, id: ReplId, offset: ReplOffset) -> Result<(), LinkError> {
        match self {
            Check::None => Ok(()),
            Check::Cluster => sync_checks::verify_full_sync(server, offset.0, None).map_err(untrusted),
            Check::Sentinel => {
                let (now, own) = (server.engine.now().0, own(server));
                server.watched.with(|monitored| monitored.judge_position(now, own, id, offset)).map_err(refused)
            }
        }
    }
}

fn own(server: &Server) -> Own {
    Own {
        history: server.journal.history(),
        end: server.journal.end().0,
        keys: server.engine.counts().values().map(|tally| tally.keys as u64).sum(),
        fresh_until: server.replication.with(|state| state.link().fresh_until),
        is_electable: server.control.load().config.replication.replica_priority != 0,
    }
}

fn refused(refusal: Refusal) -> LinkError {
    LinkError::Untrusted { why: log_text::replica::sync_refused(refusal.why), is_stale: refusal.claims }
}

fn untrusted(why: String) -> LinkError {
    LinkError::Untrusted { why, is_stale: false }
}
