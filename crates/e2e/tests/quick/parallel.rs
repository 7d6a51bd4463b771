//! Work that one server divides between its threads.

use e2e::{Server, dataset};

#[test]
fn a_restart_and_a_full_sync_on_several_threads_give_the_same_data() {
    let mut primary = Server::start(&["--threads", "4", "--repl-diskless-sync-delay", "0"]);
    dataset::fill(&primary);
    let mut client = primary.connect();
    client.expect("DEBUG POPULATE 60000", "OK");
    let digest = dataset::digest(&primary);
    client.expect("SAVE", "OK");
    primary.kill_and_restart();
    assert_eq!(dataset::digest(&primary), digest);
    for (threads, load) in [("1", "disabled"), ("4", "disabled"), ("4", "swapdb")] {
        let port = primary.port().to_string();
        let replica =
            Server::start(&["--threads", threads, "--repl-diskless-load", load, "--replicaof", "127.0.0.1", &port]);
        replica.wait_for_info("master_link_status", "up");
        assert_eq!(dataset::digest(&replica), digest, "{threads} {load}");
    }
}
