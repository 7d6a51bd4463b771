//! The AOF of a replica whose journal restarts at the end of a full sync.

use journal::{History, ReplId, ReplOffset};

use crate::testing::Node;

#[test]
fn no_flush_comes_between_the_restarts_of_the_journal_and_the_aof() {
    let node = Node::start("appendonly yes\nappendfsync always");
    node.open_aof(false);
    let (aof, journal) = (&node.server.persistence.aof, &node.server.journal);
    let config = node.server.control.load().config.clone();
    assert!(aof.is_quick_to_flush(&config));
    aof.restart_with(|| {
        journal.restart(History::new(ReplId::parse(&[b'b'; 40]).expect("an id")), ReplOffset(1_000), None);
        // As another thread would, unless the files are locked. It has taken its offset from the old history.
        if aof.is_quick_to_flush(&config) {
            assert!(aof.flush(2_000, &config).is_ok(), "the flush has read the old history from the new journal");
        }
    });
    aof.check_files();
    assert!(aof.is_incomplete() && !aof.has_failed());
}
