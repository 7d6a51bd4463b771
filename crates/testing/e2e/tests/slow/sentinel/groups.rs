//! Groups as their administrators treat them: a primary is restarted, or dies and comes back; a node is added and gets slots at
//! once, under load.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use e2e::{Connection, Output, Program, Server, absent, wait};

use crate::cluster::scene::wait_for_agreement;

/// A primary with an append-only file and a replica, watched by three Sentinels.
struct Watched {
    primary: Server,
    replica: Server,
    sentinels: Vec<Server>,
}

impl Watched {
    /// `None` when a peer is under test: it takes writes that it will lose.
    fn start(sentinels: &Program, down_after: u32) -> Option<Watched> {
        Watched::start_with(sentinels, down_after, "")
    }

    /// The same with more lines for the Sentinels' file.
    fn start_with(sentinels: &Program, down_after: u32, more: &str) -> Option<Watched> {
        let ours = Program::ours();
        if !ours.is_rubellite() {
            absent("a peer does not ask whether it still leads");
            return None;
        }
        let primary = Server::start(&["--appendonly", "yes", "--repl-diskless-sync-delay", "0"]);
        let port = primary.port().to_string();
        let replica = Server::start(&["--replicaof", "127.0.0.1", &port]);
        replica.wait_for_info("master_link_status", "up");
        let text = format!(
            "port PORT\nsentinel monitor m 127.0.0.1 {port} 2\nsentinel down-after-milliseconds m {down_after}\n\
             sentinel failover-timeout m 10000\n{more}"
        );
        let sentinels: Vec<Server> = (0..3).map(|_| Server::sentinel(sentinels, &text)).collect();
        let group = Watched { primary, replica, sentinels };
        wait::until("a group that all know", || {
            group.sentinels.iter().all(|sentinel| {
                field(sentinel, "num-slaves") == "1"
                    && field(sentinel, "num-other-sentinels") == "2"
                    && sentinel.run("SENTINEL CKQUORUM m").to_string().starts_with("OK")
            })
        });
        group.primary.wait_for_info("sentinel_guard", "ready");
        Some(group)
    }

    fn leader(&self) -> Option<String> {
        let mut named: Vec<String> =
            self.sentinels.iter().map(|one| one.run("SENTINEL GET-MASTER-ADDR-BY-NAME m").items()[1].text()).collect();
        named.dedup();
        (named.len() == 1).then(|| named[0].clone())
    }
}

/// A field of what a Sentinel tells of the primary.
fn field(sentinel: &Server, name: &str) -> String {
    let reply = sentinel.run("SENTINEL MASTER m");
    let items: Vec<String> = reply.items().iter().map(|item| item.text()).collect();
    items.chunks(2).find(|pair| pair[0] == name).map_or_else(String::new, |pair| pair[1].clone())
}

#[test]
fn a_primary_that_is_restarted_stays_the_primary() {
    let Some(mut group) = Watched::start(&Program::ours(), 30_000) else { return };
    let port = group.primary.port().to_string();
    group.primary.connect().expect("SET before 1", "OK");
    group.primary.signal("TERM");
    group.primary.wait_for_end();
    // For longer than a death would have to last.
    wait::until("the Sentinels to miss it for a while", || {
        group.sentinels.iter().all(|one| field(one, "last-ok-ping-reply").parse::<u64>().is_ok_and(|ms| ms > 3000))
    });
    group.primary.boot();
    group.primary.connect().expect("SET after 2", "OK");
    assert_eq!(group.leader(), Some(port));
    let log: String = group.sentinels.iter().map(Server::log).collect();
    assert!(!log.contains("+sdown master") && !log.contains("+try-failover"), "{log}");
    // The next one dies, and is replaced long before the thirty seconds are over.
    group.primary.wait_for_info("sentinel_guard", "ready");
    group.replica.wait_for_info("master_link_status", "up");
    let told = |sentinel: &Server| field(sentinel, "flags") == "master" && field(sentinel, "num-slaves") == "1";
    wait::until("all links to stand again", || group.sentinels.iter().all(told));
    wait::until("all to have heard that it keeps guard", || {
        group
            .sentinels
            .iter()
            .map(|sentinel| sentinel.run("SENTINEL INFO-CACHE m").to_string())
            .all(|info| info.contains("sentinel_guard:ready") && info.contains("laddr="))
    });
    group.primary.kill();
    let new = group.replica.port().to_string();
    wait::until("another primary", || group.leader().as_ref() == Some(&new));
}

#[test]
fn a_primary_that_died_and_is_back_at_once_goes_on() {
    let peers: Vec<Program> = [Program::ours()].into_iter().chain(Program::peers()).collect();
    for sentinels in peers {
        // On a busy machine a start takes longer than the second that our Sentinels give a dead process.
        let grace = if sentinels.is_rubellite() { "sentinel dead-grace-ms 20000\n" } else { "" };
        let Some(mut group) = Watched::start_with(&sentinels, 30_000, grace) else { return };
        group.primary.connect().expect("SET before 1", "OK");
        group.primary.kill_and_restart();
        group.primary.connect().expect("SET after 2", "OK");
        group.primary.wait_for_info("sentinel_guard", "ready");
        assert_eq!(group.primary.run("MGET before after").to_string(), "1) \"1\"\n2) \"2\"");
        assert_eq!(group.leader(), Some(group.primary.port().to_string()));
    }
}

#[test]
fn a_primary_that_was_replaced_takes_no_write_that_it_would_lose() {
    let peers: Vec<Program> = [Program::ours()].into_iter().chain(Program::peers()).collect();
    for sentinels in peers {
        let Some(mut group) = Watched::start(&sentinels, 2_000) else { return };
        let mut client = group.primary.connect();
        client.expect("SET before 1", "OK");
        // For writes of this very connection.
        client.expect("WAIT 1 0", "(integer) 1");
        group.primary.kill();
        let new = group.replica.port().to_string();
        wait::until("another primary", || group.leader().as_ref() == Some(&new));
        group.primary.boot();
        // Reads are served while it waits for the Sentinels' word.
        assert_eq!(group.primary.read("GET before").to_string(), "\"1\"");
        let mut client = Connection::open(group.primary.port()).expect("it listens");
        let answer = client.call(&["SET", "after", "2"]).map(|reply| reply.to_string());
        assert!(answer.as_ref().is_err() || answer.as_ref().is_ok_and(|text| text.contains("READONLY")), "{answer:?}");
        group.primary.wait_for_info("role", "slave");
        group.primary.wait_for_info("master_link_status", "up");
        assert_eq!(group.primary.read("MGET before after").to_string(), "1) \"1\"\n2) (nil)");
    }
}

#[test]
fn a_primary_that_returns_without_its_files_follows_its_replica() {
    for sentinels in [Program::ours()].into_iter().chain(Program::peers()) {
        let Some(mut group) = Watched::start(&sentinels, 2_000) else { return };
        let mut client = group.primary.connect();
        client.expect("SET before 1", "OK");
        client.expect("WAIT 1 0", "(integer) 1");
        wait::until("a hello on the replica", || group.replica.run("INFO").text().contains("sentinel_watcher0"));
        group.primary.kill();
        std::fs::remove_dir_all(group.primary.file("appendonlydir")).expect("it has an AOF");
        std::fs::remove_file(group.primary.file(&format!("sentinels-{}.conf", group.primary.port()))).expect("a file");
        group.primary.boot();
        group.primary.wait_for_info("role", "slave");
        group.primary.wait_for_info("master_link_status", "up");
        assert_eq!(group.primary.read("GET before").to_string(), "\"1\"");
    }
}

#[test]
fn a_primary_that_was_paused_and_replaced_acknowledges_no_write() {
    let Some(group) = Watched::start(&Program::ours(), 2_000) else { return };
    let mut client = group.primary.connect();
    client.expect("SET before 1", "OK");
    group.primary.signal("STOP");
    let new = group.replica.port().to_string();
    wait::until("another primary", || group.leader().as_ref() == Some(&new));
    group.primary.signal("CONT");
    let answer = client.call(&["SET", "after", "2"]).map(|reply| reply.to_string());
    assert!(answer.as_ref().is_err() || answer.as_ref().is_ok_and(|text| text.contains("READONLY")), "{answer:?}");
}

#[test]
fn a_manual_failover_works_under_a_pause_and_without_masterauth() {
    let Some(group) = Watched::start(&Program::ours(), 60_000) else { return };
    let (mut old, mut new) = (group.primary.connect(), group.replica.connect());
    old.expect("SET before 1", "OK");
    // The primary has no credentials with which it could ask the replica to take over.
    new.expect("ACL SETUSER default -psync", "OK");
    old.expect("CLIENT PAUSE 600000 WRITE", "OK");
    wait::until("a blocked hello from each Sentinel", || group.primary.info("blocked_clients") == "3");
    wait::until("the failover to begin", || group.sentinels[0].run("SENTINEL FAILOVER m").to_string() == "OK");
    let port = group.replica.port().to_string();
    wait::until("another primary", || group.leader().as_ref() == Some(&port));
    group.primary.wait_for_info("role", "slave");
    group.primary.wait_for_info("paused_actions", "none");
    assert_eq!(group.replica.read("GET before").to_string(), "\"1\"");
}

#[test]
fn slots_are_moved_to_a_node_as_soon_as_it_was_added() {
    let defaults = ["--cluster-enabled", "yes", "--cluster-node-timeout", "5000"];
    let nodes: Vec<Server> = (0..4).map(|_| Server::start(&defaults)).collect();
    let places: Vec<String> = nodes.iter().map(|node| format!("127.0.0.1:{}", node.port())).collect();
    let manage = |words: &[&str]| {
        let mut command = Command::new("timeout");
        command.arg("100").arg(Program::ours().cli().get_program()).arg("--cluster").args(words).arg("--cluster-yes");
        let output = Output::of(command);
        assert!(output.status.success() && !output.stdout.contains("***"), "{words:?}: {output:?}");
        output.stdout
    };
    manage(&["create", &places[0], &places[1], &places[2]]);
    // No waiting: what the manager has made serves when it says so.
    let written = AtomicBool::new(false);
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut clients: Vec<Connection> = nodes[..3].iter().map(Server::connect).collect();
            for key in 0.. {
                let words = ["SET".to_owned(), format!("k{}", key % 2000), key.to_string()];
                clients.iter_mut().for_each(|client| drop(client.call(&words)));
                written.store(key > 2000, Ordering::Relaxed);
                if over.load(Ordering::Relaxed) {
                    break;
                }
            }
        });
        wait::until("some keys", || written.load(Ordering::Relaxed));
        let added = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            manage(&["add-node", &places[3], &places[0]]);
            manage(&["rebalance", &places[0], "--cluster-use-empty-masters"]);
        }));
        over.store(true, Ordering::Relaxed);
        added.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
    assert!(nodes[0].run("CLUSTER INFO").text().contains("cluster_size:4"));
    // Packets from before the last move may reach a node after the manager's word.
    wait_for_agreement(&nodes.iter().collect::<Vec<_>>());
    manage(&["check", &places[3]]);
}
