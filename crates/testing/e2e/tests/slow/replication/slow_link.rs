//! A link that is slower than the writes, or broken for longer than the backlog in memory lasts.

use std::time::{Duration, Instant};

use e2e::dataset::wait_until_equal;
use e2e::{Program, Proxy, Server};

const MB: u64 = 1 << 20;
const VALUE: usize = 64 * 1024;

fn number(server: &Server, field: &str) -> u64 {
    server.info(field).parse().expect(field)
}

fn follow(replica: &Server, link: &Proxy) {
    assert_eq!(replica.run(&format!("REPLICAOF 127.0.0.1 {}", link.port())).to_string(), "OK");
}

/// Writes this many megabytes, at most `rate` a second. Returns the most memory and disk that the backlog took.
fn write(primary: &Server, megabytes: u64, rate: u64) -> (u64, u64) {
    let (mut client, began, mut most) = (primary.connect(), Instant::now(), (0, 0));
    for megabyte in 0..megabytes {
        let value = vec![megabyte as u8; VALUE];
        let set = |n| vec![b"SET".to_vec(), format!("key:{}:{n}", megabyte % 4).into_bytes(), value.clone()];
        let mut commands = Vec::from_fn(MB as usize / VALUE, set);
        commands.push(vec![b"INCR".to_vec(), b"megabytes".to_vec()]);
        client.pipeline(&commands).unwrap();
        if megabyte % 8 == 0 {
            most = (most.0.max(number(primary, "used_memory")), most.1.max(number(primary, "repl_backlog_disk_bytes")));
        }
        std::thread::sleep(Duration::from_millis((megabyte + 1) * 1000 / rate).saturating_sub(began.elapsed()));
    }
    most
}

/// Starts a full sync over a link of 20 MB/s.
fn sync_over_a_slow_link(settings: &[&str]) -> (Server, Server, Proxy) {
    let primary = Server::start(&[&["--repl-diskless-sync-delay", "0"], settings].concat());
    write(&primary, 4, 1000);
    let (replica, link) = (Server::start(&[]), Proxy::limited(primary.port(), 20 * MB));
    follow(&replica, &link);
    primary.wait_for_info("sync_full", "1");
    (primary, replica, link)
}

fn assert_converges(primary: &Server, replica: &Server, (memory, disk): (u64, u64)) {
    let offset = |server: &Server| server.info("master_repl_offset");
    e2e::wait::until("the replica has caught up", || offset(replica) == offset(primary));
    wait_until_equal(primary, replica);
    println!("at most {} MB of memory and {} MB on disk", memory / MB, disk / MB);
    assert_eq!((number(primary, "sync_full"), number(primary, "sync_partial_ok")), (1, 0));
    assert!(memory < 320 * MB, "{memory} bytes of memory");
    primary.wait_for_info("repl_backlog_disk_bytes", "0");
}

#[test]
fn sixty_megabytes_a_second_over_a_link_of_twenty_need_one_full_sync() {
    let (primary, replica, _link) = sync_over_a_slow_link(&[]);
    assert_converges(&primary, &replica, write(&primary, 30 * 60, 60));
}

#[test]
fn writers_are_throttled_before_the_disk_limit_is_reached() {
    let (primary, replica, _link) = sync_over_a_slow_link(&["--repl-backlog-disk-size", "32mb"]);
    replica.wait_for_sync();
    // However slow the writer is, it outruns a replica that is stopped.
    replica.signal("STOP");
    let (memory, disk) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write(&primary, 160, 60));
        primary.wait_for_log("Throttling writes");
        replica.signal("CONT");
        writer.join().expect("the writes succeed")
    });
    assert_converges(&primary, &replica, (memory, disk));
    assert!((1..=32 * MB).contains(&disk), "{disk} bytes on disk");
    assert!(number(&primary, "repl_throttled_ms") > 0);
}

#[test]
fn a_dropped_member_with_an_aof_catches_up_from_disk_while_writers_are_throttled() {
    let settings =
        "--durability replicated --appendonly yes --repl-backlog-disk-size 32mb --repl-diskless-sync-delay 0";
    let [mut primary, mut replica] = [(); 2].map(|()| Server::start(&settings.split(' ').collect::<Vec<_>>()));
    primary.connect().expect("DURABILITY FORCE", "OK");
    primary.wait_for_info("durability_state", "leading");
    replica.connect().expect(&format!("REPLICAOF 127.0.0.1 {}", primary.port()), "OK");
    replica.wait_for_info("durability_member", "1");

    replica.signal("STOP");
    std::thread::scope(|scope| {
        scope.spawn(|| write(&primary, 120, 60));
        primary.wait_for_log("Throttling writes");
        e2e::wait::until("the backlog is on disk", || number(&primary, "repl_backlog_disk_bytes") > 0);
        assert_eq!(primary.info("durability_copies"), "1");
        replica.signal("CONT");
    });
    primary.wait_for_info("durability_copies", "2");
    primary.connect().expect("INCR megabytes", "(integer) 121");
    wait_until_equal(&primary, &replica);
    assert_eq!(number(&primary, "sync_full"), 1);

    // The replica's own AOF has every acknowledged write.
    let digest = e2e::dataset::digest(&primary);
    primary.kill();
    replica.kill_and_restart();
    replica.connect().expect("DURABILITY FORCE", "OK");
    replica.wait_for_info("durability_state", "leading");
    assert_eq!(e2e::dataset::digest(&replica), digest);
}

#[test]
fn a_replica_resumes_from_disk_after_a_long_outage() {
    for program in [Program::ours()].iter().chain(&Program::peers()) {
        let primary = Server::start(&["--repl-diskless-sync-delay", "0"]);
        let (replica, mut link) = (Server::start_program(program, &[]), Proxy::to(primary.port()));
        follow(&replica, &link);
        replica.wait_for_sync();
        write(&primary, 1, 1000);
        wait_until_equal(&primary, &replica);
        link.cut();
        primary.wait_for_info("connected_slaves", "0");
        write(&primary, 100, 200);
        e2e::wait::until("the backlog is on disk", || number(&primary, "repl_backlog_disk_bytes") > 80 * MB);
        link.mend();
        wait_until_equal(&primary, &replica);
        assert_eq!((number(&primary, "sync_full"), number(&primary, "sync_partial_ok")), (1, 1), "{}", program.name);
    }
}
