//! The servers behind the proxy.

use std::time::Duration;

use e2e::{Cluster, Program, Server, wait};

use crate::support::sentinel::{NAME, field, primary_of, value};

/// Long enough that a busy machine causes no failover of its own.
const DOWN_AFTER: Duration = Duration::from_secs(3);

/// Three primaries with this many replicas each.
pub fn cluster(program: &Program, replicas: usize, arguments: &[&str]) -> Cluster {
    let timeout = DOWN_AFTER.as_millis().to_string();
    let arguments = [&["--cluster-enabled", "yes", "--cluster-node-timeout", &timeout], arguments].concat();
    Cluster::create((0..3 * (1 + replicas)).map(|_| Server::start_program(program, &arguments)).collect(), replicas)
}

pub fn proxy_of(cluster: &Cluster, arguments: &[&str]) -> Server {
    Server::proxy(&[cluster.nodes[0].address()], arguments)
}

/// The node that serves a key.
pub fn owner(cluster: &Cluster, key: &str) -> usize {
    wait::until_some("a node to serve a key", || {
        cluster.nodes.iter().position(|node| !node.read(&format!("TYPE {key}")).is_error())
    })
}

/// Makes the replica of a key's primary take over, and waits until all nodes know it.
pub fn fail_over(cluster: &Cluster, key: &str) {
    let replica = &cluster.nodes[cluster.replica_of(&cluster.nodes[owner(cluster, key)])];
    replica.wait_for_info("master_link_status", "up");
    wait::until("a manual failover", || {
        replica.info("role") == "master" || {
            // It is not repeated while one is in progress, which lasts five seconds at most.
            replica.run("CLUSTER FAILOVER");
            let start = std::time::Instant::now();
            wait::until("an attempt to end", || {
                replica.info("role") == "master" || start.elapsed() > Duration::from_secs(6)
            });
            false
        }
    });
    cluster.wait_until_whole();
    cluster.wait_until_agreed();
}

/// Moves a key's slot to the next primary, key by key.
pub fn migrate(cluster: &Cluster, key: &str) {
    let slot = e2e::cluster::slot(key.as_bytes());
    let (source, target) = ends_of_move(cluster, key);
    let id = |node: &Server| node.run("CLUSTER MYID").text();
    target.connect().expect(&format!("CLUSTER SETSLOT {slot} IMPORTING {}", id(source)), "OK");
    source.connect().expect(&format!("CLUSTER SETSLOT {slot} MIGRATING {}", id(target)), "OK");
    while let Some(key) = source.run(&format!("CLUSTER GETKEYSINSLOT {slot} 1")).items().first() {
        let reply = source.run(&format!("MIGRATE 127.0.0.1 {} {} 0 60000", target.port(), key.text()));
        assert!(!reply.is_error(), "{reply}");
    }
    for node in [target, source] {
        node.connect().expect(&format!("CLUSTER SETSLOT {slot} NODE {}", id(target)), "OK");
    }
    cluster.wait_until_agreed();
}

/// Moves a key's slot to the next primary with `CLUSTER MIGRATESLOTS`.
pub fn migrate_atomically(cluster: &Cluster, key: &str) {
    let slot = e2e::cluster::slot(key.as_bytes());
    let (source, target) = ends_of_move(cluster, key);
    let id = target.run("CLUSTER MYID").text();
    source.connect().expect(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {id}"), "OK");
    wait::until("the slot to move", || !target.run(&format!("TYPE {key}")).is_error());
    cluster.wait_until_agreed();
}

/// The primary of a key, and another one.
fn ends_of_move<'c>(cluster: &'c Cluster, key: &str) -> (&'c Server, &'c Server) {
    let (source, primaries) = (&cluster.nodes[owner(cluster, key)], cluster.primaries());
    let place = primaries.iter().position(|node| node.port() == source.port()).expect("the owner is a primary");
    (source, primaries[(place + 1) % primaries.len()])
}

/// A primary, two replicas and three Sentinels.
pub struct Group {
    pub servers: Vec<Server>,
    pub sentinels: Vec<Server>,
}

impl Group {
    pub fn start(program: &Program, lines: &str) -> Group {
        let server = |more: &str| {
            let text = format!("bind 127.0.0.1\nport PORT\nsave \"\"\nrepl-diskless-sync-delay 0\n{lines}\n{more}\n");
            Server::configured(program, "server.conf", &text)
        };
        let mut servers = vec![server("")];
        let port = servers[0].port();
        servers.extend((0..2).map(|_| server(&format!("replicaof 127.0.0.1 {port}"))));
        servers[1..].iter().for_each(|replica| replica.wait_for_info("master_link_status", "up"));
        let text = format!(
            "bind 127.0.0.1\nport PORT\nsentinel monitor {NAME} 127.0.0.1 {port} 2\n\
             sentinel down-after-milliseconds {NAME} {}\nsentinel failover-timeout {NAME} 10000\n",
            DOWN_AFTER.as_millis()
        );
        let group = Group { servers, sentinels: (0..3).map(|_| Server::sentinel(program, &text)).collect() };
        group.settle();
        group
    }

    pub fn proxy(&self, arguments: &[&str]) -> Server {
        Server::proxy(&[self.sentinels[0].address()], &[&["--upstream-name", NAME], arguments].concat())
    }

    /// The index of the primary among the servers.
    pub fn primary(&self) -> usize {
        let port = primary_of(&self.sentinels[0]);
        self.servers.iter().position(|server| server.port() == port).expect("one of the servers")
    }

    /// Waits until all Sentinels agree, and see two healthy replicas.
    pub fn settle(&self) {
        wait::until("the group to settle", || {
            let port = primary_of(&self.sentinels[0]).to_string();
            self.sentinels.iter().all(|sentinel| {
                let healthy = sentinel
                    .run(&format!("SENTINEL REPLICAS {NAME}"))
                    .items()
                    .iter()
                    .filter(|replica| {
                        [("flags", "slave"), ("master-link-status", "ok"), ("master-port", &port)]
                            .iter()
                            .all(|(name, wanted)| value(replica, name) == *wanted)
                    })
                    .count();
                healthy == 2
                    && [("flags", "master"), ("port", &port), ("num-other-sentinels", "2")]
                        .iter()
                        .all(|(name, wanted)| field(sentinel, name) == *wanted)
            })
        });
    }

    /// `SENTINEL FAILOVER`
    pub fn fail_over(&self) {
        let before = self.primary();
        wait::until("a planned failover", || {
            self.primary() != before || {
                self.sentinels[0].run(&format!("SENTINEL FAILOVER {NAME}"));
                wait::until("the attempt to end", || {
                    !field(&self.sentinels[0], "flags").contains("failover_in_progress")
                });
                false
            }
        });
        self.settle();
    }

    /// Kills the primary, and starts it again when it has been replaced.
    pub fn kill_primary(&mut self) {
        let before = self.primary();
        self.servers[before].kill();
        wait::until("a new primary", || self.primary() != before);
        self.servers[before].boot();
        self.settle();
    }
}
