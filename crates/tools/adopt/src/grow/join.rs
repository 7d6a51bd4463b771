//! The other nodes join the first, as primaries without slots or as replicas. Nothing is assumed from an earlier run.

use cluster_admin::Node;
use cluster_admin::planner::{self, Cluster, Member, Next};
use operate::cluster::admin::Admin;
use operate::wait::Seen;

use super::nodes::wait_until_loaded;
use super::shards;
use super::spread::{forbid_failover, nodes, wait_until_ready};
use crate::cluster::members;
use crate::error::{Error, Result};
use crate::mirror;
use crate::step::Step;
use crate::work::Work;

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
        let mut admin = Admin::connect(&work.access, &nodes)?;
        let count = shards(&work.record);
        let shards = Vec::from_fn(count, |shard| Vec::from_iter((shard..nodes.len()).step_by(count)));
        let cluster = admin.converge(&shards, next).map_err(Error::NotJoined)?;
        if let Some(node) = lost(&cluster) {
            return Err(Error::ShardLost(node.id.to_string()));
        }
        admin.wait_until_ready().map_err(Error::NotJoined)?;
        wait_until_ready(work, &nodes)?;
        work.wait("copying the functions", |work| {
            let cluster = admin.converge(&shards, |cluster| planner::copy_functions(cluster))?;
            let has_functions = cluster.owners().any(|it| it.report.info.number("number_of_libraries") > 0);
            let is_unread = |it: &Member| it.is_primary() && it.report.functions.is_none();
            let is_empty = |it: &Member| it.is_primary() && it.slots() == 0;
            if !(has_functions && cluster.members().any(is_empty) && cluster.members().any(is_unread)) {
                return Ok(Seen::Is(()));
            }
            // This fails if the command is disabled.
            work.connect(&nodes[0])?.ask(&["FUNCTION", "LIST"])?;
            Ok(Seen::NotYet("a primary has not listed its functions".to_owned()))
        })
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

fn next(cluster: &mut Cluster) -> Option<Next> {
    cluster.gone = gone(cluster).map(|node| node.id.clone()).collect();
    planner::meet(cluster).or_else(|| planner::replicate(cluster)).or_else(|| planner::forget(cluster))
}

/// A node that was replaced at its address has left its former ID behind.
fn gone(cluster: &Cluster) -> impl Iterator<Item = &Node> {
    cluster.members().flat_map(|member| &member.report.nodes).filter(|node| {
        let is_away = !node.connected || ["noaddr", "fail", "fail?"].iter().any(|flag| node.has_flag(flag));
        is_away && !node.has_flag("handshake") && cluster.holder(&node.id).is_none()
    })
}

fn lost(cluster: &Cluster) -> Option<&Node> {
    gone(cluster).find(|node| !node.slots.is_empty())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use cluster_admin::planner::{Kind, Report};

    use super::*;

    /// Each member's `CLUSTER NODES` begins with its own line.
    fn shard(views: [&[&str]; 2]) -> Cluster {
        let member = |lines: &[&str]| {
            let mut nodes = Vec::from_iter(lines.iter().map(|line| Node::parse(line).unwrap()));
            nodes[0].flags.push("myself".into());
            Member { report: Report { nodes, ..Report::default() }, ..Member::default() }
        };
        Cluster { lines: vec![views.map(member).to_vec()], ..Cluster::default() }
    }

    #[test]
    fn a_replaced_replica_joins_and_its_former_id_is_forgotten() {
        let (first, former) = ("a h:1@2 master - 0 0 1 connected 0-16383", "b :0@0 slave,noaddr a 0 0 1 disconnected");
        let (new, replica) = ("c h:3@4 master - 0 0 0 connected", "c h:3@4 slave a 0 0 1 connected");
        for (mut cluster, kind) in [
            (shard([&[first, former], &[new]]), Kind::Joining),
            (shard([&[first, former, new], &[new, first]]), Kind::Replicating),
            (shard([&[first, former, replica], &[replica, first]]), Kind::Forgetting),
        ] {
            assert_matches!(next(&mut cluster), Some(Next::Step(step)) if step.kind == kind, "{kind:?}");
            assert_eq!(lost(&cluster), None);
        }
        assert!(lost(&shard([&[first, "b :0@0 master,noaddr - 0 0 2 disconnected 7"], &[new]])).is_some());
    }

    #[test]
    fn a_shard_that_has_failed_over_needs_nothing() {
        let (a, b) = ("a h:1@2 slave b 0 0 1 connected", "b h:3@4 master - 0 0 2 connected 0-16383");
        assert_eq!(next(&mut shard([&[a, b], &[b, a]])), None);
    }
}
