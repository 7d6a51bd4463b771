//! A planned failover from the page: which server gets the command.

use std::time::{Duration, Instant};

use cluster_admin::failover::{Failover, Next, Requests};
use discovery::Fields;
use serde_json::{Value as Json, json};

use crate::board::Board;
use crate::error::Error;
use crate::node::{Node, Role};
use crate::target::connect_to_sentinel;
use crate::watch::Watch;

/// How often the board is checked for the end of a failover.
const INTERVAL: Duration = Duration::from_millis(100);

/// Promotes a cluster replica, or has a Sentinel fail over the server's group. With `wants_confirmation` it only describes that.
pub fn run(watch: &Watch, place: &str, wants_confirmation: bool) -> Result<Json, Error> {
    let (recipient, failover) = plan(&watch.board(), place)?;
    if wants_confirmation {
        return Ok(json!({ "effect": failover.effect() }));
    }
    let observed = if failover == Failover::Cluster { place.to_owned() } else { primary_of(&watch.board(), place) };
    connect_to_sentinel(watch, &recipient)?.ask(&failover.command())?;
    // This form never aborts, and Redis demotes the former primary only much later.
    if failover.can_lose_writes() {
        return Ok(Json::Null);
    }
    let (begun, mut requests) = (Instant::now(), Requests::default());
    requests.accepted(Duration::ZERO);
    let is_complete = |node: &Node| failover.is_complete(&node.server.info, node.server.myself());
    while !watch.board().nodes.get(&observed).is_some_and(is_complete) {
        if requests.next(&failover, begun.elapsed()) != Next::Wait {
            return Err(Error::FailoverIncomplete(failover.advice()));
        }
        std::thread::sleep(INTERVAL);
    }
    Ok(Json::Null)
}

fn primary_of(board: &Board, place: &str) -> String {
    match board.nodes.get(place).map(|node| &node.role) {
        Some(Role::Replica(of)) => of.clone(),
        _ => place.to_owned(),
    }
}

fn plan(board: &Board, place: &str) -> Result<(String, Failover), Error> {
    let node = board.nodes.get(place).ok_or_else(|| Error::NotMonitored(place.to_owned()))?;
    if node.server.myself().is_some() {
        return Ok((place.to_owned(), Failover::Cluster));
    }
    let place = primary_of(board, place);
    if let Some(group) = board.nodes.get(&place).and_then(|primary| board.group_of(primary)) {
        return Ok((place, Failover::Coordinated { group: group.to_owned(), replica: None }));
    }
    let unknown = Fields::default();
    let primary = board.nodes.get(&place).filter(|primary| primary.is_up()).map_or(&unknown, |it| &it.server.info);
    let through = |sentinel: &Node| {
        let (group, _) = sentinel.server.instances.iter().find(|(_, it)| board.place(&it.address) == place)?;
        Some((sentinel.place.clone(), Failover::by_sentinel(group, &sentinel.server.info, primary, None)))
    };
    let choices = board.nodes.values().filter(|node| node.is_up()).filter_map(through);
    choices.min_by_key(|(_, failover)| failover.can_lose_writes()).ok_or(Error::NoFailover)
}
