//! Logs impaired servers, and asks for the planned failover of an impaired primary.
//!
//! The primary goes on serving until a successor is level with it, so no copy ends up ahead and needs a full sync. That is
//! impossible on a disk that hangs, which `disk_stall.rs` handles, and on a primary that cannot commit. Sentinels find that down by its
//! `INFO`. In a named cluster it announces its own failure.

use std::cmp::Reverse;

use cluster::NodeId;
use node::replication::primary;
use node::run::Executor;
use node::run::effects::hooks;
use node::server::{LogLevel, Server};
use replication::Replica;
use roster::Impairment;

/// Equal disks fill together, so the replicas get this long to report the same fault.
const CONFIRM_MS: u64 = 300;
/// How long a request stands.
const REQUEST_MS: u64 = 10_000;
/// An attempt that fails pauses writes for nothing, so the time between requests doubles up to this.
const LONGEST_BACKOFF_MS: u64 = 600_000;
/// After so many node timeouts without a commit, the cluster has marked the replicas that have failed.
const STUCK_TIMEOUTS: u64 = 2;
/// How often a primary that cannot commit announces its failure.
const ANNOUNCE_MS: u64 = 1_000;

/// What the control thread remembers from tick to tick.
#[derive(Default)]
pub(super) struct ImpairmentCron {
    /// The impairments that the log has reported, each with its subject.
    logged: Vec<(String, Impairment)>,
    /// Since when this primary should hand over.
    due_since: Option<u64>,
    /// The last request, and the time from it to the next.
    request: Option<(u64, u64)>,
    /// When this cluster primary last announced its failure, while it cannot commit.
    resigned_at: Option<u64>,
}

impl ImpairmentCron {
    pub(super) fn tick(&mut self, executor: &mut Executor<'_>) {
        let server = executor.server;
        if !server.durability.is_on() {
            return;
        }
        let now = server.monotonic_ms();
        let state = server.durability.with(|it, _| (it.member.impairment(now), it.member.should_hand_over(now)));
        let (own, should_hand_over) = state.unwrap_or_default();
        self.log_changes(server, own);
        self.resign_if_stuck(server, now, executor.control().config.cluster.node_timeout);
        if executor.control().is_replica() && !server.replication.with(|it| it.is_failing_over()) {
            self.request = None;
        }
        let is_due = should_hand_over && own != Some(Impairment::DiskStalled) && !server.life.shutdown.is_under_way();
        self.due_since = is_due.then(|| self.due_since.unwrap_or(now));
        if self.due_since.is_some_and(|since| now >= since + CONFIRM_MS)
            && self.request.is_none_or(|(at, backoff_ms)| now >= at + backoff_ms)
            && find_successor(executor, own)
        {
            server.host.log(LogLevel::Warning, "Durability: this primary is impaired, and asks for a failover");
            let recent = self.request.filter(|(at, _)| now < at + 2 * LONGEST_BACKOFF_MS);
            self.request = Some((now, recent.map_or(REQUEST_MS, |(_, ms)| (2 * ms).min(LONGEST_BACKOFF_MS))));
        }
        let asks = is_due && self.request.is_some_and(|(at, _)| now < at + REQUEST_MS);
        server.durability.with(|it, _| it.wants_failover = asks);
        if asks && server.cluster.is_none() {
            hooks::publish(server, executor.counters, authority::hello::HELLO_CHANNEL, authority::hello::STOPPING, 0);
        }
    }

    /// The nodes that still reach this primary would never report it, and the others may be too few.
    fn resign_if_stuck(&mut self, server: &Server, now: u64, node_timeout: u64) {
        let Some(node) = &server.cluster else { return };
        let stuck = server.durability.with(|state, _| {
            let (it, limit) = (&state.member, node_timeout.saturating_mul(STUCK_TIMEOUTS));
            it.is_stuck(now, limit).then(|| (it.min_copies(), !it.has_witness_majority(now)))
        });
        let Some((copies, lacks_witnesses)) = stuck.flatten() else {
            self.resigned_at = None;
            return;
        };
        if self.resigned_at.is_none_or(|at| now >= at + ANNOUNCE_MS)
            && node.ask(|machine| machine.has_better_connected_replica(node.now(), copies, lacks_witnesses))
        {
            node.with(|machine, out| machine.resign(node.now(), out));
            if self.resigned_at.replace(now).is_none() {
                let text =
                    "Durability: this primary cannot commit, and a replica may be able to. Marking it as failing";
                server.host.log(LogLevel::Warning, text);
            }
        }
    }

    fn log_changes(&mut self, server: &Server, own: Option<Impairment>) {
        let replicas = crate::durability::health::impaired_replicas(server).into_iter();
        let replicas = replicas.map(|(replica, impairment)| (format!("replica {}", replica.name()), impairment));
        let current = Vec::from_iter(replicas.chain(own.map(|it| ("this server".to_owned(), it))));
        for (subject, impairment) in current.iter().filter(|it| !self.logged.contains(it)) {
            server.host.log(LogLevel::Warning, &format!("Durability: {subject} is impaired: {}", impairment.name()));
        }
        self.logged = current;
    }
}

/// Whether a replica in better health than `own` may be promoted. In a cluster, the best one is sent `CLUSTER FAILOVER`.
fn find_successor(executor: &mut Executor<'_>, own: Option<Impairment>) -> bool {
    let server = executor.server;
    let impairment = |it: &Replica| server.durability.with(|state, at| state.impairment_of(at.now, it.id())).flatten();
    let mut candidates = crate::shutdown::candidates(server);
    candidates.retain(|it| impairment(it) < own);
    // Behind a lossy link this server may have no replica left. The Sentinels see them better.
    let Some(node) = &server.cluster else { return !candidates.is_empty() || own == Some(Impairment::ReplicasLate) };
    let rank = |it: &Replica| Some((impairment(it), Reverse(it.acked()), NodeId::parse(&it.announced().node_id?)?));
    let best = candidates.iter().filter_map(rank).filter(|(.., id)| node.ask(|it| it.is_failover_candidate(id))).min();
    let is_sent = best.is_some_and(|(.., id)| primary::request_take_over(executor, id.as_bytes()));
    executor.lease.release();
    is_sent
}
