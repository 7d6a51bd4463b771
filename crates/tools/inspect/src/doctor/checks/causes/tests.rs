use crate::access::Failure;
use crate::doctor::checks::Gravity::{self, Advice, Danger, Warning};
use crate::doctor::checks::survival::tests::changed;
use crate::doctor::checks::{examine, tests::picture};
use crate::group::recorded::member;
use crate::picture::{Picture, Server};

const SENTINEL: &str = "a b + a b c";
const CLUSTER: &str = "a b | b c | c a";

#[track_caller]
fn check(picture: &Picture, expected: &[(&str, Gravity)], texts: &[&str]) {
    let mut findings = examine(picture);
    // The shards of these clusters have one slot each.
    findings.retain(|it| it.check.name != "slots-uncovered");
    let text: String = findings.iter().map(|finding| format!("{:?}\n", finding.cases)).collect();
    assert_eq!(Vec::from_iter(findings.iter().map(|it| (it.check.name, it.gravity))), expected, "{text}");
    texts.iter().for_each(|part| assert!(text.contains(part), "{part}: {text}"));
}

fn set(server: &mut Server, fields: &str) {
    fields.split(' ').filter_map(|it| it.split_once(':')).for_each(|(name, value)| server.info.set(name, value));
}

/// The server stops, and all others mark it as down.
fn kill(servers: &mut [Server], at: usize) {
    let address = servers[at].address.clone();
    servers[at] = Server { away: Some(Failure::NotListening), ..Server::new(address.clone(), String::new()) };
    for server in servers {
        if server.info.primary().as_ref() == Some(&address) {
            set(server, "master_link_status:down slave_repl_offset:90");
        }
        server.nodes.get_mut(at).into_iter().for_each(|node| node.flags.push("fail".to_owned()));
        for (_, it) in server.instances.iter_mut().filter(|(_, it)| it.address == address) {
            it.fields.set("flags", format!("{},s_down", it.fields.text("flags")));
        }
        for entry in server.watched.iter_mut().filter(|_| at == 0) {
            [("ip", "a"), ("port", "7000"), ("flags", "master,s_down")].into_iter().for_each(|(k, v)| entry.set(k, v));
        }
    }
}

#[test]
fn one_dead_server_under_sentinels_is_one_finding() {
    let without = |at| changed(SENTINEL, |it| kill(it, at));
    check(&without(0), &[("watched-down", Danger)], &["a:7000 (Connection refused)", "pending", "(link-down)"]);
    check(&without(1), &[("out-of-reach", Warning)], &["b:7001: Connection refused", "(no-successor)"]);
    check(&without(4), &[("out-of-reach", Warning)], &["c:7004: Connection refused", "(majority-at-risk)"]);
}

#[test]
fn one_dead_cluster_node_is_one_finding() {
    let primary = changed(CLUSTER, |it| {
        kill(it, 2);
        set(&mut it[0], "cluster_state:fail");
    });
    check(&primary, &[("nodes-failed", Danger)], &["b:7002 (Connection refused)", "pending", "(cluster-down)"]);
    check(&changed(CLUSTER, |it| kill(it, 3)), &[("nodes-failed", Danger)], &["c:7003", "(primary-alone)"]);
    let replaced = changed(CLUSTER, |it| {
        kill(it, 2);
        set(&mut it[3], "role:master second_repl_offset:91");
        for nodes in it.iter_mut().map(|server| &mut server.nodes).filter(|nodes| !nodes.is_empty()) {
            (nodes[3].slots, nodes[3].primary) = (std::mem::take(&mut nodes[2].slots), None);
            nodes[3].flags[0] = "master".to_owned();
        }
    });
    // The failover has put two primaries on one host, which outlasts the dead node and has its own remedy.
    check(&replaced, &[("nodes-failed", Danger), ("majority-at-risk", Warning)], &["b:7002", "(primary-alone)"]);
}

#[test]
fn a_cause_is_as_grave_as_its_worst_symptom() {
    check(&changed("a b", |it| kill(it, 0)), &[("out-of-reach", Danger)], &["no automatic failover"]);
    let stalled = changed(SENTINEL, |it| {
        kill(it, 1);
        set(&mut it[0], "durability_mode:replicated durability_state:stalled durability_reason:too-few-copies");
    });
    check(&stalled, &[("out-of-reach", Danger), ("power-failure-needs-operator", Warning)], &["(writes-stalled)"]);
}

#[test]
fn a_dead_node_hides_no_fault_of_another_shard() {
    let picture = changed(CLUSTER, |it| {
        kill(it, 3);
        set(&mut it[1], "master_link_status:down");
    });
    check(&picture, &[("link-down", Danger), ("nodes-failed", Danger), ("no-successor", Warning)], &["masterauth"]);
}

#[test]
fn a_first_sync_is_one_notice_with_its_progress() {
    let syncing = |state: &str, replica: &str| {
        changed(SENTINEL, |it| {
            set(&mut it[0], &format!("master_repl_offset:9 slave0:ip=b,port=7001,state={state},offset=0,lag=0"));
            set(&mut it[1], &format!("master_link_status:down {replica}"));
        })
    };
    let (new, notice) = ("master_link_down_since_seconds:-1", [("first-sync", Advice)]);
    check(&syncing("wait_bgsave", new), &notice, &["waits for its primary"]);
    let sizes = "master_sync_in_progress:1 master_sync_read_bytes:1024 master_sync_total_bytes:4096";
    check(&syncing("send_bulk", &format!("{new} {sizes}")), &notice, &["has received 1", " of 4"]);
    check(
        &syncing("wait_bgsave", "rubellite_version:1 master_link_down_since_seconds:2"),
        &[notice[0], ("versions-differ", Advice)],
        &[],
    );

    let is_critical = |picture: Picture| examine(&picture).iter().any(|finding| finding.check.name == "link-down");
    assert!(is_critical(syncing("wait_bgsave", "master_link_down_since_seconds:40")), "it has lost a link");
    let repeated = format!("{new} master_link_down_reason:timeout full_sync_reasons:first=3");
    assert!(is_critical(syncing("wait_bgsave", &repeated)));
    assert!(is_critical(syncing("online", new)), "neither end is in a sync");
}

#[test]
fn a_member_that_joins_is_in_its_first_sync() {
    let primary = member("a", "durability_copies:2 durability_replica1:ip=c,port=1,copy=c,member=0");
    let joining = member("c", "group_state:joining master_link_status:down master_sync_in_progress:1");
    let picture = Picture { servers: vec![primary, member("b", ""), joining], ..Picture::default() };
    check(&picture, &[("first-sync", Advice)], &[]);
}

#[test]
fn a_bad_directory_is_one_finding_if_it_is_used() {
    let failed = "dir=/d; rdb_last_bgsave_status:err; aof_last_bgrewrite_status:err";
    let found = [("dir-unwritable", Danger)];
    check(&picture(&format!("{failed}; dir_status:deleted")), &found, &["/d has been deleted", "(aof-failed)"]);
    let refused = "dir=/d; appenddirname=aof; dir_status:aof-unwritable; dir_error:Denied";
    check(&picture(refused), &found, &["/d/aof: Denied"]);
    check(&picture("dir_status:unwritable; save=; appendonly=no"), &[], &[]);
}

#[test]
fn a_slow_del_that_frees_in_the_background_is_no_sign_of_a_large_value() {
    check(&picture("slow 15000 DEL a; lazyfree-lazy-user-del=yes"), &[], &[]);
}

#[test]
fn servers_that_follow_each_other_are_named() {
    let picture = changed(SENTINEL, |it| {
        set(&mut it[0], "role:slave master_host:b master_port:7001 master_link_status:down db0:keys=5");
        set(&mut it[1], "master_link_status:down");
    });
    let text: String = examine(&picture).iter().map(|finding| format!("{:?}\n", finding.cases)).collect();
    assert!(text.contains("in a circle: a:7000, b:7001") && text.contains("-p 7000 REPLICAOF NO ONE"), "{text}");
}
