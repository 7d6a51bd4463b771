//! The replica's side of the link: what [`replication::follower`] needs locks and commands for.
//!
//! One executor applies the stream in order, and sleeps when it has to wait for a lock. It has other threads help with a backlog.
//!
//! Invariants
//! 1. Nothing is journaled unless the link's generation is still current, and all that is journaled is applied.
//! 2. An operation's bytes are journaled under the locks of its commands, or earlier as part of the [lag](engine::lag).
//! 3. A snapshot is loaded without a lock, and replaces the data in one step. Until then clients get `LOADING`, or are served from the
//!    old data (`Control::async_loading`).
//! 4. With `shared-config`, nothing is applied or acknowledged until the primary's value of that moment is saved.

pub(crate) mod cut;
mod history;
mod intake;
mod keep;
mod load;
mod parallel;
mod shared;
mod stored;
mod stream;
mod verify;

use std::sync::Arc;
use std::time::Duration;

use cluster_driver::fanout::peers;
use config::Config;
use engine::background::Sleeper;
use engine::lease::Taken;
use journal::{History, ReplId, ReplOffset};
use node::control::{Control, Role};
use node::replication::failover;
use node::run::call::ControlTable;
use node::run::{Executor, OwnTask};
use node::server::{LogLevel, Server};
use platform::process::Crash;
use platform::sockets::{PeerReply, PeerRequest};
use replication::follower::{Inquiry, Introduction, LinkError, Load, Local, Store};
use replication::stream::{Batch, LARGEST_BATCH};
use replication::{FullSyncReason, LinkStage};
use session::{Client, ClientInfo, Flag};
use stats::add;

pub use self::intake::Intake;
use self::keep::Keeper;
use self::load::Incoming;
use self::shared::Fetch;
use self::stored::StoredBase;
use self::verify::Check;
use crate::shared::SharedConfig;

/// A disk error is logged at most this often, in ms.
const COMPLAINT_MS: i64 = 10_000;
/// How long a primary whose link is silent has to answer over another connection.
const INQUIRY_TIMEOUT: Duration = Duration::from_secs(2);

/// Follows the primary of a server.
pub type Follower<'s> = replication::follower::Follower<'s, Applier<'s>>;

/// Stores the stream while the follower is busy.
pub type Receiver<'s> = replication::follower::Receiver<'s, Intake<'s>>;

/// The follower of a server. It uses executor `me`, which no other thread may use.
pub fn follower(server: &Server, controls: ControlTable, me: usize) -> Follower<'_> {
    Follower::new(
        &server.replication,
        &server.journal,
        &*server.host,
        server.engine.clock(),
        Applier::new(server, controls, me),
    )
}

/// Applies what the primary sends.
pub struct Applier<'s> {
    server: &'s Server,
    executor: Executor<'s>,
    sleeper: Arc<Sleeper>,
    /// The primary as a client. Its database is the stream's.
    client: Box<Client>,
    intake: Arc<Intake<'s>>,
    /// A command of the stream has failed, so the data need a history of their own.
    has_diverged: bool,
    generation: u64,
    check: Check,
    keeper: Keeper,
    /// The link began with the handshake of `durability replicated`.
    has_greeted: bool,
    /// What the primary of this link has sent with its answer to `PSYNC`.
    primary_history: Option<History>,
    /// Why this link's handshake has not cut a tail that the leader lacks.
    uncut: Option<FullSyncReason>,
    incoming: Option<Incoming>,
    stored: Option<StoredBase>,
    /// `None` without `shared-config`.
    fetch: Option<Fetch<'s>>,
    /// How many more operations are applied one by one.
    operations_alone: usize,
    /// How many more operations are applied without other threads.
    operations_serial: usize,
    /// The last attempt to use them has succeeded.
    has_divided: bool,
    /// The least number of operations for which they are used.
    grain: usize,
    /// When the primary announced the current full sync, in monotonic ns.
    sync_began: u64,
    /// When a disk error was last logged, in Unix ms.
    complained: i64,
}

impl<'s> Applier<'s> {
    fn new(server: &'s Server, controls: ControlTable, me: usize) -> Self {
        let sleeper = Sleeper::new();
        let executor = Executor::with_wake(server, controls, me, sleeper.clone());
        let client = Box::new(primary_client(&executor, Arc::new(ClientInfo::new(0, 0, -1, 0))));
        let check = Check::None;
        Applier {
            server,
            executor,
            sleeper,
            intake: Intake::new(server, 0, false, client.info.clone()),
            has_diverged: false,
            client,
            generation: 0,
            check,
            keeper: Keeper::default(),
            has_greeted: false,
            primary_history: None,
            uncut: None,
            incoming: None,
            stored: None,
            fetch: None,
            operations_alone: 0,
            operations_serial: 0,
            has_divided: false,
            grain: server.host.parallelism().grain,
            sync_began: 0,
            complained: 0,
        }
    }

    /// Whether this server still follows the link's primary, even if the connection was killed.
    fn follows(&self) -> bool {
        self.intake.follows()
    }

    /// Whether the next operation is in the journal already. It then has to be applied, whatever has become of the link.
    fn is_lagging(&self) -> bool {
        self.server.engine.lag.applied().is_some()
    }

    /// The stream begins. The executor holds the global lock.
    fn go_online(&mut self) {
        self.client.db = self.server.journal.stream_db().unwrap_or_default();
        self.executor.publish_control(|control| (control.loading, control.async_loading) = (false, false));
        match &mut self.fetch {
            Some(fetch) => fetch.begin(self.server),
            None => self.link_is_up(),
        }
    }

    /// The stream has begun, and the primary's shared configuration is here. The executor holds the global lock.
    fn link_is_up(&mut self) {
        self.executor.publish_control(|control| set_online(control, true));
        self.server.replication.with(|state| state.link_reached(LinkStage::Connected));
        self.server.watched.with(|monitored| monitored.synced());
    }

    /// Logs or crashes if applied writes could not be written to disk.
    fn check_disk(&mut self) {
        let control = self.executor.control();
        if control.aof_fault().is_none() && !control.refuses_unsaved() || !self.is_current() {
            return;
        }
        if persistence::aof::outlasts_failures(&control.config) {
            return;
        }
        if !control.config.replication.replica_ignore_disk_write_errors {
            self.server.host.log(LogLevel::Warning, log_text::replica::CANNOT_WRITE);
            self.server.host.crash(Crash::Assertion);
        }
        let now = self.server.engine.now().0;
        if now - self.complained >= COMPLAINT_MS {
            self.complained = now;
            self.server.host.log(LogLevel::Warning, log_text::replica::APPLIES_UNWRITTEN);
        }
    }

    /// Whether the stream waits until the AOF can be written again. What is applied meanwhile would stay in memory.
    fn awaits_disk(&self) -> bool {
        self.server.persistence.aof.is_stuck() && persistence::aof::outlasts_failures(&self.config())
    }

    /// Calls `take` until it has the locks.
    fn wait_for(&mut self, mut take: impl FnMut(&mut Executor<'s>, &mut Client) -> Taken) {
        loop {
            match take(&mut self.executor, &mut self.client) {
                Taken::Yes => return self.client.request.attempt.reset(),
                Taken::Parked => self.sleep(),
                Taken::Again => {}
            }
        }
    }

    fn wait_for_global_lock(&mut self) {
        self.wait_for(|executor, client| executor.lease.take_global_lock(&mut client.request.attempt));
    }

    /// Takes the global lock, unless the link is over.
    fn lock_globally(&mut self) -> Result<(), LinkError> {
        self.wait_for_global_lock();
        self.check_current()
    }

    /// Under the locks: releases them if the link is over.
    fn check_current(&mut self) -> Result<(), LinkError> {
        if self.is_current() || self.is_lagging() {
            return Ok(());
        }
        self.executor.lease.release();
        Err(LinkError::Lost)
    }

    /// Sleeps until a wake. That may be for a change of the control value that this executor has queued, and for which all later
    /// requests for the global lock wait.
    fn sleep(&mut self) {
        if self.has_greeted {
            self.server.replication.wake_receiver();
        }
        self.sleeper.sleep();
        if self.executor.waits_for_global_lock() {
            self.executor.make_changes();
        }
    }
}

impl<'s> Local for Applier<'s> {
    type Store = Intake<'s>;

    fn store(&self) -> &Arc<Intake<'s>> {
        &self.intake
    }

    fn config(&self) -> Arc<Config> {
        self.server.control.load().config.clone()
    }

    fn is_loading(&self) -> bool {
        self.server.control.load().loading
    }

    fn is_over(&self) -> bool {
        self.server.is_over()
    }

    fn is_empty(&self) -> bool {
        self.server.engine.counts().is_empty()
    }

    fn is_awaited(&self) -> bool {
        self.has_greeted
    }

    fn attach(&mut self, generation: u64, info: ClientInfo) -> Introduction {
        let info = Arc::new(info);
        info.set(Flag::Primary, true);
        info.texts.lock().user = b"(superuser)".to_vec();
        self.server.clients.connected.add(info.clone());
        *self.client = primary_client(&self.executor, info);
        self.client.db = self.server.journal.stream_db().unwrap_or_default();
        (self.generation, self.check) = (generation, Check::of(self.server));
        self.fetch = SharedConfig::of(self.server).map(Fetch::new);
        let node_id = self.server.cluster.as_ref().map(|node| node.view().me().id.as_bytes().to_vec());
        let durability = &self.server.durability;
        let keepalive_bytes = self.server.replication.keepalive_bytes();
        let own = durability.with(|it, at| {
            it.member.is_on().then(|| (it.member.introduction(at, keepalive_bytes), it.needs_full_sync()))
        });
        let (greeting, needs_full_sync) = own.flatten().unzip();
        self.has_greeted = greeting.is_some();
        (self.primary_history, self.uncut) = (None, None);
        self.intake = Intake::new(self.server, generation, self.has_greeted, self.client.info.clone());
        durability.describe_data(!self.is_empty());
        let report = durability.with(|it, at| it.member.report(at)).flatten();
        let probes = self.check.probes(greeting.as_ref(), report.as_ref());
        Introduction { node_id, probes, needs_full_sync: needs_full_sync == Some(true) }
    }

    fn detach(&mut self, is_cut_off: bool) {
        self.server.clients.connected.remove(self.client.id());
        self.give_up_snapshot(is_cut_off);
        // The buffer of a dual-channel sync has been freed on this thread, where no client waits for it.
        add(
            &self.executor.counters.lazy_freed,
            u64::from(self.server.replication.with(|state| state.link().buffered > 0)),
        );
        let now = self.server.engine.now().0;
        // The cluster looks at the link only once per tick. A replica whose whole link fell between two could not be elected.
        let was_up = self.server.replication.with(|state| state.link().stage == replication::LinkStage::Connected);
        if was_up && self.server.cluster.is_some() && self.follows() {
            node::cluster_actions::note_standing(self.server);
            self.server.host.wake_control();
        }
        if self.server.replication.with(|state| state.link_closed(now)) {
            self.wait_for_global_lock();
            if self.generation == self.server.replication.generation() {
                self.executor.publish_control(|control| set_online(control, false));
            }
            self.executor.lease.release();
        }
    }

    fn is_current(&self) -> bool {
        self.intake.is_current()
    }

    fn ask_primary(&self, inquiry: Inquiry) {
        let Some(peer) = crate::shared::upstream(&self.server.control.load()) else { return };
        let request = peers::request_to(peer, &["INFO", "replication", "durability"], INQUIRY_TIMEOUT);
        let done = move |reply: PeerReply| _ = inquiry.set(reply.ok());
        self.server.host.ask(PeerRequest { max_age: Duration::ZERO, ..request }, Box::new(done));
    }

    fn received(&mut self, bytes: usize) {
        self.intake.note_input();
        node::clients::count(&self.client.info.bytes_in, bytes as u64);
        add(&self.executor.counters.repl_bytes_in, bytes as u64);
    }

    fn verify(&mut self, replies: &[Option<Vec<u8>>]) -> Result<(), LinkError> {
        if self.has_greeted {
            self.check.greeted(self.server, replies).and_then(|()| self.give_up_damaged_files())?;
            self.cut_if_ahead(replies)
        } else {
            self.check.probed(self.server, replies, Some(&mut self.keeper))
        }
    }

    fn note_history(&mut self, history: History) {
        self.primary_history = Some(history);
    }

    fn verify_full_sync(&mut self, id: ReplId, offset: ReplOffset) -> Result<(), LinkError> {
        self.sync_began = self.server.engine.clock().nanos();
        self.check.full_sync(self.server, id, offset)?;
        self.keep_unmatched_writes(offset).inspect(|()| self.note_full_sync(offset))
    }

    fn end_failover(&mut self, is_accepted: bool) {
        if self.server.replication.with(|state| state.is_handing_over()) && self.lock_globally().is_ok() {
            if is_accepted {
                failover::succeed(&mut self.executor);
            } else {
                failover::abort(&mut self.executor, log_text::failover::REJECTED);
            }
            self.executor.lease.release();
        }
    }

    fn resume(&mut self, asked: ReplId, id: Option<ReplId>) -> Result<(), LinkError> {
        self.lock_globally()?;
        let server = self.server;
        self.continue_history(asked, id.unwrap_or(asked));
        server.persistence.aof.record_position();
        self.go_online();
        self.executor.lease.release();
        Ok(())
    }

    fn fork_history(&mut self, at: ReplOffset) {
        self.wait_for_global_lock();
        if self.executor.control().is_replica() {
            self.disown_stream(at);
        }
        self.executor.lease.release();
        self.server.persistence.aof.catch_up();
        self.server.persistence.recovery.flush_unless_stalled();
    }

    fn create_base(&mut self) -> bool {
        // With save points, `dbfilename` is expected to have the current data too.
        let config = Some(self.config()).filter(|config| config.snapshot.save.is_empty());
        let file = config.and_then(|config| self.server.persistence.aof.receive(&config).ok()?);
        self.stored = file.map(StoredBase::Arriving);
        self.stored.is_some()
    }

    fn write_base(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.stored.as_mut().ok_or(LinkError::Lost)?.write(bytes)
    }

    fn finish_base(&mut self) -> Result<(), LinkError> {
        self.stored = Some(self.stored.take().ok_or(LinkError::Lost)?.finish()?);
        Ok(())
    }

    fn read_base(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, LinkError> {
        self.stored.as_ref().ok_or(LinkError::Lost)?.read(offset, into)
    }

    fn begin_snapshot(&mut self, load: Option<Load>) -> Result<(), LinkError> {
        self.begin_incoming(load)
    }

    fn feed_snapshot(&mut self, bytes: &[u8]) -> Result<u64, LinkError> {
        self.feed_incoming(bytes)
    }

    fn end_snapshot(&mut self) -> Result<(), LinkError> {
        self.end_incoming()
    }

    fn awaits_shared_config(&self) -> bool {
        self.fetch.as_ref().is_some_and(Fetch::is_pending)
    }

    fn poll_shared_config(&mut self) -> Result<(), LinkError> {
        self.poll_fetch()
    }

    fn batch_size(&mut self, is_behind: bool) -> usize {
        if is_behind && self.may_divide() { LARGEST_BATCH } else { stream::RUN }
    }

    fn apply(&mut self, batch: &mut Batch) -> Result<bool, LinkError> {
        self.apply_batch(batch)
    }

    fn unlock(&mut self) {
        self.executor.lease.release();
    }

    fn rest(&mut self) {
        self.executor.lease.release();
        if std::mem::take(&mut self.has_diverged) {
            self.leave_history();
        }
        self.executor.hold(self.server.journal.end().0);
        // A member must not forget a CLUSTER SETSLOT that it has acknowledged.
        self.executor.pending.rests_on_nodes |= self.has_greeted;
        self.executor.flush_turn();
        // The primary's silence is not part of the next command's time.
        self.executor.begin_run();
        self.executor.make_changes();
        // This thread reads its socket next, and would not notice its turn at the global lock.
        while self.executor.waits_for_global_lock() {
            self.sleep();
        }
        self.check_disk();
    }
}

fn primary_client(executor: &Executor<'_>, info: Arc<ClientInfo>) -> Client {
    let mut client = Client::new(info, true);
    client.request.attempt = executor.new_attempt(OwnTask::Apply);
    client
}

fn set_online(control: &mut Control, is_online: bool) {
    if let Role::Replica { online, .. } = &mut control.role {
        *online = is_online;
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use journal::DbIndex;
    use replication::follower::OldData;
    use replication::stream::Cutter;

    use super::*;
    use crate::testing::Node;

    pub(super) fn attached(node: &Node<'static>) -> Applier<'static> {
        let mut applier = Applier::new(node.server, crate::commands::table(), 1);
        applier.attach(node.server.replication.generation(), ClientInfo::new(9, 1, -1, 0));
        applier
    }

    #[test]
    fn older_data_of_the_same_history_are_served_while_the_new_are_loaded() {
        let id = |digit: &str| ReplId::parse(digit.repeat(40).as_bytes()).expect("an id");
        let (theirs, ours, other) = (id("a"), id("b"), id("c"));
        // What a start finds in a snapshot of theirs goes on under a name of its own.
        let mut restarted = History::new(theirs);
        restarted.shift(ours, ReplOffset(100));
        for (known, sent, served) in
            [(History::new(theirs), theirs, true), (restarted, theirs, true), (History::new(theirs), other, false)]
        {
            let node = Node::start("");
            node.server.journal.restart(known, ReplOffset(100), Some(DbIndex(0)));
            let mut applier = attached(&node);
            let load =
                Load { id: sent, offset: ReplOffset(200), old: OldData::Serve, is_stored: false, is_short: false };
            assert!(applier.begin_snapshot(Some(load)).is_ok());
            let control = node.server.control.load();
            assert_eq!((control.async_loading, control.loading), (served, !served));
            drop(control);
            applier.detach(false);
        }
    }

    /// No tick runs here, as when the power fails first.
    #[test]
    fn the_state_file_gets_each_replication_id_of_the_stream_at_once() {
        let [first, second] = b"ab".map(|digit| ReplId::parse(&[digit; 40]).expect("an id"));
        let mut node = Node::start("durability replicated");
        crate::drive::assemble::recover(node.server, 1).expect("there are no files");
        let (server, client) = (node.server, node.connect());
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        server.journal.restart(History::new(first), ReplOffset(100), Some(DbIndex(0)));
        let has_history = |id: ReplId| {
            server.write_files();
            let file = node.disk.get("durability-6379.state").expect("it has a roster");
            let found = roster::Found { id: &id.to_string(), end: 100, ..Default::default() };
            let stored = roster::Stored::from_file(&file).ok();
            let next = roster::Member::new(stored, &found, Default::default(), false, 1, 0);
            next.copy_info(roster::Moment { now: 0, end: 100 }).epoch.is_some()
        };
        let mut applier = attached(&node);
        let roster = "a/1/1/b/c/1000/c//on".parse().expect("a roster");
        server.durability.with(|state, at| state.member.announced(at, &roster));
        let at_first_reign = [first, second].map(has_history);
        assert!(applier.resume(first, Some(second)).is_ok());
        assert_eq!((at_first_reign, has_history(second)), ([true, false], true));
    }

    #[test]
    fn a_command_that_fails_shows_that_the_data_differ() {
        for (config, ends) in
            [("", true), ("propagation-error-behavior ignore", false), ("replica-read-only no", false)]
        {
            let mut node = Node::start(config);
            let client = node.connect();
            node.say(client, "REPLICAOF 127.0.0.1 7000");
            let id = ReplId::parse(&[b'a'; 40]).expect("an id");
            node.server.journal.restart(History::new(id), ReplOffset(0), Some(DbIndex(0)));
            let mut applier = attached(&node);
            let mut cutter = Cutter::default();
            cutter.feed(b"*4\r\n$6\r\nCONFIG\r\n$3\r\nSET\r\n$4\r\nnone\r\n$1\r\n0\r\n");
            let mut operation = cutter.next_batch(1).ok().flatten().expect("a unit");
            let went = applier.apply(&mut operation);
            applier.rest();
            assert_eq!(matches!(went, Err(LinkError::Refused(_))), ends, "{config}: {went:?}");
            // Nobody may go on from data that were never the primary's.
            assert_eq!(node.server.journal.history().id == id, !ends, "{config}");
            assert!(node.say(client, "INFO stats").contains("unexpected_error_replies:1\r\n"));
            assert_eq!(node.say(client, "INFO replication").contains("master_commands_missed:config=1"), !ends);
            cutter.feed(b"SELECT 16\r\n");
            let mut operation = cutter.next_batch(1).ok().flatten().expect("a unit");
            let went = applier.apply(&mut operation);
            assert_matches!(went, Err(LinkError::Refused(_)), "what follows is not for the present database");
        }
    }

    /// They may wait for several keys, of which the stream names one.
    #[test]
    fn who_waits_at_a_replica_is_served() {
        let mut node = Node::with_threads("replica-read-only no", 1, 64);
        let [client, waiter] = [node.connect(), node.connect()];
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        node.server.journal.restart(History::new(ReplId::NONE), ReplOffset(0), Some(DbIndex(0)));
        let mut applier = attached(&node);
        assert_eq!(node.say(waiter, "BLPOP a b c d q 0"), "");
        let mut cutter = Cutter::default();
        cutter.feed(b"LPUSH q v\r\n");
        let mut operation = cutter.next_batch(1).ok().flatten().expect("a unit");
        node.say(client, "CLIENT PAUSE 1000 WRITE");
        assert!(applier.apply(&mut operation).is_ok() && operation.size() > 0);
        node.say(client, "CLIENT UNPAUSE");
        assert!(applier.apply(&mut operation).is_ok() && operation.size() == 0);
        applier.rest();
        node.settle();
        assert_eq!(node.heard(waiter), "*2\r\n$1\r\nq\r\n$1\r\nv\r\n");
    }

    /// Applies a stream in batches of this size, and returns all that a client can tell of it.
    fn observed(stream: &[&str], shards: usize, batch: usize, waiter: &str) -> Vec<String> {
        let mut node = Node::with_threads("notify-keyspace-events KEA", 1, shards);
        let [client, listener, blocked] = [node.connect(), node.connect(), node.connect()];
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        node.server.journal.restart(History::new(ReplId::NONE), ReplOffset(0), Some(DbIndex(0)));
        node.server.replication.with(|state| state.link_reached(replication::LinkStage::Connected));
        node.say(listener, "PSUBSCRIBE *");
        node.say(blocked, waiter);
        let (mut applier, mut cutter, mut bytes) = (attached(&node), Cutter::default(), Vec::new());
        stream.iter().for_each(|line| resp::encode::command(&mut bytes, &line.split(' ').collect::<Vec<_>>()));
        cutter.feed(&bytes);
        let mut is_ok = true;
        while is_ok && let Some(mut batch) = cutter.next_batch(batch).expect("a good stream") {
            is_ok = applier.apply(&mut batch).is_ok();
        }
        applier.rest();
        node.settle();
        let journal = &node.server.journal;
        let boundaries: Vec<_> =
            (0..=journal.end().0).map(|at| journal.boundary_at_or_before(ReplOffset(at))).collect();
        let told = [node.heard(listener), node.heard(blocked), format!("{is_ok} {boundaries:?}")];
        told.into_iter().chain([node.say(client, "MGET a b c"), node.say(client, "DBSIZE")]).collect()
    }

    #[test]
    fn a_run_cannot_be_told_from_operations_one_by_one() {
        let stream = [
            "SET a 1",
            "INCR a",
            "MULTI",
            "INCR a",
            "SET b 2",
            "EXEC",
            "XADD s 1-1 f v",
            "DEL s",
            "PUBLISH c m",
            "SELECT 1",
            "SET a 9",
            "SET b 9",
            "SELECT 0",
            "SET b 3",
            "LPUSH b fails",
            "SET c 4",
        ];
        for (shards, waiter) in [1, 8].into_iter().flat_map(|n| [(n, "PING"), (n, "XREAD BLOCK 0 STREAMS s 0")]) {
            let in_runs = observed(&stream, shards, 32, waiter);
            assert_eq!(in_runs, observed(&stream, shards, 1, waiter), "{shards} {waiter}");
            assert_eq!(in_runs[3], "*3\r\n$1\r\n3\r\n$1\r\n3\r\n$-1\r\n", "it stops after the command that fails");
            assert!(in_runs[0].contains("incrby") && (waiter == "PING" || in_runs[1].contains("1-1")));
        }
    }

    #[test]
    fn silence_of_the_primary_is_no_time_of_a_command() {
        let mut node = Node::start("");
        let client = node.connect();
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let mut applier = attached(&node);
        let mut cutter = Cutter::default();
        for _ in 0..2 {
            cutter.feed(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n");
            let mut operation = cutter.next_batch(1).ok().flatten().expect("a unit");
            assert!(applier.apply(&mut operation).is_ok());
            applier.rest();
            node.pass(5000);
        }
        let told = node.say(client, "INFO commandstats");
        assert!(told.contains("cmdstat_set:calls=2,usec=0,"), "{told}");
    }

    #[test]
    fn a_link_that_was_killed_is_not_up() {
        let mut node = Node::start("");
        let client = node.connect();
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let mut applier = attached(&node);
        let id = ReplId::parse(&[b'a'; 40]).expect("an id");
        assert!(applier.resume(id, None).is_ok());
        assert!(node.say(client, "INFO replication").contains("master_link_status:up"));
        node.say(client, "CLIENT KILL TYPE master");
        applier.detach(false);
        assert!(node.say(client, "INFO replication").contains("master_link_status:down"));
    }
}
