//! What the loss of a process, a host or a zone would cost, and the commands that prevent it. `doctor/survival.rs` finds the risks.

use placement::{Distance, Domain};

use super::Gravity::{Danger, Warning};
use super::cluster::manager;
use super::{Case, Check, Look};
use crate::doctor::survival::cluster::why_primaries_vote;
use crate::doctor::survival::group::{Failover, Group, Member, Replica, Shard};
use crate::doctor::survival::takeover::Obstacle;
use crate::doctor::survival::{Risk, Shortage};
use crate::text::{listed, shell_word, shown};

pub const CHECKS: &[Check] = &[
    Check {
        name: "few-sentinels",
        gravity: Danger,
        title: "Fewer than three Sentinels monitor a primary",
        why: "If one Sentinel fails, for example with the primary's host, no failover is possible.",
        look: Look::Watched(|_, _, primary| {
            let count = primary.int("num-other-sentinels")?.saturating_add(1);
            let case = Case::new(format!("{}: {count}", shown(primary.text("name"))));
            (count < 3).then(|| case.say("Start more on separate hosts: rubellite sentinel /path/to/sentinel.conf"))
        }),
    },
    Check {
        name: "few-primaries",
        gravity: Warning,
        title: "The cluster has fewer than three primaries",
        why: "If one fails, no majority remains to authorize a failover.",
        look: Look::Risk(|group, risk| {
            let (Failover::Cluster, Risk::FewVoters(count)) = (&group.failover, risk) else { return None };
            let case = Case::new(format!("{count} primaries with slots"));
            let case = with_manager(case, group, "add-node <new-host:port>", "");
            Some(with_manager(case, group, "rebalance", " --cluster-use-empty-primaries"))
        }),
    },
    Check {
        name: "primary-alone",
        gravity: Warning,
        title: "A primary with slots has no replica",
        why: "If it fails, its slots are unavailable until it recovers.",
        look: Look::Risk(|group, risk| {
            let (Failover::Cluster, Risk::NoReplica(shard)) = (&group.failover, risk) else { return None };
            let case = match shard.replicas.is_empty() {
                true => at(&shard.primary, "it has no replica"),
                false => at(&shard.primary, "its replicas are down").say("Restart them, or add a new one:"),
            };
            Some(add_replica(case, group, shard))
        }),
    },
    Check {
        name: "nobody-to-promote",
        gravity: Warning,
        title: "A monitored primary has no replica",
        why: "The Sentinels have no replica to promote.",
        look: Look::Watched(|_, _, primary| {
            let replicas = primary.int("num-slaves").or(primary.int("num-replicas"))?;
            let remedy = "On a server on another host: REPLICAOF <host> <port>";
            (replicas == 0).then(|| Case::new(shown(primary.text("name"))).say(remedy))
        }),
    },
    Check {
        name: "one-host",
        gravity: Warning,
        title: "A primary and all of its replicas are on one host",
        why: "If that host fails, the whole shard is unavailable.",
        look: Look::Risk(|group, risk| match risk {
            Risk::OneMachine(host) => Some(
                Case::new(format!("the whole deployment runs on {}", shown(host)))
                    .say("That is fine for development. In production, spread it over at least three hosts."),
            ),
            Risk::Colocated(domain @ Domain::Host(_), shard) => Some(colocated(group, domain, shard)),
            _ => None,
        }),
    },
    Check {
        name: "one-zone",
        gravity: Warning,
        title: "A primary and all of its replicas are in one zone",
        why: "If that zone fails, the whole shard is unavailable.",
        look: Look::Risk(|group, risk| {
            let Risk::Colocated(domain @ Domain::Zone(_), shard) = risk else { return None };
            Some(colocated(group, domain, shard))
        }),
    },
    Check {
        name: "majority-at-risk",
        gravity: Warning,
        title: "One host or zone holds too many of the votes",
        why: "Without it no failover can be authorized, and the service stops until it is back.",
        look: Look::Risk(|group, risk| match risk {
            Risk::NoMajority(domain, shortage) => Some(no_majority(group, domain, shortage)),
            Risk::NoWitnessMajority(domain, _, shortage) if group.has_members() => {
                Some(no_majority(group, domain, shortage))
            }
            Risk::NoWitnessMajority(domain, shard, shortage) => Some(
                at(&shard.primary, too_few(group, domain, "its witnesses", shard.witnesses.len(), shortage))
                    .say(format!("Run the Sentinels or cluster nodes {}.", spread_over(domain))),
            ),
            _ => None,
        }),
    },
    Check {
        name: "no-successor",
        gravity: Warning,
        title: "No replica would take over from a primary",
        why: "Its keys would be unavailable until it is back.",
        look: Look::Risk(|group, risk| {
            let Risk::NoSuccessor(domain, shard) = risk else { return None };
            Some(no_successor(group, domain, shard))
        }),
    },
    Check {
        name: "too-few-copies-left",
        gravity: Warning,
        title: "Writes would stop without one host or zone",
        why: "A primary refuses writes while it has fewer copies than durability-min-copies or min-replicas-to-write require.",
        look: Look::Risk(|group, risk| {
            let Risk::FewCopies(domain, shard, member, shortage) = risk else { return None };
            let case = at(member, too_few(group, domain, "its copies", shard.copies().count(), shortage));
            Some(add_replica(case.say("Lower that setting, or add a replica elsewhere."), group, shard))
        }),
    },
];

fn at(member: &Member<'_>, fact: impl Into<String>) -> Case {
    Case { place: member.address.to_string(), ..Case::new(fact) }
}

/// A command for a member; none if it could not be read.
fn on(case: Case, member: &Member<'_>, words: &str) -> Case {
    member.server.into_iter().fold(case, |case, server| case.tell(server, words))
}

fn with_manager(case: Case, group: &Group<'_>, verb: &str, rest: &str) -> Case {
    let server = group.members().find_map(|member| member.server);
    server.into_iter().fold(case, |case, server| case.run(manager(server, verb) + rest))
}

fn add_replica(case: Case, group: &Group<'_>, shard: &Shard<'_>) -> Case {
    match (&group.failover, &shard.primary.address) {
        (Failover::Cluster, _) => {
            let flags = format!(" --cluster-replica --cluster-primary-id {}", shell_word(shard.primary.id));
            with_manager(case, group, "add-node <new-host:port>", &flags)
        }
        _ if group.has_members() => case.say("Move members to other hosts with rubellite group replace."),
        (_, client::Address::Tcp { port, .. }) => {
            case.say(format!("On a server on another host: REPLICAOF {} {port}", shown(&shard.primary.host)))
        }
        _ => case.say("On a server on another host: REPLICAOF <host> <port>"),
    }
}

fn describe(group: &Group<'_>, domain: Domain<'_>) -> String {
    shown(&group.twin(domain).map_or(domain.to_string(), |twin| format!("{domain} ({twin})")))
}

fn too_few(
    group: &Group<'_>,
    domain: Domain<'_>,
    what: &str,
    all: usize,
    Shortage { left, needed }: Shortage,
) -> String {
    format!("the loss of {} would leave {left} of {what} ({all} in all, {needed} needed)", describe(group, domain))
}

fn spread_over(domain: Domain<'_>) -> &'static str {
    match domain {
        Domain::Zone(_) => "in at least three zones, with fewer than half of them in each",
        Domain::Host(_) => "on at least three hosts, with fewer than half of them on each",
    }
}

fn no_majority(group: &Group<'_>, domain: Domain<'_>, shortage: Shortage) -> Case {
    if let Some(voters) = group.voting_nodes() {
        return Case::new(too_few(group, domain, "the voting nodes", voters.all, shortage)).say(
            match voters.up < voters.all {
                true => "Start the nodes that are down, or replace them with rubellite cluster --apply.".to_owned(),
                false => format!("Run the nodes {}.", spread_over(domain)),
            },
        );
    }
    let Failover::Sentinels { name, sentinels, .. } = &group.failover else {
        let primaries = group.shards.iter().map(|shard| &shard.primary);
        let lost: Vec<String> = primaries.filter(|primary| primary.is_in(domain)).map(Member::name).collect();
        let fact = too_few(group, domain, "the primaries", group.shards.len(), shortage);
        let why = why_primaries_vote(group.members().filter_map(|member| member.server));
        let case = why.into_iter().fold(Case::new(format!("{fact}. It has {}", listed(&lost))), Case::say);
        return spread_primaries(case, group, domain);
    };
    if group.has_members() {
        let remedy = format!("Run the members {}. rubellite group replace moves one.", spread_over(domain));
        return at(&group.shards[0].primary, too_few(group, domain, "its members", sentinels.len(), shortage))
            .say(remedy);
    }
    let case = at(&group.shards[0].primary, too_few(group, domain, "its Sentinels", sentinels.len(), shortage));
    let majority = sentinels.len() / 2 + 1;
    if shortage.left >= majority {
        let words = format!("SENTINEL SET {} quorum {majority}", shell_word(name));
        sentinels.iter().fold(case, |case, sentinel| on(case, &sentinel.member, &words))
    } else if sentinels.iter().any(|sentinel| sentinel.member.is_down) {
        case.say("Start the Sentinels that are down, or remove decommissioned ones with SENTINEL RESET.")
    } else {
        case.say(format!("Run the Sentinels {}.", spread_over(domain)))
    }
}

fn spread_primaries(mut case: Case, group: &Group<'_>, domain: Domain<'_>) -> Case {
    let mut layout = group.layout();
    let plan = layout.spread_primaries();
    plan.iter().for_each(|failover| layout.apply(*failover));
    if layout.without(domain).is_some_and(|loss| loss.missing_majority.is_some()) {
        let goal = spread_over(domain);
        return case.say(format!("No failover can repair this. Add replicas so that the primaries can run {goal}."));
    }
    let targets =
        || plan.iter().map(|it| (&group.shards[it.shard], &group.shards[it.shard].replicas[it.replica].member));
    if plan.len() > 1 {
        case = case.say("Run these one at a time:");
    }
    case = targets().fold(case, |case, (_, replica)| on(case, replica, "CLUSTER FAILOVER"));

    let has = |member: &Member<'_>, name, value| member.server.is_some_and(|server| server.config.is(name, value));
    let is_on = |member: &Member<'_>| has(member, "cluster-spread-primaries", "yes");
    let is_off = |member: &Member<'_>| has(member, "cluster-spread-primaries", "no");
    let is_pinned = |shard: &Shard<'_>| has(&shard.primary, "cluster-replica-no-failover", "yes");
    if targets().any(|(shard, replica)| is_pinned(shard) || !is_on(replica) && !is_off(replica)) {
        case
    } else if group.shards.iter().flat_map(|shard| &shard.replicas).any(|replica| !replica.differences.is_empty()) {
        // The servers do not compare their settings, nor their users with a primary of another release.
        case.say("cluster-spread-primaries could promote a replica that differs from its primary. Repair that first.")
    } else if targets().any(|(_, replica)| is_off(replica)) {
        let case = case.say("To let the cluster spread its primaries by itself, now and after every failover:");
        with_manager(case, group, "call", " CONFIG SET cluster-spread-primaries yes")
    } else {
        case.say(
            "cluster-spread-primaries does this once every node is up or forgotten. A node's log says why it waits.",
        )
    }
}

fn colocated(group: &Group<'_>, domain: Domain<'_>, shard: &Shard<'_>) -> Case {
    let case = at(&shard.primary, format!("the loss of {} would leave no copy", describe(group, domain)));
    let is_own = |(owner, _): &(&Shard<'_>, _)| std::ptr::eq(*owner, shard);
    match exchanges(group).into_iter().find(|pair| pair.iter().any(is_own)) {
        Some([(one, its), (other, others)]) => {
            let case = case.say("Exchange replicas between shards. Each needs a full sync, so wait for it in between:");
            let case = on(case, others, &format!("CLUSTER REPLICATE {}", shell_word(one.primary.id)));
            on(case, its, &format!("CLUSTER REPLICATE {}", shell_word(other.primary.id)))
        }
        None => add_replica(case, group, shard),
    }
}

/// Pairs of replicas that can trade their primaries, so that both shards span two hosts and zones. No shard is in two pairs.
fn exchanges<'g>(group: &'g Group<'g>) -> Vec<[(&'g Shard<'g>, &'g Member<'g>); 2]> {
    let covers = |shard: &Shard<'_>, replica: &Member<'_>| {
        let wanted = if shard.primary.zone.is_empty() { Distance::OtherHost } else { Distance::OtherZone };
        shard.primary.place().distance(replica.place()) >= wanted
    };
    let is_exposed = |shard: &Shard<'_>| !shard.replicas.iter().any(|replica| covers(shard, &replica.member));
    let movable = |shard: &'g Shard<'g>| {
        // Its primary must go on accepting writes while the other replica syncs.
        let can_spare = shard.copies().count() > shard.primary.min_copies();
        let replicas = shard.replicas.iter().filter(move |it| can_spare && it.obstacle.is_none());
        replicas.map(move |replica| (shard, &replica.member))
    };
    // Exposed shards are taken first, because an exchange between two of them repairs both.
    let mut free: Vec<&Shard<'_>> = group.shards.iter().collect();
    free.sort_by_cached_key(|shard| !is_exposed(shard));
    let mut pairs = Vec::new();
    while free.first().is_some_and(|shard| is_exposed(shard)) {
        let Some((shard, own)) = movable(free.remove(0)).next() else { continue };
        let mut candidates = free.iter().flat_map(|other| movable(other));
        if let Some(partner) = candidates.find(|(other, replica)| covers(shard, replica) && covers(other, own)) {
            free.retain(|other| !std::ptr::eq(*other, partner.0));
            pairs.push([(shard, own), partner]);
        }
    }
    pairs
}

fn no_successor(group: &Group<'_>, domain: Option<Domain<'_>>, shard: &Shard<'_>) -> Case {
    let outside = shard.replicas.iter().filter(|it| domain.is_none_or(|domain| !it.member.is_in(domain)));
    let blocked: Vec<_> =
        outside.filter_map(|Replica { member, obstacle, .. }| Some((member, obstacle.as_ref()?))).collect();
    let reasons: Vec<String> = blocked.iter().map(|(member, why)| format!("{} {why}", member.name())).collect();
    let scope = domain.map_or_default(|domain| format!("outside {}, ", describe(group, domain)));
    let case = at(&shard.primary, format!("{scope}{}", listed(&reasons)));
    let setting = blocked.iter().find_map(|(member, why)| match why {
        Obstacle::PriorityZero => Some((member, "CONFIG SET replica-priority 100".to_owned())),
        Obstacle::NoFailover => Some((member, "CONFIG SET cluster-replica-no-failover no".to_owned())),
        Obstacle::Forbidden { user, rules } => {
            let rules: Vec<String> = rules.iter().map(|rule| shell_word(rule)).collect();
            Some((member, format!("ACL SETUSER {} {}", shell_word(user), rules.join(" "))))
        }
        _ => None,
    });
    match setting {
        Some((member, words)) => on(case, member, &words),
        None => case.say("Start the replica if it is down. If this lasts, see its log."),
    }
}

#[cfg(test)]
pub(super) mod tests;
