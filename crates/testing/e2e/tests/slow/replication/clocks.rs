//! Wrong wall clocks under `durability replicated`.

use e2e::{Builder, Members, Server, wait};

use crate::support::clock::{self, Shift};

const TWO_HOURS: i32 = 7_200;
const WRONG: &str = "from that of most witnesses";

/// Runs a command on the leader, which may be changing.
fn run(servers: &[&Server], line: &str) -> String {
    let attempt = |server: &&Server| server.connect().run_all(&[line]).ok()?.pop().filter(|reply| !reply.is_error());
    let leads = |server: &&&Server| server.info("durability_state") == "leading";
    wait::until_some(line, || servers.iter().filter(leads).find_map(attempt)).to_string()
}

fn write(servers: &[&Server], name: &str) {
    run(servers, &format!("SET {{a}}{name} 1 EX 3600"));
    run(servers, &format!("HSETEX {{a}}hash EX 3600 FIELDS 1 {name} 1"));
}

#[track_caller]
fn assert_kept(servers: &[&Server], name: &str) {
    for line in [format!("GET {{a}}{name}"), format!("HGET {{a}}hash {name}")] {
        assert_eq!(run(servers, &line), "\"1\"", "{line}");
    }
}

fn group() -> (Members, Vec<Shift>) {
    let mut group = Builder::ours().plan_members(3);
    let clocks = group.servers.iter_mut().map(|member| clock::shift(member, 0)).collect();
    group.servers.iter_mut().for_each(Server::boot);
    (group, clocks)
}

/// Restarts the only server that can lead with a clock that is ahead, and corrects that.
fn boot_ahead(primary: &mut Server) {
    write(&[primary], "early");
    primary.shut_down("SAVE");
    let clock = clock::shift(primary, TWO_HOURS);
    primary.boot();
    assert_kept(&[primary], "early");
    primary.wait_for_log(WRONG);
    assert_eq!(run(&[primary], "BLPOP {a}list 0.01"), "(nil array)");
    clock.set(0);
    run(&[primary], "SET {a}brief 1 PX 1");
    primary.wait_for_info("expired_keys", "1");
    assert_kept(&[primary], "early");
}

#[test]
fn a_primary_under_sentinel_that_boots_ahead_expires_nothing() {
    boot_ahead(&mut Builder::ours().durable().config("appendonly no").group(0, 3).servers[0]);
}

#[test]
fn a_cluster_primary_that_boots_ahead_expires_nothing() {
    let mut cluster = Builder::ours().durable().cluster(3, 0);
    let owner = cluster.owner("a");
    boot_ahead(&mut cluster.nodes[owner]);
}

#[test]
fn a_step_of_the_leaders_clock_costs_no_key() {
    for step in [TWO_HOURS, -TWO_HOURS] {
        let (group, clocks) = group();
        let (primary, servers) = (group.settle(), Vec::from_iter(&group.servers));
        write(&servers, "early");
        clocks[primary].set(step);
        assert_kept(&servers, "early");
        write(&servers, "late");
        assert_eq!(run(&servers, "BLPOP list 0.01"), "(nil array)");
        servers[primary].wait_for_log(WRONG);
        clocks[primary].set(0);
        servers[primary].wait_for_log("agrees with most witnesses");
        ["early", "late"].into_iter().for_each(|name| assert_kept(&servers, name));
    }
}

#[test]
fn keys_expire_when_all_clocks_step() {
    let (group, clocks) = group();
    let (primary, servers) = (group.settle(), Vec::from_iter(&group.servers));
    write(&servers, "early");
    clocks.iter().for_each(|clock| clock.set(TWO_HOURS));
    wait::until("the keys to expire", || run(&servers, "DBSIZE") == "(integer) 0");
    write(&servers, "late");
    assert_eq!(group.settle(), primary);
    assert!(servers.iter().all(|member| !member.log().contains(WRONG)));
}
