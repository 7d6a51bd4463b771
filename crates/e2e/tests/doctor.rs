//! `rubellite doctor` and `rubellite top`, as those use them who run a server: ours, Valkey, Redis.

use std::process::{Command, Stdio};

use e2e::{Output, Program, Server, absent};

use crate::terminal::Terminal;

/// Our binary under its own name, whatever server the tests are about; `None` when there is none.
fn rubellite(words: &[&str]) -> Option<Command> {
    if !Program::ours().is_rubellite() {
        absent("only rubellite has `doctor` and `top`");
        return None;
    }
    let mut command = Program::ours().by_own_name();
    command.args(words).env_remove("REDISCLI_AUTH").env_remove("VALKEYCLI_AUTH").stdin(Stdio::null());
    Some(command)
}

fn run(words: &[&str]) -> Option<(i32, String)> {
    let output = Output::of(rubellite(words)?);
    Some((output.status.code().unwrap_or(-1), output.stdout + &output.stderr))
}

#[test]
fn a_remedy_does_away_with_its_finding() {
    let all = std::iter::once(Program::ours()).chain(Program::peers());
    for program in all {
        let server = Server::start_program(&program, &["--appendonly", "no", "--enable-debug-command", "no"]);
        server.run("SET key value");
        let place = format!("127.0.0.1:{}", server.port());
        let Some((code, text)) = run(&["doctor", &place]) else { return };
        assert!(code == 1 && text.contains("[nothing-kept]"), "{}: {text}", program.name);
        let remedy = text.lines().find_map(|line| line.trim().strip_prefix("> rubellite cli "));
        let words = remedy.filter(|words| words.ends_with("CONFIG SET appendonly yes")).expect("a command");
        let words: Vec<&str> = std::iter::once("cli").chain(words.split(' ')).collect();
        assert_eq!(run(&words).map(|(_, reply)| reply).as_deref(), Some("OK\n"));
        let (_, text) = run(&["doctor", &place, "--json"]).expect("our program");
        assert!(
            !text.contains("nothing-kept") && text.starts_with("{\"servers\":[{\"address\":\"127.0.0.1:"),
            "{text}"
        );
    }
}

#[test]
fn what_may_not_be_seen_is_told_and_who_cannot_be_seen_at_all() {
    let server = Server::start(&[]);
    server.run("ACL SETUSER watcher on >secret -@all +info +ping");
    let place = format!("127.0.0.1:{}", server.port());
    let Some((_, text)) = run(&["doctor", &place, "--user", "watcher", "-a", "secret"]) else { return };
    assert!(text.contains("Not looked at:") && text.contains("CONFIG GET *: NOPERM"), "{text}");
    assert!(!text.contains("secret"));
    let (code, text) = run(&["doctor", &place, "--user", "watcher", "-a", "wrong"]).expect("our program");
    assert!(code == 2 && text.starts_with(&format!("rubellite doctor: {place}: WRONGPASS")), "{text}");
    drop(server);
    for tool in ["doctor", "top"] {
        let (code, text) = run(&[tool, &place]).expect("our program");
        assert_eq!((code, text), (2, format!("rubellite {tool}: {place}: Connection refused\n")));
    }
}

#[test]
fn replicas_and_sentinels_are_found_from_any_of_them() {
    let primary = Server::start(&[]);
    let replica = Server::start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    replica.wait_for_info("master_link_status", "up");
    primary.wait_for_info("connected_slaves", "1");
    for server in [&primary, &replica] {
        let Some((_, text)) = run(&["doctor", &server.port().to_string()]) else { return };
        for port in [primary.port(), replica.port()] {
            assert!(text.contains(&format!("127.0.0.1:{port}  ")), "{text}");
        }
        assert!(text.contains("[empty-restart]") && text.contains("[nobody-watches]"), "{text}");
    }
    let (code, text) = run(&["top", "--once", "-i", "0.2", &replica.port().to_string()]).expect("our program");
    assert!(code == 0 && text.contains(&format!("127.0.0.1:{} ", primary.port())), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
}

#[test]
fn a_server_that_goes_is_away_until_it_is_back() {
    let mut server = Server::start(&[]);
    let place = format!("127.0.0.1:{}", server.port());
    let Some(command) = rubellite(&["top", &place, "-i", "0.1"]) else { return };
    let home = tempfile::tempdir().expect("a folder for dotfiles");
    let mut terminal = Terminal::run(&command, home.path());
    terminal.wait_for("ops/s");
    terminal.wait_for("primary");
    // A key is a user's text: it stays text.
    let mut connection = server.connect();
    connection.expect("CONFIG SET slowlog-log-slower-than 0", "OK");
    // Nothing is noted behind it, or the questions of `top` push it off the screen in a second.
    let last = [vec!["SET", "\x1b[2Jkey", "1"], vec!["CONFIG", "SET", "slowlog-log-slower-than", "-1"]];
    let replies = connection.pipeline(&last).expect("two replies");
    assert!(replies.iter().all(|reply| reply.to_string() == "OK"), "{replies:?}");
    terminal.press("4");
    terminal.wait_for(r"SET \x1b[2Jkey");
    terminal.press("1");
    server.kill();
    terminal.wait_for("looked for again: Connection refused");
    server.boot();
    terminal.wait_until("the server", |screen| screen.contains("primary") && !screen.contains("away"));
    terminal.press("q");
    assert_eq!(terminal.end(), Some(0));
}
