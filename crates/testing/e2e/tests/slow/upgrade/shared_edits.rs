//! Edited files and new directives in a group that also has members of 0.6.0.

use e2e::{Builder, Program, Server};

use crate::support::admits;
use crate::support::edits::{assert_password, include, restart, start, stop, write};

#[test]
fn an_edit_reaches_released_members_and_survives_a_rollback() {
    let mut group = Builder::of(&Program::rubellite_0_6()).shared("between").plan_members(3);
    group.servers.iter_mut().for_each(|it| include(it, "requirepass first"));
    group.servers.iter_mut().for_each(Server::boot);
    let primary = group.settle();
    group.servers.swap(0, primary);
    group.servers[0].connect().expect("ACL SETUSER exporter", "OK");

    group.servers[1].set_program(&Program::ours());
    assert_eq!(restart(&mut group.servers[1], "requirepass first"), "");
    assert_eq!(restart(&mut group.servers[1], "requirepass second"), "");
    assert_password(&group.servers, "default", "second", &["first"]);

    stop(&mut group.servers[1]);
    group.servers[0].connect().expect("ACL SETUSER app on >a", "OK");
    group.servers[0].connect().expect("ACL DELUSER app", "(integer) 1");
    write(&group.servers[1], "requirepass second; user app on >a");
    assert_eq!(start(&mut group.servers[1]), "user app=deleted-user");

    group.servers[1].set_program(&Program::rubellite_0_6());
    restart(&mut group.servers[1], "requirepass first");
    group.settle();
    assert_password(&group.servers, "default", "second", &["first"]);
    assert!(!group.servers.iter().any(|it| admits(it, "app", "a")));
}

#[test]
fn released_members_keep_a_directive_that_they_lack() {
    let old = Builder::of(&Program::rubellite_0_6()).shared("between");
    let mut group = old.config("primaryuser _member; primaryauth between").plan_members(3);
    group.servers[0].set_program(&Program::ours());
    group.servers.iter_mut().for_each(|it| include(it, ""));
    group.servers.iter_mut().for_each(Server::boot);
    group.settle();
    group.servers[0].connect().expect("CONFIG SET value-compression no", "OK");
    group.servers[0].wait_for_info("shared_config_version", "1");
    assert_eq!(restart(&mut group.servers[0], "value-compression yes"), "");
    group.settle();
    group.servers[1].connect().expect("ACL SETUSER app on >first", "OK");
    group.servers[1].connect().expect("ACL SETUSER app <first >second", "OK");
    assert_password(&group.servers, "app", "second", &["first"]);

    for (at, program) in [(0, Program::rubellite_0_6()), (1, Program::ours())] {
        group.servers[at].set_program(&program);
        restart(&mut group.servers[at], "");
        group.servers[group.settle()].wait_for_info("durability_copies", "3");
    }
    assert_eq!(group.servers[1].info("value_compression"), "yes");
}
