//! What the server tells is so, and the tools do what they are asked, or say that they have not.

use std::fs::File;
use std::io::{Read, Write};
use std::process::{Command, Stdio};

use e2e::{Output, Program, Server, wait};

use crate::support::terminal::{CTRL_R, ENTER, TAB, Terminal};

/// What a command answers, byte by byte, and in a transaction.
fn raw(server: &Server, lines: &[&str], end: &[u8]) -> String {
    let mut client = server.connect();
    client.send_bytes(format!("{}\r\n", lines.join("\r\n")).as_bytes()).unwrap();
    let mut answer = Vec::new();
    while !answer.ends_with(end) {
        let mut byte = [0];
        client.reader().read_exact(&mut byte).unwrap();
        answer.push(byte[0]);
    }
    String::from_utf8(answer).unwrap()
}

#[test]
fn a_wait_in_vain_is_a_null_array_and_nobody_waits_in_a_transaction() {
    let server = Server::start(&[]);
    for (command, inside) in [
        ("BLMOVE a b LEFT RIGHT 0.01", "$-1\r\n"),
        ("BRPOPLPUSH a b 0.01", "$-1\r\n"),
        ("BLPOP a b 0.01", "*-1\r\n"),
        ("BLMPOP 0.01 1 a LEFT", "*-1\r\n"),
        ("BZPOPMIN a 0.01", "*-1\r\n"),
        ("BZMPOP 0.01 1 a MIN", "*-1\r\n"),
    ] {
        assert_eq!(raw(&server, &[command], b"-1\r\n"), "*-1\r\n", "{command}");
        let transaction = format!("+OK\r\n+QUEUED\r\n*1\r\n{inside}");
        assert_eq!(raw(&server, &["MULTI", command, "EXEC"], b"-1\r\n"), transaction, "{command}");
        assert!(raw(&server, &["HELLO 3", command], b"\r\n_\r\n").ends_with("\r\n_\r\n"), "{command}");
    }
}

#[test]
fn time_is_told_in_microseconds() {
    let server = Server::start(&[]);
    let mut monitor = server.connect();
    monitor.expect("MONITOR", "OK");
    let mut client = server.connect();
    let fine = |micros: &str| !micros.ends_with("000");
    wait::until("a time between two milliseconds", || fine(&client.run("TIME").items()[1].text()));
    wait::until("the same from INFO", || fine(&server.info("server_time_usec")));
    wait::until("the same for who monitors", || {
        let line = monitor.receive().unwrap().text();
        fine(line.split(' ').next().unwrap_or_default())
    });
    let micros = |reply: &e2e::Reply| {
        let part = |at: usize| reply.items()[at].text().parse::<i64>().unwrap();
        part(0) * 1_000_000 + part(1)
    };
    let times: Vec<i64> = Vec::from_fn(200, |_| micros(&client.run("TIME")));
    assert!(times.is_sorted(), "time does not go back");
}

/// Counters of accesses do what their formula says, whoever has written the key, and are not begun anew by a restart of counting.
#[test]
fn accesses_are_counted_with_chance() {
    // Counters would lose one whenever the clock passes a full minute.
    let server = Server::start(&["--maxmemory-policy", "allkeys-lfu", "--lfu-decay-time", "0"]);
    let mut client = server.connect();
    client.run("SET often v");
    client.run("SET seldom v");
    let gets = |key: &str, times| vec![vec!["GET".to_owned(), key.to_owned()]; times];
    client.pipeline(&gets("seldom", 10)).unwrap();
    for _ in 0..20 {
        client.pipeline(&gets("often", 1000)).unwrap();
    }
    let [seldom, often] = ["seldom", "often"].map(|key| client.run(&format!("OBJECT FREQ {key}")).integer());
    // By the formula ten reads lead to 10 once in some thousand times.
    assert!((5..=11).contains(&seldom) && (45..=90).contains(&often), "after 10 and 20,000 reads: {seldom}, {often}");
    // Served to one who waited, a key is counted by the same policy.
    let mut waiting = server.connect();
    waiting.send(&["BLMOVE", "from", "to", "LEFT", "LEFT", "0"]).unwrap();
    server.wait_for_info("blocked_clients", "1");
    client.run("RPUSH from a b");
    waiting.receive().unwrap();
    let counts = ["from", "to"].map(|key| client.run(&format!("OBJECT FREQ {key}")).integer());
    assert!(counts.iter().all(|count| (5..=7).contains(count)), "{counts:?}");
}

/// A program under one of its names, or the one that all of them lead to.
fn tool(name: &str) -> Command {
    Command::new(Program::ours().folder().join(name))
}

#[test]
fn a_reader_that_goes_away_is_no_panic() {
    for (name, words) in [
        ("redis-server", "--help"),
        ("redis-server", "--version"),
        ("redis-sentinel", "--help"),
        ("redis-cli", "--help"),
        ("redis-cli", "--cluster help"),
        ("redis-benchmark", "--help"),
        ("redis-check-rdb", "--help"),
        ("redis-check-aof", "--help"),
        ("rubellite", "--help"),
        ("rubellite", "up --help"),
        ("rubellite", "down --help"),
        ("rubellite", "nonsense"),
    ] {
        // Nobody ever reads from it.
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = tool(name);
        command.args(words.split(' ')).stdin(Stdio::null()).stdout(writer).stderr(Stdio::piped());
        let output = command.output().unwrap();
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code().is_some() && !complaint.contains("panicked"), "{name} {words}: {complaint}");
    }
}

#[test]
fn what_was_asked_for_elsewhere_is_not_done_here() {
    let server = Server::start(&[]);
    server.run("SET kept 1");
    server.run("ACL SETUSER writer on >secret ~* +@all");
    let cli = |words: &[&str]| server.cli(words);
    for (words, complaint) in [
        (&["-n", "99", "FLUSHDB"][..], "SELECT 99 failed: ERR DB index is out of range"),
        (&["--user", "writer", "--pass", "wrong", "--no-auth-warning", "FLUSHALL"], "AUTH failed: WRONGPASS"),
        (&["--user", "nobody", "--pass", "x", "--no-auth-warning", "--scan"], "AUTH failed: WRONGPASS"),
    ] {
        let ended = cli(words);
        assert_eq!((ended.status.code(), ended.stdout.as_str()), (Some(1), ""), "{words:?}");
        assert!(ended.stderr.starts_with(complaint), "{words:?}: {}", ended.stderr);
    }
    // Lines from a pipe were meant for that database, too.
    let mut command = tool("redis-cli");
    command.args(["-p", &server.port().to_string(), "-n", "99"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    // It may have left before it was told anything.
    let _ = child.stdin.take().unwrap().write_all(b"FLUSHALL\n");
    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert_eq!(server.run("DBSIZE").integer(), 1);
    // A password that no server asked for is told, and harms nobody.
    let ended = cli(&["-a", "unneeded", "--no-auth-warning", "GET", "kept"]);
    assert_eq!((ended.status.code(), ended.stdout.as_str()), (Some(0), "1\n"), "{}", ended.stderr);
}

#[test]
fn a_new_connection_is_the_same_or_sends_nothing() {
    let server = Server::start(&[]);
    for line in ["ACL SETUSER alice on >secret ~* +@all", "SET here 1"] {
        server.run(line);
    }
    let home = tempfile::tempdir().unwrap();
    let mut command = tool("redis-cli");
    command.args(["-p", &server.port().to_string()]);
    let mut terminal = Terminal::run(&command, home.path());
    let prompt = format!("127.0.0.1:{}", server.port());
    // By its user: the server may not have seen the end of our own connections yet.
    let cut = || assert_eq!(server.run("CLIENT KILL USER alice").integer(), 1);
    terminal.wait_for_line(&format!("{prompt}>"));
    terminal.enter("auth alice secret");
    terminal.enter("select 3");
    terminal.wait_for_line(&format!("{prompt}[3]>"));
    cut();
    terminal.enter("ping");
    terminal.wait_for("Error: Server closed the connection");
    terminal.enter("acl whoami");
    terminal.wait_for("\"alice\"");
    terminal.wait_for_line(&format!("{prompt}[3]>"));
    // A transaction ends with its connection: what was to stand in it is not run beside it.
    terminal.enter("multi");
    terminal.enter("set a 1");
    terminal.wait_for("QUEUED");
    cut();
    terminal.enter("set b 2");
    terminal.wait_for_line("not connected>");
    terminal.enter("set c 3");
    terminal.wait_for("Not sent: the transaction was lost with the connection. Use DISCARD to end it.");
    terminal.enter("exec");
    terminal.wait_for("none of its commands were executed.");
    terminal.enter("dbsize");
    terminal.wait_for("(integer) 0");
    // The user is gone: nobody else takes his place.
    server.run("ACL DELUSER alice");
    terminal.enter("flushall");
    terminal.wait_for_line("not connected>");
    terminal.enter("flushall");
    terminal.wait_for("AUTH failed: WRONGPASS");
    terminal.enter("flushall");
    terminal.wait_for("Not sent: authentication failed. Use AUTH.");
    assert_eq!(server.run("EXISTS here").integer(), 1);
}

#[test]
fn the_default_benchmark_suite_runs_to_its_end() {
    let server = Server::start(&[]);
    let run = |words: &[&str]| {
        let mut command = tool("redis-benchmark");
        command.args(["-p", &server.port().to_string(), "-n", "100", "-q"]).args(words);
        Output::of(command)
    };
    let whole = run(&[]);
    assert!(whole.status.success(), "{}", whole.stderr);
    assert!(whole.stdout.contains("MGET (10 keys):"), "{}", whole.stdout);
    assert!(whole.stderr.lines().all(|line| line.contains("debug build")), "{}", whole.stderr);
}

#[test]
fn tab_takes_nothing_from_enter_and_lines_that_stand_have_their_hint() {
    let server = Server::start(&[]);
    server.run("SET foo bar");
    let home = tempfile::tempdir().unwrap();
    let mut command = tool("redis-cli");
    command.args(["-p", &server.port().to_string()]);
    let mut terminal = Terminal::run(&command, home.path());
    let prompt = format!("127.0.0.1:{}>", server.port());
    terminal.wait_for_line(&prompt);
    terminal.press("get foo");
    terminal.wait_for_line(&format!("{prompt} get foo key"));
    terminal.press(TAB);
    terminal.wait_for_line(&format!("{prompt} get foo"));
    terminal.press(ENTER);
    terminal.wait_for(&format!("{prompt} get foo\n\"bar\"\n{prompt}"));
    terminal.press(CTRL_R);
    terminal.press("get");
    terminal.wait_for("get foo\n\"bar\"\n");
    terminal.press(ENTER);
    terminal.wait_for_line(&format!("{prompt} get foo"));
    terminal.press(ENTER);
    terminal.wait_until("the value twice", |screen| screen.matches("\"bar\"").count() == 2);
}

#[test]
fn names_are_made_where_there_is_only_the_program() {
    let folder = tempfile::tempdir().unwrap();
    let place = folder.path().join("bin");
    let mut command = tool("rubellite");
    command.arg("link").arg(&place);
    let made = Output::of(command);
    assert!(made.status.success(), "{}", made.stderr);
    let mut command = Command::new(place.join("redis-cli"));
    command.arg("--version");
    assert!(Output::of(command).stdout.starts_with("redis-cli "));
    File::create(folder.path().join("file")).unwrap();
    let mut command = tool("rubellite");
    command.arg("link").arg(folder.path().join("file"));
    let refused = Output::of(command);
    assert_eq!(refused.status.code(), Some(1));
    assert!(refused.stderr.contains("cannot create ") && refused.stderr.contains("file: "), "{}", refused.stderr);
}
