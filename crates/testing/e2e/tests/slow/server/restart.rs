//! `rubellite server --check`, `CONFIG CHECK` and `SHUTDOWN RESTART` on one server.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Builder, Connection, Output, Program, Server, members, wait};

const BOTH: [&str; 2] = ["CONFIG CHECK", "SHUTDOWN RESTART"];
const BASE: &str = "port PORT\nbind 127.0.0.1\nthreads 1\n";

fn start(lines: &str) -> Server {
    Server::configured(&Program::ours(), "main.conf", &format!("{BASE}{lines}\n"))
}

fn edit(server: &Server, lines: &str) {
    fs::write(server.file("main.conf"), format!("{BASE}{lines}\n").replace("PORT", &server.port().to_string()))
        .unwrap();
}

#[track_caller]
fn restart(server: &Server, words: &str) {
    let (before, line) = (server.info("run_id"), format!("SHUTDOWN RESTART {words}"));
    let reply = server.connect().run_all(&[line.trim_end()]);
    assert!(reply.is_err(), "{reply:?}");
    server.wait_for_info("loading", "0");
    assert_ne!(server.info("run_id"), before);
}

#[track_caller]
fn assert_refused(client: &mut Connection, line: &str, text: &str) -> String {
    let reply = client.run(line);
    assert!(reply.is_error() && reply.to_string().contains(text), "{line}: {reply}");
    reply.to_string()
}

fn install(path: &Path, target: &Path) {
    let _ = fs::remove_file(path);
    symlink(target, path).unwrap();
}

fn binary() -> PathBuf {
    Program::ours().folder().join("redis-server").canonicalize().unwrap()
}

#[test]
fn only_an_administrator_on_the_servers_own_port_can_check_or_restart() {
    let group = Builder::ours().members(3);
    let server = &group.servers[group.primary()];
    let (proxy, before) = (Server::proxy(&[server.address()], &[]), server.info("run_id"));
    let (mut admin, mut front) = (server.connect(), Connection::open_at(members::front(server)).unwrap());
    for line in ["CONFIG CHECK", "CONFIG CHECK DETAILS", "SHUTDOWN RESTART"] {
        for rules in ["+@all -acl|setuser", "+@all -@admin", "+acl +config|get"] {
            admin.expect(&format!("ACL SETUSER ops reset on >x ~* {rules}"), "OK");
            let mut ops = server.connect();
            ops.expect("AUTH ops x", "OK");
            assert_refused(&mut ops, line, "NOPERM");
        }
        assert_refused(
            &mut admin,
            &format!("EVAL \"return redis.call(unpack(ARGV))\" 0 {line}"),
            "not allowed from script",
        );
        admin.expect("MULTI", "OK");
        assert_refused(&mut admin, line, "not allowed inside a transaction");
        assert_refused(&mut admin, "EXEC", "EXECABORT");
        assert_refused(&mut proxy.connect(), line, "proxy");
        assert_refused(&mut front, line, "group port");
    }
    admin.expect("CONFIG CHECK", "OK");
    assert_eq!(server.info("run_id"), before);
}

#[test]
fn a_failed_check_quotes_no_line_and_leaves_the_server_running() {
    let mut server =
        Server::prepare_file(&Program::ours(), "main.conf", &format!("{BASE}member-password 'new' 'old'\n"));
    server.boot();
    let (mut client, before) = (server.connect(), server.info("run_id"));
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = format!("metrics-bind 127.0.0.1\nmetrics-port {}", taken.local_addr().unwrap().port());
    fs::write(server.file("users.acl"), "user app on s3cret\n").unwrap();
    fs::write(server.file("more.conf"), "\nrequirepass s3cret s3cret\n").unwrap();
    fs::create_dir(server.file("other")).unwrap();
    for (lines, text) in [
        ("requirepas s3cret", "line 5 of the configuration file: Bad directive"),
        ("s3cret", "line 5 of"),
        ("requirepass \"s3cret", "line 5 of"),
        ("user app on s3cret", "line 5 of"),
        ("user app on #s3cret", "line 5 of"),
        ("user app on >s3cret\naclfile users.acl", "users are invalid"),
        ("include more.conf", "line 2 of"),
        ("aclfile users.acl", "ACL file"),
        ("archive-url s3://key:s3cret@bucket", "archive-url"),
        ("otlp-endpoint ftp://user:s3cret@host", "otlp-endpoint"),
        ("tls-port 1\ntls-cert-file none.crt\ntls-key-file none.key\ntls-key-file-pass s3cret", "TLS"),
        ("logfile none/log", "log file"),
        ("unixsocket none/socket", "unixsocket"),
        (&taken, "metrics-port: Address already in use"),
        ("group shop a:1 b:1 c:1\ndurability async", "durability async"),
        ("member-password s3cret", "no present member-password"),
        ("member-password old s3cret", "two words"),
        ("dir other", "dir would change"),
        ("dbfilename other.rdb", "dbfilename would change"),
        ("appendonly yes", "appendonly would change"),
        ("cluster-enabled yes\ncluster-port 1", "cluster-enabled would change"),
        ("replicaof 127.0.0.1 1", "start as a replica"),
    ] {
        edit(&server, &format!("member-password old\n{lines}"));
        let replies = BOTH.map(|line| assert_refused(&mut client, line, text));
        let details = client.run("CONFIG CHECK DETAILS");
        assert!(details.field("result") != "ok" && details.field("reason").contains(text), "{details}");
        assert!(!format!("{replies:?} {details} {}", server.log()).contains("s3cret"), "{replies:?}");
    }
    fs::remove_file(server.file("main.conf")).unwrap();
    assert_refused(&mut client, "SHUTDOWN RESTART", "No such file");
    edit(&server, "member-password 'newer' 'new'");
    client.expect("CONFIG CHECK", "OK");
    assert_eq!(server.info("run_id"), before);
}

#[test]
fn a_check_by_hand_changes_no_file() {
    let files = |server: &Server| {
        let describe = |entry: fs::DirEntry| (entry.file_name(), fs::read(entry.path()).ok());
        BTreeMap::from_iter(fs::read_dir(server.folder()).unwrap().flatten().map(describe))
    };
    let stock = "appendonly no\nappendfsync everysec\nrepl-diskless-sync-delay 5\n\
                 client-output-buffer-limit replica 256mb 64mb 60\nlogfile log\npidfile pid\nunixsocket socket\ndaemonize yes";
    for (lines, code) in [("group shop 127.0.0.1:PORT b:1 c:1", 0), ("cluster shop", 0), ("maxclient 5", 1)] {
        let server = Server::prepare_member_file("main.conf", &format!("{BASE}{stock}\n{lines}\n"));
        let (before, mut command) = (files(&server), Program::ours().by_own_name());
        command.args(["server", "main.conf", "--check"]).current_dir(server.folder());
        let output = Output::of(command);
        assert_eq!((output.status.code(), files(&server)), (Some(code), before), "{output:?}");
        assert!(output.stdout.contains("is valid") || output.stderr.contains(">>> 'maxclient 5'"), "{output:?}");
    }
}

#[test]
fn data_that_are_neither_saved_nor_replicated_are_never_dropped() {
    let primary = start("save ''\nrepl-diskless-sync-delay 0");
    restart(&primary, "");
    primary.connect().expect("SET key 1", "OK");
    let replica = start(&format!("save ''\nreplicaof 127.0.0.1 {}", primary.port()));
    replica.wait_for_sync();
    assert_refused(&mut primary.connect(), "SHUTDOWN RESTART", "neither saved nor replicated");
    assert_refused(&mut primary.connect(), "SHUTDOWN RESTART FORCE", "syntax");
    restart(&replica, "");
    replica.wait_for_sync();
    restart(&primary, "SAVE");
    primary.connect().expect("GET key", "\"1\"");
    primary.connect().expect("CONFIG SET save '3600 1' shutdown-on-sigterm nosave", "OK");
    assert_refused(&mut primary.connect(), "SHUTDOWN RESTART", "neither saved nor replicated");
    drop(primary);
    replica.wait_for_info("master_link_status", "down");
    assert_refused(&mut replica.connect(), "SHUTDOWN RESTART", "neither saved nor replicated");
}

#[test]
fn a_failed_save_leaves_the_server_running() {
    let server = start("save 3600 1\nshutdown-on-sigterm force");
    let mut client = server.connect();
    fs::create_dir(server.file("dump.rdb")).unwrap();
    client.expect("SET key 1", "OK");
    assert_refused(&mut client, "SHUTDOWN RESTART", "Errors trying to SHUTDOWN");
    client.expect("CONFIG SET stop-writes-on-bgsave-error no", "OK");
    client.expect("INCR key", "(integer) 2");
    fs::remove_dir(server.file("dump.rdb")).unwrap();
    restart(&server, "");
    server.connect().expect("GET key", "\"2\"");
}

#[test]
fn a_signal_turns_a_restart_into_a_stop() {
    let mut server = start("save 3600 1");
    let (mut client, mut replica) = (server.connect(), server.connect());
    // It never acknowledges, so the shutdown waits until it is gone.
    replica.send(&["PSYNC", "?", "-1"]).unwrap();
    client.expect("CONFIG SET shutdown-timeout 1000 repl-diskless-sync-delay 0", "OK");
    server.wait_for_log("Synchronization with replica");
    client.expect("SET key 1", "OK");
    client.send(&["SHUTDOWN", "RESTART"]).unwrap();
    server.wait_for_info("shutdown_in_progress", "1");
    server.signal("TERM");
    server.wait_for_log("SIGTERM");
    replica.close();
    assert!(server.wait_for_end().success());
}

/// Ends a server in the background, also in a test that fails.
struct Daemon(Server);

impl Drop for Daemon {
    fn drop(&mut self) {
        if let Ok(mut client) = Connection::open(self.0.port()) {
            let _ = client.call(&["SHUTDOWN", "NOSAVE", "NOW", "FORCE"]);
        }
    }
}

#[test]
fn a_daemon_with_relative_paths_runs_the_replaced_binary_and_leaks_nothing() {
    let lines =
        "dir data\ndaemonize yes\npidfile pid\nlogfile log\nunixsocket socket\nappendonly yes\ncluster-enabled yes";
    let Daemon(server) = &Daemon(Server::prepare_member_file("main.conf", &format!("{BASE}{lines}\n")));
    let path = server.file("rubellite");
    let copy =
        |name: &str| assert!(Command::new("cp").arg(binary()).arg(server.file(name)).status().unwrap().success());
    fs::create_dir(server.file("data")).unwrap();
    install(&path, &binary());
    let mut command = Command::new("sh");
    command.args(["-c", "exec ./rubellite server main.conf"]).current_dir(server.folder());
    Output::of(command).success();
    server.connect().expect("CLUSTER ADDSLOTSRANGE 0 16383", "OK");
    wait::until("a write", || !server.run("SET key value").is_error());
    let (pid, node) = (server.info("process_id"), server.cluster_id());
    let runs =
        |file: &Path| fs::metadata(format!("/proc/{pid}/exe")).unwrap().ino() == fs::metadata(file).unwrap().ino();
    let resources = || {
        let locks = fs::read_to_string("/proc/locks").unwrap();
        let locks = locks.lines().filter(|line| line.split_whitespace().nth(4) == Some(&pid)).count();
        (fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count(), locks, e2e::children(pid.parse().unwrap()))
    };

    for (target, text) in [(PathBuf::from("none"), "cannot be executed"), (PathBuf::from("/bin/true"), "no result")] {
        install(&path, &target);
        assert_refused(&mut server.connect(), "SHUTDOWN RESTART", text);
    }

    let before = resources();
    // A link is moved, and then a file is replaced.
    for step in ["link", "file", "same"] {
        copy("next");
        if step != "same" {
            fs::rename(server.file("next"), server.file("installed")).unwrap();
            install(&path, Path::new("installed"));
            assert!(!runs(&path));
        }
        restart(server, "");
        assert!(runs(&path) && server.info("process_id") == pid && server.cluster_id() == node, "{step}");
        assert_eq!(fs::read_to_string(server.file("data/pid")).unwrap().trim(), pid);
        std::os::unix::net::UnixStream::connect(server.file("data/socket")).unwrap();
        wait::until("the key", || server.run("GET key").to_string() == "\"value\"");
        let is_same = |now: (usize, usize, Vec<u32>)| now.0 <= before.0 && now.1 == before.1 && now.2.is_empty();
        wait::until(|| format!("{before:?} instead of {:?}", resources()), || is_same(resources()));
    }
    assert!(before.1 >= 3, "the directory, the pid file and nodes.conf are locked");
    assert!(!fs::read_to_string(server.file("data/log")).unwrap().contains("nother server"));
}

#[test]
fn a_restart_allows_huge_pages_again() {
    let setting = |process: &str| {
        let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        status.lines().find(|line| line.starts_with("THP_enabled:")).unwrap().to_owned()
    };
    let server = start("");
    edit(&server, "disable-thp no");
    restart(&server, "");
    assert_eq!(setting(&server.process_id().to_string()), setting("self"));
}

#[test]
fn a_relative_path_follows_a_link_in_the_working_directory() {
    let directory = tempfile::TempDir::new().unwrap();
    let (path, socket) = (|name: &str| directory.path().join(name), directory.path().join("socket"));
    ["1", "2"].iter().for_each(|release| fs::create_dir(path(release)).unwrap());
    install(&path("1/redis-server"), &binary());
    install(&path("current"), &path("1"));
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"cd "$0" && exec ./redis-server --port 0 --save '' --unixsocket "$1" >/dev/null"#]);
    let mut server = shell.arg(path("current")).arg(&socket).spawn().unwrap();
    let check = || {
        let mut cli = Program::ours().cli();
        cli.arg("-s").arg(&socket).args(["CONFIG", "CHECK"]);
        Output::of(cli).stdout
    };
    wait::until("a server that passes its check", || check().trim() == "OK");
    install(&path("current"), &path("2"));
    let reply = check();
    server.kill().unwrap();
    server.wait().unwrap();
    assert!(reply.contains("current/redis-server cannot be executed"), "{reply}");
}
