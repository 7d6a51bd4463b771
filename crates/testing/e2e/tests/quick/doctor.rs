//! `rubellite doctor` and `rubellite top`, as those use them who run a server: ours, Valkey, Redis.

use e2e::{Builder, Connection, Server, wait};

use crate::support::doctor::{rubellite, run};
use crate::support::terminal::Terminal;
use crate::support::topology::Topology;

#[test]
fn what_may_not_be_seen_is_told_and_who_cannot_be_seen_at_all() {
    let server = Server::start(&[]);
    server.run("ACL SETUSER watcher on >secret -@all +info +ping");
    let place = format!("127.0.0.1:{}", server.port());
    let Some((_, text)) = run(&["doctor", &place, "--user", "watcher", "-a", "secret"]) else { return };
    assert!(text.contains("Not checked:") && text.contains("CONFIG GET *: NOPERM"), "{text}");
    assert!(!text.contains("secret"));
    let (code, text) = run(&["doctor", &place, "--user", "watcher", "-a", "wrong"]).expect("our program");
    assert!(code == 2 && text.starts_with(&format!("rubellite doctor: {place}: WRONGPASS")), "{text}");
    drop(server);
    for tool in ["doctor", "top"] {
        let (code, text) = run(&[tool, &place]).expect("our program");
        assert_eq!((code, text), (2, format!("rubellite {tool}: {place}: Connection refused\n")));
    }
}

#[test]
fn replicas_and_sentinels_are_found_from_any_of_them() {
    let primary = Server::start(&[]);
    let replica = Builder::ours().replica_of(&primary);
    primary.wait_for_info("connected_slaves", "1");
    for server in [&primary, &replica] {
        let Some((_, text)) = run(&["doctor", &server.port().to_string()]) else { return };
        for port in [primary.port(), replica.port()] {
            assert!(text.contains(&format!("127.0.0.1:{port}  ")), "{text}");
        }
        assert!(text.contains("[empty-restart]") && text.contains("[nobody-watches]"), "{text}");
    }
    let (code, text) = run(&["top", "--once", "-i", "0.2", &replica.port().to_string()]).expect("our program");
    assert!(code == 0 && text.contains(&format!("127.0.0.1:{} ", primary.port())), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
}

#[test]
fn top_does_not_count_its_own_commands() {
    let primary = Server::start(&[]);
    let _replica = Builder::ours().replica_of(&primary);
    let Some((_, text)) = run(&["top", "--once", "-i", "0.2", &primary.port().to_string()]) else { return };
    assert!(text.contains("\n 0 ops/s") && !text.contains("\ninfo ") && !text.contains("slowlog|get"), "{text}");
}

#[test]
fn a_replica_limit_that_turns_off_throttling_is_reported() {
    let primary = Server::start(&[]);
    let _replica = Builder::ours().replica_of(&primary);
    let is_reported = || Some(run(&["doctor", &primary.port().to_string()])?.1.contains("[throttling-off]"));
    let Some(before) = is_reported() else { return };
    // These are the values that `CONFIG GET` shows by default.
    primary.run("CONFIG SET client-output-buffer-limit \"replica 256mb 64mb 60\"");
    assert_eq!((before, is_reported()), (false, Some(true)));
}

#[test]
fn a_server_that_goes_is_away_until_it_is_back() {
    let mut server = Server::start(&[]);
    let place = format!("127.0.0.1:{}", server.port());
    let Some(command) = rubellite(&["top", &place, "-i", "0.1"]) else { return };
    let home = tempfile::tempdir().expect("a folder for dotfiles");
    let mut terminal = Terminal::run(&command, home.path());
    terminal.wait_for("ops/s");
    terminal.wait_for("primary");
    // A key is a user's text: it stays text.
    let mut connection = server.connect();
    connection.expect("CONFIG SET slowlog-log-slower-than 0", "OK");
    // Nothing is noted behind it, or the questions of `top` push it off the screen in a second.
    let last = [vec!["SET", "\x1b[2Jkey", "1"], vec!["CONFIG", "SET", "slowlog-log-slower-than", "-1"]];
    let replies = connection.pipeline(&last).expect("two replies");
    assert!(replies.iter().all(|reply| reply.to_string() == "OK"), "{replies:?}");
    terminal.press("4");
    terminal.wait_for(r"SET \x1b[2Jkey");
    terminal.press("1");
    server.kill();
    terminal.wait_for("retrying: Connection refused");
    server.boot();
    terminal.wait_until("the server", |screen| screen.contains("primary") && !screen.contains("unreachable"));
    terminal.press("q");
    assert_eq!(terminal.end(), Some(0));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn passwords_that_only_open_links_survive_are_reported_without_a_failed_login() {
    if rubellite(&[]).is_none() {
        return;
    }
    let group = Builder::ours().password("first").config_file().group(1, 1);
    let (primary, replica, sentinel) = (&group.servers[0], &group.servers[1], &group.sentinels[0]);
    let mut admin = sentinel.connect();
    admin.expect("ACL SETUSER default off", "OK");
    admin.expect("ACL SETUSER watcher on >watch &* +@all", "OK");
    let port = sentinel.port().to_string();
    let report = |password| {
        let words = ["doctor", &port, "-a", password, "--sentinel-user", "watcher", "--sentinel-pass", "watch"];
        run(&words).expect("our program").1.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let text = report("first");
    assert!(text.contains(&format!(":{} Rubellite", replica.port())) && !text.contains("Not checked"), "{text}");
    assert!(["[login-fails]", "[unsaved-users]", "[replica-"].iter().all(|name| !text.contains(name)), "{text}");

    let mut clients = [primary.connect(), replica.connect()];
    clients.iter_mut().for_each(|client| client.expect("ACL SETUSER default >second <first", "OK"));
    let text = report("second");
    for expected in ["[login-fails]", "primaryauth is not a password", "auth-pass is not a password", "[unsaved-users]"]
    {
        assert!(text.contains(expected), "{expected}: {text}");
    }

    admin.expect("SENTINEL SET myprimary auth-pass second", "OK");
    for client in &mut clients {
        client.expect("CONFIG SET primaryauth second", "OK");
        client.expect("CONFIG REWRITE", "OK");
    }
    let text = report("second");
    assert!(!text.contains("[login-fails]") && !text.contains("[unsaved-users]"), "{text}");
    assert!(admin.run("ACL LOG").items().is_empty());
}

#[test]
fn the_suggested_memory_limit_ends_the_finding() {
    let server = Server::start(&[]);
    server.run("SETRANGE big 8000000 x");
    server.run("CONFIG SET maxmemory 1mb");
    let report = || run(&["doctor", &server.port().to_string()]).map(|(_, text)| text);
    let Some(text) = report() else { return };
    let (_, finding) = text.split_once("[memory-full]").expect(&text);
    let remedy = finding.lines().find_map(|line| line.find("CONFIG SET maxmemory ").map(|at| &line[at..]));
    server.connect().expect(remedy.expect(&text), "OK");
    server.connect().expect("SET key value", "OK");
    assert!(!report().unwrap().contains("[memory-full]"), "{text}");
}

#[test]
fn a_directory_that_is_deleted_later_is_reported() {
    e2e::rubellite_only!("doctor");
    let parent = tempfile::tempdir().expect("a directory");
    let dir = parent.path().join("data");
    std::fs::create_dir(&dir).unwrap();
    let server = Server::start(&["--save", "3600 1", "--dir", dir.to_str().unwrap()]);
    let report = || run(&["doctor", &server.port().to_string()]).expect("our program").1;
    assert!(!report().contains("[dir-unwritable]"), "{}", report());
    std::fs::remove_dir_all(&dir).unwrap();
    server.wait_for_log(&format!("Cannot create files in {}", dir.display()));
    assert!(report().contains("[dir-unwritable]") && server.info("dir_status") == "deleted", "{}", report());
}

#[test]
fn a_replica_that_waits_for_its_first_sync_is_a_notice() {
    let primary = Server::start(&["--save", "3600 1", "--repl-diskless-sync-delay", "600"]);
    let replica = Server::start(&[]);
    replica.run(&format!("REPLICAOF 127.0.0.1 {}", primary.port()));
    primary.wait_for_info("connected_slaves", "1");
    let Some((_, text)) = run(&["doctor", &primary.port().to_string()]) else { return };
    assert!(text.contains("NOTICE   A replica is in its first sync"), "{text}");
    assert!(["[link-down]", "[replica-late]", "[no-successor]"].iter().all(|name| !text.contains(name)), "{text}");
}

/// Findings may concern the machine that runs the test, so only they may decide the exit code.
fn report(server: &Server) -> serde_json::Value {
    let (code, text) = run(&["doctor", &server.port().to_string(), "--json"]).expect("our program");
    let report: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(code, i32::from(report["findings"] != serde_json::json!([])), "{report}");
    report
}

#[test]
fn a_server_with_the_defaults_gets_a_notice_that_is_no_finding() {
    e2e::rubellite_only!("doctor");
    let server = Server::start(&[]);
    let found = report(&server);
    assert_eq!(found["notices"][0]["cases"][0]["fact"], "no password, no memory limit, no AOF");
    assert!(!found["findings"].to_string().contains("unsafe-defaults"), "{found}");
    let (_, text) = run(&["doctor", &server.port().to_string()]).expect("our program");
    assert!(text.contains("NOTICE   A server has defaults") && text.contains("CONFIG SET appendonly yes"), "{text}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_client_that_writes_at_the_own_port_of_a_member_is_named() {
    e2e::rubellite_only!("groups");
    let group = Builder::ours().members(3);
    let primary = &group.servers[group.primary()];
    let front = |member| Connection::open_at(e2e::members::front(member)).ok();
    let mut clients = Vec::from_iter(group.servers.iter().map(|it| wait::until_some("the group port", || front(it))));
    clients.iter_mut().for_each(|client| client.expect("SET key value", "OK"));
    let mut direct = primary.connect();
    direct.expect("CLIENT SETNAME direct", "OK");
    assert!(!report(primary)["notices"].to_string().contains("writes-at-own-port"));
    direct.expect("SET key value", "OK");
    let address = direct.reader().get_ref().local_addr().unwrap();
    assert_eq!(report(primary)["notices"][1]["cases"][0]["fact"], format!("{address} (direct)"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn cluster_nodes_have_the_names_that_they_announce() {
    e2e::rubellite_only!("doctor");
    let mut cluster = Builder::ours().config("cluster-announce-hostname localhost").cluster(3, 0);
    wait::until("the names", || cluster.nodes[0].run("CLUSTER NODES").text().matches(",localhost").count() == 3);
    cluster.nodes[2].kill();
    let found = report(&cluster.nodes[0]);
    for node in &cluster.nodes {
        assert!(found["servers"].to_string().contains(&format!("localhost:{}", node.port())), "{found}");
        assert!(!found.to_string().contains(&format!("127.0.0.1:{}", node.port())), "{found}");
    }
}

#[test]
fn a_directory_of_up_is_checked_through_a_server_that_runs() {
    let Some(topology) = Topology::new() else { return };
    topology.up().success();
    assert!(topology.connect(0).call(&["SHUTDOWN", "NOSAVE"]).is_err());
    let output = topology.run(&["doctor"]);
    assert!(output.status.code() == Some(1) && output.stdout.contains("[out-of-reach]"), "{output:?}");
}
