//! The files of releases that can no longer run beside this one. `fixtures/README.md` lists what they hold.

use std::fs;
use std::path::Path;
use std::process::Command;

use e2e::{Builder, Server, wait};
use statefile::Envelope;

use crate::support::admits;
use crate::support::sites::{Sites, increment, words};

fn copy(fixture: &str, server: &Server) {
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(fixture).join(".");
    assert!(Command::new("cp").arg("-R").arg(from).arg(server.folder()).status().unwrap().success());
}

/// Starts and links the two sites of a release, from their AOFs or their snapshots.
fn open_sites(release: &str, has_aof: &str, arguments: &[&str]) -> Option<Sites> {
    let mut sites = Sites::prepare(2, &[&["--appendonly", has_aof, "--site-settle-time", "0"], arguments].concat())?;
    for (at, server) in sites.servers.iter_mut().enumerate() {
        copy(&format!("sites-{release}/s{at}"), server);
        server.boot();
    }
    sites.sync();
    sites.servers.iter().for_each(|server| server.wait_for_info("site_state", "serving"));
    Some(sites)
}

fn run(server: &Server, lines: &str) {
    lines.split("; ").for_each(|line| assert!(!server.run(line).is_error(), "{line}"));
}

#[test]
fn sites_of_0_5_merge_their_counters_and_unsettled_deletions() {
    const READS: [&str; 8] = [
        "GET visits",
        "HGET totals sum",
        "ZSCORE ranks a",
        "GET reset",
        "EXISTS gone",
        "SORT_RO set ALPHA",
        "HKEYS hash",
        "LRANGE list 0 -1",
    ];
    for has_aof in ["yes", "no"] {
        let Some(sites) = open_sites("0.5.0", has_aof, &[]) else { return };
        let read = || READS.map(|line| words(&sites.servers[1], line));
        assert_eq!(read(), ["31", "1.5", "3", "1", "0", "c", "c", "b c"]);
        sites.cut();
        sites.servers.iter().for_each(increment);
        run(&sites.servers[0], "DEL reset set hash; LPOP list");
        run(&sites.servers[1], "INCRBY reset 2; SADD set a; HSET hash a 4");
        sites.heal();
        assert_eq!(read(), ["33", "2.5", "7", "2", "0", "a", "a", "c"]);
    }
}

/// `CONFIG REWRITE` has stored `site-json-folding no` on a site that was prepared for a downgrade.
#[test]
fn sites_of_0_6_merge_and_fold_their_edited_documents() {
    for has_aof in ["yes", "no"] {
        let arguments = ["--site-json-folding", "no", "--rdbcompression", "no"];
        let Some(sites) = open_sites("0.6.0", has_aof, &arguments) else { return };
        let read = || words(&sites.servers[1], "JSON.GET doc");
        assert_eq!(read(), r#"{"n":7,"list":[2,3],"text":"ab","old":[],"new":true}"#);
        assert_eq!(words(&sites.servers[1], "KEYS *"), "doc");
        // An unfolded document keeps its original text, with the member that was deleted.
        for server in &sites.servers {
            server.connect().expect("SAVE", "OK");
            assert_eq!(memchr::memmem::find(&fs::read(server.file("dump.rdb")).unwrap(), b"passport"), None);
        }
        sites.cut();
        run(&sites.servers[0], "JSON.NUMINCRBY doc $.n 8; JSON.DEL doc $.new; JSON.ARRINSERT doc $.list 1 9");
        run(&sites.servers[1], "JSON.NUMINCRBY doc $.n 16; JSON.ARRAPPEND doc $.old 1; JSON.ARRPOP doc $.list");
        sites.heal();
        assert_eq!(read(), r#"{"n":31,"list":[2,9],"text":"ab","old":[1]}"#);
    }
}

/// Replaces the ports in the names and texts of a member's state files.
fn move_ports(member: &Server, ports: &[(u16, u16)]) {
    let moved = |text: &str| -> String {
        let new_port = |word: &str| ports.iter().find(|(old, _)| word.parse() == Ok(*old)).map(|it| it.1.to_string());
        let words = text.as_bytes().chunk_by(|a, b| a.is_ascii_alphanumeric() && b.is_ascii_alphanumeric());
        words.map(|word| str::from_utf8(word).unwrap()).map(|word| new_port(word).unwrap_or(word.to_owned())).collect()
    };
    let paths: Vec<_> = fs::read_dir(member.folder()).unwrap().map(|entry| entry.unwrap().path()).collect();
    for path in paths.iter().filter(|path| path.is_file()) {
        let text = fs::read_to_string(path).unwrap();
        let name = text.split(' ').next().unwrap().to_owned().leak();
        let envelope = Envelope { name, version: 1 };
        let text = envelope.open(text.as_bytes()).map_or_else(|_| moved(&text), |body| envelope.seal(&moved(body)));
        fs::remove_file(path).unwrap();
        fs::write(member.file(&moved(path.file_name().unwrap().to_str().unwrap())), text).unwrap();
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_group_of_0_6_resumes_with_its_shared_configuration() {
    e2e::rubellite_only!("groups");
    const PORTS: [u16; 3] = [9861, 9862, 9863];
    let mut group = Builder::ours().shared("between").plan_members(3);
    let list = group.list().replace(e2e::sentinels::NAME, "shop");
    let ports = PORTS.into_iter().zip(group.servers.iter().map(Server::port));
    let ports: Vec<_> = ports.flat_map(|(old, new)| [(old, new), (old + 20_000, new + 20_000)]).collect();
    for (server, port) in group.servers.iter_mut().zip(PORTS) {
        copy(&format!("group-0.6.0/{port}"), server);
        move_ports(server, &ports);
        server.add_arguments(&["--group", &list]);
        server.boot();
    }
    let primary = &group.servers[group.settle()];
    assert_eq!(words(primary, "GET key"), "stored");
    for server in &group.servers {
        assert_eq!(server.info("maxmemory_policy"), "allkeys-lfu");
        assert!(
            admits(server, "app", "secret") && !admits(server, "app", "revoked") && !admits(server, "gone", "secret")
        );
    }
    primary.connect().expect("ACL SETUSER app >later", "OK");
    for server in &group.servers {
        wait::until("the new password", || admits(server, "app", "later"));
        assert!(admits(server, "app", "secret"));
    }
}
