//! `status`, `wait` and the end of a task have one verdict.

use e2e::{Builder, Server, members, wait};

use crate::support::doctor::run;

fn tool(words: &[&str], server: &Server) -> (i32, String) {
    run(&[words, &[&server.address().to_string(), "--user", "_member", "-a", "between"]].concat()).unwrap()
}

#[track_caller]
fn assert_exits(words: &[&str], server: &Server, code: i32, text: &str) {
    let (actual, output) = tool(words, server);
    assert!(actual == code && output.contains(text), "{words:?}: exit code {actual}:\n{output}");
}

/// `status` asks once, so it also reports a member that a busy machine has delayed.
#[track_caller]
fn assert_verdict(server: &Server, code: i32, text: &str) {
    assert_exits(&["wait"], server, code, text);
    wait::until(
        "the same verdict",
        || matches!(tool(&["status"], server), (it, output) if it == code && output.contains(text)),
    );
}

/// A running server becomes a group with two new members. Each has its own lines.
fn grow(first: &str, others: &str) -> Vec<Server> {
    let plan = |lines: &str, at| Builder::ours().config_file().shared("between").config(lines).plan_member(at);
    let mut servers = vec![plan(first, 0), plan(others, 1), plan(others, 2)];
    let list = members::list(&Vec::from_iter(&servers));
    servers[1..].iter_mut().for_each(|it| it.add_arguments(&["--group", &list]));
    servers.iter_mut().for_each(Server::boot);
    servers[0].connect().expect(&format!("CONFIG SET group '{list}'"), "OK");
    servers
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_primary_without_the_archive_of_its_replicas_is_not_whole() {
    e2e::rubellite_only!("groups");
    let archive = tempfile::tempdir().unwrap();
    let servers = grow("", &format!("archive-url file://{}", archive.path().display()));
    assert_verdict(&servers[1], 1, "has no archive-url");
    assert_exits(&["doctor"], &servers[1], 1, "it has no archive-url");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_password_of_the_first_server_leaves_with_it() {
    e2e::rubellite_only!("groups");
    let servers = grow("requirepass former", "user default off");
    assert_verdict(&servers[1], 0, "is whole");
    servers[1].wait_for_info("shared_config_enabled_users", "default");
    let mut new = Builder::ours().shared("between").config("user default off").plan_member(3);
    new.add_arguments(&["--group", &members::list(&[&new, &servers[1], &servers[2]])]);
    new.boot();
    let [old, new_address] = [&servers[0], &new].map(|it| it.address().to_string());
    assert_exits(&["group", "replace", "--old", &old, "--new", &new_address, "--apply"], &servers[1], 0, "turn off");
    assert!(new.run("AUTH former").is_error());
    new.connect().expect("ACL SETUSER default on", "OK");
    assert_verdict(&new, 1, "ACL SETUSER default off");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_foreign_replica_is_a_warning_and_a_missing_zone_is_not() {
    e2e::rubellite_only!("groups");
    let group = Builder::ours().shared("between").members(3);
    let primary = &group.servers[group.primary()];
    let replica = Builder::ours().password("its-own").server();
    replica.connect().expect("CONFIG SET primaryauth ''", "OK");
    replica.follow(primary.port());
    replica.wait_for_sync();
    assert_verdict(primary, 0, &format!("the replica {} is not known to run Rubellite", replica.address()));
    primary.connect().expect("CONFIG SET availability-zone a", "OK");
    assert_verdict(primary, 1, "has no availability-zone");
}
