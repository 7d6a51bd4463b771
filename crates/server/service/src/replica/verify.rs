//! Verifies the primary before a replica accepts its data.
//!
//! ```text
//!   connected ─► Check::of ─► probes ─► Check::probed ─► PSYNC ─► +FULLRESYNC ─► Check::full_sync ─► snapshot
//! ```
//!
//! An error ends the link with the data and the offset untouched, and the next attempt follows after the usual pause.

use authority::dataset::Dataset;
use authority::monitored::{Own, Refusal};
use journal::{ReplId, ReplOffset};
use node::control::Role;
use node::server::Server;
use replication::follower::LinkError;
use roster::{Greeting, Report, Upstream};

use crate::sync_checks;

/// The rules that apply to one connection to a primary.
pub(super) enum Check {
    /// Whatever answers at the address is the primary.
    None,
    /// Sentinels monitor this replica: see [`authority::monitored`].
    Sentinel,
    /// The primary must be the expected cluster node, and must not have lost data.
    Cluster,
}

impl Check {
    /// Selects the rules for a connection that has just been established.
    pub fn of(server: &Server) -> Check {
        if let Some(node) = &server.cluster {
            // A node that is alone can only be replicating a standalone server, which has no node ID.
            return if node.view().nodes().len() == 1 { Check::None } else { Check::Cluster };
        }
        let is_monitored = server.watched.with(|monitored| monitored.verifies_primary(|| server.has_sentinel_client()));
        if is_monitored && !server.replication.with(|state| state.is_handing_over()) {
            Check::Sentinel
        } else {
            Check::None
        }
    }

    /// The commands to send before PSYNC.
    pub fn probes(&self, greeting: Option<&Greeting>, report: Option<&Report>) -> Vec<Vec<String>> {
        let own: &[&[&str]] = match self {
            Check::None => &[],
            Check::Sentinel => &[&["INFO"]],
            Check::Cluster => &sync_checks::PROBES,
        };
        let report = greeting.map(|_| ("durability-copy", report.map(Report::to_string).unwrap_or_default()));
        let forms = greeting.into_iter().flat_map(Greeting::forms).map(|form| ("durability", form));
        let handshake =
            report.into_iter().chain(forms).map(|(name, it)| vec!["REPLCONF".to_owned(), name.to_owned(), it]);
        own.iter().map(|words| words.iter().map(|word| (*word).to_owned()).collect()).chain(handshake).collect()
    }

    /// Judges the replies to probes that included the handshake of `durability replicated`. A leader holds every committed write, so
    /// whatever else this replica has is of no value.
    pub fn greeted(&mut self, server: &Server, replies: &[Option<Vec<u8>>]) -> Result<(), LinkError> {
        let (others, [reports, full, plain, short]) = replies.split_last_chunk().ok_or(LinkError::Lost)?;
        if let (Role::Replica { host, port, .. }, Some(list)) = (&server.control.load().role, reports) {
            server.durability.with(|state, at| state.reports_received(at.now, &format!("{host}:{port}"), list));
        }
        let greeting: Option<Greeting> = full
            .as_ref()
            .or(short.as_ref())
            .or(plain.as_ref())
            .and_then(|text| std::str::from_utf8(text).ok()?.parse().ok());
        let hands_over = server.replication.with(|state| state.is_handing_over());
        let verdict = server.durability.with(|state, at| {
            server.enter_shard(state, at);
            state.judge(at, greeting.as_ref(), hands_over)
        });
        match verdict.ok_or(LinkError::Lost)? {
            Err(why) => Err(untrusted(format!("Durability: refusing to sync from the primary, because {why}"))),
            Ok(Upstream::Unverified) => self.probed(server, others),
            Ok(Upstream::Leader) => match std::mem::replace(self, Check::None) {
                Check::Cluster => sync_checks::verify_primary(server, others, true).map_err(untrusted),
                Check::None | Check::Sentinel => Ok(()),
            },
        }
    }

    /// Judges the replies to the probes. A reply is `None` if the primary refused the command.
    pub fn probed(&mut self, server: &Server, replies: &[Option<Vec<u8>>]) -> Result<(), LinkError> {
        let now = server.sentinel_time();
        match (&*self, replies.first()) {
            (Check::None, _) => Ok(()),
            (Check::Sentinel, Some(Some(info))) => {
                let (own, primary) = (own(server), Dataset::parse(info));
                server.watched.with(|monitored| monitored.judge(now, own, &primary)).map_err(refused)?;
                *self = Check::None;
                Ok(())
            }
            (Check::Sentinel, _) => server.watched.with(|monitored| monitored.may_ask(now)).map_err(refused),
            (Check::Cluster, _) => sync_checks::verify_primary(server, replies, false).map_err(untrusted),
        }
    }

    /// Judges the position that `+FULLRESYNC` announces.
    pub fn full_sync(&self, server: &Server, id: ReplId, offset: ReplOffset) -> Result<(), LinkError> {
        match self {
            Check::None => Ok(()),
            Check::Cluster => sync_checks::verify_full_sync(server, offset.0).map_err(untrusted),
            Check::Sentinel => {
                let (now, own) = (server.sentinel_time(), own(server));
                server.watched.with(|monitored| monitored.judge_position(now, own, id, offset)).map_err(refused)
            }
        }
    }
}

fn own(server: &Server) -> Own {
    let fresh_until = server.replication.with(|state| state.link().fresh_until);
    Own {
        history: server.journal.history(),
        end: server.journal.end().0,
        // Sentinels compare whole offsets, and must not promote a replica that has begun a full sync.
        ignored_bytes: if server.has_sentinel_client() { 0 } else { server.replication.keepalive_bytes() },
        keys: server.engine.counts().values().map(|tally| tally.keys as u64).sum(),
        age_ms: (fresh_until != 0).then(|| server.engine.now().0 - fresh_until),
        is_electable: server.control.load().config.replication.replica_priority != 0,
    }
}

fn refused(refusal: Refusal) -> LinkError {
    LinkError::Untrusted { why: log_text::replica::sync_refused(refusal.why), is_stale: refusal.claims }
}

fn untrusted(why: String) -> LinkError {
    LinkError::Untrusted { why, is_stale: false }
}
