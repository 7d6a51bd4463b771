//! Tests of `node::cluster::nodes_file`.

use std::sync::Arc;

use ::cluster::{Cluster, Slot};
use config::Config;
use node::cluster::ClusterNode;
use platform::Platform;

use crate::testing::{Node, TestClock};

#[test]
fn a_damaged_file_is_kept_and_never_displaces_the_good_copy() {
    let node = Node::start("");
    let (config, disk) = (Config::default(), &node.disk);
    let clock = Arc::new(TestClock::default());
    let platform = Platform { disk: Arc::new(disk.clone()), clock, host: node.server.host.clone() };
    let first = ClusterNode::join(&config, &platform).unwrap();
    let (good, id) = (first.ask(Cluster::saved_config), first.view().me().id);
    drop(first);
    for damaged in [&good[..60], b"", &[0; 200]] {
        disk.put("nodes.conf", damaged);
        disk.put("nodes.conf.previous", &good);
        let member = ClusterNode::join(&config, &platform).unwrap();
        let saved = member.ask(Cluster::saved_config);
        assert_eq!(member.view().me().id, id);
        member.save(&saved, true).unwrap();
        assert_eq!(disk.get("nodes.conf.damaged").unwrap(), damaged);
        assert_eq!(disk.get("nodes.conf.previous").unwrap(), &good[..]);
        assert!(node.notes.log.lock().pop().unwrap().contains("nodes.conf is damaged"));
    }
    let newer = format!("{id} :1@2,,colour=red myself,master - 0 0 1 connected\nvars currentEpoch 1 lastVoteEpoch 0\n");
    disk.put("nodes.conf", newer.as_bytes());
    assert!(ClusterNode::join(&config, &platform).is_err_and(|why| why.contains("'colour'")));
    assert_eq!(disk.get("nodes.conf").unwrap(), newer.as_bytes());
    disk.put("nodes.conf", &good[..60]);
    disk.put("nodes.conf.previous", &good[..70]);
    assert!(ClusterNode::join(&config, &platform).is_err_and(|why| why.contains("nodes.conf")));
    assert_eq!(disk.get("nodes.conf").unwrap(), &good[..60]);
}

#[test]
fn a_node_of_0_9_0_starts_only_if_its_move_from_a_group_is_finished() {
    let node = Node::start("");
    let (config, disk, id) = (Config::default(), &node.disk, "a".repeat(40));
    let clock = Arc::new(TestClock::default());
    let platform = Platform { disk: Arc::new(disk.clone()), clock, host: node.server.host.clone() };
    let file = |variable: &str| {
        let vars = format!("vars {variable} 192.0.2.1:6379 currentEpoch 1 lastVoteEpoch 0");
        format!("{id} :1@2 myself,master - 0 0 1 connected 0-16383\n{vars}\n")
    };
    let (unfinished, finished) = (file("source"), file("promotedFrom"));

    disk.put("nodes.conf", unfinished.as_bytes());
    disk.put("nodes.conf.previous", finished.as_bytes());
    let refusal = "Cluster: this node belongs to an unfinished move from 192.0.2.1:6379. Finish the move with";
    assert!(ClusterNode::join(&config, &platform).is_err_and(|why| why.starts_with(refusal)));
    assert_eq!(disk.get("nodes.conf").unwrap(), unfinished.as_bytes());
    assert_eq!(disk.get("nodes.conf.previous").unwrap(), finished.as_bytes());

    disk.put("nodes.conf", &unfinished.as_bytes()[..60]);
    disk.put("nodes.conf.previous", unfinished.as_bytes());
    assert!(ClusterNode::join(&config, &platform).is_err(), "nor does it start from the previous copy");

    disk.put("nodes.conf", finished.as_bytes());
    let view = ClusterNode::join(&config, &platform).unwrap().view();
    assert_eq!(view.me().id.as_str(), id);
    assert!(Slot::all().all(|slot| view.is_mine(slot)));
}
