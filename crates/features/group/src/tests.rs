//! The decisions of one member, from the answers of the addresses `a:1`, `b:1` and `c:1`.

use config::{Endpoint, GroupList};
use roster::GroupId;
use sentinel::member::View;

use crate::*;

fn at(host: &str) -> Endpoint {
    Endpoint { host: host.into(), port: 1 }
}

/// A history in which each letter stands for an ID.
fn chain(text: &str) -> Box<journal::History> {
    let long = text.chars().map(|it| it.to_string().repeat(if it.is_alphabetic() { 40 } else { 1 }));
    Box::new(journal::History::parse(String::from_iter(long).as_bytes()).expect("a history"))
}

fn list(hosts: &str) -> GroupList {
    GroupList { name: "shop".into(), members: hosts.split(' ').map(at).collect() }
}

/// An empty primary without a roster. The host is one hexadecimal digit.
fn blank(host: &str) -> Report {
    Report {
        run_id: host.repeat(40),
        list: list("a b c"),
        version: 0,
        is_dissolving: false,
        is_loading: false,
        is_damaged: false,
        is_standalone: false,
        omits_save_points: false,
        is_rewriting: false,
        holds: Holds::Nothing,
        lineage: None,
        offset: 0,
        history: chain(host),
        upstream: None,
        is_linked: false,
        is_refusing: false,
        roster: None,
        leads: false,
        is_current: false,
        has_joined: false,
        sentinel: Some(SentinelReport { id: host.repeat(40), view: None, is_watching: false, ready: Vec::new() }),
    }
}

fn with_data(host: &str) -> Report {
    Report { holds: Holds::Data, ..blank(host) }
}

/// It and its Sentinel are attached to `primary`.
fn attached(host: &str, primary: &str) -> Report {
    let view = Some(View { primary: at(primary), epoch: 0 });
    let sentinel =
        Some(SentinelReport { id: host.repeat(40), view, is_watching: true, ready: list("a b c d e").members });
    let upstream = (host != primary).then(|| at(primary));
    Report { is_linked: upstream.is_some(), upstream, sentinel, history: chain(primary), ..blank(host) }
}

/// A member of the roster with this version, which `primary` leads.
fn serving(host: &str, primary: &str, version: u64) -> Report {
    let roster = Some(KnownRoster { group: GroupId::named(b"shop"), rank: (1, version) });
    let (lineage, leads) = (roster.map(|roster| roster.group), host == primary);
    Report { roster, lineage, leads, holds: Holds::Data, is_current: true, has_joined: true, ..attached(host, primary) }
}

fn own(report: &Report) -> Own {
    Own {
        report: report.clone(),
        is_busy: false,
        roster_group: report.roster.map(|roster| roster.group),
        is_in_sync: report.roster.is_some(),
        seats: Vec::new(),
        impaired: Vec::new(),
        cannot_relay: false,
        is_replicated: true,
        is_switched_off: false,
    }
}

fn started(address: Option<&str>) -> Member {
    Member::new(Some(Stored { address: address.map(at), ..Stored::new(list("a b c")) }))
}

/// Polls until newer lists are known too. Each report answers at the host of its run ID, and other hosts are down.
fn decide(member: &mut Member, own: &Own, others: &[Report]) -> Decision {
    decide_from(0, member, own, others)
}

fn decide_from(start: u64, member: &mut Member, own: &Own, others: &[Report]) -> Decision {
    let mut decision = Decision::default();
    for now in [start, start + 1_000, start + 2_000] {
        for address in member.due(now, decision.list.as_ref().unwrap_or(&own.report.list)) {
            let report = others.iter().chain([&own.report]).find(|it| it.run_id.as_bytes().starts_with(&address.host));
            member.answered(&address, report.map_or(Answer::Unreachable, |it| Answer::Report(Box::new(it.clone()))));
        }
        decision = member.decide(now, own);
    }
    decision
}

/// The decision of a new member with the first report.
fn first(reports: &[Report]) -> Decision {
    decide(&mut started(None), &own(&reports[0]), &reports[1..])
}

#[track_caller]
fn assert_waits(it: Decision, reason: Reason, hosts: &[&str]) {
    assert_eq!((it.status.reason, it.status.concerned), (Some(reason), hosts.iter().copied().map(at).collect()));
    assert!(it.waits && !it.may_found && it.step.is_none(), "{:?}", it.step);
}

#[test]
fn founding_waits_for_every_member_and_says_for_which() {
    assert_waits(first(&[blank("a"), blank("b")]), Reason::Unreachable, &["c"]);
    let differing = Report { list: list("a c d"), ..blank("c") };
    assert_waits(first(&[blank("a"), blank("b"), differing]), Reason::ListsDiffer, &["c"]);
    let loading = Report { is_loading: true, ..blank("c") };
    assert_waits(first(&[blank("b"), blank("a"), loading]), Reason::Loading, &["c"]);
    assert_waits(first(&[blank("a"), with_data("b"), with_data("c")]), Reason::SeveralWithData, &["b", "c"]);
    assert_waits(first(&[blank("d"), blank("a"), blank("b"), blank("c")]), Reason::NotListed, &[]);
}

/// The decision of a member whose peers answer `INFO` with these versions and reports.
fn decide_among(own: &Own, others: [(&str, Report); 2]) -> Decision {
    let mut member = started(None);
    let all = Vec::from_iter([("0.10.0", own.report.clone())].into_iter().chain(others));
    member.decide(0, own);
    for address in member.due(0, &own.report.list) {
        let (version, report) = all.iter().find(|(_, it)| it.run_id.as_bytes().starts_with(&address.host)).unwrap();
        let info = format!("# Server\r\nrubellite_version:{version}\r\n\r\n# Group\r\ngroup_report:{report}\r\n");
        member.answered(&address, driver::answer(Ok(resp::Value::Bulk(info.into_bytes()))));
    }
    member.decide(0, own)
}

#[test]
fn a_member_of_an_old_release_is_named_and_counts_as_silent() {
    let among = |report: Report, b, version, c| decide_among(&own(&report), [("0.9.0", b), (version, c)]);
    assert_eq!(among(blank("a"), blank("b"), "0.9.0", blank("c")).status.state, State::Founding);
    for old in [blank("c"), with_data("c"), serving("c", "c", 1)] {
        assert_waits(among(blank("a"), blank("b"), "0.8.0", old), Reason::OldRelease, &["c"]);
    }
    // A member keeps its role and serves, whether the old one is its replica or its primary.
    for primary in ["a", "c"] {
        let it = among(serving("a", primary, 1), serving("b", primary, 1), "0.8.0", serving("c", primary, 1));
        assert_eq!((it.status.reason, it.status.primary), (Some(Reason::OldRelease), Some(at(primary))));
        assert!(!it.waits && it.step.is_none());
    }
    assert!(Reason::OldRelease.text().ends_with(&discovery::release::advice()));
}

#[test]
fn the_founder_has_the_data_or_else_the_lowest_address() {
    assert_eq!(first(&[blank("c"), blank("a"), blank("b")]).step, Some(Step::Follow(at("a"))));
    assert_eq!(first(&[blank("a"), with_data("b"), blank("c")]).step, Some(Step::Follow(at("b"))));
    // The first founder has lost its disk.
    let copy = Report { holds: Holds::Data, ..attached("b", "a") };
    assert_eq!(first(&[copy, blank("a"), blank("c")]).step, Some(Step::Promote));
}

#[test]
fn a_replica_accepts_a_founder_that_has_lost_its_replication_id_but_not_its_data() {
    let history = chain("e");
    let replica = Report { holds: Holds::Data, is_linked: false, is_refusing: true, history, ..attached("b", "a") };
    let beside = |founder| first(&[replica.clone(), founder, blank("c")]);
    let it = beside(with_data("a"));
    assert_eq!((it.founder, it.step), (Some("a".repeat(40)), None));
    assert_eq!(first(&[replica.clone(), with_data("a")]).founder, None, "the third member may have the data");
    for holds in [Holds::Nothing, Holds::Clients] {
        let it = beside(Report { holds, ..blank("a") });
        assert_eq!((it.founder, it.step), (Some("b".repeat(40)), Some(Step::Promote)), "{holds:?}");
    }
    // The replica has yet to find that its primary has restarted empty.
    let emptied = Report { holds: Holds::Clients, ..blank("a") };
    assert_eq!(first(&[Report { is_refusing: false, ..replica }, emptied, blank("c")]).founder, None);
}

#[test]
fn the_first_roster_needs_every_replica_and_sentinel() {
    assert!(!first(&[attached("a", "a"), attached("b", "a"), blank("c")]).may_found);
    let decision = first(&[attached("a", "a"), attached("b", "a"), attached("c", "a")]);
    assert!(decision.may_found && decision.waits);
}

#[test]
fn wiped_members_found_nothing_beside_a_roster() {
    let survivor = Report { is_current: false, has_joined: false, is_linked: false, ..serving("c", "a", 3) };
    assert_waits(first(&[blank("a"), blank("b"), survivor]), Reason::NoPrimary, &[]);
    let joining = first(&[blank("a"), serving("b", "b", 3)]);
    assert_eq!((joining.step, joining.status.state), (Some(Step::Follow(at("b"))), State::Joining));
}

#[test]
fn only_the_leader_of_the_newest_roster_is_followed() {
    assert_eq!(first(&[serving("a", "a", 3), serving("b", "b", 4)]).step, Some(Step::Follow(at("b"))));
    assert_eq!(first(&[serving("b", "b", 4), serving("a", "a", 3)]).step, None);
    assert_eq!(first(&[blank("c"), serving("a", "a", 3), serving("b", "c", 4)]).step, None);
    let busy = Own { is_busy: true, ..own(&serving("a", "a", 3)) };
    assert_eq!(decide(&mut started(None), &busy, &[serving("b", "b", 4)]).step, None);
}

#[test]
fn a_member_is_joining_until_the_sentinels_could_fail_over_with_it() {
    let ready = |host, primary, hosts: &str| {
        let mut report = serving(host, primary, 3);
        report.sentinel.as_mut().unwrap().ready = hosts.split_terminator(' ').map(at).collect();
        assert_eq!(Report::parse(&report.to_string()).as_ref(), Some(&report));
        report
    };
    let mut member = started(None);
    let steps = [
        (["a", "a"], ["a b c", "a c"], State::Joining, "another Sentinel lacks it"),
        (["a", "a"], ["a b", "a b c"], State::Joining, "its Sentinel lacks another member"),
        (["a", "a"], ["a b c", "a b c"], State::Member, "all are ready"),
        (["a", "a"], ["a b", ""], State::Member, "another member has restarted"),
        (["b", "a"], ["a b c", "a b c"], State::Joining, "a Sentinel has missed the failover"),
        (["b", "b"], ["a b c", "a b c"], State::Member, "all have switched"),
    ];
    for (([primary, seen_by_c], [of_b, of_c], state, what), start) in steps.into_iter().zip((0..).step_by(3_000)) {
        let others = [ready("a", primary, "a b c"), ready("c", seen_by_c, of_c)];
        let decision = decide_from(start, &mut member, &own(&ready("b", primary, of_b)), &others);
        assert_eq!(decision.status.state, state, "{what}");
    }
}

#[test]
fn foreign_data_are_not_replaced() {
    assert_waits(first(&[with_data("a"), serving("b", "b", 3), serving("c", "b", 3)]), Reason::OtherData, &["a"]);
}

#[test]
fn a_replica_of_an_outside_primary_keeps_its_data() {
    let (replica, leader) = (Report { holds: Holds::Data, ..attached("a", "e") }, serving("b", "b", 3));
    assert_waits(first(&[replica.clone(), leader.clone(), serving("c", "b", 3)]), Reason::OtherData, &["a"]);
    let members = first(&[leader.clone(), replica.clone()]).members;
    assert_eq!(Vec::from_iter(members.into_iter().map(|(address, _)| address)), [at("b")]);
    // `e` is another name of the leader.
    let alias = Report { history: leader.history.clone(), ..replica };
    assert_eq!(first(&[alias, leader]).step, Some(Step::Follow(at("b"))));
}

#[test]
fn the_members_report_a_listed_server_with_foreign_data() {
    let status = |other| first(&[serving("b", "b", 3), serving("c", "b", 3), other]).status;
    let it = status(with_data("a"));
    assert_eq!((it.state, it.reason, it.concerned), (State::Member, Some(Reason::OtherData), vec![at("a")]));
    let former_primary = Report { lineage: Some(GroupId::named(b"shop")), ..with_data("a") };
    assert_eq!(status(former_primary).reason, None);
}

#[test]
fn running_servers_without_data_found_or_join_a_group() {
    let running = |host| Report { holds: Holds::Clients, ..blank(host) };
    assert_eq!(first(&["b", "a", "c"].map(running)).step, Some(Step::Follow(at("a"))));
    assert_eq!(first(&[blank("a"), blank("b"), running("c")]).step, Some(Step::Follow(at("c"))));
    assert_eq!(first(&[running("a"), with_data("b"), blank("c")]).step, Some(Step::Follow(at("b"))));
    assert_eq!(first(&[running("a"), serving("b", "b", 3)]).step, Some(Step::Follow(at("b"))));
    // The founder's first write has arrived before its next report.
    let it = first(&[Report { holds: Holds::Data, ..attached("a", "c") }, blank("b"), running("c")]);
    assert_eq!((it.status.state, it.step), (State::Founding, None));
}

#[test]
fn a_sentinel_that_stays_out_of_reach_is_reported() {
    let (mut member, own) = (started(Some("a")), own(&serving("a", "a", 3)));
    member.set_unreached(0, &[at("b")]);
    assert_eq!(decide(&mut member, &own, &[serving("b", "a", 3), serving("c", "a", 3)]).status.reason, None);
    member.set_unreached(4_000, &[at("b"), at("c")]);
    let it = member.decide(5_000, &own).status;
    assert_eq!((it.state, it.reason, it.concerned), (State::Member, Some(Reason::NoSentinel), vec![at("b")]));
    member.set_unreached(6_000, &[]);
    assert_eq!(member.decide(6_000, &own).status.reason, None);
}

#[test]
fn a_leader_whose_group_port_is_out_of_reach_is_reported() {
    let own = Own { cannot_relay: true, ..own(&serving("b", "a", 3)) };
    let it = decide(&mut started(Some("b")), &own, &[serving("a", "a", 3), serving("c", "a", 3)]).status;
    assert_eq!((it.reason, it.concerned), (Some(Reason::NoGroupPort), vec![at("a")]));
}

#[test]
fn a_standby_that_has_missed_a_failover_follows_the_leader_that_continues_its_history() {
    let standby = |primary: &str| Report { upstream: Some(at(primary)), is_linked: false, ..attached("d", "a") };
    let successor = Report { history: chain("b,c:9,a:5"), ..serving("b", "b", 4) };
    let step = |report: Report, others: &[Report]| decide(&mut Member::new(None), &own(&report), others).step;
    let running = [successor, blank("f")];
    assert_eq!(step(standby("a"), &running), Some(Step::Follow(at("b"))));
    assert_eq!(step(standby("e"), &running), Some(Step::Follow(at("b"))), "its primary has left the list");
    assert_eq!(step(standby("f"), &running), None, "it syncs from another server");
    assert_eq!(step(standby("b"), &running), None);
    let linked = |primary| Report { is_linked: true, ..standby(primary) };
    assert_eq!(step(linked("a"), &running), Some(Step::Follow(at("b"))), "its primary has lost power");
    assert_eq!(step(linked("a"), &[running[0].clone(), serving("a", "a", 3)]), None, "its primary answers");
    assert_eq!(step(linked("a"), &[serving("c", "a", 3)]), None, "there was no failover");
    assert_eq!(step(linked("e"), &running), None, "it has a link to another server");
    assert_eq!(step(Report { upstream: None, ..standby("a") }, &running), None, "it was promoted");
    let chained = Report { is_linked: true, ..standby("c") };
    assert_eq!(step(chained, &[serving("a", "a", 3), serving("c", "a", 3)]), Some(Step::Follow(at("a"))));
    assert_eq!(step(standby("a"), &[serving("b", "b", 4)]), None, "the group was founded again");
}

#[test]
fn only_a_replica_that_is_certainly_unlisted_announces_itself() {
    let members = ["a", "b", "c"].map(|host| serving(host, "a", 3));
    let announces = |report, others: &[Report]| decide(&mut Member::new(None), &own(&report), others).is_standby;
    assert!(announces(Report { is_linked: false, ..attached("d", "a") }, &members));
    assert!(!announces(attached("d", "a"), &members[..2]), "the silent address may be its own");
    assert!(!announces(blank("d"), &members), "it was promoted");
}

#[test]
fn data_from_the_archive_found_a_group_only_if_no_member_has_others() {
    let backup = |host| Report { holds: Holds::Backup, ..blank(host) };
    assert_eq!(Report::parse(&backup("a").to_string()), Some(backup("a")));
    assert_eq!(first(&[backup("a"), serving("b", "b", 3)]).step, Some(Step::Follow(at("b"))));
    assert_eq!(first(&[backup("a"), blank("b"), with_data("c")]).step, Some(Step::Follow(at("c"))));
    assert_eq!(first(&[blank("a"), backup("b"), backup("c")]).step, Some(Step::Follow(at("b"))));
}

#[test]
fn a_copied_directory_takes_no_part() {
    let it = decide(&mut started(Some("b")), &own(&serving("c", "a", 3)), &[serving("a", "a", 3)]);
    assert_eq!((it.status.reason, it.address, it.step), (Some(Reason::CopiedDirectory), None, Some(Step::Detach)));
    assert!(it.is_excluded && it.waits);
}

#[test]
fn a_member_that_was_away_learns_of_its_removal() {
    let leader = Report { list: list("a b d"), version: 1, ..serving("a", "a", 4) };
    let dropped = Own { is_in_sync: false, ..own(&serving("c", "b", 3)) };
    let it = decide(&mut started(Some("c")), &dropped, &[leader]);
    assert_eq!((it.status.state, it.address, it.waits), (State::Removed, None, true));
}

#[test]
fn a_member_that_has_missed_two_replacements_learns_the_list_from_the_leader_that_its_sentinel_knows() {
    let restored = Report { is_current: false, sentinel: attached("a", "d").sentinel, ..serving("a", "a", 3) };
    let leader = Report { list: list("a d e"), version: 2, ..serving("d", "d", 9) };
    let beside = |leader| decide(&mut started(Some("a")), &own(&restored), &[leader]);
    let it = beside(leader.clone());
    assert_eq!((it.list, it.step), (Some(list("a d e")), Some(Step::Follow(at("d")))));
    for (name, generation) in [("other", 1), ("shop", 0)] {
        let roster = Some(KnownRoster { group: GroupId::named(name.as_bytes()), rank: (generation, 9) });
        assert_eq!(beside(Report { roster, ..leader.clone() }).list, Some(list("a b c")), "{name}");
    }
}

/// The single server `a`, after a change of its list.
fn growing(hosts: &str) -> Report {
    Report { list: list(hosts), version: 1, is_standalone: true, ..with_data("a") }
}

#[test]
fn a_list_that_a_growing_server_has_changed_counts_before_it_is_replicated() {
    let informed = |report| Report { list: list("a b c d"), version: 1, ..report };
    let others = [growing("a b c d"), informed(attached("c", "a")), Report { version: 0, ..informed(blank("d")) }];
    let (mut member, own) = (started(None), own(&blank("b")));
    let it = decide(&mut member, &own, &others);
    assert_eq!((it.list, it.step), (Some(list("a b c d")), Some(Step::Follow(at("a")))));
    assert_eq!(member.membership().map(|stored| &stored.list), Some(&list("a b c")));
    assert_eq!(decide_from(10_000, &mut member, &own, &others[1..]).list, Some(list("a b c")));
}

#[test]
fn no_list_is_taken_before_the_first_roster_if_that_could_leave_data_behind() {
    let in_effect = |reports: &[Report]| first(reports).list.expect("it has a list");
    assert_eq!(in_effect(&[blank("b"), growing("a b d"), blank("c")]), list("a b d"));
    let survivor = Report { is_current: false, ..serving("c", "a", 3) };
    for reports in [
        vec![blank("b"), growing("a b d")],
        vec![blank("b"), growing("a b d"), survivor],
        vec![blank("b"), growing("a b d"), Report { is_loading: true, ..blank("c") }],
        vec![with_data("b"), growing("a b d"), blank("c")],
        // A restored member, and a promoted standby.
        vec![blank("b"), Report { is_standalone: false, ..growing("a b d") }, blank("c")],
        vec![blank("b"), growing("b c d"), blank("c")],
    ] {
        assert_eq!(in_effect(&reports), list("a b c"), "{reports:?}");
    }
}

/// A member that has the list in which `d` replaces `c`.
fn changed(host: &str, primary: &str, version: u64) -> Report {
    Report { list: list("a b d"), version: 1, ..serving(host, primary, version) }
}

/// `c` after a restart, so its Sentinel is not running.
fn replaced() -> Member {
    let sentinel = vec![format!("sentinel myid {}", "c".repeat(40))];
    Member::new(Some(Stored { address: Some(at("c")), sentinel, ..Stored::new(list("a b d")) }))
}

#[test]
fn an_omitted_member_stays_while_the_roster_has_its_copy_or_its_seat() {
    for (is_in_sync, seat, stays) in [(true, "d", true), (false, "c", true), (false, "d", false)] {
        let report = Report { sentinel: None, ..changed("c", "a", 3) };
        let own = Own { is_in_sync, seats: vec![format!("{}-0", seat.repeat(40))], ..own(&report) };
        let it = decide(&mut replaced(), &own, &[changed("b", "a", 3)]);
        let expected = match stays {
            true => (State::Leaving, Some(at("c")), None, false),
            false => (State::Removed, None, Some(Step::Detach), true),
        };
        assert_eq!((it.status.state, it.address, it.step, it.is_retiring), expected);
        assert_eq!((it.view.is_some(), it.is_excluded), (stays, !stays));
    }
}

#[test]
fn an_omitted_member_retires_only_while_all_listed_members_have_joined() {
    let (mut member, own, mut now) = (replaced(), own(&changed("c", "a", 3)), 0);
    let [a, b, d] = ["a", "b", "d"].map(|host| changed(host, "a", 3));
    for (others, is_retiring) in [
        (vec![a.clone(), b.clone()], false),
        (vec![a.clone(), b.clone(), Report { has_joined: false, ..d.clone() }], false),
        (vec![a.clone(), b, d.clone()], true),
        (vec![a, d], false),
    ] {
        now += 10_000;
        let it = decide_from(now, &mut member, &own, &others);
        assert_eq!((it.status.state, it.is_retiring), (State::Leaving, is_retiring), "at {now}");
    }
}

#[test]
fn an_omitted_member_follows_a_new_leader_that_needs_it() {
    let step = |own: &Own, others: &[Report]| decide(&mut replaced(), own, others).step;
    let (in_sync, follow) = (own(&changed("c", "a", 3)), Some(Step::Follow(at("b"))));
    assert_eq!(step(&in_sync, &[changed("b", "b", 4)]), follow);
    assert_eq!(step(&in_sync, &["a", "b", "d"].map(|host| changed(host, "b", 4))), None);
    // The change has not reached `b`.
    let dropped = Own { is_in_sync: false, ..in_sync };
    assert_eq!(step(&dropped, &[serving("b", "b", 4)]), follow);
    assert_eq!(step(&dropped, &[serving("b", "b", 2)]), Some(Step::Detach));
}

#[test]
fn a_copy_of_an_omitted_members_directory_takes_no_part() {
    let it = decide(&mut replaced(), &own(&changed("e", "a", 3)), &[changed("b", "a", 3)]);
    assert_eq!((it.address, it.is_excluded), (None, true));
}

#[test]
fn a_lone_server_serves_on_and_becomes_durable_with_its_copies() {
    let mut member = Member::default();
    member.enter(Stored { is_standalone: true, ..Stored::new(list("a b c")) });
    let alone = Own { is_replicated: false, ..own(&Report { holds: Holds::Clients, ..attached("c", "c") }) };
    let it = decide(&mut member, &alone, &[]);
    assert_eq!((it.waits, it.step), (false, None));
    let it = decide(&mut Member::new(member.stored), &alone, &[attached("a", "c"), attached("b", "c")]);
    assert_eq!((it.waits, it.step), (false, Some(Step::SetReplicated(true))));
}

#[test]
fn a_lone_server_serves_on_if_a_member_fails_before_the_first_roster() {
    let lone = || Member::new(Some(Stored { is_standalone: true, ..Stored::new(list("a b c")) }));
    let report = Report { holds: Holds::Clients, ..attached("c", "c") };
    let others = [attached("a", "c"), attached("b", "c")];
    let (mut member, mut now) = (lone(), 0);
    for (is_replicated, up, expected) in [
        (false, 2, Some(Step::SetReplicated(true))),
        (true, 2, None),
        (true, 1, Some(Step::Withdraw)),
        (false, 1, None),
        (false, 2, Some(Step::SetReplicated(true))),
    ] {
        now += 10_000;
        let own = Own { is_replicated, ..own(&report) };
        assert_eq!(decide_from(now, &mut member, &own, &others[..up]).step, expected, "at {now}");
    }
    // An operator has asked for durability.
    assert_eq!(decide(&mut lone(), &own(&report), &others[..1]).step, None);
}

#[test]
fn the_roster_is_closed_once_all_are_dissolving() {
    let dissolving = |host| Report { is_dissolving: true, ..serving(host, "a", 3) };
    assert_eq!(first(&[dissolving("a"), dissolving("b"), serving("c", "a", 3)]).step, None);
    assert_eq!(first(&["a", "b", "c"].map(dissolving)).step, Some(Step::SetReplicated(false)));
    assert_eq!(first(&[Report { roster: None, ..dissolving("b") }]).step, Some(Step::Leave));
}

#[test]
fn a_change_keeps_the_primary_and_both_majorities() {
    let check = |old, new: Option<&str>, in_sync| {
        check_change(&list(old), new.map(list).as_ref(), &list(in_sync).members).err().unwrap_or_default()
    };
    assert_eq!(check("a b c", Some("a b d"), "a b"), "");
    assert_eq!(check("a b c", Some("a b c d e"), "a b c"), "");
    assert!(check("a b c", Some("b c d"), "a b c").contains("the primary"));
    assert!(check("a b c", Some("a d e"), "a b c").contains("Add fewer"));
    assert!(check("a b c d e", Some("a b f"), "a b c d e").contains("Remove fewer"));
    assert!(check("a b c", None, "a b").contains("c:1 is not in sync"));

    let seats = |is_up| [(true, Some(at("a"))), (true, Some(at("b"))), (true, Some(at("c"))), (is_up, None)];
    assert_eq!(check_seats(&list("b c d"), &seats(false)[..3]), Ok(()));
    assert_eq!(check_seats(&list("b c d"), &seats(true)), Ok(()));
    assert!(check_seats(&list("b c d"), &seats(false)).is_err_and(|why| why.contains("2 of the 4 witnesses")));
}

#[test]
fn a_growing_server_stays_in_its_list() {
    assert_eq!(check_growing(&list("a d e"), &at("a")), Ok(()));
    assert!(check_growing(&list("b c d"), &at("a")).is_err_and(|why| why.contains("this server, a:1")));
}

#[test]
fn a_sync_from_a_process_that_has_ended_is_given_up() {
    let syncing = Report { is_linked: false, ..attached("b", "a") };
    let restarted = |n: u8| Report { run_id: format!("a{}", n.to_string().repeat(39)), ..blank("a") };
    let (mut member, mut now) = (started(Some("b")), 0);
    for (report, upstream, is_dead) in [
        (&syncing, Some(restarted(1)), false),
        (&syncing, None, false),
        (&syncing, Some(restarted(1)), false),
        (&syncing, Some(restarted(2)), true),
        (&syncing, Some(restarted(2)), false),
        (&attached("b", "a"), Some(restarted(3)), false),
    ] {
        now += 10_000;
        decide_from(now, &mut member, &own(report), upstream.as_slice());
        assert_eq!(member.take_dead_link(), is_dead, "at {now}");
    }
}

#[test]
fn a_new_leader_is_asked_as_soon_as_it_calls() {
    let (own, members, successor) = (own(&serving("b", "a", 1)), list("a b c"), serving("c", "c", 2));
    let answer = |member: &mut Member, it: &Report| member.answered(&at("c"), Answer::Report(Box::new(it.clone())));
    let mut member = started(Some("b"));
    decide(&mut member, &own, &[serving("a", "a", 1), serving("c", "a", 1)]);
    assert!(!member.leader_called(b"unknown") && member.due(2_001, &members).is_empty());
    assert!(member.leader_called(successor.run_id.as_bytes()));
    assert_eq!(member.due(2_001, &members), [at("c")]);

    // This call overtakes an answer from before the promotion.
    assert!(member.leader_called(successor.run_id.as_bytes()) && member.due(2_002, &members).is_empty());
    answer(&mut member, &serving("c", "a", 1));
    assert_eq!(member.decide(2_003, &own).step, None, "only a report moves a replica");
    assert_eq!(member.due(2_003, &members), [at("c")]);
    answer(&mut member, &successor);
    assert_eq!(member.decide(2_004, &own).step, Some(Step::Follow(at("c"))));
    assert!(!member.leader_called(successor.run_id.as_bytes()) && member.due(2_004, &members).is_empty());
}

#[test]
fn a_list_keeps_the_name_that_the_witnesses_use() {
    let check = |used: &[&str], heard: &str| {
        let seat = |name: &&str| format!("{}-{}", "a".repeat(40), &GroupId::named(name.as_bytes()).to_string()[..8]);
        check_sentinel_name(&list("a b c"), &Vec::from_iter(used.iter().map(seat)), heard.as_bytes())
    };
    assert_eq!((check(&[], "other"), check(&["other", "shop"], "other")), (Ok(()), Ok(())));
    assert!(check(&["other"], "other").is_err_and(|why| why.ends_with("use, other")));
    assert!(check(&["other"], "").is_err_and(|why| why.ends_with("SENTINEL MASTERS")));
}

#[test]
fn reports_and_files_are_read_as_written() {
    for report in [Report { is_standalone: true, ..blank("a") }, serving("b", "a", 3)] {
        assert_eq!(Report::parse(&format!("{report},future=1")), Some(report));
    }
    let mut standbys = crate::Standbys::default();
    standbys.add(at("d"), &list("a b c"));
    let stored = Stored {
        standbys,
        is_restored: true,
        upstream: Endpoint::parse("[::1]:6379"),
        password: Some(b"a \"b\"\n\xff".to_vec()),
        is_aof_pending: true,
        sentinel: vec!["sentinel current-epoch 1".to_owned()],
        ..Stored::new(list("a b c"))
    };
    assert!(Stored::decode(stored.encode().replace("6379", "6378").as_bytes()).is_err());
    assert_eq!(Stored::decode(stored.encode().as_bytes()).ok(), Some(stored));
}
