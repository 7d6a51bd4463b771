//! A disk call on an event loop panics in these tests, as in all others.

use ::cluster::LinkId;
use authority::Reason;
use bytes::Bytes;
use cluster_driver::Bus;
use engine::background::Sleeper;
use node::cluster_actions::{BusHandle, BusLocks};
use node::server::Readiness;
use platform::links::{LinkEvent, Network};

use crate::drive::control::ServerCron;
use crate::testing::{CONFIG_FILE, Node};

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "an event loop waits for the disk")]
fn a_disk_call_on_an_event_loop_is_caught() {
    let node = Node::start("");
    let _event_loop = platform::event_loop::enter();
    node.server.disk.len("dump.rdb".as_ref());
}

#[test]
fn a_stalled_fsync_stops_no_timer_or_write_and_is_reported() {
    let mut node = Node::with_threads("appendonly yes\nlatency-monitor-threshold 1000", 2, 1);
    node.open_aof(false);
    let (server, disk, client) = (node.server, node.disk.clone(), node.connect());
    let mut cron = ServerCron::new(server, 1, Sleeper::new());
    node.say(client, "SET k 1");
    node.stall_flush(true);
    cron.tick();
    disk.while_fsync_stalls(
        || server.sync_aof(),
        || {
            for _ in 0..5 {
                node.pass_idle(1000);
                cron.tick();
            }
            node.say(client, "SET k 2");
            crate::drive::flush::step(server);
            node.settle();
            assert_eq!(node.heard(client), "+OK\r\n");
            let info = node.say(client, "INFO persistence");
            for field in ["aof_delayed_fsync:2", "disk_slow_calls:1", "disk_stall_seconds:5"] {
                assert!(info.contains(field), "{field} in {info}");
            }
            assert!(node.say(client, "LATENCY LATEST").contains("disk-stall"));
            assert!(
                node.notes.log.lock().iter().any(|line| line.contains("slow: fsync of") && line.contains(".incr.aof"))
            );
        },
    );
    assert!(node.say(client, "INFO persistence").contains("disk_slow_calls:1\r\ndisk_stall_seconds:0"));
    assert!(node.say(client, "LATENCY LATEST").contains("aof-fsync"));
}

#[test]
fn a_stalled_write_delays_neither_other_keys_nor_messages() {
    let mut node = Node::start("appendonly yes");
    node.open_aof(false);
    let (writer, other) = (node.connect(), node.connect());
    node.stall_flush(true);
    assert_eq!(node.say(writer, "SET k v"), "");
    assert_eq!(node.say(other, "GET other\r\nPUBLISH c m\r\nPING"), "$-1\r\n:0\r\n+PONG\r\n");
    node.stall_flush(false);
    assert_eq!(node.heard(writer), "+OK\r\n");
}

#[test]
fn writes_are_refused_from_a_failed_fsync_to_a_good_one() {
    let mut node = Node::start("appendonly yes");
    node.open_aof(false);
    let (server, client) = (node.server, node.connect());
    let mut cron = ServerCron::new(server, 1, Sleeper::new());
    let refused = "-MISCONF Errors writing to the AOF file: EIO\r\n";
    for (failure, reply) in [(Some("EIO"), refused), (None, "+OK\r\n"), (Some("EIO"), refused)] {
        server.aof_sync.set_failure(failure.map(Into::into));
        cron.woken();
        assert_eq!(node.say(client, "SET k 1"), reply);
        assert_eq!(node.say(client, "INFO replication").contains("ready:no"), failure.is_some());
    }
    assert!(node.say(client, "INFO persistence").contains("aof_last_write_status:err"));
    assert_eq!(node.say(client, "CONFIG SET appendonly no\r\nSET k 1"), "+OK\r\n+OK\r\n");
}

#[test]
fn a_command_that_uses_a_file_delays_only_its_own_client() {
    for (config, command) in [
        ("", "CONFIG REWRITE"),
        ("", "CONFIG SET appendonly yes"),
        ("", "BGREWRITEAOF"),
        ("save 1 1", "FLUSHALL"),
        ("aclfile users.acl", "ACL SAVE"),
        ("aclfile users.acl", "ACL LOAD"),
        ("cluster-enabled yes", "CLUSTER SAVECONFIG"),
        ("cluster-enabled yes", "CLUSTER ADDSLOTS 1"),
        ("cluster-enabled yes", "CLUSTER BUMPEPOCH"),
    ] {
        let mut node = Node::start(config);
        node.disk.put(CONFIG_FILE, b"");
        node.disk.put("users.acl", b"");
        let (admin, other) = (node.connect(), node.connect());
        node.stall_files(true);
        assert_eq!(node.say(admin, command), "", "{command}");
        assert_eq!(node.say(other, "KEYS *"), "*0\r\n", "{command}");
        node.stall_files(false);
        assert!(node.heard(admin).starts_with('+'), "{command}");
    }
}

#[test]
fn acl_load_keeps_what_was_saved_while_it_waited() {
    let mut node = Node::start("aclfile users.acl");
    node.disk.put("users.acl", b"user revoked on nopass\n");
    let (loader, saver) = (node.connect(), node.connect());
    assert_eq!(node.say(loader, "ACL LOAD"), "+OK\r\n");
    node.stall_files(true);
    assert_eq!(node.say(loader, "ACL LOAD"), "");
    node.say(saver, "MULTI\r\nACL DELUSER revoked\r\nACL SETUSER added\r\nACL SAVE\r\nEXEC");
    node.stall_files(false);
    assert_eq!(node.heard(loader), "+OK\r\n");
    let users = node.say(loader, "ACL USERS");
    assert!(users.contains("added") && !users.contains("revoked"), "{users}");
}

#[test]
fn a_failed_write_replaces_its_reply_inside_exec() {
    let mut node = Node::start("");
    node.disk.put(CONFIG_FILE, b"");
    node.disk.refuse_new_files();
    let client = node.connect();
    node.say(client, "MULTI\r\nPING\r\nCONFIG REWRITE\r\nINCR n\r\nCONFIG REWRITE");
    let error = "-ERR Rewriting config file: Permission denied\r\n";
    assert_eq!(node.say(client, "EXEC\r\nPING"), format!("*4\r\n+PONG\r\n{error}:1\r\n{error}+PONG\r\n"));
}

/// The only primary of a cluster. It has the slot of `a`, and has taken that of `b`, which `nodes.conf` lacks.
fn with_unsaved_slot(has_aof: bool) -> (Node<'static>, ServerCron<'static>) {
    let aof = if has_aof { "yes" } else { "no" };
    let config = format!("cluster-enabled yes\ncluster-require-full-coverage no\nappendonly {aof}");
    let mut node = Node::with_threads(&config, 2, 1);
    if has_aof {
        node.open_aof(false);
    }
    let admin = node.connect();
    let mut cron = ServerCron::new(node.server, 1, Sleeper::new());
    node.server.cluster.as_ref().unwrap().announce_data(0);
    // The keys `a` and `b` are in the slots 15495 and 3300.
    node.say(admin, "CLUSTER ADDSLOTS 15495");
    for _ in 0..50 {
        node.pass(100);
        let mut bus = Bus::new(BusHandle::new(node.server).unwrap());
        bus.note_time();
        bus.turn(BusLocks::new(&mut cron.executor, &mut cron.cluster_attempt), &mut Packets::default());
    }
    let id = node.say(admin, "CLUSTER MYID").lines().nth(1).unwrap().to_owned();
    node.stall_files(true);
    assert_eq!(node.say(admin, &format!("CLUSTER BUMPEPOCH\r\nCLUSTER SETSLOT 3300 NODE {id}")), "");
    (node, cron)
}

#[test]
fn a_primary_is_not_ready_while_requests_wait_for_a_hung_write_of_nodes_conf() {
    for has_aof in [true, false] {
        let (mut node, mut cron) = with_unsaved_slot(has_aof);
        let (server, disk, client) = (node.server, node.disk.clone(), node.connect());
        assert_eq!(node.say(client, "GET b"), "");
        let mut readiness_after = |node: &mut Node, ms: usize| {
            for _ in 0..ms / 100 {
                node.pass_idle(100);
                cron.tick();
                node.settle();
            }
            server.readiness()
        };
        let during = disk.while_fsync_stalls(|| server.write_files(), || readiness_after(&mut node, 4_000));
        assert_eq!(during, Readiness::Unready(Reason::DiskStalled.text()), "with an AOF: {has_aof}");
        assert!(server.journal.written.get() == server.journal.end() || !has_aof, "the AOF is not the cause");
        node.stall_files(false);
        assert_eq!(readiness_after(&mut node, 200), Readiness::Ready);
    }
}

#[test]
fn replies_on_a_new_slot_wait_for_nodes_conf() {
    let (mut node, _cron) = with_unsaved_slot(true);
    let (new, old) = (node.connect(), node.connect());
    assert_eq!(node.say(old, "SET a 1\r\nDEL a"), "+OK\r\n:1\r\n");
    assert_eq!(node.say(new, "GET b\r\nSET b 1"), "");
    assert_eq!(node.say(old, "GET a"), "$-1\r\n");
    assert!(node.server.journal.written.get() < node.server.journal.end());
    node.stall_files(false);
    assert_eq!(node.heard(new), "$-1\r\n+OK\r\n");
}

/// The configuration epochs of the packets that have left.
#[derive(Default)]
struct Packets(Vec<u8>, Option<LinkId>);

impl Network<LinkId> for Packets {
    fn connect(&mut self, link: LinkId, _: &str, _: u16) {
        self.1 = Some(link);
    }

    fn send(&mut self, _: LinkId, packet: Bytes) {
        self.0.push(packet[31]);
    }

    fn close(&mut self, _: LinkId) {}
}

#[test]
fn the_bus_goes_on_with_the_old_epoch_until_nodes_conf_has_the_new_one() {
    let mut node = Node::start("cluster-enabled yes");
    let (server, admin) = (node.server, node.connect());
    let (mut cron, mut bus, mut wire) = (
        ServerCron::new(server, 1, Sleeper::new()),
        Bus::new(BusHandle::new(node.server).unwrap()),
        Packets::default(),
    );
    let mut meet = |node: &mut Node, token: usize| {
        node.say(admin, &format!("CLUSTER MEET 127.0.0.1 700{token}"));
        for step in 0..6 {
            node.pass(100);
            bus.note_time();
            if step == 3 {
                bus.handle(wire.1.unwrap(), LinkEvent::Connected { peer: ([127, 0, 0, 1], 1).into(), local: None });
            }
            bus.turn(BusLocks::new(&mut cron.executor, &mut cron.cluster_attempt), &mut wire);
        }
        wire.0.dedup();
        std::mem::take(&mut wire.0)
    };
    assert_eq!(meet(&mut node, 1), [0]);
    node.stall_files(true);
    node.say(admin, "CLUSTER BUMPEPOCH");
    assert_eq!(meet(&mut node, 2), [0]);
    node.stall_files(false);
    assert_eq!(meet(&mut node, 3), [1]);
}
