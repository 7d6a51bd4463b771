//! The console's page in Chromium. Each test starts servers and a console, and runs a Playwright script of this directory.
//!
//! Screenshots of each view, wide and narrow, light and dark, are left in `target/tmp/console`.

use std::time::Duration;

use e2e::cluster::{self, Cluster};
use e2e::{Output, Program, Server, require};

use crate::support::console::{Console, invitation};
use crate::support::sites::Sites;

/// Runs a script with the URL of a console of the first server, and the ports of all.
fn browse(script: &str, servers: &[&Server], flags: &[&str]) {
    let ports: Vec<String> = servers.iter().map(|server| server.port().to_string()).collect();
    let mut console = Console::start(&[&[ports[0].as_str()], flags].concat());
    let (port, ticket) = invitation(&mut console.output);
    let mut node = require::playwright();
    node.arg(format!("{}/tests/slow/console/{script}.cjs", env!("CARGO_MANIFEST_DIR")))
        .arg(format!("http://127.0.0.1:{port}{ticket}"))
        .args(&ports)
        .env("CHROMIUM", require::tool("chromium").get_program())
        .env("SCREENSHOTS", concat!(env!("CARGO_TARGET_TMPDIR"), "/console"));
    let output = Output::of(node);
    assert!(output.status.success() && output.stdout.contains("passed"), "{}{}", output.stdout, output.stderr);
}

#[test]
fn keys_are_browsed_and_edited() {
    browse("keys", &[&Server::start(&[])], &["--write"]);
}

#[test]
fn a_json_document_is_shown_as_a_tree() {
    browse("document", &[&Server::start(&[])], &["--write"]);
}

#[test]
fn a_time_series_is_drawn() {
    browse("series", &[&Server::start(&[])], &["--write"]);
}

#[test]
fn a_read_only_console_changes_nothing() {
    for program in [Program::ours(), Program::valkey(), Program::redis()] {
        browse("read_only", &[&Server::start_program(&program, &[])], &[]);
    }
}

#[test]
fn a_sentinel_failover_is_started_from_the_page() {
    for sentinel in [Program::ours(), Program::valkey()] {
        let primary = Server::start(&[]);
        let replica = Server::start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
        replica.wait_for_info("master_link_status", "up");
        let config = format!("bind 127.0.0.1\nport PORT\nsentinel monitor m 127.0.0.1 {} 1\n", primary.port());
        browse("sentinel", &[&Server::sentinel(&sentinel, &config), &primary, &replica], &["--write"]);
    }
}

#[test]
fn sites_are_shown_with_their_links() {
    browse("sites", &Sites::start(3, &[]).unwrap().servers.iter().collect::<Vec<_>>(), &[]);
}

#[test]
fn a_cluster_is_watched_through_a_reshard_and_a_failover() {
    let nodes = (0..6).map(|_| cluster::node(&Program::ours(), None, Duration::from_secs(5))).collect();
    let cluster = Cluster::create(nodes, 1);
    // The console is started with a primary that does not have the lowest address.
    let mut servers = cluster.primaries();
    servers.sort_by_key(|server| std::cmp::Reverse(server.port()));
    servers.push(&cluster.nodes[cluster.replica_of(servers[1])]);
    browse("cluster", &servers, &["--write"]);
}
