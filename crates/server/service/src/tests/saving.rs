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
        node.say(a, "CONFIG SET durability replicated");
        node.disk.set_free_space(free);
        node.say(a, "BGSAVE");
        crate::drive::snapshot::work(node.server, 1, node.server.persistence.jobs.take().expect("a save"));
        assert_eq!(node.disk.get("dump.rdb").is_some(), is_saved, "{has_aof} {free}");
    }
}

/// Runs the save that has been started to its end.
fn finish_save(node: &mut Node<'_>) {
    crate::drive::snapshot::work(node.server, 1, node.server.persistence.jobs.take().expect("a save"));
    node.settle();
}

fn file_has(node: &Node<'_>, word: &str) -> bool {
    String::from_utf8_lossy(&node.disk.get("dump.rdb").expect("a snapshot file")).contains(word)
}

#[test]
fn a_second_save_waits_for_the_first_and_has_its_own_writes() {
    let mut node = Node::start("");
    let (a, b) = (node.connect(), node.connect());
    assert_eq!(node.say(a, "SAVE"), "");
    assert_eq!(node.say(b, "SET late 1\r\nSAVE"), "+OK\r\n");
    finish_save(&mut node);
    assert_eq!([node.heard(a), node.heard(b)], ["+OK\r\n", ""]);
    assert!(!file_has(&node, "late"));
    finish_save(&mut node);
    assert_eq!(node.heard(b), "+OK\r\n");
    assert!(file_has(&node, "late"));
    // As in Redis, only a background save refuses it.
    node.say(a, "BGSAVE");
    assert_eq!(node.say(b, "SAVE"), "-ERR Background save already in progress\r\n");
}

#[test]
fn commands_that_conflict_with_save_run_after_it() {
    for (command, reply) in [
        ("BGSAVE", "+Background saving started\r\n"),
        ("BGREWRITEAOF", "+Background append only file rewriting started\r\n"),
        ("FLUSHALL", "+OK\r\n"),
        ("SHUTDOWN NOSAVE", ""),
    ] {
        let mut node = Node::start("save \"\"");
        let (a, b) = (node.connect(), node.connect());
        node.say(a, "SET kept 1\r\nSAVE");
        assert_eq!(node.say(b, command), "", "{command}");
        assert!(!node.server.life.shutdown.is_under_way());
        finish_save(&mut node);
        assert_eq!([node.heard(a), node.heard(b)], ["+OK\r\n", reply], "{command}");
        assert!(file_has(&node, "kept"), "{command}");
        assert_eq!(node.server.life.shutdown.is_under_way(), reply.is_empty());
    }
}

#[test]
fn a_save_starts_again_after_a_flush_that_cannot_wait() {
    let mut node = Node::start("save \"\"");
    let (a, b) = (node.connect(), node.connect());
    node.say(a, "SET flushed 1\r\nSAVE");
    node.say(b, "MULTI\r\nFLUSHALL\r\nSET later 1\r\nEXEC");
    finish_save(&mut node);
    assert_eq!(node.heard(a), "");
    let mut executor = Executor::new(node.server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::Save);
    node::persistence::saving::tick(&mut executor, &mut attempt, true);
    drop(executor);
    finish_save(&mut node);
    assert_eq!(node.heard(a), "+OK\r\n");
    assert!(file_has(&node, "later") && !file_has(&node, "flushed"));
}

#[test]
fn info_reports_the_type_of_a_background_save() {
    let mut node = Node::start("");
    let a = node.connect();
    let has_types = |node: &mut Node<'_>, current: &str, last: &str| {
        let fields = format!("rdb_current_bgsave_type:{current}\r\nrdb_last_bgsave_type:{last}\r\n");
        node.say(a, "INFO persistence").contains(&fields)
    };
    assert!(has_types(&mut node, "none", "none"));
    node.say(a, "BGSAVE");
    assert!(has_types(&mut node, "forkless", "none"));
    finish_save(&mut node);
    assert!(has_types(&mut node, "none", "forkless"));
}
