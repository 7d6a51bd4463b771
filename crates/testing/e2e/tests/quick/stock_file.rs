//! A stock `redis.conf` in a group or named cluster.

use std::fs;

use e2e::{Builder, Members, Output, Program, Server, wait};

use crate::support::topology::Topology;

const STOCK: &str = "repl-diskless-sync-delay 5\nappendonly no\nappendfsync everysec\n\
    client-output-buffer-limit normal 0 0 0\nclient-output-buffer-limit replica 256mb 64mb 60\n\
    client-output-buffer-limit pubsub 32mb 8mb 60\n";
const ALL: &str = "appendonly,appendfsync,repl-diskless-sync-delay,client-output-buffer-limit";
const BOTH: &str = "appendonly,appendfsync";

fn write_file(server: &Server, lines: &str) {
    fs::write(server.file("server.conf"), format!("port {}\nbind 127.0.0.1\n{lines}", server.port())).unwrap();
}

fn plan() -> Server {
    let server = Server::prepare_member_file("server.conf", "");
    write_file(&server, STOCK);
    server
}

fn weakened(server: &Server) -> String {
    server.info("group_weakened") + &server.info("cluster_weakened")
}

/// A member whose group is never founded, and nodes of named clusters with and without a shared configuration.
fn lone_nodes(check: impl Fn(Server)) {
    let mut members = Members { servers: vec![plan(), plan(), plan()] };
    let list = members.list();
    let roles = [&["--group", &list][..], &["--cluster", "shop"], &["--cluster", "shop", "--shared-config", "no"]];
    for arguments in roles {
        // The two others stay absent, so the cluster nodes have ports outside the list.
        let mut server = if arguments[0] == "--group" { members.servers.remove(0) } else { plan() };
        server.add_arguments(arguments);
        check(server);
    }
}

fn restart_with(server: &mut Server, lines: &str) -> String {
    write_file(server, lines);
    server.kill_and_restart();
    weakened(server)
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_server_with_a_stock_file_grows_into_a_group_that_survives_a_crash() {
    e2e::rubellite_only!("groups");
    let mut group = Members { servers: vec![plan(), plan(), plan()] };
    let list = group.list();
    group.servers[0].boot();
    assert_eq!([group.servers[0].info("aof_enabled"), group.servers[0].info("config_ignored")], ["0", ""]);
    group.servers[0].connect().expect(&format!("CONFIG SET group '{list}'"), "OK");
    for member in &mut group.servers[1..] {
        member.add_arguments(&["--group", &list]);
        member.boot();
    }
    let primary = &group.servers[group.settle()];
    wait::until("a write", || primary.read("SET key 1").to_string() == "OK");
    primary.wait_for_info("aof_rewrite_in_progress", "0");
    for is_restarted in [false, true] {
        if is_restarted {
            group.servers.iter_mut().for_each(Server::kill);
            group.servers.iter_mut().for_each(Server::boot);
        }
        for member in &group.servers {
            assert_eq!([weakened(member), member.info("config_ignored")], ["", ALL]);
            member.wait_for_log("these lines of a stock redis.conf are ignored: 'appendonly no', ");
        }
    }
    let primary = &group.servers[group.settle()];
    wait::until("the key", || primary.read("GET key").to_string() == "\"1\"");
    assert!(!primary.info("shared_config_items").contains("client-output-buffer-limit"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_stock_line_is_ignored_until_it_is_repeated_or_rewritten() {
    e2e::rubellite_only!("groups");
    lone_nodes(|mut server| {
        server.boot();
        assert_eq!([weakened(&server), server.info("config_ignored")], ["", ALL]);
        assert_eq!(restart_with(&mut server, &STOCK.replace("256mb", "1gb")), "");
        assert_eq!(restart_with(&mut server, &STOCK.replace("appendfsync everysec", "")), "");
        assert_eq!(restart_with(&mut server, &"appendfsync everysec\n".repeat(2)), "appendfsync");
        assert_eq!(restart_with(&mut server, STOCK), "");

        server.connect().expect("CONFIG REWRITE", "OK");
        server.kill_and_restart();
        assert_eq!(restart_with(&mut server, &STOCK.replace("delay 5", "delay 0")), "");

        server.connect().expect("CONFIG SET appendonly no", "OK");
        server.connect().expect("CONFIG REWRITE", "OK");
        server.kill_and_restart();
        assert_eq!([weakened(&server), server.info("config_ignored")], ["appendonly", ""]);
        assert_eq!(restart_with(&mut server, STOCK), "");
    });
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_node_that_has_joined_without_all_four_lines_obeys_them() {
    e2e::rubellite_only!("groups");
    lone_nodes(|mut server| {
        write_file(&server, &STOCK.replace("repl-diskless-sync-delay 5", ""));
        server.boot();
        assert_eq!(weakened(&server), BOTH);
        if server.info("cluster_enabled") == "1" {
            // A node has joined once it has a roster.
            server.connect().expect("CLUSTER ADDSLOTSRANGE 0 16383", "OK");
            server.connect().expect("DURABILITY FORCE", "OK");
        }
        let files = ["group.state".to_owned(), format!("durability-{}.state", server.port())];
        wait::until("a state file", || files.iter().any(|name| server.file(name).exists()));
        assert_eq!(restart_with(&mut server, STOCK), BOTH);
    });
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_lost_baseline_does_not_turn_off_the_aof() {
    e2e::rubellite_only!("groups");
    lone_nodes(|mut server| {
        server.boot();
        wait::until("an AOF", || server.file("appendonlydir/appendonly.aof.manifest").exists());
        server.kill();
        fs::remove_file(server.file("shared.baseline")).unwrap();
        server.boot();
        assert_eq!(weakened(&server), "");
    });
}

#[test]
fn a_durable_node_ignores_the_lines_once_its_cluster_gets_a_name() {
    e2e::rubellite_only!("named clusters");
    let mut node = Builder::ours().config_file().config(STOCK).config("durability replicated").node();
    assert_eq!(node.info("aof_enabled"), "0");
    node.add_arguments(&["--cluster", "shop"]);
    node.kill_and_restart();
    assert_eq!([weakened(&node), node.info("config_ignored")], ["", ALL]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn wait_and_status_name_weak_settings() {
    let Some(mut topology) = Topology::new() else { return };
    topology.start(&Program::ours(), 3, "group");
    let outputs = || {
        let mut wait = Program::ours().by_own_name();
        wait.args(["group", "wait", &format!("127.0.0.1:{}", topology.base_port)]);
        [Output::of(wait).success(), topology.run(&["status"]).stdout]
    };
    outputs().iter().for_each(|text| assert!(!text.contains("group_weakened"), "{text}"));
    topology.connect(1).expect("CONFIG SETLOCAL appendfsync everysec", "OK");
    outputs().iter().for_each(|text| assert_eq!(text.matches("has group_weakened:appendfsync.").count(), 1, "{text}"));
}
