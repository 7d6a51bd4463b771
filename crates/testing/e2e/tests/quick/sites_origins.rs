//! Active-active sites that start with data: which of them link, and which are refused as a copy.

use e2e::{Server, wait};

use crate::support::sites::{Sites, words};

const READS: [&str; 3] = ["GET price", "EXISTS deleted", "LLEN list"];
const CURRENT: [&str; 3] = ["20", "0", "1"];

fn fill(server: &Server) {
    ["MSET price 10 deleted v", "RPUSH list x"].iter().for_each(|line| drop(server.run(line)));
}

fn change(server: &Server) {
    wait::until("a site that serves", || !server.run("SET price 20").is_error());
    server.run("DEL deleted");
}

fn plain_server() -> Server {
    let server = Server::start(&[]);
    fill(&server);
    server.run("SAVE");
    server
}

fn boot_from(source: &Server, server: &mut Server) {
    std::fs::copy(source.file("dump.rdb"), server.file("dump.rdb")).unwrap();
    server.boot();
}

fn assert_refused(sites: &Sites, [one, other]: [usize; 2]) {
    for (from, to) in [(one, other), (other, one)] {
        let link = || sites.servers[from].info(&format!("site_peer_s{to}"));
        wait::until(link, || link().ends_with("Restart all nodes of one site without their data files"));
    }
    sites.servers[one].wait_for_info("site_state", "serving");
    assert_eq!(READS.map(|line| words(&sites.servers[one], line)), CURRENT);
}

/// The remedy that the refusal names.
fn restart_empty(sites: &mut Sites, at: usize) {
    sites.servers[at].kill();
    std::fs::remove_file(sites.servers[at].file("dump.rdb")).unwrap();
    sites.servers[at].boot();
    sites.sync();
    assert_eq!(READS.map(|line| words(&sites.servers[at], line)), CURRENT);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_second_site_from_the_same_dump_is_refused_by_all_until_it_starts_empty() {
    let Some(mut sites) = Sites::prepare(3, &["--save", ""]) else { return };
    let plain = plain_server();
    boot_from(&plain, &mut sites.servers[0]);
    change(&sites.servers[0]);
    sites.servers[1].boot();
    wait::until("the first exchange", || READS.map(|line| words(&sites.servers[1], line)) == CURRENT);
    sites.servers[0].shut_down("SAVE");
    sites.servers[0].boot();
    boot_from(&plain, &mut sites.servers[2]);
    [[0, 2], [1, 2]].into_iter().for_each(|pair| assert_refused(&sites, pair));
    sites.servers[2].wait_for_info("site_state", "serving");
    sites.servers[2].connect().expect("SET own v", "OK");
    let migrate = format!("MIGRATE 127.0.0.1 {} own 0 60000 COPY", sites.servers[0].port());
    sites.servers[2].connect().expect(&migrate, "OK");
    restart_empty(&mut sites, 2);
    assert_eq!(words(&sites.servers[2], "GET own"), "v");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_site_that_began_empty_refuses_a_copy_that_has_lost_its_metadata() {
    let Some(mut sites) = Sites::start(2, &["--save", ""]) else { return };
    fill(&sites.servers[0]);
    sites.sync();
    sites.servers[1].shut_down("SAVE");
    let mut plain = Server::prepare(&e2e::Program::ours(), &[]);
    boot_from(&sites.servers[1], &mut plain);
    plain.run("SAVE");
    change(&sites.servers[0]);
    boot_from(&plain, &mut sites.servers[1]);
    assert_refused(&sites, [0, 1]);
    restart_empty(&mut sites, 1);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_site_that_began_empty_and_one_from_a_snapshot_of_its_peer_link_with_adopted_data() {
    let Some(mut sites) = Sites::prepare(3, &["--save", ""]) else { return };
    let plain = plain_server();
    boot_from(&plain, &mut sites.servers[0]);
    sites.route(0, |_| true);
    sites.servers[1].add_arguments(&["--site-peers", ""]);
    sites.servers[1].boot();
    sites.servers[1].connect().expect("SET own v", "OK");
    sites.route(0, |to| to == 2);
    sites.route(1, |to| to == 2);
    wait::until("the first exchange", || words(&sites.servers[1], "LLEN list") == "1");
    sites.servers[0].connect().expect("SAVE", "OK");
    change(&sites.servers[0]);
    let [first, _, third] = &mut sites.servers[..] else { unreachable!() };
    boot_from(first, third);
    sites.heal();
    assert_eq!(READS.map(|line| words(&sites.servers[2], line)), CURRENT);
    assert_eq!(words(&sites.servers[2], "GET own"), "v");
}
