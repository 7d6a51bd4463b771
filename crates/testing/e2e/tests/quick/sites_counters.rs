//! Counters that many writers have incremented.

use e2e::{Server, dataset, wait};

use crate::support::sites::{INCREMENTS, Sites, increment, splices, words};

const ARGUMENTS: [&str; 6] = ["--appendonly", "yes", "--site-settle-time", "0", "--repl-diskless-sync-delay", "0"];

/// Each promotion is a new writer.
fn age(sites: &Sites, terms: usize) {
    for term in 0..terms {
        let server = &sites.servers[term % sites.servers.len()];
        server.connect().expect(&format!("REPLICAOF 127.0.0.1 {}", server.port()), "OK");
        server.connect().expect("REPLICAOF NO ONE", "OK");
        increment(server);
    }
    sites.sync();
    sites.settle();
}

/// The bytes that an increment of each type adds to each site's journal, and to the first site's links.
fn costs(sites: &Sites) -> Vec<u64> {
    let read = || {
        let offsets = sites.servers.iter().map(|server| server.info("master_repl_offset"));
        Vec::from_iter(offsets.chain([sites.servers[0].info("site_sent_bytes")]).map(|it| it.parse::<u64>().unwrap()))
    };
    // The least of several leaves out the ledger, which is journaled twice a second.
    let samples = (0..5).map(|_| {
        let before = read();
        increment(&sites.servers[0]);
        assert_eq!(sites.servers[0].run("SITE WAIT 0").integer(), sites.servers.len() as i64 - 1);
        Vec::from_iter(read().into_iter().zip(before).map(|(after, before)| after - before))
    });
    samples.reduce(|least, next| least.into_iter().zip(next).map(|(a, b)| a.min(b)).collect()).unwrap()
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_increment_journals_and_sends_as_much_after_many_terms() {
    let Some(mut sites) = Sites::start(3, &ARGUMENTS) else { return };
    age(&sites, 3);
    let young = costs(&sites);
    age(&sites, 90);
    let primary = sites.servers[1].port().to_string();
    let replica = Server::start(&["--site-name", "s1", "--replicaof", "127.0.0.1", &primary]);
    replica.wait_for_sync();
    wait::until(
        || format!("costs like {young:?}, not {:?}", costs(&sites)),
        || costs(&sites).iter().zip(&young).all(|(old, young)| *old < 2 * young),
    );

    // The replica and the AOF have every run: a full exchange with either changes nothing.
    dataset::wait_until_equal(&sites.servers[1], &replica);
    let count = words(&sites.servers[0], "GET visits");
    sites.servers[2].kill_and_restart();
    replica.connect().expect("REPLICAOF NO ONE", "OK");
    sites.servers[1] = replica;
    sites.heal();
    sites.servers.iter().for_each(increment);
    sites.servers[1..].iter().for_each(|server| server.connect().expect("SITE RESYNC s0", "OK"));
    sites.sync();
    assert_eq!(words(&sites.servers[0], "GET visits"), (count.parse::<u64>().unwrap() + 3).to_string());
}

#[test]
fn a_delete_cancels_the_runs_that_a_concurrent_increment_leaves_out() {
    let Some(sites) = Sites::start(2, &ARGUMENTS) else { return };
    age(&sites, 8);
    increment(&sites.servers[0]);
    sites.sync();
    sites.route(1, |_| true);
    sites.servers[1].connect().expect("DEL visits totals ranks", "(integer) 3");
    increment(&sites.servers[0]);
    sites.servers[0].connect().expect("SITE WAIT 0", "(integer) 1");
    sites.heal();
    let found = ["GET visits", "HGET totals sum", "ZSCORE ranks a"].map(|line| words(&sites.servers[1], line));
    assert_eq!(found, ["1", "0.5", "2"]);
}

#[test]
fn splices_begin_at_once_after_a_promotion() {
    let Some(sites) = Sites::start(2, &ARGUMENTS) else { return };
    age(&sites, 12);
    let server = &sites.servers[0];
    for line in
        ["CONFIG SET site-settle-time 3600", &format!("REPLICAOF 127.0.0.1 {}", server.port()), "REPLICAOF NO ONE"]
    {
        server.connect().expect(line, "OK");
    }
    let before = splices(server);
    increment(server);
    assert_eq!(splices(server), before + INCREMENTS.len());
}
