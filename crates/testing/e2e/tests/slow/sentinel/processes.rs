//! Sentinels as processes: the published tutorial as typed, groups mixed with real Sentinels, files, scripts, passwords.
//!
//! `down-after-milliseconds` is two seconds where the tutorial's five would only make a test longer. Everything is waited
//! for; what the tutorial promises in seconds is measured and held against a generous bound, since a loaded machine is no
//! reason to fail.

use std::process::Command;
use std::time::{Duration, Instant};

use e2e::sentinels::{NAME, field, primary_of};
use e2e::{Builder, Group, Program, Reply, Server, Shell, python, wait};

const PASSWORD: &str = "a_strong_password";

fn builder(servers: &Program) -> Builder {
    Builder::of(servers).config_file().password(PASSWORD).failure_timeout_ms(2000)
}

/// A program that follows the Sentinels and writes all the time.
struct Writer(Shell);

impl Writer {
    fn start(group: &Group) -> Writer {
        let mut command = Command::new(python());
        command.args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slow/sentinel/redis_sentinel.py"), NAME, PASSWORD]);
        command.args(group.sentinels.iter().map(|sentinel| sentinel.port().to_string()));
        Writer(Shell::open(command))
    }

    /// Waits until a write is acknowledged after this call, by the server at that port.
    fn wait_until_written(&self, port: u16) {
        let shell = &self.0;
        let begin = shell.output().len();
        let line = format!("{port} ");
        wait::until(&format!("a write to {port}"), || {
            shell.output()[begin..].lines().skip(1).any(|l| l.starts_with(&line))
        });
    }

    fn end(self) {
        let (output, status) = self.0.close();
        assert!(status.success(), "{output}");
    }
}

/// The tutorial with its own figures: a hung primary, one that is stopped, one that is killed.
#[test]
fn the_sentinel_tutorial_as_published() {
    let published = "sentinel down-after-milliseconds myprimary 5000; sentinel failover-timeout myprimary 60000";
    let mut group = builder(&Program::ours()).sentinel_config(published).group(1, 3);
    let (first, second) = (group.servers[0].port(), group.servers[1].port());

    // The four questions.
    let asked = &group.sentinels[0];
    let primary = asked.cli(&["sentinel", "master", NAME]).stdout;
    for line in ["name", NAME, "flags", "master", "num-slaves", "1", "num-other-sentinels", "2", "quorum", "2"] {
        assert!(primary.lines().any(|found| found == line), "{line} in {primary}");
    }
    let same = asked.cli(&["sentinel", "primary", NAME]).stdout;
    let names = |text: &str| text.lines().step_by(2).map(str::to_string).collect::<Vec<_>>();
    assert_eq!(names(&primary), names(&same));
    let replicas = asked.cli(&["sentinel", "replicas", NAME]).stdout;
    assert!(
        replicas.contains(&format!("\n127.0.0.1:{second}\n"))
            || replicas.starts_with(&format!("name\n127.0.0.1:{second}\n"))
    );
    let others = asked.cli(&["sentinel", "sentinels", NAME]).stdout;
    for other in &group.sentinels[1..] {
        assert!(others.lines().any(|line| line == other.port().to_string()), "{others}");
    }
    for verb in ["get-master-addr-by-name", "get-primary-addr-by-name"] {
        assert_eq!(asked.cli(&["sentinel", verb, NAME]).stdout, format!("127.0.0.1\n{first}\n"));
    }

    let writer = Writer::start(&group);
    writer.wait_until_written(first);

    // It hangs for half a minute, and finds itself a replica when it wakes.
    let mut asleep = group.servers[0].connect();
    asleep.send(&["DEBUG", "SLEEP", "30"]).unwrap();
    let fell_asleep = Instant::now();
    assert_eq!(group.wait_for_successor(0), 1);
    assert!(fell_asleep.elapsed() < Duration::from_secs(20), "{:?}", fell_asleep.elapsed());
    writer.wait_until_written(second);
    assert_eq!(asleep.receive().unwrap().to_string(), "OK");
    assert_eq!(group.settle(), 1);

    // Ctrl-C.
    let stopped = Instant::now();
    group.servers[1].signal("INT");
    group.servers[1].wait_for_end();
    assert_eq!(group.wait_for_successor(1), 0);
    assert!(stopped.elapsed() < Duration::from_secs(20), "{:?}", stopped.elapsed());
    writer.wait_until_written(first);
    group.servers[1].boot();
    assert_eq!(group.settle(), 0);

    // kill -9.
    let killed = Instant::now();
    group.servers[0].kill();
    assert_eq!(group.wait_for_successor(0), 1);
    assert!(killed.elapsed() < Duration::from_secs(20), "{:?}", killed.elapsed());
    writer.wait_until_written(second);
    group.servers[0].boot();
    assert_eq!(group.settle(), 1);
    let written = group.servers[1].read("GET written");
    assert!(written.bytes().is_some(), "{written}");
    writer.end();
    for sentinel in &group.sentinels {
        assert!(sentinel.log().contains(&format!("+switch-master {NAME} 127.0.0.1 {first} 127.0.0.1 {second}")));
    }
}

/// Kills the primary of a mixed group, and lets it come back.
fn fails_over(servers: &Program, sentinels: &[Program]) {
    let names: Vec<&str> = sentinels.iter().map(|program| program.name).collect();
    println!("{names:?} over servers of {}", servers.name);
    let mut group = builder(servers).sentinel_programs(sentinels).group(2, sentinels.len());
    // WAIT is about the writes of its own connection.
    let mut client = group.servers[0].connect();
    client.expect("SET kept value", "OK");
    client.expect("WAIT 2 0", "(integer) 2");
    group.servers[0].kill();
    let second = group.wait_for_successor(0);
    assert_eq!(group.servers[second].read("GET kept").to_string(), "\"value\"");
    group.servers[0].boot();
    assert_eq!(group.settle(), second);
    let epochs: Vec<String> = group.sentinels.iter().map(|sentinel| field(sentinel, "config-epoch")).collect();
    assert!(epochs.iter().all(|epoch| *epoch == epochs[0]), "{epochs:?}");
    // And once more by hand, on the word of one Sentinel.
    assert_ne!(group.fail_over(), second);
}

#[test]
fn ours_with_a_real_sentinel_over_our_servers() {
    let ours = Program::ours();
    for peer in Program::peers() {
        fails_over(&ours, &[ours.clone(), ours.clone(), peer]);
    }
}

#[test]
fn real_sentinels_with_one_of_ours_over_their_servers() {
    let ours = Program::ours();
    for peer in Program::peers() {
        fails_over(&peer, &[peer.clone(), peer.clone(), ours.clone()]);
    }
}

#[test]
fn a_real_sentinel_alone_runs_our_servers() {
    for peer in Program::peers() {
        fails_over(&Program::ours(), &[peer]);
    }
}

#[test]
fn a_file_changes_hands() {
    for (former, latter) in Program::mixed_pairs() {
        let mut group = builder(&Program::ours()).sentinel_programs(std::slice::from_ref(&former)).group(1, 1);
        let id = group.sentinels[0].run("SENTINEL MYID").text();
        group.sentinels[0].run("SENTINEL FLUSHCONFIG");
        group.sentinels[0].kill();
        let text = std::fs::read_to_string(group.sentinels[0].file("sentinel.conf")).unwrap();
        let own = format!("port {}", group.sentinels[0].port());
        let heir = Server::sentinel(&latter, &text.replace(&own, "port PORT"));
        assert_eq!(heir.run("SENTINEL MYID").text(), id, "{} after {}", latter.name, former.name);
        assert_eq!(field(&heir, "num-slaves"), "1");
        assert_eq!(primary_of(&heir), group.servers[0].port());
    }
}

#[test]
fn scripts_are_told_of_events() {
    let ours = Program::ours();
    let folder = tempfile::tempdir().unwrap();
    let script = |name: &str, text: &str| {
        use std::os::unix::fs::PermissionsExt;
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        path.display().to_string()
    };
    let told = folder.path().join("told");
    let notify = script("notify.sh", &format!("#!/bin/sh\necho \"$1 $2\" >> {}\n", told.display()));
    let moved = folder.path().join("moved");
    let reconfigure = script("moved.sh", &format!("#!/bin/sh\necho \"$@\" >> {}\n", moved.display()));
    let settings =
        format!("sentinel notification-script {NAME} {notify}; sentinel client-reconfig-script {NAME} {reconfigure}");
    let mut group = builder(&ours).sentinel_config(&settings).group(1, 1);
    let (first, second) = (group.servers[0].port(), group.servers[1].port());
    group.servers[0].kill();
    assert_eq!(group.wait_for_successor(0), 1);
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    wait::until("the notification", || read(&told).contains(&format!("+sdown master {NAME} 127.0.0.1 {first}")));
    let end = format!("{NAME} leader end 127.0.0.1 {first} 127.0.0.1 {second}\n");
    wait::until("the new address", || {
        read(&moved).contains(&end) || read(&moved).contains(&end.replace(" end ", " start "))
    });
    let sentinel = &group.sentinels[0];
    wait::until("the end of all scripts", || sentinel.run("SENTINEL PENDING-SCRIPTS").items().is_empty());
    // What cannot be executed is not taken.
    sentinel.connect().expect(
        "SENTINEL SET myprimary notification-script /no/such/script",
        "(error) ERR Reconfiguration of scripts path is denied for security reasons. Check the deny-scripts-reconfig \
         configuration directive in your Sentinel configuration",
    );
}

#[test]
fn subscribers_hear_of_a_failover() {
    let mut group = builder(&Program::ours()).group(1, 1);
    let (first, second) = (group.servers[0].port(), group.servers[1].port());
    let mut ear = group.sentinels[0].connect();
    ear.send(&["PSUBSCRIBE", "*"]).unwrap();
    ear.receive().unwrap();
    group.servers[0].kill();
    let mut heard = Vec::new();
    while heard.last().map(String::as_str) != Some("+switch-master") {
        let message = ear.receive().unwrap();
        heard.push(message.items()[2].text());
        if heard.last().map(String::as_str) == Some("+switch-master") {
            let text = message.items()[3].text();
            assert_eq!(text, format!("{NAME} 127.0.0.1 {first} 127.0.0.1 {second}"));
        }
    }
    let at = |name: &str| heard.iter().position(|event| event == name).unwrap_or_else(|| panic!("{name} in {heard:?}"));
    let order = [
        "+sdown",
        "+odown",
        "+new-epoch",
        "+try-failover",
        "+vote-for-leader",
        "+elected-leader",
        "+failover-state-select-slave",
        "+selected-slave",
        "+failover-state-send-slaveof-noone",
        "+failover-state-wait-promotion",
        "+promoted-slave",
        "+failover-state-reconf-slaves",
        "+failover-end",
        "+switch-master",
    ];
    assert!(order.windows(2).all(|pair| at(pair[0]) < at(pair[1])), "{heard:?}");
}

/// Fields that depend on the moment, or name the Sentinel that is asked or the other one.
const OWN: [&str; 10] = [
    "link-pending-commands",
    "link-refcount",
    "last-ping-sent",
    "last-ok-ping-reply",
    "last-ping-reply",
    "info-refresh",
    "role-reported-time",
    "last-hello-message",
    "slave-repl-offset",
    "replica-announced-at",
];

/// A reply without what must differ. In the third protocol a name and its value share a line.
fn comparable(reply: &Reply, own: &[&str]) -> String {
    let text = reply.to_string();
    let mut result = String::new();
    let mut before = "";
    for line in text.lines() {
        let own = || OWN.iter().chain(own).map(|name| format!("\"{name}\""));
        match own().find_map(|name| line.find(&format!("{name} => "))) {
            Some(at) => result.push_str(&line[..at]),
            None if own().any(|name| before.trim_end().ends_with(&name)) => result.push_str("(its own)"),
            None => result.push_str(line),
        }
        result.push('\n');
        before = line;
    }
    result
}

#[test]
fn the_same_answers_as_a_real_sentinel() {
    let group = builder(&Program::ours()).sentinel_programs(&[Program::ours(), Program::valkey()]).group(1, 2);
    let (primary, replica) = (group.servers[0].port(), group.servers[1].port());
    let stable = [
        "SENTINEL MASTERS",
        "SENTINEL PRIMARIES",
        "SENTINEL MASTER myprimary",
        "SENTINEL PRIMARY myprimary",
        "SENTINEL REPLICAS myprimary",
        "SENTINEL SLAVES myprimary",
        "SENTINEL CKQUORUM myprimary",
        "SENTINEL GET-MASTER-ADDR-BY-NAME myprimary",
        "SENTINEL GET-PRIMARY-ADDR-BY-NAME nobody",
        "SENTINEL CONFIG GET announce* sentinel*",
        "SENTINEL CONFIG GET announce-ip resolve-hostnames",
        "SENTINEL CONFIG GET nothing",
        "SENTINEL CONFIG SET loglevel loud",
        "SENTINEL CONFIG SET announce-port x",
        "SENTINEL CONFIG SET a b a b",
        "SENTINEL CONFIG GET",
        "SENTINEL CONFIG NO such",
        "SENTINEL DEBUG",
        "SENTINEL DEBUG info-period 0",
        "SENTINEL DEBUG nonsense 7",
        "SENTINEL PENDING-SCRIPTS",
        "SENTINEL SIMULATE-FAILURE help",
        "SENTINEL SIMULATE-FAILURE nonsense",
        "SENTINEL RESET no-such-*",
        "SENTINEL REMOVE nobody",
        "SENTINEL MASTER nobody",
        "SENTINEL REPLICAS nobody",
        "SENTINEL SENTINELS nobody",
        "SENTINEL CKQUORUM nobody",
        "SENTINEL FAILOVER nobody",
        "SENTINEL FAILOVER myprimary NONSENSE",
        "SENTINEL SET myprimary quorum 0",
        "SENTINEL SET myprimary nonsense 1",
        "SENTINEL SET myprimary quorum",
        "SENTINEL SET nobody quorum 1",
        "SENTINEL SET myprimary down-after-milliseconds x",
        "SENTINEL SET myprimary notification-script /none",
        "SENTINEL MONITOR myprimary 127.0.0.1 6379 2",
        "SENTINEL MONITOR other nowhere 6379 2",
        "SENTINEL MONITOR other 127.0.0.1 70000 2",
        "SENTINEL MONITOR other 127.0.0.1 x 2",
        "SENTINEL MONITOR other 127.0.0.1 6379 0",
        "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 0 *",
        "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 x 0 *",
        "SENTINEL MYID too much",
        "SENTINEL",
        "SENTINEL NONSENSE",
        "ROLE",
        "INFO sentinel",
        "PING",
        "PING hello",
        "PUBLISH channel message",
        "GET k",
        "CONFIG GET port",
        "DEBUG SLEEP 0",
        "SUBSCRIBE",
        "AUTH nothing",
        "ACL WHOAMI",
        "CLIENT NO-TOUCH on",
        "COMMAND COUNT",
        "HELLO 4",
        "SHUTDOWN nonsense",
        "MULTI",
        "MONITOR",
        "REPLICAOF NO ONE",
        "EVAL x 0",
    ];
    let [mine, theirs] = [0, 1].map(|index: usize| &group.sentinels[index]);
    let mut differ = Vec::new();
    for proto in ["HELLO 2", "HELLO 3"] {
        let (mut one, mut other) = (mine.connect(), theirs.connect());
        for connection in [&mut one, &mut other] {
            connection.run(proto);
        }
        for line in stable {
            let (one, other) = (one.run(line), other.run(line));
            let (one, other) = (comparable(&one, &[]), comparable(&other, &[]));
            if one != other {
                differ.push(format!("{line} after {proto}\n{one}\n--\n{other}\n"));
            }
        }
        let line = "SENTINEL SENTINELS myprimary";
        let own = ["name", "port", "runid"];
        assert_eq!(comparable(&one.run(line), &own), comparable(&other.run(line), &own), "{line} after {proto}");
        // Who greets says who it is, and nothing else differs.
        let own = ["server", "version", "id"];
        assert_eq!(comparable(&one.run(proto), &own), comparable(&other.run(proto), &own));
        let line = format!("SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 {primary} 0 *");
        assert_eq!(one.run(&line).to_string(), other.run(&line).to_string());
    }
    assert!(differ.is_empty(), "{}", differ.join("\n"));
    let names = |sentinel: &Server| {
        let list = sentinel.run("COMMAND LIST");
        let mut names: Vec<String> = list.items().iter().map(Reply::text).filter(|name| !name.contains('|')).collect();
        names.sort();
        names
    };
    assert_eq!(names(mine), names(theirs));
    let sections = |sentinel: &Server, line: &str| {
        let text = sentinel.run(line).text();
        text.lines().filter(|line| line.starts_with('#')).map(str::to_string).collect::<Vec<_>>()
    };
    for line in ["INFO", "INFO all", "INFO everything", "INFO default", "INFO memory sentinel", "INFO keyspace"] {
        assert_eq!(sections(mine, line), sections(theirs, line), "{line}");
    }
    assert_eq!(mine.info("server_mode"), "sentinel");
    assert_eq!(
        mine.run(&format!("SENTINEL INFO-CACHE {NAME}")).items().len(),
        theirs.run("SENTINEL INFO-CACHE myprimary").items().len()
    );
    assert!(mine.run("SENTINEL REPLICAS myprimary").to_string().contains(&replica.to_string()));
}

#[test]
fn a_primary_that_is_shut_down_hands_over_to_its_replica() {
    e2e::rubellite_only!("only Rubellite fails over on shutdown under Sentinel");
    let mut group = builder(&Program::ours()).failure_timeout_ms(600_000).group(1, 3);
    group.servers[0].connect().expect("CONFIG SET shutdown-on-sigterm failover", "OK");
    group.servers[0].connect().expect("SET k v", "OK");
    group.servers[0].signal("TERM");
    assert!(group.servers[0].wait_for_end().success());
    assert_eq!(group.wait_for_successor(0), 1);
    assert_eq!(group.servers[1].run("GET k").text(), "v");
}
