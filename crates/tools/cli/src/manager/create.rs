//! `--cluster create`: a cluster from empty nodes, or from nodes that an interrupted `create` left.

use cluster_admin::create::{Affinity, Layout};
use cluster_admin::{Node, Picture, Plan};
use discovery::Fields;

use super::cluster::Cluster;
use super::show::node_info;
use super::{FAILED, Manager, address_of};
use crate::failure::{Failure, fatal};
use crate::screen::complain;

pub fn run(manager: &Manager) -> Result<(), Failure> {
    let mut cluster = Cluster::new(manager);
    let mut friends = Vec::new();
    for word in &manager.request.words {
        let word = String::from_utf8_lossy(word);
        let Some((host, port)) = address_of(&word) else {
            return Err(fatal(format_args!("Invalid address format: {word}")));
        };
        let (node, link, known) = manager.meet(&host, port)?;
        known.iter().for_each(|friend| cluster.picture.set_known(&node.id, &friend.id));
        friends.extend(known);
        let is_known = cluster.picture.node(&node.id).is_some();
        cluster.add(node.clone(), link);
        if is_known {
            cluster.insist_on_empty(&node)?;
            return manager.fail(&format!("[ERR] Node {host}:{port} is listed twice.\n"));
        }
    }
    let nodes = cluster.picture.nodes.clone();
    let (words, replicas) = (manager.words, manager.request.replicas);
    let primaries = Layout::primaries(nodes.len(), replicas);
    cluster.read_zones();
    let layout = (primaries > 0).then(|| Layout::of(&cluster.picture, replicas));
    let is_begun = !friends.is_empty() || nodes.iter().any(|node| !node.slots.is_empty());
    let is_closed = friends.iter().all(|friend| cluster.is_member(friend));
    let left = layout.as_ref().filter(|_| is_begun && is_closed).and_then(|layout| layout.resume(&cluster.picture));
    for node in &nodes {
        // Clients can write as soon as the primaries have met. A node may have been read just before another's `MEET` reached it.
        let is_met = !cluster.picture.is_alone(&node.id) || friends.iter().any(|friend| is_listed_as(node, friend));
        let has_joined = left.is_some() && is_met;
        if !has_joined {
            cluster.insist_on_empty(node)?;
        }
    }
    cluster.insist_on_same_shared_items()?;
    if primaries < 3 {
        if words.is_redis {
            return manager.fail(&format!(
                "*** ERROR: Invalid configuration for cluster creation.\n*** Redis Cluster requires at least 3 master \
                 nodes.\n*** This is not possible with {} nodes and {replicas} replicas per node.\n*** At least {} nodes are \
                 required.\n",
                nodes.len(),
                3 * (replicas + 1)
            ));
        }
        manager.info(&format!(
            "Requested to create a cluster with {primaries} primaries and {replicas} replicas per primary.\n"
        ))?;
        let question =
            format!("{} cluster requires at least 3 primary nodes for automatic failover. Are you sure?", words.server);
        if primaries > 0 && !manager.request.dry_run && !manager.confirm(&question, false)? {
            return Err(FAILED);
        }
    }
    let Some(layout) = layout else {
        return manager.fail("[ERR] Not enough nodes for that many replicas per primary.\n");
    };
    let plural = if words.is_redis { "nodes" } else { "node(s)" };
    manager.info(&format!(">>> Performing hash slots allocation on {} {plural}...\n", nodes.len()))?;
    let whole = layout.plan(&cluster.picture);
    show(manager, &cluster.picture, &layout, &whole)?;
    if let Some(left) = &left {
        manager.info(&format!(">>> Resuming: {} of {} steps are left\n", left.steps.len(), whole.steps.len()))?;
    }
    let plan = left.unwrap_or(whole);
    if !manager.announce(&plan)? {
        return Ok(());
    }
    if !manager.confirm("Can I set the above configuration?", false)? {
        return Ok(());
    }
    cluster.execute_all(&plan)?;
    let first = &nodes[0];
    let mut cluster = Cluster::load(manager, &first.host, first.port, false)?;
    cluster.check(false)?;
    Ok(())
}

fn show(manager: &Manager, picture: &Picture, layout: &Layout, plan: &Plan) -> Result<(), Failure> {
    let (words, nodes) = (manager.words, &picture.nodes);
    for (n, (_, first, last)) in layout.primaries.iter().enumerate() {
        manager.print(&format!("{}[{n}] -> Slots {first} - {last}\n", words.primary_title()))?;
    }
    for (n, (replica, primary)) in layout.placements.iter().enumerate() {
        if n == layout.regular {
            manager.print("Adding extra replicas...\n")?;
        }
        let (replica, primary) = (nodes[*replica].address(), nodes[*primary].address());
        manager.print(&format!("Adding replica {replica} to {primary}\n"))?;
    }
    if layout.score.0 > 0 {
        manager.info(&format!(">>> Trying to optimize {} allocation for anti-affinity\n", words.replicas))?;
        match layout.affinity() {
            Affinity::None => manager.good("[OK] Perfect anti-affinity obtained!\n")?,
            Affinity::Primary => manager.warn(&format!(
                "[WARNING] Some {} are in the same host as their {}\n",
                words.replicas, words.primary
            ))?,
            Affinity::Replicas => manager.warn(&format!(
                "[WARNING] Some {} of the same {} are in the same host\n",
                words.replicas, words.primary
            ))?,
        }
    }
    let picture = picture.after(&plan.steps);
    for node in &picture.nodes {
        match &node.primary {
            Some(primary) => manager.print(&format!("S: {} {}\n   replicates {primary}\n", node.id, node.address()))?,
            None => manager.print(&format!("{}\n", node_info(node, &Picture::default(), 0)))?,
        }
    }
    manager.show_zones(&picture)
}

/// During a handshake, a node is listed under a random ID.
fn is_listed_as(node: &Node, listed: &Node) -> bool {
    node.id == listed.id || listed.has_flag("handshake") && node.port == listed.port
}

impl Cluster<'_> {
    /// Whether a line of `CLUSTER NODES` is about a node of the picture.
    pub fn is_member(&self, listed: &Node) -> bool {
        self.picture.nodes.iter().any(|node| is_listed_as(node, listed))
    }

    /// A node that joins must have no keys and know no other node.
    pub fn insist_on_empty(&mut self, node: &Node) -> Result<(), Failure> {
        let manager = self.manager;
        let mut ask = |words: &[&str]| self.ask(&node.id, words);
        let outcome = ask(&["INFO"]).and_then(|info| Ok((info, ask(&["CLUSTER", "INFO"])?)));
        let (info, cluster) = match outcome {
            Ok(replies) => replies,
            Err(refusal) => {
                return manager.fail(&format!("[ERR] Node {} {}\n", node.address(), refusal.text()));
            }
        };
        let has_keys = Fields::of_info(&info).get("db0").is_some();
        let is_alone = Fields::of_info(&cluster).is("cluster_known_nodes", "1");
        if has_keys || !is_alone {
            return manager.fail(&format!(
                "[ERR] Node {} is not empty. Either the node already knows other nodes (check with CLUSTER NODES) or contains \
                 some key in database 0.\n",
                node.address()
            ));
        }
        if !node.slots.is_empty() {
            complain!("Node {} already has slots.", node.address());
        }
        Ok(())
    }
}
