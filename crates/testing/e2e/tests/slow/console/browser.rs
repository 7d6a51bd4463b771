//! The console's page in Chromium. Each test starts servers and a console, and runs a Playwright script of this directory.
//!
//! Screenshots of each view, wide and narrow, light and dark, are left in `target/tmp/console`.

use e2e::{Builder, Output, Program, Server, require, tls};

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
    node.env("CONSOLE_PID", console.process.id().to_string());
    if flags.contains(&"--tls") {
        node.env("CERTIFICATES", tls::file(""));
    }
    let output = Output::of(node);
    assert!(output.status.success() && output.stdout.contains("passed"), "{}{}", output.stdout, output.stderr);
}

/// Runs `test` with Rubellite, with Valkey, and with Rubellite over TLS. It also gets the flags of a console that may write.
fn on_each_kind(test: impl Fn(Builder, &[&str])) {
    test(Builder::ours(), &["--write"]);
    test(Builder::of(&Program::valkey()), &["--write"]);
    let flags = tls::client_flags();
    test(Builder::ours().tls(), &Vec::from_iter(flags.iter().map(String::as_str).chain(["--write"])));
}

#[test]
fn the_largest_keys_and_prefixes_of_the_whole_keyspace_are_found() {
    on_each_kind(|builder, flags| browse("memory", &[&builder.server()], flags));
}

#[test]
fn the_address_keeps_the_dataset_the_database_and_the_search() {
    on_each_kind(|builder, flags| {
        let production = builder.server();
        browse("address", &[&production, &builder.online_replica_of(&production)], flags);
    });
}

#[test]
fn the_page_names_the_right_database_keys_and_entries() {
    on_each_kind(|builder, flags| browse("databases", &[&builder.server()], flags));
}

#[test]
fn live_follows_a_failover_of_a_cluster() {
    on_each_kind(|builder, flags| {
        let cluster = builder.cluster(3, 1);
        let primary = cluster.primaries()[0];
        browse("live_failover", &[primary, &cluster.nodes[cluster.replica_of(primary)]], flags);
    });
}

#[test]
fn keys_are_browsed_and_edited() {
    browse("keys", &[&Server::start(&[])], &["--write"]);
}

#[test]
fn an_applications_values_are_readable() {
    browse("values", &[&Server::start(&[])], &["--write"]);
}

#[test]
fn keys_and_elements_are_found_and_deleted_by_pattern() {
    browse("find", &[&Server::start(&[])], &["--write"]);
}

#[test]
fn commands_and_channels_are_watched() {
    for program in [Program::ours(), Program::valkey()] {
        browse("live", &[&Server::start_program(&program, &[])], &[]);
    }
}

#[test]
fn an_open_key_follows_the_failovers_of_a_group() {
    let group = Builder::ours().members(3);
    let mut servers = Vec::from_iter(&group.servers);
    servers.swap(0, group.primary());
    browse("group", &servers, &["--write"]);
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
        let group = Builder::ours().sentinel_programs(&[sentinel]).group(1, 1);
        browse("sentinel", &[&group.sentinels[0], &group.servers[0], &group.servers[1]], &["--write"]);
    }
}

#[test]
fn one_of_several_datasets_is_chosen() {
    let [shop, forum] = [(); 2].map(|()| Server::start(&[]));
    let sentinel = Builder::ours().sentinel_of(&shop, 1);
    sentinel.run(&format!("SENTINEL MONITOR forum 127.0.0.1 {} 1", forum.port()));
    browse("datasets", &[&sentinel, &shop, &forum], &["--write"]);
}

#[test]
fn the_page_stays_with_a_detached_copy() {
    let source = Server::start(&[]);
    browse("copy", &[&Builder::ours().online_replica_of(&source), &source], &["--write"]);
}

#[test]
fn prompt_asks_before_it_removes_data() {
    browse("prompt", &[&Server::start(&[])], &["--write"]);
}

#[test]
fn the_manuals_read_only_user_opens_every_view() {
    let page = include_str!("../../../../../../docs/reference/monitoring.md");
    let line = page.lines().find(|line| line.starts_with("ACL SETUSER console ")).expect("the user");
    for program in [Program::ours(), Program::valkey()] {
        let server = Server::start_program(&program, &[]);
        assert_eq!(server.run(line).text(), "OK");
        browse("reader", &[&server], &["--user", "console", "-a", "secret"]);
    }
}

#[test]
fn sites_are_shown_with_their_links() {
    browse("sites", &Sites::start(3, &[]).unwrap().servers.iter().collect::<Vec<_>>(), &[]);
}

#[test]
fn a_cluster_is_watched_through_a_reshard_and_a_failover() {
    let cluster = Builder::ours().failure_timeout_ms(5000).cluster(3, 1);
    // The console is started with a primary that does not have the lowest address.
    let mut servers = cluster.primaries();
    servers.sort_by_key(|server| std::cmp::Reverse(server.port()));
    servers.push(&cluster.nodes[cluster.replica_of(servers[1])]);
    browse("cluster", &servers, &["--write"]);
}
