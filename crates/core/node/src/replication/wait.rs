//! Clients that wait for replicas, disks or a condition: `WAIT`, `WAITAOF` and the commands that call [`until`].

use keyspace::UnixMillis;
use resp::error::{self, Error};
use resp::reply::Reply;
use session::{Client, Flag, Waiting};

use crate::run::Executor;
use crate::server::Server;

type Poll = Box<dyn Fn(&Server, &mut Reply, bool) -> Result<bool, Error> + Send>;

/// A wait that ends when `poll` has replied and returns true, or fails. It is called after each `Clients::acknowledged`. Its last
/// argument says that the time is over; if it has no reply even then, the client gets a null.
pub fn until(
    deadline: Option<UnixMillis>,
    poll: impl Fn(&Server, &mut Reply, bool) -> Result<bool, Error> + Send + 'static,
) -> Waiting {
    Waiting::Condition { poll: Box::new(Box::new(poll) as Poll), deadline }
}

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
        Waiting::Condition { ref poll, .. } => {
            let poll = poll.downcast_ref::<Poll>().expect("`until` has made it");
            match poll(server, &mut client.out, timed_out) {
                Ok(true) => {}
                Ok(false) if timed_out => client.out.null_array(),
                Ok(false) => return false,
                Err(error) => {
                    executor.note_error(error.code());
                    client.out.error(&error);
                }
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
