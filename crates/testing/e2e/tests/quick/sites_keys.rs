//! Collections that are created and deleted as a whole, at active-active sites.

use e2e::{Server, dataset};

use crate::support::sites::{Sites, words};

fn run(server: &Server, lines: &str) {
    let mut client = server.connect();
    lines.split("; ").for_each(|line| assert!(!client.run(line).is_error(), "{line}"));
}

/// If the AOF kept the first cell of `b`, the key tombstone would cancel the member that is added again.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_journal_drops_the_cells_of_a_deleted_key() {
    let arguments = ["--appendonly", "yes", "--repl-diskless-sync-delay", "0", "--site-settle-time", "0"];
    let Some(sites) = Sites::start(2, &arguments) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    let replica = Server::start(&["--site-name", "s0", "--replicaof", "127.0.0.1", &eu.port().to_string()]);
    replica.wait_for_info("master_link_status", "up");
    run(eu, "SADD s a; SADD s b");
    sites.sync();
    sites.cut();
    run(eu, "DEL s; SADD s b c");
    dataset::reload(&mut eu.connect(), "LOADAOF");
    run(us, "SADD s d");
    sites.heal();
    sites.settle();
    dataset::wait_until_equal(eu, &replica);
    for server in [eu, us] {
        assert_eq!(words(server, "SORT_RO s ALPHA"), "b c d");
    }
}
