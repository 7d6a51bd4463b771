//! Snapshots, AOF rewrites and failed writes in a group.

use std::fs;

use e2e::{Builder, Members, Server, wait};

use crate::bad_input::limit_files;

const DEFAULT_SAVE: &str = "3600 1 300 100 60 10000";

/// Members without a `save` line.
fn plan_with_defaults() -> Members {
    let plan = |_| Server::prepare_member_file("member.conf", "port PORT\nbind 127.0.0.1\n");
    let mut group = Members { servers: (0..3).map(plan).collect() };
    let list = group.list();
    group
        .servers
        .iter_mut()
        .for_each(|it| it.add_arguments(&Vec::from_iter(["--group"].into_iter().chain(list.split(' ')))));
    group
}

fn save_of(server: &Server) -> String {
    server.run("CONFIG GET save").field("save")
}

fn wipe(member: &mut Server) {
    member.kill();
    fs::remove_dir_all(member.file("appendonlydir")).unwrap();
    let paths = fs::read_dir(member.folder()).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| !path.ends_with("member.conf")).for_each(|path| fs::remove_file(path).unwrap());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_new_group_has_no_save_points_and_a_replaced_member_follows() {
    e2e::rubellite_only!("groups");
    let mut group = plan_with_defaults();
    group.servers.iter_mut().for_each(Server::boot);
    let primary = group.settle();
    assert_eq!(Vec::from_iter(group.servers.iter().map(save_of)), [""; 3]);
    group.servers[primary].connect().expect("SET key value", "OK");

    let member = &mut group.servers[(primary + 1) % 3];
    wipe(member);
    member.boot();
    member.wait_for_info("group_state", "member");
    assert_eq!((save_of(member).as_str(), member.file("dump.rdb").exists()), ("", false));
    member.add_arguments(&["--save", DEFAULT_SAVE]);
    member.kill_and_restart();
    member.wait_for_info("group_state", "member");
    assert_eq!(save_of(member), DEFAULT_SAVE);
    member.connect().expect("GET key", "\"value\"");

    let other = &group.servers[(primary + 2) % 3];
    other.connect().expect("CONFIG SET appendonly no", "OK");
    wait::until("save points without an AOF", || save_of(other) == DEFAULT_SAVE);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_group_that_is_founded_with_data_keeps_its_save_points() {
    e2e::rubellite_only!("groups");
    let (source, mut group) = (Server::start(&[]), plan_with_defaults());
    source.run("SET key value");
    source.run("SAVE");
    fs::copy(source.file("dump.rdb"), group.servers[0].file("dump.rdb")).unwrap();
    group.servers.iter_mut().for_each(Server::boot);
    group.settle();
    assert_eq!(Vec::from_iter(group.servers.iter().map(save_of)), [DEFAULT_SAVE; 3]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_missing_copy_syncs_before_a_running_rewrite_ends() {
    e2e::rubellite_only!("groups");
    let mut group = plan_with_defaults();
    group.servers.iter_mut().for_each(Server::boot);
    let at = group.settle();
    let [primary, member] = group.servers.get_disjoint_mut([at, (at + 1) % 3]).unwrap();
    for line in ["MSET a 1 b 2 c 3", "CONFIG SET rdb-key-save-delay 2000000000", "BGREWRITEAOF"] {
        assert!(!primary.run(line).is_error());
    }
    wait::until("the rewrite to sleep", || primary.info("current_save_keys_processed") != "0");
    primary.run("CONFIG SET rdb-key-save-delay 0");
    wipe(member);
    member.boot();
    member.wait_for_info("group_state", "member");
    primary.wait_for_log("Background AOF rewrite finished successfully");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn members_whose_aofs_cannot_grow_acknowledge_nothing_and_resume() {
    e2e::rubellite_only!("groups");
    for appendfsync in ["always", "everysec"] {
        let mut group = Builder::ours().config(&format!("appendfsync {appendfsync}")).plan_members(3);
        for member in &mut group.servers {
            member.ignore_signal("XFSZ");
            member.boot();
        }
        let (primary, value) = (&group.servers[group.settle()], "x".repeat(200_000));
        primary.connect().expect("SET before 1", "OK");
        group.servers.iter().for_each(|member| limit_files(member, Some(100_000)));
        let mut client = primary.connect();
        let write = std::thread::spawn(move || client.call(&["SET", "large", &value]).is_ok_and(|it| !it.is_error()));
        group.servers.iter().for_each(|member| member.wait_for_info("aof_last_write_status", "err"));
        assert!(primary.run("SET refused 1").to_string().contains("MISCONF"));
        for replica in group.servers.iter().filter(|member| member.info("role") == "slave") {
            replica.connect().expect("GET before", "\"1\"");
        }
        assert!(!write.is_finished() || !write.join().unwrap(), "a write that is on no disk was acknowledged");

        group.servers.iter().for_each(|member| limit_files(member, None));
        let writes = |it: &Server| it.connect().call(&["SET", "after", "2"]).is_ok_and(|reply| !reply.is_error());
        wait::until("a write", || group.servers.iter().any(writes));
        group.settle();
        group.servers.iter_mut().for_each(Server::kill);
        group.servers.iter_mut().for_each(Server::boot);
        group.servers[group.settle()].connect().expect("EXISTS before large after refused", "(integer) 3");
    }
}

#[test]
fn a_restart_does_not_count_the_increments_as_the_base() {
    let mut server = Server::start(&["--appendonly", "yes"]);
    server.run(&format!("SET key {}", "x".repeat(10_000)));
    server.kill_and_restart();
    let base = fs::metadata(server.file("appendonlydir/appendonly.aof.1.base.rdb")).unwrap().len();
    assert_eq!(server.info("aof_base_size"), base.to_string());
}
