//! Vector sets on files and links, of ours and of a real Redis.

use e2e::dataset::wait_until_equal;
use e2e::{Server, wait};

use crate::support::vectors::{KEYS, fill, follow};

/// A replica and a start come to the same graph, not only to the same elements.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_graph_is_the_same_everywhere() {
    let links = |server: &Server| -> String {
        let of = |key: &str, i: usize| server.run(&format!("VLINKS {key} {i} WITHSCORES")).to_string();
        KEYS.iter().flat_map(|key| (0..90).map(move |i| (key, i))).map(|(key, i)| of(key, i)).collect()
    };
    for preamble in ["yes", "no"] {
        let words = ["--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", preamble];
        let mut primary = Server::start(&words);
        let replica = Server::start(&[]);
        fill(&primary, 0, 40);
        follow(&replica, &primary);
        fill(&primary, 40, 60);
        assert!(!primary.run("BGREWRITEAOF").is_error());
        wait::until("the rewrite", || {
            primary.info("aof_rewrite_in_progress") == "0" && primary.info("aof_rewrite_scheduled") == "0"
        });
        fill(&primary, 60, 90);
        wait_until_equal(&primary, &replica);
        let before = links(&primary);
        assert_eq!(links(&replica), before);
        replica.run("REPLICAOF NO ONE");
        primary.kill_and_restart();
        assert_eq!(links(&primary), before);
    }
}
