//! What happens next when a primary is down, for the checks that fire during a failover.

use client::Address;
use discovery::Fields;

use super::durability::group;
use super::{Case, Remedy};
use crate::doctor::survival::cluster::VotingNodes;
use crate::picture::{Picture, Server};
use crate::text::shown;
use crate::{durability, hello};

const PENDING: &str = "Primary down, failover pending. Run doctor again in a few seconds.";
const IN_PROGRESS: &str = "Failover in progress. Run doctor again in a few seconds.";
const NO_QUORUM: &str =
    "Primary down, and too few Sentinels are reachable for a failover. Start the missing Sentinels.";
const NO_MAJORITY: &str = "Primary down, and no majority of primaries is reachable for a failover. Restart the failed \
                           primaries, or run CLUSTER FAILOVER TAKEOVER on a replica.";
const NO_VOTERS: &str =
    "Primary down, and no majority of the nodes is reachable for a failover. Start the nodes that are down.";
const FEW_WITNESSES: &str =
    "Primary down, and too few of the nodes that confirm its successor are reachable. Start the nodes that are down.";
const FEW_COPIES: &str =
    "Primary down, and fewer nodes of its shard run than durability-min-copies requires. Start them.";
const NO_CANDIDATE: &str = "Primary down, and no reachable replica is eligible for promotion. Restart the primary.";
const NO_DATA: &str = "Primary down, and no eligible replica has synced with it. Restart the primary. SENTINEL FAILOVER \
                       <name> FORCE would continue without its data.";
const MANUAL: &str =
    "Primary down, and there is no automatic failover. Restart it, or promote a replica with REPLICAOF NO ONE.";
const NO_MEMBER: &str = "Primary down, and no reachable replica is in the in-sync set. Restart the primary. DURABILITY \
                         FORCE on a replica would lose the writes that it lacks.";
const NO_WITNESSES: &str = "Primary down, and no Sentinel or cluster node can confirm a successor. Restart it, or make sure that it stays down \
                            and run DURABILITY FORCE on the replica that recovery-needed names.";
const NO_LEADER: &str = "Its primary is not confirmed, so it refuses to sync and keeps its data. If that lasts, \
                         promote a replica of the in-sync set, or see recovery-needed.";

const CIRCLE: &str = "Primary down, because servers follow each other in a circle. Unless Sentinels resolve that within a \
                      minute, run REPLICAOF NO ONE on the one with the most data.";

/// Replicas of which each follows the next, and the last one the first.
pub struct Circle<'p>(Vec<&'p Server>);

/// The circle that this server is a part of.
pub fn circle<'p>(picture: &'p Picture, server: &'p Server) -> Option<Circle<'p>> {
    let chain = std::iter::successors(Some(server), |it| picture.primary_of(it).filter(|_| it.is_replica()));
    let mut servers = Vec::from_iter(chain.take(picture.servers.len() + 1));
    servers.truncate(1 + servers[1..].iter().position(|it| it.address == server.address)?);
    (!server.is_in_cluster() && !server.is_member()).then_some(Circle(servers))
}

impl Circle<'_> {
    /// Names the servers, and the one to promote.
    pub fn advise(&self, case: Case) -> Case {
        let names = Vec::from_iter(self.0.iter().map(|it| shown(&it.address.to_string())));
        let rank = |it: &&&Server| (it.info.keys() > 0, it.info.offset(), it.info.keys(), it.address.to_string());
        let best = self.0.iter().max_by_key(rank).unwrap_or(&self.0[0]);
        case.say(format!(
            "These servers follow each other in a circle: {}. Promote the one with the most data:",
            names.join(", ")
        ))
        .tell(best, "REPLICAOF NO ONE")
    }
}

/// Whether a remedy of `link-down` is the outlook for a primary that is down.
pub fn is_outlook(remedy: &Remedy) -> bool {
    matches!(remedy, Remedy::Say(text) if text.starts_with("Primary down") || text == IN_PROGRESS)
}

/// The outlook for a replica whose link is down; `None` if its primary appears to be up.
pub fn of_replica(picture: &Picture, replica: &Server) -> Option<&'static str> {
    let primary = replica.info.primary()?;
    if let Some(outlook) = blocked_by_roster(picture, &primary) {
        return Some(outlook);
    }
    if replica.info.is("durability_reason", "no-leader") && !is_unreachable(picture, &primary) {
        return Some(NO_LEADER);
    }
    if replica.is_in_cluster() {
        return is_unreachable(picture, &primary).then(|| in_cluster(picture, &primary));
    }
    if !picture.listed().is_empty() {
        return is_unreachable(picture, &primary).then_some(PENDING);
    }
    let mut monitored = picture.sentinels().flat_map(|sentinel| &sentinel.watched);
    if let Some(entry) = monitored.find(|entry| entry.address("ip", "port").as_ref() == Some(&primary)) {
        return of_monitored(picture, entry);
    }
    // Sentinels that already monitor another address have promoted a replica, and will reconfigure this one.
    let outlook = match (picture.sentinels().next(), hello::expected(replica)) {
        (Some(_), _) => IN_PROGRESS,
        (None, 1..) => PENDING,
        (None, 0) => MANUAL,
    };
    is_unreachable(picture, &primary).then_some(outlook)
}

/// The outlook for an entry of `SENTINEL MASTERS`; `None` if that primary appears to be up.
pub fn of_monitored(picture: &Picture, entry: &Fields) -> Option<&'static str> {
    let primary = entry.address("ip", "port")?;
    let has_flag = |entry: &Fields, flags: &[&str]| entry.text("flags").split(',').any(|flag| flags.contains(&flag));
    if let Some(outlook) = blocked_by_roster(picture, &primary) {
        return Some(outlook);
    }
    if picture.find(&primary).is_some_and(|server| circle(picture, server).is_some()) {
        return Some(CIRCLE);
    }
    // Only the elected leader reports the failover.
    let all = picture.sentinels().flat_map(|sentinel| &sentinel.watched);
    let mut views = all.filter(|other| other.text("name") == entry.text("name"));
    if views.any(|view| has_flag(view, &["failover_in_progress"])) {
        return Some(IN_PROGRESS);
    }
    if !has_flag(entry, &["s_down", "o_down"]) && !is_unreachable(picture, &primary) {
        return None;
    }
    let eligible = || replicas(picture, &primary).filter(|replica| !replica.info.is("slave_priority", "0"));
    Some(if entry.get("usable").is_some_and(|verdict| verdict != "yes") {
        NO_QUORUM
    } else if eligible().next().is_none() {
        let is_durable = replicas(picture, &primary).any(|replica| durability::is_on(&replica.info));
        if is_durable && !is_unreachable(picture, &primary) { NO_LEADER } else { NO_CANDIDATE }
    } else if is_unreachable(picture, &primary) && eligible().all(has_never_synced) {
        NO_DATA
    } else {
        PENDING
    })
}

/// Why `durability replicated` lets no replica replace a primary that is down.
fn blocked_by_roster(picture: &Picture, primary: &Address) -> Option<&'static str> {
    let replica = replicas(picture, primary).find(|replica| durability::is_on(&replica.info))?;
    if !is_unreachable(picture, primary) || group(picture, replica).any(|server| !server.is_replica()) {
        return None;
    }
    match group(picture, replica).find(|server| server.info.is("durability_member", "1")) {
        Some(member) => member.info.is("durability_witnesses", "0").then_some(NO_WITNESSES),
        None => Some(NO_MEMBER),
    }
}

/// The outlook for a cluster primary that is down.
fn in_cluster(picture: &Picture, primary: &Address) -> &'static str {
    let Some(cluster) = picture.cluster() else { return PENDING };
    let owners = cluster.primaries().filter(|node| !node.slots.is_empty());
    let voters: Vec<Address> = owners.map(|node| Address::tcp(&node.host, node.port)).collect();
    let reachable = voters.iter().filter(|voter| !is_unreachable(picture, voter)).count();
    let is_opted_out = |replica: &Server| replica.myself().is_some_and(|node| node.has_flag("nofailover"));
    let is_candidate =
        |it: &&Server| !is_opted_out(it) && !has_never_synced(it) && !it.info.is("durability_member", "0");
    let candidates = || replicas(picture, primary).filter(is_candidate).map(|replica| &replica.info);
    let lacks_witnesses = |info: &Fields| {
        let seats = info.number("durability_witnesses");
        seats > 0 && info.number("durability_witnesses_up") <= seats / 2
    };
    let (nodes, copies) = (VotingNodes::of(picture.data()), replicas(picture, primary).count() as u64);
    if !voters.contains(primary) {
        // Its slots already have a new owner.
        IN_PROGRESS
    } else if nodes.is_some_and(VotingNodes::lacks_majority) {
        NO_VOTERS
    } else if nodes.is_none() && reachable * 2 <= voters.len() {
        NO_MAJORITY
    } else if candidates().next().is_none() {
        NO_CANDIDATE
    } else if candidates().all(lacks_witnesses) {
        FEW_WITNESSES
    } else if candidates().all(|info| copies < info.number("durability_min_copies")) {
        FEW_COPIES
    } else {
        PENDING
    }
}

fn replicas<'p>(picture: &'p Picture, primary: &'p Address) -> impl Iterator<Item = &'p Server> {
    picture.data().filter(move |server| server.is_replica() && server.info.primary().as_ref() == Some(primary))
}

fn has_never_synced(replica: &Server) -> bool {
    replica.info.keys() == 0 && replica.info.int("slave_repl_offset").is_some_and(|offset| offset <= 1)
}

/// A server that rejects the password is up, and does not count.
fn is_unreachable(picture: &Picture, address: &Address) -> bool {
    picture.find(address).is_some_and(Server::is_silent)
}
