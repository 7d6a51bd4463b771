//! Whether the nodes can take the place of the group.

use client::Address;
use cluster_admin::NodeId;
use cluster_admin::capacity::{FULL, Memory};
use inspect::access::Access;
use inspect::compare::{Difference, differences};
use inspect::picture::Server;
use inspect::probe::{Depth, Probe};
use inspect::text::bytes;
use proxy::dry_run::DryRun;

use super::rules;
use crate::cluster::sizes::estimate;
use crate::cluster::traffic::{Sample, Sampling};
use crate::error::{Error, Result};
use crate::fence::{MIN_REPLICAS, WriteLimit};
use crate::finding::Finding;
use crate::link::Link;
use crate::upgrade::release::check_supported;
use crate::{renames, settings};

/// `sampling` is given while the nodes are blank. Only then are the traffic and the sizes sampled.
pub fn run(
    access: &Access,
    primary: &Address,
    lines: &[&[Address]],
    sampling: Option<&Sampling>,
) -> Result<Vec<Finding>> {
    let group = Probe::new(access, primary.clone()).read(Depth { front: false, ..Depth::ALL });
    group.failure().map_or(Ok(()), |reason| Err(Error::Connect { address: primary.clone(), reason }))?;
    check_supported([(primary, &group.info)])?;
    let mut last_database = group.info.numbered("db").filter_map(|(number, _)| number.parse::<u32>().ok()).max();
    let (mut findings, mut sizes) = (Vec::new(), vec![0; lines.len()]);
    if let Some(sampling) = sampling {
        let mut link = Link::open(access, primary)?;
        sizes = estimate(&mut link, &group, lines.len(), &mut findings)?;
        // The first shard holds everything until the cut-over.
        sizes[0] = sizes.iter().sum();
        let settings = settings::translate(&settings::ask(&mut link, false)?);
        let dry_run = DryRun::new(settings.registry()).map_err(Error::ProxyRefuses)?;
        let sample = Sample::take(Link::open(access, primary)?, dry_run, &group, sampling, &mut findings)?;
        last_database = last_database.max(sample.databases.last().copied());
    }
    // A dissolved group refuses reads.
    if group.is_member() {
        findings.extend(rules::between_slots(&mut Link::open(access, primary)?)?);
    }
    let standbys = group.info.text("group_standbys");
    if !standbys.is_empty() {
        findings.push(Finding::warning(
            format!("the group has standbys: {standbys}"),
            "they stay with the group, and get no write after the cut-over",
            "stop them with the former members, and put nodes of each shard at their site",
        ));
    }
    let needed = WriteLimit::of(&group.config).before_cut_over().needed();
    if lines.iter().any(|line| line.len() as u64 <= needed) {
        let what = format!("the group has {MIN_REPLICAS} {needed}");
        findings.push(Finding::blocker(what, "a shard with fewer replicas would take no writes", "lower it first"));
    }
    // Nodes with the same file have the same findings, which are shown once.
    let mut shared: Vec<(Finding, Vec<String>)> = Vec::new();
    for (address, size) in lines.iter().zip(sizes).flat_map(|(line, size)| line.iter().map(move |it| (it, size))) {
        let node = settings::read(access, address)?;
        check_supported([(address, &node.info)])?;
        for finding in of_node(&group, &node, size, last_database.unwrap_or(0).into()) {
            match shared.iter_mut().find(|(known, _)| *known == finding) {
                Some((_, names)) => names.push(address.to_string()),
                None => shared.push((finding, vec![address.to_string()])),
            }
        }
    }
    findings.extend(
        shared.into_iter().map(|(it, names)| Finding { what: format!("{}, on {}", it.what, names.join(" ")), ..it }),
    );
    Ok(findings)
}

fn of_node(group: &Server, node: &Server, size: u64, last_database: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut block = |what: &str, why: &str, remedy: &str| findings.push(Finding::blocker(what, why, remedy));
    for (name, value) in [("durability", "replicated"), ("shared-config", "yes"), ("appendonly", "yes")] {
        if !node.config.is(name, value) {
            block(
                &format!("{name} is not {value}"),
                "the move depends on it",
                "start the nodes with `cluster NAME`, and its defaults",
            );
        }
    }
    if node.config.text("tls-replication") != group.config.text("tls-replication") {
        block("tls-replication differs from the group's", "the first node replicates the group", "use the same value");
    }
    let [archive, own] = [group, node].map(|it| it.config.text("archive-url").trim_end_matches('/'));
    if !archive.is_empty() && (own.is_empty() || own == archive) {
        block(
            "no archive-url of its own",
            "backups would end at the cut-over",
            "give the cluster another URL than the group's",
        );
    }
    if node.config.number("cluster-databases") <= last_database {
        let remedy = format!("restart the nodes with cluster-databases {}", last_database + 1);
        block("too few databases", &format!("the group uses database {last_database}"), &remedy);
    }
    let (source, own) = (Memory::of(&group.info), Memory::of(&node.info));
    let origin = |directive| if group.shares(directive) { source } else { own };
    let memory = Memory { limit: origin("maxmemory").limit, compresses: origin("value-compression").compresses, ..own };
    let size = source.size_on(memory, size);
    // A cache is always full, and fits into the limit that it has now.
    let has_same_room = (1..=memory.limit).contains(&source.limit) && source.growth_on(memory) == 0;
    if !has_same_room && memory.admit(&NodeId::new(""), size, FULL).is_err() {
        let why = format!("{} exceed {FULL}% of a maxmemory of {}", bytes(size as i64), bytes(memory.limit as i64));
        block("the data would not fit", &why, "raise maxmemory; the first shard holds all data at first");
    }
    let found = differences(group, node);
    for name in renames::renamed_differently(&found) {
        block(
            &format!("{name} has another name"),
            "the stream and the clients use the group's",
            "copy its rename-command lines",
        );
    }
    let (why, remedy) =
        ("only the group's files have it, so it does not arrive with the data", "copy its line to the nodes");
    findings.extend(found.iter().filter(|it| it.fails_clients()).filter_map(|it| match it {
        Difference::User { name, .. } if !group.shares("users") => {
            let (noun, name) = inspect::compare::user_or_role(name);
            Some(Finding::blocker(format!("the {noun} {name} is missing or differs"), why, remedy))
        }
        Difference::Setting { directive, .. } if directive.flags.shared && !group.shares(directive.name) => {
            Some(Finding::warning(format!("{} differs from the group's", directive.name), why, remedy))
        }
        _ => None,
    }));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compressed_cache_fits_the_same_limit_only_if_the_node_will_compress() {
        let server = |info: &str| Server {
            info: discovery::Fields::of_lines(&format!("maxmemory:1000 {info}").replace(' ', "\n")),
            ..Server::new(Address::tcp("h", 1), String::new())
        };
        for (shared, own, fits) in
            [("", "yes", true), ("", "no", false), ("maxmemory", "no", false), ("value-compression", "no", true)]
        {
            let data = "value_compression:yes mem_keyspace:990 compression_saved_bytes:2000";
            let group = server(&format!("{data} shared_config_items:{shared}"));
            let found = of_node(&group, &server(&format!("value_compression:{own}")), 990, 0);
            assert_eq!(found.iter().all(|it| it.what != "the data would not fit"), fits, "{shared}, {own}");
        }
    }
}
