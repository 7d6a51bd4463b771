//! Which node has a key now, also during a failover or a reshard.

use std::thread;
use std::time::{Duration, Instant};

use cluster_admin::Slot;

use crate::board::Board;
use crate::error::Error;
use crate::node::Role;
use crate::watch::Watch;

/// How long a request waits for the polling to find a new owner. A slow server is polled every five seconds.
const WAIT: Duration = Duration::from_secs(6);

/// The primary that owns a key. Without a key or a cluster, that is the current primary of `near`, a node that had the key, or
/// else of the node that the console was started with. The hint matters where Sentinels monitor several primaries.
pub fn find(watch: &Watch, key: Option<&[u8]>, near: &str) -> Result<String, Error> {
    let board = watch.board();
    let by_slot = key.and_then(|key| board.slots.owner(Slot::of(key)));
    if let Some(owner) = by_slot.or_else(|| primary_of(&board, near)) {
        return Ok(owner.to_owned());
    }
    // Another primary may have a key of the same name.
    if !near.is_empty() && !board.nodes.contains_key(near) {
        return Err(Error::NotMonitored(near.to_owned()));
    }
    let first = board.place(&watch.access.server.address());
    let preferred = primary_of(&board, &first).unwrap_or(&first);
    let reachable = board.nodes.values().filter(|node| node.is_up());
    let best = reachable.min_by_key(|node| (!node.is_primary(), node.place != preferred));
    best.map(|node| node.place.clone()).ok_or(Error::NoNode)
}

/// Runs `request` at the key's owner. If that node did not execute it because it is down or no longer the owner, the request is
/// repeated as soon as another owner is known.
pub fn run<T>(
    watch: &Watch,
    key: &[u8],
    near: &str,
    mut request: impl FnMut(&str) -> Result<T, Error>,
) -> Result<T, Error> {
    let deadline = Instant::now() + WAIT;
    let mut place = find(watch, Some(key), near)?;
    loop {
        let result = request(&place);
        if !result.as_ref().is_err_and(Error::is_misdirected) || watch.board().nodes.len() == 1 {
            return result;
        }
        let former = place.clone();
        while place == former {
            if Instant::now() >= deadline {
                return result;
            }
            thread::sleep(Duration::from_millis(100));
            place = find(watch, Some(key), near).unwrap_or(place);
        }
    }
}

/// Follows replication links and failovers from a node. The result is unreachable if nothing has replaced it.
fn primary_of<'a>(board: &'a Board, mut place: &'a str) -> Option<&'a str> {
    // The readings are of different ages, so they can form a cycle.
    for _ in 0..board.nodes.len() + board.successors.len() {
        let node = board.nodes.get(place);
        place = match node.map(|node| (node.is_up(), &node.role)) {
            Some((true, Role::Primary)) => break,
            Some((true, Role::Replica(primary))) if board.nodes.contains_key(primary) => primary,
            _ => match (board.successor(place), node.map(|node| &node.role)) {
                (Some(successor), _) => successor,
                (None, Some(Role::Replica(primary))) if board.nodes.contains_key(primary) => primary,
                _ => break,
            },
        };
    }
    board.nodes.get(place).filter(|node| !matches!(node.role, Role::Sentinel | Role::Proxy)).map(|node| &*node.place)
}

#[cfg(test)]
mod tests {
    use inspect::access::Failure;
    use inspect::picture::Server;

    use super::*;
    use crate::board::tests::reading;

    #[test]
    fn a_key_follows_the_failovers_of_its_own_primary() {
        let replica = |port: u16, of: u16| reading(port, &format!("role:slave master_host:h master_port:{of}"));
        let gone = |port| Server { away: Some(Failure::NotListening), ..reading(port, "") };
        let mut board = Board::default();
        // The primary h:1 has other data.
        for server in [reading(1, "role:master"), reading(2, "role:master"), replica(3, 2), replica(4, 2)] {
            board.add(0, server);
        }
        for (change, expect) in [
            (gone(2), "h:2"),
            (reading(3, "role:master"), "h:3"),
            (replica(4, 3), "h:3"),
            (gone(3), "h:3"),
            (reading(4, "role:master"), "h:4"),
            (replica(2, 4), "h:4"),
        ] {
            board.add(0, change);
            assert_eq!(primary_of(&board, "h:2"), Some(expect));
        }
        assert_eq!((primary_of(&board, "h:1"), primary_of(&board, "h:9")), (Some("h:1"), None));
    }
}
