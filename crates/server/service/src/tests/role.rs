//! Tests of `node::replication::role`.

use engine::background::Sleeper;
use engine::lease::Taken;
use node::control::Role;
use node::replication::role::*;
use node::run::{Executor, OwnTask};

use crate::testing::Node;

/// A node of a cluster learns whom it follows while it reads its append-only file. A copy of the primary's data that came then
/// would be overwritten by what the rest of the file says.
#[test]
fn whom_it_follows_does_not_end_the_load_of_its_own_data() {
    let node = Node::start("");
    let mut executor = Executor::with_wake(node.server, crate::commands::table(), 1, Sleeper::new());
    let mut attempt = executor.new_attempt(OwnTask::Load);
    for recovering in [true, false] {
        assert_eq!(executor.lease.take_global_lock(&mut attempt), Taken::Yes);
        executor.publish_control(|control| (control.loading, control.recovering) = (true, recovering));
        change_role(&mut executor, Role::Replica { host: "127.0.0.1".to_owned(), port: 7000, online: false });
        assert_eq!(executor.control().loading, recovering);
        executor.lease.release();
    }
}
