//! Member mode: a Sentinel that its server configures.

use std::assert_matches;

use config::{Endpoint, GroupList};
use sentinel::member::{Membership, View};

use crate::universe::{Universe, server_at};

fn at(number: u8) -> Endpoint {
    Endpoint::parse(&format!("10.0.0.{number}:6379")).unwrap()
}

/// The membership of the first of these servers.
fn membership(numbers: &[u8], primary: u8) -> Membership {
    Membership {
        list: GroupList { name: "shop".to_owned(), members: numbers.iter().copied().map(at).collect() },
        address: at(numbers[0]),
        down_after_ms: 2_000,
        password: None,
        context: Default::default(),
        view: Some(View { primary: at(primary), epoch: 0 }),
        members: numbers.iter().map(|number| (at(*number), None)).collect(),
        is_retiring: false,
    }
}

fn started() -> Universe {
    let mut universe = Universe::new(1, "", 1).with_servers(2);
    universe.start_all();
    universe.set_membership(0, &membership(&[1, 2, 3], 1));
    universe.run(3_000);
    universe
}

fn with_roster() -> Universe {
    let mut universe = started();
    for (number, state) in [(1, "leading"), (2, "following"), (3, "following")] {
        universe.server(number).extra_info =
            format!("durability_state:{state}\r\ndurability_version:3\r\ndurability_member:1\r\n");
    }
    universe.run(11_000);
    universe
}

#[test]
fn the_quorum_and_the_timeout_follow_the_membership() {
    let mut universe = started();
    let settings = |it: &mut Universe| ["quorum", "down-after-milliseconds"].map(|name| it.field(0, "shop", name));
    assert_eq!(settings(&mut universe), ["2", "2000"].map(|it| Some(it.to_owned())));
    universe.set_membership(0, &Membership { down_after_ms: 700, ..membership(&[1, 2, 3, 4, 5], 1) });
    assert_eq!(settings(&mut universe), ["3", "700"].map(|it| Some(it.to_owned())));
}

#[test]
fn before_the_first_roster_only_its_server_changes_the_primary() {
    let mut universe = started();
    assert_matches!(universe.sentinel(0, "FAILOVER shop"), resp::Value::Error(_));
    universe.server(3).primary = Some(server_at(2));
    universe.run(60_000);
    universe.kill(1);
    universe.run(60_000);
    assert!(universe.servers.values().all(|server| server.orders.is_empty()), "{}", universe.story());
    universe.set_membership(0, &membership(&[1, 2, 3], 2));
    assert_eq!(universe.primary_of(0, "shop").as_deref(), Some("10.0.0.2"));
}

#[test]
fn a_running_sentinel_that_does_not_answer_is_named() {
    let (mut universe, mut given) = (started(), membership(&[1, 2, 3], 1));
    let unreached = |it: &Universe| it.nodes[0].machine.as_ref().unwrap().member_status().unwrap().unreached;
    given.members[1].1 = Some("b".repeat(40));
    universe.set_membership(0, &given);
    universe.run_until(10_000, |it| unreached(it) == [at(2)]);
    universe.set_membership(0, &membership(&[1, 2, 3], 1));
    assert!(unreached(&universe).is_empty());
}

#[test]
fn only_an_unlisted_server_is_forgotten_when_it_is_down() {
    let mut universe = started();
    [2, 3].into_iter().for_each(|number| universe.kill(number));
    universe.set_membership(0, &membership(&[1, 2, 4], 1));
    universe.run(10_000);
    let is_known = [2, 3].map(|number| universe.replica_field(0, "shop", &at(number).to_string(), "flags").is_some());
    assert_eq!(is_known, [true, false], "{}", universe.story());
}

#[test]
fn the_file_of_a_standby_is_rewritten_only_if_it_lacks_the_list() {
    for name in ["shop", ""] {
        let mut universe = with_roster();
        universe.set_membership(0, &membership(&[1, 2, 4], 1));
        universe.server(3).extra_info = format!("group_name:{name}\r\ngroup_state:unlisted\r\n");
        universe.server(3).primary = Some(server_at(2));
        universe.run_until(600_000, |it| it.servers[&server_at(3)].primary == Some(server_at(1)));
        assert_eq!(universe.servers[&server_at(3)].rewrites, usize::from(name.is_empty()), "{}", universe.story());
    }
}

#[test]
fn an_empty_server_at_a_listed_address_gets_orders_only_as_a_member() {
    let mut universe = started();
    universe.server(1).extra_info =
        "durability_state:leading\r\ndurability_version:3\r\ndurability_member:1\r\n".to_owned();
    // Its own list omits this member.
    let mut without = membership(&[1, 2, 3], 1);
    without.members.pop();
    universe.set_membership(0, &without);
    universe.stop(3);
    universe.server(3).restart_empty();
    universe.server(3).extra_info = "group_name:shop\r\n".to_owned();
    universe.run(60_000);
    assert!(universe.servers[&server_at(3)].orders.is_empty(), "{}", universe.story());
    universe.set_membership(0, &membership(&[1, 2, 3], 1));
    universe.run_until(60_000, |it| it.server(3).primary == Some(server_at(1)));
}

#[test]
fn a_primary_that_is_leaving_is_replaced_by_its_own_sentinel() {
    for (own, listed, is_replaced) in [(1, [1, 2, 3], false), (2, [2, 3, 4], false), (1, [2, 3, 4], true)] {
        let mut universe = with_roster();
        universe.set_membership(0, &Membership { address: at(own), ..membership(&listed, 1) });
        universe.run(20_000);
        assert_eq!(universe.any_heard("+try-failover", 0), is_replaced, "{}", universe.story());
    }
}

#[test]
fn sentinels_that_have_lost_different_primaries_of_one_epoch_agree_on_one() {
    let mut universe = with_roster();
    for (killed, named, expected) in [(3, 2, 1), (1, 2, 2), (2, 1, 2)] {
        universe.kill(killed);
        universe.run(5_000);
        universe.hello(0, &format!("10.0.0.3,26379,{},0,shop,10.0.0.{named},6379,0", "c".repeat(40)));
        assert_eq!(universe.primary_of(0, "shop"), Some(format!("10.0.0.{expected}")), "{}", universe.story());
    }
}

#[test]
fn a_failover_ends_if_the_promoted_member_fails() {
    assert_failover_ends_after(|it| it.kill(2));
}

#[test]
fn a_failover_ends_if_the_promoted_member_leaves_the_lead_to_another() {
    assert_failover_ends_after(|it| {
        it.server(2).extra_info = "durability_state:outside\r\ndurability_version:4\r\n".into();
    });
}

fn assert_failover_ends_after(event: fn(&mut Universe)) {
    let mut universe = with_roster();
    (universe.server(2).priority, universe.server(3).loses_orders) = (1, 100);
    universe.kill(1);
    universe.run(3_000);
    assert!(universe.sentinel(0, "FAILOVER shop").is_ok());
    universe.run_until(10_000, |it| it.any_heard("+promoted-slave", 0));
    event(&mut universe);
    assert!(!universe.any_heard("+switch-master", 0));
    universe.run_until(5_000, |it| it.any_heard("+switch-master", 0));
}

#[test]
fn a_stalled_primary_without_its_witnesses_is_down_unless_this_one_is_missing_too() {
    for (up, can_save, flags) in [(1, true, "s_down,master"), (2, true, "master"), (1, false, "master")] {
        let mut universe = started();
        universe.nodes[0].disk_is_full = !can_save;
        for (number, state) in [(1, "stalled"), (2, "following")] {
            universe.server(number).extra_info = format!(
                "durability_state:{state}\r\ndurability_version:3\r\ndurability_member:1\r\n\
                 durability_witnesses:3\r\ndurability_witnesses_up:{up}\r\n"
            );
        }
        universe.run(30_000);
        assert_eq!(universe.field(0, "shop", "flags").as_deref(), Some(flags), "{up} {can_save}");
    }
}
