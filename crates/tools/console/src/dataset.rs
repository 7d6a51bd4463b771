//! Which of the monitored servers hold the same keys.
//!
//! The board has every server that was ever found: also a detached replica, and each application of a Sentinel. Keys, Live and
//! Prompt work on one *dataset* among them.
//!
//! | Dataset | Its primaries |
//! |---|---|
//! | The cluster | The owners of its slots |
//! | A group | Its leader |
//! | A name of the Sentinels | The server that they name |
//! | Any other server | Itself, the primary that it replicates, or the replica that was promoted while it was down |
//!
//! Invariant: only a cluster has more than one primary.

use std::collections::BTreeSet;

use inspect::group;

use crate::board::Board;
use crate::node::{Node, Role};

#[derive(Clone, Debug, Default)]
pub struct Dataset {
    /// How requests name it. A failover does not change it.
    pub id: String,
    pub name: String,
    /// Whether it is the one that the console was started for.
    pub is_default: bool,
    pub is_cluster: bool,
    /// Whether its servers know each other. Otherwise only the replication history shows that a new primary has the same keys.
    pub has_members: bool,
    /// The servers that should be its primaries, and those of them that are.
    pub expected: Vec<String>,
    pub primaries: Vec<String>,
    pub nodes: BTreeSet<String>,
    /// The servers whose readings lead to the primaries.
    pub sources: Vec<String>,
    /// Its name at the Sentinels.
    pub monitored_as: Option<String>,
}

impl Dataset {
    /// Whether a key that was read at `place` is one of this dataset.
    pub fn includes(&self, board: &Board, place: &str) -> bool {
        let is_up = board.nodes.get(place).is_some_and(Node::is_up);
        self.nodes.contains(place) || self.is_cluster && !is_up || self.is_led_from(board, place)
    }

    fn is_led_from(&self, board: &Board, place: &str) -> bool {
        chain(board, place).last().is_some_and(|last| self.expected.contains(last))
    }
}

pub fn all(board: &Board) -> Vec<Dataset> {
    let Some(given) = board.given() else { return Vec::new() };
    let groups = BTreeSet::from_iter(board.nodes.values().filter_map(group_name));
    let names = board.nodes.values().flat_map(|node| &node.server.watched).map(|it| it.text("name"));
    let mut all = Vec::from_iter(cluster(board));
    all.extend(groups.into_iter().filter_map(|name| group(board, given, name)));
    all.extend(BTreeSet::from_iter(names).into_iter().filter_map(|name| monitored(board, given, name)));

    let is_given = |it: &&mut Dataset| match given.role {
        Role::Sentinel => given.server.watched.iter().any(|own| own.get("name") == it.monitored_as.as_deref()),
        Role::Proxy => given.server.info.upstreams().any(|upstream| it.nodes.contains(&board.place(&upstream))),
        _ if it.is_cluster => board.slots.has_node(given) || !given.is_up() && given.server.is_in_cluster(),
        _ => it.has_members && group_name(given).is_some_and(|name| it.id == format!("group:{name}")),
    };
    let holds_data = !matches!(given.role, Role::Sentinel | Role::Proxy);
    if holds_data && !all.iter_mut().any(|it| is_given(&it)) {
        all.insert(0, Dataset { is_default: true, ..server(board, &given.place) });
    }
    for node in board.nodes.values().filter(|node| node.is_up() && node.is_primary() && !node.server.is_in_cluster()) {
        if !all.iter().any(|it| it.nodes.contains(&node.place)) {
            all.push(server(board, &node.place));
        }
    }
    if let [only] = &mut Vec::from_iter(all.iter_mut().filter(is_given))[..] {
        only.is_default = true;
        only.sources.extend(holds_data.then(|| given.place.clone()));
    }
    all
}

fn cluster(board: &Board) -> Option<Dataset> {
    let owners = BTreeSet::from_iter(board.slots.stretches().into_iter().filter_map(|(.., owner)| owner));
    let members = board.nodes.values().filter(|node| board.slots.has_node(node));
    let nodes = BTreeSet::from_iter(members.map(|node| node.place.clone()));
    let primaries = owners.iter().filter(|place| nodes.contains(**place) && serves(board, place));
    let name = nodes.iter().find_map(|place| board.nodes.get(place)?.server.info.get("cluster_name"));
    board.slots.is_cluster().then(|| Dataset {
        id: format!("cluster:{}", board.slots.cluster),
        name: name.map_or("cluster".to_owned(), |name| format!("cluster {name}")),
        is_cluster: true,
        has_members: true,
        expected: owners.iter().map(ToString::to_string).collect(),
        primaries: primaries.map(ToString::to_string).collect(),
        nodes: nodes.clone(),
        ..Dataset::default()
    })
}

/// A copy of a group may have its name. So the members are those that list the given server, or one that it has listed.
fn group(board: &Board, given: &Node, name: &str) -> Option<Dataset> {
    let lists = |node: &Node, other: &Node| group::list(&node.server.info).any(|it| board.place(&it) == other.place);
    let named = || board.nodes.values().filter(|node| group_name(node) == Some(name));
    let anchor = named().min_by_key(|node| (!lists(given, node), !node.is_up(), node.place != given.place))?;
    let members = Vec::from_iter(named().filter(|node| node.place == anchor.place || lists(node, anchor)));
    let leads = |node: &Node| node.server.info.is("durability_state", "leading");
    let leader = members.iter().max_by_key(|node| (serves(board, &node.place), leads(node), node.is_primary()))?;
    let mut dataset = with_primary(board, &leader.place, format!("group:{name}"), format!("group {name}"));
    dataset.nodes.extend(members.iter().map(|node| node.place.clone()));
    Some(Dataset { has_members: true, ..dataset })
}

fn group_name(node: &Node) -> Option<&str> {
    node.server.info.get("group_name").filter(|_| node.server.is_member())
}

fn monitored(board: &Board, given: &Node, name: &str) -> Option<Dataset> {
    let views = board.nodes.values().flat_map(|node| node.server.watched.iter().map(move |it| (node, it)));
    let views = views.filter(|(_, it)| it.is("name", name));
    let (sentinel, view) =
        views.max_by_key(|(node, it)| (node.is_up(), node.place == given.place, it.number("config-epoch")))?;
    let primary = board.place(&view.address("ip", "port")?);
    let mut dataset = with_primary(board, &primary, format!("sentinel:{name}"), name.to_owned());
    let servers = sentinel.server.instances.iter().filter(|(of, it)| of == name && !it.has_flag("sentinel"));
    dataset.nodes.extend(servers.map(|(_, it)| board.place(&it.address)));
    Some(Dataset { sources: vec![sentinel.place.clone()], monitored_as: Some(name.to_owned()), ..dataset })
}

fn server(board: &Board, place: &str) -> Dataset {
    let sources = chain(board, place);
    let primary = sources.last().map_or(place, String::as_str);
    let name = if primary == place { place.to_owned() } else { format!("{primary}, primary of {place}") };
    Dataset { sources: sources.clone(), ..with_primary(board, primary, format!("server:{place}"), name) }
}

fn with_primary(board: &Board, primary: &str, id: String, name: String) -> Dataset {
    let primaries = Vec::from_iter(serves(board, primary).then(|| primary.to_owned()));
    let dataset = Dataset { id, name, expected: vec![primary.to_owned()], primaries, ..Dataset::default() };
    let nodes = board.nodes.keys().filter(|place| dataset.is_led_from(board, place)).cloned().collect();
    Dataset { nodes, ..dataset }
}

fn serves(board: &Board, place: &str) -> bool {
    board.nodes.get(place).is_some_and(|node| node.is_up() && node.is_primary())
}

/// The way from a server to its primary, along replication links and failovers. A replica that is down leads nowhere, because it
/// may come back as a copy.
fn chain<'a>(board: &'a Board, mut place: &'a str) -> Vec<String> {
    let mut chain = Vec::new();
    // The readings are of different ages, so they can form a cycle.
    while !chain.iter().any(|seen| seen == place) {
        chain.push(place.to_owned());
        place = match board.nodes.get(place).filter(|node| node.is_up()).map(|node| &node.role) {
            Some(Role::Replica(primary)) => primary,
            Some(_) => place,
            None => board.successor(place).unwrap_or(place),
        };
    }
    chain
}

#[cfg(test)]
mod tests {
    use inspect::access::Failure;
    use inspect::picture::Server;

    use super::*;
    use crate::board::tests::reading;

    fn primary(port: u16) -> Server {
        reading(port, "role:master")
    }

    fn replica(port: u16, of: u16) -> Server {
        reading(port, &format!("role:slave master_host:h master_port:{of}"))
    }

    fn gone(port: u16) -> Server {
        Server { away: Some(Failure::NotListening), ..reading(port, "") }
    }

    /// Applies each reading, and compares the primaries of the default dataset. The first reading is of the given server.
    fn check(steps: impl IntoIterator<Item = (Server, &'static str)>) {
        let mut board = Board::default();
        for (step, (server, expect)) in (1..).zip(steps) {
            board.add(step * 1000, server);
            let own = all(&board).into_iter().find(|it| it.is_default).unwrap_or_default();
            assert_eq!(own.primaries.join(" "), expect, "step {step}");
        }
    }

    #[test]
    fn a_server_follows_its_own_failovers() {
        check([
            (primary(2), "h:2"),
            (primary(1), "h:2"),
            (replica(3, 2), "h:2"),
            (replica(4, 2), "h:2"),
            (gone(2), ""),
            (primary(3), "h:3"),
            (replica(4, 3), "h:3"),
            (gone(3), ""),
            (primary(4), "h:4"),
            (replica(2, 4), "h:4"),
        ]);
    }

    #[test]
    fn a_detached_replica_and_a_reused_address_are_no_successors() {
        check([(replica(2, 1), ""), (primary(1), "h:1"), (gone(2), ""), (primary(2), "h:2")]);
        check([(primary(1), "h:1"), (replica(2, 1), "h:1"), (primary(2), "h:1"), (primary(1), "h:1"), (gone(1), "")]);
        let stranger = reading(2, "role:master run_id:other");
        check([(primary(1), "h:1"), (replica(2, 1), "h:1"), (gone(1), ""), (primary(2), "h:2"), (stranger, "")]);
    }

    #[test]
    fn a_group_is_not_its_copy_of_the_same_name() {
        let member = |port, role: &str, list: &str| {
            reading(port, &format!("role:{role} group_state:member group_name:shop group_members:{list}"))
        };
        check([
            (member(1, "slave", "h:1,h:2,h:3"), ""),
            (member(9, "master durability_state:leading", "h:7,h:8,h:9"), ""),
            (member(2, "master durability_state:leading", "h:1,h:2,h:3"), "h:2"),
            (gone(1), "h:2"),
            (reading(1, "role:master group_state:removed group_name:shop"), "h:1"),
        ]);
    }

    #[test]
    fn a_named_cluster_has_its_name() {
        let nodes = Vec::from_iter(cluster_admin::Node::parse("a h:1@0 myself,master - 0 0 1 connected 0-16383"));
        let mut board = Board::default();
        board.add(1000, Server { nodes, ..reading(1, "role:master cluster_enabled:1 cluster_name:shop") });
        assert_eq!(all(&board)[0].name, "cluster shop");
    }

    #[test]
    fn a_node_of_another_cluster_gets_no_slots() {
        let node = |port, lines: &str| Server {
            nodes: lines.lines().filter_map(cluster_admin::Node::parse).collect(),
            ..reading(port, "role:master cluster_enabled:1")
        };
        check([
            (node(1, "a h:1@0 myself,master - 0 0 1 connected 0-9\nb h:2@0 master - 0 0 2 connected 10-16383"), "h:1"),
            (node(2, "b h:2@0 myself,master - 0 0 2 connected 10-16383"), "h:1 h:2"),
            (node(2, "x h:2@0 myself,master - 0 0 9 connected 0-16383"), "h:1"),
        ]);
    }
}
