//! The replicas of this server: their sync stages, acknowledgements, timeouts and output limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use config::Config;
use persistence::backlog::SpillStatus;
use persistence::export::Tail;
use platform::LogLevel;
use rdb::envelope::Codec;
use session::{ClientInfo, Flag};

use super::State;
use super::ack_time::AckTime;
use super::lag::{Lag, goes_by_disk};
use crate::Announced;

/// How many lost replicas are remembered.
const MAX_LOST: usize = 64;

/// The progress of a replica's sync.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// No byte of its snapshot can be sent yet.
    Waits,
    /// Its snapshot is being sent.
    Sends,
    /// The stream is being sent, and buffered while the snapshot comes over an RDB channel.
    Buffers,
    /// The command stream is being sent.
    Online,
}

/// One connected replica. Times are Unix ms.
#[derive(Clone)]
pub struct Replica {
    info: Arc<ClientInfo>,
    announced: Announced,
    stage: Stage,
    /// Its snapshot is sent while it is written.
    is_diskless: bool,
    /// The offset from which it has yet to be sent the stream; `None` until a snapshot is assigned to it.
    pub(super) sent: Option<u64>,
    /// How far it has been sent the part before `sent`, while that comes from the AOF.
    replayed: Option<u64>,
    /// It is sent nothing after this offset.
    until: u64,
    /// The bytes of the stream that have been compressed for it, before and after.
    pub(super) compressed: (u64, u64),
    acked: u64,
    fsynced: u64,
    ack_time: AckTime,
    /// When it last acknowledged, sent a keepalive or accepted a part of its snapshot.
    heard_at: i64,
    /// It has acknowledged since it got its snapshot.
    has_acked: bool,
    /// Its last acknowledgement declined a promotion: it is shutting down, has priority 0 or a stalled disk.
    declines_promotion: bool,
    /// It has been sent all of its snapshot.
    pub(super) has_snapshot: bool,
    /// It has been sent all of its snapshot that exists so far.
    is_starved: bool,
    pub(super) lag: Lag,
    over_soft_limit_since: Option<i64>,
    since: i64,
    was_served: Arc<AtomicBool>,
}

impl Replica {
    /// Its thread has completed an event loop iteration, and none of its acknowledgements waits for a lock.
    pub(crate) fn note_served(&self) {
        self.was_served.store(true, Ordering::Relaxed);
    }

    /// Whether that has happened since the last call.
    pub fn take_served(&self) -> bool {
        self.was_served.swap(false, Ordering::Relaxed)
    }

    /// Its client.
    pub fn info(&self) -> &Arc<ClientInfo> {
        &self.info
    }

    /// Its client ID.
    pub fn id(&self) -> u64 {
        self.info.id
    }

    /// Its `REPLCONF` options.
    pub fn announced(&self) -> &Announced {
        &self.announced
    }

    /// Its address for clients.
    pub fn ip(&self) -> String {
        match &self.announced.ip {
            Some(ip) => ip.clone(),
            None => self.info.addr.map_or_else(String::new, |addr| addr.ip().to_canonical().to_string()),
        }
    }

    /// Its address and port, for the log.
    pub fn name(&self) -> String {
        format!("{}:{}", self.ip(), self.announced.port)
    }

    /// The progress of its sync.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// Whether it is sent the command stream.
    pub fn is_online(&self) -> bool {
        self.stage == Stage::Online
    }

    /// Whether its connection is being closed.
    pub fn is_closing(&self) -> bool {
        self.info.is(Flag::CloseAsap)
    }

    /// The offset up to which it has been sent the stream.
    pub fn sent(&self) -> Option<u64> {
        self.replayed.or(self.sent)
    }

    /// Whether it needs a snapshot and has none assigned.
    pub fn needs_snapshot(&self) -> bool {
        self.sent.is_none()
    }

    /// The stage as `INFO` names it.
    pub fn stage_name(&self) -> &'static str {
        match self.stage {
            Stage::Waits => "wait_bgsave",
            // As in Redis, for the whole of a diskless transfer.
            Stage::Sends if self.is_diskless => "wait_bgsave",
            Stage::Sends => "send_bulk",
            Stage::Buffers => "bg_transfer",
            Stage::Online => "online",
        }
    }

    /// The type of its connection, as `INFO` names it.
    pub(super) fn kind(&self) -> &'static str {
        match self.stage {
            _ if self.announced.is_channel => "rdb-channel",
            Stage::Buffers => "main-channel",
            _ => "replica",
        }
    }

    /// The offset that it has applied.
    pub fn acked(&self) -> u64 {
        self.acked
    }

    /// The offset that it has synced to its AOF.
    pub fn fsynced(&self) -> u64 {
        self.fsynced
    }

    /// How long it has lately taken to acknowledge, under `durability replicated`.
    pub fn ack_micros(&self) -> Option<u32> {
        self.ack_time.micros()
    }

    /// Whether it has acknowledged since it got its snapshot.
    pub fn has_acked(&self) -> bool {
        self.has_acked
    }

    /// Whether it has said that it must not be promoted.
    pub fn declines_promotion(&self) -> bool {
        self.declines_promotion
    }

    /// The offset at which its stream ends; `u64::MAX` unless it is being disconnected.
    pub fn until(&self) -> u64 {
        self.until
    }

    /// Whether it is disconnected once it has been sent the stream up to [`Replica::until`].
    pub fn is_ending(&self) -> bool {
        self.until != u64::MAX
    }

    /// Whole seconds since its last sign of life.
    pub fn lag(&self, now: i64) -> i64 {
        (now - self.heard_at) / 1000
    }

    /// When it sent `PSYNC`.
    pub fn since(&self) -> i64 {
        self.since
    }

    /// Bytes of the journal that are kept for it.
    pub(super) fn behind(&self, end: u64) -> u64 {
        self.sent.filter(|_| !self.announced.rdb_only).map_or(0, |sent| end.saturating_sub(sent))
    }

    fn has_timed_out(&self, config: &Config, now: i64) -> bool {
        let waits_for_us = self.stage == Stage::Waits || self.stage == Stage::Sends && self.is_starved;
        !waits_for_us && now - self.heard_at > i64::from(config.replication.repl_timeout) * 1000
    }

    /// Applies `client-output-buffer-limit replica`. The backlog is kept anyway, so a limit below its size does not count. During a
    /// full sync only an explicit limit counts, so that the default cannot cause a loop of full syncs.
    fn exceeds_limit(&mut self, config: &Config, end: u64, now: i64) -> bool {
        let limits = &config.clients.client_output_buffer_limit;
        if goes_by_disk(config) || matches!(self.stage, Stage::Waits | Stage::Sends) && !limits.replica_given {
            return false;
        }
        let behind = self.behind(end);
        let above = |bytes: u64| bytes > 0 && behind > bytes.max(config.replication.repl_backlog_size);
        if above(limits.replica.hard_bytes) {
            return true;
        }
        if !above(limits.replica.soft_bytes) {
            self.over_soft_limit_since = None;
            return false;
        }
        let since = *self.over_soft_limit_since.get_or_insert(now);
        now / 1000 - since / 1000 > limits.replica.soft_seconds as i64
    }
}

/// The input of [`Replication::tick`](crate::Replication::tick).
pub struct Tick<'a> {
    /// The configuration.
    pub config: &'a Config,
    /// Unix ms.
    pub now: i64,
    /// The monotonic clock, in ms.
    pub monotonic_ms: u64,
    /// The end of the journal.
    pub end: u64,
    /// The backlog on disk.
    pub spill: SpillStatus,
}

/// What the driver has to do after a tick.
pub enum Action {
    /// Append a `PING` to the stream.
    Ping,
    /// Send a newline to the replicas that wait for their snapshot.
    KeepAlive,
    /// Log this line.
    Log(LogLevel, String),
    /// Log the warning and close the replica's connection.
    Disconnect(Arc<ClientInfo>, String),
}

impl State {
    /// The `REPLCONF` options of a client that has not sent `PSYNC` yet.
    pub fn announced(&self, client: u64) -> Announced {
        self.announced.get(&client).cloned().unwrap_or_default()
    }

    /// Changes them.
    pub fn announce(&mut self, client: u64) -> &mut Announced {
        self.announced.entry(client).or_default()
    }

    /// Makes a client a replica. `resumes_at` is the offset of a partial resynchronization; without it the replica needs a snapshot.
    pub fn add_replica(&mut self, info: Arc<ClientInfo>, resumes_at: Option<u64>, now: i64) -> Replica {
        let announced = self.announced.remove(&info.id).unwrap_or_default();
        let stage = match resumes_at {
            None => Stage::Waits,
            Some(_) if announced.channel_id.is_some_and(|channel| self.forget_channel(channel)) => Stage::Buffers,
            Some(_) => Stage::Online,
        };
        let replica = Replica {
            announced,
            info,
            stage,
            is_diskless: false,
            sent: resumes_at,
            replayed: None,
            until: u64::MAX,
            compressed: (0, 0),
            acked: 0,
            fsynced: 0,
            ack_time: AckTime::default(),
            heard_at: now,
            has_acked: false,
            declines_promotion: false,
            has_snapshot: false,
            is_starved: false,
            lag: Lag::default(),
            over_soft_limit_since: None,
            since: now,
            was_served: Arc::default(),
        };
        let name = replica.name();
        self.forget_departed(Some(&name));
        self.refused.retain(|it| it.name != name);
        self.replicas.push(replica.clone());
        self.alone_since = None;
        replica
    }

    /// Forgets a closed client, and returns it if it was a replica. `tail` is its position in the stream.
    pub(crate) fn remove_client(
        &mut self,
        client: u64,
        tail: Option<Tail>,
        config: &Config,
        now: i64,
    ) -> Option<Replica> {
        self.announced.remove(&client);
        let replica = self.replicas.remove(self.replicas.iter().position(|replica| replica.id() == client)?);
        if self.replicas.is_empty() {
            self.alone_since = Some(now);
        }
        let name = replica.name();
        if replica.has_acked && replica.announced.port != 0 && self.replicas.iter().all(|it| it.name() != name) {
            self.lost.push((name, now));
            self.lost.drain(..self.lost.len().saturating_sub(MAX_LOST));
        }
        self.channel_closed(&replica, now);
        if let Some(tail) = tail {
            self.keep_for(&replica, tail, config, now);
        }
        Some(replica)
    }

    /// All replicas, oldest first.
    pub fn replicas(&self) -> &[Replica] {
        &self.replicas
    }

    /// The replica with this client ID.
    pub fn replica(&self, client: u64) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.id() == client)
    }

    fn change<R>(&mut self, client: u64, change: impl FnOnce(&mut Replica) -> R) -> Option<R> {
        self.replicas.iter_mut().find(|replica| replica.id() == client).map(change)
    }

    /// The replica will get the snapshot that was taken at offset `cut`. Returns false if it has disconnected.
    pub fn snapshot_assigned(&mut self, client: u64, cut: u64, is_diskless: bool) -> bool {
        self.change(client, |replica| (replica.sent, replica.is_diskless) = (Some(cut), is_diskless)).is_some()
    }

    /// The replica's socket has room for more of its snapshot. It `is_starved` if no more has been written yet.
    pub(crate) fn snapshot_progressed(&mut self, client: u64, is_starved: bool, now: i64) {
        self.change(client, |replica| {
            (replica.stage, replica.heard_at, replica.is_starved) = (Stage::Sends, now, is_starved);
        });
    }

    /// The replica has been sent all of its snapshot.
    pub(crate) fn snapshot_sent(&mut self, client: u64) {
        self.change(client, |replica| {
            (replica.has_acked, replica.has_snapshot) = (false, true);
            if !replica.announced.rdb_only {
                replica.stage = Stage::Online;
            }
        });
    }

    /// An acknowledgement says whether the replica must not be promoted.
    pub fn set_declines_promotion(&mut self, client: u64, declines: bool) {
        self.change(client, |replica| replica.declines_promotion = declines);
    }

    /// The replica has been sent the stream up to `offset`.
    pub(crate) fn stream_sent(&mut self, client: u64, offset: u64, nanos: impl FnOnce() -> u64) {
        self.change(client, |replica| {
            replica.sent = Some(offset);
            replica.ack_time.sent(offset, nanos);
        });
    }

    /// The same for the part that comes from the AOF; `None` at its end.
    pub(crate) fn replay_sent(&mut self, client: u64, offset: Option<u64>) {
        self.change(client, |replica| replica.replayed = offset);
    }

    /// Counts bytes of the stream that have been compressed for a replica.
    pub(crate) fn stream_compressed(&mut self, client: u64, plain: usize, compressed: usize) {
        self.change(client, |it| it.compressed = (it.compressed.0 + plain as u64, it.compressed.1 + compressed as u64));
    }

    /// The current replicas are sent nothing after offset `end`.
    pub fn end_streams(&mut self, end: u64) {
        self.replicas.iter_mut().for_each(|replica| replica.until = replica.until.min(end));
    }

    /// The replica has sent a newline, as it does while it loads its snapshot.
    pub fn keepalive_received(&mut self, client: u64, now: i64) {
        self.change(client, |replica| replica.heard_at = now);
    }

    /// Records `REPLCONF ACK`. Returns whether it is the first since the replica's snapshot, and whether an offset has advanced.
    pub fn acknowledged(&mut self, client: u64, offset: u64, fsynced: u64, now: i64) -> (bool, bool) {
        let record = |replica: &mut Replica| {
            let news = (!replica.has_acked, offset > replica.acked || fsynced > replica.fsynced);
            (replica.acked, replica.fsynced) = (replica.acked.max(offset), replica.fsynced.max(fsynced));
            (replica.heard_at, replica.has_acked) = (now, true);
            if replica.stage == Stage::Buffers {
                replica.stage = Stage::Online;
            }
            news
        };
        let (is_first, has_advanced) = self.change(client, record).unwrap_or_default();
        if is_first
            && !self.lost.is_empty()
            && let Some(replica) = self.replica(client).filter(|it| it.announced.port != 0)
        {
            // A recreated container has another address, so an unknown replica takes the place of the oldest lost one.
            let name = replica.name();
            self.lost.remove(self.lost.iter().position(|it| it.0 == name).unwrap_or(0));
        }
        (is_first, has_advanced)
    }

    /// The addresses of the replicas that were lost within `repl-backlog-ttl`.
    pub(super) fn lost_replicas(&self, config: &Config, now: i64) -> Vec<&str> {
        let ttl = config.replication.repl_backlog_ttl as i64;
        self.lost.iter().filter(|it| ttl == 0 || (now - it.1) / 1000 <= ttl).map(|it| it.0.as_str()).collect()
    }

    /// The replica has acknowledged `offset` for the roster. Other acknowledgements come once a second, and are not timed.
    pub fn time_ack(&mut self, client: u64, offset: u64, nanos: impl FnOnce() -> u64) {
        self.change(client, |replica| replica.ack_time.acknowledged(offset, nanos));
    }

    /// The replicas that are sent the command stream.
    pub fn online(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| replica.is_online())
    }

    /// How many replicas count for `min-replicas-to-write`; `None` if that is off. A replica that is still loading does not.
    pub fn good_replicas(&self, config: &Config, now: i64) -> Option<usize> {
        let max_lag = i64::from(config.replication.min_replicas_max_lag);
        let good = self.online().filter(|replica| replica.has_acked && replica.lag(now) <= max_lag);
        (config.replication.min_replicas_to_write > 0 && max_lag > 0).then(|| good.count())
    }

    /// Whether this primary has had no replica for `repl-backlog-ttl`.
    pub fn is_backlog_unused(&self, config: &Config, now: i64) -> bool {
        let ttl = config.replication.repl_backlog_ttl as i64;
        let has_expired = self.alone_since.is_some_and(|since| now - since > ttl * 1000);
        ttl > 0 && has_expired && self.primary.is_none()
    }

    /// A slot export has created a backlog, which expires like one that replicas have left.
    pub fn backlog_created(&mut self, now: i64) {
        if self.replicas.is_empty() {
            self.alone_since = Some(now);
        }
    }

    /// The driver frees an unused backlog. Returns false if a replica has connected meanwhile.
    pub fn free_backlog(&mut self) -> bool {
        let is_unused = self.replicas.is_empty() && self.alone_since.take().is_some();
        if is_unused {
            self.forget_departed(None);
        }
        is_unused
    }

    /// Sends keepalives and enforces timeouts and limits. Only the pacing of writers happens more than once a second.
    pub(crate) fn tick(&mut self, tick: &Tick<'_>) -> Vec<Action> {
        let Tick { config, now, monotonic_ms, end, .. } = *tick;
        let mut actions = Vec::new();
        self.pace(tick, &mut actions);
        let elapsed = now / 1000 - std::mem::replace(&mut self.ticked, now / 1000);
        if elapsed == 0 {
            return actions;
        }
        if self.replicas.is_empty() {
            // The first PING comes one period after the first replica.
            self.pinged_ms = monotonic_ms;
            return actions;
        }
        // Cluster nodes take a replica at offset 0 for one that is still loading.
        let is_urgent = config.cluster.enabled && end == 0 && self.online().next().is_some();
        if is_urgent || monotonic_ms - self.pinged_ms >= u64::from(config.replication.repl_ping_replica_period) * 1000 {
            self.pinged_ms = monotonic_ms;
            actions.push(Action::Ping);
        }
        if self.replicas.iter().any(|replica| replica.stage == Stage::Waits) {
            actions.push(Action::KeepAlive);
        }
        // After a stall of this process, the replicas' messages are still unread.
        let has_stalled = elapsed > 2;
        let channels: Vec<u64> = self.replicas.iter().filter(|it| it.announced.is_channel).map(Replica::id).collect();
        for replica in &mut self.replicas {
            // The main connection of a dual-channel sync is silent while its RDB channel is open.
            if replica.announced.channel_id.is_some_and(|channel| channels.contains(&channel)) {
                replica.heard_at = now;
            }
            if !has_stalled && replica.has_timed_out(config, now) {
                let what = if replica.is_online() { "streaming sync" } else { "full sync" };
                let why = log_text::primary::timed_out(what, &replica.name());
                actions.push(Action::Disconnect(replica.info.clone(), why));
            }
            if replica.exceeds_limit(config, end, now) {
                let why = log_text::primary::too_far_behind(&replica.name(), replica.behind(end));
                actions.push(Action::Disconnect(replica.info.clone(), why));
            }
        }
        actions.extend(self.renegotiation(config));
        actions
    }

    /// Disconnects one replica whose codec no longer fits `repl-compression`. It continues with a partial resync.
    fn renegotiation(&self, config: &Config) -> Option<Action> {
        let mut streaming = self.online().filter(|it| it.has_acked && !it.is_ending() && !it.is_closing());
        let replica = streaming.find(|it| it.announced.codec != it.announced.accepted.best(config))?;
        let codec = replica.announced.accepted.best(config).map_or("none", Codec::name);
        let why = log_text::primary::renegotiating(&replica.name(), codec);
        (!self.is_failing_over()).then(|| Action::Disconnect(replica.info.clone(), why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_replica(resumes_at: Option<u64>) -> State {
        let mut state = State::default();
        state.add_replica(Arc::new(ClientInfo::new(1, 0, -1, 0)), resumes_at, 0);
        state
    }

    /// Ticks through these seconds, and returns the first in which the replica is disconnected.
    fn disconnected(state: &mut State, config: &Config, end: u64, mut seconds: std::ops::Range<i64>) -> Option<i64> {
        seconds.find(|second| {
            let actions = state.tick(&Tick {
                config,
                now: second * 1000,
                monotonic_ms: *second as u64 * 1000,
                end,
                spill: SpillStatus::default(),
            });
            actions.iter().any(|action| matches!(action, Action::Disconnect(..)))
        })
    }

    #[test]
    fn a_silent_replica_times_out_unless_it_waits_for_the_primary() {
        let config = Config::default();
        let mut state = with_replica(None);
        assert_eq!(disconnected(&mut state, &config, 0, 1..100), None);
        state.snapshot_assigned(1, 0, true);
        state.snapshot_progressed(1, true, 100_000);
        assert_eq!(disconnected(&mut state, &config, 0, 100..200), None);
        state.snapshot_progressed(1, false, 200_000);
        assert_eq!(disconnected(&mut state, &config, 0, 200..250), None);
        state.keepalive_received(1, 250_000);
        assert_eq!(disconnected(&mut state, &config, 0, 250..400), Some(311));
    }

    #[test]
    fn a_change_of_compression_disconnects_only_a_streaming_replica_that_accepts_it() {
        let mut config = Config::default();
        config.replication.repl_compression = config::directives::replication::ReplCompression::Lz4;
        for (capability, expected) in [("eof", None), ("lz4", Some(3))] {
            let mut state = State::default();
            state.announce(1).declare(capability.as_bytes());
            state.add_replica(Arc::new(ClientInfo::new(1, 0, -1, 0)), Some(0), 0);
            assert_eq!(disconnected(&mut state, &config, 0, 1..3), None);
            state.acknowledged(1, 0, 0, 3000);
            assert_eq!(disconnected(&mut state, &config, 0, 3..6), expected);
        }
    }

    #[test]
    fn a_stall_of_the_primary_is_not_a_timeout() {
        let (mut state, config) = (with_replica(Some(0)), Config::default());
        assert_eq!(disconnected(&mut state, &config, 0, 1..2), None);
        assert_eq!(disconnected(&mut state, &config, 0, 100..110), Some(101));
    }

    #[test]
    fn without_a_backlog_on_disk_only_an_explicit_output_limit_ends_a_full_sync() {
        let mut config = Config::default();
        config.replication.repl_backlog_disk_size = 0;
        let mut state = with_replica(None);
        state.snapshot_assigned(1, 0, true);
        assert_eq!(disconnected(&mut state, &config, 1 << 30, 1..5), None);
        config.clients.client_output_buffer_limit.replica_given = true;
        assert_eq!(disconnected(&mut state, &config, 1 << 30, 5..10), Some(5));
    }
}
