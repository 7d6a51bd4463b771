//! When a request must wait for the client's earlier ones, so that it cannot overtake them.
//!
//! Requests for one slot keep their order as long as they take the same link, and a node refuses either all or none of
//! the requests for one key. These are the exceptions:
//!
//! | The request waits if | Because |
//! |---|---|
//! | a link was retired or the topology changed | it may take another link than the earlier ones |
//! | a multi-key request for its slot is in flight | a migrating slot may refuse that one and run this one |
//! | it is a keyless write, such as `PUBLISH` | its effect may announce that the earlier writes are done |
//! | it goes to a primary, and reads from replicas are in flight | the reads could see its write |

use super::Router;
use crate::client::Client;
use crate::part::Target;

/// With more multi-key requests in flight, all requests wait.
const MOST_GUARDS: usize = 64;

impl Router {
    /// Whether a request may be sent to the primary of `target` now.
    #[inline]
    pub fn admits(&self, client: &mut Client, target: Target, writes: bool) -> bool {
        if client.in_flight == 0 {
            client.guards.clear();
            client.reads_replicas = false;
            return true;
        }
        if client.epoch != self.epoch || (writes && client.reads_replicas) {
            return false;
        }
        match target {
            Target::Slot(slot) => {
                let conflicts = |&(guarded, guard_writes): &(u16, bool)| guarded == slot && (writes || guard_writes);
                client.guards.len() < MOST_GUARDS && !client.guards.iter().any(conflicts)
            }
            Target::Home if self.topology.is_cluster() => {
                client.queue.iter().all(|part| part.is_done() || part.target == Target::Home)
            }
            _ => true,
        }
    }

    /// Notes that a request with several keys of one slot is being sent.
    pub fn guard(&self, client: &mut Client, target: Target, writes: bool) {
        if let Target::Slot(slot) = target
            && self.topology.is_cluster()
            && !client.guards.contains(&(slot, writes))
        {
            client.guards.push((slot, writes));
        }
    }

    /// Whether a read may go to a replica. One that is pipelined behind a request to a primary follows it there.
    #[inline]
    pub fn may_read_replica(&self, client: &Client) -> bool {
        self.shared.settings.reads_from_replicas
            && (client.in_flight == 0 || client.reads_replicas)
            && client.watch.is_none()
            && client.tracking.is_none()
    }
}
