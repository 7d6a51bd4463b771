//! The primaries of one side hand over to their replicas of the other, shard by shard.
//!
//! A failover by hand (`CLUSTER FAILOVER`): the primary holds writes back, its replica catches up and is elected, and clients are
//! sent there. Nothing is lost, and whoever was a primary is a replica then.

use std::time::{Duration, Instant};

use cluster_admin::failover::{self, Failover, Requests};
use cluster_admin::health::{open_slots, uncovered};
use discovery::Fields;
use operate::link::Link;
use operate::wait::Seen;

use super::members::{self, Member, Side};
use crate::error::{Error, Result};
use crate::mirror;
use crate::step::Step;
use crate::work::Work;

pub struct HandOver;

impl Step for HandOver {
    fn name(&self) -> String {
        "hand-over".to_owned()
    }

    fn plan(&self) -> String {
        "switch over: fail each primary over to its Rubellite replica, one shard at a time".to_owned()
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        prepare(work, Side::Ours)?;
        lead(work, Side::Ours)
    }

    fn is_switchover(&self) -> bool {
        true
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        prepare(work, Side::Old)?;
        lead(work, Side::Old)
    }
}

/// Gives each node of this side the users and settings of the node beside it, and checks that it has room.
fn prepare(work: &mut Work, side: Side) -> Result<()> {
    let members = members::all(work);
    let is_switched = members.iter().any(|member| member.side == Side::Ours && member.leads());
    for pair in work.record.pairs.clone() {
        let member = |side| members.iter().find(|member| (member.pair, member.side) == (pair.number, side));
        let (Some(old), Some(ours)) = (member(Side::Old), member(Side::Ours)) else { continue };
        match (side, is_switched) {
            (Side::Ours, false) => mirror::to_rubellite(work, &pair, &old.address, &ours.address)?,
            (Side::Old, true) => mirror::to_old(work, &pair, &ours.address, &old.address)?,
            _ => {}
        }
        let (current, next) = if side == Side::Ours { (old, ours) } else { (ours, old) };
        if current.leads() {
            mirror::check_room(work, &pair, &current.address, &next.address)?;
        }
    }
    Ok(())
}

/// Has this side lead everywhere, and the other follow.
pub fn lead(work: &mut Work, side: Side) -> Result<()> {
    loop {
        let next = work.wait("waiting for a replica that can be promoted", |work| {
            let members = members::all(work);
            let open = open_slots(members.iter().map(|member| &member.node));
            if !open.is_empty() {
                return Err(Error::SlotsMigrating(open.to_string()));
            }
            Ok(match next(&members, side) {
                Next::HandOver(from, to) => {
                    match members.iter().find(|it| it.leads() && !would_vote(work, it, from, to)) {
                        Some(voter) => {
                            Seen::NotYet(format!("{} does not yet know {} as a replica", voter.address, to.address))
                        }
                        None => Seen::Is(Some((from.clone(), to.clone()))),
                    }
                }
                Next::Done => Seen::Is(None),
                Next::Lacks(what) => Seen::NotYet(what),
            })
        })?;
        let Some((from, to)) = next else { return Ok(()) };
        take_over(work, &from, &to)?;
    }
}

/// A primary refuses its vote to a node that it still takes for a primary, and a failed election delays the next one. One that
/// does not answer is not waited for.
fn would_vote(work: &Work, voter: &Member, from: &Member, to: &Member) -> bool {
    let nodes = work.connect(&voter.address).map_err(Error::from).and_then(|mut link| members::nodes(&mut link));
    nodes.map_or(true, |nodes| {
        nodes.iter().any(|node| node.id == to.node.id && node.primary.as_ref() == Some(&from.node.id))
    })
}

/// What is to be done next.
#[derive(Debug, PartialEq, Eq)]
enum Next<'a> {
    Done,
    HandOver(&'a Member, &'a Member),
    /// Not yet, and why.
    Lacks(String),
}

fn next(members: &[Member], side: Side) -> Next<'_> {
    let Some(from) = members.iter().find(|member| member.side != side && member.leads()) else {
        let gaps = uncovered(members.iter().map(|member| &member.node));
        // On the way back nobody waits for ours any more.
        let counts = |member: &&Member| member.side == Side::Old || side == Side::Ours;
        let late = members.iter().filter(counts).find(|member| !member.leads() && !member.is_linked);
        return match late {
            _ if !gaps.is_empty() => Next::Lacks(format!("no node serves the slots {gaps}")),
            Some(late) => Next::Lacks(format!("{} is not yet connected to its primary", late.address)),
            None => Next::Done,
        };
    };
    let heirs =
        members.iter().filter(|member| member.side == side && member.node.primary.as_ref() == Some(&from.node.id));
    // The one beside it comes first, so that going back leads to where it was.
    match heirs.filter(|heir| heir.is_linked).min_by_key(|heir| heir.pair != from.pair) {
        Some(to) => Next::HandOver(from, to),
        None => Next::Lacks(format!("no replica is ready to take over from {}", from.address)),
    }
}

fn take_over(work: &mut Work, from: &Member, to: &Member) -> Result<()> {
    let begun = Instant::now();
    let mut requests = Requests::default();
    work.wait("waiting for the failover", |work| {
        urge(&mut work.connect(&to.address)?, &mut requests, begun.elapsed())
    })?;
    let (slots, took) = (from.node.slots.len(), begun.elapsed().as_millis());
    work.screen.tell(&format!("{} has taken over {slots} slots from {} within {took} ms", to.address, from.address));
    Ok(())
}

/// Checks whether a replica has taken over, and otherwise sends the request that is due.
fn urge(replica: &mut Link, requests: &mut Requests, now: Duration) -> Result<Seen<()>> {
    if Failover::Cluster.is_complete(&Fields::default(), members::own(&members::nodes(replica)?).as_ref()) {
        return Ok(Seen::Is(()));
    }
    if requests.next(&Failover::Cluster, now) == failover::Next::Request {
        // It refuses while it has no link to its primary, which may pass.
        let reply = replica.try_ask(&Failover::Cluster.command())?;
        if let Some(refusal) = reply.as_error() {
            return Ok(Seen::NotYet(format!("{}: {}", replica.address, String::from_utf8_lossy(refusal))));
        }
        requests.accepted(now);
    }
    Ok(Seen::NotYet(format!("waiting for {} to be promoted", replica.address)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::Address;
    use cluster_admin::Node;

    /// `old 1 a master - 0-9`: side, pair, id, flags, primary, slots.
    fn member(line: &str) -> Member {
        let words: Vec<&str> = line.split(' ').collect();
        let [side, pair, id, flags, primary, slots] = words[..] else { panic!("{line}") };
        let pair: u16 = pair.parse().unwrap();
        let text = format!("{id} h:{pair}@1 {flags} {primary} 0 0 1 connected {slots}");
        Member {
            side: if side == "old" { Side::Old } else { Side::Ours },
            pair: usize::from(pair),
            address: Address::tcp(side, pair),
            node: Node::parse(&text).unwrap(),
            is_linked: flags == "slave",
        }
    }

    fn told(lines: &[&str], side: Side) -> String {
        let members: Vec<Member> = lines.iter().map(|line| member(line)).collect();
        match next(&members, side) {
            Next::Done => "done".to_owned(),
            Next::HandOver(from, to) => format!("{}>{}", from.node.id, to.node.id),
            Next::Lacks(what) => what,
        }
    }

    #[test]
    fn each_shard_changes_its_side_and_back() {
        let before = [
            "old 1 a master - 0-99",
            "old 2 b slave a ",
            "ours 2 d slave a ",
            "ours 1 c slave a ",
            "old 3 e master - 100-16383",
            "ours 3 f slave e ",
        ];
        assert_eq!(told(&before, Side::Ours), "a>c", "the one beside it");
        assert_eq!(told(&before, Side::Old), "done");
        assert_eq!(told(&before[..3], Side::Ours), "a>d", "another of the same shard, if need be");
        assert!(told(&before[..2], Side::Ours).contains("no replica is ready"));
        let after = ["old 1 a slave c ", "old 2 b slave c ", "ours 2 d slave c ", "ours 1 c master - 0-16383"];
        assert_eq!(told(&after, Side::Ours), "done");
        assert_eq!(told(&after, Side::Old), "c>a");
    }

    #[test]
    fn nothing_is_done_before_every_slot_is_served_and_everybody_follows() {
        assert!(told(&["ours 1 c master - 0-16382"], Side::Ours).contains("the slots [16383]"));
        let late = ["ours 1 c master - 0-16383", "old 1 a master - "];
        assert_eq!(told(&late, Side::Ours), "old:1 is not yet connected to its primary");
    }
}
