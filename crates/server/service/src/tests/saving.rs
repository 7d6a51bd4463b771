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

#[test]
fn a_snapshot_leaves_the_last_space_to_the_aof() {
    for (has_aof, free, is_saved) in [(true, 600_000, false), (true, 9_000_000, true), (false, 600_000, true)] {
        let mut node = Node::start("rdbcompression no");
        let a = node.connect();
        (0..200).for_each(|n| drop(node.say(a, &format!("SET k{n} {}", "x".repeat(10_000)))));
        if has_aof {
            node.open_aof(false);
        }
        node.disk.set_free_space(free);
        node.say(a, "BGSAVE");
        crate::drive::snapshot::work(node.server, 1, node.server.persistence.jobs.take().expect("a save"));
        assert_eq!(node.disk.get("dump.rdb").is_some(), is_saved, "{has_aof} {free}");
    }
}
