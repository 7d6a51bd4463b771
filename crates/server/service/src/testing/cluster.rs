//! A cluster node that knows other nodes, without a bus.

use ::cluster::{Cluster, Event, Loaded, Outbox, Saved, SlotSet};
use node::cluster::settings;

use super::Node;

impl Node<'_> {
    /// Starts the cluster's machine anew, as the primary `aaa…` of all slots but 0, which the primary `bbb…` has. `others` are
    /// further lines of `nodes.conf`.
    pub(crate) fn restart_in_cluster(&mut self, others: &str) {
        let file = format!(
            "{} 10.0.0.1:7000@17000 myself,master - 0 0 1 connected 1-16383\n\
             {} 10.0.0.2:7000@17000,,tls-port=7443 master - 0 0 2 connected 0\n\
             {others}vars currentEpoch 2 lastVoteEpoch 0\n",
            "a".repeat(40),
            "b".repeat(40)
        );
        let server = self.server;
        let node = server.cluster.as_ref().expect("it is a node");
        let now = node.now();
        node.with(|machine, out| {
            let saved = Saved { newest: Some(file.as_bytes()), previous: None };
            let config = settings(&server.control.load().config);
            *machine = Cluster::new(config, saved, 1, now, &mut Outbox::new()).expect("the file is valid");
            machine.loaded(now, Loaded { offset: 0, slots: &SlotSet::new(), saved_at: None }, out);
        });
        self.pass(2000);
        node.tell(Event::Timer);
        let admin = self.connect();
        // A command that changes the cluster also publishes the new view.
        self.say(admin, "CLUSTER MEET 10.0.0.9 7000");
    }
}
