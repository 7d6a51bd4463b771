//! The other nodes join the first, as primaries without slots or as replicas. Nothing is assumed from an earlier run.

use client::Address;
use cluster_admin::{Node, NodeId, Plan, Step as ClusterStep};

use super::nodes::wait_until_loaded;
use super::shards;
use super::spread::{admin, forbid_failover, nodes, wait_until_ready};
use crate::cluster::members;
use crate::error::{Error, Result};
use crate::mirror;
use crate::step::Step;
use crate::work::{PATIENCE, Seen, Work};

pub struct Join;

impl Step for Join {
    fn name(&self) -> String {
        "join".to_owned()
    }

    fn plan(&self) -> String {
        "join the nodes into one cluster, and wait for the replicas".to_owned()
    }

    fn repeats(&self) -> bool {
        true
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        let nodes = nodes(work);
        for node in &nodes[1..] {
            wait_until_loaded(work, node)?;
            mirror::copy(work, &nodes[0], node)?;
        }
        forbid_failover(work, "yes")?;
        let mut admin = admin(&work.access, &nodes)?;
        let views: Result<Vec<_>> = nodes.iter().map(|node| members::nodes(&mut work.connect(node)?)).collect();
        let steps = steps(&admin.picture.nodes, &views?, shards(&work.record))?;
        let joined = admin.run(&Plan::new("adopt", &admin.picture, steps));
        joined.and_then(|()| admin.wait_until_ready(PATIENCE)).map_err(Error::NotJoined)?;
        wait_until_ready(work, &nodes)?;
        let empty = admin.picture.nodes.iter().zip(&nodes).filter(|(it, _)| it.slots.is_empty() && !it.is_replica());
        copy_functions(work, &nodes[0], empty.map(|(_, address)| address))
    }

    /// The first node can replicate the old server again only if it knows no other node.
    fn undo(&self, work: &mut Work) -> Result<()> {
        let nodes = nodes(work);
        for node in &nodes[1..] {
            let reset = work.connect(node).and_then(|mut link| {
                link.ask(&["CONFIG", "SET", "cluster-replica-no-failover", "no"])?;
                link.try_ask(&["CONFIG", "REWRITE"])?;
                link.ask(&["CLUSTER", "RESET", "HARD"])
            });
            if let Err(error) = reset {
                work.screen.tell(&format!("{error}. Run CLUSTER RESET HARD on this node before it is used again"));
            }
        }
        let Ok(mut first) = work.connect(&nodes[0]) else { return Ok(()) };
        work.wait("waiting for the first node to forget the others", |_| {
            let known = members::nodes(&mut first)?;
            for other in known.iter().filter(|node| !node.has_flag("myself")) {
                first.try_ask(&["CLUSTER", "FORGET", other.id.as_str()])?;
            }
            Ok(if known.len() == 1 { Seen::Is(()) } else { Seen::NotYet(format!("it knows {} nodes", known.len())) })
        })
    }
}

/// What is missing. `members` are the nodes as they are now, in the order of the record, each with its `CLUSTER NODES`.
fn steps(members: &[Node], views: &[Vec<Node>], shards: usize) -> Result<Vec<ClusterStep>> {
    let id = |at: usize| members[at].id.clone();
    let knows = |at: usize, other: usize| views[at].iter().any(|node| node.id == members[other].id);
    let strangers = (1..members.len()).filter(|at| !knows(*at, 0) || !knows(0, *at));
    let mut steps: Vec<_> = strangers.map(|at| ClusterStep::Meet { at: id(at), with: id(0) }).collect();
    for shard in 0..shards {
        // A failover may have changed the roles.
        let group = (shard..members.len()).step_by(shards);
        let primary = group.clone().min_by_key(|at| (members[*at].slots.is_empty(), members[*at].is_replica()));
        let primary = id(primary.unwrap_or(shard));
        let is_astray = |node: &Node| node.id != primary && node.primary.as_ref() != Some(&primary);
        let replicas = group.filter(|at| is_astray(&members[*at]) && members[*at].slots.is_empty());
        steps.extend(replicas.map(|at| ClusterStep::Replicate { at: id(at), primary: primary.clone() }));
    }
    // A node that was replaced at its address has left its former ID behind.
    let is_gone = |node: &&Node| {
        let is_away = !node.connected || ["noaddr", "fail", "fail?"].iter().any(|flag| node.has_flag(flag));
        is_away && !node.has_flag("handshake") && members.iter().all(|member| member.id != node.id)
    };
    let mut gone: Vec<&NodeId> = Vec::new();
    for node in views.iter().flatten().filter(is_gone) {
        if !node.slots.is_empty() {
            return Err(Error::ShardLost(node.id.to_string()));
        } else if !gone.contains(&&node.id) {
            gone.push(&node.id);
        }
    }
    for node in gone {
        steps.extend((0..members.len()).map(|at| ClusterStep::Forget { at: id(at), node: node.clone() }));
    }
    Ok(steps)
}

fn copy_functions<'a>(work: &Work, from: &Address, targets: impl Iterator<Item = &'a Address>) -> Result<()> {
    let mut source = work.connect(from)?;
    let dump = match source.ask(&["FUNCTION", "DUMP"]) {
        // The command is disabled.
        Err(Error::Refused { .. }) if source.info()?.number("number_of_libraries") == 0 => return Ok(()),
        other => other?,
    };
    for target in targets {
        work.connect(target)?.ask(&[&b"FUNCTION"[..], b"RESTORE", dump.as_bytes().unwrap_or_default(), b"FLUSH"])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(lines: &[&str]) -> Vec<Node> {
        lines.iter().map(|line| Node::parse(line).unwrap()).collect()
    }

    #[test]
    fn a_replaced_replica_joins_and_its_former_id_is_forgotten() {
        let (first, new) = ("a h:1@2 master - 0 0 1 connected 0-16383", "c h:3@4 master - 0 0 0 connected");
        let with = |former| steps(&parse(&[first, new]), &[parse(&[first, former]), parse(&[new])], 1);
        let [a, b, c] = ["a", "b", "c"].map(NodeId::new);
        assert_eq!(
            with("b :0@0 slave,noaddr a 0 0 1 disconnected").unwrap(),
            [
                ClusterStep::Meet { at: c.clone(), with: a.clone() },
                ClusterStep::Replicate { at: c.clone(), primary: a.clone() },
                ClusterStep::Forget { at: a, node: b.clone() },
                ClusterStep::Forget { at: c, node: b },
            ]
        );
        assert!(matches!(with("b :0@0 master,noaddr - 0 0 2 disconnected 7"), Err(Error::ShardLost(_))));
    }

    #[test]
    fn a_shard_that_has_failed_over_needs_nothing() {
        let both = parse(&["a h:1@2 slave b 0 0 1 connected", "b h:3@4 master - 0 0 2 connected 0-16383"]);
        assert_eq!(steps(&both, &[both.clone(), both.clone()], 1).unwrap(), []);
    }
}
