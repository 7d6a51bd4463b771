//! The rules that keep a wrong or outdated layout from changing anything. Each message names the line or the address.

use std::collections::BTreeMap;

use super::survey::{Survey, endpoint};
use crate::planner::{self, Cause, Member, Next};
use crate::{Node, NodeId};

/// With fewer shards, no election can replace a primary.
pub const MIN_SHARDS: usize = 3;

pub fn refusal(survey: &Survey, may_remove: bool) -> Option<Next> {
    let cluster = &survey.cluster;
    bad_layout(survey)
        .map(bad_input)
        .or_else(|| lost_shard(survey))
        .or_else(|| unlisted(survey, may_remove))
        .or_else(|| planner::overflow(cluster, &planner::transfers(cluster)))
}

/// What is wrong with the layout whatever is to be done with it.
pub fn bad_layout(survey: &Survey) -> Option<String> {
    let unfit = |(number, it): (usize, &Member)| Some(format!("line {number}: {} {}", it.name, unfit(survey, it)?));
    duplicate(survey)
        .or_else(|| too_small(survey))
        .or_else(|| numbered(survey).find_map(unfit))
        .or_else(|| mixed(survey))
}

/// A node whose data did not come from this cluster. The tool assigns slots only to nodes that have met.
pub fn unrelated_data(survey: &Survey) -> Option<Next> {
    numbered(survey).find_map(|(number, member)| {
        let Member { name, report, .. } = member;
        let problem = "has slots or keys from elsewhere. A new node must be blank";
        let is_unrelated = report.nodes.len() == 1 && (member.slots() > 0 || report.info.keys() > 0);
        is_unrelated.then(|| bad_input(format!("line {number}: {name} {problem}")))
    })
}

pub fn bad_input(message: String) -> Next {
    Next::Blocked(Cause::BadInput, message)
}

/// The listed nodes, each with the number of its line.
fn numbered(survey: &Survey) -> impl Iterator<Item = (usize, &Member)> {
    let lines = survey.numbers.iter().zip(&survey.cluster.lines);
    lines.flat_map(|(number, line)| line.iter().filter(|it| !it.is_leaving).map(move |it| (*number, it)))
}

fn duplicate(survey: &Survey) -> Option<String> {
    let mut seen = BTreeMap::new();
    numbered(survey).find_map(|(number, member)| {
        let name = member.name.as_str();
        let (line, first) = seen.insert(member.id().map_or(name, NodeId::as_str), (number, name))?;
        Some(match first == name {
            true => format!("line {number}: {name} is already on line {line}"),
            false => format!("line {number}: {name} has the same node ID as {first} on line {line}"),
        })
    })
}

fn too_small(survey: &Survey) -> Option<String> {
    let shards = survey.numbers.len();
    if shards < MIN_SHARDS {
        return Some(format!(
            "a failover needs at least {MIN_SHARDS} shards, one on each line, and the layout has {shards}"
        ));
    }
    numbered(survey).find_map(|(number, member)| {
        // A new node will get the cluster's setting.
        let source = if member.knows_slots() || !survey.anchor.knows_slots() { member } else { &survey.anchor };
        let copies = source.report.info.number("durability_min_copies");
        let nodes = numbered(survey).filter(|(other, _)| *other == number).count() as u64;
        let need = format!("needs {} nodes to survive a failure with durability-min-copies {copies}", copies + 1);
        (nodes <= copies).then(|| format!("line {number}: the shard of {} {need}, and has {nodes}", member.name))
    })
}

/// Why a listed node cannot be part of the cluster.
fn unfit(survey: &Survey, member: &Member) -> Option<String> {
    let (anchor, info, error) = (&survey.anchor, &member.report.info, &member.report.error);
    let name = |it: &Member| match it.report.info.get("cluster_name") {
        Some(name) => format!("`cluster {name}`"),
        None => "no `cluster` line".to_owned(),
    };
    Some(match () {
        () if ["AUTH", "WRONGPASS", "NOPERM", "DENIED"].iter().any(|code| error.contains(code)) => {
            format!("refuses this user ({error}). Log in with --user _member and the member-password")
        }
        () if info.is_proxy() => "is a proxy. List the nodes' own ports".to_owned(),
        () if !info.is_empty() && !info.is_cluster() => {
            "is not in cluster mode. Start it with `cluster NAME`".to_owned()
        }
        () if !member.answers() && !anchor.knows_slots() => format!("does not answer: {error}"),
        () if !member.answers() => return None,
        () if name(member) != name(anchor) => format!("has {}, and {} has {}", name(member), anchor.name, name(anchor)),
        () if planner::is_foreign(member, anchor) => format!("belongs to another cluster than {}", anchor.name),
        () => return None,
    })
}

/// A line with nodes of two shards, or a shard on two lines. Shards without slots have nothing to lose.
fn mixed(survey: &Survey) -> Option<String> {
    let (mut by_line, mut by_shard) = (BTreeMap::new(), BTreeMap::new());
    numbered(survey).find_map(|(number, member)| {
        let (name, shard) = (&member.name, &survey.owner_for(survey.id_of(member)?)?.id);
        let (line_shard, neighbour) = *by_line.entry(number).or_insert((shard, name));
        let (line, peer) = *by_shard.entry(shard).or_insert((number, name));
        let problem = match () {
            () if line_shard != shard => format!("{name} and {neighbour} are in different shards"),
            () if line != number => format!("{name} is in the same shard as {peer} on line {line}"),
            () => return None,
        };
        Some(format!("line {number}: {problem}. --print shows the current layout"))
    })
}

fn lost_shard(survey: &Survey) -> Option<Next> {
    let (cluster, nodes) = (&survey.cluster, &survey.anchor.report.nodes);
    let shard_of = |id| survey.shard_of(id);
    let owner = nodes.iter().find(|node| cluster.is_unclaimed(node) && !survey.has_copy(&node.id))?;
    let shard = nodes.iter().filter(|node| shard_of(&node.id) == shard_of(&owner.id));
    let down = Vec::from_iter(shard.filter(|node| !survey.overwritten.contains(&node.id)).map(describe));
    let blank = survey.listed().filter(|it| it.answers() && !it.knows_slots()).map(|it| it.name.as_str());
    let state = match down.is_empty() {
        true => format!("Its nodes were wiped (blank now: {}).", Vec::from_iter(blank).join(", ")),
        false => {
            format!("{} may return with the data: start them. Go on only if they are gone for good.", down.join(", "))
        }
    };
    let restore = match survey.anchor.report.info.text("archive_url") {
        "" => "",
        _ => {
            " To bring the shard back from the archive, list blank nodes on its line, and run `rubellite restore --lost-shards`."
        }
    };
    let message = format!(
        "no node that answers has the data of a shard with {} slots. {state}{restore} To do without its keys, send CLUSTER \
         FORGET {} to every node, and rerun this command",
        owner.slots.len(),
        owner.id
    );
    Some(Next::Blocked(Cause::ShardLost, message))
}

pub fn describe(node: &Node) -> String {
    if node.has_flag("noaddr") { format!("node {}", node.id) } else { endpoint(node).to_string() }
}

fn unlisted(survey: &Survey, may_remove: bool) -> Option<Next> {
    let running = survey.members().filter(|it| it.is_leaving).map(|it| it.name.clone());
    let names = running.chain(survey.absent.iter().filter(|it| !survey.is_replaced(it)).map(describe));
    lacking(names, "pass --remove").filter(|_| !may_remove).or_else(|| unreported(survey))
}

pub fn lacking(names: impl Iterator<Item = String>, remedy: &str) -> Option<Next> {
    let names = Some(Vec::from_iter(names).join(", ")).filter(|names| !names.is_empty())?;
    Some(bad_input(format!(
        "the cluster has nodes that the layout lacks: {names}. If the layout is outdated, `rubellite cluster --print` shows \
         the current one. Otherwise {remedy}"
    )))
}

/// Waits for an absent node that may still serve, out of this tool's reach.
pub fn unreported(survey: &Survey) -> Option<Next> {
    let node = survey.absent.iter().find(|node| !survey.cluster.has_failed(&node.id))?;
    let state = if survey.overwritten.contains(&node.id) { "has a new ID" } else { "does not answer" };
    Some(Next::Wait(format!("{} {state}, but its peers have not reported it as failed", describe(node))))
}
