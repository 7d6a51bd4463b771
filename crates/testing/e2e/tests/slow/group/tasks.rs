//! Each task of `rubellite group` is killed at each of its steps and run again, under writes.

use std::fs;

use e2e::load::Endpoint;
use e2e::{Connection, Output, Server, wait};

use super::operator::{NEW, OLD, Operator, STANDBY};
use crate::support::archive::instant;

/// An edit of a server's files is three reads, a write, and three reads.
const AROUND_WRITES: usize = 4;

#[track_caller]
pub fn assert_fails(output: Output, code: i32, text: &str) {
    assert!(output.status.code() == Some(code) && output.stderr.contains(text), "{}{}", output.stdout, output.stderr);
}

pub fn run_ids(group: &Operator) -> Vec<String> {
    group.servers.iter().map(|server| server.info("run_id")).collect()
}

pub fn accepts(server: &Server, password: &str) -> bool {
    let words = ["AUTH", "_member", password].map(|word| word.as_bytes().to_vec());
    !Connection::open(server.port()).unwrap().call(&words).unwrap().is_error()
}

#[test]
fn a_rolling_restart_resumes() {
    let mut group = Operator::start();
    let (before, mut load, mut restarts) = (run_ids(&group), group.load("key"), 0);
    assert!(group.run("restart", 0, "").success().contains("Nothing was changed"));
    assert_eq!(run_ids(&group), before);
    let steps =
        group.kill_at_each_step(("restart", 0, ""), |_, _, line| restarts += usize::from(line.starts_with("@restart")));
    assert!(restarts == 4 && steps.iter().any(|step| step.starts_with("fail over")), "{steps:?}");
    assert!(run_ids(&group).iter().all(|id| !before.contains(id)));
    assert_eq!(group.kill_at_each_step(("wait", 0, ""), |_, _, _| ()).len(), 1);
    load.finish();
}

#[test]
fn the_replacement_of_the_primary_and_of_a_dead_member_resumes() {
    let mut group = Operator::start();
    group.stride = AROUND_WRITES;
    let (first, mut load) = (group.primary(), group.load("key"));
    // The new servers restore this when they start, and have to give it up.
    wait::until("the archive", || !group.servers[first].run("ARCHIVE FLUSH").is_error());
    let (second, third) = ((first + 1) % 3, (first + 2) % 3);
    for (old, named, steps) in [(first, first, 4), (second, third, 3)] {
        let new = group.add_server();
        group.set_running(old, old == first);
        load.wait_for_every_key();
        let options = format!("--old {} --new {}", group.address(old), group.address(new));
        assert_eq!(group.kill_at_each_step(("replace", named, &options), |_, _, _| ()).len(), steps);
        assert_eq!(group.servers[first].info("group_state"), "removed");
        for server in [third, new].map(|at| &group.servers[at]) {
            let file = fs::read_to_string(server.file("main.conf")).unwrap();
            assert!(file.contains(&group.address(new)) && !file.contains(&group.address(old)), "{file}");
            assert_eq!([server.info("group_state"), server.info("shared_config_local")], ["member", ""]);
        }
    }
    load.finish();
}

#[test]
fn a_rotation_resumes_and_survives_restarts() {
    rotate_and_restart(Operator::start());
}

#[test]
fn the_rotation_of_a_cluster_resumes_and_survives_restarts() {
    rotate_and_restart(Operator::start_cluster());
}

fn rotate_and_restart(mut group: Operator) {
    group.stride = AROUND_WRITES;
    let mut load = group.load("key");
    let steps = group.kill_at_each_step(("rotate-password", 0, "--new-password-file password"), |group, step, _| {
        let has = |it: &Server, password| {
            accepts(it, password) && fs::read_to_string(it.file("secret.conf")).unwrap().contains(password)
        };
        let is_common = |password| group.servers.iter().all(|server| has(server, password));
        assert!(is_common(OLD) || is_common(NEW), "{step}");
    });
    assert_eq!(steps.len(), 4, "{steps:?}");
    for server in &mut group.servers {
        assert!(!server.log().contains(NEW));
        server.kill_and_restart();
        assert!(accepts(server, NEW) && !accepts(server, OLD));
        server.set_member_password(NEW);
    }
    let mut status = group.tool(&format!("status {}", group.address(STANDBY)));
    status.env("REDISCLI_AUTH", NEW);
    wait::until("all servers to be in sync", || status.output().unwrap().status.success());
    load.finish();
}

#[test]
fn a_restore_resumes_and_is_never_repeated_over_new_writes() {
    let mut group = Operator::start();
    wait::until("the archive", || !group.servers[group.primary()].run("ARCHIVE FLUSH").is_error());
    let mut kept = group.load("kept");
    kept.finish();
    let options = format!("--to-time {}", instant());
    let (mut discarded, mut later, mut exchanges) = (group.load("discarded"), None, 0);
    group.servers[0].connect().expect("ACL SETUSER late on >password", "OK");
    let steps = group.kill_at_each_step(("restore", 0, &options), |group, step, _| {
        if step.starts_with("move") {
            discarded.stop();
            let now = group.servers.iter().filter(|it| work_directory(it).is_some_and(|it| it.join("done").exists()));
            // The hosts reboot while only some have the restored files.
            if now.count() > exchanges && exchanges < 2 {
                exchanges += 1;
                (0..STANDBY).for_each(|at| group.set_running(at, true));
            }
        } else if step.starts_with("make") {
            later.get_or_insert_with(|| group.load("later"));
        } else if step.starts_with("start") {
            for server in &group.servers[..STANDBY] {
                assert!(std::fs::read_to_string(server.file("group.state")).unwrap().contains("challenge yes"));
            }
        }
    });
    assert_eq!((steps.len(), exchanges), (6, 2), "{steps:?}");

    let again = format!("{options} --apply --shell sh --service false");
    assert!(group.run("restore", 1, &again).success().contains("already finished"));
    assert_fails(group.run("restore", 0, &format!("{again} --dir elsewhere")), 1, "shows an earlier restore");
    let mut later = later.unwrap();
    later.finish();
    group.run("wait", STANDBY, "").success();
    for server in &group.servers {
        [&kept, &later].iter().for_each(|load| load.verify_at(&Endpoint::fixed(server)));
        server.connect().expect("EXISTS {discarded:0}", "(integer) 0");
        server.connect().expect("AUTH late password", "OK");
    }
    assert_eq!(group.servers[0].run("CONFIG GET save").items()[1].text(), "");

    // The former directories still make up the former group.
    (0..=STANDBY).for_each(|at| group.set_running(at, false));
    for at in 0..STANDBY {
        let former = work_directory(&group.servers[at]).unwrap().join("former");
        group.servers[at].add_arguments(&["--dir", former.to_str().unwrap()]);
        group.set_running(at, true);
    }
    assert_fails(group.run("wait", 0, ""), 1, "which is fenced");
    discarded.verify_at(&group.endpoint());
}

#[test]
fn a_restore_that_another_has_replaced_reports_no_success() {
    let mut group = Operator::start();
    group.stride = usize::MAX;
    wait::until("the archive", || !group.servers[group.primary()].run("ARCHIVE FLUSH").is_error());
    group.load("key").finish();
    let [first, second] = ["first", "second"].map(|dir| format!("--to-time {} --dir {dir}", instant()));
    for options in [&first, &second] {
        group.kill_at_each_step(("restore", 0, options.as_str()), |_, _, _| ());
    }

    let rerun = |options: &str| group.run("restore", 0, &format!("{options} --apply --shell sh --service false"));
    assert!(rerun(&second).success().contains("already finished"));
    assert_fails(rerun(&first), 1, "no server continues its data");
    // As if the first had been interrupted before its last step.
    for entry in fs::read_dir(group.file("first")).unwrap().flatten() {
        let record = fs::read_to_string(entry.path()).unwrap();
        fs::write(entry.path(), record.replace("stage:done", "stage:exchanged")).unwrap();
    }
    assert_fails(rerun(&first), 1, "was restored to another time");
}

#[test]
fn a_restore_to_the_latest_time_takes_effect_once() {
    let mut group = Operator::start();
    wait::until("the archive", || !group.servers[group.primary()].run("ARCHIVE FLUSH").is_error());
    let mut first = group.load("first");
    first.finish();
    assert!(group.complete("restore", 0, "--to-time latest").contains("The group is back at 20"));
    let mut second = group.load("second");
    assert!(group.complete("restore", 1, "--to-time latest").contains("already finished"));
    second.finish();
    first.verify_at(&group.endpoint());
    assert_fails(group.run("restore", 0, "--to-time latest --shell sh --dir elsewhere"), 1, "shows an earlier restore");
}

pub fn work_directory(server: &Server) -> Option<std::path::PathBuf> {
    let mut entries = fs::read_dir(server.folder()).unwrap().flatten();
    entries.find(|it| it.file_name().to_string_lossy().starts_with("restore-")).map(|it| it.path())
}

#[test]
fn a_switch_resumes_and_loses_no_write() {
    let mut group = Operator::start();
    let mut load = group.load("key");
    assert_fails(group.run("switch", STANDBY, "--group-is-lost --apply"), 1, "is not lost");
    // A standby that applies nothing is not promoted.
    group.servers[STANDBY].connect().expect("CLIENT PAUSE 600000 WRITE", "OK");
    load.wait_for(3);
    assert_fails(group.run("switch", STANDBY, "--apply --shell sh --within 2"), 1, "Rerun the command");
    assert_eq!(group.servers[STANDBY].info("role"), "slave");
    group.servers[STANDBY].connect().expect("CLIENT UNPAUSE", "OK");
    load.wait_for(3);

    let steps = group.kill_at_each_step(("switch", STANDBY, ""), |_, _, _| ());
    assert_eq!(steps.len(), 4, "{steps:?}");
    assert!(group.servers[group.primary()].run("SET too late").to_string().contains("NOREPLICAS"));
    assert!(group.servers[group.primary()].run("GET too").to_string().contains("data are outdated"));
    assert_fails(group.run("wait", 0, ""), 1, "refuses writes");
    group.servers[..STANDBY].iter_mut().for_each(Server::kill);
    load.records().for_each(|mut record| record.endpoint = Endpoint::fixed(&group.servers[STANDBY]));
    [false, true].into_iter().for_each(|is_running| group.set_running(STANDBY, is_running));
    load.wait_for_every_key();
    assert!(group.run("switch", STANDBY, "--apply").success().contains("already finished"));
    load.finish();
}

#[test]
fn a_standby_takes_over_from_a_lost_group() {
    let mut group = Operator::start();
    let mut load = group.load("key");
    load.finish();
    group.run("wait", STANDBY, "").success();
    group.servers[..STANDBY].iter_mut().for_each(Server::kill);
    group.servers[STANDBY].wait_for_info("master_link_status", "down");
    assert_fails(group.run("switch", STANDBY, "--apply"), 1, "add --group-is-lost");
    assert_eq!(group.kill_at_each_step(("switch", STANDBY, "--group-is-lost"), |_, _, _| ()).len(), 2);
    load.verify_at(&Endpoint::fixed(&group.servers[STANDBY]));
    group.servers[STANDBY].connect().expect("SET first write", "OK");
}

#[test]
fn a_standby_that_no_sentinel_has_reached_refuses_a_new_group() {
    let mut group = Operator::start();
    group.load("key").finish();
    group.run("wait", STANDBY, "").success();
    group.servers.iter_mut().for_each(Server::kill);
    let standby = &group.servers[STANDBY];
    // The file exists only if a Sentinel has found it already.
    let _ = fs::remove_file(standby.file(&format!("sentinels-{}.conf", standby.port())));
    for member in &mut group.servers[..STANDBY] {
        let empty = member.file("empty");
        fs::create_dir(&empty).unwrap();
        member.add_arguments(&["--dir", empty.to_str().unwrap(), "--archive-restore-on-start", "no"]);
        member.boot();
    }
    // The new group is whole, but not backed up.
    assert_fails(group.run("wait", 0, ""), 1, "the archive belongs to another deployment");

    group.servers[STANDBY].boot();
    let standby = &group.servers[STANDBY];
    standby.wait_for_log("Refusing a full sync");
    assert!(standby.info("db0").starts_with("keys="));
    assert!(!standby.run(&format!("REPLICAOF 127.0.0.1 {}", group.servers[group.primary()].port())).is_error());
    standby.wait_for_sync();
}

#[test]
fn a_task_that_cannot_finish_changes_nothing() {
    let mut group = Operator::start();
    let (before, mut load) = (run_ids(&group), group.load("key"));
    let [a, b, standby] = [0, 1, STANDBY].map(|at| group.address(at));
    let free = format!("127.0.0.1:{}", e2e::ports::claim());
    for (task, options, code, text) in [
        ("restore", "--shell sh --to-time 2001-01-01T00:00:00Z", 1, "2001-01-01"),
        ("restore", "--shell sh --to-time 2200-01-01T00:00:00Z", 2, "in the future"),
        ("restore", "--shell sh --to-time 2001-01-01T00:00:00", 2, "must mean the same restore"),
        ("rotate-password", "--new-password-file password --config password", 1, "has no member-password line"),
        ("restore", "--shell true --to-time 2001-01-01T00:00:00Z", 1, "must start a shell"),
        ("replace", &format!("--old {a} --new {free}"), 1, "is unreachable"),
        ("replace", &format!("--old {a} --new {b}"), 1, "a member already"),
        ("replace", &format!("--old {a} --new {standby}"), 1, "empty directory"),
        ("rotate-password", "--new-password-file /dev/null", 1, "must hold one password"),
        ("switch", "", 1, "Name the standby"),
        ("forget", &format!("--standby {standby}"), 1, "Stop it first"),
        ("restart", "--to-time 1", 2, "does not take --to-time"),
    ] {
        assert_fails(group.run(task, 0, &format!("{options} --apply --service false")), code, text);
    }
    assert_eq!(run_ids(&group), before);

    let rotate = |group: &Operator| group.run("rotate-password", 0, "--new-password-file password --apply");
    group.servers[STANDBY].add_arguments(&["--member-password", OLD]);
    group.servers[STANDBY].kill_and_restart();
    group.run("wait", STANDBY, "").success();
    assert_fails(rotate(&group), 1, "a restart would undo the change");
    group.set_running(STANDBY, false);
    group.servers[group.primary()].wait_for_info("group_stale_standbys", &standby);
    assert!(Output::of(group.tool(&format!("doctor {a} --json"))).stdout.contains("group-standby-stale"));
    assert_fails(rotate(&group), 1, "rubellite group forget");
    assert!(!group.servers[..STANDBY].iter().any(|member| accepts(member, NEW)));

    group.kill_at_each_step(("forget", 0, &format!("--standby {standby}")), |_, _, _| ());
    // Without --shell, each server rewrites its file.
    rotate(&group).success();
    group.servers[0].kill_and_restart();
    assert!(accepts(&group.servers[0], NEW) && !accepts(&group.servers[0], OLD));
    load.finish();
}
