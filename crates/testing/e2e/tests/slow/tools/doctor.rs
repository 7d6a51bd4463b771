//! The remedies of `rubellite doctor`, applied to Rubellite, Redis and Valkey.

use std::collections::BTreeSet;
use std::process::Command;

use e2e::{Builder, Output, Program, Server, wait};
use serde_json::Value;

use crate::support::doctor::{rubellite, run};

#[test]
fn a_remedy_does_away_with_its_finding() {
    let all = std::iter::once(Program::ours()).chain(Program::peers());
    for program in all {
        let server = Server::start_program(&program, &["--appendonly", "no", "--enable-debug-command", "no"]);
        server.run("SET key value");
        let place = format!("127.0.0.1:{}", server.port());
        let Some((code, text)) = run(&["doctor", &place]) else { return };
        assert!(code == 1 && text.contains("[nothing-kept]"), "{}: {text}", program.name);
        let remedy = text.lines().find_map(|line| line.trim().strip_prefix("> rubellite cli "));
        let words = remedy.filter(|words| words.ends_with("CONFIG SET appendonly yes")).expect("a command");
        let words: Vec<&str> = std::iter::once("cli").chain(words.split(' ')).collect();
        assert_eq!(run(&words).map(|(_, reply)| reply).as_deref(), Some("OK\n"));
        let (_, text) = run(&["doctor", &place, "--json"]).expect("our program");
        assert!(
            !text.contains("nothing-kept") && text.starts_with("{\"servers\":[{\"address\":\"127.0.0.1:"),
            "{text}"
        );
    }
}

#[test]
fn the_remedies_give_a_replica_the_users_and_settings_of_its_primary() {
    let Some(tool) = rubellite(&[]) else { return };
    for program in std::iter::once(Program::ours()).chain(Program::peers()) {
        let primary = Server::start_program(&program, &["--notify-keyspace-events", "Ex"]);
        let replica = Builder::of(&program).replica_of(&primary);
        let remedies = || {
            let (_, text) = run(&["doctor", &primary.port().to_string(), "--json"]).expect("our program");
            let report: Value = serde_json::from_str(&text).unwrap();
            let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
            let findings = items(&report["findings"]).into_iter().filter(|it| it["check"] == "replica-differs");
            let remedies = findings.flat_map(|it| items(&it["cases"])).flat_map(|case| items(&case["do"]));
            remedies.filter_map(|remedy| Some(remedy["run"].as_str()?.to_owned())).collect::<Vec<_>>()
        };
        for user in ["\"$(missing);\"", "rotated", "limited"] {
            primary.connect().expect(&format!("ACL SETUSER {user} on >secret ~app:* &news +@read -keys"), "OK");
        }
        replica.connect().expect("ACL SETUSER rotated on >former ~app:* &news +@read -keys", "OK");
        replica.connect().expect("ACL SETUSER limited on >secret ~other:* +get", "OK");
        let commands = remedies();
        assert_eq!(commands.len(), 4, "{}: {commands:?}", program.name);
        for line in commands {
            let mut shell = Command::new("sh");
            shell.arg("-c").arg(line.replacen("rubellite", "\"$0\"", 1).replace("<password>", "secret"));
            shell.arg(tool.get_program());
            assert_eq!(Output::of(shell).stdout, "OK\n", "{}: {line}", program.name);
        }
        assert_eq!(remedies(), [""; 0], "{}", program.name);
        for user in ["\"$(missing);\"", "rotated", "limited"] {
            let mut client = replica.connect();
            client.expect(&format!("AUTH {user} secret"), "OK");
            assert!(!client.run("GET app:1").is_error(), "{}: {user}", program.name);
        }
    }
}

/// The checks that find something, except for those that depend on the load of this machine.
fn checks(server: &Server) -> BTreeSet<String> {
    let (_, text) = run(&["doctor", &server.address().to_string(), "--json"]).expect("our program");
    let report: Value = serde_json::from_str(&text).expect(&text);
    let names = report["findings"].as_array().unwrap().iter().map(|finding| finding["check"].as_str().unwrap());
    names.filter(|name| !["slow-disk", "long-pauses", "swapped"].contains(name)).map(str::to_owned).collect()
}

/// Waits until `cause` is the only finding beside those of the healthy deployment.
#[track_caller]
fn wait_for_only(cause: &str, healthy: &BTreeSet<String>, seed: &Server) {
    let added = || Vec::from_iter(checks(seed).difference(healthy).cloned());
    wait::until(|| format!("only {cause}, not {:?}", added()), || added() == [cause]);
}

#[test]
fn a_dead_server_under_sentinels_is_one_finding() {
    e2e::rubellite_only!("doctor");
    let mut group = Builder::ours().durable().failure_timeout_ms(2000).group(1, 3);
    let healthy = checks(&group.sentinels[0]);
    group.servers[0].kill();
    let primary = group.wait_for_successor(0);
    group.servers[primary].wait_for_info("durability_copies", "1");
    wait_for_only("out-of-reach", &healthy, &group.sentinels[0]);

    // No replica is left to promote.
    group.servers[0].boot();
    group.settle();
    group.servers[0].run("CONFIG SET replica-priority 0");
    let healthy = checks(&group.sentinels[0]);
    group.servers[primary].kill();
    wait_for_only("watched-down", &healthy, &group.sentinels[0]);
}

#[test]
fn a_dead_cluster_node_is_one_finding() {
    e2e::rubellite_only!("doctor");
    let mut cluster = Builder::ours().durable().failure_timeout_ms(2000).cluster(3, 1);
    let owner = cluster.owner("key");
    let (successor, healthy) = (cluster.replica_of(&cluster.nodes[owner]), checks(&cluster.nodes[owner]));
    cluster.nodes[owner].kill();
    cluster.nodes[successor].wait_for_info("role", "master");
    cluster.nodes[successor].wait_for_info("durability_copies", "1");
    wait_for_only("nodes-failed", &healthy, &cluster.nodes[successor]);
}
