//! Carries out the steps of `FAILOVER`, which [`replication::State`] decides.
//!
//! Writes are paused throughout. Blocked clients go on waiting until the replica has taken over. Unlike Redis, the primary asks its
//! replicas for their offsets at the start instead of waiting for their next acknowledgement.

use engine::lease::{Attempt, Taken};
use keyspace::UnixMillis;
use replication::{FailoverRequest, FailoverStep};
use resp::args::Args;
use resp::error::{self, Error};
use structures::number;

use super::primary;
use super::role::{change_role, unblock_all};
use crate::control::{Pause, PauseReason, Role};
use crate::run::Executor;
use crate::server::{LogLevel, Server};

fn parse<'a>(args: &Args<'a>) -> Result<FailoverRequest<'a>, Error> {
    let mut request = FailoverRequest::default();
    let mut at = 1;
    while let Some(word) = args.get(at) {
        let left = args.len() - at - 1;
        if word.eq_ignore_ascii_case(b"timeout") && left >= 1 && request.timeout_ms.is_none() {
            let timeout = number::parse_i64(args.at(at + 1)).ok_or(error::common::NOT_INTEGER)?;
            if timeout <= 0 {
                return Err(error::replication::FAILOVER_TIMEOUT);
            }
            request.timeout_ms = Some(timeout);
            at += 2;
        } else if word.eq_ignore_ascii_case(b"to") && left >= 2 && request.target.is_none() {
            let port = number::parse_i64(args.at(at + 2)).ok_or(error::common::NOT_INTEGER)?;
            request.target = Some((args.at(at + 1), port));
            at += 3;
        } else if word.eq_ignore_ascii_case(b"force") && !request.force {
            request.force = true;
            at += 1;
        } else {
            return Err(error::common::SYNTAX);
        }
    }
    Ok(request)
}

/// Starts a failover. The executor holds the global lock.
pub fn begin(executor: &mut Executor<'_>, args: &Args<'_>) -> Result<(), Error> {
    let (server, mut request) = (executor.server, parse(args)?);
    let member = if executor.control().authority.awaits_commits() { choose_member(server, request)? } else { None };
    request.target = member.as_ref().map(|(host, port)| (host.as_bytes(), i64::from(*port))).or(request.target);
    request.features = executor.dataset().features();
    let text = server.replication.with(|state| state.begin_failover(request, server.engine.now().0))?;
    server.host.log(LogLevel::Notice, &text);
    if next_step(server) == FailoverStep::Wait {
        primary::append_get_ack(server);
    }
    executor.publish_control(|control| {
        control.begin_pause(PauseReason::Failover, Pause::Writes, UnixMillis(i64::MAX));
    });
    server.host.wake_control();
    Ok(())
}

/// Under `durability replicated` only a member can take over. Returns the best one if the request names no target.
fn choose_member(server: &Server, request: FailoverRequest<'_>) -> Result<Option<(String, u16)>, Error> {
    let mut replicas = server.replication.replicas();
    replicas.retain(|it| request.target.is_none_or(|to| to == (it.ip().as_bytes(), it.announced().port.into())));
    if replicas.is_empty() || request.force && request.target.is_none() {
        // The request has a fault of its own.
        return Ok(None);
    }
    replicas.retain(|it| server.durability.with(|state, _| state.member_copy(it.id())).flatten().is_some());
    let best = replicas.iter().max_by_key(|it| it.acked()).ok_or(error::replication::FAILOVER_NOT_MEMBER)?;
    Ok(Some((best.ip(), best.announced().port)))
}

/// Aborts the failover, and returns false if there is none. The executor holds the global lock.
pub fn abort(executor: &mut Executor<'_>, why: &str) -> bool {
    let server = executor.server;
    let Some((target, is_replica)) = server.replication.with(|state| state.end_failover()) else { return false };
    server.host.log(LogLevel::Notice, &log_text::failover::aborted(target.as_deref(), why));
    if is_replica {
        change_role(executor, Role::Primary);
    }
    executor.publish_control(|control| control.end_pause(PauseReason::Failover));
    true
}

/// The replica has taken over. The executor holds the global lock.
pub fn succeed(executor: &mut Executor<'_>) {
    if executor.server.replication.with(|state| state.end_failover()).is_some() {
        executor.publish_control(|control| control.end_pause(PauseReason::Failover));
        unblock_all(executor.server, &executor.control());
    }
}

/// Takes the next step if one is due. Runs on the control thread.
pub fn tick(executor: &mut Executor<'_>, attempt: &mut Attempt) {
    if next_step(executor.server) == FailoverStep::Wait {
        attempt.reset();
    } else if executor.lease.take_global_lock(attempt) == Taken::Yes {
        carry_out(executor);
        executor.lease.release();
        attempt.reset();
    }
}

fn next_step(server: &Server) -> FailoverStep {
    let end = server.journal.end().0;
    match server.replication.with(|state| state.failover_step(server.engine.now().0, end)) {
        // The role change would close the connections whose replies still wait for another member.
        FailoverStep::HandOver { synced: true, .. }
            if server.durability.is_on() && server.journal.committed.get().0 < end =>
        {
            FailoverStep::Wait
        }
        // Every member is level, so the target is none or is gone. Reads would wait for a heartbeat until the failover ends.
        FailoverStep::Wait
            if server.durability.is_on()
                && server.replication.with(|state| state.is_failing_over() && !state.is_handing_over())
                && server.journal.committed.get().0 >= end
                && server.durability.with(|state, at| at.now >= state.member.lease_until()) == Some(true) =>
        {
            FailoverStep::GiveUp
        }
        step => step,
    }
}

/// Decides again, because the journal may have grown before the global lock was granted.
fn carry_out(executor: &mut Executor<'_>) {
    let server = executor.server;
    match next_step(server) {
        FailoverStep::Wait => {}
        FailoverStep::GiveUp => {
            abort(executor, log_text::failover::NEVER_CAUGHT_UP);
        }
        FailoverStep::HandOver { host, port, synced } => {
            let name = format!("{host}:{port}");
            let text = if synced { log_text::failover::synced(&name) } else { log_text::failover::forced(&name) };
            server.host.log(LogLevel::Notice, &text);
            let replicas = server.replication.replicas();
            let target = replicas.iter().find(|it| it.ip() == host && it.announced().port == port);
            server.durability.with(|state, at| {
                if let Some(copy) = target.and_then(|target| state.member_copy(target.id())) {
                    state.member.hand_over(at, copy);
                }
            });
            server.replication.with(|state| state.hand_over(&host, port));
            change_role(executor, Role::Replica { host, port, online: false });
        }
    }
}
