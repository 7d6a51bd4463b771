//! The console in the browser, as far as a browser sees it: what it lets in, what it tells, and what it refuses to do.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;
use std::thread;

use e2e::ports::claim;
use e2e::{Builder, Reply, Server, wait};

use crate::support::console::{Console, exchange, invitation, is_ours, program};

#[test]
fn a_browser_with_the_address_sees_servers_and_keys_and_changes_nothing() {
    if !is_ours() {
        return;
    }
    let server = Server::start(&[]);
    server.run("SET \"<b>name\" value");
    server.run("HSET hash field <script>");
    let mut console = Console::start(&[&format!("127.0.0.1:{}", server.port())]);
    let page = console.get("");
    assert!(page.starts_with("HTTP/1.1 200 OK") && page.contains("default-src 'none'; script-src 'self'"), "{page}");
    for file in
        ["style.css", "main.js", "draw.js", "topology.js", "plans.js", "now.js", "keys.js", "prompt.js", "icon.svg"]
    {
        assert!(console.get(file).starts_with("HTTP/1.1 200 OK"), "{file}");
    }
    let place = format!("\"place\":\"127.0.0.1:{}\",\"role\":\"primary\"", server.port());
    wait::until("the server on the page", || console.get("api/state").contains(&place));
    let keys = console.get("api/keys?pattern=name");
    assert!(keys.contains(r#""text":"\u003cb>name"#) && keys.contains(r#""type":"string""#), "{keys}");
    let hash = console.get(&format!("api/key?node=127.0.0.1:{}&key=68617368", server.port()));
    assert!(hash.contains(r#""columns":["field","value"]"#) && hash.contains(r#"\u003cscript>"#), "{hash}");
    assert!(console.get("api/key?node=127.0.0.1:1&key=68617368").contains("is not a monitored node"));
    assert!(console.send("POST", "api/run", "HGET hash field").contains(r#""text":"\u003cscript>""#));
    for line in ["SET a 1", "FLUSHALL", "CONFIG SET port 1", "EVAL x 0", "KEYS *", "NONSENSE"] {
        assert!(console.send("POST", "api/run", line).starts_with("HTTP/1.1 400 "), "{line}");
    }
    assert_eq!(server.run("DBSIZE").integer(), 2);
    // Whoever lacks something is not let in, and the next browser has an address of its own.
    let (port, room, cookie) = (console.port, console.room.clone(), console.cookie.clone());
    for head in [
        format!("Host: evil.example\r\nCookie: {cookie}\r\nX-Console: 1"),
        format!("Host: localhost\r\nCookie: {cookie}"),
        "Host: localhost\r\nX-Console: 1".to_owned(),
        format!("Host: localhost\r\nCookie: {cookie}\r\nX-Console: 1\r\nSec-Fetch-Site: cross-site"),
    ] {
        let answer = exchange(port, &format!("GET {room}api/state HTTP/1.1\r\n{head}\r\n\r\n"));
        assert!(answer.starts_with("HTTP/1.1 403 ") && !answer.contains("Access-Control"), "{head}: {answer}");
    }
    let (_, next) = invitation(&mut console.output);
    assert!(exchange(port, &format!("GET {next} HTTP/1.1\r\nHost: localhost\r\n\r\n")).contains("Set-Cookie: "));
}

#[test]
fn who_may_write_says_so_at_the_start() {
    if !is_ours() {
        return;
    }
    let server = Server::start(&[]);
    let console = Console::start(&[&server.port().to_string(), "--write"]);
    wait::until("the server on the page", || console.get("api/state").contains("\"state\":\"up\""));
    assert!(console.send("POST", "api/run", "SET a 1").contains(r#""text":"OK""#));
    assert!(console.send("POST", "api/run", "MULTI").contains("needs a persistent connection"));
    assert_eq!(server.run("GET a").text(), "1");
}

/// A console of one server, once it has polled it.
fn console_of(server: &Server, flags: &[&str]) -> Console {
    let console = Console::start(&[&[server.port().to_string().as_str()], flags].concat());
    wait::until("the server on the page", || console.get("api/state").contains("\"state\":\"up\""));
    console
}

#[test]
fn a_destructive_command_is_described_instead_of_run_on_request() {
    let server = Server::start(&[]);
    let console = console_of(&server, &["--write"]);
    assert!(console.send("POST", "api/run?confirm=ask", "SET a 1").contains(r#""text":"OK""#));
    let question = console.send("POST", "api/run?confirm=ask", "flushall");
    assert!(question.contains(r#""command":"FLUSHALL""#) && question.contains(&server.address().to_string()));
    assert_eq!(server.run("DBSIZE").integer(), 1);
    assert!(console.send("POST", "api/run", "flushall").contains(r#""text":"OK""#));
    assert_eq!(server.run("DBSIZE").integer(), 0);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_confirmation_counts_every_shard_that_the_command_reaches() {
    let cluster = Builder::ours().cluster(3, 0);
    let console = console_of(&cluster.nodes[0], &["--write"]);
    let run = |query: &str, line: &str| console.send("POST", &format!("api/run?{query}"), line);
    let has_reach = |line: &str, reach: &str| run("confirm=ask", line).contains(reach);
    wait::until("all shards", || has_reach("FT.DROPINDEX i DD", "every shard of the cluster: 3 primaries with 0 keys"));
    assert!(run("", "FT.CREATE i SCHEMA f TEXT").contains(r#""text":"OK""#));
    // One key for each shard.
    for key in ["a", "b", "c"] {
        assert!(run("", &format!("HSET {key} f v")).contains(r#""text":"1""#));
    }
    for line in ["FT.DROPINDEX i DD", "FT.DROP i", "MODULES.COMMAND", "CLUSTER FORGET x"] {
        wait::until(line, || has_reach(line, "every shard of the cluster: 3 primaries with 3 keys"));
    }
    assert!(has_reach("FLUSHALL", "It is not sent to the other shards. This primary has 1 key."));
    let keys = || cluster.nodes.iter().map(|node| node.run("DBSIZE").integer()).sum::<i64>();
    assert_eq!(keys(), 3);
    run("", "FT.DROPINDEX i DD");
    assert_eq!(keys(), 0);
}

#[test]
fn keys_are_created_and_documents_replaced_without_overwriting_other_writes() {
    let server = Server::start(&[]);
    let console = console_of(&server, &["--write"]);
    let hex = |text: &str| text.bytes().map(|byte| format!("{byte:02x}")).collect::<String>();
    let edit = |action: &str, kind: &str, old: &str, value: &str| {
        let form = format!("key=6b&item=61&old={}&value={}", hex(old), hex(value));
        console.send("POST", &format!("api/edit?action={action}&type={kind}"), &form)
    };
    for kind in ["string", "hash", "list", "set", "zset", "stream", "ReJSON-RL"] {
        server.run("DEL k");
        let answer = edit("create", kind, "", "1");
        assert_eq!(server.run("TYPE k").text(), kind, "{answer}");
        assert!(edit("create", "string", "", "2").contains("already exists"));
        assert!(console.get(&format!("api/keys?type={kind}")).contains(r#""id":"6b""#), "{kind}");
    }
    server.run("EXPIRE k 9000");
    assert!(edit("set", "ReJSON-RL", "[2]", "3").contains("Another client has changed"));
    assert!(edit("set", "ReJSON-RL", "[1]", "{").starts_with("HTTP/1.1 400 "));
    edit("set", "ReJSON-RL", "[1]", "[18446744073709551615]");
    assert!(server.run("JSON.GET k").text() == "[18446744073709551615]" && server.run("TTL k").integer() > 0);
}

#[test]
fn an_edit_changes_only_what_the_user_saw() {
    let server = Server::start(&[]);
    let (reader, writer) = (console_of(&server, &[]), console_of(&server, &["--write"]));
    let edit = |console: &Console, query: &str, form: &str| {
        console.send("POST", &format!("api/edit?node={}&{query}", server.address()), form)
    };
    server.run("SET k a EX 9000");
    server.run("SET \"\" empty");
    // In hex, k is 6b, a is 61, b is 62 and 0 is 30.
    for (console, query, form, error) in [
        (&reader, "action=delete", "key=6b", "read-only"),
        (&writer, "action=delete", "", "key is required"),
        (&writer, "action=delete&db=one", "key=6b", "must be an integer"),
        (&writer, "action=delete", "key=6", "hex-encoded"),
        (&writer, "action=expire", "key=6b&value=30", "positive number"),
        (&writer, "action=set&type=string", "key=6b&old=62&value=62", "Another client has changed"),
        (&writer, "action=delete&type=string", "key=6b&old=62", "Another client has changed"),
        (&writer, "action=delete&type=hash", "key=6b", "another type"),
        (&writer, "action=add&type=hash", "key=62&item=61&value=61", "no longer exists"),
        (&writer, "action=remove&type=string", "key=6b", "not supported"),
    ] {
        let answer = edit(console, query, form);
        assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains(error), "{query}: {answer}");
    }
    assert_eq!((server.run("DBSIZE").integer(), server.run("GET k").text().as_str()), (2, "a"));
    edit(&writer, "action=set&type=string", "key=6b&old=61&value=62");
    assert!(server.run("GET k").text() == "b" && server.run("TTL k").integer() > 0);
    for (create, query, form, read, expect) in [
        ("SADD k a", "action=add&type=set", "item=62", "SCARD k", 2),
        ("SADD k a b", "action=remove&type=set", "item=62", "SCARD k", 1),
        ("HSET k a 1 b 2", "action=remove&type=hash", "item=62", "HLEN k", 1),
        ("HSET k a 1 b 2", "action=remove&type=hash", "item=62&old=31", "HLEN k", 2),
        ("ZADD k 1 a 2 b", "action=remove&type=zset", "item=62&old=31", "ZCARD k", 2),
        // 0.10000000000000001, as in Valkey's ZSCAN.
        ("ZADD k 0.1 a", "action=remove&type=zset", "item=61&old=302e3130303030303030303030303030303031", "ZCARD k", 0),
        ("ZADD k 1 a", "action=add&type=zset", "item=62&value=30", "ZRANK k b", 0),
        ("RPUSH k a", "action=set&type=list", "item=30&old=61&value=62", "LPOS k b", 0),
        ("RPUSH k b a", "action=remove&type=list", "item=30&old=61", "LLEN k", 2),
        ("XADD k 1-1 a a", "action=add&type=stream", "item=61&value=62", "XLEN k", 2),
        ("XADD k 1-1 a a", "action=remove&type=stream", "item=312d31", "XLEN k", 0),
        ("ARSET k 0 a b", "action=remove&type=array", "item=30", "ARCOUNT k", 1),
        ("VADD k VALUES 2 1 1 a", "action=remove&type=vectorset", "item=61", "VCARD k", 0),
    ] {
        server.run("DEL k");
        server.run(create);
        let answer = edit(&writer, query, &format!("key=6b&{form}"));
        assert_eq!(server.run(read).integer(), expect, "{query}: {answer}");
    }
}

#[test]
fn a_value_is_read_as_stored_unless_a_view_is_requested() {
    let server = Server::start(&[]);
    let console = console_of(&server, &[]);
    for line in ["XADD a 1-1 f v", "XADD a 2-1 f v", "GEOADD b 13.5 38.5 m", "ZADD c 1700000000000000 m"] {
        server.run(line);
    }
    for (query, expect) in [
        ("key=61", r#""rows":[["1-1""#),
        ("key=61&view=auto", r#""rows":[["2-1""#),
        ("key=62", r#"["place","score","member"]"#),
        ("key=62&view=geo", r#"["member","longitude","latitude","score"]"#),
        ("key=63&view=auto", r#"["place","score","member"]"#),
    ] {
        let answer = console.get(&format!("api/key?{query}"));
        assert!(answer.contains(expect), "{query}: {answer}");
    }
}

/// Counts what matches, and returns the path that deletes it.
fn counted(console: &Console, query: &str, form: &str) -> String {
    let answer = console.send("POST", &format!("api/delete?{query}"), form);
    let scope = answer.split(r#""scope":""#).nth(1).and_then(|rest| rest.split('"').next()).unwrap_or_default();
    format!("api/delete?{query}&confirm=yes&scope={scope}")
}

#[test]
fn a_deletion_reaches_only_the_primaries_that_were_counted() {
    let mut server = Server::start(&[]);
    server.run("HSET a f v");
    let replica = Builder::ours().replica_of(&server);
    wait::until("the key on the replica", || replica.run("DBSIZE").integer() == 1);
    let console = console_of(&server, &["--write"]);
    let count = |text: &str| console.get("api/state").matches(text).count();
    let sees = |node: &Server, role: &str| count(&format!(r#""place":"{}","role":"{role}""#, node.address())) == 1;
    wait::until("the replica on the page", || sees(&replica, "replica"));
    let requests = [("pattern=a", ""), ("pattern=f&type=hash", "key=61")];
    let paths = requests.map(|(query, form)| (counted(&console, query, form), form));
    server.kill();
    replica.run("REPLICAOF NO ONE");
    wait::until("the failover on the page", || count(r#""successor":""#) == 1);
    for (path, form) in paths {
        let answer = console.send("POST", &path, form);
        assert!(answer.contains("changed since the count"), "{path}: {answer}");
    }
    // Nothing says that the node which had the key is related to this primary.
    let answer = console.send("POST", "api/edit?action=delete&near=forgotten:1", "key=61");
    assert!(answer.contains("is not a monitored node"), "{answer}");
    assert_eq!(replica.run("DBSIZE").integer(), 1);
}

fn wait_for_role(console: &Console, node: &Server, role: &str) {
    let text = format!(r#""place":"{}","role":"{role}""#, node.address());
    wait::until(&text, || console.get("api/state").contains(&text));
}

fn sizes<const N: usize>(servers: [&Server; N]) -> [i64; N] {
    servers.map(|server| server.run("DBSIZE").integer())
}

#[test]
fn a_copy_and_its_source_are_separate_datasets() {
    let source = Server::start(&[]);
    source.run("MSET a 1 b 2");
    let copy = Builder::ours().replica_of(&source);
    copy.wait_for_sync();
    let [of_source, of_copy] = [&source, &copy].map(|server| console_of(server, &["--write"]));
    wait_for_role(&of_source, &copy, "replica");
    wait_for_role(&of_copy, &source, "primary");
    let path = counted(&of_copy, "pattern=*", "");
    copy.run("REPLICAOF NO ONE");
    // These do not wait for the next poll.
    of_copy.send("POST", &path, "");
    let answer = of_copy.send("POST", &format!("api/edit?action=delete&near={}", source.address()), "key=61");
    assert!(answer.contains("no longer a part of this dataset"), "{answer}");
    assert_eq!(sizes([&source, &copy]), [2, 2]);

    wait_for_role(&of_source, &copy, "primary");
    of_copy.send("POST", &counted(&of_copy, "pattern=a", ""), "");
    of_source.send("POST", &counted(&of_source, "pattern=b", ""), "");
    assert_eq!([&source, &copy].map(|server| server.run("RANDOMKEY").text()), ["a", "b"]);
    assert_eq!(sizes([&source, &copy]), [1, 1]);
}

#[test]
fn a_sentinel_with_two_names_needs_a_choice() {
    let [shop, forum] = [(); 2].map(|()| Server::start(&[]));
    let sentinel = Builder::ours().sentinel_of(&shop, 1);
    sentinel.run(&format!("SENTINEL MONITOR forum 127.0.0.1 {} 1", forum.port()));
    let console = console_of(&sentinel, &["--write"]);
    for server in [&shop, &forum] {
        server.run("SET a 1");
        wait_for_role(&console, server, "primary");
    }
    for (path, body) in [("delete?pattern=*", ""), ("edit?action=delete", "key=61"), ("run", "FLUSHALL")] {
        let answer = console.send("POST", &format!("api/{path}"), body);
        assert!(answer.contains("several datasets"), "{path}: {answer}");
    }
    console.send("POST", &counted(&console, "pattern=*&dataset=sentinel:myprimary", ""), "");
    assert_eq!(sizes([&shop, &forum]), [0, 1]);
}

#[test]
fn a_change_is_refused_on_other_data_at_the_same_address() {
    let mut server = Server::start(&["--save", ""]);
    server.run("SET a 1");
    let console = console_of(&server, &["--write"]);
    let keys = console.get("api/keys");
    let history = keys.split(r#""history":""#).nth(1).and_then(|rest| rest.split('"').next()).expect(&keys);
    let path = counted(&console, "pattern=*", "");
    server.kill_and_restart();
    server.run("SET a 1");
    console.send("POST", &path, "");
    let answer = console.send("POST", &format!("api/edit?action=delete&history={history}"), "key=61");
    assert!(answer.contains("may have other data"), "{answer}");
    assert_eq!(sizes([&server]), [1]);
}

/// A port that leads to the server, and increments the field `n` of `k` before each `EXEC`.
fn contended(server: SocketAddr) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let relay = move |mut client: TcpStream| -> io::Result<()> {
        let mut upstream = TcpStream::connect(server)?;
        let (mut from, mut to) = (upstream.try_clone()?, client.try_clone()?);
        thread::spawn(move || io::copy(&mut from, &mut to));
        let mut buffer = [0; 4096];
        while let len @ 1.. = client.read(&mut buffer)? {
            if buffer[..len].ends_with(b"EXEC\r\n") {
                let mut other = TcpStream::connect(server)?;
                other.write_all(b"HINCRBY k n 1\r\n")?;
                other.read_exact(&mut [0])?;
            }
            upstream.write_all(&buffer[..len])?;
        }
        Ok(())
    };
    thread::spawn(move || listener.incoming().flatten().for_each(|it| drop(thread::spawn(move || relay(it)))));
    port
}

#[test]
fn a_field_is_changed_while_other_fields_are_written() {
    let server = Server::start(&[]);
    server.run("HSET k a a");
    let console = Console::start(&[&contended(server.address()).to_string(), "--write"]);
    wait::until("the server on the page", || console.get("api/state").contains("\"state\":\"up\""));
    for (action, form, expect) in [
        ("set", "item=61&old=61&value=6262", [2, 0]),
        ("add", "item=62&value=61", [2, 1]),
        ("remove", "item=61&old=6262", [0, 1]),
    ] {
        let answer = console.send("POST", &format!("api/edit?action={action}&type=hash"), &format!("key=6b&{form}"));
        assert_eq!(["a", "b"].map(|field| server.run(&format!("HSTRLEN k {field}")).integer()), expect, "{answer}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn nothing_is_deleted_by_pattern_while_a_slot_moves_or_a_shard_is_down() {
    let mut cluster = Builder::ours().cluster(3, 0);
    let console = console_of(&cluster.nodes[0], &["--write"]);
    let up = || console.get("api/state").matches(r#""state":"up""#).count();
    wait::until("all shards", || up() == 3);
    let path = counted(&console, "pattern=*", "");
    // The key b is in slot 3300.
    cluster.nodes[0].run("SET b 1");
    cluster.nodes[0].run(&format!("CLUSTER SETSLOT 0 MIGRATING {}", cluster.nodes[1].cluster_id()));
    let answer = console.send("POST", &path, "");
    assert!(answer.contains("being migrated") && sizes([&cluster.nodes[0]]) == [1], "{answer}");
    cluster.nodes[2].kill();
    wait::until("the dead shard on the page", || up() == 2);
    for path in [&path, "api/delete?pattern=*"] {
        let expect = format!("The primary {} is unreachable", cluster.nodes[2].address());
        let answer = console.send("POST", path, "");
        assert!(answer.contains(&expect), "{path}: {answer}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_key_that_a_reshard_has_moved_is_listed_opened_and_edited() {
    let cluster = Builder::ours().cluster(3, 0);
    let [from, to] = [&cluster.nodes[0], &cluster.nodes[1]];
    from.run("SET b a");
    to.run(&format!("CLUSTER SETSLOT 3300 IMPORTING {}", from.cluster_id()));
    from.run(&format!("CLUSTER SETSLOT 3300 MIGRATING {}", to.cluster_id()));
    assert_eq!(from.run(&format!("MIGRATE 127.0.0.1 {} b 0 60000", to.port())).text(), "OK");
    let console = console_of(from, &["--write"]);
    wait::until("the key with its type", || console.get("api/keys").contains(r#""type":"string""#));
    console.send("POST", "api/edit?action=set&type=string", "key=62&old=61&value=6e6577");
    for answer in [console.get("api/key?key=62"), console.send("POST", "api/run", "GET b")] {
        assert!(answer.contains(r#""text":"new""#), "{answer}");
    }
}

#[test]
fn a_tls_port_suggests_the_flag() {
    let server = Builder::ours().tls().server();
    let mut process =
        program().arg(server.port().to_string()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(process.stderr.take().unwrap()).lines().next();
    process.kill().and_then(|()| process.wait()).unwrap();
    let line = line.unwrap().unwrap();
    assert!(line.contains("--tls"), "{line}");
}

#[test]
fn deleting_by_pattern_needs_write_a_pattern_and_a_confirmation() {
    let server = Server::start(&[]);
    server.run("MSET a1 1 a2 2 b 3");
    let (reader, writer) = (console_of(&server, &[]), console_of(&server, &["--write"]));
    let confirmed = counted(&writer, "pattern=a*", "");
    for (console, path, expect, left) in [
        (&reader, &*confirmed, "read-only", 3),
        (&writer, &confirmed.replace("a*", ""), "pattern is required", 3),
        (&writer, &format!("{confirmed}&db=one"), "must be an integer", 3),
        (&writer, "api/delete?pattern=a*", r#""count":2"#, 3),
        (&writer, "api/delete?pattern=a*&confirm=yes", "scope is required", 3),
        (&writer, &format!("{confirmed}&type=hash"), r#""count":0"#, 3),
        (&writer, &format!("{confirmed}&db=1"), r#""count":0"#, 3),
        (&writer, &confirmed, r#""count":2"#, 1),
    ] {
        let answer = console.send("POST", path, "");
        assert!(answer.contains(expect), "{path}: {answer}");
        assert_eq!(server.run("DBSIZE").integer(), left, "{path}");
    }
}

#[test]
fn the_users_acl_rules_apply_to_values_deletions_and_the_live_view() {
    let server = Server::start(&[]);
    server.run("MSET a open b hidden");
    server.run("ACL SETUSER app on >secret %R~a resetchannels &news +@all -monitor");
    let console = console_of(&server, &["--write", "--user", "app", "-a", "secret"]);
    assert!(console.get("api/download?type=string&key=61").ends_with("\r\n\r\nopen"));
    assert!(console.send("POST", "api/listen?source=channels&channel=news", "").starts_with("HTTP/1.1 200 "));
    for (pattern, count) in [("", 1), ("b", 0)] {
        let answer = console.get(&format!("api/largest?pattern={pattern}"));
        assert!(answer.starts_with("HTTP/1.1 200 ") && answer.matches(r#""id":"#).count() == count, "{answer}");
    }
    assert!(console.get("api/prefixes").contains(r#""refused":1"#));
    for (method, path) in [
        ("GET", "key?key=62"),
        ("GET", "value?type=string&key=62"),
        ("GET", "download?type=string&key=62"),
        ("POST", &counted(&console, "pattern=*", "")["api/".len()..]),
        ("POST", "listen?source=commands"),
        ("POST", "listen?source=channels&channel=other"),
    ] {
        let answer = console.send(method, &format!("api/{path}"), "");
        assert!(answer.contains("Permission denied by ACL") && !answer.contains("hidden"), "{path}: {answer}");
    }
    assert_eq!(server.run("DBSIZE").integer(), 2);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_live_view_does_not_read_a_message_beyond_its_limit() {
    let server = Server::start(&["--client-output-buffer-limit", "pubsub 0 0 0"]);
    let console = console_of(&server, &[]);
    let answer = console.send("POST", "api/listen?source=channels&channel=news", "");
    let id = answer.split(r#""id":""#).nth(1).and_then(|rest| rest.split('"').next()).expect(&answer);
    server.run(r#"EVAL "return redis.call('PUBLISH', 'news', string.rep('x', 33 * 2^20))" 0"#);
    let poll = || console.send("POST", &format!("api/feed?id={id}"), "");
    let answer = wait::until_some("the end of the view", || Some(poll()).filter(|it| !it.contains(r#""end":null"#)));
    assert!(answer.contains(r#""received":0"#), "{answer}");
}

#[test]
fn what_is_wrong_is_told_in_words() {
    if !is_ours() {
        return;
    }
    // A server that is away is waited for.
    let port = claim();
    let console = Console::start(&[&port.to_string()]);
    wait::until("the reason", || console.get("api/state").contains("connection refused"));
    assert!(console.get("api/keys").contains("No primary is reachable."));
    let server = Server::start(&["--requirepass", "right"]);
    let place = format!("127.0.0.1:{}", server.port());
    for (words, expect) in [
        (vec![place.as_str()], "a password is required"),
        (vec![place.as_str(), "-a", "wrong"], "wrong username or password"),
        (vec![place.as_str(), "-a", "right", "--port", &console.port.to_string()], "is already in use"),
    ] {
        let output = program().args(&words).output().expect("the console ends");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(said.contains(expect) && output.status.code() == Some(1), "{words:?}: {said}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_plan_is_a_picture_until_somebody_who_may_write_wants_it_done() {
    if !is_ours() {
        return;
    }
    let cluster = Builder::ours().cluster(3, 0);
    let place = |node: usize| format!("127.0.0.1:{}", cluster.nodes[node].port());
    let slots = || cluster.nodes[0].run("CLUSTER SLOTS");
    for words in [vec![place(0)], vec![place(0), "--write".to_owned()]] {
        let console = Console::start(&words.iter().map(String::as_str).collect::<Vec<_>>());
        let says = |text: &str| console.get("api/state").contains(text);
        let are_up = || console.get("api/state").matches("\"state\":\"up\",").count() == 3;
        wait::until("all nodes on the page", || are_up() && says("\"slots\":5462"));
        assert!(console.send("POST", "api/plan?kind=reshard&slots=0", "").contains("must be from 1 to 16384"));
        let before = slots();
        let wish = format!("api/plan?kind=reshard&slots=20&from={}&to={}", place(0), place(2));
        let answer = console.send("POST", &wish, "");
        assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");
        wait::until("the plan", || says("\"phase\":\"ready\"") && says("\"left\":20"));
        assert_eq!(slots(), before, "a plan alone changes nothing");
        let applied = console.send("POST", "api/apply", "");
        if words.len() == 1 {
            assert!(applied.contains("The console is read-only"), "{applied}");
            continue;
        }
        wait::until("its end", || says("\"phase\":\"done\"") && says("\"left\":0"));
        assert!(says(&format!("Slots migrated from {} to {}", place(0), place(2))));
        console.send("POST", "api/stop", "");
        assert!(says("\"plan\":null"));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_heaviest_keys_are_found() {
    if !is_ours() {
        return;
    }
    let server = Server::start(&[]);
    server.run("MSET a 1 b 2 c 3");
    server.run(&format!("SET large {}", "x".repeat(9000)));
    let console = Console::start(&[&server.port().to_string()]);
    wait::until("the server on the page", || console.get("api/state").contains("\"state\":\"up\""));
    let largest = console.get("api/largest");
    let names: Vec<&str> = largest.split("\"text\":\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert_eq!((names.len(), names[0]), (4, "large"), "{largest}");
    thread::scope(|scope| {
        let counted = scope.spawn(|| console.send("POST", "api/busiest", ""));
        wait::until("the server to count", || {
            server.run("GET b").text() == "2" && server.run("HOTKEYS GET") != Reply::Nil
        });
        (0..100).for_each(|_| drop(server.run("GET b")));
        let counted = counted.join().expect("an answer");
        assert!(counted.contains("\"text\":\"b\"") && counted.contains("\"seconds\":5"), "{counted}");
    });
    assert_eq!(server.run("HOTKEYS GET"), Reply::Nil, "what was counted is forgotten");
}

#[test]
fn a_server_shows_itself_to_whom_it_knows() {
    if !is_ours() {
        return;
    }
    let port = claim();
    let server = Server::start(&["--console-port", &port.to_string()]);
    server.run("ACL SETUSER reader on >secret ~* &* +@read +info +client|setname +client|no-touch");
    let log_in = |form: &str| {
        let head = format!("POST /login HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nContent-Length: {}", form.len());
        exchange(port, &format!("{head}\r\n\r\n{form}"))
    };
    let page = exchange(port, &format!("GET / HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n\r\n"));
    assert!(page.contains("<form method=post action=\"/login\">"), "{page}");
    assert!(log_in("user=reader&password=wrong").contains("Login failed: wrong username or password"));
    let inside = |answer: String| {
        let part = |name: &str| answer.split(name).nth(1).and_then(|rest| rest.split(';').next()).map(str::to_owned);
        (part("Path=").expect("a path"), part("Set-Cookie: ").expect("a cookie"))
    };
    let ask = |(room, cookie): &(String, String), method: &str, path: &str, body: &str| {
        let head =
            format!("{method} {room}{path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nCookie: {cookie}\r\nX-Console: 1");
        exchange(port, &format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
    };
    let reader = inside(log_in("user=reader&password=secret&write=on"));
    wait::until("the server on its page", || ask(&reader, "GET", "api/state", "").contains("\"state\":\"up\""));
    assert!(ask(&reader, "POST", "api/run", "SET a 1").contains("NOPERM"));
    let owner = inside(log_in("user=&password=&write=on"));
    assert!(ask(&(owner.0.clone(), reader.1.clone()), "GET", "", "").starts_with("HTTP/1.1 403 "));
    wait::until("the server on its page", || ask(&owner, "GET", "api/state", "").contains("\"state\":\"up\""));
    assert!(ask(&owner, "POST", "api/run", "SET a 1").contains("\"text\":\"OK\""));
    ask(&owner, "POST", "api/leave", "");
    assert!(ask(&owner, "GET", "api/state", "").starts_with("HTTP/1.1 403 "));
    assert_eq!(server.run("GET a").text(), "1");
    for revocation in ["SETUSER reader resetpass", "SETUSER reader off", "DELUSER reader"] {
        server.run("ACL SETUSER reader on >secret");
        let session = inside(log_in("user=reader&password=secret"));
        assert!(ask(&session, "GET", "api/state", "").starts_with("HTTP/1.1 200 "));
        assert!(ask(&session, "POST", "api/run", "SET a 2").contains("Log in again with Allow changes"));
        server.run(&format!("ACL {revocation}"));
        assert!(ask(&session, "GET", "api/state", "").starts_with("HTTP/1.1 403 "), "{revocation}");
    }
}
