//! `rubellite adopt`: a running Redis or Valkey is taken over, taken back and taken over for good, while somebody writes.

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Connection, Program, Server, ports, wait};

use crate::support::adopt::{Folder, adopt, succeeds};

/// The configuration of a server that is adopted. What it is set to is to be found in ours.
pub const CONFIG: &str =
    "port PORT\nbind 127.0.0.1\nsave \"\"\nrepl-diskless-sync-delay 0\nmaxmemory 512mb\nhash-max-listpack-entries 77\n";

/// A client that knows only the old server's address, and connects again after every error.
pub fn writer(old: &Server) -> Load {
    Load::start(Endpoint::servers([old]), [Job::append(keys("written", 200))])
}

#[test]
fn one_server_is_adopted_taken_back_and_adopted_for_good_under_writes() {
    for program in Program::peers() {
        let old = Server::configured(&program, "redis.conf", CONFIG);
        let folder = Folder::new();
        let place = format!("127.0.0.1:{}", old.port());
        let base = ports::claim_row(3).to_string();
        old.run("RPUSH list a b c");
        old.run("HSET hash field value");
        let old_id = old.info("run_id");
        let Some(looked) = adopt(&folder.path(), &[&place, "--base-port", &base]) else { return };
        assert!(looked.status.success() && looked.stdout.contains("Nothing was changed"), "{looked:?}");
        assert!(!folder.path().exists() && old.info("connected_slaves") == "0");

        let mut load = writer(&old);
        let said = succeeds(&folder.path(), &[&place, "--base-port", &base, "--apply"]);
        assert!(said.contains("no differences") && said.contains("writes to"), "{said}");
        let mut now = Connection::open(old.port()).expect("ours, at the old address");
        assert!(now.run("INFO server").text().contains("rubellite_version"));
        now.expect("CONFIG GET hash-max-listpack-entries", "1) \"hash-max-listpack-entries\"\n2) \"77\"");
        now.expect("LRANGE list 0 -1", "1) \"a\"\n2) \"b\"\n3) \"c\"");

        succeeds(&folder.path(), &["back"]);
        wait::until("the old server at its address", || old.info("run_id") == old_id);
        assert_eq!((old.info("role").as_str(), old.info("maxmemory").as_str()), ("master", "536870912"));

        succeeds(&folder.path(), &[&place, "--base-port", &base, "--apply"]);
        let said = succeeds(&folder.path(), &["finish", "--stop-old"]);
        assert!(said.contains("redis.conf"), "{said}");
        load.finish();
    }
}

#[test]
fn back_and_status_name_a_type_that_the_old_server_lacks() {
    let (old, folder) = (Server::configured(&Program::valkey(), "redis.conf", CONFIG), Folder::new());
    succeeds(&folder.path(), &[&old.address().to_string(), "--base-port", &ports::claim_row(3).to_string(), "--apply"]);
    old.connect().expect("SADDEX k EX 1000 MEMBERS 1 a", "(integer) 1");
    wait::until("the refusal of the old server", || !old.info("refused_replica0").is_empty());
    for verb in ["back", "status"] {
        let output = adopt(&folder.path(), &[verb]).unwrap();
        let is_named =
            output.stderr.contains("does not support set member TTLs") && !output.stdout.contains("has to wait");
        assert!(output.status.code() == Some(1) && is_named, "{output:?}");
    }
    crate::support::redis_8_8::run_all(&old, &["DEL k", "SAVE"]);
    succeeds(&folder.path(), &["back"]);
}

#[test]
fn back_changes_nothing_once_the_server_has_joined_a_group() {
    let (mut old, folder) = (Server::prepare_member_file("redis.conf", CONFIG), Folder::new());
    old.set_program(&Program::valkey());
    old.boot();
    succeeds(&folder.path(), &[&old.address().to_string(), "--base-port", &ports::claim_row(3).to_string(), "--apply"]);
    let mut others = [1, 2].map(|at| e2e::Builder::ours().plan_member(at));
    let list = e2e::members::list(&[&old, &others[0], &others[1]]);
    for server in &mut others {
        server.add_arguments(&["--group", &list]);
        server.boot();
    }
    old.connect().expect(&format!("CONFIG SET group '{list}'"), "OK");
    old.wait_for_info("durability_copies", "3");
    let output = adopt(&folder.path(), &["back"]).unwrap();
    assert!(!output.status.success() && output.stderr.contains("has joined a group"), "{output:?}");
    succeeds(&folder.path(), &["finish", "--stop-old"]);
}

#[test]
fn what_does_not_fit_is_told_before_anything_is_done() {
    let Some(program) = Program::peers().into_iter().next() else { return };
    let old = Server::configured(&program, "redis.conf", &format!("{CONFIG}rename-command CLIENT \"\"\n"));
    let folder = Folder::new();
    let place = format!("127.0.0.1:{}", old.port());
    let Some(output) = adopt(&folder.path(), &[&place, "--apply"]) else { return };
    assert!(output.status.code() == Some(1) && output.stdout.contains("BLOCKER"), "{output:?}");
    assert!(output.stdout.contains("refuses CLIENT LIST") && !folder.path().exists(), "{output:?}");
}

#[test]
fn renames_and_users_are_carried_over_and_the_old_server_ends_read_only() {
    for program in Program::peers() {
        let folder = Folder::new();
        let (included, users) = (folder.0.path().join("hardening.conf"), folder.0.path().join("users.acl"));
        std::fs::write(&included, "rename-command KEYS listall\n").unwrap();
        std::fs::write(&users, "user default on nopass ~* &* +@all\nuser shop on >secret ~shop:* +@all\n").unwrap();
        let socket = folder.0.path().join("s");
        let text = format!("{CONFIG}include {included:?}\naclfile {users:?}\nunixsocket {socket:?}\n");
        let mut old = Server::prepare_file(&program, "redis.conf", &text);
        old.add_arguments(&["--rename-command", "FLUSHALL", ""]);
        old.boot();
        old.run("SET key 1");
        let (place, base) = (format!("127.0.0.1:{}", old.port()), ports::claim_row(3));
        let words = [&place, "--apply", "--base-port", &base.to_string(), "--without-unix-socket"];
        let refused = adopt(&folder.path(), &words[..4]).expect("our program");
        assert!(refused.status.code() == Some(1) && refused.stdout.contains("Unix socket"), "{refused:?}");

        let said = succeeds(&folder.path(), &words);
        assert!(
            said.contains(&format!("rewrites {}", old.file("redis.conf").display())) && said.contains("reboot"),
            "{said}"
        );
        let mut ours = Connection::open(old.port()).expect("Rubellite, at the old address");
        ours.expect("listall *", "1) \"key\"");
        assert!(ours.run("FLUSHALL").to_string().contains("unknown command"));
        ["ACL SAVE", "ACL LOAD", "AUTH shop secret"].iter().for_each(|command| ours.expect(command, "OK"));

        succeeds(&folder.path(), &["finish"]);
        let mut stale = Connection::open(base + 1).expect("the old server, on the next port");
        assert!(stale.run("SET key 2").to_string().contains("NOREPLICAS"));
        succeeds(&folder.path(), &["finish", "--stop-old"]);
        assert!(old.wait_for_end().success());
    }
}
