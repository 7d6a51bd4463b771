//! Members of a group that are ahead of a new leader.

use std::fs;

use e2e::{Builder, Members, Server, wait};

const LOADED: &str = "DB loaded from append only file";

/// A group with one committed write, and the indexes of its primary and its replicas. No member can be dropped.
fn group() -> (Members, [usize; 3]) {
    let group = Builder::ours().members(3);
    let primary = group.settle();
    let mut client = group.servers[primary].connect();
    client.expect("CONFIG SET durability-min-copies 3", "OK");
    client.expect("RPUSH list committed", "(integer) 1");
    (group, [0, 1, 2].map(|n| (primary + n) % 3))
}

fn aof(server: &Server, directory: &str) -> String {
    let files = fs::read_dir(server.file(directory)).unwrap().flat_map(|entry| fs::read(entry.unwrap().path()));
    files.map(String::from_utf8_lossy_owned).collect()
}

/// A full sync would change one.
fn copy_ids(group: &Members) -> Vec<String> {
    group.servers.iter().map(|it| it.info("durability_copy")).collect()
}

#[track_caller]
fn assert_all_have(group: &Members, list: &str) {
    assert!(!group.servers[group.settle()].run("RPUSH list later").is_error());
    for member in &group.servers {
        let items =
            || member.read("LRANGE list 0 -1").to_string().split('"').skip(1).step_by(2).collect::<Vec<_>>().join(" ");
        wait::until(|| format!("{list}, not {}", items()), || items() == format!("{list} later"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_former_primary_cuts_its_uncommitted_write_and_keeps_its_copy_id() {
    e2e::rubellite_only!("groups");
    for restarts in [false, true] {
        let (mut group, [primary, heir, third]) = group();
        let (before, former) = (copy_ids(&group), &group.servers[primary]);
        let mut client = former.connect();
        [heir, third].iter().for_each(|n| group.servers[*n].signal("STOP"));
        client.send_bytes(b"CLIENT KILL TYPE replica\r\nRPUSH list unsent\r\n").unwrap();
        wait::until("the write to be stored", || aof(former, "appendonlydir").contains("unsent"));
        if restarts {
            group.servers[primary].kill()
        } else {
            former.signal("STOP")
        }
        [heir, third].iter().for_each(|n| group.servers[*n].signal("CONT"));
        group.wait_for_successor(primary);
        let former = &mut group.servers[primary];
        if restarts {
            former.boot()
        } else {
            former.signal("CONT")
        }
        former.wait_for_log("That removes uncommitted writes");
        assert_all_have(&group, "committed");
        assert_eq!(copy_ids(&group), before);
        let former = &mut group.servers[primary];
        assert!(fs::read_to_string(former.file("aof-tail.cut")).unwrap().contains("unsent"));
        // A leader that answers a starting copy too late costs it a load before the cut.
        former.wait_for_log("Successful partial resynchronization");
        assert_eq!(former.log().split_once("cutting the log").unwrap().1.matches(LOADED).count(), 1);
        former.kill_and_restart();
        assert_all_have(&group, "committed later");
        assert_eq!(copy_ids(&group), before);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_copy_keeps_its_files_when_force_has_given_up_its_writes() {
    e2e::rubellite_only!("groups");
    let (mut group, [primary, other, forced]) = group();
    group.servers[primary].connect().expect("CONFIG SET durability-min-copies 2", "OK");
    group.servers[forced].kill();
    group.servers[primary].connect().expect("RPUSH list acknowledged", "(integer) 2");
    [primary, other].iter().for_each(|n| group.servers[*n].kill());
    group.servers[forced].boot();
    group.servers[forced].connect().expect("DURABILITY FORCE", "OK");
    for member in [other, primary] {
        group.servers[member].boot();
        group.servers[member].wait_for_log("discards writes that may have been acknowledged");
    }
    assert_all_have(&group, "committed");
    for member in [primary, other].map(|n| &group.servers[n]) {
        assert_eq!(member.info("full_sync_reasons"), "below-commit=1");
        assert!(fs::read_to_string(member.file("diverged-files/aof-tail.cut")).unwrap().contains("acknowledged"));
        assert!(aof(member, "diverged-files").matches("acknowledged\r\n").count() > 1);
        member.wait_for_info("durability_diverged_files", "1");
        fs::remove_dir_all(member.file("diverged-files")).unwrap();
        member.wait_for_info("durability_diverged_files", "0");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn files_with_lost_writes_outlast_later_losses() {
    e2e::rubellite_only!("groups");
    let (mut group, [_, keeper, forced]) = group();
    let losses = [("first", "diverged-files"), ("second", "diverged-files/2"), ("third", "diverged-files/3")];
    for (write, _) in losses {
        assert!(!group.servers[group.settle()].run(&format!("RPUSH list {write}-loss")).is_error());
        group.servers.iter_mut().for_each(Server::kill);
        fs::remove_dir_all(group.servers[forced].file("appendonlydir")).unwrap();
        group.servers[forced].boot();
        group.servers[forced].connect().expect("DURABILITY FORCE", "OK");
        (0..3).filter(|n| *n != forced).for_each(|n| group.servers[n].boot());
        group.servers[group.settle()].connect().expect("CONFIG SET durability-min-copies 3", "OK");
    }
    for (write, directory) in losses {
        assert!(aof(&group.servers[keeper], directory).contains(&format!("{write}-loss")), "{directory}");
    }
    let record = fs::read_to_string(group.servers[keeper].file("diverged-files/lost-writes.txt")).unwrap();
    assert_eq!(record.lines().count(), 3, "{record}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_copy_keeps_its_files_when_the_forced_server_shares_no_history_with_it() {
    e2e::rubellite_only!("groups");
    let (mut group, [primary, other, forced]) = group();
    group.servers[primary].connect().expect("CONFIG SET durability-min-copies 2", "OK");
    group.servers.iter_mut().for_each(Server::kill);
    fs::remove_dir_all(group.servers[forced].file("appendonlydir")).unwrap();
    group.servers[forced].boot();
    group.servers[forced].connect().expect("DURABILITY FORCE", "OK");
    for member in [other, primary] {
        group.servers[member].boot();
        group.servers[member].wait_for_log("lacks this copy's log after offset 0,");
        group.servers[member].wait_for_info("durability_diverged_files", "1");
        assert!(aof(&group.servers[member], "diverged-files").contains("committed\r\n"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_winner_fetches_what_another_member_has_beyond_its_log() {
    e2e::rubellite_only!("groups");
    let (group, roles) = group();
    let (before, [primary, heir, third]) = (copy_ids(&group), roles.map(|n| &group.servers[n]));
    let (mut writer, mut admin) = (primary.connect(), heir.connect());
    // The winner waits for a reply for half of this.
    writer.expect("CONFIG SET durability-timeout 4000", "OK");
    wait::until("the new timeout", || admin.run("DURABILITY STATUS").to_string().contains("(integer) 4000\n"));
    admin.expect("CLIENT PAUSE 600000 WRITE", "OK");
    writer.send(&["RPUSH", "list", "fetched"]).unwrap();
    wait::until("the write to be stored", || aof(third, "appendonlydir").contains("fetched"));
    primary.signal("STOP");
    admin.run_all(&["CLIENT KILL TYPE master", "CLIENT UNPAUSE", "REPLICAOF NO ONE"]).unwrap();
    heir.wait_for_log("bytes of the stream that another in-sync copy was ahead");
    primary.signal("CONT");
    group.wait_for_successor(roles[0]);
    assert_all_have(&group, "committed fetched");
    assert_eq!(copy_ids(&group), before);
    assert!(!third.log().contains("cutting the log"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_restarted_member_postpones_its_rewrite_until_it_is_verified() {
    e2e::rubellite_only!("groups");
    let mut group = Builder::ours().config("auto-aof-rewrite-min-size 100kb").members(3);
    let mut client = group.servers[group.settle()].connect();
    group.servers[0].connect().expect("CONFIG SET rdb-key-save-delay 600000000", "OK");
    client.expect("MSET a 1 b 1", "OK");
    assert!(!client.call(&["SET", "large", &"v".repeat(300_000)]).unwrap().is_error());
    group.servers[0].wait_for_info("aof_rewrite_in_progress", "1");
    group.servers.iter().for_each(|member| member.signal("STOP"));
    group.servers.iter_mut().for_each(Server::kill);
    group.servers[0].boot();
    group.servers[0].wait_for_log("Reason: unreachable");
    assert_eq!(group.servers[0].info("aof_rewrites"), "0");
    group.servers[1..].iter_mut().for_each(Server::boot);
    group.servers[0].wait_for_log("Background AOF rewrite finished successfully");
}
