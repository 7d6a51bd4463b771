//! `rubellite cluster --from`: checks that the nodes can take the place of a group, forms the cluster, and runs `rubellite move`.

use client::Address;
use cluster_admin::NodeId;
use cluster_admin::capacity::{FULL, Memory};
use cluster_admin::layout::Layout;
use inspect::compare::{Difference, Drift, differences};
use inspect::picture::{Server, order};
use inspect::text::{bytes, shown};

use super::options::Request;
use super::run as ordinary;
use crate::error::{Error, Result};
use crate::fence::{MIN_REPLICAS, WriteLimit};
use crate::finding::{Finding, blocking};
use crate::moving::{self, Locator, Options};
use crate::upgrade::release::check_supported;
use crate::{renames, screen, settings};

pub fn run(request: &Request, layout: &Layout, member: &Address) -> Result<()> {
    let at = |address: &Address| {
        let mut access = request.access.clone();
        access.patience = moving::TIMEOUT;
        ((access.server.host, access.server.port), access.server.socket) = (order(address), None);
        Locator::new(access, None)
    };
    let mut addresses = layout.lines.iter().flat_map(|line| &line.addresses);
    let node = addresses.find_map(|it| settings::read(&request.access, it).ok());
    let mut source = at(member);
    // Nothing delays a move that has begun, because the group may be fenced.
    let has_begun = node.as_ref().is_some_and(|it| it.info.get("moving_from").or(it.info.get("move_record")).is_some());
    if !has_begun {
        let findings = check(request, layout, &mut source).map_err(|why| unchanged(&why.to_string()))?;
        screen::print(&String::from_iter(findings.iter().map(Finding::lines)))?;
        (blocking(&findings) == 0).ok_or_else(|| unchanged("resolve the blockers above, and rerun"))?;
        ordinary::run(request, layout)?;
    }
    let Some(node) = node.filter(|_| has_begun || request.apply) else { return Ok(()) };
    let options = Options::for_new_cluster(request.apply, request.from.cuts_over, request.from.max_pause);
    moving::run(source, at(&node.address), &options)?;
    if has_begun && request.apply && request.from.cuts_over { ordinary::run(request, layout) } else { Ok(()) }
}

fn unchanged(why: &str) -> Error {
    Error::Check(format!("{}\nNothing was changed.", shown(why)))
}

fn check(request: &Request, layout: &Layout, source: &mut Locator) -> Result<Vec<Finding>> {
    let (mut findings, primary, last_database) = moving::for_cluster(source, &request.from.traffic)?;
    let (access, lines) = (&request.access, Vec::from_iter(layout.lines.iter().map(|line| &line.addresses)));
    let group = settings::read(access, &primary)?;
    let size = Memory::of(&group.info).data / lines.len().max(1) as u64;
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
    for address in lines.into_iter().flatten() {
        let node = settings::read(access, address)?;
        check_supported([(address, &node.info)])?;
        for finding in of_node(&group, &node, size, last_database.into()) {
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
    if node.keys() > 0 {
        block(
            "there are keys",
            "the cluster may be in use",
            "to change its layout, omit --from; otherwise wipe all nodes",
        );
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
        block("the data would not fit", &why, "raise maxmemory");
    }
    let found = differences(group, node);
    for name in renames::renamed_differently(&found) {
        block(&format!("{name} has another name"), "the clients use the group's", "copy its rename-command lines");
    }
    let (why, remedy) =
        ("only the group's files have it, so it does not arrive with the data", "copy its line to the nodes");
    findings.extend(found.iter().filter(|it| it.fails_clients()).filter_map(|it| match it {
        Difference::User { name, drift, .. } if !group.shares("users") && *drift != Drift::Missing => {
            let (noun, name) = inspect::compare::user_or_role(name);
            Some(Finding::blocker(format!("the {noun} {name} differs"), why, remedy))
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
