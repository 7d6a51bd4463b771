//! A planned failover from the page: which server gets which command, and what that can lose.

use inspect::durability;
use serde_json::{Value as Json, json};

use crate::ask::connect;
use crate::board::Board;
use crate::error::Error;
use crate::node::{Node, Role};
use crate::watch::Watch;

struct Failover {
    recipient: String,
    command: Vec<String>,
    effect: &'static str,
}

const CLUSTER: &str = "CLUSTER FAILOVER pauses writes on the primary until this replica has caught up, then swaps their roles. \
    No write is lost.";
const DURABLE: &str = "SENTINEL FAILOVER promotes a replica of the in-sync set. No acknowledged write is lost.";
const HANDOVER: &str = "SENTINEL FAILOVER pauses writes until a replica has caught up, then promotes it, so no write is lost. \
    Only if the primary stops answering, or denies FAILOVER or CLIENT PAUSE to the Sentinel, is the replica promoted without waiting.";
const IMMEDIATE: &str = "SENTINEL FAILOVER promotes a replica without waiting for it. Writes that have not reached that replica can be lost.";

/// Promotes a cluster replica, or has a Sentinel fail over the server's group. With `wants_confirmation` it only describes that.
pub fn run(watch: &Watch, place: &str, wants_confirmation: bool) -> Result<Json, Error> {
    let Failover { recipient, command, effect } = plan(&watch.board(), place)?;
    if wants_confirmation {
        return Ok(json!({ "effect": effect }));
    }
    connect(watch, &recipient, 0)?.ask(&command).map(|_| Json::Null)
}

fn plan(board: &Board, place: &str) -> Result<Failover, Error> {
    let node = board.nodes.get(place).ok_or_else(|| Error::NotMonitored(place.to_owned()))?;
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    if node.server.myself().is_some() {
        return Ok(Failover { recipient: place.to_owned(), command: words(&["CLUSTER", "FAILOVER"]), effect: CLUSTER });
    }
    let place = if let Role::Replica(of) = &node.role { of } else { place };
    let primary = board.nodes.get(place).filter(|primary| primary.is_up());
    let through = |sentinel: &Node| {
        let (group, _) = sentinel.server.instances.iter().find(|(_, it)| board.place(&it.address) == place)?;
        let effect = match primary {
            Some(primary) if durability::is_on(&primary.server.info) => DURABLE,
            // Other Sentinels do not wait, and a primary before Redis 6.2 has no FAILOVER.
            Some(primary)
                if sentinel.server.info.get("rubellite_version").is_some()
                    && primary.server.info.get("master_failover_state").is_some() =>
            {
                HANDOVER
            }
            _ => IMMEDIATE,
        };
        let command = words(&["SENTINEL", "FAILOVER", group]);
        Some(Failover { recipient: sentinel.place.clone(), command, effect })
    };
    let choices = board.nodes.values().filter(|node| node.is_up()).filter_map(through);
    choices.min_by_key(|choice| choice.effect == IMMEDIATE).ok_or(Error::NoFailover)
}
