//! The dashboard and the rules of `utils/monitoring` ask for nothing that servers do not tell.

use std::collections::BTreeSet;

use e2e::{Builder, Server, ports};

use crate::support::http::get;

const DASHBOARD: &str = include_str!("../../../../../utils/monitoring/dashboard.json");
const ALERTS: &str = include_str!("../../../../../utils/monitoring/alerts.yml");

/// The metrics of servers and proxies, and the one label with such a name.
fn names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    words.filter(|word| word.starts_with("redis_") || word.starts_with("rubellite_")).collect()
}

#[test]
fn every_metric_that_is_drawn_or_judged_is_served() {
    e2e::rubellite_only!("metrics are ours");
    let pages = [(); 8].map(|()| ports::claim());
    let [first, second, third, fourth, fifth, sixth, seventh, eighth] = pages.map(|port| port.to_string());
    let (primary, _) = crate::support::tls::server(&["--metrics-port", &first, "--appendonly", "yes"]);
    let port = primary.port().to_string();
    let archive = crate::support::archive::Archive::in_directory();
    let replica = archive.start(&["--metrics-port", &second, "--replicaof", "127.0.0.1", &port]);
    let node = Server::start(&["--metrics-port", &third, "--cluster-enabled", "yes"]);
    let _durable = Server::start(&["--metrics-port", &fifth, "--durability", "replicated"]);
    let peer = format!("us=127.0.0.1:{port}");
    let _site = Server::start(&["--metrics-port", &sixth, "--site-name", "eu", "--site-peers", &peer]);
    let _sentinel = Builder::ours().sentinel_config(&format!("metrics-port {fourth}")).sentinel_of(&primary, 1);
    let _proxy = Server::proxy(&[primary.address()], &["--metrics-port", &seventh]);
    let others = ports::claim_member_row(2);
    let list = format!("127.0.0.1:PORT 127.0.0.1:{others} 127.0.0.1:{}", others + 1);
    let text = format!("port PORT\nbind 127.0.0.1\nmetrics-port {eighth}\ngroup shop {list}\n");
    let mut member = Server::prepare_member_file("server.conf", &text);
    member.boot();
    member.wait_for_info("group_reason", "unreachable");
    node.connect().expect("CLUSTER ADDSLOTSRANGE 0 99", "OK");
    primary.connect().expect("SET k v", "OK");
    assert!(primary.run("INCR k").is_error());
    replica.wait_for_sync();
    primary.run("DURABILITY COMPARE");
    replica.wait_for_info("compare_last_status", "equal");

    let served = pages.map(|port| get(port, "/metrics")).concat();
    assert!(served.contains("\nredis_cluster_slots_owned 100\n") && served.contains("\nredis_cluster_state 0\n"));
    assert_eq!(served.matches("\nredis_compare_last_status ").count(), 1, "a server without a verdict has no sample");
    for asked in [DASHBOARD, ALERTS].map(names) {
        assert!(asked.len() > 10, "{asked:?}");
        assert_eq!(&asked - &names(&served), BTreeSet::new());
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_primary_times_its_held_replies_and_each_replica() {
    e2e::rubellite_only!("groups");
    let members = Builder::ours().members(3);
    e2e::wait::until("the times", || {
        let primary = &members.servers[members.primary()];
        primary.run("SET k v");
        let is_timed = |n| primary.info(&format!("durability_replica{n}")).contains(",ack_usec=");
        (0..2).all(is_timed) && !primary.info("reply_waits").starts_with("count=0,")
    });
}
