//! A password that is set is required, no part of it is enough, and only administrators see it.

use std::fs;

use e2e::{Program, Server};

fn prepare(lines: &str) -> Server {
    Server::prepare_file(&Program::ours(), "main.conf", &format!("port PORT\nbind 127.0.0.1\n{lines}\n"))
}

fn needs_login(server: &Server) -> bool {
    server.run("PING").to_string().contains("NOAUTH")
}

#[test]
fn requirepass_applies_unless_the_default_user_has_a_password_of_its_own() {
    e2e::rubellite_only!("requirepass beside ACL users");
    for (users, password) in [
        ("user app on >word", "secret"),
        ("user default on nopass ~* &* +@all", "secret"),
        ("user default on >own ~* &* +@all", "own"),
    ] {
        for lines in [users, "aclfile users.acl"] {
            let mut server = prepare(&format!("requirepass secret\n{lines}"));
            fs::write(server.file("users.acl"), users).unwrap();
            server.boot();
            assert!(needs_login(&server), "{users}, {lines}");
            assert_eq!(server.run("AUTH secret").is_error(), password != "secret");
            let mut admin = server.connect();
            admin.expect(&format!("AUTH {password}"), "OK");
            admin.expect(if lines == users { "CONFIG REWRITE" } else { "ACL LOAD" }, "OK");
            assert!(needs_login(&server), "{users}, {lines}");
        }
    }
}

#[test]
fn a_rewrite_keeps_the_removal_of_the_password() {
    e2e::rubellite_only!("requirepass beside ACL users");
    let mut server = prepare("requirepass secret");
    server.boot();
    let mut admin = server.connect();
    ["AUTH secret", "ACL SETUSER default nopass", "CONFIG REWRITE"].into_iter().for_each(|it| admin.expect(it, "OK"));
    server.kill_and_restart();
    assert!(!needs_login(&server));
}

#[test]
fn a_passphrase_is_no_member_password() {
    e2e::rubellite_only!("member-password");
    let line = "member-password \"purple horse\"";
    let sentinel = Server::prepare_sentinel(&Program::ours(), &format!("port PORT\nbind 127.0.0.1\n{line}\n"));
    for mut it in [prepare(line), sentinel] {
        it.spawn();
        assert_eq!(it.wait_for_end().code(), Some(1));
        assert!(it.log().contains("two words") && !it.log().contains("purple"), "{}", it.log());
    }
    let server = Server::start(&["--member-password", "old"]);
    assert!(server.run("CONFIG SET member-password 'purple horse'").to_string().contains("two words"));
    assert!(server.run("AUTH _member purple").is_error());
}

#[test]
fn a_rotation_of_short_member_passwords_outlasts_a_restart() {
    e2e::rubellite_only!("member-password");
    for is_rewritten in [true, false] {
        let mut server =
            prepare(if is_rewritten { "member-password old" } else { "member-password old\nshared-config yes" });
        server.boot();
        server.set_member_password("old");
        server.connect().expect("CONFIG SET member-password 'new old'", "OK");
        if is_rewritten {
            server.connect().expect("CONFIG REWRITE", "OK");
        } else {
            let text = fs::read_to_string(server.file("main.conf")).unwrap();
            fs::write(server.file("main.conf"), text.replace("old", "new old")).unwrap();
        }
        server.kill_and_restart();
        server.connect().expect("AUTH _member new", "OK");
    }
}

#[test]
fn a_refused_line_shows_no_password() {
    e2e::rubellite_only!("redacted lines");
    for line in [
        "requirepass hunter2 # old",
        "user app on hunter2",
        "user app >hunter2 +@al ~",
        "otlp-endpoint http://a:hunter2@b",
    ] {
        let mut server = prepare(line);
        server.spawn();
        assert_eq!(server.wait_for_end().code(), Some(1));
        assert!(!server.log().contains("hunter2"), "{}", server.log());
    }
}

#[test]
fn doctor_compares_the_secrets_that_its_user_cannot_read() {
    e2e::rubellite_only!("doctor");
    let (primary, replica) = (Server::start(&["--site-auth", "one"]), Server::start(&["--site-auth", "one"]));
    for server in [&primary, &replica] {
        server.connect().expect("ACL SETUSER watcher on >secret +info +config|get +acl|logins", "OK");
    }
    replica.follow(primary.port());
    replica.wait_for_sync();
    let differs = || {
        let words = ["doctor", &primary.address().to_string(), "--user", "watcher", "-a", "secret"];
        crate::support::doctor::run(&words).expect("our program").1.contains("site-auth has another value")
    };
    assert!(!differs());
    replica.connect().expect("CONFIG SET site-auth two", "OK");
    assert!(differs());
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn a_running_tool_shows_no_password_in_its_title() {
    e2e::rubellite_only!("titles of tools");
    let server = Server::start(&["--requirepass", "hunter2"]);
    let mut admin = server.connect();
    admin.expect("AUTH hunter2", "OK");
    let mut command = Program::ours().by_own_name();
    command.args(["cli", &server.address().to_string(), "--no-auth-warning", "-a", "hunter2", "BLPOP", "list", "0"]);
    let mut cli = command.stdout(std::process::Stdio::null()).spawn().unwrap();
    e2e::wait::until("the blocked client", || admin.run("INFO clients").text().contains("\nblocked_clients:1"));
    let title = fs::read_to_string(format!("/proc/{}/cmdline", cli.id())).unwrap();
    admin.run("LPUSH list done");
    assert!(cli.wait().unwrap().success() && title.contains("BLPOP") && !title.contains("hunter2"), "{title}");
}

#[test]
fn only_an_administrator_reads_the_password_of_a_sentinel() {
    e2e::rubellite_only!("secrets of a Sentinel");
    let lines = "port PORT\nbind 127.0.0.1\nuser watcher on nopass +sentinel\nsentinel sentinel-pass hunter2\n";
    let sentinel = Server::sentinel(&Program::ours(), lines);
    let mut client = sentinel.connect();
    assert!(client.run("SENTINEL CONFIG GET *").to_string().contains("hunter2"));
    client.expect("AUTH watcher x", "OK");
    assert!(client.run("SENTINEL CONFIG GET *").to_string().contains("NOPERM"));
    assert!(!client.run("SENTINEL CONFIG GET announce-*").is_error());
}
