//! Tests of `node::cluster::nodes_file`.

use std::sync::Arc;

use ::cluster::Cluster;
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
