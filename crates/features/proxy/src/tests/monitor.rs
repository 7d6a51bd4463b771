//! Which answers the monitor believes.

use std::collections::BTreeMap;
use std::sync::Arc;

use discovery::Address;
use resp::Reply;

use super::rig::{commands, nodes, shared};
use crate::{Action, ConnId, Monitor, Shared};

/// A monitor with servers that are functions from a port and a command to a reply. `None` refuses the connection.
/// The host `internal` is unreachable.
struct Scene {
    shared: Arc<Shared>,
    monitor: Monitor,
    ports: BTreeMap<ConnId, u16>,
    listeners: BTreeMap<u16, ConnId>,
    now: u64,
}

impl Scene {
    fn new(seeds: &str) -> Scene {
        let shared = shared(&[("upstream", seeds)]);
        Scene {
            monitor: Monitor::new(shared.clone()),
            shared,
            ports: BTreeMap::new(),
            listeners: BTreeMap::new(),
            now: 0,
        }
    }

    fn run(&mut self, ms: u64, server: impl Fn(u16, &str) -> Option<Vec<u8>>) {
        for _ in 0..ms / 10 {
            self.now += 10;
            self.monitor.tick(self.now);
            for action in self.monitor.take_actions() {
                match action {
                    Action::Connect(id, Address::Tcp { host, .. }) if host == "internal" => {
                        self.ports.insert(id, 0);
                    }
                    Action::Connect(id, Address::Tcp { port, .. }) => drop(self.ports.insert(id, port)),
                    Action::Send(id, bytes) => match (&commands(bytes)[0], self.ports[&id]) {
                        (command, port) if command.starts_with("SUBSCRIBE") => drop(self.listeners.insert(port, id)),
                        (command, port) => match server(port, command).filter(|_| port != 0) {
                            Some(reply) => self.monitor.received(id, &reply, self.now),
                            None => self.monitor.closed(id, "Connection refused", self.now),
                        },
                    },
                    _ => {}
                }
            }
        }
    }

    fn primaries(&self) -> String {
        self.shared.topology().primaries().map(|node| node.address.to_string()).collect::<Vec<_>>().join(" ")
    }
}

fn bulk(text: &str) -> Option<Vec<u8>> {
    Some(format!("${}\r\n{text}\r\n", text.len()).into_bytes())
}

fn array(words: &str) -> Vec<u8> {
    crate::link::request(&words.split(' ').collect::<Vec<_>>())
}

/// Sentinels 21 and 22, which report this primary, a replica at the next port, and this epoch.
fn sentinel(port: u16, command: &str, primary: u16, epoch: u64, flags: &str) -> Option<Vec<u8>> {
    let mut reply = Reply::default();
    match command.split(' ').take(2).last()? {
        "ROLE" => reply.raw(&[b"*2\r\n$8\r\nsentinel\r\n", &array("group")[..]].concat()),
        "GET-MASTER-ADDR-BY-NAME" => reply.raw(&array(&format!("host {primary}"))),
        "MASTER" => reply.raw(&array(&format!("ip host port {primary} flags {flags} config-epoch {epoch}"))),
        "REPLICAS" => {
            reply.raw(&[b"*1\r\n", &array(&format!("ip host port {} flags slave", primary + 1))[..]].concat())
        }
        "SENTINELS" => {
            reply.raw(&[b"*1\r\n", &array(&format!("ip host port {} flags sentinel", 43 - port))[..]].concat())
        }
        _ => reply.empty_array(),
    }
    Some(reply.bytes.into_vec())
}

#[test]
fn a_dead_seed_is_replaced_by_a_node_that_it_listed() {
    let mut scene = Scene::new("host:1");
    scene.run(100, |_, _| bulk(&nodes([1, 2, 3], 1)));
    assert_eq!(scene.primaries(), "host:1 host:2 host:3");
    scene.run(1100, |port, _| bulk(&nodes([4, 2, 3], 2)).filter(|_| port != 1));
    assert_eq!((scene.primaries(), scene.shared.topology().unready()), ("host:4 host:2 host:3".into(), None));
    scene.run(1500, |_, _| None);
    assert_eq!(scene.primaries(), "host:4 host:2 host:3");
    assert!(scene.shared.topology().unready().unwrap().contains("Connection refused"));
}

#[test]
fn complaints_replace_a_source_that_is_cut_off() {
    let mut scene = Scene::new("host:1");
    let views = |port, _: &str| bulk(&if port == 1 { nodes([1, 2, 3], 1) } else { nodes([4, 2, 3], 2) });
    scene.run(3000, views);
    assert_eq!(scene.primaries(), "host:1 host:2 host:3");
    for round in 0..20 {
        scene.shared.request_refresh();
        scene.run(300, views);
        assert!(round == 0 || scene.primaries() == "host:4 host:2 host:3", "round {round}");
    }
}

#[test]
fn an_older_view_is_believed_only_when_no_newer_one_is_left() {
    let mut scene = Scene::new("host:1");
    scene.run(100, |_, _| bulk(&nodes([4, 2, 3], 5)));
    scene.run(9000, |_, _| bulk(&nodes([1, 2, 3], 1)));
    assert_eq!(scene.primaries(), "host:4 host:2 host:3");
    scene.run(2000, |_, _| bulk(&nodes([1, 2, 3], 1)));
    assert_eq!(scene.primaries(), "host:1 host:2 host:3");
}

#[test]
fn a_sentinel_failover_holds_requests_until_it_ends_or_is_aborted() {
    for (primary, epoch) in [(2, 1), (1, 0)] {
        let mut scene = Scene::new("host:21");
        scene.run(100, |port, command| sentinel(port, command, 1, 0, "master"));
        let event = crate::link::request(&["message", "+elected-leader", "master group host 1"]);
        scene.monitor.received(scene.listeners[&22], &event, scene.now);
        assert!(scene.shared.topology().is_held);
        scene.run(2000, |port, command| {
            sentinel(port, command, 1, 0, if port == 22 { "master,failover_in_progress" } else { "master" })
        });
        assert!(scene.shared.topology().is_held);
        // Sentinel 21 has not heard of it.
        scene.run(500, |port, command| {
            if port == 22 {
                sentinel(port, command, primary, epoch, "master")
            } else {
                sentinel(port, command, 1, 0, "master")
            }
        });
        assert_eq!((scene.primaries(), scene.shared.topology().is_held), (format!("host:{primary}"), false));
    }
}

#[test]
fn an_aborted_failover_does_not_end_the_hold_of_another_leader() {
    for (leaders, primary, epoch) in [([22, 21], 2, 1), ([21, 22], 2, 1), ([22, 21], 1, 0), ([21, 22], 1, 0)] {
        let mut scene = Scene::new("host:21");
        scene.run(100, |port, command| sentinel(port, command, 1, 0, "master"));
        let event = crate::link::request(&["message", "+elected-leader", "master group host 1"]);
        for leader in leaders {
            scene.monitor.received(scene.listeners[&leader], &event, scene.now);
        }
        // Sentinel 21 has given way to 22.
        scene.run(2000, |port, command| {
            sentinel(port, command, 1, 0, if port == 22 { "master,failover_in_progress" } else { "master" })
        });
        assert!(scene.shared.topology().is_held, "{leaders:?}");
        scene.run(700, |port, command| {
            if port == 22 {
                sentinel(port, command, primary, epoch, "master")
            } else {
                sentinel(port, command, 1, 0, "master")
            }
        });
        assert_eq!((scene.primaries(), scene.shared.topology().is_held), (format!("host:{primary}"), false));
    }
}

/// The view of another cluster, whose only node has this port.
fn stranger(port: u16) -> Option<Vec<u8>> {
    bulk(&format!("other host:{port}@0 myself,master - 0 0 9 connected 0-16383"))
}

#[test]
fn another_cluster_at_one_address_is_never_followed() {
    let mut scene = Scene::new("host:1");
    scene.run(100, |_, _| bulk(&nodes([1, 2, 3], 1)));
    scene.run(1500, |_, _| None);
    scene.run(30_000, |port, _| stranger(port).filter(|_| port == 1));
    assert_eq!(scene.primaries(), "host:1 host:2 host:3");
    assert!(scene.shared.topology().nodes[0].is_down());
}

#[test]
fn a_cluster_that_is_recreated_at_the_same_addresses_is_followed() {
    let mut scene = Scene::new("host:1");
    scene.run(100, |_, _| bulk(&nodes([1, 2, 3], 1)));
    scene.run(1500, |_, _| None);
    scene.run(11_000, |port, _| {
        bulk(&nodes([3, 2, 1], 1).replace("id", "new").replace(&format!("name{port} "), " myself,"))
    });
    assert_eq!((scene.primaries(), scene.shared.topology().fault()), ("host:3 host:2 host:1".into(), None));
}

#[test]
fn the_first_seed_is_outvoted_if_it_is_empty_or_foreign() {
    for (seeds, first) in [("host:9,host:1", bulk("e host:9@0 myself,master")), ("host:9 alias:1 alias:2", stranger(9))]
    {
        let mut scene = Scene::new(seeds);
        scene.run(200, |port, _| if port == 9 { first.clone() } else { bulk(&nodes([1, 2, 3], 1)) });
        assert_eq!(scene.primaries(), "host:1 host:2 host:3");
    }
}

#[test]
fn the_proxy_stays_ready_with_its_primary_when_the_sentinels_are_gone_or_foreign() {
    let mut scene = Scene::new("host:21");
    scene.run(100, |port, command| sentinel(port, command, 1, 0, "master"));
    scene.run(30_000, |port, command| sentinel(port, command, 9, 5, "master").filter(|_| port != 22));
    let topology = scene.shared.topology();
    assert_eq!((scene.primaries(), topology.unready(), topology.fault().is_some()), ("host:1".into(), None, true));
}

#[test]
fn announced_host_names_replace_unreachable_addresses() {
    let mut scene = Scene::new("host:1");
    scene.run(500, |_, _| bulk(&nodes([1, 2, 3], 1).replace("host", "internal")));
    assert_eq!((scene.primaries(), scene.shared.topology().fault()), ("name1:1 name2:2 name3:3".into(), None));
    let before = scene.shared.topology();
    scene.monitor.name_moved(&Address::tcp("name2", 2), scene.now);
    assert!(!scene.shared.topology().routes_like(&before));
}

#[test]
fn a_replica_serves_reads_from_its_first_sync_on() {
    let mut scene = Scene::new("host:2");
    for (state, replicas) in [("sync", 0), ("connected", 1), ("connect", 1)] {
        scene.run(1100, |port, command| match (port, command) {
            (1, "ROLE") => Some(array(&format!("slave host 4 {state} 0"))),
            _ => bulk(&nodes([4, 2, 3], 1)),
        });
        assert_eq!(scene.shared.topology().shards[0].replicas.len(), replicas, "{state}");
    }
}

#[test]
fn a_user_that_one_node_lacks_is_reported_until_it_is_added() {
    let mut scene = Scene::new("host:1");
    let users = ["user default on", "user app on"];
    for (count, fault) in [(1, Some("the ACL user 'app' differs between host:1 and host:4")), (2, None)] {
        scene.run(7000, |port, command| match command {
            "ACL LIST" => Some(crate::link::request(&users[..if port == 4 { count } else { 2 }])),
            _ => bulk(&nodes([1, 2, 3], 1)),
        });
        let topology = scene.shared.topology();
        assert_eq!(
            (topology.fault().as_deref(), &topology.uncompared[..]),
            (fault, &["functions", "notifications"][..])
        );
    }
}

#[test]
fn one_of_two_primaries_can_be_forgotten_right_after_its_failover() {
    let mut scene = Scene::new("host:1");
    let kept = "id1 host:1@0 master - 0 0 1 connected 0-99";
    let old = "id2 host:2@0 master - 0 0 2 connected 100-16383\nid3 host:3@0 slave id2 0 0 2 connected";
    scene.run(100, |_, _| bulk(&format!("{kept}\n{old}")));
    assert_eq!(scene.primaries(), "host:1 host:2");
    scene.run(1500, |_, _| bulk(&format!("{kept}\nid3 host:3@0 master - 0 0 3 connected 100-16383")));
    assert_eq!(scene.primaries(), "host:1 host:3");
}

#[test]
fn slots_are_followed_to_unseen_nodes_but_a_reused_replica_is_not() {
    let known = "id1 host:1@0 master - 0 0 1 connected 0-16383\nid2 host:2@0 slave id1 0 0 1 connected";
    for (kept, ms, primary) in
        [(1..3, 1500, "host:3"), (1..2, 1500, "host:1"), (1..2, 12_000, "host:3"), (2..3, 30_000, "host:1")]
    {
        let mut scene = Scene::new("host:1");
        scene.run(100, |_, _| bulk(known));
        let replicas: Vec<_> = kept.map(|n| format!("id{n} host:{n}@0 slave id3 0 0 2 connected\n")).collect();
        scene.run(ms, |_, _| bulk(&(replicas.concat() + "id3 host:3@0 master - 0 0 2 connected 0-16383")));
        assert_eq!(scene.primaries(), primary, "{replicas:?} after {ms} ms");
    }
}

#[test]
fn a_primary_that_answers_and_takes_no_writes_is_a_fault() {
    let mut scene = Scene::new("host:1");
    for (info, reason, home) in [
        ("serving_state:refuse serving_reason:awaiting-members ready:no", Some("awaiting-members"), 1),
        ("serving_state:refuse serving_reason:too-few-copies ready:yes", Some("too-few-copies"), 0),
        ("serving_state:open serving_reason:none serving_write_error:MISCONF", Some("MISCONF"), 0),
        ("serving_state:open serving_reason:none serving_write_error:none", None, 0),
    ] {
        scene.run(1100, |port, command| match (port, command) {
            (1, "INFO replication") => bulk(&format!("role:master {info}").replace(' ', "\r\n")),
            _ => bulk(&nodes([1, 2, 3], 1)),
        });
        let topology = scene.shared.topology();
        assert_eq!(topology.fault(), reason.map(|reason| format!("the primary host:1 takes no writes ({reason})")));
        assert_eq!((topology.home(), topology.unready()), (topology.shards.get(home), None));
    }
}
