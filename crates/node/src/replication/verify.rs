//! Verifies the primary before a replica accepts its data.
//!
//! ```text
//!   connected ─► Check::of ─► probes ─► Check::probed ─► PSYNC ─► +FULLRESYNC ─► Check::full_sync ─► snapshot
//! ```
//!
//! An error ends the link with the data and the offset untouched, and the next attempt follows after the usual pause.

use journal::{ReplId, ReplOffset};
use log_text::replica::{PRIMARY_UNRELATED, sync_refused};
use sentinel::dataset::Dataset;

use crate::cluster::sync_checks;
use crate::life::failover;
use crate::server::Server;

/// The rules that apply to one connection to a primary.
pub(super) enum Check {
    /// Whatever answers at the address is the primary.
    None,
    /// Sentinels monitor this replica: see [`super::trust`].
    Sentinel {
        /// The primary has answered INFO, and was accepted.
        is_verified: bool,
        /// The primary was refused, and is to be told that this replica has newer data.
        claims: bool,
    },
    /// The primary must be the expected cluster node, and must not have lost data.
    Cluster,
}

impl Check {
    /// Selects the rules for a connection that has just been established.
    pub fn of(server: &Server) -> Check {
        if server.cluster.is_some() {
            return Check::Cluster;
        }
        if !failover::asks_to_take_over(server) && server.replication.trust.lock().applies(server) {
            return Check::Sentinel { is_verified: false, claims: false };
        }
        Check::None
    }

    /// The commands to send before PSYNC.
    pub fn probes(&self) -> Vec<&'static [&'static str]> {
        match self {
            Check::None => Vec::new(),
            Check::Sentinel { .. } => vec![&["INFO"]],
            Check::Cluster => sync_checks::PROBES.to_vec(),
        }
    }

    /// Judges the replies to the probes. A reply is `None` if the primary refused the command.
    pub fn probed(&mut self, server: &Server, replies: &[Option<Vec<u8>>]) -> Result<(), String> {
        match self {
            Check::None => Ok(()),
            Check::Sentinel { is_verified, claims } => {
                let mut trust = server.replication.trust.lock();
                let Some(Some(info)) = replies.first() else {
                    return trust
                        .may_ask(server.engine.now().0)
                        .then_some(())
                        .ok_or_else(|| sync_refused(PRIMARY_UNRELATED));
                };
                let verdict = trust.judge(server, &Dataset::parse(info));
                (*is_verified, *claims) = (verdict.is_ok(), verdict.as_ref().is_err_and(|refusal| refusal.claims));
                verdict.map_err(|refusal| sync_refused(refusal.why))
            }
            Check::Cluster => sync_checks::verify_primary(server, replies),
        }
    }

    /// Whether a primary that [`Check::probed`] has refused is to be told that this replica has newer data.
    pub fn claims_newer_data(&self) -> bool {
        matches!(self, Check::Sentinel { claims: true, .. })
    }

    /// Judges the position that `+FULLRESYNC` announces.
    pub fn full_sync(&self, server: &Server, id: ReplId, offset: ReplOffset) -> Result<(), String> {
        match self {
            Check::None | Check::Sentinel { is_verified: true, .. } => Ok(()),
            Check::Cluster => sync_checks::verify_full_sync(server, offset.0, None),
            Check::Sentinel { .. } => {
                server.replication.trust.lock().judge_position(server, id, offset).map_err(sync_refused)
            }
        }
    }
}
