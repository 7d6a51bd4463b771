//! The tools and the deployment files with a group.

use std::os::unix::net::UnixDatagram;

use e2e::load::{Client, Discovery, Endpoint};
use e2e::{Connection, Program, Server, wait};
use serde_json::Value;

use crate::support::archive::{Archive, flush, instant};
use crate::support::console::Console;
use crate::support::doctor::run;
use crate::support::topology::Topology;

const COMPOSE: &str = include_str!("../../../../../../utils/container/compose.yaml");
const LOGIN: [&str; 4] = ["--user", "_member", "-a", "between"];

/// Three members on three loopback hosts, not started yet. `lines` may use `$PORT`.
fn plan(lines: &str) -> [Server; 3] {
    let mut members = [(); 3].map(|()| Server::prepare_member_file("server.conf", ""));
    let list = addresses(&members, 0).join(" ");
    for (member, host) in members.iter_mut().zip(1..) {
        let text = format!("port $PORT\nbind 127.0.1.{host} 127.0.0.1\nthreads 1\ngroup shop {list}\n{lines}\n");
        std::fs::write(member.file("server.conf"), text.replace("$PORT", &member.port().to_string())).unwrap();
        if lines.contains("member-password") {
            member.set_member_password("between");
        }
    }
    members
}

fn addresses(members: &[Server], offset: u16) -> Vec<String> {
    members.iter().zip(1..).map(|(member, host)| format!("127.0.1.{host}:{}", member.port() + offset)).collect()
}

fn start(members: &mut [Server]) {
    members.iter_mut().for_each(Server::boot);
    members.iter().for_each(|member| member.wait_for_info("group_state", "member"));
}

fn primary(members: &[Server]) -> usize {
    wait::until_some("a primary", || members.iter().position(|it| it.info("durability_state") == "leading"))
}

fn column(rows: &Value, name: &str) -> Vec<String> {
    let mut values: Vec<String> = rows.as_array().unwrap().iter().map(|it| it[name].as_str().unwrap().into()).collect();
    values.sort();
    values
}

/// Waits until `doctor` has exactly these findings, apart from those about this machine's disk and limits.
fn diagnose(address: &str, flags: &[&str], expected: &[&str]) -> Value {
    let report = || -> Value {
        let (_, text) = run(&[&["doctor", address, "--json"], flags].concat()).unwrap();
        serde_json::from_str(&text).unwrap_or_else(|_| panic!("{text}"))
    };
    let found = std::cell::RefCell::new(Value::Null);
    wait::until(
        || format!("{expected:?} at {address}: {}", found.borrow()),
        || {
            found.replace(report());
            let mut checks = column(&found.borrow()["findings"], "check");
            checks.retain(|name| !["slow-disk", "disk-full", "short-queue", "slow-clock"].contains(&name.as_str()));
            checks == expected
        },
    );
    found.take()
}

#[test]
fn every_port_leads_to_one_row_per_member_and_a_lost_one_is_one_finding() {
    e2e::rubellite_only!("groups");
    let mut members = plan("requirepass first\nmember-password between");
    start(&mut members);
    let listed = addresses(&members, 0);
    members[2].connect().expect("ACL SETUSER app on >secret +get", "OK");
    for seed in [0, 10_000, 20_000].map(|offset| addresses(&members, offset).remove(1)) {
        let report = diagnose(&seed, &LOGIN, &[]);
        assert_eq!(
            (column(&report["servers"], "address"), &report["unchecked"]),
            (listed.clone(), &Value::Array(vec![]))
        );
        let (_, top) = run(&[&["top", "--once", "-i", "0.1", &seed][..], &LOGIN].concat()).unwrap();
        let rows = top.lines().filter(|line| line.starts_with("127.0.1.")).filter_map(|line| line.split(' ').next());
        assert_eq!(Vec::from_iter(rows), listed, "{top}");
        let console = Console::start(&[&[seed.as_str()][..], &LOGIN].concat());
        let nodes = || {
            serde_json::from_str::<Value>(console.get("api/state").split_once("\r\n\r\n").unwrap().1).unwrap()["nodes"]
                .take()
        };
        wait::until(|| format!("one card each: {}", nodes()), || column(&nodes(), "place") == listed);
    }

    let (console, former) =
        (Console::start(&[&[listed[0].as_str(), "--write"][..], &LOGIN].concat()), primary(&members));
    let promote = || console.send("POST", &format!("api/promote?node={}", listed[former]), "");
    wait::until(|| format!("a failover: {}", promote()), || promote().starts_with("HTTP/1.1 200"));
    members[former].wait_for_info("role", "slave");
    diagnose(&listed[0], &LOGIN, &[]);

    let lost = primary(&members);
    members[lost].kill();
    let report = diagnose(&addresses(&members, 20_000)[(lost + 1) % 3], &LOGIN, &["group-member-down"]);
    assert!(report["findings"].to_string().contains(&listed[lost]), "{report}");
}

#[test]
fn doctor_is_silent_with_tls_until_a_default_is_weakened() {
    e2e::rubellite_only!("groups");
    let directory = tempfile::tempdir().unwrap();
    let path = format!("{}/tls", directory.path().display());
    run(&["certificates", &path, "127.0.1.1", "127.0.1.2", "127.0.1.3"]).unwrap();
    let [certificate, key, authority] =
        ["node.crt", "node.key", "ca.crt"].map(|name| format!("{path}/127.0.1.1/{name}"));
    let mut members = plan(&format!(
        "requirepass first\nmember-password between\nport 0\ntls-port $PORT\ntls-replication yes\n\
         tls-cert-file {certificate}\ntls-key-file {key}\ntls-ca-cert-file {authority}"
    ));
    members.iter_mut().for_each(Server::boot);
    let seed = addresses(&members, 0).remove(0);
    let flags = [&["--tls", "--cacert", &authority, "--cert", &certificate, "--key", &key][..], &LOGIN].concat();
    diagnose(&seed, &flags, &[]);
    let set = run(&[
        &["cli", "-p", &members[0].port().to_string()][..],
        &flags,
        &["CONFIG", "SET", "durability-min-copies", "1"],
    ]
    .concat());
    assert!(set.as_ref().is_some_and(|(_, text)| text.starts_with("OK")), "{set:?}");
    diagnose(&seed, &flags, &["group-weakened"]);
}

#[test]
fn a_member_that_waits_counts_as_started_and_doctor_names_whom_it_awaits() {
    e2e::rubellite_only!("groups");
    let mut members = plan("supervised systemd");
    let socket = UnixDatagram::bind(members[0].file("notify")).unwrap();
    socket.set_read_timeout(Some(wait::PATIENCE)).unwrap();
    let path = members[0].file("notify");
    members[0].set_variable("NOTIFY_SOCKET", path.to_str().unwrap());
    members[..2].iter_mut().for_each(Server::boot);
    let mut state = [0; 200];
    let length = socket.recv(&mut state).unwrap();
    assert!(state[..length].ends_with(b"READY=1\n") && members[0].info("group_state") == "waiting");
    let listed = addresses(&members, 0);
    let report = diagnose(&listed[0], &[], &["group-down"]);
    assert!(report["findings"].to_string().contains(&listed[2]), "{report}");
}

#[test]
fn the_command_of_the_compose_file_forms_a_group() {
    e2e::rubellite_only!("groups");
    let mut members = [(); 3].map(|()| Server::prepare_member_file("server.conf", "port PORT\nbind 127.0.0.1\n"));
    let command = COMPOSE.split_once("exec redis-server").unwrap().1.split_once("\n  environment:").unwrap().0;
    assert!(!command.contains("${"), "Compose would put a password into the container's command");
    let mut command = command.replace("$$", "$").replace('\n', " ");
    for (member, number) in members.iter().zip(1..) {
        assert!(COMPOSE.contains(&format!("\n  db{number}:\n    <<: *member\n")));
        command = command.replace(&format!("db{number}:6379"), &format!("localhost:{}", member.port()));
    }
    let pages = [(); 3].map(|()| e2e::ports::claim());
    for (member, page) in members.iter_mut().zip(pages) {
        let command = command.replace("metrics-port 9121", &format!("metrics-port {page}"));
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("printf '%s\\n' {command}")]);
        shell.envs([("PASSWORD", "first"), ("MEMBER_PASSWORD", "between")]);
        member.add_arguments(&Vec::from_iter(e2e::Output::of(shell).success().lines()));
        member.boot();
    }
    let is_healthy = |page: &u16| crate::support::http::get(*page, "/readyz").starts_with("HTTP/1.1 200");
    wait::until("the health checks", || pages.iter().all(is_healthy));
    let mut client = Connection::open(members[1].port() + 10_000).unwrap();
    ["AUTH first", "SET k v"].into_iter().for_each(|line| client.expect(line, "OK"));
}

#[test]
fn the_archive_follows_a_failover_and_founds_a_group_at_an_earlier_time() {
    e2e::rubellite_only!("groups");
    let archive = Archive::in_directory();
    let mut members = plan(&format!("archive-url {}", archive.url));
    start(&mut members);
    let mut client = Client::new(Endpoint::ports(Discovery::Servers, members.iter().map(|it| it.port() + 10_000)));
    client.set("before", "1");
    let former = primary(&members);
    flush(&members[former]);
    members[former].kill();
    client.set("after", "2");
    let time = instant();
    client.set("after", "mistake");
    members[former].boot();
    flush(&members[primary(&members)]);

    for member in &mut members {
        member.kill();
        let config = std::fs::read(member.file("server.conf")).unwrap();
        std::fs::remove_dir_all(member.folder()).and_then(|()| std::fs::create_dir(member.folder())).unwrap();
        std::fs::write(archive.directory.path().join(member.port().to_string()), config).unwrap();
    }
    archive.restore_into(members[2].folder(), &["--to-time", &time]).success();
    for member in &members {
        let saved = archive.directory.path().join(member.port().to_string());
        std::fs::copy(&saved, member.file("server.conf")).and_then(|_| std::fs::remove_file(saved)).unwrap();
    }
    start(&mut members);
    client.expect("before", "1");
    client.expect("after", "2");
    let founder = &members[primary(&members)];
    wait::until("the takeover", || !founder.run("ARCHIVE TAKEOVER").is_error());
    client.set("after", "3");
    flush(founder);
    archive.restore(&[])[0].connect().expect("GET after", "\"3\"");
}

#[test]
fn up_prints_a_failover_to_try_and_resumes_the_group() {
    let Some(mut topology) = Topology::new() else { return };
    let output = topology.start(&Program::ours(), 3, "group");
    let hints = output.lines().filter_map(|line| line.strip_prefix("  rubellite "));
    let replies = hints.filter(|it| it.starts_with("cli ")).map(|it| run(&Vec::from_iter(it.split(' '))).unwrap().1);
    let replies: Vec<String> = replies.collect();
    assert_eq!([&replies[0], &replies[2]], ["OK\n", "hello\n"], "{output}");
    let status = topology.run(&["status"]);
    assert!(status.status.code() == Some(1) && status.stdout.contains("is unreachable"), "{status:?}");
    for words in [&["up", "group"][..], &["status"], &["down"], &["up", "group", "--durable"]] {
        topology.run(words).success();
    }
    Connection::open(topology.base_port + 10_000).unwrap().expect("GET greeting", "\"hello\"");
}
