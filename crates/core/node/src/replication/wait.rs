//! Clients that wait for replicas, disks or a condition: `WAIT`, `WAITAOF` and the commands that call [`until`].

use keyspace::UnixMillis;
use resp::error::{self, Error};
use resp::reply::Reply;
use session::Wait;

use crate::run::Executor;
use crate::run::execution::call::Call;
use crate::server::Server;

type Poll = Box<dyn Fn(&Server, &mut Reply, bool) -> Result<bool, Error> + Send>;

/// A wait that ends when `poll` has replied and returns true, or fails. It is called after each `Clients::acknowledged`. Its last
/// argument says that the time is over; if it has no reply even then, the client gets a null.
pub fn until(
    deadline: Option<UnixMillis>,
    poll: impl Fn(&Server, &mut Reply, bool) -> Result<bool, Error> + Send + 'static,
) -> Wait {
    Wait::Condition { poll: Box::new(Box::new(poll) as Poll), deadline }
}

/// Answers a command if it need not wait, or has to be answered `at_once`, and otherwise suspends it. Returns whether
/// it is answered.
pub fn answer_or_suspend(call: &mut Call<'_, '_>, wait: Wait, at_once: bool) -> bool {
    let is_answered = answer(call.executor, &wait, &mut call.client.out, at_once);
    if !is_answered {
        call.client.suspend(wait);
    }
    is_answered
}

/// Writes the reply of a command that waits for acknowledgements, if it has them or has `timed_out`. Returns whether it
/// has. A [`Wait::Replicated`] is answered only with its timeout: see [`is_replicated`].
pub(crate) fn answer(executor: &Executor<'_>, wait: &Wait, out: &mut Reply, timed_out: bool) -> bool {
    let server = executor.server;
    let result = match *wait {
        Wait::Replicas { wanted, offset, .. } => {
            let reached = server.replicas_at(offset);
            if reached < wanted && !timed_out {
                return false;
            }
            out.integer(reached);
            Ok(())
        }
        Wait::Durable { local: 1.., .. } if !server.persistence.aof.is_on() => {
            Err(error::replication::WAITAOF_WITHOUT_AOF)
        }
        Wait::Durable { local, replicas, offset, .. } => {
            let here = i64::from(server.persistence.aof.durable_offset().is_some_and(|durable| durable >= offset));
            let there = server.replicas_durable_at(offset);
            if (here < local || there < replicas) && !timed_out {
                return false;
            }
            out.array(2);
            out.integer(here);
            out.integer(there);
            Ok(())
        }
        Wait::Condition { ref poll, .. } => {
            let result = poll.downcast_ref::<Poll>().expect("`until` has made it")(server, out, timed_out);
            match result {
                Ok(false) if timed_out => out.null_array(),
                Ok(false) => return false,
                _ => {}
            }
            result.map(drop)
        }
        Wait::Replicated { .. } if timed_out => Err(error::common::NOREPLICAS),
        _ => return false,
    };
    if let Err(error) = result {
        executor.note_error(error.code());
        out.error(&error);
    }
    true
}

/// Whether this is a [`Wait::Replicated`] whose command can run now.
pub(crate) fn is_replicated(executor: &Executor<'_>, wait: &Wait, timed_out: bool) -> bool {
    let (server, &Wait::Replicated { wanted, offset, .. }) = (executor.server, wait) else { return false };
    // `PSYNC FAILOVER` wants no replicas: it waits for this server's own journal.
    let is_committed = !executor.seen.latest().authority.awaits_commits() || server.journal.committed.get().0 >= offset;
    is_committed && server.replicas_at(offset) >= wanted && (timed_out || server.journal.end().0 >= offset)
}
