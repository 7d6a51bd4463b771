//! The first part of `SHUTDOWN FAILOVER`: a primary hands its role to a replica before anything slow, such as the final snapshot.
//!
//! ```text
//!   in a cluster     writes paused ─► one replica has caught up ─► CLUSTER FAILOVER in the stream ─► this node is a replica
//!
//!   under Sentinel   INFO asks for a failover ─► a Sentinel is elected, and sends FAILOVER ─► this server is a replica
//! ```
//!
//! The shutdown then continues as that of a replica, or as that of a primary if no replica has taken over in time. Under Sentinel,
//! writes are paused only by `FAILOVER` itself. With `durability replicated` the former primary first acknowledges its successor,
//! which would otherwise hold writes until the former primary's lease has run out.
//!
//! A cluster primary chooses its successor and tells it under the global lock, with writes paused, so every acknowledged write is in
//! the stream before the command.

use ::cluster::NodeId;
use engine::lease::{Attempt, Taken};
use keyspace::UnixMillis;
use node::control::{Control, Pause, PauseReason};
use node::life::shutdown::{Handover, Progress};
use node::replication::primary;
use node::run::effects::hooks;
use node::run::{Executor, OwnTask};
use node::server::{LogLevel, Server};
use replication::Replica;

/// How long a replica that was told to take over has to win its election.
const ELECTION_MS: i64 = 2_000;
/// How long a former primary tries to reach its successor, and in a cluster redirects clients to it.
const FOLLOW_MS: i64 = 2_000;
/// How long the Sentinels have to send `FAILOVER`. Those of Redis and Valkey never do.
const SENTINELS_MS: i64 = 4_000;

/// What a step has led to.
pub(super) enum Outcome {
    /// The handover goes on in this state.
    Next(Handover),
    /// Another server is the primary.
    Replaced,
    /// None has taken over.
    GivenUp,
}

/// Whether this server is a primary that a cluster or Sentinels can replace.
pub(super) fn is_possible(server: &Server, control: &Control) -> bool {
    let is_managed = match &control.cluster {
        Some(view) => view.me().is_primary,
        None => !control.is_replica() && server.has_sentinel_client() && !candidates(server).is_empty(),
    };
    is_managed && !control.loading && !server.persistence.is_unrecovered()
}

/// Returns the first state.
pub(super) fn begin(executor: &mut Executor<'_>) -> Handover {
    let server = executor.server;
    if server.cluster.is_some() {
        super::pause_for_replicas(executor);
        return Handover::Choosing;
    }
    server.host.log(LogLevel::Notice, "Asking the Sentinels for a failover before shutting down.");
    Handover::AskingSentinels { until: UnixMillis(server.engine.now().0 + SENTINELS_MS) }
}

/// Takes the next step. `deadline` is the end of `shutdown-timeout`. `attempt` keeps a place in the queue of the global lock.
pub(super) fn step(
    executor: &mut Executor<'_>,
    progress: &Progress,
    state: Handover,
    deadline: UnixMillis,
    attempt: &mut Option<Attempt>,
) -> Outcome {
    let (server, control) = (executor.server, executor.control());
    let now = server.engine.now();
    let is_failing_over = server.replication.with(|state| state.is_failing_over());
    let is_replica = control.is_replica() && !is_failing_over;
    // A Sentinel ends its pause last, after it has rewritten this server's configuration and disconnected its clients.
    let is_paused = control.pauses[PauseReason::Client as usize].what != Pause::None;
    // A write that is paused, or that a client sends before it has learned of the successor, must get MOVED. If its connection closed
    // instead, the client could not know whether it has run.
    let redirects = server.cluster.is_some() && !progress.wish.now;
    match state {
        Handover::Choosing | Handover::Telling | Handover::Told { .. } if is_replica => follow(executor),
        Handover::Choosing => {
            let candidates = candidates(server);
            let waits = !candidates.is_empty() && candidates.iter().all(|it| it.acked() < progress.offset);
            if waits && now < deadline {
                return Outcome::Next(state);
            }
            Outcome::Next(Handover::Telling)
        }
        Handover::Telling => tell_successor(executor, progress.offset, attempt),
        Handover::Told { until } if now < until => Outcome::Next(state),
        Handover::AskingSentinels { .. } if is_failing_over || is_replica => Outcome::Next(Handover::BySentinel),
        Handover::AskingSentinels { until } if now < until.min(deadline) && !candidates(server).is_empty() => {
            hooks::publish(server, executor.counters, authority::hello::HELLO_CHANNEL, authority::hello::STOPPING, 0);
            Outcome::Next(state)
        }
        Handover::BySentinel if (is_failing_over || is_paused) && now < deadline => Outcome::Next(state),
        Handover::BySentinel if is_replica => follow(executor),
        Handover::Following { until } if now < until && (redirects || holds_lease(server)) => Outcome::Next(state),
        Handover::Following { .. } => Outcome::Replaced,
        Handover::Told { .. } | Handover::AskingSentinels { .. } | Handover::BySentinel => {
            server.host.log(LogLevel::Warning, "No replica has taken over in time. Continuing the shutdown.");
            Outcome::GivenUp
        }
    }
}

/// Waiting writes are redirected now, not after the snapshot.
fn follow(executor: &mut Executor<'_>) -> Outcome {
    super::resume_writes(executor);
    Outcome::Next(Handover::Following { until: UnixMillis(executor.server.engine.now().0 + FOLLOW_MS) })
}

/// Whether the successor has to assume that this server still answers reads.
fn holds_lease(server: &Server) -> bool {
    server.durability.with(|it, _| it.member.roster().is_some() && !it.member.has_acknowledged_reign()) == Some(true)
}

fn tell_successor(executor: &mut Executor<'_>, wanted: u64, attempt: &mut Option<Attempt>) -> Outcome {
    let server = executor.server;
    let attempt = attempt.get_or_insert_with(|| executor.new_attempt(OwnTask::Shutdown));
    if executor.lease.take_global_lock(attempt) != Taken::Yes {
        return Outcome::Next(Handover::Telling);
    }
    executor.publish_control(|control| {
        control.begin_pause(PauseReason::Shutdown, Pause::Writes, UnixMillis(i64::MAX));
    });
    let outcome = match successor(server, wanted).filter(|_| !executor.control().is_replica()) {
        Some(id) => {
            // A member that is forced to take over has to wait for the end of this primary's lease.
            primary::append_take_over(server, id.as_bytes(), !server.durability.is_on());
            server.host.log(LogLevel::Notice, &log_text::shutdown::hands_over(&id.to_string()));
            Outcome::Next(Handover::Told { until: UnixMillis(server.engine.now().0 + ELECTION_MS) })
        }
        None => Outcome::GivenUp,
    };
    executor.lease.release();
    outcome
}

/// The replicas that can take over once they have caught up.
pub(crate) fn candidates(server: &Server) -> Vec<Replica> {
    let may_lead = |id| server.durability.with(|it, _| it.member.roster().is_none() || it.member_copy(id).is_some());
    let mut replicas = server.replication.replicas();
    replicas.retain(|it| it.is_online() && !it.declines_promotion() && may_lead(it.id()) != Some(false));
    replicas
}

/// The most advanced candidate, if it has acknowledged `wanted`. Later writes reach it before the command to take over.
fn successor(server: &Server, wanted: u64) -> Option<NodeId> {
    if server.replication.replicas().iter().any(|replica| !replica.announced().takes_over()) {
        server.host.log(LogLevel::Notice, log_text::shutdown::OLD_HEIRS);
        return None;
    }
    let named = |replica: &Replica| Some((replica.acked(), NodeId::parse(&replica.announced().node_id?)?));
    let node = server.cluster.as_ref()?;
    let is_willing = |id: &NodeId| node.ask(|cluster| cluster.allows_failover(id));
    let best =
        candidates(server).iter().filter_map(named).filter(|(acked, id)| *acked >= wanted && is_willing(id)).max();
    if best.is_none() {
        server.host.log(LogLevel::Notice, log_text::shutdown::NO_HEIR);
    }
    best.map(|(_, id)| id)
}

#[cfg(test)]
mod tests {
    use journal::ReplId;

    use crate::testing::{Node, Peer};

    const ID: &str = "0123456789012345678901234567890123456789";

    fn primary(config: &str) -> Node<'static> {
        let node = Node::start(config);
        node.server.journal.wake(ReplId::parse(ID.as_bytes()).expect("an id"));
        node
    }

    fn attach(node: &mut Node, options: &str) -> Peer {
        let replica = node.connect();
        assert_eq!(node.say(replica, &format!("REPLCONF {options}")), "+OK\r\n");
        node.say(replica, &format!("PSYNC {ID} {}", node.server.journal.end().next_byte()));
        acknowledge(node, replica);
        replica
    }

    fn acknowledge(node: &mut Node, replica: Peer) {
        node.say(replica, &format!("REPLCONF ACK {}", node.server.journal.end()));
    }

    fn pass(node: &mut Node, ticks: usize) {
        (0..ticks).for_each(|_| node.pass(100));
    }

    #[test]
    fn a_cluster_primary_hands_over_before_its_snapshot_and_its_slowest_replica() {
        let mut node = primary("save 3600 1\ncluster-enabled yes");
        let (a, b) = (node.connect(), node.connect());
        let name = node.say(a, "CLUSTER MYID").lines().nth(1).expect("a name").to_owned();
        let options = format!("version 9.0.0 set-cluster-node-id {name}");
        let (fast, _slow) = (attach(&mut node, &options), attach(&mut node, &options));
        node.say(b, "FLUSHALL");
        assert_eq!(node.say(a, "SHUTDOWN FAILOVER"), "");
        pass(&mut node, 3);
        assert!(!node.streamed(fast).contains("REPLICAID"), "no replica has caught up");
        acknowledge(&mut node, fast);
        pass(&mut node, 3);
        assert!(node.streamed(fast).contains("REPLICAID"));
        assert!(!node.notes.log.lock().iter().any(|line| line == log_text::shutdown::SAVING));
    }

    #[test]
    fn a_cluster_primary_does_not_hand_over_to_a_replica_that_is_stopping() {
        assert_no_handover("", " STOPPING 1");
    }

    #[test]
    fn a_cluster_primary_does_not_hand_over_to_a_nofailover_replica() {
        assert_no_handover("cluster-replica-no-failover yes", "");
    }

    /// The replica announces this node's ID, and so has its flags.
    fn assert_no_handover(config: &str, ack_options: &str) {
        let mut node = primary(&format!("save 3600 1\ncluster-enabled yes\n{config}"));
        let a = node.connect();
        let name = node.say(a, "CLUSTER MYID").lines().nth(1).expect("a name").to_owned();
        let replica = attach(&mut node, &format!("version 9.0.0 set-cluster-node-id {name}"));
        node.say(replica, &format!("REPLCONF ACK {}{ack_options}", node.server.journal.end()));
        assert_eq!(node.say(a, "SHUTDOWN FAILOVER"), "");
        pass(&mut node, 6);
        assert!(!node.streamed(replica).contains("REPLICAID"));
        assert!(node.notes.log.lock().iter().any(|line| line == log_text::shutdown::NO_HEIR));
    }

    #[test]
    fn a_replica_that_syncs_before_it_has_joined_keeps_its_id() {
        let mut node = primary("cluster-enabled yes");
        let replica = node.connect();
        assert_eq!(node.say(replica, "REPLCONF capa verifies-primary capa site-splices"), "+OK\r\n");
        assert!(node.say(replica, &format!("REPLCONF set-cluster-node-id {ID}")).contains("Unknown node"));
        node.say(replica, &format!("PSYNC {ID} {}", node.server.journal.end().next_byte()));
        assert!(node.server.replication.replicas()[0].announced().node_id.is_some());
    }

    #[test]
    fn a_replica_that_is_saving_before_its_exit_is_no_candidate() {
        let mut node = Node::start("save 3600 1");
        let (a, sentinel) = (node.connect(), node.connect());
        assert_eq!(node.say(a, "REPLICAOF 127.0.0.1 7777"), "+OK\r\n");
        assert!(node.say(sentinel, "INFO replication").contains("slave_priority:100"));
        assert_eq!(node.say(a, "SHUTDOWN"), "");
        assert!(node.say(sentinel, "INFO replication").contains("slave_priority:0"));
    }

    #[test]
    fn sentinels_are_asked_while_writes_continue() {
        for answers in [true, false] {
            let mut node = primary("save ''");
            let (a, sentinel, listener) = (node.connect(), node.connect(), node.connect());
            let replica = attach(&mut node, "listening-port 7777");
            assert!(node.say(a, "SHUTDOWN FAILOVER").starts_with("-ERR"), "there is no Sentinel");
            node.say(sentinel, "CLIENT SETNAME sentinel-01234567-cmd");
            node.say(listener, "SUBSCRIBE __sentinel__:hello");
            assert_eq!(node.say(a, "SHUTDOWN FAILOVER"), "");
            pass(&mut node, 3);
            assert!(node.heard(listener).contains("stopping"));
            assert!(node.say(sentinel, "INFO server").contains("shutdown_wants_failover:1"));
            assert_eq!(node.say(sentinel, "SET k 1"), "+OK\r\n");
            match answers {
                true => assert_eq!(node.say(sentinel, "FAILOVER"), "+OK\r\n"),
                false => acknowledge(&mut node, replica),
            }
            pass(&mut node, 50);
            assert_eq!(node.server.is_over(), !answers, "only a failover that has begun is waited for");
        }
    }
}
