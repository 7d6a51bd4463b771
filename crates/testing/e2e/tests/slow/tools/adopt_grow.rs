//! `rubellite adopt --shards`: one server becomes a cluster while a client that knows no cluster keeps writing.

use std::process::Stdio;

use e2e::{Builder, Connection, Hosts, Output, Program, Server, ports, wait};

use super::adopt::{CONFIG, writer};
use crate::support::adopt::{Folder, adopt, succeeds};

const LIBRARY: &str =
    "#!lua name=library\nredis.register_function('read', function(keys) return redis.call('GET', keys[1]) end)";
const ITEMS: usize = 1500;

fn old_server(program: &Program, more: &str) -> Server {
    let old = Server::configured(program, "redis.conf", &format!("{CONFIG}{more}"));
    let items = Vec::from_fn(ITEMS, |n| vec!["SET".to_owned(), format!("item:{n}"), format!("{n:0>200}")]);
    old.connect().pipeline(&items).unwrap();
    old
}

fn has_all_items(connection: &mut Connection) {
    (0..ITEMS).for_each(|n| connection.expect(&format!("GET item:{n}"), &format!("\"{n:0>200}\"")));
}

/// The arguments of `--apply` on this host, and the port of the first node.
fn apply(old: &Server, more: &str) -> (Vec<String>, u16) {
    let base = ports::claim_row(8);
    let line = format!("{} --apply --sample-seconds 0 --base-port {base} {more}", old.address());
    (line.split_whitespace().map(str::to_owned).collect(), base)
}

#[test]
fn one_server_grows_is_taken_back_and_grows_for_good_under_writes() {
    for program in [Program::valkey(), Program::redis_7_0(), Program::ours()] {
        let old = old_server(&program, "user shop on >secret ~item:* +@all\n");
        let replica = Builder::of(&program).replica_of(&old);
        let mut before = old.connect();
        before.call(&["FUNCTION", "LOAD", LIBRARY]).unwrap();
        if program.is_rubellite() {
            before.expect("FT.CREATE colours PREFIX 1 doc: SCHEMA colour TAG", "OK");
            (0..50).for_each(|n| drop(before.run(&format!("HSET doc:{n} colour red"))));
        }
        ["SELECT 5", "SET other database"].iter().for_each(|line| before.expect(line, "OK"));
        let (folder, old_id, mut load) = (Folder::new(), old.info("run_id"), writer(&old));
        let (words, base) = apply(&old, "--shards 3 --replicas 1");

        let said = succeeds(&folder.path(), &words);
        assert!(said.contains("no differences") && said.contains("were paused for"), "{said}");
        assert!(said.contains("databases other than 0 (5)") && said.contains("no way back"), "{said}");
        assert_eq!(old.info("proxy_status"), "ok");
        old.run("SET during 1");
        wait::until("the write on the old replica", || replica.run("GET during").to_string() == "\"1\"");
        succeeds(&folder.path(), &["back"]);
        assert_eq!((old.info("run_id"), old.run("INCR during").to_string()), (old_id, "(integer) 2".to_owned()));
        wait::until("the write on the old replica", || replica.run("GET during").to_string() == "\"2\"");

        succeeds(&folder.path(), &words);
        old.connect().expect("ACL SETUSER late on >word ~* +@all", "OK");
        succeeds(&folder.path(), &["finish", "--stop-old"]);
        load.finish();
        let mut now = old.connect();
        has_all_items(&mut now);
        if program.is_rubellite() {
            now.expect("FT.SEARCH colours @colour:{red} LIMIT 0 0", "1) (integer) 50");
        }
        ["SELECT 5", "AUTH late word"].iter().for_each(|line| now.expect(line, "OK"));
        now.expect("GET other", "\"database\"");
        ["SELECT 0", "AUTH shop secret"].iter().for_each(|line| now.expect(line, "OK"));
        (0..20).for_each(|n| now.expect(&format!("FCALL read 1 item:{n}"), &format!("\"{n:0>200}\"")));
        for port in base..base + 6 {
            let mut node = Connection::open(port).unwrap();
            let items = node.run("KEYS item:*").to_string().lines().count();
            assert!((ITEMS / 5..ITEMS / 2).contains(&items), "{port} has {items}");
            node.expect("CONFIG GET hash-max-listpack-entries", "1) \"hash-max-listpack-entries\"\n2) \"77\"");
            node.expect("CONFIG GET cluster-replica-no-failover", "1) \"cluster-replica-no-failover\"\n2) \"no\"");
        }
        assert!(!adopt(&folder.path(), &["back"]).unwrap().status.success());
    }
}

#[test]
fn the_fence_of_an_old_server_with_shared_config_stays_out_of_the_cluster() {
    let (old, folder) = (old_server(&Program::ours(), "shared-config yes\n"), Folder::new());
    succeeds(&folder.path(), &apply(&old, "--shards 2").0);
    let said = succeeds(&folder.path(), &["finish"]);
    old.connect().expect("SET after 1", "OK");
    let address = said.split_once("it keeps its current data at ").and_then(|it| it.1.split_once(',')).unwrap().0;
    let mut detached = Connection::open_at(address.parse().unwrap()).unwrap();
    assert!(detached.run("SET stale 1").to_string().contains("NOREPLICAS"));
    assert!(std::fs::read_to_string(old.file("redis.conf")).unwrap().contains("min-replicas-to-write 1000000"));
}

#[test]
fn the_plan_names_what_would_fail_and_changes_nothing() {
    for program in [Program::valkey(), Program::redis_8_8(), Program::ours()] {
        let (old, folder) = (old_server(&program, ""), Folder::new());
        old.run("SETRANGE {large}:1 3000000 x");
        let mut command = Folder::command(&folder.path(), &[&old.address().to_string(), "--shards", "3", "--apply"]);
        let mut tool = command.args(["--sample-seconds", "3"]).stdout(Stdio::piped()).spawn().unwrap();
        let mut client = old.connect();

        while tool.try_wait().unwrap().is_none() {
            ["MGET a b", "MULTI", "SADD queues mail", "INCR queue:mail", "EXEC"]
                .iter()
                .for_each(|line| drop(client.run(line)));
            client.call(&["EVAL", "return redis.call('GET', 'hidden')", "1", "declared"]).unwrap();
        }
        let output = tool.wait_with_output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        for expect in [
            "OK       handled by the proxy, but not atomically: MGET",
            "BLOCKER  would fail: MULTI/EXEC",
            "'queues' and 'queue:mail'",
            "BLOCKER  would fail: EVAL",
            "'declared' and 'hidden'",
            "{large}:1",
            "cannot prove",
        ] {
            assert!(said.contains(expect), "{expect}: {said}");
        }
        assert!(output.status.code() == Some(1) && !folder.path().exists() && old.info("connected_slaves") == "0");
    }
}

#[test]
fn replicated_commands_that_cross_slots_apply_on_the_first_node() {
    let (old, node) = (Server::start_program(&Program::valkey(), &[]), cluster_node(&[]));
    let follow = format!("CLUSTER REPLICATE STANDALONE 127.0.0.1 {}", old.port());
    assert!(node.run(&follow).to_string().contains("not allowed"), "it has no slots");
    ["CLUSTER ADDSLOTSRANGE 0 16383", &follow].iter().for_each(|line| node.connect().expect(line, "OK"));
    node.wait_for_sync();
    let mut client = old.connect();
    for line in ["MSET a 1 b 2", "RENAME a c", "MULTI", "SADD s 1", "SUNIONSTORE t s u", "MOVE b 3", "EXEC", "WAIT 1 0"]
    {
        client.run(line);
    }
    node.connect().expect("CLUSTER REPLICATE STANDALONE NO ONE", "OK");
    assert_eq!(node.run("DEBUG DIGEST").to_string(), old.run("DEBUG DIGEST").to_string());
}

fn cluster_node(more: &[&str]) -> Server {
    Builder::ours().config(&format!("cluster-port {}; cluster-databases 16", ports::claim())).arguments(more).node()
}

fn listed(nodes: &[Server]) -> String {
    nodes.iter().map(|node| node.address().to_string()).collect::<Vec<_>>().join(",")
}

#[test]
fn bad_input_is_a_blocker_before_anything_changes() {
    let folder = Folder::new();
    let blocks = |old: &Server, more: &str, expect: &str| {
        let output = adopt(&folder.path(), &apply(old, more).0).unwrap();
        assert!(output.status.code() == Some(1) && output.stdout.contains(expect), "{expect}: {output:?}");
        assert!(!folder.path().exists() && old.info("connected_slaves") == "0");
    };
    let old = old_server(&Program::valkey(), "user a on >p ~* &* +@all -psync\nuser b on >p ~* &* +@all -monitor\n");
    blocks(&old, "--shards 2 --user a --pass p", "refuses PSYNC");
    blocks(&old, "--shards 2 --user b --pass p --sample-seconds 1", "--sample-seconds 0");

    let nodes = [cluster_node(&["--maxmemory", "500kb"]), cluster_node(&[])];
    let with_nodes = format!("--shards 2 --nodes {}", listed(&nodes));
    blocks(&old, &with_nodes, "of its maxmemory");
    old.connect().expect("CONFIG SET appendonly yes min-replicas-to-write 1", "OK");
    blocks(&old, &with_nodes, &format!("BLOCKER  {} has neither a configuration file", nodes[1].address()));
    blocks(&old, "--shards 2", "BLOCKER  min-replicas-to-write");
    old.connect().expect("CONFIG SET min-replicas-to-write 0", "OK");
    let durable = [cluster_node(&["--durability", "replicated"])];
    blocks(&old, &format!("--shards 1 --nodes {}", listed(&durable)), "has durability replicated");
    nodes[1].run("CLUSTER ADDSLOTS 1");
    blocks(&old, &with_nodes, "Use an empty node");
    blocks(&old, &format!("--shards 1 --nodes 127.0.0.1:{}", ports::claim()), "BLOCKER");
    blocks(&nodes[1], "--shards 2", "is a cluster");

    let _sentinel = Builder::ours().sentinel_of(&old, 1);
    wait::until("the Sentinel", || old.run("CLIENT LIST").text().contains("-pubsub"));
    blocks(&old, "--shards 2", "SENTINEL REMOVE");
}

#[test]
fn running_nodes_get_the_users_and_are_placed_by_zone() {
    let (old, folder) = (old_server(&Program::valkey(), "user shop on >secret ~item:* +@all\n"), Folder::new());
    let zones = ["a", "a", "b", "b", "c", "c"];
    let nodes = zones.map(|zone| cluster_node(&["--availability-zone", zone, "--maxmemory-policy", "allkeys-lru"]));
    let (words, _) = apply(&old, &format!("--shards 3 --replicas 1 --nodes {}", listed(&nodes)));
    let mut load = writer(&old);
    assert!(
        succeeds(&folder.path(), &words).contains("gets maxmemory-policy noeviction in place of its own allkeys-lru")
    );
    succeeds(&folder.path(), &["back"]);
    assert!(nodes.iter().all(|node| node.run("DBSIZE").to_string() == "(integer) 0"));
    succeeds(&folder.path(), &words);
    succeeds(&folder.path(), &["finish"]);
    load.finish();
    let mut shop = old.connect();
    shop.expect("AUTH shop secret", "OK");
    has_all_items(&mut shop);
    assert!(nodes.iter().all(|node| node.info("maxmemory_policy") == "noeviction"));
    let zone_of = |port: String| zones[nodes.iter().position(|node| node.port().to_string() == port).unwrap()];
    let replicas = nodes.iter().zip(zones).filter(|(node, _)| node.info("role") == "slave");
    let mut shards: Vec<_> = replicas.map(|(node, zone)| (zone_of(node.info("master_port")), zone)).collect();
    shards.sort_unstable();
    assert!(shards.iter().map(|it| it.0).eq(["a", "b", "c"]) && shards.iter().all(|it| it.0 != it.1), "{shards:?}");
}

#[test]
fn back_needs_the_node_that_has_the_last_writes() {
    let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
    let mut nodes = [cluster_node(&[]), cluster_node(&[])];
    succeeds(&folder.path(), &apply(&old, &format!("--shards 2 --nodes {}", listed(&nodes))).0);
    nodes.iter_mut().for_each(Server::kill);
    let refused = adopt(&folder.path(), &["back"]).unwrap();
    assert!(!refused.status.success() && refused.stderr.contains("Start that node"), "{refused:?}");
    succeeds(&folder.path(), &["back", "--force"]);
    has_all_items(&mut old.connect());
    old.connect().expect("SET again 1", "OK");
}

#[test]
fn a_server_on_another_host_keeps_its_address_and_refuses_writes() {
    let (hosts, folder) = (Hosts::new(2), Folder::new());
    let mut old = Server::prepare(&Program::valkey(), &["--protected-mode", "no", "--bind", "0.0.0.0"]);
    old.move_to(hosts.host(0));
    old.boot();
    old.run("MSET a 1 b 2");
    let run = |words: &str| {
        let words: Vec<&str> = words.split(' ').collect();
        let output = Output::of(hosts.host(1).command(&Folder::command(&folder.path(), &words)));
        assert!(output.status.success(), "{output:?}");
        output.stdout
    };
    let apply = format!("{} --shards 2 --apply --sample-seconds 0", old.address());
    let said = run(&apply);
    let proxy = said.split("clients must connect to ").nth(1).and_then(|rest| rest.lines().next()).unwrap();
    let port = proxy.parse::<std::net::SocketAddr>().unwrap().port();
    hosts.host(1).connect(port).unwrap().expect("INCR a", "(integer) 2");
    assert!(old.run("INCR a").to_string().contains("READONLY"));
    run("back");
    old.connect().expect("INCR a", "(integer) 3");
    run(&apply);
    run("finish --stop-old");
    hosts.host(1).connect(port).unwrap().expect("MGET a b", "1) \"3\"\n2) \"2\"");
    assert!(old.wait_for_end().success());
}

/// What is killed together with the tool.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Victim {
    OnlyTheTool,
    Nodes,
    NodesAndTheirDisks,
}

/// Runs the tool until its record has gained a line, and kills it. Returns that line, or `None` if the tool has succeeded.
fn interrupt(folder: &Folder, words: &[String], seen: &[String], victim: Victim) -> Option<String> {
    let record = || std::fs::read_to_string(folder.path().join("adoption")).unwrap_or_default();
    let known = record().lines().count();
    let mut tool = Folder::command(&folder.path(), words).stdout(Stdio::null()).spawn().unwrap();
    loop {
        let is_new =
            |line: &&str| (line.starts_with("begun") || line.starts_with("note pause")) && !seen.contains(&name(line));
        if let Some(line) = record().lines().skip(known).find(is_new) {
            tool.kill().and_then(|()| tool.wait()).unwrap();
            match victim {
                Victim::OnlyTheTool => {}
                Victim::Nodes => folder.kill_processes(),
                Victim::NodesAndTheirDisks => folder.wipe_processes(),
            }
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
fn interrupt_each_step(folder: &Folder, words: &[String], victim: Victim) -> String {
    let mut seen = Vec::new();
    while let Some(step) = interrupt(folder, words, &seen, victim) {
        seen.push(step);
    }
    seen.join(", ")
}

#[test]
fn every_step_is_interrupted_and_no_acknowledged_write_is_lost() {
    for victim in [Victim::OnlyTheTool, Victim::Nodes] {
        let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
        let ((words, _), mut load) = (apply(&old, "--shards 2 --replicas 1"), writer(&old));
        let steps = interrupt_each_step(&folder, &words, victim);
        assert!(steps.contains("compare-1") && steps.contains("switch"), "{steps}");
        let steps = interrupt_each_step(&folder, &["back".to_owned()], victim);
        assert!(steps.contains("switch") && old.info("role") == "master", "{steps}");
        succeeds(&folder.path(), &words);
        let steps = interrupt_each_step(&folder, &["finish".to_owned(), "--stop-old".to_owned()], victim);
        assert!(steps.contains("join") && steps.contains("spread"), "{steps}");
        load.finish();
        has_all_items(&mut old.connect());
    }
}

/// Runs the tool, which must fail with this text.
#[track_caller]
fn fails(folder: &Folder, words: &[impl AsRef<std::ffi::OsStr>], text: &str) {
    let output = adopt(&folder.path(), words).unwrap();
    assert!(output.status.code() == Some(1) && output.stderr.contains(text), "{text}: {output:?}");
}

/// A wiped node loses the writes that only it had, so there is no writer here.
#[test]
fn every_step_is_interrupted_with_a_wipe_and_the_old_server_keeps_the_data() {
    let finish = ["finish".to_owned()];
    let (mut seen, mut is_applied) = (Vec::new(), false);
    loop {
        let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
        let ((words, _), mut direct) = (apply(&old, "--shards 2"), old.connect());
        let command = if is_applied { &finish[..] } else { &words };
        if is_applied {
            succeeds(&folder.path(), &words);
            let node = Connection::open(words[5].parse().unwrap()).unwrap().run("INFO replication");
            let text = node.text();
            let aside = text.split("port=").nth(1).and_then(|rest| rest.split(',').next()).unwrap();
            direct = Connection::open(aside.parse().unwrap()).unwrap();
        }
        let Some(step) = interrupt(&folder, command, &seen, Victim::NodesAndTheirDisks) else {
            if std::mem::replace(&mut is_applied, true) {
                break;
            }
            continue;
        };
        let rerun = adopt(&folder.path(), command).unwrap();
        if rerun.status.success() {
            has_all_items(&mut old.connect());
        } else if adopt(&folder.path(), &["back", "--force"]).unwrap().status.success() {
            assert!(rerun.stderr.contains("has restarted without the data"), "{step}: {rerun:?}");
            has_all_items(&mut old.connect());
        } else {
            assert!(is_applied && rerun.stderr.contains("has restarted without the data"), "{step}: {rerun:?}");
            assert!(!rerun.stderr.contains("back --force"), "{step}: {rerun:?}");
            has_all_items(&mut direct);
        }
        seen.push(step);
    }
    let seen = seen.join(", ");
    assert!(["compare-1", "switch", "refresh", "join", "spread"].iter().all(|step| seen.contains(step)), "{seen}");
}

#[test]
fn a_server_that_returns_empty_after_the_switchover_does_not_erase_the_old_one() {
    for more in ["", "--shards 2"] {
        let (old, folder) = (old_server(&Program::valkey(), "appendonly yes\n"), Folder::new());
        let words = apply_any(&old, more);
        succeeds(&folder.path(), &words);
        folder.wipe_processes();
        for command in [&words[..], &["finish".to_owned()], &["back".to_owned()]] {
            fails(&folder, command, "back --force");
        }
        wait::until("a refused sync", || old.log().contains("NOMASTERLINK"));
        fails(&folder, &["status"], if more.is_empty() { "back --force" } else { "no node serves" });
        succeeds(&folder.path(), &["back", "--force"]);
        has_all_items(&mut old.connect());
        old.connect().expect("SET again 1", "OK");
    }
}

/// [`apply`], also without `--shards`.
fn apply_any(old: &Server, more: &str) -> Vec<String> {
    let (mut words, _) = apply(old, more);
    if more.is_empty() {
        words.drain(2..4);
    }
    words
}

#[test]
fn a_follower_keeps_the_data_of_a_lost_source_and_takes_over_when_forced() {
    for (more, returns_empty) in [("", false), ("", true), ("--shards 2", false), ("--shards 2", true)] {
        let (mut old, folder) = (old_server(&Program::valkey(), "repl-diskless-sync-delay 1000\n"), Folder::new());
        let mut words = apply_any(&old, more);
        let port = words[words.iter().position(|word| word == "--base-port").unwrap() + 1].parse().unwrap();
        let mut tool = Folder::command(&folder.path(), &words).stdout(Stdio::null()).spawn().unwrap();
        wait::until("the request for a sync", || old.info("connected_slaves") == "1");
        tool.kill().and_then(|()| tool.wait()).unwrap();
        if more.is_empty() {
            // The earliest state that the kill can leave: the replica runs, but its start is not recorded as done.
            let file = folder.path().join("adoption");
            let record = std::fs::read_to_string(&file).unwrap();
            std::fs::write(file, record.split("done start-1\n").next().unwrap()).unwrap();
        }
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
fn finish_carries_late_users_to_its_nodes_and_names_the_findings_that_remain() {
    let (old, folder) = (old_server(&Program::valkey(), "slowlog-log-slower-than -1\n"), Folder::new());
    let ((words, base), finish) = (apply(&old, "--shards 1 --replicas 1"), ["finish".to_owned()]);
    succeeds(&folder.path(), &words);
    let seen = ["begun refresh", "begun start-2"].map(str::to_owned);
    interrupt(&folder, &finish, &seen, Victim::OnlyTheTool).unwrap();
    Connection::open(base).unwrap().expect("ACL SETUSER late on >word ~* +@all", "OK");
    let said = succeeds(&folder.path(), &finish);
    assert!(said.contains("slow log is disabled (as on the old server)"), "{said}");
    assert!(said.contains("on one host (from the hosts"), "{said}");
    let port = ports::claim();
    succeeds(&folder.path(), &["new-node", "--base-port", &port.to_string()]);
    for port in [base + 1, port] {
        Connection::open(port).unwrap().expect("AUTH late word", "OK");
    }
}

#[test]
fn finish_fails_while_a_replica_could_not_take_over() {
    let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
    let nodes = [(); 2].map(|()| cluster_node(&["--protected-mode", "no"]));
    succeeds(&folder.path(), &apply(&old, &format!("--shards 1 --replicas 1 --nodes {}", listed(&nodes))).0);
    let replica = nodes.iter().find(|node| node.run("DBSIZE").to_string() == "(integer) 0").unwrap();
    // A node keeps its own value of this directive, so only `doctor` objects.
    replica.connect().expect("CONFIG SET protected-mode yes", "OK");
    fails(&folder, &["finish"], "A replica would not serve");
    replica.connect().expect("CONFIG SET protected-mode no", "OK");
    succeeds(&folder.path(), &["finish"]);
}

#[test]
fn a_node_that_restarts_without_its_users_does_not_erase_those_of_the_old_server() {
    for end in ["back", "finish"] {
        let more = "user shop on >secret ~* +@all\nmaxmemory-policy volatile-lru\n";
        let (old, folder) = (old_server(&Program::valkey(), more), Folder::new());
        let mut nodes = [cluster_node(&["--appendonly", "yes"])];
        succeeds(&folder.path(), &apply(&old, &format!("--shards 1 --nodes {}", listed(&nodes))).0);
        nodes[0].kill_and_restart();
        succeeds(&folder.path(), &[end]);
        let mut shop = old.connect();
        shop.expect("AUTH shop secret", "OK");
        shop.expect("CONFIG GET maxmemory-policy", "1) \"maxmemory-policy\"\n2) \"volatile-lru\"");
        has_all_items(&mut shop);
    }
}

#[test]
fn a_refused_password_fails_status_and_does_not_detach_the_old_server() {
    let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
    old.connect().expect("CONFIG SET requirepass first", "OK");
    let mut words = apply_any(&old, "");
    words.extend(["--pass", "first"].map(str::to_owned));
    succeeds(&folder.path(), &words);
    let aside = words[3].parse::<u16>().unwrap() + 1;
    let [mut ours, mut replica] = [old.port(), aside].map(|port| Connection::open(port).unwrap());
    ["AUTH first", "CONFIG SET requirepass second"].iter().for_each(|line| ours.expect(line, "OK"));
    for command in ["status", "back"] {
        fails(&folder, &[command, "--pass", "first"], "WRONGPASS");
    }
    replica.expect("AUTH first", "OK");
    assert!(replica.run("INFO replication").text().contains("role:slave"));
    assert!(succeeds(&folder.path(), &["status"]).contains("were not tried"));
}

#[test]
fn status_fails_while_only_the_proxy_runs() {
    let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
    old.connect().expect("CONFIG SET requirepass word", "OK");
    let mut nodes = [cluster_node(&[])];
    succeeds(&folder.path(), &apply(&old, &format!("--shards 1 --nodes {} --pass word", listed(&nodes))).0);
    nodes[0].kill();
    fails(&folder, &["status"], "clients cannot read and write");
    fails(&folder, &["status", "--pass", "word"], "clients cannot read and write");
}

#[test]
fn back_is_possible_after_finish_has_joined_the_nodes_and_found_no_room() {
    let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
    let nodes = [(); 2].map(|()| cluster_node(&[]));
    let (words, _) = apply(&old, &format!("--shards 2 --nodes {}", listed(&nodes)));
    succeeds(&folder.path(), &words);
    let other = nodes.iter().find(|node| node.run("DBSIZE").to_string() == "(integer) 0").unwrap();
    other.connect().expect("CONFIG SET maxmemory 100kb", "OK");
    fails(&folder, &["finish"], "No slot has moved");
    assert_eq!(other.run("CLUSTER NODES").text().lines().count(), 2);
    succeeds(&folder.path(), &["back"]);
    has_all_items(&mut old.connect());
    other.connect().expect("CONFIG SET maxmemory 0", "OK");
    succeeds(&folder.path(), &words);
    succeeds(&folder.path(), &["finish"]);
    has_all_items(&mut old.connect());
}

#[test]
fn the_application_sees_the_same_users_settings_and_commands_in_both_directions() {
    let users = "user shop on >leaked ~* +@all\nuser gone on >word ~* +@all\nuser scanner on >word ~* +scan\n";
    for more in ["", "--shards 2"] {
        let old = old_server(&Program::valkey(), &format!("{users}rename-command KEYS LISTKEYS\ntimeout 777\n"));
        let (folder, words) = (Folder::new(), apply_any(&old, more));
        succeeds(&folder.path(), &words);
        let port = if more.is_empty() { old.port() } else { words[5].parse().unwrap() };
        let mut ours = Connection::open(port).unwrap();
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
        Connection::open(port).unwrap().expect("CONFIG GET timeout", "1) \"timeout\"\n2) \"777\"");
        let mut client = old.connect();
        assert_eq!(client.run("LISTKEYS *").items().len(), ITEMS, "the probe leaves no key");
        client.expect("AUTH scanner word", "OK");
        assert_eq!(client.run("SCAN 0 COUNT 1").items().len(), 2);
        succeeds(&folder.path(), &["status"]);
        folder.kill_processes();
        fails(&folder, &["status"], "clients cannot read and write");
    }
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
    let (old, folder) = (old_server(&Program::valkey(), "maxmemory 0\n"), Folder::new());
    let ((words, base), old_id) = (apply(&old, "--shards 2"), old.info("run_id"));
    succeeds(&folder.path(), &words);
    // As if the tool had been killed just before its probe.
    let record = folder.path().join("adoption");
    std::fs::write(&record, std::fs::read_to_string(&record).unwrap().replace("note served yes\n", "")).unwrap();
    Connection::open(base).unwrap().expect("CONFIG SET maxmemory 1", "OK");
    fails(&folder, &words, "It was rolled back");
    has_all_items(&mut old.connect());
    old.connect().expect("SET again 1", "OK");
    assert_eq!(old.info("run_id"), old_id);
}

#[test]
fn a_rollback_after_which_writes_fail_is_undone() {
    let (old, folder) = (old_server(&Program::valkey(), "save 3600 1\n"), Folder::new());
    let words = apply_any(&old, "");
    succeeds(&folder.path(), &words);
    let aside = words[3].parse::<u16>().unwrap() + 1;
    break_saves(&old, &mut Connection::open(aside).unwrap());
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
    let (old, folder) =
        (old_server(&Program::valkey(), &format!("tls-port {port}\n{}", files.concat())), Folder::new());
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
    let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
    let ((words, _), old_id, mut load) = (apply(&old, "--shards 2"), old.info("run_id"), writer(&old));
    let mut seen = Vec::new();
    while let Some(step) = interrupt(&folder, &words, &seen, Victim::Nodes) {
        succeeds(&folder.path(), &["back"]);
        assert_eq!((old.info("run_id"), old.info("role").as_str()), (old_id.clone(), "master"), "{step}");
        seen.push(step);
    }
    assert!(seen.len() >= 3, "{seen:?}");
    load.finish();
}

#[test]
fn the_tool_is_killed_while_the_address_changes_hands() {
    let (old, folder) = (old_server(&Program::valkey(), ""), Folder::new());
    let ((words, _), mut load) = (apply(&old, "--shards 2"), writer(&old));
    let mut tool = Folder::command(&folder.path(), &words);
    for rerun in [vec!["back".to_owned()], words.clone()] {
        let mut witness = old.connect();
        let mut running = tool.stdout(Stdio::null()).spawn().unwrap();
        // The old server disconnects its clients before the proxy is started.
        assert!(witness.call(&["BLPOP", "nothing", "0"]).is_err());
        running.kill().and_then(|()| running.wait()).unwrap();
        succeeds(&folder.path(), &rerun);
    }
    assert_eq!(old.info("proxy_status"), "ok");
    load.finish();
}
