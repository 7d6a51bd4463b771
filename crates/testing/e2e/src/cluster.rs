//! Clusters of real servers, and the cluster manager that creates and changes them.

use crate::{Output, Program, Server, tls, wait};
use std::process::Command;
use std::time::{Duration, Instant};

/// Nodes that know each other. The primaries come first until a failover.
pub struct Cluster {
    pub nodes: Vec<Server>,
}

/// Runs our manager, `redis-cli --cluster`, with words that are separated by spaces.
pub fn manage(line: &str) -> Output {
    Output::of(manager(&Program::ours(), line))
}

/// The same if it must succeed. Returns what it printed.
pub fn must(line: &str) -> String {
    manage(line).success()
}

/// Any program's manager. Its time limit only ends a run that hangs: a busy machine is slow.
pub fn manager(program: &Program, line: &str) -> Command {
    let mut command = Command::new("timeout");
    command.arg("300").arg(program.cli().get_program()).arg("--cluster").args(line.split_whitespace());
    command
}

/// Runs our manager with the password and the TLS flags that this node needs.
fn manage_at(node: &Server, line: &str) -> Output {
    let user = node.access.login.iter().map(|(user, _)| *user).find(|user| *user != "default");
    // Ours sends the password of `_member` to no earlier release.
    let program = if user == Some("_member") { node.program.clone() } else { Program::ours() };
    let mut command = manager(&program, line);
    command.args(if node.access.tls { tls::client_flags() } else { Vec::new() });
    command.args(user.into_iter().flat_map(|user| ["--user", user]));
    command.envs(node.access.login.iter().map(|(_, password)| ("REDISCLI_AUTH", password)));
    Output::of(command)
}

/// Moves slots with our manager. `options` begins with their number.
pub fn reshard(from: &Server, to: &Server, options: &str) {
    let ends = format!("--cluster-from {} --cluster-to {}", from.cluster_id(), to.cluster_id());
    manage_at(from, &format!("reshard {} {ends} --cluster-yes --cluster-slots {options}", from.address())).success();
}

/// Waits until a node reports `cluster_state:ok`.
pub fn wait_until_up(node: &Server) {
    let state = || node.run("CLUSTER INFO").text();
    wait::until(|| format!("{} to be up: {}", node.address(), state()), || state().contains("cluster_state:ok"));
}

/// Waits until these nodes are up, are connected to each other and know no other, agree on the owner of every slot, and have synced
/// if they are replicas, and until the manager finds nothing wrong.
pub fn wait_for_agreement<'s>(nodes: impl IntoIterator<Item = &'s Server>) {
    let nodes: Vec<&Server> = nodes.into_iter().collect();
    // The slots of each node, as a healthy node sees them.
    let view = |node: &&Server| {
        let table = node.read("CLUSTER NODES").text();
        let lines = table.lines().map(|line| line.split(' ').collect::<Vec<_>>());
        let is_healthy = |words: &Vec<&str>| {
            words[7] == "connected" && !words[2].split(',').any(|flag| flag.starts_with("fail") || flag == "handshake")
        };
        let mut slots: Vec<_> =
            lines.filter(is_healthy).map(|words| [&words[..1], &words[8..]].concat().join(" ")).collect();
        slots.sort();
        let is_ready = [slots.len(), table.lines().count()] == [nodes.len(); 2]
            && node.read("CLUSTER INFO").text().contains("cluster_state:ok")
            && !node.read("INFO replication").text().contains("master_link_status:down");
        is_ready.then_some(slots)
    };
    // In a mixed cluster, only the earlier release's manager can log in as `_member` everywhere.
    let earlier = nodes.iter().copied().find(|node| node.program.folder() != Program::ours().folder());
    let check = || manage_at(earlier.unwrap_or(nodes[0]), &format!("check {}", nodes[0].address()));
    wait::until(
        || format!("{} nodes to agree: {:#?}\n{}", nodes.len(), Vec::from_iter(nodes.iter().map(view)), check().stdout),
        || {
            let first = view(&nodes[0]);
            first.is_some() && nodes[1..].iter().all(|node| view(node) == first) && check().status.success()
        },
    );
}

/// Makes a replica the primary with `CLUSTER FAILOVER`, and waits until the nodes agree again.
pub fn take_over<'s>(replica: &Server, nodes: impl IntoIterator<Item = &'s Server>) {
    let nodes: Vec<&Server> = nodes.into_iter().collect();
    // A primary does not answer a node that it does not know as its replica.
    let id = replica.cluster_id();
    let is_replica = |line: &str| line.starts_with(&id) && line.contains("slave ");
    for node in &nodes {
        wait::until("every node to know the replica", || node.run("CLUSTER NODES").text().lines().any(is_replica));
    }
    replica.wait_for_sync();
    // An attempt is given up after five seconds, which a loaded machine may need. Asking earlier would restart it.
    let mut asked: Option<Instant> = None;
    wait::until("the replica to take over", || {
        if asked.is_none_or(|at| at.elapsed() > Duration::from_secs(10)) && !replica.run("CLUSTER FAILOVER").is_error()
        {
            asked = Some(Instant::now());
        }
        replica.info("role") == "master"
    });
    wait_for_agreement(nodes);
}

/// The hash slot of a key, by a function of the harness's own: the server's is what is tested.
pub fn slot(key: &[u8]) -> u16 {
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        let close = rest.iter().position(|byte| *byte == b'}').filter(|length| *length > 0)?;
        Some(&rest[..close])
    });
    let mut sum = 0u16;
    for byte in tag.unwrap_or(key) {
        sum ^= u16::from(*byte) << 8;
        for _ in 0..8 {
            sum = if sum & 0x8000 == 0 { sum << 1 } else { sum << 1 ^ 0x1021 };
        }
    }
    sum % 16384
}

impl Cluster {
    /// Makes a cluster of nodes, each primary with this many replicas.
    pub fn create(nodes: Vec<Server>, replicas: usize) -> Cluster {
        let addresses: Vec<String> = nodes.iter().map(|node| node.address().to_string()).collect();
        let line = format!("create {} --cluster-replicas {replicas} --cluster-yes", addresses.join(" "));
        let printed = manage_at(&nodes[0], &line).success();
        assert!(printed.contains("[OK] All 16384 slots covered"), "{printed}");
        wait_for_agreement(&nodes);
        Cluster { nodes }
    }

    /// See [`wait_for_agreement`].
    pub fn settle(&self) {
        wait_for_agreement(&self.nodes);
    }

    pub fn primaries(&self) -> Vec<&Server> {
        self.nodes.iter().filter(|node| node.info("role") == "master").collect()
    }

    /// The index of the primary that serves a key.
    pub fn owner(&self, key: &str) -> usize {
        let serves = |node: &Server| !node.read(&format!("TYPE {key}")).is_error();
        wait::until_some("a node to serve a key", || self.nodes.iter().position(serves))
    }

    /// The index of a primary's replica.
    pub fn replica_of(&self, primary: &Server) -> usize {
        let follows = |node: &Server| node.info("master_port") == primary.port().to_string();
        wait::until_some("a replica of a primary", || self.nodes.iter().position(follows))
    }

    /// Waits until every replica has all that its primary has written.
    pub fn wait_until_replicated(&self) {
        for primary in self.primaries() {
            for replica in self.nodes.iter().filter(|node| node.info("master_port") == primary.port().to_string()) {
                let has_all = || primary.info("master_repl_offset") == replica.info("master_repl_offset");
                wait::until("a replica to have everything", has_all);
            }
        }
    }

    /// A planned failover of the shard that has a key.
    pub fn fail_over(&self, key: &str) {
        take_over(&self.nodes[self.replica_of(&self.nodes[self.owner(key)])], &self.nodes);
    }

    /// Kills the primary of a key, and starts it again when it has been replaced.
    pub fn kill_primary(&mut self, key: &str) {
        let primary = self.owner(key);
        let replica = self.replica_of(&self.nodes[primary]);
        // A replica that has just migrated to this primary cannot be elected before its first sync.
        self.nodes[replica].wait_for_sync();
        self.nodes[primary].kill();
        self.nodes[replica].wait_for_info("role", "master");
        self.nodes[primary].boot();
        self.nodes[primary].wait_for_info("role", "slave");
        self.settle();
    }

    /// Starts `rubellite proxy` in front of the cluster.
    pub fn proxy(&self, arguments: &[&str]) -> Server {
        Server::proxy(&[self.nodes[0].address()], arguments)
    }
}

#[cfg(test)]
mod tests {
    use super::slot;

    /// Slots that the peers' documents name.
    #[test]
    fn slots_of_published_keys() {
        assert_eq!(slot(b"123456789"), 0x31c3);
        assert_eq!(slot(b"foo"), 12182);
        assert_eq!(slot(b"{foo}:1"), slot(b"a{foo}b}"));
        assert_ne!(slot(b"{}foo"), slot(b"foo"));
    }
}
