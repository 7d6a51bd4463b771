//! Active-active sites under crashes and cuts, and beside Valkey.

use e2e::workload::{Workload, foundation};
use e2e::{Builder, Program, Server, dataset, wait};

use crate::support::clock;
use crate::support::sites::{Sites, words};

#[test]
fn three_sites_end_equal_with_exact_counters_after_cuts_and_kills() {
    let arguments = ["--appendonly", "yes", "--appendfsync", "always", "--site-settle-time", "1"];
    let Some(mut sites) = Sites::start(3, &arguments) else { return };
    let mut workload = Workload::strict(39, |_| true).only(|form| !form.blocks());
    let mut total = 0;
    for round in 0..30_usize {
        let (site, draw) = (round % 3, round.wrapping_mul(0x9e37_79b9) >> 8);
        sites.route(site, |to| draw >> to & 1 == 1);
        for server in &sites.servers {
            let mut client = server.connect();
            client.pipeline(&Vec::from_fn(100, |_| workload.any().words)).unwrap();
            // The workload does not touch this database.
            client.expect("SELECT 9", "OK");
            let replies = client.pipeline(&vec![vec!["INCR", "total"]; 20]).unwrap();
            total += replies.iter().filter(|reply| !reply.is_error()).count() as i64;
        }
        match draw >> 4 & 3 {
            0 => drop(sites.servers[site].run("BGREWRITEAOF")),
            _ => sites.servers[(site + draw) % 3].kill_and_restart(),
        }
    }
    sites.heal();
    sites.settle();
    for server in &sites.servers {
        let mut client = server.connect();
        client.expect("SELECT 9", "OK");
        assert_eq!(client.run("INCRBY total 0").integer(), total);
    }
}

#[test]
fn valkey_follows_a_site_and_loads_its_files() {
    let Some(mut sites) = Sites::start(2, &["--appendonly", "yes", "--repl-diskless-sync-delay", "0"]) else { return };
    let elements = Vec::from_fn(100, |n| n.to_string());
    sites.servers[0].connect().pipeline(&foundation()).unwrap();
    sites.servers[0].run(&format!("RPUSH long {}", elements.join(" ")));
    sites.sync();
    let replica = Builder::of(&Program::valkey()).replica_of(&sites.servers[1]);
    for line in
        ["LINSERT long AFTER 9 x", "LINSERT long AFTER 95 y", "LREM long 0 50", "INCRBYFLOAT f 0.1", "SET t v EX 900"]
    {
        sites.servers[0].run(line);
    }
    sites.sync();
    dataset::wait_until_equal(&sites.servers[1], &replica);
    assert_eq!(words(&replica, "LINDEX long 10"), "x");
    sites.servers[1].shut_down("SAVE");
    let directory = sites.servers[1].folder().to_str().unwrap();
    for appendonly in ["no", "yes"] {
        let valkey = Server::start_program(&Program::valkey(), &["--dir", directory, "--appendonly", appendonly]);
        dataset::assert_equal(&sites.servers[0], &valkey);
    }
}

#[test]
fn a_site_with_a_skewed_clock_exchanges_nothing_until_it_is_corrected() {
    let Some(mut sites) = Sites::start(2, &["--appendonly", "yes"]) else { return };
    let _slow = clock::shift(&mut sites.servers[1], -120);
    sites.servers[1].kill_and_restart();
    for (at, server) in sites.servers.iter().enumerate() {
        server.run(&format!("SET from{at} v"));
        wait::until("a refused clock", || server.info(&format!("site_peer_s{}", 1 - at)).contains("a minute off"));
    }
    for (at, server) in sites.servers.iter().enumerate() {
        assert_eq!([words(server, "SITE WAIT 600"), words(server, "KEYS *")], ["0".to_owned(), format!("from{at}")]);
    }
    sites.servers[1].shut_down("NOSAVE");
    let _tolerable = clock::shift(&mut sites.servers[1], -30);
    sites.servers[1].boot();
    sites.sync();
    // A write wins over what its site has seen, whatever the clocks say.
    sites.servers[1].run("SET from0 later");
    sites.sync();
    assert_eq!(words(&sites.servers[0], "MGET from0 from1"), "later v");
}

/// A write that escapes its intent leaves the peer different.
#[test]
fn the_writes_of_every_spec_reach_the_peer() {
    // Some specs would build values of 512 MB.
    let Some(sites) = Sites::start(2, &["--proto-max-bulk-len", "1mb"]) else { return };
    sites.servers.iter().for_each(|server| server.connect().expect("DEBUG SET-ACTIVE-EXPIRE 0", "OK"));
    let mut client = sites.servers[0].connect();
    let mut names = |category: &str| -> Vec<String> {
        client.run(&format!("ACL CAT {category}")).items().iter().map(e2e::Reply::text).collect()
    };
    let (mut writes, blocking) = (names("write"), names("blocking"));
    writes.retain(|name| !blocking.contains(name) && name != "migrate");
    let groups = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../data/commands/src")).unwrap();
    let files = groups.flatten().filter_map(|group| group.path().read_dir().ok()).flatten().flatten();
    for path in files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|it| it == "md")) {
        println!("{}", path.display());
        for transcript in std::fs::read_to_string(&path).unwrap().split("```transcript").skip(1) {
            let is_write = |line: &&str| writes.contains(&line.split(' ').next().unwrap().to_lowercase());
            let lines = transcript.lines().filter_map(|line| line.strip_prefix("> ")).filter(is_write);
            lines.for_each(|line| drop(client.run(line)));
            sites.sync();
            client.expect("SITE FLUSH", "OK");
        }
    }
}
