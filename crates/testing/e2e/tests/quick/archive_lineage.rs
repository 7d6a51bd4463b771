//! Which server continues an archive. The rules are tested in the `archive` crate; here they meet real files.

use std::fs;
use std::path::{Path, PathBuf};

use e2e::{Program, Server};

use crate::support::archive::{Archive, flush};

fn with_a_key(archive: &Archive, arguments: &[&str]) -> Server {
    let server = archive.start(&[&["--save", ""], arguments].concat());
    flush(&server);
    server.connect().expect("SET first 1", "OK");
    flush(&server);
    server
}

fn restored_keys(archive: &Archive) -> i64 {
    archive.restore(&[])[0].run("DBSIZE").integer()
}

fn bases(archive: &Archive) -> usize {
    archive.run(&["archive", "list", &archive.url]).stdout.lines().filter(|line| line.starts_with("  base")).count()
}

fn newest_base(archive: &Archive, server: &Server) -> PathBuf {
    let history = fs::read_dir(archive.directory.path().join("main").join(server.info("master_replid"))).unwrap();
    let files = history.map(|entry| entry.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|it| it == "rdb")).max().unwrap()
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_server_that_restarts_empty_needs_a_takeover() {
    let archive = Archive::in_directory();
    let mut server = with_a_key(&archive, &[]);
    server.kill_and_restart();
    let reply = server.run("ARCHIVE FLUSH").to_string();
    assert!(reply.contains("started empty") && reply.contains("ARCHIVE TAKEOVER"), "{reply}");
    assert_eq!([server.info("archive_state"), server.info("archive_restorable_time")], ["fenced", "0"]);
    assert_eq!(restored_keys(&archive), 1);
    server.connect().expect("ARCHIVE TAKEOVER", "OK");
    assert_ne!(server.info("archive_restorable_time"), "0");
    assert_eq!(restored_keys(&archive), 0);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_restart_continues_without_a_new_base() {
    for appendonly in ["yes", "no"] {
        let archive = Archive::in_directory();
        let mut server = with_a_key(&archive, &["--appendonly", appendonly]);
        server.connect().expect("SAVE", "OK");
        server.kill_and_restart();
        server.connect().expect("SET second 2", "OK");
        server.connect().expect("ARCHIVE FLUSH", "OK");
        assert_eq!((restored_keys(&archive), bases(&archive)), (2, 1), "appendonly {appendonly}");
    }
}

#[test]
fn an_empty_server_restores_itself_at_every_start() {
    let archive = Archive::in_directory();
    let mut server = with_a_key(&archive, &["--archive-restore-on-start", "yes"]);
    for count in 1..4 {
        server.kill_and_restart();
        assert_eq!(server.run("INCR first").integer(), count + 1);
        server.connect().expect("ARCHIVE FLUSH", "OK");
    }
    assert_eq!(bases(&archive), 1);
}

#[test]
fn an_archive_of_format_1_is_continued() {
    fn copy(from: &Path, to: &Path) {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
            let (from, to) = (entry.path(), to.join(entry.file_name()));
            if from.is_dir() { copy(&from, &to) } else { fs::copy(from, to).map(drop).unwrap() }
        }
    }
    let (archive, restored) = (Archive::in_directory(), tempfile::tempdir().unwrap());
    copy(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("../../features/archive/fixtures/format-1/failover"),
        archive.directory.path(),
    );
    assert!(archive.restore_into(restored.path(), &[]).status.success());
    let start = |files: &[&str]| {
        let server = Server::prepare(&Program::ours(), &["--archive-retention", "36500d"]);
        files.iter().for_each(|name| _ = fs::copy(restored.path().join(name), server.file(name)).unwrap());
        archive.boot(server)
    };
    assert!(start(&["archive.id"]).run("ARCHIVE FLUSH").to_string().contains("started empty"));
    let server = start(&["archive.id", "dump.rdb"]);
    server.connect().expect("SET upgraded 1", "OK");
    server.connect().expect("ARCHIVE FLUSH", "OK");
    let history = server.info("master_replid");
    assert_eq!(archive.restore(&["--history", &history])[0].run("EXISTS after-flush upgraded").integer(), 2);
}

#[test]
fn a_site_flush_is_listed() {
    let archive = Archive::in_directory();
    let server = with_a_key(&archive, &["--site-name", "eu"]);
    server.connect().expect("SITE FLUSH", "OK");
    flush(&server);
    let list = archive.run(&["archive", "list", &archive.url]).stdout;
    let line = list.lines().find(|line| line.contains("SITE FLUSH")).unwrap_or_else(|| panic!("{list}"));
    assert_eq!(
        archive.restore(&["--to-time", line.split_whitespace().nth(2).unwrap()])[0].run("GET first").text(),
        "1"
    );
}

#[test]
fn a_server_whose_archive_is_lost_does_not_start_empty() {
    let archive = Archive::in_directory();
    let mut server = with_a_key(&archive, &["--archive-restore-on-start", "yes"]);
    let base = newest_base(&archive, &server);
    server.kill();
    let mut refuses = |cause: &str| {
        server.spawn();
        assert!(!server.wait_for_end().success());
        assert!(server.log().contains(cause), "{}", server.log());
    };
    fs::remove_file(base).unwrap();
    refuses("it is missing");
    fs::remove_dir_all(archive.directory.path()).unwrap();
    refuses("this server had an archive");
}

#[test]
fn a_restore_at_start_replaces_a_damaged_base_by_an_older_one() {
    let archive = Archive::in_directory();
    let mut server = with_a_key(&archive, &["--archive-restore-on-start", "yes"]);
    server.connect().expect("ARCHIVE BASE", "OK");
    flush(&server);
    fs::write(newest_base(&archive, &server), "REDIS").unwrap();
    server.kill_and_restart();
    assert_eq!(server.run("GET first").text(), "1");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn restarts_during_an_outage_of_the_store_need_no_takeover() {
    for appendonly in ["yes", "no"] {
        let mut archive = Archive::in_directory();
        let [store, away] = ["store", "away"].map(|name| archive.directory.path().join(name));
        archive.url += "/store";
        let mut server = with_a_key(&archive, &["--appendonly", appendonly]);
        server.connect().expect("SAVE", "OK");
        server.kill();
        fs::rename(&store, &away).unwrap();
        fs::write(&store, "not a directory").unwrap();
        for line in ["SET second 2", "SET third 3"] {
            server.boot();
            server.connect().expect(line, "OK");
            assert!(server.run("ARCHIVE FLUSH").is_error());
            server.shut_down("SAVE");
        }
        fs::remove_file(&store).unwrap();
        fs::rename(&away, &store).unwrap();
        server.boot();
        flush(&server);
        assert_eq!(restored_keys(&archive), 3, "appendonly {appendonly}");
    }
}

#[test]
fn a_restore_at_start_replaces_only_a_snapshot_that_lacks_archived_writes() {
    let archive = Archive::in_directory();
    let mut server = with_a_key(&archive, &["--archive-restore-on-start", "yes"]);
    server.shut_down("SAVE");
    let (saved, aside) = (fs::read(server.file("dump.rdb")).unwrap(), server.file("dump.rdb.superseded"));
    let mut rollback = Server::prepare(&Program::ours(), &["--archive-restore-on-start", "yes"]);
    assert!(archive.restore_into(rollback.folder(), &[]).status.success());
    server.boot();
    assert!(!aside.exists());
    server.connect().expect("SET second 2", "OK");
    flush(&server);
    server.kill_and_restart();
    flush(&server);
    assert_eq!((server.run("DBSIZE").integer(), restored_keys(&archive)), (2, 2));
    assert_eq!(fs::read(aside).unwrap(), saved);
    rollback = archive.boot(rollback);
    assert_eq!(rollback.run("DBSIZE").integer(), 1);
}

#[test]
fn a_restart_from_its_own_empty_snapshot_continues() {
    let archive = Archive::in_directory();
    let mut server = with_a_key(&archive, &[]);
    for line in ["DEL first", "SAVE", "SET job 1", "DEL job"] {
        assert!(!server.run(line).is_error(), "{line}");
    }
    flush(&server);
    server.kill_and_restart();
    server.connect().expect("SET second 2", "OK");
    server.connect().expect("ARCHIVE FLUSH", "OK");
    assert_eq!(restored_keys(&archive), 1);
}

#[test]
fn a_shutdown_during_the_wait_for_the_old_writer_keeps_the_writes() {
    let archive = Archive::in_directory();
    with_a_key(&archive, &["--archive-interval", "600"]).kill();
    let mut server = archive.start(&["--save", "", "--archive-restore-on-start", "yes"]);
    for count in 2..4 {
        assert_eq!(server.run("INCR first").integer(), count);
        server.shut_down("NOW");
        server.boot();
        let reply = server.run("ARCHIVE FLUSH").to_string();
        assert!(reply.contains("waiting"), "{reply}");
    }
    assert_eq!(server.run("GET first").text(), "3");
}
