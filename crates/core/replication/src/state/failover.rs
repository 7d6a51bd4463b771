//! `FAILOVER`: a primary hands its role to one of its replicas without losing a write.
//!
//! ```text
//!   FAILOVER ─► writes paused ─► a replica has acknowledged everything ─┬─► this server becomes its replica,
//!                                     │          (FORCE: or the timeout) ┘   and sends PSYNC … FAILOVER
//!                                     │                                        ├─ accepted ─► done
//!                                     └─ timeout, ABORT ─► as before           └─ refused, ABORT ─► primary again
//! ```
//!
//! Meanwhile `PING` and `GETACK` stay out of the stream, no replica can sync, and `REPLICAOF` is refused. The driver carries out each
//! step under the global lock, so no write comes between the last acknowledgement and the role change.

use keyspace::RdbFeatures;
use resp::error::{self, Error};

use super::State;

/// The arguments of `FAILOVER`.
#[derive(Clone, Copy, Default)]
pub struct FailoverRequest<'a> {
    /// The host and port of `TO`.
    pub target: Option<(&'a [u8], i64)>,
    /// `TIMEOUT`.
    pub timeout_ms: Option<i64>,
    /// `FORCE`.
    pub force: bool,
    /// What the dataset holds, and so the target must be able to store.
    pub features: RdbFeatures,
}

/// What a failover needs next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FailoverStep {
    /// Nothing.
    Wait,
    /// This server becomes a replica of that one.
    HandOver {
        /// The replica's host.
        host: String,
        /// The replica's port.
        port: u16,
        /// False if it is forced to take over although it may lack writes.
        synced: bool,
    },
    /// The timeout has passed.
    GiveUp,
}

pub(super) struct Failover {
    /// `None` while any replica may take over.
    target: Option<(String, u16)>,
    deadline: Option<i64>,
    force: bool,
    is_handing_over: bool,
}

impl State {
    /// Starts a failover, and returns the line to log.
    pub fn begin_failover(&mut self, request: FailoverRequest<'_>, now: i64) -> Result<String, Error> {
        if self.failover.is_some() {
            return Err(error::replication::FAILOVER_RUNNING);
        }
        if self.primary.is_some() {
            return Err(error::replication::FAILOVER_ON_REPLICA);
        }
        if self.replicas.is_empty() {
            return Err(error::replication::FAILOVER_NO_REPLICAS);
        }
        if request.force && (request.timeout_ms.is_none() || request.target.is_none()) {
            return Err(error::replication::FAILOVER_FORCE);
        }
        let (mut target, mut text) = (None, log_text::failover::REQUESTED_ANY.to_owned());
        if let Some((host, port)) = request.target {
            let mut replicas = self.replicas.iter();
            let replica = replicas.find(|it| it.ip().as_bytes() == host && i64::from(it.announced().port) == port);
            let replica = replica.ok_or(error::replication::FAILOVER_TARGET)?;
            if !replica.is_online() {
                return Err(error::replication::FAILOVER_OFFLINE);
            }
            target = Some((replica.ip(), replica.announced().port));
            text = log_text::failover::requested(&replica.name());
        }
        let candidates =
            self.replicas.iter().filter(|it| target.as_ref().is_none_or(|to| *to == (it.ip(), it.announced().port)));
        let lacking: Option<Vec<_>> =
            candidates.map(|it| Some((it, it.announced().lacks_module(request.features)?))).collect();
        if let Some([(replica, values), ..]) = lacking.as_deref() {
            return Err(error::replication::failover_without_type(&replica.name(), values));
        }
        let deadline = request.timeout_ms.map(|timeout| now.saturating_add(timeout));
        self.failover = Some(Failover { target, deadline, force: request.force, is_handing_over: false });
        Ok(text)
    }

    /// The next step, when the journal ends at `end`.
    pub fn failover_step(&self, now: i64, end: u64) -> FailoverStep {
        let Some(failover) = self.failover.as_ref().filter(|it| !it.is_handing_over) else { return FailoverStep::Wait };
        if failover.deadline.is_some_and(|deadline| deadline <= now) {
            return match failover.target.clone() {
                Some((host, port)) if failover.force => FailoverStep::HandOver { host, port, synced: false },
                _ => FailoverStep::GiveUp,
            };
        }
        self.online()
            .filter(|replica| !replica.is_closing() && replica.acked() == end)
            .map(|replica| (replica.ip(), replica.announced().port))
            .find(|address| failover.target.as_ref().is_none_or(|target| target == address))
            .map_or(FailoverStep::Wait, |(host, port)| FailoverStep::HandOver { host, port, synced: true })
    }

    /// The driver carries out [`FailoverStep::HandOver`].
    pub fn hand_over(&mut self, host: &str, port: u16) {
        if let Some(failover) = &mut self.failover {
            (failover.target, failover.is_handing_over) = (Some((host.to_owned(), port)), true);
        }
    }

    /// Ends the failover, if there is one. Returns its target as `host:port`, and whether the role had changed.
    pub fn end_failover(&mut self) -> Option<(Option<String>, bool)> {
        let failover = self.failover.take()?;
        Some((failover.target.map(|(host, port)| format!("{host}:{port}")), failover.is_handing_over))
    }

    /// Whether a failover is in progress.
    pub fn is_failing_over(&self) -> bool {
        self.failover.is_some()
    }

    /// Whether the new primary has yet to accept `PSYNC … FAILOVER`.
    pub fn is_handing_over(&self) -> bool {
        self.failover.as_ref().is_some_and(|failover| failover.is_handing_over)
    }

    /// `master_failover_state` in `INFO`.
    pub(super) fn failover_name(&self) -> &'static str {
        match &self.failover {
            None => "no-failover",
            Some(Failover { is_handing_over: false, .. }) => "waiting-for-sync",
            Some(Failover { is_handing_over: true, .. }) => "failover-in-progress",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use session::ClientInfo;

    use super::*;

    /// A primary that fails over since time 0. Its replicas `h:1` and `h:2` have acknowledged these offsets.
    fn failing_over(request: FailoverRequest<'_>, acked: [u64; 2]) -> State {
        let mut state = State::default();
        for (id, offset) in (1..).zip(acked) {
            (state.announce(id).ip, state.announce(id).port) = (Some("h".to_owned()), id as u16);
            state.add_replica(Arc::new(ClientInfo::new(id, 0, -1, 0)), Some(0), 0);
            state.acknowledged(id, offset, 0, 0);
        }
        state.begin_failover(request, 0).expect("it may begin");
        state
    }

    #[test]
    fn the_step_follows_from_acknowledgements_and_the_clock() {
        let any = FailoverRequest::default();
        let to = FailoverRequest { target: Some((b"h", 2)), ..any };
        let limited = FailoverRequest { timeout_ms: Some(10), ..to };
        let hand_over = |synced| FailoverStep::HandOver { host: "h".to_owned(), port: 2, synced };
        for (request, acked, now, step) in [
            (any, [6, 6], 10, FailoverStep::Wait),
            (any, [6, 7], 10, hand_over(true)),
            (to, [7, 6], 10, FailoverStep::Wait),
            (to, [7, 7], 10, hand_over(true)),
            (limited, [6, 6], 9, FailoverStep::Wait),
            (limited, [7, 7], 10, FailoverStep::GiveUp),
            (FailoverRequest { force: true, ..limited }, [6, 6], 10, hand_over(false)),
        ] {
            let mut state = failing_over(request, acked);
            assert_eq!(state.failover_step(now, 7), step);
            state.hand_over("h", 2);
            assert_eq!(state.failover_step(now, 7), FailoverStep::Wait);
        }
    }
}
