//! Reads the listed nodes, then the unlisted ones that they know, and then what only a change of slots needs.

use std::collections::BTreeSet;

use discovery::{Address, HostPort};
use resp::Value;

use super::network::Network;
use super::survey::{Survey, endpoint};
use crate::NodeId;
use crate::execute::Refusal;
use crate::layout::Layout;
use crate::planner::{self, Cluster, Member, Report, command};

pub async fn read(network: &mut impl Network, layout: &Layout) -> Survey {
    let addresses = layout.lines.iter().flat_map(|line| line.addresses.iter().cloned());
    let mut listed = read_members(network, addresses).await.into_iter();
    let lines = layout.lines.iter().map(|line| listed.by_ref().take(line.addresses.len()).collect()).collect();
    let cluster =
        Cluster { lines, is_balance_manual: layout.is_balance_manual, is_attended: true, ..Cluster::default() };
    let mut survey = Survey::new(cluster, layout.lines.iter().map(|line| line.number).collect());
    if survey.anchor.answers() {
        let replies = ask(network, std::slice::from_ref(&survey.anchor.name), &["CLUSTER", "SHARDS"]).await;
        survey.shards = replies.iter().flatten().filter_map(Value::as_array).flatten().filter_map(shard).collect();
    }
    let (located, nameless): (Vec<_>, Vec<_>) =
        survey.unlisted().into_iter().partition(|node| !node.has_flag("noaddr") && !node.host.is_empty());
    let answers = read_members(network, located.iter().map(endpoint)).await;
    let nameless = nameless.into_iter().map(|node| (node, Member::default()));
    survey.add_unlisted(located.into_iter().zip(answers).chain(nameless));
    if planner::running(&survey.cluster).is_none() {
        let functions = read_functions(network, &mut survey.cluster).await;
        survey.unread = functions.and(count_keys(network, &mut survey.cluster).await).err();
    }
    survey
}

async fn read_members(network: &mut impl Network, addresses: impl Iterator<Item = Address>) -> Vec<Member> {
    let requests = Vec::from_iter(addresses.map(|address| (address.to_string(), Report::commands())));
    let reports = network.exchange(&requests).await.into_iter().map(|result| match result {
        Ok(replies) => Report::parse(&replies),
        Err(refusal) => Report { error: refusal.text().to_owned(), ..Report::default() },
    });
    let member = |((name, _), report)| Member { name, report, ..Member::default() };
    let mut members = Vec::from_iter(requests.into_iter().zip(reports).map(member));
    for at in 0..members.len() {
        // The nodes may use other addresses among themselves than the tool does.
        let mut views = members.iter().filter_map(|peer| peer.view(members[at].id()?));
        let linked = views.find(|node| node.connected && !node.has_flag("myself")).map(|it| (it.host.clone(), it.port));
        let resolve = |it: HostPort| Some((network.resolve(it.host)?, it.port));
        let place = linked.or_else(|| HostPort::parse(&members[at].name).and_then(resolve));
        (members[at].ip, members[at].port) = place.unwrap_or_default();
    }
    members
}

fn shard(entry: &Value) -> Option<BTreeSet<NodeId>> {
    entry.field("nodes")?.as_array()?.iter().map(|node| node.field("id")?.as_str().map(NodeId::new)).collect()
}

/// Sends one command to several nodes.
async fn ask(network: &mut impl Network, names: &[String], words: &[&str]) -> Vec<Result<Value, String>> {
    let requests = Vec::from_iter(names.iter().map(|name| (name.clone(), vec![command(words)])));
    let results = network.exchange(&requests).await.into_iter().zip(names).map(|(result, name)| {
        let reply = result.map(|mut replies| replies.pop().unwrap_or(Value::Null));
        let reply = reply.and_then(|reply| Refusal::of(&reply).map_or(Ok(reply), Err));
        reply.map_err(|refusal| format!("{name}: {}: {}", words.join(" "), refusal.text()))
    });
    results.collect()
}

fn report<'a>(cluster: &'a mut Cluster, name: &str) -> &'a mut Report {
    &mut cluster.lines.iter_mut().flatten().find(|it| it.name == name).expect("the name of a member").report
}

/// Of all primaries, if a shard without slots is to join others.
async fn read_functions(network: &mut impl Network, cluster: &mut Cluster) -> Result<(), String> {
    let leaders = cluster.leaders().into_iter().filter_map(|(_, leader)| leader);
    let leaders = Vec::from_iter(leaders.filter(|it| it.slots() > 0 || !it.is_leaving));
    if leaders.iter().all(|it| it.slots() > 0) || leaders.iter().all(|it| it.slots() == 0) {
        return Ok(());
    }
    // Such a primary would hold the reply.
    if let Some(member) = leaders.iter().find(|it| !it.can_commit()) {
        return Err(format!("{} cannot commit", member.name));
    }
    let names = Vec::from_iter(leaders.iter().map(|it| it.name.clone()));
    for (name, reply) in names.iter().zip(ask(network, &names, &["FUNCTION", "LIST", "WITHCODE"]).await) {
        // `rename-command` may have removed it.
        if !reply.as_ref().is_err_and(|text| text.contains("unknown command")) {
            report(cluster, name).functions = Report::parse_functions(&reply?);
        }
    }
    Ok(())
}

/// Of the sources of the remaining moves, if memory is limited.
async fn count_keys(network: &mut impl Network, cluster: &mut Cluster) -> Result<(), String> {
    if cluster.members().all(|it| it.report.info.number("maxmemory") == 0) {
        return Ok(());
    }
    let sources = BTreeSet::from_iter(planner::transfers(cluster).into_iter().map(|it| it.from));
    let names = Vec::from_iter(sources.iter().filter_map(|id| Some(cluster.holder(id)?.name.clone())));
    let replies = ask(network, &names, &["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383"]).await;
    for (name, reply) in names.iter().zip(replies) {
        report(cluster, name).slot_keys = Report::parse_slot_keys(&reply?).unwrap_or_default();
    }
    Ok(())
}
