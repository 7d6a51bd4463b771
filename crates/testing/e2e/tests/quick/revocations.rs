//! A restart undoes no revocation, on a server that persists its data.

use std::fs;

use e2e::{Program, Server};

const USERS: &str = "user app on >old >other ~* +@all\n";

/// It has the default save points, unless `lines` change them.
fn start(lines: &str) -> Server {
    let mut server =
        Server::prepare_file(&Program::ours(), "main.conf", &format!("port PORT\nbind 127.0.0.1\n{lines}\n"));
    fs::write(server.file("users.acl"), USERS).unwrap();
    server.boot();
    server
}

fn change(server: &Server, line: &str) {
    let reply = server.run(line);
    assert!(!reply.is_error(), "{line}: {reply}");
}

fn valid(server: &Server) -> Vec<&'static str> {
    ["old", "other", "new"].into_iter().filter(|it| !server.run(&format!("AUTH app {it}")).is_error()).collect()
}

fn valid_after_restart(server: &mut Server) -> Vec<&'static str> {
    server.kill_and_restart();
    valid(server)
}

#[test]
fn a_revocation_lasts_until_the_line_changes() {
    e2e::rubellite_only!("revocations");
    for (lines, command, left) in [
        ("aclfile users.acl", "ACL DELUSER app", &[][..]),
        ("aclfile users.acl\nappendonly yes\nsave ''", "ACL SETUSER app <old", &["other"]),
        ("include users.acl\nappendonly yes", "ACL SETUSER app resetpass >new", &["new"]),
        ("include users.acl", "ACL SETUSER app off", &[]),
    ] {
        let mut server = start(lines);
        change(&server, command);
        assert_eq!(valid_after_restart(&mut server), left, "{command}");
        fs::write(server.file("users.acl"), format!("user another on\n{USERS}")).unwrap();
        assert_eq!(valid_after_restart(&mut server), left, "{command}");
        fs::write(server.file("users.acl"), "user app on >old\n").unwrap();
        assert_eq!(valid_after_restart(&mut server), ["old"], "{command}");
        fs::write(server.file("users.acl"), USERS).unwrap();
        assert_eq!(valid_after_restart(&mut server), ["old", "other"], "{command}");
    }
}

#[test]
fn a_restart_undoes_other_changes_and_those_of_a_cache() {
    e2e::rubellite_only!("revocations");
    for (lines, commands) in [
        ("save ''", &["ACL DELUSER app"][..]),
        ("", &["ACL SETUSER app >new", "CONFIG SET requirepass new"]),
        ("", &["ACL SETUSER app <old", "ACL SETUSER app >old"]),
        ("", &["ACL DELUSER app", "ACL LOAD"]),
    ] {
        let mut server = start(&format!("aclfile users.acl\n{lines}"));
        commands.iter().for_each(|line| change(&server, line));
        assert_eq!(valid_after_restart(&mut server), ["old", "other"], "{commands:?}");
        server.connect().expect("PING", "PONG");
    }
}

#[test]
fn a_revocation_outlasts_a_change_of_the_configuration() {
    e2e::rubellite_only!("revocations");
    let mut server = start("");
    server.add_arguments(&["--user", "app", "on", ">old"]);
    assert_eq!(valid_after_restart(&mut server), ["old"]);
    ["CONFIG SET save ''", "ACL DELUSER app", "CONFIG SET save '60 1'", "CONFIG REWRITE"]
        .iter()
        .for_each(|it| change(&server, it));
    for flags in [["--appendonly", "yes"], ["--save", ""], ["--shared-config", "yes"]] {
        server.add_arguments(&flags);
        assert!(valid_after_restart(&mut server).is_empty(), "{flags:?}");
    }
}

#[test]
fn a_revocation_outlasts_a_switch_from_snapshots_to_an_aof_until_it_is_undone() {
    e2e::rubellite_only!("revocations");
    let mut server = start("aclfile users.acl");
    change(&server, "ACL DELUSER app");
    server.add_arguments(&["--save", "", "--appendonly", "yes"]);
    assert!(valid_after_restart(&mut server).is_empty());
    change(&server, "ACL LOAD");
    assert_eq!(valid_after_restart(&mut server), ["old", "other"]);
}

#[test]
fn a_second_server_in_the_directory_has_its_own_revocations() {
    e2e::rubellite_only!("revocations");
    let mut first = start("aclfile users.acl");
    change(&first, "ACL SETUSER app <old");
    let mut second = start(&format!("aclfile users.acl\ndir {}", first.folder().display()));
    assert_eq!(valid(&second), ["old", "other"]);
    change(&second, "ACL SETUSER app <other");
    assert_eq!([&mut first, &mut second].map(valid_after_restart), [["other"], ["old"]]);
}

#[test]
fn a_revocation_that_cannot_be_recorded_applies_and_says_so() {
    e2e::rubellite_only!("revocations");
    let mut server = start("aclfile users.acl");
    let record = server.file("dump.rdb.revoked");
    fs::create_dir(&record).unwrap();
    assert_eq!(valid_after_restart(&mut server), ["old", "other"]);
    change(&server, "ACL SETUSER app >new");
    for _ in 0..2 {
        assert!(server.run("ACL DELUSER app").to_string().contains("a restart could undo it"));
        assert!(valid(&server).is_empty());
    }
    fs::remove_dir(&record).unwrap();
    e2e::wait::until("the next attempt", || record.is_file());
    assert!(valid_after_restart(&mut server).is_empty());
}
