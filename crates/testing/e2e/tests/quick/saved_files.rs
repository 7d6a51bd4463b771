//! Files and settings as people have them: saved by any editor, spread over several files, taken back to Redis, with
//! directives that do something here and others that do not.

use std::io::Write;
use std::process::Stdio;

use e2e::{Program, Server};

/// As an editor on Windows saves a text.
fn windows(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes()
}

/// In the encoding that some of them call Unicode.
fn wide(text: &str) -> Vec<u8> {
    let mark: [u8; 2] = [0xff, 0xfe];
    mark.into_iter().chain(text.encode_utf16().flat_map(u16::to_le_bytes)).collect()
}

/// What the start says that ends with status 1.
fn refused(mut server: Server) -> String {
    server.spawn();
    assert_eq!(server.wait_for_end().code(), Some(1), "{}", server.log());
    server.log()
}

/// Pipes `input` into the CLI; its exit code, and what it printed.
fn pipe(server: &Server, words: &[&str], input: &[u8]) -> (Option<i32>, String) {
    let mut command = Program::ours().cli();
    command.args(["-p", &server.port().to_string()]).args(words);
    let mut cli = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // It may have refused the input before all of it was read.
    let _ = cli.stdin.take().unwrap().write_all(input);
    let output = cli.wait_with_output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy_owned(text))
}

#[test]
fn files_from_windows_are_read_and_utf_16_is_named() {
    let users = "user default on nopass ~* &* +@all\nuser bob on\t>pw ~b:* +@read\n";
    let text = "maxclients 77\naclfile users.acl\ninclude more.conf\n";
    let mut server = Server::prepare_file(&Program::ours(), "windows.conf", "");
    std::fs::write(server.file("windows.conf"), windows(&format!("port {}\n{text}", server.port()))).unwrap();
    std::fs::write(server.file("users.acl"), windows(users)).unwrap();
    std::fs::write(server.file("more.conf"), windows("timeout 9\n")).unwrap();
    server.boot();
    assert_eq!(server.run("CONFIG GET maxclients").to_string(), "1) \"maxclients\"\n2) \"77\"");
    assert_eq!(server.run("CONFIG GET timeout").to_string(), "1) \"timeout\"\n2) \"9\"");
    assert!(server.run("ACL GETUSER bob").to_string().contains("~b:*"));

    for words in [&[][..], &["--pipe"]] {
        server.run("FLUSHALL");
        let (code, said) = pipe(&server, words, &windows("SET first 1\nSET second 2\n"));
        assert_eq!(code, Some(0), "{said}");
        assert_eq!(server.run("MGET first second").to_string(), "1) \"1\"\n2) \"2\"");
        let (code, said) = pipe(&server, words, &wide("SET third 3\r\n"));
        assert!(code != Some(0) && said.contains("UTF-16"), "{code:?}: {said}");
    }

    std::fs::write(server.file("users.acl"), wide(users)).unwrap();
    assert!(server.run("ACL LOAD").to_string().contains("UTF-16"));
    server.kill();
    server.spawn();
    server.wait_for_end();
    assert!(server.log().contains("UTF-16"), "{}", server.log());

    let server = Server::prepare_file(&Program::ours(), "wide.conf", "");
    std::fs::write(server.file("wide.conf"), wide("port 7000\r\n")).unwrap();
    assert!(refused(server).contains("UTF-16"));
}

#[test]
fn a_node_whose_file_went_through_an_editor_is_the_same_node() {
    let mut node = Server::start(&["--cluster-enabled", "yes"]);
    let id = node.run("CLUSTER MYID").text();
    assert_eq!(node.run("CLUSTER ADDSLOTSRANGE 0 16383").to_string(), "OK");
    node.wait_for_info("cluster_enabled", "1");
    node.shut_down("NOSAVE");
    let text = std::fs::read_to_string(node.file("nodes.conf")).unwrap();
    std::fs::write(node.file("nodes.conf"), windows(text.trim_end())).unwrap();
    node.boot();
    assert_eq!(node.run("CLUSTER MYID").text(), id);
    assert!(node.run("CLUSTER INFO").text().contains("cluster_slots_assigned:16384"));
    assert!(!node.log().contains("damaged"), "{}", node.log());
}

#[test]
fn users_and_settings_survive_a_rewrite_in_the_files_where_they_stand() {
    let text = "port PORT\ninclude more.conf\nsave 900 1\nuser bob on >pw ~b:* +@read\n";
    let mut server = Server::prepare_file(&Program::ours(), "main.conf", text);
    let more = "save 300 10\nmaxmemory 100mb\nuser amy on >pw ~a:* +get\nuser joe on >pw ~j:* +get\n";
    std::fs::write(server.file("more.conf"), more).unwrap();
    server.boot();
    let mut client = server.connect();
    for (name, pattern) in
        [("quote", r#"~it"s:*"#), ("single", "~it's:*"), ("hash", "~#tag:*"), ("back", r"~a\b:*"), ("é", "~é:*")]
    {
        assert_eq!(client.call(&["ACL", "SETUSER", name, "on", ">p", pattern, "+get"]).unwrap().to_string(), "OK");
    }
    let selector = r#"("~it's" "~a)" +get)"#;
    assert_eq!(client.call(&["ACL", "SETUSER", "two", "on", selector]).unwrap().to_string(), "OK");
    client.expect("ACL SETUSER joe -get", "OK");
    let before = client.run("ACL LIST").to_string();
    client.expect("CONFIG REWRITE", "OK");
    let written = std::fs::read_to_string(server.file("main.conf")).unwrap();
    assert!(!written.contains("user amy") && !written.contains("maxmemory"), "{written}");
    assert_eq!(std::fs::read_to_string(server.file("more.conf")).unwrap(), more);
    server.kill_and_restart();
    assert_eq!(server.run("ACL LIST").to_string(), before, "{written}");
    assert_eq!(server.run("CONFIG GET save").to_string(), "1) \"save\"\n2) \"900 1\"", "{written}");
}

#[test]
fn directives_do_what_they_say_or_the_log_says_that_they_do_nothing() {
    let mut server = Server::start(&["--jemalloc-bg-thread", "no", "--locale-collate", "C", "--hz", "20"]);
    let log = server.log();
    let told: Vec<&str> = log.lines().filter(|line| line.contains("accepted but have no effect")).collect();
    assert_eq!(told.len(), 1, "{log}");
    assert!(told[0].contains("jemalloc-bg-thread") && told[0].contains("locale-collate") && !told[0].contains("hz"));
    server.run("CONFIG SET activerehashing no");
    server.wait_for_log("accepted but have no effect: activerehashing.");
    server.kill();
    let socket = ["--unixsocket", "s.sock", "--unixsocketgroup"];
    let nobodys = Server::prepare(&Program::ours(), &[&socket[..], &["no such group"]].concat());
    assert!(refused(nobodys).contains("unixsocketgroup: there is no group 'no such group'"));
}

#[test]
fn a_wrong_option_is_shown_as_an_option() {
    let log = refused(Server::prepare(&Program::ours(), &["--maxmemry", "1mb"]));
    for part in ["Reading the arguments\n", ">>> 'maxmemry \"1mb\"'", "did you mean '--maxmemory'?"] {
        assert!(log.contains(part), "{part}: {log}");
    }
    assert!(!log.contains("at line"), "{log}");
}

#[test]
fn renamed_commands_are_known_by_their_new_names_and_logged_by_their_own() {
    let text = "port PORT\nappendonly yes\nrename-command FLUSHALL WIPE\nrename-command CONFIG SETUP\n\
                rename-command INCR \"\"\nrename-command SET PUT\n";
    let mut server = Server::configured(&Program::ours(), "renamed.conf", text);
    let mut client = server.connect();
    client.expect("PUT a 1", "OK");
    client.expect("WIPE", "OK");
    client.expect("PUT b 1", "OK");
    assert_eq!(
        client.run("COMMAND INFO flushall config config|get incr").to_string(),
        "1) (nil)\n2) (nil)\n3) (nil)\n4) (nil)"
    );
    assert!(client.run("COMMAND INFO wipe").to_string().contains("flushall"));
    assert!(client.run("COMMAND DOCS setup|get").to_string().contains("config|get"));
    assert!(client.run("SETUP HELP").to_string().contains("SETUP <subcommand>"));
    client.expect("SETUP NOPE", "(error) ERR unknown subcommand 'NOPE'. Try SETUP HELP.");
    assert!(client.run("ACL SETUSER x +wipe").to_string().contains("Unknown command"));
    client.expect("ACL SETUSER x +flushall +incr", "OK");
    server.kill_and_restart();
    assert_eq!(server.run("KEYS *").to_string(), "1) \"b\"");
    // A start that calls nothing by another name reads the same file.
    server.kill();
    std::fs::write(server.file("renamed.conf"), format!("port {}\nappendonly yes\n", server.port())).unwrap();
    server.boot();
    assert_eq!(server.run("KEYS *").to_string(), "1) \"b\"");
}

#[test]
fn a_save_returns_to_the_old_version_when_the_keys_that_needed_a_newer_one_are_gone() {
    e2e::rubellite_only!("arrays beside Valkey's format");
    let server = Server::start(&[]);
    let header = || {
        server.connect().expect("SAVE", "OK");
        std::fs::read(server.file("dump.rdb")).unwrap()[..9].to_vec()
    };
    server.run("EVAL \"for i = 1, 5000 do redis.call('SET', i, i) end\" 0");
    let common = header();
    server.run("ARSET array 0 a");
    assert_ne!(header(), common);
    server.run("DEL array");
    assert_eq!(header(), common);
}
