//! A password that is set is required, and no part of it is enough.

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
