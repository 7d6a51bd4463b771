//! `shared-config` and `member-password` on one server.

use crate::shared::{SharedConfig, Value};
use crate::testing::{CONFIG_FILE, Node, Peer};

const OK: &str = "+OK\r\n";

/// A primary that admits all users, and a client that is logged in as `_member`.
fn sharing(more: &str) -> (Node<'static>, Peer) {
    let mut node = Node::start(&format!("shared-config yes\nmember-password new old\n{more}"));
    node.pass(100);
    let member = node.connect();
    assert_eq!(node.say(member, "AUTH _member new"), OK);
    (node, member)
}

/// Lets time pass until a client has its reply.
fn reply(node: &mut Node, who: Peer) -> String {
    let mut replies = (0..2000).map(|_| {
        node.run_timers(10);
        node.heard(who)
    });
    replies.find(|reply| !reply.is_empty()).expect("a reply")
}

fn run(node: &mut Node, who: Peer, line: &str) -> String {
    Some(node.say(who, line)).filter(|reply| !reply.is_empty()).unwrap_or_else(|| reply(node, who))
}

fn call(node: &mut Node, who: Peer, words: &[&str]) -> String {
    let mut bytes = Vec::new();
    resp::encode::command(&mut bytes, words);
    node.send(who, &bytes);
    reply(node, who)
}

fn info(node: &mut Node, who: Peer, field: &str) -> String {
    let text = node.say(who, "INFO server");
    text.lines().find_map(|line| line.strip_prefix(&format!("shared_config_{field}:"))).expect("the field").to_owned()
}

#[test]
fn without_the_directive_nothing_is_shared() {
    let mut node = Node::start("");
    let a = node.connect();
    assert_eq!(node.say(a, "ACL SETUSER _member on\r\nCONFIG SET hz 20 loglevel debug"), OK.repeat(2));
    assert!(!node.say(a, "INFO").contains("shared_config") && node.disk.get("shared.state").is_none());
    for line in ["CONFIG UNSHARE users", "CONFIG SETLOCAL hz 30", "SYNCCONFIG x", "REPLCONF shared-config 0 for start"]
    {
        assert!(node.say(a, line).starts_with("-ERR"), "{line}");
    }
}

#[test]
fn items_enter_the_value_when_they_are_set_and_leave_it_on_request() {
    let (mut node, member) = sharing("maxmemory-policy noeviction\nrequirepass first");
    for line in
        ["CONFIG SET maxmemory-policy allkeys-lru hz 20", "CONFIG SET loglevel debug", "CONFIG SET requirepass 2"]
    {
        assert_eq!(run(&mut node, member, line), OK, "{line}");
    }
    let fields = ["version", "items", "overrides", "status"].map(|field| info(&mut node, member, field));
    assert_eq!(fields, ["2", "users,hz,maxmemory-policy", "users,maxmemory-policy", "ok"]);
    assert_eq!(
        run(&mut node, member, "CONFIG UNSHARE users") + &run(&mut node, member, "CONFIG UNSHARE HZ"),
        OK.repeat(2)
    );
    assert_eq!(info(&mut node, member, "items"), "maxmemory-policy");
    assert!(node.say(member, "CONFIG GET hz").contains("20"), "it stays until the next start");
    assert_eq!(node.say(member, "AUTH 2"), OK);
}

#[test]
fn a_revoked_requirepass_is_not_shown() {
    for (more, is_kept) in [("", false), ("aclfile users.acl", true)] {
        let (mut node, member) = sharing(&format!("requirepass first\n{more}"));
        assert_eq!(run(&mut node, member, "ACL SETUSER default >second"), OK);
        assert!(node.say(member, "CONFIG GET requirepass").contains("first"));
        assert_eq!(run(&mut node, member, "ACL SETUSER default <first"), OK);
        assert!(node.say(member, "CONFIG GET requirepass").ends_with("$0\r\n\r\n"));
        node.disk.put(crate::testing::CONFIG_FILE, b"requirepass first\n");
        assert_eq!(node.say(member, "CONFIG REWRITE"), OK);
        let file = node.disk.get(crate::testing::CONFIG_FILE).unwrap();
        assert_eq!(String::from_utf8_lossy(&file).contains("first"), is_kept);
    }
}

#[test]
fn bad_changes_are_refused_and_change_nothing() {
    let (mut node, member) = sharing("");
    for (line, error) in [
        ("CONFIG SET maxmemory 1gb replica-priority 1", "Shared and local"),
        ("CONFIG SET maxmemory x", "must be a memory value"),
        ("CONFIG SET maxmemory 1gb nope 1", "Unknown option"),
        ("CONFIG SET member-password 'a b c'", "at most one previous"),
        ("CONFIG UNSHARE port", "neither 'users' nor"),
        ("ACL SETUSER app +nope", "Unknown command"),
        ("ACL SETUSER app <never", "does not exist"),
        ("ACL SETUSER _member off", "member-password only"),
        ("ACL DELUSER default", "cannot be removed"),
        ("MULTI\r\nACL SETUSER app on\r\nEXEC", "inside a transaction"),
        ("SYNCCONFIG 'version 0 1 1 1'", "malformed"),
    ] {
        let reply = run(&mut node, member, line);
        assert!(reply.contains(error), "{line}: {reply}");
    }
    let head = "version 0 1 1 1\nafter\nretired\n";
    for (items, error) in [
        ("set \"dir\" \"/\"\n", "neither 'users' nor"),
        ("set \"hz\" \"x\"\n", "integer"),
        ("user \"app\" \"on\"\n", "malformed"),
        ("user \"default\" \"+nope\"\n", "does not know a rule"),
    ] {
        let reply = call(&mut node, member, &["SYNCCONFIG", &format!("{head}{items}")]);
        assert!(reply.contains(error), "{items}: {reply}");
    }
    let pattern = format!("~{}", "k".repeat(1 << 20));
    assert!(call(&mut node, member, &["ACL", "SETUSER", "app", &pattern]).contains("exceed 1 MB"));
    assert_eq!((info(&mut node, member, "version"), node.disk.get("shared.state")), ("0".to_owned(), None));
}

#[test]
fn without_a_member_password_the_default_user_keeps_its_rights() {
    let mut node = Node::start("shared-config yes\nrequirepass first");
    let a = node.connect();
    assert_eq!(node.say(a, "AUTH first"), OK);
    for line in ["CONFIG SET requirepass second", "ACL SETUSER default -psync", "ACL SETUSER default off"] {
        assert!(run(&mut node, a, line).contains("lock out"), "{line}");
    }
    assert_eq!(run(&mut node, a, "ACL SETUSER default >second"), OK);
}

#[test]
fn a_repeated_command_changes_nothing_more() {
    let (mut node, member) = sharing("");
    assert_eq!(run(&mut node, member, "ACL SETUSER app on >first"), OK);
    for _ in 0..3 {
        assert_eq!(call(&mut node, member, &["ACL", "SETUSER", "app", ">second", "<first", "(+get ~\u{e9})"]), OK);
        assert_eq!(info(&mut node, member, "version"), "2");
    }
    let value = SharedConfig::of(node.server).unwrap().value();
    assert_eq!(Value::decode(value.encode().as_bytes()).as_ref(), Ok(&*value));
}

#[test]
fn only_an_administrator_of_users_can_read_or_use_the_member_password() {
    let (mut node, member) = sharing("");
    assert_eq!(run(&mut node, member, "ACL SETUSER ops on nopass +@all -acl"), OK);
    let ops = node.connect();
    assert_eq!(node.say(ops, "AUTH ops x"), OK);
    for pattern in ["*", "member-password", "MEMBER-*"] {
        assert!(node.say(member, &format!("CONFIG GET {pattern}")).contains("new old"));
        assert!(!node.say(ops, &format!("CONFIG GET {pattern}")).contains("new old"));
    }
    for line in [
        "CONFIG SET member-password mine",
        "CONFIG SET member-password 'new old'",
        "CONFIG SET requirepass mine",
        "CONFIG UNSHARE users",
        "SYNCCONFIG x",
        "REPLCONF shared-config 0 for start",
        "REPLCONF shared-config '' for files",
        "REPLCONF shared-config other for files",
        "REPLICAOF 127.0.0.1 7000",
        "FAILOVER",
        "REPLCONF listening-port 7000",
        "REPLCONF capa eof IP-ADDRESS 127.0.0.1",
        "CONFIG SET replica-announce-ip 127.0.0.1",
        "CONFIG SET slave-announce-port 7000",
        "CONFIG SET cluster-announce-bus-port 7000",
    ] {
        assert!(run(&mut node, ops, line).starts_with("-NOPERM"), "{line}");
    }
    assert_eq!(run(&mut node, ops, "CONFIG SET maxmemory 1gb"), OK);
    assert_eq!(node.say(ops, "REPLCONF capa eof") + &node.say(member, "REPLCONF listening-port 7000"), OK.repeat(2));
    assert_eq!(run(&mut node, member, "ACL SETUSER ops allchannels"), OK);
    for line in
        ["PUBLISH __sentinel__:hello x", "EVAL \"return redis.call('publish', ARGV[1], 'x')\" 0 __sentinel__:hello"]
    {
        assert!(run(&mut node, ops, line).contains("right to run ACL SETUSER"), "{line}");
        assert_eq!(run(&mut node, member, line), ":0\r\n", "{line}");
    }
    assert!(!node.say(member, "ACL LIST").contains("_member"));
    assert_eq!(run(&mut node, member, "ACL DELUSER _member"), ":0\r\n");
    let logins =
        ["old", "'newer new'", "'a b new'", "other"].map(|it| node.say(ops, &format!("AUTH _member {it}")) == OK);
    assert_eq!(logins, [true, true, false, false]);
}

#[test]
fn protected_mode_admits_the_member_from_other_hosts_and_nobody_else() {
    let (mut node, member) = sharing("protected-mode yes");
    assert_eq!(run(&mut node, member, "ACL SETUSER app on >app +@all"), OK);
    let remote = node.connect_to(0, "192.0.2.1:5000");
    for _ in 0..2 {
        for line in ["PING", "GET k", "HELLO 3", "AUTH default x", "AUTH app app", "HELLO 3 AUTH app app"] {
            assert!(node.say(remote, line).starts_with("-DENIED"), "{line}");
        }
        assert!(node.say(remote, "AUTH _member wrong").starts_with("-WRONGPASS"));
        assert_eq!(node.say(remote, "AUTH _member new\r\nSET k v"), OK.repeat(2));
        assert!(node.say(remote, "AUTH default x").starts_with("-DENIED"));
        assert_eq!(node.say(remote, "RESET"), "+RESET\r\n");
    }
    assert_eq!(run(&mut node, member, "CONFIG SET protected-mode no"), OK);
    assert_eq!(node.say(remote, "PING"), "+PONG\r\n");
}

#[test]
fn the_limit_of_clients_per_user_locks_out_no_node() {
    let (mut node, _) = sharing("maxclients-per-user 1");
    let second = node.connect();
    assert_eq!(node.say(second, "AUTH _member new"), OK);
}

#[test]
fn a_user_that_removes_its_own_rights_gets_its_reply() {
    let (mut node, member) = sharing("");
    assert_eq!(run(&mut node, member, "ACL SETUSER admin on nopass +@all"), OK);
    assert_eq!(node.say(member, "AUTH admin x"), OK);
    node.stall_files(true);
    assert_eq!(node.say(member, "ACL SETUSER admin -acl"), "");
    node.stall_files(false);
    assert_eq!(reply(&mut node, member), OK);
    assert!(node.say(member, "ACL SETUSER admin +acl").starts_with("-NOPERM"));
}

#[test]
fn only_the_member_is_admitted_until_the_value_is_confirmed() {
    let mut node = Node::start("shared-config yes\nmember-password secret");
    let (member, other) = (node.connect(), node.connect());
    assert_eq!(node.say(member, "AUTH _member secret\r\nREPLICAOF 127.0.0.1 7000"), OK.repeat(2));
    node.pass(1000);
    for line in ["GET k", "AUTH default x", "HELLO 3"] {
        assert!(node.say(other, line).starts_with("-LOADING"), "{line}");
    }
    assert_eq!(info(&mut node, member, "status"), "the link to the primary is down");
    assert!(run(&mut node, member, "ACL SETUSER app").starts_with("-ERR The change was not applied"));
    assert_eq!(node.say(member, "REPLICAOF NO ONE"), OK);
    node.pass(100);
    assert_eq!(node.say(other, "PING"), "+PONG\r\n");
}

#[test]
fn a_certificate_that_is_shown_too_early_logs_its_client_in_later() {
    let mut node = Node::start("shared-config yes\nmember-password secret\ntls-auth-clients-user CN");
    let (member, early) = (node.connect(), node.connect());
    node.show_certificate(member, "app");
    node.show_certificate(early, "app");
    assert_eq!(node.say(member, "AUTH _member secret\r\nREPLICAOF 127.0.0.1 7000"), OK.repeat(2));
    assert!(node.say(early, "ACL WHOAMI").starts_with("-LOADING"));
    assert_eq!(node.say(member, "REPLICAOF NO ONE"), OK);
    node.pass(100);
    assert_eq!(run(&mut node, member, "ACL SETUSER app on +@all"), OK);
    assert_eq!(node.say(early, "ACL WHOAMI"), "$3\r\napp\r\n");
    assert!(node.say(member, "ACL WHOAMI").contains("_member"));
}

#[test]
fn a_change_that_cannot_be_saved_says_that_it_has_taken_effect() {
    let (mut node, member) = sharing("");
    node.disk.refuse_new_files();
    let reply = run(&mut node, member, "CONFIG SET hz 20");
    assert!(reply.starts_with("-UNCONFIRMED The change has taken effect") && reply.contains("shared.state"), "{reply}");
    assert!(info(&mut node, member, "status").starts_with("cannot write shared.state"));
    assert!(run(&mut node, member, "CONFIG SET hz 30").starts_with("-ERR The change was not applied"));
    assert!(node.say(member, "CONFIG GET hz").contains("20"));
}

#[test]
fn the_reply_waits_for_the_replicas_that_share_and_for_no_other() {
    let (mut node, member) = sharing("");
    let id = "a".repeat(40);
    node.server.journal.wake(journal::ReplId::parse(id.as_bytes()).unwrap());
    let [_, replica] = ["psync2", "shared-config"].map(|capability| {
        let replica = node.connect();
        assert_eq!(node.say(replica, &format!("REPLCONF capa {capability}")), OK);
        assert!(node.say(replica, &format!("PSYNC {id} 1")).starts_with("+CONTINUE"));
        replica
    });
    let reply_without_ack = run(&mut node, member, "CONFIG SET hz 20");
    assert!(reply_without_ack.starts_with("-UNCONFIRMED"), "{reply_without_ack}");
    assert!(reply_without_ack.contains("has not confirmed"), "{reply_without_ack}");
    assert_eq!(node.say(member, "CONFIG SET hz 20"), "", "a repetition waits too");
    assert!(node.streamed(replica).contains("rubellite:optional:shared-config:1 "));
    node.say(replica, &format!("REPLCONF ACK {}", node.server.journal.end()));
    assert_eq!(reply(&mut node, member), OK);
}

#[test]
fn a_change_that_is_refused_between_its_steps_says_that_it_may_have_taken_effect() {
    let mut node = Node::start("shared-config yes\nmember-password secret");
    // It connects before the value is confirmed, so it is admitted only while no password is needed.
    let early = node.connect();
    node.pass(100);
    node.stall_files(true);
    assert_eq!(node.say(early, "CONFIG SET requirepass x"), "");
    node.stall_files(false);
    let reply = reply(&mut node, early);
    assert!(reply.starts_with("-UNCONFIRMED"), "{reply}");
    assert_eq!(node.say(early, "AUTH x"), OK);
}

#[test]
fn users_that_are_loaded_from_the_file_are_saved_and_override_nothing() {
    let (mut node, member) = sharing("aclfile users.acl\nrequirepass first");
    node.disk.put("users.acl", b"user app on nopass\n");
    for (line, overrides, unsaved) in [("ACL LOAD", "", 0), ("ACL SETUSER app off", "users", 1), ("ACL SAVE", "", 0)] {
        assert_eq!(run(&mut node, member, line), OK, "{line}");
        assert_eq!(info(&mut node, member, "overrides"), overrides, "{line}");
        assert!(node.say(member, "INFO server").contains(&format!("acl_unsaved:{unsaved}")), "{line}");
    }
}

#[test]
fn removing_the_member_password_locks_nobody_out() {
    let mut node = Node::start("shared-config yes\nmember-password secret");
    let (member, other) = (node.connect(), node.connect());
    assert_eq!(node.say(member, "AUTH _member secret\r\nREPLICAOF 127.0.0.1 7000"), OK.repeat(2));
    assert!(node.say(other, "AUTH default x").starts_with("-LOADING"));
    assert_eq!(node.say(member, "CONFIG SET member-password \"\""), OK);
    assert_eq!(node.say(other, "AUTH default x"), OK);
}

#[test]
fn the_member_cannot_hide_an_ordinary_user() {
    let mut node = Node::start("");
    let a = node.connect();
    assert_eq!(node.say(a, "ACL SETUSER _member on"), OK);
    assert!(node.say(a, "CONFIG SET member-password secret").contains("member-password only"));
}

#[test]
fn the_blocked_command_of_the_member_is_served_before_the_next_command() {
    let (mut node, member) = sharing("");
    let other = node.connect();
    assert_eq!(run(&mut node, member, "ACL SETUSER restricted on"), OK);
    assert_eq!(node.say(member, "BLPOP list 0"), "");
    assert_eq!(node.say(other, "RPUSH list item\r\nLLEN list"), ":1\r\n:0\r\n");
    assert_eq!(node.heard(member), "*2\r\n$4\r\nlist\r\n$4\r\nitem\r\n");
}

#[test]
fn a_directive_can_be_overridden_while_no_change_can_be_saved() {
    let (mut node, member) = sharing("");
    node.disk.refuse_new_files();
    assert!(run(&mut node, member, "CONFIG SET hz 20").starts_with("-UNCONFIRMED"));
    assert!(run(&mut node, member, "CONFIG SET hz 30").contains("CONFIG SETLOCAL"));
    assert!(!run(&mut node, member, "CONFIG SET requirepass x").contains("CONFIG SETLOCAL"));
    assert_eq!(node.say(member, "CONFIG SETLOCAL hz 30"), OK);
    assert!(node.say(member, "CONFIG GET hz").contains("30"));
    assert_eq!(["version", "local"].map(|field| info(&mut node, member, field)), ["1", "hz"]);
}

#[test]
fn an_override_is_not_saved_and_lasts_until_its_directive_is_set() {
    let (mut node, member) = sharing("");
    node.disk.put(CONFIG_FILE, b"hz 10\n");
    for (line, hz, local) in [
        ("CONFIG SET hz 20", 20, ""),
        ("CONFIG SETLOCAL hz 30", 30, "hz"),
        ("CONFIG SET maxmemory 1gb", 30, "hz"),
        ("CONFIG REWRITE", 30, "hz"),
        ("CONFIG SET hz 20", 20, ""),
        ("CONFIG SETLOCAL hz 30", 30, "hz"),
        ("CONFIG SETLOCAL hz 20", 20, ""),
        ("CONFIG SETLOCAL hz 30", 30, "hz"),
    ] {
        assert_eq!(run(&mut node, member, line), OK, "{line}");
        assert!(node.say(member, "CONFIG GET hz").ends_with(&format!("\n{hz}\r\n")), "{line}");
        assert_eq!(info(&mut node, member, "local"), local, "{line}");
    }
    assert!(node.disk.get(CONFIG_FILE).unwrap().starts_with(b"hz 20\n"));
}

#[test]
fn an_override_needs_a_shared_directive_and_the_right_to_set_it() {
    let (mut node, member) = sharing("");
    assert_eq!(run(&mut node, member, "ACL SETUSER ops on nopass +@all -config|set"), OK);
    assert_eq!(node.say(member, "CONFIG SETLOCAL slowlog-log-slower-than 0"), OK);
    for (line, error) in [
        ("hz 30 requirepass hidden", "not a shared directive"),
        ("hz 30 port 1", "not a shared directive"),
        ("hz 30 maxmemory x", "must be a memory value"),
        ("hz 30 maxmemory", "syntax error"),
    ] {
        assert!(node.say(member, &format!("CONFIG SETLOCAL {line}")).contains(error), "{line}");
    }
    let log = node.say(member, "SLOWLOG GET");
    assert!(log.contains("requirepass") && !log.contains("hidden"), "{log}");
    assert_eq!(node.say(member, "AUTH ops x"), OK);
    assert!(node.say(member, "CONFIG SETLOCAL hz 30").starts_with("-NOPERM"));
    assert_eq!(info(&mut node, member, "local"), "commandlog-execution-slower-than");
}

#[test]
fn an_outdated_acl_file_is_not_loaded() {
    let (mut node, member) = sharing("aclfile users.acl");
    let (file, edited) = ("user fired on nopass\n", "user fired on nopass\nuser new on\n");
    node.disk.put("users.acl", file.as_bytes());
    assert_eq!(run(&mut node, member, "ACL LOAD"), OK);
    assert_eq!(run(&mut node, member, "ACL DELUSER fired"), ":1\r\n");
    for text in [file, edited, edited] {
        node.disk.put("users.acl", text.as_bytes());
        let reply = run(&mut node, member, "ACL LOAD");
        assert!(reply.contains("'fired'") && reply.contains("ACL SAVE"), "{reply}");
    }
    assert_eq!(info(&mut node, member, "version"), "2");
    assert_eq!(run(&mut node, member, "ACL SAVE"), OK);
    node.disk.put("users.acl", b"user new on\n");
    assert_eq!(run(&mut node, member, "ACL LOAD"), OK);

    assert_eq!(run(&mut node, member, "ACL SETUSER app on"), OK);
    assert!(run(&mut node, member, "ACL LOAD").contains("'app'"), "it would be deleted");
}

#[test]
fn an_acl_file_restores_no_retired_password_or_deleted_user() {
    let (mut node, member) = sharing("aclfile users.acl");
    let mut load = |text: &str| {
        node.disk.put("users.acl", text.as_bytes());
        run(&mut node, member, "ACL LOAD")
    };
    assert_eq!(load("user app on >leaked\nuser left on >old") + &load("user app on >fresh"), OK.repeat(2));
    for (text, user) in [
        ("user app on >leaked", "'app'"),
        ("user app on >fresh >leaked >newer", "'app'"),
        ("user app on >fresh\nuser left on >old", "'left'"),
        ("user app on >fresh\nuser left on nopass", "'left'"),
    ] {
        let reply = load(text);
        assert!(reply.starts_with("-ERR") && reply.contains(user) && reply.contains("ACL SETUSER"), "{reply}");
    }
    assert_eq!(load("user app on >fresh\nuser left on >new"), OK);
    assert_eq!(run(&mut node, member, "ACL SETUSER app >leaked"), OK);
    node.disk.put("users.acl", b"user app on >fresh >leaked +get\nuser left on >new");
    assert_eq!(run(&mut node, member, "ACL LOAD"), OK, "a command has restored that password");
}

#[test]
fn a_local_load_shares_nothing_and_is_refused_while_users_are_shared() {
    let (mut node, member) = sharing("aclfile users.acl");
    let other = node.connect();
    for password in ["first", "second", "first"] {
        node.disk.put("users.acl", format!("user app on >{password}").as_bytes());
        assert_eq!(run(&mut node, member, "ACL LOAD local"), OK);
        assert_eq!(node.say(other, &format!("AUTH app {password}")), OK);
    }
    assert_eq!(info(&mut node, member, "version"), "0");
    assert_eq!(run(&mut node, member, "ACL SETUSER app"), OK);
    node.disk.put("users.acl", b"user app on >third");
    assert!(run(&mut node, member, "ACL LOAD LOCAL").contains("CONFIG UNSHARE users"));
    assert!(node.say(other, "AUTH app third").starts_with("-WRONGPASS"));
}

#[test]
fn the_question_about_files_needs_the_right_to_run_syncconfig() {
    let (mut node, member) = sharing("hz 20");
    let question = "REPLCONF shared-config '' for files";
    assert!(run(&mut node, member, question).contains("read set \"hz\" \"20\""));
    assert!(run(&mut node, member, "REPLCONF shared-config other for files").contains("another node ID"));
    assert_eq!(run(&mut node, member, "ACL SETUSER ops on nopass +@all -syncconfig"), OK);
    assert_eq!(node.say(member, "AUTH ops x"), OK);
    assert!(run(&mut node, member, question).starts_with("-NOPERM"));
}

#[test]
fn roles_are_shared() {
    let (mut node, member) = sharing("");
    for line in ["ACL SETROLE reader ~* +get", "ACL SETROLE unused", "ACL SETUSER app on nopass role=reader"] {
        assert_eq!(run(&mut node, member, line), OK, "{line}");
    }
    assert!(run(&mut node, member, "ACL DELROLE reader").starts_with("-ERR Role 'reader' is assigned"));
    assert_eq!(run(&mut node, member, "ACL DELROLE unused none"), ":1\r\n");
    let state = node.disk.get("shared.state").unwrap();
    let mut other = Node::with_files("shared-config yes", &[("shared.state", &state)]);
    other.pass(100);
    let client = other.connect();
    assert_eq!(other.say(client, "ACL LIST"), node.say(member, "ACL LIST"));
}

#[test]
fn a_role_of_the_default_user_cannot_lock_the_nodes_out() {
    let mut node = Node::start("shared-config yes");
    node.pass(100);
    let client = node.connect();
    for line in ["ACL SETROLE all ~* &* +@all", "ACL SETUSER default -@all role=all"] {
        assert_eq!(run(&mut node, client, line), OK, "{line}");
    }
    assert!(run(&mut node, client, "ACL SETROLE all -psync").starts_with("-ERR Restricting the default user"));
}

#[test]
fn the_first_role_is_refused_while_a_replica_runs_an_older_release() {
    let (mut node, member) = sharing("");
    let (id, replica) = ("a".repeat(40), node.connect());
    node.server.journal.wake(journal::ReplId::parse(id.as_bytes()).unwrap());
    assert_eq!(node.say(replica, "REPLCONF capa shared-config"), OK);
    assert!(node.say(replica, &format!("PSYNC {id} 1")).starts_with("+CONTINUE"));
    assert!(run(&mut node, member, "ACL SETROLE reader +get").contains("runs a release without ACL roles"));
    assert_eq!((node.say(member, "ACL ROLES"), info(&mut node, member, "version")), ("*0\r\n".into(), "0".into()));
    node.close(replica);
    assert_eq!(run(&mut node, member, "ACL SETROLE reader +get"), OK);
}
