//! Which servers of a Sentinel group get requests.

use discovery::Address;

use super::rig::Rig;
use crate::topology::{Kind, Node, Topology};

#[test]
fn a_change_does_not_reach_the_replica_of_another_primary() {
    for (host, port, is_ours) in
        [("127.0.0.1", 5, true), ("localhost", 5, true), ("127.0.0.1", 9, false), ("127.0.0.2", 5, false)]
    {
        let mut rig = Rig::cluster(&[]);
        let client = rig.client();
        let node = |port| Node::new(Address::tcp("127.0.0.1", port), None, port == 6, false);
        rig.change_topology(|topology| *topology = Topology::of_group(Kind::Sentinel, node(5), vec![(node(6), true)]));
        rig.send(client, &["ACL SETUSER u"]);
        rig.serve(6, &["ROLE"], &format!("*5|$5|slave|$9|{host}|:{port}|$9|connected|:0"));
        assert_eq!(rig.requests(6) == ["ACL SETUSER u"], is_ours, "{host}:{port}");
    }
}
