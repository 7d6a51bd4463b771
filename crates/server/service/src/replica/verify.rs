//! Verifies the primary before a replica accepts its data.
//!
//! ```text
//!   connected ─► Check::of ─► probes ─► Check::probed ─► PSYNC ─► +FULLRESYNC ─► Check::full_sync ─► snapshot
//! ```
//!
//! An error ends the link with the data and the offset untouched, and the next attempt follows after the usual pause.

use authority::dataset::Dataset;
use authority::monitored::{Own, Refusal};
use journal::{History, ReplId, ReplOffset};
use node::control::Role;
use node::server::Server;
use persistence::aof::cut::Surplus;
use replication::follower::LinkError;
use replication::{NEWER_DATA, SYNC_REFUSED};
use roster::{Greeting, Report, Upstream};

use super::keep::Keeper;
use crate::durability::sync_checks::{self, Verified};
use crate::durability::sync_guard::{self, own};

/// The rules that apply to one connection to a primary.
pub(super) enum Check {
    /// Whatever answers at the address is the primary.
    None,
    /// The primary must have this replica's data: by the rules of [`authority::monitored`] if Sentinels monitor the
    /// replica, and by those of [`replication::SyncGuard`] with `repl-sync-guard`.
    Data { is_monitored: bool, is_guarded: bool },
    /// The primary must be the expected cluster node, and must not have lost data.
    Cluster,
}

impl Check {
    /// Selects the rules for a connection that has just been established.
    pub fn of(server: &Server) -> Check {
        if server.cluster.is_some() {
            return Check::Cluster;
        }
        // The Sentinels of a group find a standby only after some time, and never behind a firewall.
        let has_sentinels = || is_standby(server) || server.has_sentinel_client();
        let is_monitored = server.watched.with(|monitored| monitored.verifies_primary(has_sentinels));
        let is_guarded = sync_guard::guards_replica(server);
        if (is_monitored || is_guarded) && !server.replication.with(|state| state.is_handing_over()) {
            Check::Data { is_monitored, is_guarded }
        } else {
            Check::None
        }
    }

    /// The commands to send before PSYNC.
    pub fn probes(&self, greeting: Option<&Greeting>, report: Option<&Report>) -> Vec<Vec<String>> {
        let own: &[&[&str]] = match self {
            Check::None => &[],
            Check::Data { .. } => &[&["INFO"]],
            Check::Cluster => &sync_checks::PROBES,
        };
        let report = greeting.map(|_| ("durability-copy", report.map_or_default(Report::to_string)));
        let greeting = greeting.map(|it| ("durability", it.to_string()));
        let handshake =
            report.into_iter().chain(greeting).map(|(name, it)| vec!["REPLCONF".to_owned(), name.to_owned(), it]);
        own.iter().map(|words| words.iter().map(|word| (*word).to_owned()).collect()).chain(handshake).collect()
    }

    /// Judges the replies to probes that included the handshake of `durability replicated`. A leader holds every committed write, so
    /// whatever else this replica has is of no value.
    pub fn greeted(&mut self, server: &Server, replies: &[Option<Vec<u8>>]) -> Result<(), LinkError> {
        let (others, [reports, _]) = replies.split_last_chunk().ok_or(LinkError::Lost)?;
        if let (Role::Replica { host, port, .. }, Some(list)) = (&server.control.load().role, reports) {
            server.durability.with(|state, at| state.reports_received(at.now, &format!("{host}:{port}"), list));
        }
        let greeting = answer(replies).map(|(greeting, _)| greeting);
        let hands_over = server.replication.with(|state| state.is_handing_over());
        let verdict = server.durability.with(|state, at| {
            server.enter_shard(state, at);
            state.judge(at, greeting.as_ref(), hands_over)
        });
        match verdict.ok_or(LinkError::Lost)? {
            Err(why) => Err(untrusted(format!("Durability: refusing to sync from the primary, because {why}"))),
            Ok(Upstream::Unverified) if server.control.load().is_damaged => Err(awaits_leader()),
            Ok(Upstream::Unverified) => self.probed(server, others, None),
            Ok(Upstream::Leader) => match std::mem::replace(self, Check::None) {
                Check::Cluster => sync_checks::verify_primary(server, others, true).map(drop),
                Check::None | Check::Data { .. } => Ok(()),
            },
        }
    }

    /// Judges the replies to the probes. A reply is `None` if the primary refused the command.
    pub fn probed(
        &mut self,
        server: &Server,
        replies: &[Option<Vec<u8>>],
        keeper: Option<&mut Keeper>,
    ) -> Result<(), LinkError> {
        let now = server.sentinel_time();
        let keep_files = |info: &[u8]| keeper.map_or(Ok(()), |it| it.keep_files(server, info).map_err(untrusted));
        match (&*self, replies.first()) {
            (&Check::Data { is_monitored, is_guarded }, Some(Some(info))) => {
                let (own, primary) = (own(server), Dataset::parse(info));
                // A standby cannot replace the primary, so it must not stop its writes.
                let own = Own { is_electable: own.is_electable && !is_standby(server), ..own };
                // Both judge, so that the guard also learns of a primary that the other rules refuse only for a time.
                let guarded = if is_guarded { sync_guard::verify_primary(server, &primary) } else { Ok(()) };
                let is_founder = primary.runid.as_ref().is_some_and(|runid| crate::group::is_founder(server, runid));
                if is_monitored && !is_founder {
                    server.watched.with(|monitored| monitored.judge(now, own, &primary)).map_err(refused)?;
                }
                guarded.map_err(untrusted)?;
                let is_overruled = server.replication.with(|state| state.guard.is_overruled());
                let data = || sync_guard::dataset(server);
                // After a refusal, a similar number of keys does not show that the primary has these data.
                if is_overruled && !primary.is_related_to(&data())
                    || is_monitored && (primary.overwrites(&data()) || discards_own_writes(server, &primary))
                {
                    keep_files(info)?;
                }
                *self = Check::None;
                Ok(())
            }
            (Check::Data { is_monitored: true, .. }, _) => {
                let has_sentinel_client = server.has_sentinel_client();
                server.watched.with(|monitored| monitored.may_ask(now, has_sentinel_client)).map_err(refused)
            }
            (Check::Cluster, _) => {
                let verified = sync_checks::verify_primary(server, replies, false)?;
                if let (Verified::Overwrites, Some(Some(info))) = (verified, replies.last()) {
                    keep_files(info)?;
                }
                if verified != Verified::SoFar {
                    *self = Check::None;
                }
                Ok(())
            }
            (Check::None | Check::Data { .. }, _) => Ok(()),
        }
    }

    /// Judges the position that `+FULLRESYNC` announces.
    pub fn full_sync(&self, server: &Server, id: ReplId, offset: ReplOffset) -> Result<(), LinkError> {
        match self {
            Check::None => Ok(()),
            Check::Cluster => sync_checks::verify_full_sync(server, offset.0).map_err(untrusted),
            &Check::Data { is_monitored, is_guarded } => {
                let (now, own) = (server.sentinel_time(), own(server));
                if is_monitored {
                    server.watched.with(|monitored| monitored.judge_position(now, own, id, offset)).map_err(refused)?;
                }
                // Each attempt may cost the primary a snapshot, and this error makes the pauses grow.
                if is_guarded { sync_guard::verify_snapshot(server, id).map_err(LinkError::Refused) } else { Ok(()) }
            }
        }
    }
}

/// Whether this server has acknowledged writes as a primary that its successor lacks.
fn discards_own_writes(server: &Server, primary: &Dataset) -> bool {
    let has_writes = |fork| Surplus::in_memory(&server.journal, fork).is_none_or(|surplus| surplus.has_writes);
    server.watched.with(|monitored| monitored.has_own_writes)
        && primary.fork_from(&sync_guard::dataset(server)).is_some_and(has_writes)
}

/// The primary's answer to the greeting.
pub(super) fn answer(replies: &[Option<Vec<u8>>]) -> Option<(Greeting, Option<History>)> {
    Greeting::with_history(replies.last()?.as_ref()?)
}

/// Whether this replica has the list of a group, and is no member.
fn is_standby(server: &Server) -> bool {
    let control = server.control.load();
    control.config.group.list.is_some() && control.config.membership.is_none()
}

fn awaits_leader() -> LinkError {
    untrusted("Group: a damaged member syncs only from the primary".to_owned())
}

fn refused(refusal: Refusal) -> LinkError {
    let notice = refusal.is_restart.then_some(if refusal.claims { NEWER_DATA } else { SYNC_REFUSED });
    LinkError::Untrusted { why: log_text::replica::sync_refused(refusal.why), notice }
}

fn untrusted(why: String) -> LinkError {
    LinkError::Untrusted { why, notice: None }
}
