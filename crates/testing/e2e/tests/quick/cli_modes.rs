//! The programs within the command line tool, and the ways to give it words: side by side with the peers' tools where
//! they are at hand, and against our own server.

use std::ffi::OsStr;
use std::io::Read;
use std::net::TcpListener;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use e2e::{Server, Shell, wait};

use crate::support::cli_modes::{Ended, ours, run, run_command};

#[test]
fn words_come_from_many_places() {
    let server = Server::start(&["--requirepass", "p@ss", "--unixsocket", "here.sock"]);
    let port = server.port().to_string();
    let tool = ours("valkey-cli");
    let ok = |ended: Ended, out: &str| {
        assert_eq!((ended.out.as_str(), ended.code), (out, Some(0)), "{}", ended.err);
    };
    let uri = format!("redis://:p%40ss@127.0.0.1:{port}/2");
    ok(run(&tool, &["-u", &uri, "--no-auth-warning", "SET", "key", "value"], b""), "OK\n");
    let uri = format!("valkey://default:p%40ss@localhost:{port}/2");
    ok(run(&ours("redis-cli"), &["-u", &uri, "--no-auth-warning", "GET", "key"], b""), "value\n");
    let socket = server.file("here.sock");
    let with = |variables: &[(&str, &str)], words: &[&OsStr]| {
        let mut command = Command::new(&tool);
        command.args(words).envs(variables.iter().copied());
        run_command(command, b"")
    };
    let words = ["-s".as_ref(), socket.as_os_str(), "-n".as_ref(), "2".as_ref(), "GET".as_ref(), "key".as_ref()];
    ok(with(&[("REDISCLI_AUTH", "p@ss")], &words), "value\n");
    ok(with(&[("VALKEYCLI_AUTH", "p@ss"), ("REDISCLI_AUTH", "wrong")], &words), "value\n");
    let ended = with(&[("VALKEYCLI_AUTH", "wrong")], &words);
    assert!(ended.err.starts_with("AUTH failed: WRONGPASS"), "{}", ended.err);
    let variables = [("VALKEYCLI_PORT", port.as_str()), ("VALKEYCLI_USER", "nobody"), ("VALKEYCLI_AUTH", "p@ss")];
    assert!(with(&variables, &["PING".as_ref()]).err.starts_with("AUTH failed: WRONGPASS"));
    ok(with(&variables, &["--user", "default", "PING"].map(OsStr::new)), "PONG\n");
    ok(run(&tool, &["-p", &port, "--askpass", "PING"], b"p@ss\n"), "PONG\n");
    ok(
        run(&tool, &["-p", &port, "-4", "-h", "localhost", "-t", "5", "-a", "p@ss", "--no-auth-warning", "PING"], b""),
        "PONG\n",
    );
}

#[test]
fn memory_is_grouped_by_prefix() {
    e2e::rubellite_only!("--by-prefix");
    let server = Server::start(&[]);
    server.run("MSET app:user:1 a app:user:2 b app:job:1 c plain d img/a e");
    server.run("SETRANGE video:1 100000 x");
    server.run("SETRANGE app:user:1 1000 x");
    let rows = |flags: &[&str]| {
        let report = server.cli(&[&["--memkeys", "--by-prefix"], flags].concat()).stdout;
        let lines = report.lines().skip_while(|line| !line.ends_with("Prefix")).skip(1);
        Vec::from_iter(lines.map(|line| Vec::from_iter(line.split_whitespace().skip(2)).join(" ")))
    };
    assert_eq!(rows(&[]), [r#"1 "video:""#, r#"3 "app:""#, "2 (no prefix)"]);
    assert_eq!(rows(&["--pattern", "app:*"]), [r#"2 "app:user:""#, r#"1 "app:job:""#]);
    assert_eq!(rows(&["--separator", "/"]), ["5 (no prefix)", r#"1 "img/""#]);
    assert!(server.cli(&["--by-prefix"]).stderr.contains("requires --memkeys"));
}

#[test]
fn keys_are_listed_and_reported() {
    let server = Server::start(&[]);
    let port = server.port().to_string();
    for (key, value) in [("user:1", "a"), ("user:2", "bb"), ("other", "ccc")] {
        server.run(&format!("SET {key} {value}"));
    }
    server.run("RPUSH list 1 2 3");
    let tool = ours("valkey-cli");
    let scan = |words: &[&str]| {
        let ended = run(&tool, &[&["-p", &port, "--scan"], words].concat(), b"");
        let mut lines: Vec<String> = ended.out.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    assert_eq!(scan(&[]), ["list", "other", "user:1", "user:2"]);
    assert_eq!(scan(&["--pattern", "user:*", "--count", "1"]), ["user:1", "user:2"]);
    assert_eq!(scan(&["--quoted-pattern", r#""user\x3a2""#]), ["user:2"]);
    let report = run(&tool, &["-p", &port, "--bigkeys"], b"").out;
    for line in [
        "Biggest   list found '\"list\"' has 3 items",
        "Biggest string found '\"other\"' has 3 bytes",
        "3 strings with 6 bytes (75.00% of keys, avg size 2.00)",
        "Total key length in bytes is 21 (avg len 5.25)",
    ] {
        assert!(report.contains(line), "{line}:\n{report}");
    }
    let report = run(&ours("redis-cli"), &["-p", &port, "--bigkeys"], b"").out;
    assert!(report.contains("Biggest string found \"other\" has 3 bytes"), "{report}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_pause_of_the_input_does_not_count_against_the_server_of_a_pipe() {
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let mut command = Command::new(ours("valkey-cli"));
    command.args(["-p", &port, "--pipe", "--pipe-timeout", "1"]);
    let mut pipe = Shell::open(command);
    pipe.type_line("PING");
    let (mut silent, _) = listener.accept().unwrap();
    silent.read_exact(&mut [0; 4]).unwrap();
    let sent = Instant::now();
    wait::until("more than its patience to pass", || sent.elapsed() > Duration::from_millis(1200));
    let ended = Instant::now();
    let (output, _) = pipe.close();
    assert!(output.contains("No replies for 1 seconds"), "{output}");
    assert!(ended.elapsed() >= Duration::from_secs(1), "it gave up after {:?}", ended.elapsed());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_pipe_tells_when_no_reply_comes() {
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let silent = thread::spawn(move || {
        let (mut socket, _) = listener.accept().unwrap();
        let mut seen = Vec::new();
        socket.read_to_end(&mut seen).unwrap();
        seen
    });
    let ended = run(&ours("valkey-cli"), &["-p", &port, "--pipe", "--pipe-timeout", "1"], b"PING\r\n");
    assert_eq!(ended.code, Some(1));
    assert_eq!(ended.err, "No replies for 1 seconds: exiting.\n");
    assert_eq!(ended.out, "All data transferred. Waiting for the last reply...\nerrors: 1, replies: 0\n");
    assert!(silent.join().unwrap().starts_with(b"PING\r\n\r\n*2\r\n$4\r\nECHO\r\n$20\r\n"));
    let server = Server::start(&[]);
    let port = server.port().to_string();
    let many: String = (0..20_000).map(|i| format!("SET key:{i} {i}\r\n")).collect();
    let ended = run(&ours("valkey-cli"), &["-p", &port, "--pipe"], many.as_bytes());
    assert!(ended.out.ends_with("Last reply received from server.\nerrors: 0, replies: 20000\n"), "{}", ended.out);
    assert_eq!(server.run("DBSIZE").integer(), 20_000);
}

/// Runs a tool until its output holds a text, and ends it as Ctrl-C does; all it printed.
fn until_shown(mut command: Command, text: &str, meanwhile: impl Fn()) -> (String, ExitStatus) {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let mut seen = Vec::new();
    let mut buf = [0; 4096];
    while !String::from_utf8_lossy(&seen).contains(text) {
        meanwhile();
        let count = stdout.read(&mut buf).unwrap();
        assert!(count > 0, "it ended before {text:?}: {}", String::from_utf8_lossy(&seen));
        seen.extend_from_slice(&buf[..count]);
    }
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    stdout.read_to_end(&mut seen).unwrap();
    (String::from_utf8_lossy_owned(seen), child.wait().unwrap())
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn views_go_on_until_they_are_left() {
    let server = Server::start(&[]);
    let port = server.port().to_string();
    let view = |words: &[&str]| {
        let mut command = Command::new(ours("valkey-cli"));
        command.args(["-p", &port]).args(words);
        command
    };
    server.run("SET key value");
    let (text, _) = until_shown(view(&["--stat", "-i", "0.01"]), "(+1)", || ());
    assert!(
        text.starts_with("------- data ------ --------------------- load -------------------- - child -\nkeys "),
        "{text}"
    );
    let (text, _) = until_shown(view(&["--latency-history", "-i", "0.05", "--csv"]), "seconds range\n", || ());
    assert!(text.lines().next().unwrap().ends_with(",1"), "{text}");
    let (text, _) = until_shown(view(&["--latency-dist", "-i", "0.05"]), "Q\x1b[", || ());
    assert!(text.contains("From 0 to 100%: "), "{text}");
    let (text, _) = until_shown(view(&["--lru-test", "50"]), "Gets/sec | Hits: ", || ());
    assert!(text.contains("| Misses: "), "{text}");
    let ended = run(&ours("valkey-cli"), &["-p", &port, "--latency", "-i", "0.05", "--json"], b"");
    assert!(ended.out.starts_with("{\"min\": ") && ended.code == Some(0), "{}", ended.out);
    let ended = run(&ours("valkey-cli"), &["--intrinsic-latency", "0"], b"");
    assert!(ended.out.contains("total runs (avg latency: "), "{}", ended.out);
    // A replica sees what is written while it is there.
    let (text, _) = until_shown(view(&["--replica"]), "\"SET\",\"late\",", || {
        wait::until("the full sync", || server.info("slave0").contains("state=online"));
        server.run("SET late value");
    });
    assert!(text.contains("\"SELECT\",\"0\"") || text.contains("\"select\",\"0\""), "{text}");
    wait::until("the replica to be gone", || server.info("connected_slaves") == "0");
}
