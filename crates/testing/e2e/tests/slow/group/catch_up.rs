//! The time and the disk space that a returning member needs are bounded.

use e2e::{Builder, Server, wait};

/// Sends so many megabytes, as the last argument of a command. `#` in that stands for a counter.
fn send(server: &Server, command: &str, megabytes: usize) {
    let (mut client, value) = (server.connect(), "v".repeat(1 << 20));
    for n in 0..megabytes {
        let command = command.replace('#', &n.to_string());
        assert!(!client.call(&Vec::from_iter(command.split(' ').chain([value.as_str()]))).unwrap().is_error());
    }
}

#[test]
fn a_member_that_lacks_much_more_than_the_dataset_takes_a_full_sync() {
    let mut group = Builder::ours().members(3);
    let primary = group.settle();
    let away = (primary + 1) % 3;
    for (command, megabytes, full_syncs) in [("PUBLISH channel", 40, 0), ("SET key", 70, 1), ("SET key#", 70, 0)] {
        let count = |it: &Server| it.info("sync_full").parse::<u64>().unwrap();
        let before = count(&group.servers[primary]);
        group.servers[away].shut_down("NOSAVE");
        group.servers[primary].wait_for_info("durability_copies", "2");
        send(&group.servers[primary], command, megabytes);
        group.servers[away].boot();
        group.servers[primary].wait_for_info("durability_copies", "3");
        assert_eq!(count(&group.servers[primary]) - before, full_syncs, "{command}");
        if command.starts_with("PUBLISH") {
            assert!(group.servers[away].info("aof_current_size").parse::<u64>().unwrap() < 20 << 20);
        }
    }
}

#[test]
fn a_member_that_commits_wait_for_keeps_its_copy_id() {
    let mut group = Builder::ours().config("durability-timeout 600000").members(3);
    let primary = group.settle();
    let away = (primary + 1) % 3;
    let [copy, full_syncs] =
        [(away, "durability_copy"), (primary, "sync_full")].map(|(at, it)| group.servers[at].info(it));
    group.servers[away].kill();
    let mut client = group.servers[primary].connect();
    let script = "for _ = 1, 70 do redis.call('SET', KEYS[1], string.rep('v', 2^20)) end";
    client.send(&["EVAL", script, "1", "key"]).unwrap();
    wait::until("the writes", || group.servers[primary].info("master_repl_offset").parse::<u64>().unwrap() > 70 << 20);
    group.servers[away].boot();
    group.servers[primary].connect().expect("SET later 1", "OK");
    assert_eq!(
        [group.servers[away].info("durability_copy"), group.servers[primary].info("sync_full")],
        [copy, full_syncs]
    );
}
