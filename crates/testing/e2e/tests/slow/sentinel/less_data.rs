//! A primary returns with less data: after a loss, or from a backup.

use std::fs;

use e2e::{Builder, Group, Program, Server, wait};

fn write(group: &Group, line: &str) {
    let mut client = group.servers[0].connect();
    client.expect(line, "OK");
    client.expect("WAIT 1 0", "(integer) 1");
}

#[test]
fn a_replica_replaces_an_empty_primary_beside_other_releases_and_valkey() {
    e2e::rubellite_only!("replacing an empty primary");
    let (ours, released, valkey) = (Program::ours(), Program::released(), Program::valkey());
    let with = |other: &Program| {
        [[other, &ours, &ours], [&ours, other, &ours], [&ours, &ours, other], [other, other, &ours]]
            .map(|it| it.map(Program::clone))
    };
    for [primary, replica, sentinel] in [with(&released), with(&valkey)].concat() {
        let builder = Builder::mixed(&[primary, replica]).sentinel_programs(&[sentinel]).config_file();
        let mut group = builder.config("save \"\"\nrepl-diskless-sync-delay 5").failure_timeout_ms(3_000).group(1, 3);
        write(&group, "SET kept 1");
        group.servers[0].shut_down("NOSAVE");
        group.servers[0].boot();
        assert_eq!(group.wait_for_successor(0), 1);
        group.settle();
        assert!(group.servers.iter().all(|server| server.run("EXISTS kept").to_string() == "(integer) 1"));
    }
}

#[test]
fn a_restore_outlasts_a_second_restart_and_the_replica_keeps_its_files() {
    e2e::rubellite_only!("master_data_state");
    for config in ["save 3600 1", "appendonly yes"] {
        let mut group = Builder::ours().config(config).failure_timeout_ms(30_000).group(1, 3);
        group.servers[0].wait_for_info("sentinel_guard", "ready");
        write(&group, "SET wanted 1");
        group.servers[0].connect().expect("SAVE", "OK");
        let backup = fs::read(group.servers[0].file("dump.rdb")).expect("it was saved");
        write(&group, "SET unwanted 1");
        group.sentinels.iter_mut().for_each(Server::kill);
        let [primary, replica] = &mut group.servers[..] else { panic!("two servers") };
        replica.shut_down("");
        primary.shut_down("");
        primary.boot();
        assert_eq!(primary.info("master_data_state"), "unsettled", "{config}");
        primary.shut_down("");
        fs::write(primary.file("dump.rdb"), backup).expect("it can be written");
        if config == "appendonly yes" {
            fs::remove_dir_all(primary.file("appendonlydir")).expect("it is there");
        }
        primary.boot();
        primary.kill_and_restart();
        assert_eq!(primary.info("master_data_state"), "edited", "{config}");
        replica.boot();
        replica.wait_for_sync();
        assert_eq!(replica.run("KEYS *").to_string(), "1) \"wanted\"", "{config}");
        let kept = fs::read_dir(replica.file("diverged-files")).expect("the replica has kept its files");
        let has_unwanted = |bytes: Vec<u8>| bytes.windows(8).any(|part| part == b"unwanted");
        assert!(kept.flatten().any(|file| fs::read(file.path()).is_ok_and(has_unwanted)), "{config}");
    }
}

#[test]
fn a_restore_is_recognised_after_a_shutdown_without_a_save() {
    e2e::rubellite_only!("master_data_state");
    let mut group = Builder::ours().config("save 3600 1").failure_timeout_ms(30_000).group(1, 3);
    group.servers[0].wait_for_info("sentinel_guard", "ready");
    let mut snapshots = Vec::new();
    for key in ["wanted", "unwanted"] {
        write(&group, &format!("SET {key} 1"));
        group.servers[0].connect().expect("SAVE", "OK");
        snapshots.push(fs::read(group.servers[0].file("dump.rdb")).expect("it was saved"));
    }
    write(&group, "SET unsaved 1");
    group.sentinels.iter_mut().for_each(Server::kill);
    let [primary, replica] = &mut group.servers[..] else { panic!("two servers") };
    replica.shut_down("");
    // The snapshot that it leaves is first the one that it has saved, and then the one that it has loaded.
    for (snapshot, state) in [(1, "unsettled"), (1, "unsettled"), (0, "edited")] {
        fs::write(primary.file("dump.rdb"), &snapshots[snapshot]).expect("it can be written");
        primary.shut_down("NOSAVE");
        primary.boot();
        assert_eq!(primary.info("master_data_state"), state);
    }
    replica.boot();
    replica.wait_for_sync();
    assert_eq!(replica.run("KEYS *").to_string(), "1) \"wanted\"");
}

#[test]
fn new_sentinels_find_a_refusing_replica_without_info_or_client_names() {
    e2e::rubellite_only!("refusing a full sync");
    let no_info = "user copier on >secret +psync +replconf +ping\nprimaryuser copier\nprimaryauth secret";
    for config in [no_info, "rename-command CLIENT \"\""] {
        let builder = Builder::ours().config(&format!("save \"\"\n{config}")).config_file().failure_timeout_ms(3_000);
        let mut group = builder.group(1, 1);
        wait::until("a hello on the replica", || group.servers[1].run("INFO").text().contains("sentinel_watcher0"));
        write(&group, "SET kept 1");
        group.sentinels[0].kill();
        group.servers[0].kill_and_restart();
        group.servers[1].wait_for_info("master_sync_refused", "1");
        group.sentinels[0] = builder.sentinel_of(&group.servers[0], 1);
        assert_eq!(group.wait_for_successor(0), 1, "{config}");
        assert_eq!(group.servers[1].run("EXISTS kept").integer(), 1, "{config}");
    }
}
