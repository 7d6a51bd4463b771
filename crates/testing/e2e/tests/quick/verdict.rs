//! What `doctor`, `top` and the console discover, and that they agree about it.

use e2e::{Builder, Server, wait};
use serde_json::Value;

use crate::support::console::Console;
use crate::support::doctor::run;
use crate::support::sites::Sites;

fn output(words: &[&str]) -> String {
    run(words).expect("the program is Rubellite").1
}

fn state(console: &Console) -> Value {
    serde_json::from_str(console.get("api/state").split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn column<'a>(rows: &'a Value, name: &str) -> Vec<&'a str> {
    rows.as_array().unwrap().iter().map(|row| row[name].as_str().unwrap()).collect()
}

#[test]
fn all_tools_show_every_site_and_the_problems_of_a_remote_one() {
    let Some(sites) = Sites::start(3, &[]) else { return };
    let port = sites.servers[0].port().to_string();
    sites.route(1, |to| to == 2);
    sites.servers[2].connect().expect("CONFIG SET slowlog-log-slower-than -1", "OK");

    let report: Value = serde_json::from_str(&output(&["doctor", &port, "--json"])).unwrap();
    let top = output(&["top", "--once", "-i", "0.1", &port]);
    let console = Console::start(&[&port]);
    let page = wait::until_some("a verdict", || Some(state(&console)).filter(|state| !state["verdict"].is_null()));
    for view in [&report, &page] {
        assert_eq!(column(&view["sites"], "name"), ["s0", "s1", "s2"]);
        assert_eq!(column(&view["sites"][1]["links"], "peer"), ["s0", "s2"]);
        let checks = column(&view["findings"], "check");
        assert!(checks.contains(&"site-peer-absent") && checks.contains(&"no-slow-log"), "{checks:?}");
        assert!(!checks.contains(&"site-nodes-differ"), "{checks:?}");
    }
    for text in ["site s2", "link to s2: down", "A site has no link to a peer", "The slow log is disabled"] {
        assert!(top.contains(text), "{text}: {top}");
    }
}

#[test]
fn a_site_that_refuses_the_login_is_reported_as_not_checked() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    sites.servers[0].connect().expect("ACL SETUSER local on >secret +@all", "OK");
    let text = output(&["doctor", &sites.servers[0].port().to_string(), "--user", "local", "-a", "secret"]);
    assert!(text.contains("Site s1, not checked") && text.contains("WRONGPASS"), "{text}");
    assert!(!text.contains("[out-of-reach]"), "{text}");
}

#[test]
fn the_password_is_not_sent_to_the_address_in_a_hello_message() {
    e2e::rubellite_only!("doctor");
    let server = Server::start(&[]);
    server.connect().expect("ACL SETUSER admin on >secret +@all &* ~*", "OK");
    // The announced server names a second one.
    let second = Server::start(&[]);
    let announced = Server::start(&["--replicaof", "127.0.0.1", &second.port().to_string()]);
    let mut publisher = server.connect();
    publisher.expect("CLIENT SETNAME sentinel-00000000-cmd", "OK");
    let port = server.port().to_string();
    let login = [port.as_str(), "--user", "admin", "-a", "secret"];
    let visits =
        || second.run("INFO commandstats").text().lines().find(|it| it.contains("acl|list")).map(str::to_owned);
    std::thread::scope(|scope| {
        let tools = scope.spawn(|| {
            for tool in [&["doctor"][..], &["top", "--once", "-i", "0.1"], &["upgrade"], &["adopt"]] {
                let before = visits();
                wait::until("a visit to the announced servers", || {
                    output(&[tool, &login].concat());
                    assert_eq!(announced.info("acl_access_denied_auth"), "0", "{tool:?}");
                    visits() != before
                });
            }
            let console = Console::start(&login);
            wait::until("a verdict", || !state(&console)["verdict"].is_null());
        });
        wait::until("the tools", || {
            publisher.run(&format!("PUBLISH __sentinel__:hello 127.0.0.1,{}", announced.port()));
            tools.is_finished()
        });
    });
    assert_eq!([announced, second].map(|server| server.info("acl_access_denied_auth")), ["0", "0"]);
}

#[test]
fn a_replica_in_the_directory_of_its_primary_shares_no_file() {
    e2e::rubellite_only!("doctor");
    let first = Server::start(&["--save", "3600 1"]);
    let (directory, port) = (first.folder().to_str().unwrap(), first.port().to_string());
    let second = Server::start(&["--save", "3600 1", "--dir", directory, "--replicaof", "127.0.0.1", &port]);
    let report = output(&["doctor", &second.port().to_string()]);
    assert!(!report.contains("[shared-files]"), "{report}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_that_its_sentinels_may_not_promote_is_no_successor() {
    e2e::rubellite_only!("doctor");
    let primary = Server::start(&["--repl-diskless-sync-delay", "0"]);
    let replica = Builder::ours().replica_of(&primary);
    let mut sentinel = replica.connect();
    sentinel.expect("ACL SETUSER watcher on nopass +@all -slaveof -config", "OK");
    sentinel.expect("AUTH watcher any", "OK");
    sentinel.expect("CLIENT SETNAME sentinel-00000000-cmd", "OK");
    let report = || output(&["doctor", &primary.port().to_string()]);
    let text = report();
    assert!(text.contains("[no-successor]") && text.contains("SETUSER watcher +slaveof"), "{text}");
    sentinel.expect("ACL SETUSER watcher +slaveof +config|rewrite", "OK");
    assert!(!report().contains("[no-successor]"));
}
