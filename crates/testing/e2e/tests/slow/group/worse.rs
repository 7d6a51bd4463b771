//! A rolling restart stops at the first server that is worse than before, and can repair what was wrong before.

use std::fs;

use e2e::Output;

use super::operator::{Operator, STANDBY};
use super::tasks::{assert_fails, run_ids};

/// Adds a line to the file of each member, or with `None` removes the last one.
fn edit(group: &Operator, line: Option<&str>) {
    for path in group.servers[..STANDBY].iter().map(|it| it.file("main.conf")) {
        let text = fs::read_to_string(&path).unwrap();
        let shorter = || text.trim_end().rsplit_once('\n').unwrap().0.to_owned();
        fs::write(path, line.map_or_else(shorter, |line| format!("{text}{line}")) + "\n").unwrap();
    }
}

fn restart(group: &Operator) -> Output {
    group.run("restart", 0, "--apply --within 60")
}

fn status(group: &Operator) -> Output {
    Output::of(group.tool(&format!("status {}", group.address(0))))
}

#[track_caller]
fn assert_serves(group: &Operator, primary: usize) {
    group.servers[primary].connect().expect("SET probe 1", "OK");
    e2e::wait::until("a backup", || !group.servers[primary].run("ARCHIVE FLUSH").is_error());
}

/// An `archive-url` below a file, which can be neither read nor written.
fn broken_archive(group: &Operator) -> String {
    format!("archive-url file://{}/shop", group.file("password").display())
}

#[test]
fn a_roll_stops_at_the_first_replica_that_could_not_take_over() {
    let group = Operator::start();
    let primary = group.primary();
    for line in [&broken_archive(&group), "archive-url \"\"", "min-replicas-to-write 4"] {
        edit(&group, Some(line));
        // A rerun with the same files gets no further.
        for _ in 0..2 {
            let before = run_ids(&group);
            assert_fails(restart(&group), 1, line.split(' ').next().unwrap());
            assert_eq!(run_ids(&group).iter().filter(|id| !before.contains(id)).count(), 1, "{line}");
        }
        assert_fails(status(&group), 1, "is not whole");
        assert_serves(&group, primary);
        edit(&group, None);
    }
    restart(&group).success();
    status(&group).success();
}

#[test]
fn a_successor_that_cannot_write_the_archive_hands_back() {
    let group = Operator::start();
    let (primary, before) = (group.primary(), run_ids(&group));
    // It looks empty to a replica, and cannot be created.
    std::os::unix::fs::symlink(group.file("missing/target"), group.file("link")).unwrap();
    edit(&group, Some(&format!("archive-url file://{}/shop", group.file("link").display())));
    let output = restart(&group);
    assert!(output.stderr.contains("archive-url"), "{output:?}");
    assert_fails(output, 1, "is the primary again");
    assert_eq!(run_ids(&group)[primary], before[primary]);
    assert_serves(&group, primary);
    edit(&group, None);
    restart(&group).success();
}

#[test]
fn a_roll_repairs_failing_backups_and_refused_writes() {
    let mut group = Operator::start();
    edit(&group, Some(&broken_archive(&group)));
    for is_running in [false, true] {
        (0..STANDBY).for_each(|at| group.set_running(at, is_running));
    }
    assert_fails(group.run("wait", 0, ""), 1, "cannot back up to archive-url");
    assert!(status(&group).stdout.contains("cannot back up to archive-url"));
    assert!(group.run("wait", STANDBY, "").success().contains("Warning: "));
    let before = run_ids(&group);
    assert_fails(restart(&group), 1, "the task has finished, but");
    assert!(run_ids(&group).iter().all(|id| !before.contains(id)));

    group.servers[group.primary()].connect().expect("CONFIG SETLOCAL maxmemory 100kb", "OK");
    edit(&group, Some(&format!("archive-url file://{}", group.file("new").display())));
    restart(&group).success();
    assert_serves(&group, group.primary());
}

#[test]
fn a_rerun_restarts_the_member_that_could_not_rejoin() {
    let mut group = Operator::start();
    edit(&group, Some("bind 127.0.0.2"));
    let (is_done, text) = group.attempt("restart", 0, "--within 10", |_, _| ());
    assert!(!is_done && text.contains("Rerun the command"), "{text}");
    edit(&group, None);
    group.complete(
        "restart",
        group.servers.iter().position(|it| !e2e::ports::is_free(it.port())).unwrap(),
        "--within 60",
    );
}
