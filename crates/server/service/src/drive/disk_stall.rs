//! Samples what a primary's writes wait for, and acts on a disk that has stopped. The rules are in [`authority::disk`].

use authority::disk::{Disk, DiskSample, DiskWatch};
use authority::{Evidence, Sentinels};
use node::control::Control;
use node::run::Executor;
use node::server::{LogLevel, Server};

/// How often a cluster primary repeats the announcement of its failure.
const ANNOUNCE_EVERY_MS: u64 = 500;
/// For how many node timeouts other nodes may act on one.
const ANNOUNCEMENT_TIMEOUTS: u64 = 3;

/// A replica acknowledges every second. One that has not for this long is no successor.
const SILENT_SECONDS: i64 = 5;

/// What the control thread remembers from tick to tick.
#[derive(Default)]
pub(super) struct StallCron {
    watch: DiskWatch,
    disk: Disk,
    /// When this cluster primary last announced its failure, while it yields.
    announced_at: Option<u64>,
}

impl StallCron {
    pub(super) fn tick(&mut self, executor: &mut Executor<'_>) {
        let (server, control) = (executor.server, executor.control());
        if control.is_replica() || control.loading {
            *self = StallCron::default();
            return executor.observe_soon(Evidence::Disk(Disk::Works));
        }
        let now = server.monotonic_ms();
        let sample = sample(server, &control);
        let finding = self.watch.sample(now, sample);
        if std::mem::replace(&mut self.disk, finding.disk) != finding.disk {
            self.announced_at = None;
            log_change(server, finding.disk);
        }
        if finding.has_lost_successor {
            abandon_replies(server, &control);
        }
        // This comes first, so that no write runs between the two changes of the verdict.
        if finding.needs_confirmation && server.watched.with(|it| it.watches_for_stalls(server.sentinel_time())) {
            server.watched.with(|it| it.stalled(server.sentinel_time(), server.sentinel_time()));
            executor.observe_soon(Evidence::Sentinels(Sentinels::Unconfirmed));
        }
        executor.observe_soon(Evidence::Disk(finding.disk));
        if sample.successors > 0 && finding.stall_ms >= control.config.cluster.node_timeout.max(1) {
            self.resign(server, &control, now);
        }
    }

    fn resign(&mut self, server: &Server, control: &Control, now: u64) {
        let is_due = self.announced_at.is_none_or(|at| now - at >= ANNOUNCE_EVERY_MS);
        let Some(node) = server.cluster.as_ref().filter(|_| is_due) else { return };
        node.with(|machine, out| machine.resign(node.now(), out));
        let election_ms = control.config.cluster.node_timeout.saturating_mul(ANNOUNCEMENT_TIMEOUTS);
        self.watch.announced(now.saturating_add(election_ms));
        if self.announced_at.replace(now).is_none() {
            let text = "Writes have waited for the disk for cluster-node-timeout. Marking this node as failing";
            server.host.log(LogLevel::Warning, text);
            abandon_replies(server, control);
        }
    }
}

fn sample(server: &Server, control: &Control) -> DiskSample {
    let files = &server.files.thread;
    let saves_roster = server.durability.is_on() && server.durability.with(|it, _| it.is_saving()) == Some(true);
    let is_fenced = files.fence().is_some();
    // Writes can be acknowledged while a fence keeps them from the replicas, and a failover would then lose them.
    let would_lose_writes = is_fenced && !server.persistence.aof.is_on() && !server.durability.is_on();
    let call = server.files.monitor.stalled(server.engine.clock().nanos());
    DiskSample {
        aof: server.persistence.aof.backlog_start(&control.config),
        state_files: (is_fenced || saves_roster).then(|| files.done()),
        replicas: server.replication.replica_count(),
        successors: if call.is_some() && !would_lose_writes { successors(server) } else { 0 },
        call_ms: call.map_or(0, |call| call.nanos / 1_000_000),
    }
}

/// How many replicas Sentinels or the cluster could promote. One that waits for its own disk declines, or stops acknowledging.
fn successors(server: &Server) -> usize {
    let has_failover = match &server.cluster {
        Some(node) => node.ask(|machine| machine.can_resign()),
        None => server.watched.with(|it| it.has_sentinels()),
    };
    let now = server.engine.now().0;
    crate::shutdown::candidates(server).iter().filter(|it| has_failover && it.lag(now) < SILENT_SECONDS).count()
}

/// Closes the connections whose writes wait, because a disk that returned would acknowledge what the new primary lacks. Under
/// `durability replicated` they also wait for a commit, which prevents that.
fn abandon_replies(server: &Server, control: &Control) {
    if !control.authority.awaits_commits() {
        server.journal.abandon_waits();
    }
}

fn log_change(server: &Server, disk: Disk) {
    let (level, text) = match disk {
        Disk::Works => (LogLevel::Notice, "Writes no longer wait for the disk"),
        Disk::Stalled => (LogLevel::Warning, "Writes are waiting for the disk, and no replica can take over"),
        Disk::Yielding => (LogLevel::Warning, "Writes are waiting for the disk. A replica takes over if that lasts"),
    };
    server.host.log(level, text);
}

#[cfg(test)]
mod tests {
    use authority::Reason;
    use engine::background::Sleeper;
    use node::server::Readiness;

    use crate::drive::control::ServerCron;
    use crate::testing::{Node, Peer};

    struct Group {
        node: Node<'static>,
        cron: ServerCron<'static>,
        sentinel: Peer,
        writer: Peer,
        replica: Option<Peer>,
    }

    impl Group {
        /// A primary with an AOF and a Sentinel.
        fn new(policy: &str) -> Group {
            let mut node = Node::with_threads(&format!("appendonly yes\nappendfsync {policy}"), 2, 1);
            node.open_aof(false);
            let (sentinel, writer) = (node.connect(), node.connect());
            node.say(sentinel, "CLIENT SETNAME sentinel-01234567-cmd");
            let mut group =
                Group { cron: ServerCron::new(node.server, 1, Sleeper::new()), node, sentinel, writer, replica: None };
            group.hello();
            group
        }

        fn hello(&mut self) {
            let hello = format!("127.0.0.1,26379,{},0,group,127.0.0.1,6379,0", "b".repeat(40));
            self.node.say(self.sentinel, &format!("PUBLISH __sentinel__:hello {hello}"));
        }

        fn attach_replica(&mut self) -> Peer {
            let (replica, end) = (self.node.connect(), self.node.server.journal.end());
            self.node.say(replica, &format!("PSYNC {} {}", "a".repeat(40), end.next_byte()));
            self.replica = Some(replica);
            replica
        }

        /// Runs `meanwhile` while the fsync after a write hangs.
        fn while_hung(&mut self, meanwhile: impl FnOnce(&mut Group)) {
            let (server, disk) = (self.node.server, self.node.disk.clone());
            self.node.stall_flush(true);
            assert_eq!(self.node.say(self.writer, "SET k 1"), "");
            server.aof_sync.force();
            disk.while_fsync_stalls(|| server.sync_aof(), || meanwhile(self));
            self.node.stall_flush(false);
        }

        fn pass(&mut self, ms: usize) {
            for _ in 0..ms / 100 {
                self.node.pass_idle(100);
                if let Some(replica) = self.replica {
                    self.node.say(replica, "REPLCONF ACK 0");
                }
                self.cron.tick();
                self.node.settle();
            }
        }

        fn ping(&mut self) -> String {
            self.node.say(self.sentinel, "PING")
        }
    }

    #[test]
    fn sentinels_get_an_error_until_the_disk_returns_and_must_then_confirm_the_role() {
        let mut group = Group::new("always");
        group.attach_replica();
        let other = group.node.connect();
        group.while_hung(|group| {
            group.pass(4_000);
            assert!(group.ping().starts_with("-MISCONF"));
            assert_eq!(group.node.server.readiness(), Readiness::Unready(Reason::DiskStalled.text()));
            assert_eq!(group.node.say(other, "PING\r\nSET other 1"), "+PONG\r\n");
        });
        group.pass(500);
        assert_eq!((group.node.heard(group.writer), group.ping()), ("+OK\r\n".into(), "+PONG\r\n".into()));
        assert_eq!(group.node.heard(other), "");
        for _ in 0..3 {
            group.hello();
            group.pass(500);
        }
        assert_eq!(group.node.heard(other), "+OK\r\n");
    }

    #[test]
    fn a_write_that_the_promoted_replica_lacks_is_never_acknowledged() {
        let mut group = Group::new("always");
        let replica = group.attach_replica();
        group.while_hung(|group| {
            group.pass(4_000);
            group.node.close(replica);
            group.pass(4_000);
            assert_eq!(group.ping(), "+PONG\r\n", "Sentinels reconfigure only a server that answers");
        });
        assert!(group.node.is_closing(group.writer));
    }

    #[test]
    fn a_primary_without_a_replica_only_reports_the_stall() {
        let mut group = Group::new("always");
        group.while_hung(|group| {
            group.pass(4_000);
            assert_eq!(group.ping(), "+PONG\r\n");
            let info = group.node.say(group.sentinel, "INFO replication");
            assert!(info.contains("serving_reason:disk-stalled") && info.contains("ready:no"), "{info}");
        });
        group.pass(100);
        assert_eq!(group.node.say(group.writer, "SET k 2"), "+OK\r\n+OK\r\n");
        assert_eq!(group.node.server.readiness(), Readiness::Ready);
    }

    #[test]
    fn a_replica_that_declines_or_is_silent_is_no_successor() {
        for declines in [true, false] {
            let mut group = Group::new("always");
            let replica = group.attach_replica();
            group.replica = None;
            match declines {
                true => _ = group.node.say(replica, "REPLCONF ACK 0 STOPPING 1"),
                false => group.pass(5_000),
            }
            group.while_hung(|group| {
                group.pass(3_000);
                assert_eq!(group.ping(), "+PONG\r\n");
            });
        }
    }

    #[test]
    fn a_hung_state_file_causes_no_failover_while_writes_are_acknowledged() {
        for (aof, ping) in [("yes", "-MISCONF"), ("no", "+PONG")] {
            let mut group = Group::new("always");
            group.node.say(group.writer, &format!("CONFIG SET appendonly {aof}"));
            group.attach_replica();
            let (server, disk) = (group.node.server, group.node.disk.clone());
            group.node.stall_files(true);
            server.files.submit(|server| _ = server.disk.replace("state".as_ref(), b""));
            server.files.thread.add_fence(server.files.thread.request(), server.journal.end().0);
            let meanwhile = || {
                group.pass(4_000);
                group.ping()
            };
            assert!(disk.while_fsync_stalls(|| server.write_files(), meanwhile).starts_with(ping), "{aof}");
        }
    }

    #[test]
    fn an_everysec_fsync_that_hangs_is_no_stall() {
        let mut group = Group::new("everysec");
        group.attach_replica();
        group.while_hung(|group| {
            for _ in 0..20 {
                group.node.say(group.writer, "INCR n");
                group.pass(200);
                crate::drive::flush::step(group.node.server);
            }
            assert_eq!(group.ping(), "+PONG\r\n");
            assert_eq!(group.node.server.readiness(), Readiness::Ready);
        });
    }
}
