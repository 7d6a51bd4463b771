//! The format of `INFO`, as monitoring plugins parse it.

use std::collections::BTreeSet;

use e2e::{Builder, Program, Server, wait};

/// The names of the fields whose lines have a second colon, without their numbers.
fn with_colons(server: &Server) -> BTreeSet<String> {
    let page = server.run("INFO everything").text().to_owned();
    let fields = page.lines().filter_map(|line| line.split_once(':')).filter(|(_, value)| value.contains(':'));
    fields.map(|(name, _)| name.trim_end_matches(|it: char| it.is_ascii_digit()).to_owned()).collect()
}

/// The Python plugin of collectd splits each line into exactly two parts.
#[test]
fn a_line_has_one_colon_in_the_topologies_of_redis() {
    let builder = Builder::ours().arguments(&["--appendonly", "yes"]);
    let primary = builder.server();
    let (replica, sentinel) = (builder.online_replica_of(&primary), Builder::ours().sentinel_of(&primary, 1));
    if Program::ours().is_rubellite() {
        wait::until("a hello", || primary.run("INFO").text().contains("sentinel_watcher0"));
    }
    for server in [&primary, &replica, &builder.node()] {
        assert_eq!(with_colons(server), BTreeSet::new());
    }
    assert_eq!(with_colons(&sentinel), BTreeSet::from(["master".to_owned()]), "as in Redis");
}

/// Released fields that scripts and tools read keep their addresses. A new field must not have one with a colon.
#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn no_further_field_of_a_group_has_a_second_colon() {
    const RELEASED: &[&str] = &["group_address", "group_members", "group_primary", "group_report", "group_waiting_for"];
    e2e::rubellite_only!("groups are ours");
    let group = Builder::ours().members(3);
    group.settle();
    for server in &group.servers {
        let mut fields = with_colons(server);
        fields.retain(|name| !RELEASED.contains(&name.as_str()));
        assert_eq!(fields, BTreeSet::new());
    }
}
