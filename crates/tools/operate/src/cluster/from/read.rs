//! Reads the group, and then the nodes.

use cluster_admin::apply::Network;
use cluster_admin::execute::block_on;
use cluster_admin::layout::Layout;
use cluster_admin::planner::Command;
use discovery::Fields;

use super::state::{Server, State};
use crate::fence::{MAX_LAG, MIN_REPLICAS};

pub fn command(words: &[&str]) -> Command {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}

/// `names` are the known members. They are replaced by the group's list, and kept when that is gone.
pub fn read(network: &mut impl Network, names: &mut Vec<String>, layout: &Layout) -> State {
    let mut group = servers(network, names);
    let listing = group.iter().filter(|it| it.info.get("group_members").is_some()).max_by_key(|it| it.leads());
    let mut found =
        Vec::from_iter(listing.iter().flat_map(|it| inspect::group::list(&it.info)).map(|it| it.to_string()));
    if found.is_empty() {
        let upstream = group.iter().find_map(|it| it.info.address("master_host", "master_port"));
        found.clone_from(names);
        found.extend(upstream.map(|it| it.to_string()).filter(|it| !names.contains(it)));
    }
    if found != *names {
        *names = found;
        group = servers(network, names);
    }
    let nodes = Vec::from_iter(layout.lines.iter().flat_map(|line| &line.addresses).map(ToString::to_string));
    let mut nodes = servers(network, &nodes).into_iter();
    State {
        group,
        lines: layout.lines.iter().map(|line| nodes.by_ref().take(line.addresses.len()).collect()).collect(),
    }
}

fn servers(network: &mut impl Network, names: &[String]) -> Vec<Server> {
    // The offset must be from after the fence was seen. The second reading of the directives shows a change in between.
    let directives = command(&["CONFIG", "GET", "group", MIN_REPLICAS, MAX_LAG]);
    let commands = vec![directives.clone(), command(&["INFO"]), command(&["CLUSTER", "INFO"]), directives];
    let mut servers = Vec::from_iter(names.iter().map(|name| Server { name: name.clone(), info: Fields::default() }));
    // A server closes its connections when its role changes, so one failure means nothing.
    for _ in 0..2 {
        let unread = Vec::from_iter(servers.iter_mut().filter(|it| !it.answers()));
        let requests = Vec::from_iter(unread.iter().map(|it| (it.name.clone(), commands.clone())));
        for (server, replies) in unread.into_iter().zip(block_on(network.exchange(&requests))) {
            let Ok([before, info, cluster, after]) = replies.as_deref() else { continue };
            let (config, info) = (Fields::of_reply(before), Fields::of_info(info));
            let is_whole =
                !config.is_empty() && !info.is_empty() && (!info.is_cluster() || cluster.as_error().is_none());
            if is_whole && config == Fields::of_reply(after) {
                server.info = info;
                config.iter().chain(Fields::of_info(cluster).iter()).for_each(|(name, it)| server.info.set(name, it));
            }
        }
    }
    servers
}
