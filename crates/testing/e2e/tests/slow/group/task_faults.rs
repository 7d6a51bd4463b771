//! `rubellite group` off its normal path: outdated records, a standby that fails, another writer, and unusual files.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::process::Stdio;
use std::thread;

use e2e::{Connection, Output, Server, require, wait};
use rustix::process::{Pid, Signal, kill_process};

use super::operator::{NEW, OLD, Operator, STANDBY};
use super::tasks::{accepts, assert_fails, run_ids, work_directory};
use crate::support::archive::instant;

const ROTATE: &str = "--new-password-file password --apply";
const NOBODY: u32 = 65534;

/// Returns the option for a `--shell` that runs this script.
fn shell(group: &Operator, script: &str) -> &'static str {
    fs::write(group.file("shell"), format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(group.file("shell"), Permissions::from_mode(0o755)).unwrap();
    "--shell ./shell"
}

/// A shell for which this file is a mount point.
fn shell_with_mount(group: &Operator, path: &std::path::Path) -> &'static str {
    shell(group, &format!("exec unshare --mount sh -c 'mount --bind $0 $0 && exec sh' {}", path.display()))
}

/// Returns the option for a time that the archive covers, at which `key` is `old`.
fn backed_up(group: &Operator) -> String {
    let primary = &group.servers[group.primary()];
    primary.connect().expect("SET key old", "OK");
    wait::until("the archive", || !primary.run("ARCHIVE FLUSH").is_error());
    let time = instant();
    primary.connect().expect("SET key new", "OK");
    primary.connect().expect("ARCHIVE FLUSH", "OK");
    format!("--to-time {time}")
}

#[test]
fn a_restart_restarts_every_server_whatever_its_record_says() {
    let mut group = Operator::start();
    // As 0.9.0 leaves it before its first step: all its processes have ended since, and a server that it lists is no member any more.
    let servers = Vec::from_iter((0..=STANDBY).map(|at| group.address(at))).join(" ");
    let (named, gone) = (group.address(0), e2e::ports::claim());
    let record = format!("named:{named}\nservers:{servers} 127.0.0.1:{gone}\nprocesses:a b c d e\nstage:restarting\n");
    fs::create_dir(group.file("rubellite-group")).unwrap();
    for stopped in [None, Some(0)] {
        let before = run_ids(&group);
        fs::write(group.file("rubellite-group/restart"), &record).unwrap();
        stopped.into_iter().for_each(|at| group.set_running(at, false));
        assert!(group.complete("restart", 0, "").contains("All 4 servers have restarted"));
        assert!(run_ids(&group).iter().all(|id| !before.contains(id)));
    }
}

/// A port that leads to the standby, except while the primary is fenced.
fn link_that_fails_after_the_fence(group: &Operator) -> u16 {
    let (primary, standby) = (group.servers[group.primary()].port(), group.servers[STANDBY].address());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let relay = move |mut tool: TcpStream| {
        let (mut server, mut buffer) = (TcpStream::connect(standby).unwrap(), [0; 4096]);
        let (mut from, mut to) = (server.try_clone().unwrap(), tool.try_clone().unwrap());
        thread::spawn(move || std::io::copy(&mut from, &mut to));
        while let Ok(len @ 1..) = tool.read(&mut buffer) {
            if min_replicas(primary) == "99" || server.write_all(&buffer[..len]).is_err() {
                break;
            }
        }
        let _ = [tool, server].map(|it| it.shutdown(Shutdown::Both));
    };
    thread::spawn(move || listener.incoming().flatten().for_each(|tool| drop(thread::spawn(move || relay(tool)))));
    port
}

fn min_replicas(port: u16) -> String {
    let words = ["CONFIG", "GET", "min-replicas-to-write"].map(|word| word.as_bytes().to_vec());
    Connection::open(port).unwrap().call(&words).unwrap().items()[1].text()
}

#[test]
fn a_failed_switch_lifts_only_its_own_fence() {
    let group = Operator::start();
    let (primary, link) = (&group.servers[group.primary()], link_that_fails_after_the_fence(&group));
    let switch = |options: &str| group.tool(&format!("group switch 127.0.0.1:{link} --apply --shell sh {options}"));
    let interrupt = |meanwhile: &dyn Fn()| {
        let child = switch("").stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        wait::until("the fence", || min_replicas(primary.port()) == "99");
        meanwhile();
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap()
    };
    primary.connect().expect("CONFIG SET min-replicas-to-write 1", "OK");
    assert_fails(Output::of(switch("")), 1, "after 10 s without progress");
    assert_eq!(min_replicas(primary.port()), "1");
    let text = interrupt(&|| ());
    assert!(text.contains("interrupted\nThe group accepts writes again"), "{text}");
    primary.connect().expect("SET key value", "OK");

    primary.connect().expect("CONFIG SET min-replicas-to-write 9000001", "OK");
    assert_fails(group.run("switch", STANDBY, "--apply --shell sh"), 1, "cluster --from` has fenced");
    primary.connect().expect("CONFIG SET min-replicas-to-write 1", "OK");

    // The fence of a killed run stays.
    let standby = &group.servers[STANDBY];
    standby.connect().expect("CLIENT PAUSE 600000 WRITE", "OK");
    primary.connect().expect("CONFIG SET min-replicas-to-write 99", "OK");
    assert_fails(group.run("switch", STANDBY, "--apply --shell sh --within 2"), 1, "still refuses writes");
    let advice = Output::of(group.tool(&format!("doctor {}", group.address(0)))).stdout;
    assert!(advice.contains(&format!("rubellite group switch {} --apply", group.address(STANDBY))), "{advice}");
    primary.connect().expect("CONFIG SET min-replicas-to-write 0", "OK");
    standby.connect().expect("CLIENT UNPAUSE", "OK");

    let text = interrupt(&|| standby.connect().expect("REPLICAOF NO ONE", "OK"));
    assert!(text.contains("writes may have diverged") && min_replicas(primary.port()) == "99", "{text}");
}

#[test]
fn a_switch_opens_no_standby_that_lacks_users_or_writes() {
    let mut group = Operator::start();
    let at = group.add_server();
    group.set_running(at, false);
    let plain = &group.servers[at];
    let (port, primary) = (plain.port(), group.servers[group.primary()].port());
    let text = format!("port {port}\nbind 127.0.0.1\nmember-password {OLD}\nreplicaof 127.0.0.1 {primary}\ndir own\n");
    fs::create_dir(plain.file("own")).unwrap();
    fs::write(plain.file("main.conf"), text).unwrap();
    group.set_running(at, true);
    group.servers[at].wait_for_sync();
    let primary = &group.servers[group.primary()];
    primary.connect().expect("ACL SETUSER app on >password ~* +@all", "OK");
    assert_fails(group.run("switch", at, "--apply --shell sh"), 1, "are missing or differ");
    primary.connect().expect("SET key old", "OK");

    // The run fails after the promotion, and the operator lifts the fence for a while.
    group.run("wait", STANDBY, "").success();
    let fails_late = shell(&group, "! grep -qs stage:promoting rubellite-group/switch-* && exec sh");
    assert_fails(group.run("switch", STANDBY, &format!("--apply {fails_late}")), 1, "Rerun the command");
    for line in ["CONFIG SET min-replicas-to-write 0", "SET key new", "CONFIG SET min-replicas-to-write 99"] {
        primary.connect().expect(line, "OK");
    }
    assert_fails(group.run("switch", STANDBY, "--apply --shell sh"), 1, "may lack writes");
    assert_eq!(min_replicas(group.servers[STANDBY].port()), "99");
    group.run("switch", STANDBY, "--apply --shell sh --group-is-lost").success();
    group.servers[STANDBY].connect().expect("SET key newer", "OK");
}

#[test]
fn a_restore_takes_the_archive_only_from_a_writer_that_has_stopped() {
    let mut production = Operator::start();
    let (first, second) = (backed_up(&production), backed_up(&production));
    let (mut load, mut rehearsal) = (production.load("load"), production.start_twin());
    let text = rehearsal.complete("restore", 0, &first);
    assert!(text.contains("Warning: another server still writes"), "{text}");
    rehearsal.servers[rehearsal.primary()].connect().expect("GET key", "\"old\"");
    load.finish();
    production.servers[production.primary()].connect().expect("ARCHIVE FLUSH", "OK");

    production.servers.iter_mut().for_each(Server::kill);
    let text = rehearsal.complete("restore", 0, &second);
    assert!(!text.contains("keeps it"), "{text}");
    rehearsal.servers[rehearsal.primary()].connect().expect("ARCHIVE FLUSH", "OK");
}

#[test]
fn a_restore_plans_anew_and_keeps_the_owner_of_the_files() {
    require::root();
    let mut group = Operator::start();
    let time = backed_up(&group);
    let failed = group.run("restore", 0, &format!("{time} --apply --shell sh --service false"));
    assert_fails(failed, 1, "--service has failed");
    group.servers.iter().for_each(|server| chown(server.folder(), Some(NOBODY), None).unwrap());
    group.servers[0].connect().expect("CONFIG SET maxmemory 10000", "OK");
    let text = group.complete("restore", 0, &time);
    assert!(text.contains("1. restore file:") && text.contains("Warning: the restored data take about"), "{text}");
    for server in &group.servers[..STANDBY] {
        assert_eq!(work_directory(server).unwrap().metadata().unwrap().uid(), 0);
    }
}

#[test]
fn a_rerun_of_latest_keeps_the_writes_since_the_first_run() {
    let mut group = Operator::start();
    backed_up(&group);
    let failed = group.run("restore", 0, "--to-time latest --apply --shell sh --service false");
    assert!(failed.stdout.contains("The archive's newest log is from 20"), "{failed:?}");
    let primary = group.primary();
    group.set_running((primary + 1) % 3, false);
    group.servers[primary].connect().expect("SET key late", "OK");
    group.servers[primary].connect().expect("ARCHIVE FLUSH", "OK");
    group.complete("restore", 0, "--to-time latest");
    group.servers[group.primary()].connect().expect("GET key", "\"late\"");
}

#[test]
fn a_restore_fails_if_another_replaces_it_while_it_runs() {
    for moment in ["stop", "start"] {
        let mut group = Operator::start();
        let time = backed_up(&group);
        // This is how the exchange of another restore marks it.
        let replace = |group: &Operator, action: &str| {
            let marks = group.servers.iter().filter_map(work_directory).map(|it| it.join("valid"));
            marks.filter(|_| action == moment).for_each(|mark| drop(fs::remove_file(mark)));
        };
        let (is_done, text) = group.attempt("restore", 0, &time, replace);
        assert!(!is_done && text.contains("was restored to another time"), "{text}");
        assert_eq!(text.matches("@stop").count(), if moment == "stop" { 1 } else { 3 }, "{text}");
    }
}

#[test]
fn a_restore_stops_no_member_if_one_could_not_start_again() {
    let group = Operator::start();
    let (options, file) = (backed_up(&group), group.servers[1].file("main.conf"));
    fs::write(&file, fs::read_to_string(&file).unwrap() + "logfile /no/such/directory/log\n").unwrap();
    assert_fails(
        group.run("restore", 0, &format!("{options} --apply --shell sh --service false")),
        1,
        "cannot restart",
    );
}

#[test]
fn a_restore_stops_no_member_if_it_cannot_exchange_the_files() {
    require::root();
    let group = Operator::start();
    let time = backed_up(&group);
    let restore = |shell: &str| group.run("restore", 0, &format!("{time} --apply {shell} --service false"));
    let (aof, elsewhere) = (group.servers[1].file("appendonlydir"), group.servers[1].file("elsewhere"));
    assert_fails(restore(shell_with_mount(&group, &aof)), 1, "appendonlydir is a mount point");

    fs::write(group.file("df"), "#!/bin/sh\necho 'a disk 1000 1000 0 100% /'\n").unwrap();
    fs::set_permissions(group.file("df"), Permissions::from_mode(0o755)).unwrap();
    assert_fails(restore(shell(&group, "PATH=$PWD:$PATH exec sh")), 1, "beside the former data");

    fs::rename(&aof, &elsewhere).and_then(|()| symlink(&elsewhere, &aof)).unwrap();
    assert_fails(restore("--shell sh"), 1, "appendonlydir is a symbolic link");
    assert!(group.servers.iter().all(|server| work_directory(server).is_none()));
}

#[test]
fn a_rotation_changes_no_password_if_it_cannot_replace_a_file() {
    require::root();
    let group = Operator::start();
    let refuses = |group: &Operator, shell: &str, reason: &str| {
        assert_fails(group.run("rotate-password", 0, &format!("{ROTATE} {shell}")), 1, reason);
        assert!(!group.servers.iter().any(|server| accepts(server, NEW)));
    };
    refuses(&group, shell_with_mount(&group, &group.servers[1].file("secret.conf")), "it is a mount point");

    // This user may write through the files' group.
    for server in &group.servers {
        fs::set_permissions(server.folder(), Permissions::from_mode(0o770)).unwrap();
        fs::set_permissions(server.file("secret.conf"), Permissions::from_mode(0o660)).unwrap();
    }
    let other = format!("exec setpriv --reuid {NOBODY} --regid 0 --clear-groups sh");
    refuses(&group, shell(&group, &other), "may not keep its owner");

    // This standby finds `secret.conf` in the directory in which it starts, and not beside its main file.
    let (main, unused) = (group.file("main.conf"), group.file("secret.conf"));
    let primary = group.servers[group.primary()].port();
    let text =
        format!("port PORT\nbind 127.0.0.1\ninclude secret.conf\nreplicaof 127.0.0.1 {primary}\nshared-config yes\n");
    let mut standby = Server::prepare_member_file(main.to_str().unwrap(), &text);
    let secret = standby.file("secret.conf");
    [&secret, &unused].iter().for_each(|file| fs::write(file, format!("member-password {OLD}\n")).unwrap());
    standby.set_member_password(OLD);
    standby.boot();
    standby.wait_for_sync();
    let text = fs::read_to_string(&main).unwrap();
    fs::write(&main, format!("{text}dir {}\n", standby.folder().display())).unwrap();
    refuses(&group, "--shell sh", "Make its path absolute");
    fs::write(&main, text).unwrap();
    group.run("rotate-password", 0, &format!("{ROTATE} --shell sh")).success();
    assert!(fs::read_to_string(secret).unwrap().contains(NEW) && fs::read_to_string(unused).unwrap().contains(OLD));
}
