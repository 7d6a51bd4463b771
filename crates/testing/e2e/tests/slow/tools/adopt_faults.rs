//! `rubellite adopt` of one server when the tool is killed, a server loses its data, or users and settings change.

use std::process::Stdio;

use e2e::{Connection, Program, Server, ports, wait};

use super::adopt::{CONFIG, writer};
use crate::support::adopt::{Folder, adopt, succeeds};

const ITEMS: usize = 1500;

fn old_server(more: &str) -> Server {
    let old = Server::configured(&Program::valkey(), "redis.conf", &format!("{CONFIG}{more}"));
    let items = Vec::from_fn(ITEMS, |n| vec!["SET".to_owned(), format!("item:{n}"), format!("{n:0>200}")]);
    old.connect().pipeline(&items).unwrap();
    old
}

fn has_all_items(connection: &mut Connection) {
    (0..ITEMS).for_each(|n| connection.expect(&format!("GET item:{n}"), &format!("\"{n:0>200}\"")));
}

/// The arguments of `--apply`, and Rubellite's port until the switchover. The old server then moves to the next one.
fn apply(old: &Server) -> (Vec<String>, u16) {
    let base = ports::claim_row(3);
    let line = format!("{} --apply --base-port {base}", old.address());
    (line.split(' ').map(str::to_owned).collect(), base)
}

/// Runs the tool until its record has gained a line, and kills it. Returns that line, or `None` if the tool has succeeded.
fn interrupt(folder: &Folder, words: &[String], seen: &[String]) -> Option<String> {
    let record = || std::fs::read_to_string(folder.path().join("adoption")).unwrap_or_default();
    let known = record().lines().count();
    let mut tool = Folder::command(&folder.path(), words).stdout(Stdio::null()).spawn().unwrap();
    loop {
        let is_new =
            |line: &&str| (line.starts_with("begun") || line.starts_with("note pause")) && !seen.contains(&name(line));
        if let Some(line) = record().lines().skip(known).find(is_new) {
            tool.kill().and_then(|()| tool.wait()).unwrap();
            return Some(name(line));
        }
        if let Some(status) = tool.try_wait().unwrap() {
            assert!(status.success(), "{words:?} after {seen:?}");
            return None;
        }
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
}

fn name(line: &str) -> String {
    line.split(' ').take(2).collect::<Vec<_>>().join(" ")
}

/// Reruns a command, interrupting each of its steps once, and returns them.
fn interrupt_each_step(folder: &Folder, words: &[String]) -> String {
    let mut seen = Vec::new();
    while let Some(step) = interrupt(folder, words, &seen) {
        seen.push(step);
    }
    seen.join(", ")
}

#[test]
fn every_step_is_interrupted_and_no_acknowledged_write_is_lost() {
    let (old, folder) = (old_server(""), Folder::new());
    let ((words, _), mut load) = (apply(&old), writer(&old));
    let steps = interrupt_each_step(&folder, &words);
    assert!(steps.contains("compare-1") && steps.contains("exchange-1"), "{steps}");
    let steps = interrupt_each_step(&folder, &["back".to_owned()]);
    assert!(steps.contains("exchange-1") && old.info("rubellite_version").is_empty(), "{steps}");
    succeeds(&folder.path(), &words);
    let steps = interrupt_each_step(&folder, &["finish".to_owned(), "--stop-old".to_owned()]);
    assert!(steps.contains("finished"), "{steps}");
    load.finish();
    has_all_items(&mut old.connect());
}

/// Runs the tool, which must fail with this text.
#[track_caller]
fn fails(folder: &Folder, words: &[impl AsRef<std::ffi::OsStr>], text: &str) {
    let output = adopt(&folder.path(), words).unwrap();
    assert!(output.status.code() == Some(1) && output.stderr.contains(text), "{text}: {output:?}");
}

#[test]
fn a_server_that_returns_empty_after_the_switchover_does_not_erase_the_old_one() {
    let (old, folder) = (old_server("appendonly yes\n"), Folder::new());
    let (words, _) = apply(&old);
    succeeds(&folder.path(), &words);
    folder.wipe_processes();
    for command in [&words[..], &["finish".to_owned()], &["back".to_owned()]] {
        fails(&folder, command, "back --force");
    }
    wait::until("a refused sync", || old.log().contains("NOMASTERLINK"));
    fails(&folder, &["status"], "back --force");
    succeeds(&folder.path(), &["back", "--force"]);
    has_all_items(&mut old.connect());
    old.connect().expect("SET again 1", "OK");
}

#[test]
fn a_follower_keeps_the_data_of_a_lost_source_and_takes_over_when_forced() {
    for returns_empty in [false, true] {
        let (mut old, folder) = (old_server("repl-diskless-sync-delay 1000\n"), Folder::new());
        let (mut words, port) = apply(&old);
        let mut tool = Folder::command(&folder.path(), &words).stdout(Stdio::null()).spawn().unwrap();
        wait::until("the request for a sync", || old.info("connected_slaves") == "1");
        tool.kill().and_then(|()| tool.wait()).unwrap();
        // The earliest state that the kill can leave: the replica runs, but its start is not recorded as done.
        let file = folder.path().join("adoption");
        let record = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, record.split("done start-1\n").next().unwrap()).unwrap();
        for port in [port, old.port()] {
            Connection::open(port).unwrap().expect("CONFIG SET repl-diskless-sync-delay 0", "OK");
        }
        let has = |line: &str| Connection::open(port).unwrap().run("INFO replication").text().contains(line);
        wait::until("the sync", || has("master_link_status:up"));
        old.kill();
        wait::until("the end of the link", || has("master_link_status:down"));
        if returns_empty {
            old.boot();
            old.run("SET newer 1");
            wait::until("a refused sync", || has("master_sync_refused:1"));
        }
        fails(&folder, &words, "--apply --force");
        fails(&folder, &["back"], "--apply --force");
        words.push("--force".to_owned());
        succeeds(&folder.path(), &words);
        succeeds(&folder.path(), &["finish"]);
        let mut now = Connection::open(old.port()).unwrap();
        has_all_items(&mut now);
        now.expect("SET again 1", "OK");
        now.expect("CONFIG GET repl-sync-guard", "1) \"repl-sync-guard\"\n2) \"no\"");
    }
}

#[test]
fn a_refused_password_fails_status_and_does_not_detach_the_old_server() {
    let (old, folder) = (old_server(""), Folder::new());
    old.connect().expect("CONFIG SET requirepass first", "OK");
    let (mut words, base) = apply(&old);
    words.extend(["--pass", "first"].map(str::to_owned));
    succeeds(&folder.path(), &words);
    let [mut ours, mut replica] = [old.port(), base + 1].map(|port| Connection::open(port).unwrap());
    ["AUTH first", "CONFIG SET requirepass second"].iter().for_each(|line| ours.expect(line, "OK"));
    for command in ["status", "back"] {
        fails(&folder, &[command, "--pass", "first"], "WRONGPASS");
    }
    replica.expect("AUTH first", "OK");
    assert!(replica.run("INFO replication").text().contains("role:slave"));
    assert!(succeeds(&folder.path(), &["status"]).contains("were not tried"));
}

#[test]
fn the_application_sees_the_same_users_settings_and_commands_in_both_directions() {
    let users = "user shop on >leaked ~* +@all\nuser gone on >word ~* +@all\nuser scanner on >word ~* +scan\n";
    let old = old_server(&format!("{users}rename-command KEYS LISTKEYS\ntimeout 777\n"));
    let (folder, (words, _)) = (Folder::new(), apply(&old));
    succeeds(&folder.path(), &words);
    let mut ours = old.connect();
    ours.expect("ACL DELUSER gone", "(integer) 1");
    for line in [
        "ACL SETUSER shop resetpass >fresh",
        "ACL SETUSER new on >word ~new:* +get +json.get",
        "CONFIG SET maxmemory-policy volatile-ttl",
        "CONFIG SET maxmemory 400mb",
    ] {
        ours.expect(line, "OK");
    }
    let said = succeeds(&folder.path(), &["back"]);
    assert!(said.contains("keeps maxmemory 536870912") && said.contains("SET maxmemory 419430400"), "{said}");
    for (login, works) in [("shop leaked", false), ("shop fresh", true), ("gone word", false), ("new word", true)] {
        assert_eq!(old.run(&format!("AUTH {login}")).to_string() == "OK", works, "{login}");
    }
    assert_eq!([old.info("maxmemory_policy"), old.info("aof_enabled")], ["volatile-ttl", "0"]);

    succeeds(&folder.path(), &words);
    succeeds(&folder.path(), &["finish"]);
    old.connect().expect("CONFIG GET timeout", "1) \"timeout\"\n2) \"777\"");
    let mut client = old.connect();
    assert_eq!(client.run("LISTKEYS *").items().len(), ITEMS, "the probe leaves no key");
    client.expect("AUTH scanner word", "OK");
    assert_eq!(client.run("SCAN 0 COUNT 1").items().len(), 2);
    succeeds(&folder.path(), &["status"]);
    folder.kill_processes();
    fails(&folder, &["status"], "clients cannot read and write");
}

/// Makes a server's saves fail, so that it refuses writes as a primary. No comparison of settings shows that.
fn break_saves(server: &Server, direct: &mut Connection) {
    let _ = std::fs::remove_file(server.file("dump.rdb"));
    std::fs::create_dir_all(server.file("dump.rdb").join("in the way")).unwrap();
    wait::until("a failed save", || {
        direct.run("BGSAVE");
        direct.run("INFO persistence").text().contains("rdb_last_bgsave_status:err")
    });
}

#[test]
fn a_switchover_after_which_writes_fail_is_rolled_back() {
    let (old, folder) = (old_server("maxmemory 0\n"), Folder::new());
    let ((words, _), old_id) = (apply(&old), old.info("run_id"));
    succeeds(&folder.path(), &words);
    // As if the tool had been killed just before its probe.
    let record = folder.path().join("adoption");
    std::fs::write(&record, std::fs::read_to_string(&record).unwrap().replace("note served yes\n", "")).unwrap();
    old.connect().expect("CONFIG SET maxmemory 1", "OK");
    fails(&folder, &words, "It was rolled back");
    has_all_items(&mut old.connect());
    old.connect().expect("SET again 1", "OK");
    assert_eq!(old.info("run_id"), old_id);
}

#[test]
fn a_rollback_after_which_writes_fail_is_undone() {
    let (old, folder) = (old_server("save 3600 1\n"), Folder::new());
    let (words, base) = apply(&old);
    succeeds(&folder.path(), &words);
    break_saves(&old, &mut Connection::open(base + 1).unwrap());
    fails(&folder, &["back"], "Rubellite has taken over again");
    old.connect().expect("SET again 1", "OK");
}

#[test]
fn with_tls_the_link_between_the_two_servers_uses_tls() {
    let files = ["cert-file server.crt", "key-file server.key", "ca-cert-file authority.crt"].map(|line| {
        let (directive, name) = line.split_once(' ').unwrap();
        format!("tls-{directive} {:?}\n", e2e::tls::file(name))
    });
    let (port, base) = (ports::claim(), ports::claim_row(4));
    let (old, folder) = (old_server(&format!("tls-port {port}\n{}", files.concat())), Folder::new());
    let run = |line: &str| {
        let words: Vec<String> = line.split(' ').map(str::to_owned).chain(e2e::tls::client_flags()).collect();
        succeeds(&folder.path(), &words);
    };
    let apply = format!("127.0.0.1:{port} --apply --base-port {base}");
    for end in ["back", "finish"] {
        run(&apply);
        let clients = old.run("CLIENT LIST TYPE replica").text();
        assert!(clients.contains(&format!("laddr=127.0.0.1:{port} ")), "{clients}");
        run(end);
        old.connect().expect("CONFIG GET tls-replication", "1) \"tls-replication\"\n2) \"no\"");
    }
}

#[test]
fn back_returns_from_every_interrupted_step() {
    let (old, folder) = (old_server(""), Folder::new());
    let ((words, _), old_id, mut load) = (apply(&old), old.info("run_id"), writer(&old));
    let mut seen = Vec::new();
    while let Some(step) = interrupt(&folder, &words, &seen) {
        succeeds(&folder.path(), &["back"]);
        assert_eq!((old.info("run_id"), old.info("role").as_str()), (old_id.clone(), "master"), "{step}");
        seen.push(step);
    }
    assert!(seen.len() >= 3, "{seen:?}");
    load.finish();
}

#[test]
fn the_tool_is_killed_while_the_address_changes_hands() {
    let (old, folder) = (old_server(""), Folder::new());
    let ((words, _), mut load) = (apply(&old), writer(&old));
    let mut tool = Folder::command(&folder.path(), &words);
    for rerun in [vec!["back".to_owned()], words.clone()] {
        let mut witness = old.connect();
        let mut running = tool.stdout(Stdio::null()).spawn().unwrap();
        // The old server disconnects its clients before Rubellite takes its port.
        assert!(witness.call(&["BLPOP", "nothing", "0"]).is_err());
        running.kill().and_then(|()| running.wait()).unwrap();
        succeeds(&folder.path(), &rerun);
    }
    assert!(!old.info("rubellite_version").is_empty());
    load.finish();
}
