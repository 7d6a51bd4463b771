//! Tests of `node::persistence::saving`.

use node::run::{Executor, OwnTask};
use persistence::save::Kind;

use crate::testing::Node;

#[test]
fn a_shutdown_waits_for_no_rewrite_but_a_first_base() {
    for (incomplete, shutdown, saves) in
        [(false, "SHUTDOWN SAVE", true), (true, "SHUTDOWN SAVE", false), (true, "SHUTDOWN SAVE FORCE", true)]
    {
        let mut node = Node::start("");
        let a = node.connect();
        node.open_aof(incomplete);
        node.server.persistence.schedule_rewrite();
        node.say(a, shutdown);
        node.pass(100);
        let mut executor = Executor::new(node.server, crate::commands::table(), 1);
        let mut attempt = executor.new_attempt(OwnTask::Save);
        node::persistence::saving::tick(&mut executor, &mut attempt, !crate::shutdown::forbids_rewrite(node.server));
        assert_eq!(node.server.persistence.running() == Some(Kind::Dump), saves, "{incomplete} {shutdown}");
    }
}
