//! Edits of a node's files and flags under shared configuration.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::slice::from_ref;

use e2e::members::front;
use e2e::{Builder, Connection, Members, Output, Program, Server};

use crate::support::admits;
use crate::support::edits::{assert_password, include, restart, start, stop, write};

fn sharing() -> Builder {
    Builder::ours().shared("between")
}

/// A server whose users are shared.
fn server(builder: Builder, lines: &str) -> Server {
    let mut server = builder.plan_member(0);
    include(&mut server, lines);
    start(&mut server);
    server.connect().expect("ACL SETUSER exporter on >metrics", "OK");
    server
}

/// A group whose users are shared, with the primary first, and a stopped member.
fn group_with_absent_member(lines: &str) -> (Members, Server) {
    let mut group = sharing().plan_members(3);
    group.servers.iter_mut().for_each(|it| include(it, lines));
    group.servers.iter_mut().for_each(Server::boot);
    let primary = group.settle();
    group.servers.swap(0, primary);
    group.servers[0].connect().expect("ACL SETUSER exporter on >metrics", "OK");
    let mut absent = group.servers.remove(2);
    stop(&mut absent);
    (group, absent)
}

fn setting(server: &Server, name: &str) -> String {
    server.read(&format!("CONFIG GET {name}")).to_string().rsplit('"').nth(1).unwrap().to_owned()
}

#[test]
fn edits_apply_unless_a_command_has_changed_the_same_item() {
    e2e::rubellite_only!("shared-config");
    let mut it = server(sharing(), "requirepass first; user gone on >a; user app on >a; hz 20; timeout 500");
    it.connect().expect("CONFIG SET hz 20 timeout 600", "OK");
    it.connect().expect("ACL SETUSER app +get", "OK");
    for _ in 0..2 {
        let lines = "requirepass second; user new on >b; user app on >b; hz 30; timeout 700; tcp-keepalive 9";
        assert_eq!(restart(&mut it, lines), "timeout=changed-elsewhere,user app=changed-elsewhere");
        assert_password(from_ref(&it), "default", "second", &["first"]);
        assert_password(from_ref(&it), "app", "a", &["b"]);
        assert!(admits(&it, "new", "b") && admits(&it, "exporter", "metrics") && !admits(&it, "gone", "a"));
        assert_eq!(["hz", "timeout", "requirepass"].map(|name| setting(&it, name)), ["30", "600", "second"]);
        assert_eq!(it.info("shared_config_items"), "users,hz,timeout");
    }
    assert_eq!(fs::metadata(it.file("shared.baseline")).unwrap().permissions().mode() & 0o777, 0o600);
    let mut doctor = Program::ours().by_own_name();
    doctor.args(["doctor", &it.address().to_string()]).env("REDISCLI_AUTH", "second");
    let report = Output::of(doctor).stdout;
    assert!(report.contains("An edit of a node's files is not in effect"), "{report}");

    // The first command does not revive the refused edit, and the second resolves a conflict.
    it.connect().expect("CONFIG SET timeout 500", "OK");
    it.connect().expect("ACL SETUSER app reset on >b", "OK");
    it.wait_for_info("shared_config_conflicts", "timeout=changed-elsewhere");
    assert_eq!(setting(&it, "timeout"), "500");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_old_or_empty_file_undoes_nothing() {
    e2e::rubellite_only!("shared-config");
    let mut it = server(sharing(), "requirepass first");
    assert_eq!(restart(&mut it, "requirepass second; user app on >a"), "");
    // More than the shared value remembers.
    let many = String::from_iter((0..70).map(|n| format!(" >{n}")));
    it.connect().expect(&format!("ACL SETUSER exporter{many}"), "OK");
    it.connect().expect("ACL SETUSER exporter resetpass", "OK");
    for (lines, reason) in [("requirepass first", "retired-password"), ("", "no-password")] {
        assert_eq!(restart(&mut it, lines), format!("user app=old-file,user default={reason}"));
        assert_password(from_ref(&it), "default", "second", &["first"]);
        assert!(admits(&it, "app", "a"));
    }
    assert_eq!(restart(&mut it, "requirepass third; user app on >a"), "");

    stop(&mut it);
    fs::remove_file(it.file("shared.baseline")).unwrap();
    write(&it, "requirepass unknown");
    assert_eq!(start(&mut it), "");
    assert_password(from_ref(&it), "default", "third", &["second", "unknown"]);
}

#[test]
fn an_acl_file_is_edited_after_a_save_and_after_a_load() {
    e2e::rubellite_only!("shared-config");
    let mut it = sharing().config("aclfile secret.conf").plan_member(0);
    write(&it, "user app on >first");
    start(&mut it);
    it.connect().expect("ACL SETUSER app <first >second", "OK");
    it.connect().expect("ACL SAVE", "OK");
    assert_eq!(restart(&mut it, "user app on >third"), "");
    write(&it, "user app on >third; user guest on >a");
    it.connect().expect("ACL LOAD", "OK");
    assert_eq!(restart(&mut it, "user app on >third"), "");
    assert_password(from_ref(&it), "app", "third", &["first", "second"]);
    assert!(!admits(&it, "guest", "a"));
}

#[test]
fn the_original_or_an_emptied_file_deletes_no_user() {
    e2e::rubellite_only!("shared-config");
    let mut it = sharing().config("aclfile secret.conf").plan_member(0);
    write(&it, "user app on >a");
    start(&mut it);
    for line in ["ACL SETUSER worker on >a", "ACL SAVE"] {
        it.connect().expect(line, "OK");
    }
    stop(&mut it);
    assert_eq!(start(&mut it), "");
    assert_eq!(restart(&mut it, "user app on >a"), "user worker=old-file");
    assert_eq!(restart(&mut it, ""), "user app=old-file,user worker=old-file");
    assert!(admits(&it, "app", "a") && admits(&it, "worker", "a"));
}

#[test]
fn a_rewrite_is_no_edit_and_hides_no_new_password() {
    e2e::rubellite_only!("shared-config");
    let mut it = server(sharing().config_file().arguments(&["--hz", "20"]), "requirepass first");
    for line in ["CONFIG SET hz 30 timeout 500", "ACL SETUSER default <first >second", "CONFIG REWRITE"] {
        it.connect().expect(line, "OK");
    }
    it.connect().expect("CONFIG SET timeout 0", "OK");
    assert!(fs::read_to_string(it.file("server.conf")).unwrap().contains("user default"));
    for password in ["second", "third", "third", "fourth"] {
        assert_eq!(restart(&mut it, &format!("requirepass {password}")), "");
        assert!(admits(&it, "default", password));
        assert_eq!(["hz", "timeout"].map(|name| setting(&it, name)), ["30", "0"]);
    }
}

#[test]
fn an_edit_does_not_lock_out_the_other_nodes() {
    e2e::rubellite_only!("shared-config");
    let mut it = server(Builder::ours().config("shared-config yes"), "");
    assert_eq!(restart(&mut it, "requirepass new; user app on >a"), "user default=needs-member-password");
    assert!(admits(&it, "app", "a"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replicas_edit_needs_the_files_of_its_primary_as_they_are_now() {
    e2e::rubellite_only!("shared-config");
    let mut primary = sharing().config_file().config("include secret.conf").plan_member(0);
    write(&primary, "user app on >first");
    start(&mut primary);
    primary.connect().expect("ACL SETUSER exporter", "OK");
    let mut replica = sharing().online_replica_of(&primary);
    stop(&mut replica);
    fs::remove_file(replica.file("shared.baseline")).unwrap();
    include(&mut replica, "user app on >second");
    assert_eq!(start(&mut replica), "user app=no-majority");

    write(&primary, "user app on >second; requirepass hidden twice");
    assert_eq!(restart(&mut replica, "user app on >second"), "user app=no-majority");
    primary.wait_for_log("agrees with no edit");
    assert!(!primary.log().contains("hidden"));
    assert_password(from_ref(&primary), "app", "first", &["second"]);

    write(&primary, "user app on >second");
    assert_eq!(restart(&mut replica, "user app on >second"), "");
    assert_password(&[primary, replica], "app", "second", &["first"]);
}

#[test]
fn an_old_file_revives_no_member_password() {
    e2e::rubellite_only!("shared-config");
    let mut it = Builder::ours().config("shared-config yes").plan_member(0);
    include(&mut it, "member-password leaked");
    start(&mut it);
    let rotate = |it: &mut Server, values: &[&str]| {
        values.iter().for_each(|value| it.connect().expect(&format!("CONFIG SET member-password '{value}'"), "OK"));
        it.kill();
    };
    let valid = |it: &mut Server, words: &str| {
        write(it, &format!("member-password {words}"));
        start(it);
        ["fresh", "leaked"].map(|password| admits(it, "_member", password))
    };
    rotate(&mut it, &["fresh leaked", "fresh"]);
    it.spawn();
    assert_eq!(it.wait_for_end().code(), Some(1));
    assert!(it.log().contains("a rotation has retired") && !it.log().contains("leaked"), "{}", it.log());
    assert_eq!(valid(&mut it, "fresh leaked"), [true, false]);
    it.kill();
    assert_eq!(valid(&mut it, "leaked fresh"), [true, true], "a deliberate return");
    rotate(&mut it, &["leaked", "fresh leaked"]);
    assert_eq!(valid(&mut it, "fresh"), [true, false], "setting it again has removed its tag");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_edit_applies_when_a_member_that_was_down_completes_the_majority() {
    e2e::rubellite_only!("groups");
    let (mut group, mut absent) = group_with_absent_member("user app on >a");
    assert_eq!(restart(&mut group.servers[1], "user app off >a"), "user app=no-majority");
    assert!(admits(&group.servers[0], "app", "a"));
    write(&absent, "user app off >a");
    start(&mut absent);
    group.servers[1].wait_for_info("shared_config_conflicts", "");
    e2e::wait::until("the edit", || !admits(&group.servers[0], "app", "a"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_edit_outlasts_a_restart_before_its_commit() {
    e2e::rubellite_only!("shared-config");
    let primary = server(sharing(), "requirepass first");
    let mut replica = sharing().config("requirepass first").online_replica_of(&primary);
    primary.connect().expect("CLIENT PAUSE 600000 WRITE", "OK");
    stop(&mut replica);
    replica.add_arguments(&["--requirepass", "second"]);
    write(&primary, "requirepass second");
    replica.boot();
    replica.wait_for_log("will retry to share");
    assert_ne!(replica.info("shared_config_status"), "ok");
    stop(&mut replica);
    primary.connect().expect("CLIENT UNPAUSE", "OK");
    assert_eq!(start(&mut replica), "");
    assert_password(&[primary, replica], "default", "second", &["first"]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_that_missed_two_rotations_brings_back_no_password() {
    e2e::rubellite_only!("groups");
    let (mut group, mut absent) = group_with_absent_member("requirepass first");
    for lines in ["requirepass second", "requirepass third"] {
        write(&group.servers[0], lines);
        assert_eq!(restart(&mut group.servers[1], lines), "");
    }
    for (password, conflicts) in [("second", "user default=retired-password"), ("first", ""), ("third", "")] {
        write(&absent, &format!("requirepass {password}"));
        assert_eq!(start(&mut absent), conflicts);
        assert_password(from_ref(&absent), "default", "third", &["first", "second"]);
        assert_password(&group.servers, "default", "third", &["first", "second"]);
        stop(&mut absent);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_member_that_missed_a_deletion_brings_back_no_user() {
    e2e::rubellite_only!("groups");
    for later_removals in [0, 70] {
        let (mut group, mut absent) = group_with_absent_member("user old on >a");
        let lines = "user old on >b; user new on >b";
        write(&group.servers[0], lines);
        assert_eq!(restart(&mut group.servers[1], lines), "");
        let mut client = group.servers[0].connect();
        client.expect("ACL DELUSER old new", "(integer) 2");
        let many = String::from_iter((0..later_removals).map(|n| format!(" >{n}")));
        client.expect(&format!("ACL SETUSER exporter{many}"), "OK");
        client.expect("ACL SETUSER exporter resetpass", "OK");
        write(&absent, lines);
        assert_eq!(start(&mut absent), "user new=deleted-user,user old=deleted-user");
        assert_eq!(restart(&mut absent, lines), "user new=deleted-user,user old=deleted-user");
        for member in group.servers.iter().chain([&absent]) {
            assert_eq!(member.read("ACL USERS").to_string(), "1) \"default\"\n2) \"exporter\"");
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_edit_of_most_files_reaches_every_shard_from_any_node() {
    e2e::rubellite_only!("shared-config");
    let mut cluster = sharing().config_file().failure_timeout_ms(60_000).cluster(3, 1);
    cluster.nodes[0].connect().expect("CONFIG SET hz 10 timeout 0 tcp-keepalive 300", "OK");
    cluster.nodes[0].connect().expect("ACL SETUSER exporter", "OK");
    for (at, user, name) in [(5, "a", "hz"), (1, "b", "timeout"), (0, "c", "tcp-keepalive")] {
        cluster.nodes[at].add_arguments(&["--user", user, "on", ">new", &format!("--{name}"), "99"]);
        // With its flags, that makes three of the six nodes, and then four.
        for (others, conflicts) in
            [(2..4, format!("{name}=no-majority,user {user}=no-majority")), (4..5, String::new())]
        {
            for path in cluster.nodes[others].iter().map(|it| it.file("server.conf")) {
                fs::write(&path, fs::read_to_string(&path).unwrap() + &format!("\nuser {user} on >new\n{name} 99\n"))
                    .unwrap();
            }
            stop(&mut cluster.nodes[at]);
            assert_eq!(start(&mut cluster.nodes[at]), conflicts);
        }
        assert_password(&cluster.nodes, user, "new", &[]);
        assert!(cluster.nodes.iter().all(|it| setting(it, name) == "99"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_grown_group_keeps_the_users_and_settings_of_its_founder_and_its_port() {
    e2e::rubellite_only!("groups");
    let founder = Builder::ours().config_file().config("hz 20; appendfsync everysec").plan_member(0);
    let mut group = Members { servers: vec![founder, Builder::ours().plan_member(1), Builder::ours().plan_member(2)] };
    group.servers.iter_mut().for_each(Server::boot);
    for line in ["SET key 1", "ACL SETUSER app on >a", "CONFIG REWRITE", "CONFIG SET timeout 500"] {
        group.servers[0].connect().expect(line, "OK");
    }
    group.servers[1].connect().expect("CONFIG SET timeout 600", "OK");
    group.servers.iter().for_each(|it| it.connect().expect(&format!("CONFIG SET group '{}'", group.list()), "OK"));
    assert_eq!(group.settle(), 0);
    let mut client = Connection::open_at(front(&group.servers[0])).unwrap();
    client.expect("CONFIG SET tcp-keepalive 9", "OK");
    assert!(client.run("CONFIG SET maxclients 700").to_string().contains("maxclients applies to one member"));
    assert_ne!(setting(&group.servers[0], "maxclients"), "700");
    let successor = &group.servers[group.fail_over(0)];
    assert_password(&group.servers, "app", "a", &[]);
    let settings = ["hz", "timeout", "tcp-keepalive", "appendfsync"].map(|name| setting(successor, name));
    assert_eq!(settings, ["20", "500", "9", "always"]);
}
