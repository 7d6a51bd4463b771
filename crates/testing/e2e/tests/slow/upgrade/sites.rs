//! Two active-active sites are upgraded one at a time, while both write every type.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use e2e::{Connection, Program, Reply, Server, dataset, wait};

use crate::support::sites::{increment, words};

const NAMES: [&str; 2] = ["eu", "us"];

/// Steps of each site with each mixture of releases.
const STEPS: usize = 100;

/// The commands of one step. `$ME` is the site, and `$ID` is unique. What the first group writes must all be there in
/// the end. The second group conflicts, so the sites need only agree.
const KEPT: &[&str] = &[
    "SET string:$ID $ID EX 9000",
    "APPEND text:$ME 0123456789",
    "INCR counter",
    "HINCRBY counters total 1",
    "HSET hash $ID v",
    "HSETEX expiring EX 9000 FIELDS 1 $ID v",
    "SADD set $ID",
    "ZADD zset 1 $ID",
    "RPUSH list $ID",
    "XADD stream * id $ID",
    "PFADD visitors $ID",
    "JSON.NUMINCRBY doc:$ME $.n 1",
    "JSON.ARRAPPEND doc:$ME $.items 1",
    "JSON.SET doc:$ME $.members.$ID 1",
];
const CONTENDED: &[&str] = &[
    "SET last $ID",
    "HSET churn $ID v shared $ID",
    "HEXPIRE churn 9000 FIELDS 1 shared",
    "JSON.NUMINCRBY doc $.n 1",
    "JSON.SET doc $.$ME 1",
    "JSON.ARRAPPEND doc $.items 1",
    "XADD capped MAXLEN 5 * id $ID",
];

/// Each step creates a key with one of these, and the other site deletes it.
const DOOMED: &[&str] = &[
    "HSET $KEY a 1 b 2 c 3",
    "HSETEX $KEY EX 9000 FIELDS 2 a 1 b 2",
    "SADD $KEY a b c",
    "ZADD $KEY 1 a 2 b",
    "RPUSH $KEY a b c",
    "XADD $KEY * a 1",
    "JSON.SET $KEY $ [1,2]",
];

struct Site {
    /// A step and a restart exclude each other, so that every write has a known outcome.
    server: Mutex<Server>,
    steps: AtomicUsize,
    /// How many doomed keys of the other site it has deleted.
    deleted: AtomicUsize,
}

/// A site that has restarted answers `LOADING` until it has caught up.
fn run(client: &mut Connection, line: &str) -> Reply {
    let is_loading = |reply: &Reply| reply.is_error() && reply.to_string().contains("LOADING");
    let reply = wait::until_some("a site that serves", || Some(client.run(line)).filter(|reply| !is_loading(reply)));
    assert!(!reply.is_error(), "{line}: {reply}");
    reply
}

impl Site {
    fn step(&self, at: usize) {
        let server = self.server.lock().unwrap();
        let (client, me, step) = (&mut server.connect(), NAMES[at], self.steps.load(SeqCst));
        for line in KEPT.iter().chain(CONTENDED).chain([&DOOMED[step % DOOMED.len()]]) {
            let line = line.replace("$KEY", "doomed:$ID").replace("$ID", &format!("{me}{step}"));
            run(client, &line.replace("$ME", me));
        }
        if step % 9 == 4 * at {
            run(client, "UNLINK churn");
        }
        let next = format!("DEL doomed:{}{}", NAMES[1 - at], self.deleted.load(SeqCst));
        self.deleted.fetch_add(run(client, &next).integer() as usize, SeqCst);
        self.steps.fetch_add(1, SeqCst);
    }

    fn link(&self, peer: usize) -> String {
        self.server.lock().unwrap().info(&format!("site_peer_{}", NAMES[peer]))
    }
}

fn start(old: &Program) -> [Site; 2] {
    let mut servers = NAMES
        .map(|name| Server::prepare(old, &["--site-name", name, "--appendonly", "yes", "--site-settle-time", "1"]));
    for at in 0..2 {
        let peer = format!("{}=127.0.0.1:{}", NAMES[1 - at], servers[1 - at].port());
        servers[at].add_arguments(&["--site-peers", &peer]);
    }
    servers.iter_mut().for_each(Server::boot);
    let client = &mut servers[0].connect();
    for key in ["doc", "doc:eu", "doc:us"] {
        run(client, &format!(r#"JSON.SET {key} $ '{{"n":0,"items":[],"members":{{}}}}'"#));
    }
    client.expect("SITE WAIT 0", "(integer) 1");
    servers.map(|server| Site { server: Mutex::new(server), steps: 0.into(), deleted: 0.into() })
}

/// Waits until `count` exceeds `limit`. Each increment has its own deadline, so a stall fails and a slow machine does not.
fn wait_for_count(what: &str, count: &AtomicUsize, limit: usize) {
    for reached in count.load(SeqCst)..=limit {
        wait::until(|| format!("more than {reached} {what}"), || count.load(SeqCst) > reached);
    }
}

fn upgrade(sites: &[Site; 2]) {
    let write_on = |when: &str| {
        let before = sites.each_ref().map(|it| (it.steps.load(SeqCst), it.deleted.load(SeqCst)));
        for (site, (steps, deleted)) in sites.iter().zip(before) {
            wait_for_count(&format!("steps {when}"), &site.steps, steps + STEPS);
            wait_for_count(&format!("deletes {when}"), &site.deleted, deleted + 20);
        }
    };
    write_on("before the upgrade");
    for (at, site) in sites.iter().enumerate() {
        let mut server = site.server.lock().unwrap();
        let old_source = server.info("rubellite_source_id");
        server.signal("TERM");
        assert!(server.wait_for_end().success());
        // The other site writes on meanwhile, and this one has to catch up.
        let steps = sites[1 - at].steps.load(SeqCst);
        wait::until("writes during the restart", || sites[1 - at].steps.load(SeqCst) > steps + 10);
        server.set_program(&Program::ours());
        server.boot();
        assert_ne!(server.info("rubellite_source_id"), old_source);
        drop(server);
        write_on("after a restart");
        for (site, peer) in sites.iter().zip([1, 0]) {
            let is_current = |link: String| link.starts_with("link=up") && !link.contains("protocol=");
            wait::until(|| site.link(peer), || is_current(site.link(peer)));
        }
    }
}

/// Ends the writers, also if the test fails.
struct Stop<'s>(&'s AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

#[test]
fn two_sites_that_write_all_types_lose_nothing() {
    let (sites, is_over) = (start(&Program::released()), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let stop = Stop(&is_over);
        for (at, site) in sites.iter().enumerate() {
            let is_over = stop.0;
            scope.spawn(move || {
                while !is_over.load(SeqCst) {
                    site.step(at);
                    std::thread::sleep(Duration::from_millis(10));
                }
            });
        }
        upgrade(&sites);
    });
    let counts = sites.each_ref().map(|it| (it.steps.load(SeqCst), it.deleted.load(SeqCst)));
    let servers = sites.map(|site| site.server.into_inner().unwrap());
    servers.iter().chain(&servers).for_each(|server| assert_eq!(words(server, "SITE WAIT 0"), "1"));
    dataset::assert_equal(&servers[0], &servers[1]);
    let check = || servers[0].run("SITE CHECK us").items()[0].items()[3].text();
    assert_eq!(wait::until_some("a finished check", || Some(check()).filter(|it| it != "changing")), "equal");
    servers.iter().for_each(|server| verify(server, counts));
    for line in ["JSON.GET doc .n", "JSON.ARRLEN doc .items"] {
        assert_eq!(words(&servers[0], line), (counts[0].0 + counts[1].0).to_string(), "{line}");
    }
}

/// Each site is restarted while the other edits the same document.
#[test]
fn edited_documents_survive_an_upgrade_and_a_rollback() {
    let (old, new) = (Program::released(), Program::ours());
    let mut servers = start(&old).map(|site| site.server.into_inner().unwrap());
    let edit = |server: &Server| {
        for line in ["NUMINCRBY d .n 1", "ARRINSERT d .l 1 []", r#"STRAPPEND d .s '"x"'"#] {
            run(&mut server.connect(), &format!("JSON.{line}"));
        }
    };
    run(&mut servers[0].connect(), r#"JSON.SET d $ '{"n":0,"id":"passport","l":[1,2],"s":""}'"#);
    run(&mut servers[0].connect(), "JSON.DEL d .id");
    let mut edits = 0;
    let mut restart = |servers: &mut [Server; 2], at: usize, program: &Program| {
        assert_eq!(words(&servers[at], "SITE WAIT 0"), "1");
        servers[at].signal("TERM");
        assert!(servers[at].wait_for_end().success());
        edit(&servers[1 - at]);
        servers[at].set_program(program);
        servers[at].boot();
        servers.iter().for_each(edit);
        edits += 3;
        servers.iter().chain(&*servers).for_each(|server| assert_eq!(words(server, "SITE WAIT 0"), "1"));
        let expected = format!(r#"{{"n":{edits},"l":[1,{}2],"s":"{}"}}"#, "[],".repeat(edits), "x".repeat(edits));
        servers.iter().for_each(|server| assert_eq!(server.run("JSON.GET d").text(), expected));
    };
    for (at, program) in [(0, &new), (0, &old), (0, &new), (1, &new), (1, &old), (0, &old)] {
        restart(&mut servers, at, program);
    }
}

/// Each restart adds a run. The first site is upgraded while its replica and its peer are not. The second goes back.
#[test]
fn counters_of_many_writers_stay_in_step_with_the_last_release() {
    let (old, new) = (Program::released(), Program::ours());
    let mut servers = start(&old).map(|site| site.server.into_inner().unwrap());
    let primary = servers[0].port().to_string();
    let replica = Server::start_program(&old, &["--site-name", "eu", "--replicaof", "127.0.0.1", &primary]);
    let mut count = 0;
    let mut restart = |servers: &mut [Server; 2], at: usize, program: &Program, waits: bool| {
        servers[at].signal("TERM");
        assert!(servers[at].wait_for_end().success());
        servers[at].set_program(program);
        servers[at].boot();
        for _ in 0..2 {
            servers.iter().for_each(increment);
            count += 2;
            servers.iter().for_each(|server| assert_eq!(words(server, "SITE WAIT 0"), "1"));
            servers.iter().filter(|_| waits).for_each(|server| server.wait_for_info("site_unsettled", "0"));
        }
        dataset::assert_equal(&servers[0], &servers[1]);
        assert_eq!(words(&servers[0], "GET visits"), count.to_string());
    };
    (0..8).for_each(|n| restart(&mut servers, n % 2, &old, false));
    for at in 0..2 {
        replica.wait_for_sync();
        restart(&mut servers, at, &new, true);
        dataset::wait_until_equal(&servers[0], &replica);
    }
    assert!(!replica.log().contains("journal record"), "{}", replica.log());
    restart(&mut servers, 1, &old, true);
}

/// `counts` are the steps and the deletes of each site.
fn verify(server: &Server, counts: [(usize, usize); 2]) {
    let ids = |at: usize, from: usize| (from..counts[at].0).map(move |step| format!("{}{step}", NAMES[at]));
    let all: Vec<String> = ids(0, 0).chain(ids(1, 0)).collect();
    let (total, list) = (all.len().to_string(), all.join(" "));
    let sizes = ["HLEN hash", "HLEN expiring", "SCARD set", "ZCARD zset", "LLEN list", "XLEN stream"];
    for line in ["GET counter", "HGET counters total"].into_iter().chain(sizes) {
        assert_eq!(words(server, line), total, "{line}");
    }
    let client = &mut server.connect();
    let ttls = run(client, &format!("HTTL expiring FIELDS {total} {list}"));
    assert!(ttls.items().iter().all(|ttl| ttl.integer() > 0), "{ttls}");
    all.iter().for_each(|id| assert!(run(client, &format!("TTL string:{id}")).integer() > 0, "{id}"));
    run(client, &format!("PFADD expected {list}"));
    assert_eq!(words(server, "PFCOUNT visitors"), words(server, "PFCOUNT expected"));
    for (name, (steps, _)) in NAMES.iter().zip(counts) {
        assert_eq!(words(server, &format!("STRLEN text:{name}")), (10 * steps).to_string());
        for line in ["JSON.GET $KEY .n", "JSON.ARRLEN $KEY .items", "JSON.OBJLEN $KEY .members"] {
            assert_eq!(words(server, &line.replace("$KEY", &format!("doc:{name}"))), steps.to_string(), "{line}");
        }
    }
    let mut left: Vec<_> = ids(0, counts[1].1).chain(ids(1, counts[0].1)).map(|id| format!("doomed:{id}")).collect();
    let mut found: Vec<_> = run(client, "KEYS doomed:*").items().iter().map(Reply::text).collect();
    left.sort();
    found.sort();
    assert_eq!(found, left);
}

/// In a rolling upgrade, the former primary follows the upgraded one until it is restarted.
#[test]
fn a_replica_that_is_not_upgraded_yet_can_still_be_promoted() {
    let site = |program: Program, name| Server::prepare(&program, &["--site-name", name]);
    let [mut eu, mut us] = NAMES.map(|name| site(Program::ours(), name));
    let mut old = site(Program::released(), "eu");
    let peers = format!("us=127.0.0.1:{}", us.port());
    us.add_arguments(&["--site-peers", &format!("eu=127.0.0.1:{},127.0.0.1:{}", eu.port(), old.port())]);
    eu.add_arguments(&["--site-peers", &peers]);
    old.add_arguments(&["--site-peers", &peers, "--replicaof", "127.0.0.1", &eu.port().to_string()]);
    [&mut eu, &mut us, &mut old].into_iter().for_each(Server::boot);
    old.wait_for_info("master_link_status", "up");
    assert_eq!(words(&us, "SITE WAIT 0"), "1");

    let client = &mut eu.connect();
    ["JSON.SET shared $ {}", "JSON.SET shared $.early 1", "SITE WAIT 0"]
        .iter()
        .for_each(|line| drop(run(client, line)));
    for line in [r#"JSON.SET doc $ '{"n":1}'"#, "JSON.SET doc $.n 2", "SADD set x y", "RPUSH list x", "DEL list"] {
        run(client, line);
    }
    client.expect("WAIT 1 0", "(integer) 1");
    // The replica has only the ledger of its primary to learn the peer's protocol from.
    assert!(!old.info("site_peer_us").contains("protocol="));
    drop(eu);
    run(&mut us.connect(), "JSON.SET shared $.late 1");
    old.connect().expect("REPLICAOF NO ONE", "OK");
    run(&mut old.connect(), "SREM set x");
    [&old, &us].iter().for_each(|server| assert_eq!(words(server, "SITE WAIT 0"), "1"));
    assert_eq!((words(&us, "JSON.GET doc .n"), words(&us, "SMEMBERS set")), ("2".to_owned(), "y".to_owned()));
    assert_eq!(words(&old, "JSON.GET shared .late"), "1");
    assert!(!old.info("site_peer_us").contains("protocol="));
    dataset::assert_equal(&old, &us);
}
