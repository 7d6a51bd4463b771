//! Clients that wait for replicas, disks, other sites or witnesses (WAIT, WAITAOF, SITE WAIT, CONFIG SET durability async).

use resp::error;
use session::{Client, Flag, Waiting};

use crate::run::Executor;

/// Answers a client in WAIT or WAITAOF if it has what it wants, or if its time is over.
pub fn is_over(executor: &Executor<'_>, client: &mut Client, timed_out: bool) -> bool {
    let server = executor.server;
    let start = client.out.len();
    match client.waiting {
        Waiting::Replicas { wanted, offset, .. } => {
            let reached = server.replicas_at(offset);
            if reached < wanted && !timed_out {
                return false;
            }
            client.out.integer(reached);
        }
        Waiting::Durable { local, replicas, offset, .. } => {
            if local > 0 && !server.persistence.aof.is_on() {
                let error = error::replication::WAITAOF_WITHOUT_AOF;
                executor.note_error(error.code());
                client.out.error(&error);
            } else {
                let here = i64::from(server.persistence.aof.durable_offset().is_some_and(|durable| durable >= offset));
                let there = server.replicas_durable_at(offset);
                if (here < local || there < replicas) && !timed_out {
                    return false;
                }
                client.out.array(2);
                client.out.integer(here);
                client.out.integer(there);
            }
        }
        Waiting::Sites { stamp, is_check: true, .. } => {
            if !server.features.shadows.as_ref().is_some_and(|owner| owner.answer_check(stamp, &mut client.out)) {
                if !timed_out {
                    return false;
                }
                client.out.null_array();
            }
        }
        Waiting::Sites { stamp, .. } => {
            let (reached, peers) = server.features.shadows.as_ref().map_or((0, 0), |owner| owner.acknowledged(stamp));
            if reached < peers && !timed_out {
                return false;
            }
            client.out.length(reached);
        }
        Waiting::Witnesses { .. } => {
            if server.durability.with(|state, at| state.is_switched_off(at.now)) == Some(true) {
                client.out.ok();
            } else if timed_out {
                let error = error::replication::cannot_commit(roster::Reason::NoMajority.text());
                executor.note_error(error.code());
                client.out.error(&error);
            } else {
                return false;
            }
        }
        Waiting::Replicated { wanted, offset, .. } => {
            // `PSYNC FAILOVER` wants no replicas: it waits for this server's own journal.
            let is_committed =
                !executor.seen.latest().authority.awaits_commits() || server.journal.committed.get().0 >= offset;
            if is_committed && server.replicas_at(offset) >= wanted && (timed_out || server.journal.end().0 >= offset) {
                if let Waiting::Replicated { args, .. } = std::mem::take(&mut client.waiting) {
                    client.waiting = Waiting::Parked(args);
                }
                client.replicated = true;
                return true;
            }
            if !timed_out {
                return false;
            }
            let error = error::common::NOREPLICAS;
            executor.note_error(error.code());
            client.out.error(&error);
        }
        _ => return false,
    }
    client.waiting = Waiting::No;
    client.info.set(Flag::Blocked, false);
    client.finish_reply(start);
    true
}
