//! `shared-config yes` with real processes. `service` tests its refusals, and the simulator its failovers.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use e2e::cluster::{Cluster, manage};
use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Access, Builder, Connection, Server, wait};

use crate::support::admits;

/// Appends through the primary as the user `app`.
fn start_load(primary: &Server, password: &str) -> Load {
    let access = Access { login: Some(("app", password.to_owned())), ..Access::default() };
    Load::start(Endpoint { access, ..Endpoint::fixed(primary) }, [Job::append(keys(password, 10))])
}

fn wipe(server: &Server) {
    for name in ["shared.state", "shared.receipt"] {
        fs::remove_file(server.file(name)).unwrap();
    }
}

fn set_member_password(server: &mut Server, passwords: &str) {
    let mut connection = server.connect();
    connection.expect(&format!("CONFIG SET member-password '{passwords}'"), "OK");
    connection.expect("CONFIG REWRITE", "OK");
    server.set_member_password(passwords);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn passwords_are_rotated_under_load_while_a_node_is_away() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().config_file().config("appendonly yes; requirepass unused").shared("old-member");
    let mut group = builder.durable().config("durability-timeout 5000").group(2, 3);
    group.servers[0].connect().expect("ACL SETUSER app on >first ~* +@all", "OK");
    let mut first = start_load(&group.servers[0], "first");
    first.wait_for(10);
    assert!(group.servers[2].shut_down("").success());

    group.servers[..2].iter_mut().for_each(|server| set_member_password(server, "new-member old-member"));
    group.servers[1].connect().expect("ACL SETUSER app >second", "OK");
    let mut second = start_load(&group.servers[0], "second");
    assert_eq!(first.finish(), []);
    group.servers[1].connect().expect("ACL SETUSER app <first", "OK");

    // It knows neither new password.
    group.servers[2].boot();
    assert!(!admits(&group.servers[2], "app", "first"));
    group.servers[2].wait_for_sync();
    wait::until("the new password", || admits(&group.servers[2], "app", "second"));
    assert!(!admits(&group.servers[2], "app", "first"));

    set_member_password(&mut group.servers[2], "new-member old-member");
    for sentinel in &mut group.sentinels {
        assert!(sentinel.shut_down("").success());
        let file = sentinel.file("sentinel.conf");
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("old-member", "new-member")).unwrap();
        sentinel.boot();
    }
    group.servers.iter_mut().for_each(|server| set_member_password(server, "new-member"));
    for server in &group.servers {
        assert!(!admits(server, "_member", "old-member"));
        wait::until("a Sentinel to be connected", || server.read("CLIENT KILL USER _member").integer() > 0);
    }
    group.settle();
    assert_eq!(second.finish(), []);

    group.servers.iter().for_each(|server| server.wait_for_info("durability_member", "1"));
    let successor = group.fail_over();
    wait::until("the successor to lead", || admits(&group.servers[successor], "app", "second"));
    assert!(!admits(&group.servers[successor], "app", "first"));
}

#[test]
fn a_replica_with_other_users_cannot_make_the_first_table() {
    e2e::rubellite_only!("shared-config");
    let primary = Builder::ours().config("requirepass first").shared("member").server();
    let replica = Builder::ours().shared("member").online_replica_of(&primary);
    let reply = replica.run("ACL SETUSER app on >app").to_string();
    assert!(reply.contains("ERR The users are not shared yet") && !reply.contains("UNCONFIRMED"), "{reply}");
    assert!(!admits(&primary, "default", "other") && !admits(&primary, "app", "app"));

    primary.connect().expect("ACL SETUSER app on >app", "OK");
    replica.connect().expect("ACL SETUSER app >second", "OK");
    assert!(admits(&primary, "app", "second") && !admits(&replica, "default", "other"));
}

#[test]
fn hashes_are_in_the_private_state_file_and_nowhere_else() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().config("appendonly yes; loglevel debug; slowlog-log-slower-than 0").shared("member");
    let primary = builder.server();
    let (replica, mut monitor) = (builder.online_replica_of(&primary), primary.connect());
    monitor.expect("MONITOR", "OK");
    replica.connect().expect("ACL SETUSER app on >app-password", "OK");
    let hash = replica.run("ACL LIST").to_string().split('#').nth(1).unwrap()[..64].to_owned();
    primary.connect().expect("SET last 1", "OK");
    let mut seen = String::new();
    while !seen.contains("last") {
        seen += &monitor.receive().unwrap().text();
    }
    for server in [&primary, &replica] {
        server.connect().expect("SAVE", "OK");
        let aof = fs::read_dir(server.file("appendonlydir")).unwrap().map(|entry| entry.unwrap().path());
        let files = aof.chain([server.file("dump.rdb")]).filter_map(|path| fs::read(path).ok());
        seen.extend(files.map(String::from_utf8_lossy_owned));
        seen += &(server.run("SLOWLOG GET -1").to_string() + &server.log());
        let state = server.file("shared.state");
        assert!(fs::read_to_string(&state).unwrap().contains(&hash));
        assert_eq!(fs::metadata(state).unwrap().permissions().mode() & 0o777, 0o600);
    }
    assert!(seen.contains("SYNCCONFIG") && !seen.contains(&hash) && !seen.contains("app-password"), "{seen}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_chain_of_replicas_passes_changes_on_and_refills_a_wiped_primary() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().tls().shared("member");
    let mut primary = builder.server();
    let middle = builder.online_replica_of(&primary);
    let last = builder.online_replica_of(&middle);
    last.connect().expect("CONFIG SET maxmemory 1gb", "OK");
    assert_eq!(primary.info("maxmemory"), "1073741824");
    last.wait_for_info("maxmemory", "1073741824");

    primary.kill();
    wipe(&primary);
    primary.boot();
    primary.wait_for_info("maxmemory", "1073741824");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_cluster_takes_changes_through_the_proxy_while_a_replica_is_down() {
    e2e::rubellite_only!("shared-config");
    let mut cluster = Builder::ours().config("requirepass unused").shared("member").cluster(3, 1);
    let proxy = cluster.proxy(&["--upstream-user", "_member", "--upstream-password", "member"]);
    let mut client = Connection::open(proxy.port()).unwrap();
    wait::until("the proxy to find the cluster", || !client.run("AUTH _member member").is_error());
    // The proxy repeats each of these on every node.
    client.expect("ACL SETUSER app on >first (+get ~a)", "OK");
    client.expect("ACL SETUSER other on", "OK");
    let away = cluster.replica_of(cluster.primaries()[0]);
    cluster.nodes[away].kill();
    client.expect("ACL SETUSER app >second <first", "OK");
    assert_eq!(client.run("ACL DELUSER other").integer(), 1);

    cluster.nodes[away].boot();
    for node in &cluster.nodes {
        node.wait_for_info("shared_config_status", "ok");
        node.wait_for_info("shared_config_version", "4");
        wait::until("the new password", || admits(node, "app", "second"));
        assert!(!admits(node, "app", "first"));
        assert_eq!(node.run("ACL LIST").to_string().matches("+get").count(), 1);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_new_replica_and_its_own_replica_take_an_empty_value() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().shared("member");
    let (primary, new) = (builder.server(), builder.server());
    let last = builder.online_replica_of(&new);
    new.connect().expect("CONFIG SET maxmemory 1gb", "OK");
    new.connect().expect("CONFIG SET requirepass secret", "OK");
    new.follow(primary.port());
    for server in [&new, &last, &primary] {
        server.wait_for_info("shared_config_version", "0");
        server.wait_for_info("shared_config_status", "ok");
        server.wait_for_info("maxmemory", "0");
    }
    assert!(!admits(&new, "default", "wrong"), "it has not become open");
    new.wait_for_log("kept in shared.state.replaced");
    let kept = new.file("shared.state.replaced");
    wait::until("the former value", || fs::read_to_string(&kept).is_ok_and(|it| it.contains("maxmemory")));
    assert_eq!(fs::metadata(kept).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_older_or_missing_file_stops_the_start_and_no_replica_goes_back() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().shared("member");
    let mut primary = builder.server();
    let (replica, state) = (builder.online_replica_of(&primary), primary.file("shared.state"));
    primary.connect().expect("ACL SETUSER fired on >secret", "OK");
    let old = fs::read(&state).unwrap();
    assert_eq!(primary.run("ACL DELUSER fired").integer(), 1);
    primary.kill();
    fs::remove_file(&state).unwrap();
    for problem in ["it is missing", "it has the older version 1"] {
        primary.spawn();
        assert_eq!(primary.wait_for_end().code(), Some(1));
        assert!(primary.log().contains(problem), "{}", primary.log());
        fs::write(&state, &old).unwrap();
    }

    fs::remove_file(primary.file("shared.receipt")).unwrap();
    primary.boot();
    primary.wait_for_info("shared_config_version", "2");
    replica.wait_for_info("shared_config_status", "ok");
    assert!(!admits(&primary, "fired", "secret") && !admits(&replica, "fired", "secret"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_keeps_its_users_if_its_wiped_primary_has_begun_another_value() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().shared("member");
    let mut primary = builder.server();
    let replica = builder.online_replica_of(&primary);
    primary.connect().expect("ACL SETUSER app on >secret", "OK");
    replica.signal("STOP");
    primary.kill();
    wipe(&primary);
    primary.boot();
    primary.connect().expect("CONFIG SET hz 20", "OK");
    replica.signal("CONT");
    wait::until("the refusal", || replica.info("shared_config_status").contains("unrelated"));
    assert!(admits(&replica, "app", "secret"));

    primary.kill();
    wipe(&primary);
    primary.boot();
    wait::until("the users to return", || admits(&primary, "app", "secret"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_tools_refuse_different_values_and_a_node_that_meets_a_cluster_drops_its_own() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().config("shared-config yes");
    let (nodes, new) = (builder.nodes(3), builder.node());
    let assert_refused = |line: String| {
        let output = manage(&line);
        assert!(!output.status.success() && output.stdout.contains("different shared users"), "{output:?}");
        assert!(new.run("CLUSTER INFO").text().contains("cluster_known_nodes:1\r"));
    };
    new.connect().expect("CONFIG SET maxmemory 1gb", "OK");
    assert_refused(format!("create {} {} {} --cluster-yes", nodes[0].address(), nodes[1].address(), new.address()));
    let cluster = Cluster::create(nodes, 0);
    assert_refused(format!("add-node {} {}", new.address(), cluster.nodes[0].address()));

    new.connect().expect(&format!("CLUSTER MEET 127.0.0.1 {}", cluster.nodes[0].port()), "OK");
    new.wait_for_info("shared_config_version", "0");
    new.wait_for_info("maxmemory", "0");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_owner_keeps_its_users_against_a_higher_unrelated_value() {
    e2e::rubellite_only!("shared-config");
    let nodes = Builder::ours().config("shared-config yes").nodes(2);
    nodes[0].connect().expect("CLUSTER ADDSLOTSRANGE 0 16383", "OK");
    wait::until("the change", || !nodes[0].run("ACL SETUSER app on >secret").is_error());
    nodes[0].connect().expect("CLUSTER DELSLOTS 16383", "OK");
    nodes[1].connect().expect("CLUSTER ADDSLOTSRANGE 0 16383", "OK");
    for hz in 20..23 {
        wait::until("the change", || !nodes[1].run(&format!("CONFIG SET hz {hz}")).is_error());
    }
    nodes[1].connect().expect("CLUSTER DELSLOTSRANGE 0 16382", "OK");
    nodes[1].connect().expect(&format!("CLUSTER MEET 127.0.0.1 {}", nodes[0].port()), "OK");
    wait::until("the conflict", || nodes[0].info("shared_config_status").contains("unrelated"));
    assert!(admits(&nodes[0], "app", "secret"));

    // A change goes only to the owners that its node knows.
    let knows_owners = |node: &Server| node.run("CLUSTER INFO").text().contains("cluster_state:ok");
    wait::until("the nodes to know both owners", || nodes.iter().all(knows_owners));
    nodes[0].connect().expect("ACL SETUSER default", "OK");
    nodes[0].wait_for_info("shared_config_status", "ok");
    assert!(admits(&nodes[1], "app", "secret"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_first_change_is_refused_while_an_in_sync_copy_does_not_share() {
    e2e::rubellite_only!("shared-config");
    let builder = || Builder::ours().config("appendonly yes; durability replicated; durability-timeout 20000");
    let primary = builder().config("shared-config yes").server();
    primary.connect().expect("DURABILITY FORCE", "OK");
    primary.wait_for_info("durability_state", "leading");
    let mut replica = builder().online_replica_of(&primary);
    primary.wait_for_info("durability_copies", "2");
    let reply = primary.run("CONFIG SET hz 20").to_string();
    assert!(reply.contains("not applied") && reply.contains(&format!(":{} does not", replica.port())), "{reply}");
    assert_eq!([primary.info("shared_config_version"), primary.info("durability_copies")], ["0", "2"]);

    assert!(replica.shut_down("").success());
    replica.add_arguments(&["--shared-config", "yes"]);
    replica.boot();
    replica.wait_for_sync();
    primary.connect().expect("CONFIG SET hz 20", "OK");
}

#[test]
fn a_change_on_another_node_ends_the_override_of_its_directive_only() {
    e2e::rubellite_only!("shared-config");
    let builder = Builder::ours().shared("member");
    let primary = builder.server();
    let replica = builder.online_replica_of(&primary);
    replica.connect().expect("CONFIG SETLOCAL maxmemory 1gb hz 30", "OK");
    assert_eq!(primary.info("maxmemory"), "0");
    primary.connect().expect("CONFIG SET maxmemory 2gb", "OK");
    replica.wait_for_info("maxmemory", "2147483648");
    replica.wait_for_info("shared_config_local", "hz");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_start_without_the_directive_needs_the_shared_users_in_the_files() {
    e2e::rubellite_only!("shared-config");
    let mut server = Builder::ours().config_file().shared("member").server();
    server.connect().expect("ACL SETUSER app on >app", "OK");
    server.connect().expect("CONFIG SET requirepass root", "OK");
    server.kill();
    server.add_arguments(&["--shared-config", "no"]);
    server.spawn();
    assert!(!server.wait_for_end().success());
    assert!(server.log().contains("delete shared.state"), "{}", server.log());

    server.add_arguments(&["--shared-config", "yes"]);
    server.boot();
    server.connect().expect("CONFIG REWRITE", "OK");
    server.kill();
    server.add_arguments(&["--shared-config", "no"]);
    server.boot();
    assert!(admits(&server, "app", "app") && !admits(&server, "default", "other"));
}

#[test]
fn a_directive_of_a_later_release_is_kept_and_not_applied() {
    e2e::rubellite_only!("shared-config");
    let mut server = Builder::ours().shared("member").server();
    let later = "set \"later\" \"yes\"\n";
    let value = format!("version 0 1 1 1\nafter\nretired\nset \"hz\" \"20\"\n{later}set \"timeout\" \"600\"\n");
    let reply = server.connect().call(&["SYNCCONFIG", &value]).unwrap();
    assert!(!reply.is_error(), "{reply}");
    server.wait_for_log("does not apply: later");
    server.kill_and_restart();
    assert_eq!(server.info("hz"), "20");
    for (change, is_kept) in [("CONFIG SET hz 30", true), ("CONFIG UNSHARE later", false)] {
        server.connect().expect(change, "OK");
        assert_eq!(fs::read_to_string(server.file("shared.state")).unwrap().contains(later), is_kept);
    }
}

#[test]
fn value_compression_is_stored_without_a_line_and_outlasts_retired_passwords() {
    e2e::rubellite_only!("shared-config");
    let mut server = Builder::ours().shared("member").server();
    let passwords = String::from_iter((0..70).map(|n| format!(" >{n}")));
    server.connect().expect(&format!("ACL SETUSER app{passwords}"), "OK");
    for (change, items, setting) in [
        ("CONFIG SET value-compression no", "users,value-compression", "no"),
        ("CONFIG SET value-compression yes", "users,value-compression", "yes"),
        ("ACL SETUSER app resetpass", "users,value-compression", "yes"),
        ("CONFIG UNSHARE value-compression", "users", "no"),
    ] {
        server.connect().expect(change, "OK");
        assert!(!fs::read_to_string(server.file("shared.state")).unwrap().contains("value-compression"));
        server.kill_and_restart();
        assert_eq!(
            [server.info("shared_config_items"), server.info("value_compression")],
            [items, setting],
            "{change}"
        );
    }
}

#[test]
fn a_stray_word_is_no_member_password_and_two_valid_ones_are_reported() {
    e2e::rubellite_only!("member-password");
    let server = Builder::ours().config_file().config("member-password = s3cret").server();
    let admits = |password: &str| !server.run(&format!("AUTH _member {password}")).is_error();
    let doctor = || {
        let mut command = e2e::Program::ours().by_own_name();
        command.args(["doctor", &server.address().to_string()]);
        e2e::Output::of(command).stdout
    };
    assert_eq!(["=", "s3cret"].map(admits), [false, true]);
    server.wait_for_log("The first word of member-password is ignored");
    assert!(!doctor().contains("[two-member-passwords]"));

    server.connect().expect("CONFIG SET member-password 's3cret #s3cond'", "OK");
    server.wait_for_log("member-password has two words");
    let report = doctor();
    assert!(report.contains("[two-member-passwords]") && !(report + &server.log()).contains("s3c"));
    server.connect().expect("CONFIG REWRITE", "OK");
    let mut server = server;
    server.kill_and_restart();
    server.wait_for_log("member-password has two words");
    server.connect().expect("AUTH _member #s3cond", "OK");
}
