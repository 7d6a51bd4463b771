//! Tests of `archive::driver`.

use std::io::Read;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ::archive::driver::{Archive, Logs};
use ::archive::{Listing, Store, StoreError};
use config::Config;
use engine::lease::Taken;
use node::cluster::ClusterNode;
use node::control::Control;
use node::feature::Event;
use node::persistence::backups::BackupHandle;
use node::run::{Executor, OwnTask};
use platform::Platform;

use crate::testing::{Node, TestClock};

/// An empty store that fails each upload, and records that one was attempted.
#[derive(Default)]
struct Uploads(AtomicBool);

impl Store for Uploads {
    fn put(&self, _: &str, _: u64, _: &mut dyn Read) -> Result<(), StoreError> {
        self.0.store(true, Ordering::Relaxed);
        Err(StoreError::Failed("read-only".to_owned()))
    }

    fn get(&self, _: &str, _: Range<u64>) -> Result<Vec<u8>, StoreError> {
        Err(StoreError::NotFound)
    }

    fn list<'a>(&'a self, _: &str, _: &str, _: &str) -> Listing<'a> {
        Box::new(std::iter::empty())
    }

    fn delete(&self, _: &str) -> Result<(), StoreError> {
        Ok(())
    }
}

/// Whether a server with the role of a primary uploads anything while its cluster view gives it these flags and this primary.
fn uploads_as(myself: &str, slots: &str) -> bool {
    let node = Node::start("archive-url file:///archive");
    let (server, [me, other]) = (node.server, ["a", "b"].map(|digit| digit.repeat(40)));
    let nodes = format!(
        "{me} 10.0.0.1:7000@17000 myself,{myself} 0 0 0 connected{slots}\n\
         {other} 10.0.0.2:7000@17000 master - 0 0 1 connected 1-16383\n\
         vars currentEpoch 1 lastVoteEpoch 0\n"
    );
    node.disk.put("nodes.conf", nodes.as_bytes());
    let clock = Arc::new(TestClock::default());
    let platform = Platform { disk: Arc::new(node.disk.clone()), clock, host: server.host.clone() };
    let cluster = Some(ClusterNode::join(&Config::default(), &platform).unwrap().view());

    let mut executor = Executor::new(server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::Cluster);
    assert_eq!(executor.lease.take_global_lock(&mut attempt), Taken::Yes);
    server.notify(Event::Loaded { from_aof: false });
    let control = Control { cluster, ..Control::clone(&executor.control()) };
    server.control.publish(executor.lease.global().unwrap(), Arc::new(control));
    executor.lease.release();

    let store = Uploads::default();
    Logs::default().step(&BackupHandle::new(server, 1), server.features.get::<Archive>().unwrap(), &store);
    store.0.into_inner()
}

/// `CLUSTER REPLICATE` publishes the view with the primary's shard before the new role.
#[test]
fn a_node_that_is_becoming_a_replica_does_not_claim_the_archive_of_its_primary() {
    assert!(uploads_as("master -", " 0"));
    assert!(!uploads_as("master -", ""), "without slots, it may yet become a replica");
    assert!(!uploads_as(&format!("slave {}", "b".repeat(40)), ""));
}
