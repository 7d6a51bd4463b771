//! A planned failover during which a member stalls.

use e2e::sentinels::NAME;
use e2e::{Builder, Connection, members};

#[test]
fn another_replica_takes_over_if_the_selected_one_leaves_the_in_sync_set() {
    let group = Builder::ours().members(3);
    let former = group.primary();
    let [primary, preferred, other] = [0, 1, 2].map(|offset| &group.servers[(former + offset) % 3]);
    let mut sentinel = Connection::open_at(members::sentinel(primary)).unwrap();
    preferred.connect().expect("CONFIG SET replica-priority 1", "OK");
    // It answers INFO, and applies nothing.
    preferred.connect().expect("CLIENT PAUSE 600000 WRITE", "OK");
    let mut client = primary.connect();
    client.expect("CLIENT DURABILITY ASYNC", "OK");
    client.expect("SET key 1", "OK");
    sentinel.expect(&format!("SENTINEL FAILOVER {NAME} COORDINATED"), "OK");
    other.wait_for_info("durability_state", "leading");
}
