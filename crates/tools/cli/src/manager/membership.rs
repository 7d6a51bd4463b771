//! `--cluster add-node` and `--cluster del-node`.

use std::thread;
use std::time::{Duration, Instant};

use cluster_admin::{Node, NodeId, Plan, Step};
use discovery::Fields;

use super::cluster::Cluster;
use super::{FAILED, Manager};
use crate::failure::Failure;

/// How often the members are asked about a new node, and how often it repeats `CLUSTER MEET`.
const POLL: Duration = Duration::from_millis(100);
const MEET_AGAIN: Duration = Duration::from_secs(2);

/// For how long the members refuse a node that they have forgotten, if they do not report it; and the time to join after that.
const BAN_S: u64 = 60;
const JOIN_S: u64 = 30;

/// A failover under `durability replicated` needs a majority of at least this many witnesses.
const LEAST_WITNESSES: usize = 3;

pub fn add(manager: &Manager) -> Result<(), Failure> {
    let words = &manager.request.words;
    let (ref_host, ref_port) = manager.place(&words[1..])?;
    let (host, port) = manager.place(&words[..1])?;
    manager.info(&format!(">>> Adding node {host}:{port} to cluster {ref_host}:{ref_port}\n"))?;
    let mut cluster = Cluster::load(manager, &ref_host, ref_port, false)?;
    // An interrupted run may have introduced the node, which need not agree with the others yet.
    let is_new = |node: &&Node| (&node.host, node.port) == (&host, port) && node.slots.is_empty() && !node.is_replica();
    if let Some(id) = cluster.picture.nodes[1..].iter().find(is_new).map(|node| node.id.clone()) {
        cluster.remove(&id);
    }
    if !cluster.check(false)? {
        return Err(FAILED);
    }
    let first = cluster.picture.nodes[0].id.clone();
    let Some(link) = manager.connect(&host, port) else {
        return manager.fail(&format!("[ERR] Sorry, can't connect to node {host}:{port}\n"));
    };
    drop(link);
    let (node, link, friends) = manager.meet(&host, port)?;
    let id = node.id.clone();
    let has_met = id != first && friends.iter().any(|friend| cluster.is_member(friend));
    cluster.remove(&id);
    cluster.add(node.clone(), link);
    cluster.read_zones();
    let primary = manager.request.as_replica.then(|| cluster.choose_primary(&id)).transpose()?;
    let is_resumed = has_met && cluster.is_unused(&node);
    if !is_resumed {
        cluster.insist_on_empty(&node)?;
        cluster.insist_on_no_other_shared_items(&id, &first)?;
    }
    let mut steps = vec![Step::Meet { at: id.clone(), with: first.clone() }];
    steps.extend(primary.clone().map(|primary| Step::Replicate { at: id.clone(), primary }));
    manager.show_zones(&cluster.picture.after(&steps))?;
    let plan = Plan::new("add-node", &cluster.picture, steps);
    if !manager.announce(&plan)? {
        return Ok(());
    }
    // The functions are copied before the node meets the cluster.
    if primary.is_none() && !is_resumed {
        cluster.copy_functions(&first, &id)?;
    }
    manager.info(&format!(">>> Send CLUSTER MEET to node {host}:{port} to make it join the cluster.\n"))?;
    for step in &plan.steps {
        if let Step::Replicate { primary, .. } = step {
            cluster.wait_for_agreement()?;
            manager.info(&format!(">>> Configure node as replica of {}.\n", cluster.address(primary)))?;
        }
        cluster.must_execute(step)?;
    }
    cluster.wait_until_admitted(&id, &first)?;
    // Slots may be moved to it from the next moment on.
    cluster.wait_until_acquainted()?;
    manager.good("[OK] New node added correctly.\n")
}

pub fn remove(manager: &Manager) -> Result<(), Failure> {
    let (host, port) = manager.place(&manager.request.words[..1])?;
    let named = manager.word(1);
    let id = NodeId::new(&named);
    manager.info(&format!(">>> Removing node {named} from cluster {host}:{port}\n"))?;
    let mut cluster = Cluster::load(manager, &host, port, true)?;
    let Some(node) = cluster.picture.node(&id).cloned() else {
        return manager.fail(&format!("[ERR] No such node ID {named}\n"));
    };
    if !node.slots.is_empty() {
        return manager
            .fail(&format!("[ERR] Node {} is not empty! Reshard data away and try again.\n", node.address()));
    }
    let plan = cluster.plan_removal(&id);
    if !manager.announce(&plan)? {
        return Ok(());
    }
    if let Some(harm) = cluster.harm_of_removal(&id) {
        manager.warn(&format!("[WARNING] {harm}.\n"))?;
        if !manager.request.yes {
            return manager
                .fail("[ERR] The node was not removed. Add another node first, or repeat with --cluster-yes.\n");
        }
    }
    manager.info(">>> Sending CLUSTER FORGET messages to the cluster...\n")?;
    for other in cluster.picture.nodes.clone().into_iter().filter(|other| other.id != id) {
        if !other.reachable {
            manager.warn(&format!(
                ">>> Skipping unreachable node {}. It may need manual reconfiguration when it comes back online.\n",
                other.address()
            ))?;
            continue;
        }
        let adopts = |step: &&Step| matches!(step, Step::Replicate { at, .. } if *at == other.id);
        if other.primary.as_ref() == Some(&id) && !plan.steps.iter().any(|step| adopts(&step)) {
            return manager.fail(&format!(
                "[ERR] Could not find a reachable {} node to reassign replica {}.\n",
                manager.words.primary,
                other.address()
            ));
        }
        for step in &plan.steps {
            match step {
                Step::Replicate { at, primary } if *at == other.id => {
                    let (replica, primary) = (cluster.address(at), cluster.address(primary));
                    manager.info(&format!(">>> {replica} as replica of {primary}\n"))?;
                }
                Step::Forget { at, .. } if *at == other.id => (),
                _ => continue,
            }
            cluster.must_execute(step)?;
        }
    }
    if !node.reachable {
        manager.warn(&format!(
            ">>> WARNING: Could not connect to node {}, unable to send CLUSTER RESET.\n",
            node.address()
        ))?;
    } else {
        manager.info(">>> Sending CLUSTER RESET SOFT to the deleted node.\n")?;
        cluster.must_execute(&Step::Reset { at: id.clone() })?;
    }
    if manager.words.is_redis {
        return Ok(());
    }
    manager.good(&format!("[OK] Node {named} removed from the cluster.\n"))
}

impl Cluster<'_> {
    /// Whether a node is as `CLUSTER MEET` left it: a primary without slots, keys or replicas.
    fn is_unused(&mut self, node: &Node) -> bool {
        let has_role = node.is_replica() || !node.slots.is_empty() || self.picture.replicas_of(&node.id) > 0;
        !has_role
            && node.importing.is_empty()
            && self.ask(&node.id, &["INFO", "keyspace"]).is_ok_and(|info| Fields::of_info(&info).keys() == 0)
    }

    /// The primary of a new replica.
    fn choose_primary(&self, new: &NodeId) -> Result<NodeId, Failure> {
        let (manager, word) = (self.manager, self.manager.words.primary);
        if let Some(named) = &manager.request.primary_id {
            let node = self.picture.node(&NodeId::new(named)).filter(|node| node.id != *new);
            return match node {
                Some(node) => Ok(node.id.clone()),
                None => manager.fail(&format!("[ERR] No such {word} ID {named}\n")),
            };
        }
        let Some(node) = self.picture.primary_for(new) else {
            return manager.fail(&format!("[ERR] Could not find a reachable {word} node.\n"));
        };
        manager.print(&format!("Automatically selected {word} {}\n", node.address()))?;
        Ok(node.id.clone())
    }

    /// Waits until every member lists a new node, and fails if that does not happen. A node that was removed lately is dropped again
    /// until its ban has ended, so it has to repeat its `MEET` to `seed`.
    fn wait_until_admitted(&mut self, id: &NodeId, seed: &NodeId) -> Result<(), Failure> {
        let ban = self.ask(seed, &["CONFIG", "GET", "cluster-blacklist-ttl"]).ok();
        let ban = ban.and_then(|reply| Fields::of_reply(&reply).text("cluster-blacklist-ttl").parse().ok());
        let limit = Duration::from_secs(ban.unwrap_or(BAN_S).saturating_add(JOIN_S));
        let (began, mut meetings) = (Instant::now(), 1);
        while let Some(member) = self.ids().into_iter().find(|member| self.lacks(member, id)) {
            if began.elapsed() > limit {
                let (new, member) = (self.address(id), self.address(&member));
                return self.manager.fail(&format!(
                    "[ERR] Node {new} has not joined the cluster: {member} does not list it. Check the cluster bus ports.\n"
                ));
            }
            if began.elapsed() > MEET_AGAIN * meetings {
                meetings += 1;
                if member == *seed {
                    self.must_execute(&Step::Meet { at: id.clone(), with: seed.clone() })?;
                }
                if meetings == 4 {
                    self.manager
                        .info(">>> Waiting for all nodes to accept it. After del-node that takes a minute.\n")?;
                }
            }
            thread::sleep(POLL);
        }
        Ok(())
    }

    /// Whether `member` does not list the node `id`. Other members that do not answer are not waited for.
    fn lacks(&mut self, member: &NodeId, id: &NodeId) -> bool {
        self.nodes(member).map_or(member == id, |nodes| nodes.iter().all(|node| node.id != *id))
    }

    /// What a cluster with `durability replicated` could no longer do without this node.
    fn harm_of_removal(&mut self, id: &NodeId) -> Option<String> {
        let left: Vec<_> = self.picture.nodes.iter().filter(|node| node.id != *id && node.reachable).cloned().collect();
        let its_primary = self.picture.node(id).filter(|node| node.reachable).and_then(|node| node.primary.clone());
        left.iter().filter(|node| !node.slots.is_empty()).find_map(|primary| {
            let info = Fields::of_info(&self.ask(&primary.id, &["INFO", "durability"]).ok()?);
            info.int("durability_version").filter(|_| !info.is("durability_state", "off")).filter(|it| *it > 0)?;
            let replicas = left.iter().filter(|node| node.primary.as_ref() == Some(&primary.id)).count();
            let needed = usize::try_from(info.int("durability_min_copies")?).ok()?;
            let place = primary.address();
            if its_primary.as_ref() == Some(&primary.id) && replicas + 1 < needed {
                return Some(format!("{place} would refuse writes: its durability-min-copies is {needed}"));
            }
            (replicas > 0 && left.len() < LEAST_WITNESSES).then(|| {
                format!(
                    "{place} could no longer fail over: durability replicated needs {LEAST_WITNESSES} running nodes"
                )
            })
        })
    }

    /// Everybody forgets the node, whose replicas go to other primaries; then the node forgets everybody.
    fn plan_removal(&self, id: &NodeId) -> Plan {
        let mut model = self.picture.clone();
        let mut steps = Vec::new();
        for other in self.picture.nodes.iter().filter(|other| other.id != *id && other.reachable) {
            if other.primary.as_ref() == Some(id)
                && let Some(primary) = model.least_replicated(Some(id)).map(|node| node.id.clone())
            {
                let step = Step::Replicate { at: other.id.clone(), primary };
                model.apply(&step);
                steps.push(step);
            }
            steps.push(Step::Forget { at: other.id.clone(), node: id.clone() });
        }
        if self.picture.node(id).is_some_and(|node| node.reachable) {
            steps.push(Step::Reset { at: id.clone() });
        }
        Plan::new("del-node", &self.picture, steps)
    }

    /// A primary of its own gets the functions that all primaries have.
    fn copy_functions(&mut self, from: &NodeId, to: &NodeId) -> Result<(), Failure> {
        let manager = self.manager;
        let place = self.address(to);
        let dump = match self.ask(from, &["FUNCTION", "DUMP"]) {
            Ok(reply) => reply.as_bytes().unwrap_or_default().to_vec(),
            // A server that does not know functions has none.
            Err(refusal) if refusal.text().starts_with("ERR unknown command") => return Ok(()),
            // The node is loading or cannot serve. It may have functions, which the new one would lack.
            Err(refusal) if !refusal.text().starts_with("ERR") && !refusal.text().starts_with("NOPERM") => {
                let (source, why) = (self.address(from), refusal.text());
                return manager
                    .fail(&format!("[ERR] The node was not added. {source} cannot send its functions: {why}\n"));
            }
            Err(refusal) => {
                return manager.info(&format!(
                    ">>> Failed retrieving Functions from the cluster, skip this step as {} version do not support function \
                     command (error = '{}')\n",
                    manager.words.server,
                    refusal.text()
                ));
            }
        };
        manager.info(">>> Getting functions from cluster\n")?;
        manager.info(&format!(">>> Send FUNCTION LIST to {place} to verify there is no functions in it\n"))?;
        match self.ask(to, &["FUNCTION", "LIST"]) {
            Ok(list) if list.as_array().is_some_and(<[_]>::is_empty) => (),
            Ok(_) => {
                return manager.fail(
                    ">>> New node already contains functions and can not be added to the cluster. Use FUNCTION FLUSH and try \
                     again.\r\n",
                );
            }
            Err(refusal) => {
                return manager.fail(&format!(">>> Failed on CLUSTER LIST (error = '{}')\r\n", refusal.text()));
            }
        }
        manager.info(&format!(">>> Send FUNCTION RESTORE to {place}\n"))?;
        match self.ask(to, &[b"FUNCTION".as_slice(), b"RESTORE", &dump]) {
            Ok(_) => Ok(()),
            Err(refusal) => manager
                .fail(&format!(">>> Failed loading functions to the new node (error = '{}')\r\n", refusal.text())),
        }
    }
}
