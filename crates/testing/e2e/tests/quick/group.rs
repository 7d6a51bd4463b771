//! Groups: founding, failover, and the changes that an operator makes.

use std::fs;
use std::net::TcpListener;
use std::time::{Duration, SystemTime};

use e2e::members::{self, front};
use e2e::sentinels::NAME;
use e2e::{Builder, Connection, Members, Server, ports, wait};

const LOGINS: &str = "requirepass first";

fn write(member: &Server, key: &str) {
    let attempt = || member.connect().call(&["SET", key, "1"]).is_ok_and(|reply| !reply.is_error());
    wait::until("a write", attempt);
}

/// A new leader refuses reads if its first commit is late.
#[track_caller]
fn assert_has(member: &Server, key: &str) {
    let attempt = || Some(member.read(&format!("GET {key}"))).filter(|reply| !reply.is_error());
    assert_eq!(wait::until_some("a read", attempt).to_string(), "\"1\"");
}

#[track_caller]
fn assert_refused(client: &mut Connection, line: &str, text: &str) {
    let reply = client.run(line);
    assert!(reply.is_error() && reply.to_string().contains(text), "{line}: {reply}");
}

fn set_list(member: &Server, list: &str) {
    member.connect().expect(&format!("CONFIG SET group '{list}'"), "OK");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_group_needs_all_to_begin_and_survives_crashes_and_stops() {
    e2e::rubellite_only!("groups");
    let mut group = Builder::ours().shared("between").config(LOGINS).plan_members(3);
    group.servers[1..].iter_mut().for_each(Server::boot);
    let absent = group.servers[0].address().to_string();
    group.servers[1].wait_for_info("group_waiting_for", &absent);
    group.servers[1].wait_for_log(&format!("unreachable {absent}. That server cannot be reached: "));
    assert_refused(&mut group.servers[1].connect(), "GET key", "LOADING");
    group.servers[0].boot();
    for signal in ["KILL", "TERM"] {
        let former = group.settle();
        write(&group.servers[former], signal);
        group.servers[former].signal(signal);
        assert_eq!(group.servers[former].wait_for_end().success(), signal == "TERM");
        assert_has(&group.servers[group.wait_for_successor(former)], signal);
        group.servers[former].boot();
    }
    group.settle();
    group.servers.iter().for_each(|member| member.signal("TERM"));
    group.servers.iter_mut().for_each(|member| assert!(member.wait_for_end().success()));
    group.servers.iter_mut().for_each(Server::boot);
    assert_has(&group.servers[group.settle()], "KILL");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_failover_works_at_the_first_attempt_once_all_are_members() {
    e2e::rubellite_only!("groups");
    let group = Builder::ours().members(3);
    for through in 0..3 {
        assert_ne!(group.primary(), group.fail_over(through));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn members_with_host_names_speak_only_tls() {
    e2e::rubellite_only!("groups");
    let mut group = Builder::ours().tls().plan_members(3);
    let list = group.list().replace("127.0.0.1", "localhost");
    for member in &mut group.servers {
        member.add_arguments(&["--group", &list]);
        member.boot();
    }
    let former = group.settle();
    group.servers[former].kill();
    let successor = &group.servers[group.wait_for_successor(former)];
    successor.wait_for_info("group_primary", &format!("localhost:{}", successor.port()));
    group.servers[former].boot();
    group.settle();
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_server_grows_into_a_group_which_is_dissolved_again() {
    e2e::rubellite_only!("groups");
    let builder = Builder::ours().shared("between").config(LOGINS);
    let mut old = Builder::ours().password("first").config_file().plan_member(0);
    old.boot();
    write(&old, "early");
    let mut group = Members { servers: vec![builder.plan_member(1), builder.plan_member(2), old] };
    let list = group.list();
    group.servers[2].connect().expect("CONFIG SET member-password between", "OK");
    let taken = TcpListener::bind(front(&group.servers[2])).unwrap();
    assert_refused(&mut group.servers[2].connect(), &format!("CONFIG SET group '{list}'"), "group-port");
    ports::release(taken);
    set_list(&group.servers[2], &list);
    write(&group.servers[2], "waiting");
    for member in &mut group.servers[..2] {
        member.add_arguments(&["--group", &list]);
        member.boot();
    }
    assert_eq!(group.settle(), 2);
    group.servers[2].set_member_password("between");
    // Its file has neither the list nor the password.
    group.servers[2].kill_and_restart();
    let primary = group.settle();
    ["early", "waiting"].into_iter().for_each(|key| assert_has(&group.servers[primary], key));
    assert_eq!(group.servers[2].info("aof_enabled"), "1");

    set_list(&group.servers[primary], "");
    group.servers.iter().for_each(|member| member.wait_for_info("group_state", ""));
    write(&group.servers[primary], "late");
    // The arguments of the others still have the list.
    let replica = &mut group.servers[(primary + 1) % 2];
    let is_saved = || fs::read_to_string(replica.file("group.state")).is_ok_and(|it| it.contains("dissolved yes"));
    wait::until("the replica to save the dissolution", is_saved);
    replica.kill_and_restart();
    replica.wait_for_sync();
    wait::until("the write to arrive", || replica.read("EXISTS late").to_string() == "(integer) 1");
    assert_eq!(replica.info("group_state"), "");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn one_command_replaces_a_member() {
    e2e::rubellite_only!("groups");
    let (mut group, mut new) = (Builder::ours().members(3), Builder::ours().plan_member(3));
    let primary = group.primary();
    let [leader, kept, old] = [0, 1, 2].map(|offset| &group.servers[(primary + offset) % 3]);
    write(leader, "key");
    let without_primary = format!("CONFIG SET group '{}'", members::list(&[kept, old, &new]));
    assert_refused(&mut leader.connect(), &without_primary, "must contain the primary");
    assert_refused(&mut leader.connect(), "CONFIG SET durability async", "group");
    let list = members::list(&[leader, kept, &new]);
    set_list(leader, &list);
    old.wait_for_info("group_state", "leaving");
    assert!(Connection::open_at(members::sentinel(old)).is_ok());
    new.add_arguments(&["--group", &list]);
    new.boot();
    old.wait_for_info("group_state", "removed");
    assert!(old.read("GET key").is_error());
    for address in [front(old), members::sentinel(old)] {
        wait::until("its ports to close", || Connection::open_at(address).is_err());
    }
    let _removed = std::mem::replace(&mut group.servers[(primary + 2) % 3], new);
    assert_has(&group.servers[group.settle()], "key");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_leaving_member_returns_to_the_in_sync_set_until_its_successor_has_joined() {
    e2e::rubellite_only!("groups");
    let (mut group, new) = (Builder::ours().members(3), Builder::ours().plan_member(3));
    let primary = group.primary();
    let [kept, old] = [1, 2].map(|offset| (primary + offset) % 3);
    set_list(&group.servers[primary], &members::list(&[&group.servers[primary], &group.servers[kept], &new]));
    group.servers[old].wait_for_info("group_state", "leaving");
    group.servers[old].shut_down("");
    group.servers[primary].wait_for_info("durability_copies", "2");
    group.servers[old].boot();
    group.servers[primary].wait_for_info("durability_copies", "3");
    group.servers[old].wait_for_info("group_state", "leaving");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn one_command_gives_a_restored_member_its_new_list() {
    e2e::rubellite_only!("groups");
    let former = Builder::ours().members(3);
    let source = &former.servers[former.primary()];
    set_list(source, &former.list());
    write(source, "saved");
    source.connect().expect("SAVE", "OK");
    let mut group = Builder::ours().plan_members(3);
    for file in ["dump.rdb", "shared.state"] {
        fs::copy(source.file(file), group.servers[1].file(file)).unwrap();
    }
    group.servers.iter_mut().for_each(Server::boot);
    let (restored, list) = (&group.servers[1], group.list());
    restored.wait_for_info("group_reason", "not-listed");
    // The others would take the old list from it.
    assert_refused(&mut restored.connect(), &format!("CONFIG SETLOCAL group '{list}'"), "use CONFIG SET");
    assert_refused(&mut group.servers[0].connect(), &format!("CONFIG SET group '{list}'"), "has not joined");
    let other = members::list(&[restored, &former.servers[0], &former.servers[1]]);
    assert_refused(&mut restored.connect(), &format!("CONFIG SET group '{other}'"), "has not joined");
    wait::until("the change", || !restored.connect().run(&format!("CONFIG SET group '{list}'")).is_error());
    assert_has(&group.servers[group.settle()], "saved");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_backup_founds_a_group_unless_another_member_has_data_too() {
    e2e::rubellite_only!("groups");
    let source = Builder::ours().server();
    write(&source, "saved");
    source.connect().expect("SAVE", "OK");
    let mut group = Builder::ours().plan_members(3);
    for member in &group.servers[1..] {
        fs::copy(source.file("dump.rdb"), member.file("dump.rdb")).unwrap();
    }
    group.servers.iter_mut().for_each(Server::boot);
    group.servers[0].wait_for_info("group_reason", "several-with-data");
    group.servers[1].kill();
    fs::remove_dir_all(group.servers[1].folder()).and_then(|()| fs::create_dir(group.servers[1].folder())).unwrap();
    group.servers[1].boot();
    assert_eq!(group.settle(), 2);
    assert_has(&group.servers[2], "saved");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_sentinel_deployment_becomes_a_group_host_by_host() {
    e2e::rubellite_only!("groups");
    for builder in [Builder::ours(), Builder::ours().durable()] {
        let mut group = Members { servers: (0..3).map(|index| builder.plan_member(index)).collect() };
        group.servers.iter_mut().for_each(Server::boot);
        let [first, second, primary] = &group.servers[..] else { unreachable!() };
        [first, second].into_iter().for_each(|replica| replica.follow(primary.port()));
        let sentinels = [(); 3].map(|()| builder.sentinel_of(primary, 2));
        write(primary, "key");
        if !primary.info("durability_state").is_empty() && primary.info("durability_state") != "off" {
            primary.wait_for_info("durability_witnesses_up", "3");
            primary.wait_for_info("durability_witnesses", "3");
            let renamed = format!("CONFIG SET group 'other-{}'", group.list());
            assert_refused(&mut primary.connect(), &renamed, "the name that the Sentinels use");
        }
        for (sentinel, member) in sentinels.into_iter().zip(&group.servers) {
            drop(sentinel);
            set_list(member, &group.list());
            wait::until("its Sentinel", || !member.info("group_sentinel_id").is_empty());
            write(primary, "key");
        }
        assert_has(&group.servers[group.settle()], "key");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_sentinel_port_is_for_discovery_and_follows_the_logins() {
    e2e::rubellite_only!("groups");
    let group = Builder::ours().shared("between").config(LOGINS).members(3);
    let (primary, discover) = (&group.servers[group.primary()], format!("SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}"));
    let connect = || Connection::open_at(members::sentinel(primary)).unwrap();
    let mut client = connect();
    assert_eq!(client.run(&discover).items()[1].text(), primary.port().to_string());
    assert_refused(&mut client, &format!("SENTINEL FAILOVER {NAME}"), "NOPERM");
    client.expect("AUTH _member between", "OK");
    assert_refused(&mut client, &format!("SENTINEL REMOVE {NAME}"), "group");

    primary.connect().expect("CONFIG SET group-discovery-login yes", "OK");
    primary.connect().expect("ACL SETUSER app on >secret", "OK");
    // The change may close a connection.
    wait::until("a login to be required", || connect().run_all(&[&discover]).is_ok_and(|it| it[0].is_error()));
    let mut client = wait::until_some("the new user", || {
        let mut client = connect();
        client.call(&["AUTH", "app", "secret"]).is_ok_and(|reply| !reply.is_error()).then_some(client)
    });
    assert!(!client.run(&discover).is_error());

    let mut member = connect();
    member.expect("AUTH _member between", "OK");
    assert!(!primary.run("CLIENT KILL USER _member").is_error());
    wait::until("the end of that user's connection", || member.call(&["PING"]).is_err());
    client.expect("PING", "PONG");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn empty_running_servers_become_a_group_and_forget_it_with_a_rewrite() {
    e2e::rubellite_only!("groups");
    let builder = Builder::ours().config_file();
    let mut group = Members { servers: (0..3).map(|index| builder.plan_member(index)).collect() };
    group.servers.iter_mut().for_each(Server::boot);
    group.servers.iter().for_each(|member| set_list(member, &group.list()));
    let index = group.settle();
    set_list(&group.servers[index], "");
    group.servers.iter().for_each(|member| member.wait_for_info("group_state", ""));

    let primary = &mut group.servers[index];
    primary.connect().expect("CONFIG SET appendonly no", "OK");
    primary.connect().expect("CONFIG REWRITE", "OK");
    write(primary, "late");
    assert!(primary.shut_down("SAVE").success());
    primary.boot();
    assert_eq!(primary.info("aof_enabled"), "0");
    assert_has(primary, "late");
}

#[test]
fn a_server_that_cannot_write_an_aof_refuses_a_list_and_keeps_serving() {
    e2e::rubellite_only!("groups");
    let mut group = Members { servers: (0..3).map(|index| Builder::ours().plan_member(index)).collect() };
    let list = group.list();
    let server = &mut group.servers[0];
    server.boot();
    write(server, "unsaved");
    fs::write(server.file("appendonlydir"), "not a directory").unwrap();
    assert_refused(&mut server.connect(), &format!("CONFIG SET group '{list}'"), "Cannot change the group");
    assert_eq!(server.info("group_state"), "");
    write(server, "later");
    assert_has(server, "unsaved");
}

#[test]
fn setting_a_list_fails_if_the_membership_cannot_be_saved() {
    e2e::rubellite_only!("groups");
    let mut group = Members { servers: (0..3).map(|index| Builder::ours().plan_member(index)).collect() };
    group.servers[0].boot();
    fs::create_dir_all(group.servers[0].file("group.state").join("obstacle")).unwrap();
    let line = format!("CONFIG SET group '{}'", group.list());
    assert_refused(&mut group.servers[0].connect(), &line, "cannot write group.state");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn setting_a_list_fails_on_a_sharing_server_that_it_omits() {
    e2e::rubellite_only!("groups");
    let [mut server, a, b, c] = [0, 1, 2, 3].map(|index| Builder::ours().plan_member(index));
    server.add_arguments(&["--shared-config", "yes"]);
    server.boot();
    let line = format!("CONFIG SET group '{}'", members::list(&[&a, &b, &c]));
    assert_refused(&mut server.connect(), &line, "no address of the list");
    set_list(&server, &members::list(&[&a, &b, &server]));
    assert!(server.file("group.state").exists());
}

#[test]
fn a_new_member_does_not_prefer_an_old_aof_to_its_snapshot() {
    e2e::rubellite_only!("groups");
    let source = Builder::ours().server();
    write(&source, "saved");
    source.connect().expect("SAVE", "OK");
    let mut member = Builder::ours().plan_members(3).servers.remove(0);
    fs::copy(source.file("dump.rdb"), member.file("dump.rdb")).unwrap();
    let aof = fs::File::create(member.file("appendonly.aof")).unwrap();
    aof.set_modified(SystemTime::now() - Duration::from_secs(3600)).unwrap();
    member.spawn();
    assert_eq!(member.wait_for_end().code(), Some(1));
    assert!(member.log().contains("a later snapshot"), "{}", member.log());
    fs::remove_file(member.file("appendonly.aof")).unwrap();
    member.boot();
    wait::until("the snapshot's key", || member.info("db0").starts_with("keys=1,"));
}

#[test]
fn a_server_that_crashes_as_it_grows_does_not_prefer_an_old_aof_to_its_snapshot() {
    e2e::rubellite_only!("groups");
    let mut group = Members { servers: (0..3).map(|index| Builder::ours().plan_member(index)).collect() };
    let list = group.list();
    let server = &mut group.servers[0];
    server.boot();
    let aof = fs::File::create(server.file("appendonly.aof")).unwrap();
    aof.set_modified(SystemTime::now() - Duration::from_secs(3600)).unwrap();
    drop(aof);
    write(server, "saved");
    server.connect().expect("SAVE", "OK");
    server.connect().expect("CONFIG SET rdb-key-save-delay 100000000", "OK");
    set_list(server, &list);
    server.kill();
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1));
    assert!(server.log().contains("a later snapshot"), "{}", server.log());
}

#[test]
fn a_server_with_only_an_index_has_data() {
    e2e::rubellite_only!("groups");
    let mut group = Members { servers: (0..3).map(|index| Builder::ours().plan_member(index)).collect() };
    group.servers[0].boot();
    group.servers[0].connect().expect("FT.CREATE index SCHEMA name TAG", "OK");
    set_list(&group.servers[0], &group.list());
    wait::until("its report", || group.servers[0].info("group_report").contains("holds=data"));
}

#[test]
fn a_directory_that_was_used_alone_forgets_its_former_group() {
    e2e::rubellite_only!("groups");
    let mut server = Builder::ours().plan_member(0);
    fs::write(server.file("group.state.former"), "some text\n").unwrap();
    server.boot();
    assert!(!server.file("group.state.former").exists());
}

#[test]
fn a_member_that_cannot_work_does_not_start() {
    e2e::rubellite_only!("groups");
    let refusal = |mut member: Server, arguments: &[&str]| {
        member.add_arguments(arguments);
        member.spawn();
        assert_eq!(member.wait_for_end().code(), Some(1));
        member.log()
    };
    let two = Server::prepare_member_file("server.conf", "port PORT\ngroup shop 127.0.0.1:PORT localhost:PORT\n");
    let log = refusal(two, &[]);
    assert!(log.contains("group shop"), "{log}");
    let plan = || Builder::ours().plan_members(3).servers.remove(0);
    for (name, value) in [("cluster-enabled", "yes"), ("shared-config", "no"), ("durability", "async")] {
        let log = refusal(plan(), &[&format!("--{name}"), value]);
        assert!(log.contains(name), "{log}");
    }
    for port_of in [front, members::sentinel] {
        let member = plan();
        let taken = TcpListener::bind(port_of(&member)).unwrap();
        let log = refusal(member, &[]);
        assert!(log.contains(&format!("port {} ", taken.local_addr().unwrap().port())), "{log}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_setting_with_which_the_group_could_not_commit_is_refused() {
    e2e::rubellite_only!("groups");
    let group = e2e::Builder::ours().members(3);
    let primary = group.settle();
    let mut client = group.servers[(primary + 1) % 3].connect();
    for (setting, reply) in [
        ("maxmemory 1gb", "OK"),
        ("replica-ignore-maxmemory no", "replicas may evict keys"),
        ("maxmemory 0 slave-ignore-maxmemory no", "OK"),
        ("maxmemory 1gb", "replicas may evict keys"),
        ("durability-min-copies 4", "more servers than the 3 that the group has"),
        ("durability-min-copies 3", "OK"),
    ] {
        let said = client.run(&format!("CONFIG SET {setting}")).to_string();
        assert!(said.contains(reply), "{setting}: {said}");
    }
    assert!(group.servers[primary].run("REPLICAOF 127.0.0.1 1").to_string().contains("only an address of its list"));
    group.servers[primary].connect().expect("SET key value", "OK");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_names_its_group_port_and_logs_a_failover_in_plain_words() {
    e2e::rubellite_only!("groups");
    let mut group = Builder::ours().members(3);
    let former = group.settle();
    let replica = &group.servers[(former + 1) % 3];
    let hint = format!(". Connect to the group port, {},", front(replica).port());
    assert_refused(
        &mut replica.connect(),
        "SET k v",
        &format!("READONLY You can't write against a read only replica{hint}"),
    );
    assert_refused(&mut replica.connect(), "EVAL \"return redis.call('SET', 'k', 'v')\" 0", &hint);

    group.servers[former].kill();
    let successor = group.wait_for_successor(former);
    let (primary, replica) = (&group.servers[successor], &group.servers[3 - former - successor]);
    primary.wait_for_log("Group: this server is now the primary");
    replica.wait_for_log(&format!("Group: this server is now a replica of {}", primary.address()));
    replica.wait_for_log("Group: 2 of 3 members are in sync, including this one");
    for log in [primary, replica].map(|member| member.log().to_lowercase()) {
        // A split vote, or a stall of the host, is no routine step, and keeps Sentinel's words.
        let routine = log.lines().filter(|line| !line.contains("-failover-abort-") && !line.contains("tilt"));
        let mut words = routine.flat_map(|line| line.split(|c: char| !c.is_ascii_alphabetic()));
        assert!(!words.any(|word| ["master", "slave", "leader", "roster", "standalone"].contains(&word)), "{log}");
    }
    primary.connect().expect("CONFIG SET loglevel verbose", "OK");
    group.servers[former].boot();
    group.servers[successor].wait_for_log("asks for synchronization");
}
