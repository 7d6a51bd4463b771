//! How far a replica may fall behind, and when writers are slowed down for it.
//!
//! ```text
//!   lag:  0 ── backlog + 32 MB ──────────── disk 3/4 full ───── disk full ── + 256 MB of memory ─►
//!            in memory        spilled to disk        writers throttled                     disconnected
//! ```
//!
//! Each replica sets a *ceiling*: the journal offset beyond which writes are delayed. It rises as the replica is sent the stream, so
//! writers move at its pace. If the disk is slow or full, the ceiling is at three quarters of the memory limit instead.
//!
//! A replica that reads nothing would stop the writers. So its ceiling also rises by a *credit*, at the rate that uses up the
//! remaining room within `repl-timeout`. The credit is repaid from later progress. A replica that is already past its ceiling when
//! it connects, or when the limits change, starts with the difference as its credit.
//!
//! With an explicit `client-output-buffer-limit replica`, or without a backlog on disk, only that limit applies.

use config::Config;
use persistence::backlog::{SLACK, SpillStatus};
use persistence::export::Tail;

use super::{Action, Replica, Stage, State, Tick};

/// A replica counts as stalled after this long without progress. A slow socket accepts data in bursts.
const STALL_MS: u64 = 2_000;
/// For this long a working disk may leave more than the limit in memory, as after one very large value.
const GRACE_MS: u64 = 5_000;
/// One part in this many of a replica's progress repays its credit.
const REPAYMENT: u64 = 8;
/// How much of the stream may be in socket buffers, sent but lost when the connection breaks.
const IN_FLIGHT: u64 = 10 << 20;
/// A smaller `repl-backlog-size` says that partial resynchronizations are not wanted, so nothing is kept for them on disk.
const LEAST_BACKLOG: u64 = 1 << 20;
/// How far the disk may lag before the stream is given up for a replica that is not connected.
const UNWRITTEN: u64 = 256 << 20;
/// The stream is kept for at most this many disconnected replicas.
const MOST_DEPARTED: usize = 16;
/// How long after its snapshot the main connection of a dual-channel sync may take to send `PSYNC`.
const CHANNEL_GRACE_MS: i64 = 60_000;
/// Throttling is logged as over after this long without a delayed write.
const CALM_MS: u64 = 10_000;

/// The limits that follow from the configuration and the disk.
#[derive(Clone, Copy, Default)]
struct Room {
    /// Bytes that may be in memory for one replica.
    memory: u64,
    /// The lag at which spilling starts.
    spills_at: u64,
    disk: SpillStatus,
    /// The disk offers all of `repl-backlog-disk-size`.
    is_full_size: bool,
}

impl Room {
    fn new(config: &Config, disk: SpillStatus) -> Self {
        let backlog = config.replication.repl_backlog_size;
        Room {
            memory: backlog.saturating_add(config.clients.client_output_buffer_limit.replica.hard_bytes),
            spills_at: backlog.saturating_add(SLACK),
            disk,
            is_full_size: disk.capacity >= config.replication.repl_backlog_disk_size,
        }
    }

    /// The offset beyond which a reader at `at` needs more than this much memory.
    fn memory_end(&self, at: u64, memory: u64) -> u64 {
        at.max(self.disk.end).saturating_add(memory)
    }

    /// The offset beyond which a reader at `at` fits in neither disk nor memory.
    fn last_end(&self, at: u64) -> u64 {
        at.saturating_add(self.disk.capacity).saturating_add(self.memory)
    }

    fn ceiling(&self, at: u64) -> u64 {
        let by_disk = at.saturating_add(self.spills_at).saturating_add(self.disk.capacity / 4 * 3);
        let by_memory = self.memory_end(at, self.memory - self.memory.saturating_sub(self.spills_at) / 4);
        if self.is_full_size { by_disk.min(by_memory) } else { by_memory }
    }
}

/// The lag accounting of one replica. Times are monotonic ms.
#[derive(Clone, Default)]
pub(super) struct Lag {
    /// Its ceiling without the credit at the last tick, and when that last changed. `None` before its first tick.
    progress: Option<(u64, u64)>,
    credit: u64,
    over_limit_since: Option<u64>,
}

/// The stream that is kept for a disconnected replica.
struct Departed {
    name: String,
    tail: Tail,
    since: i64,
}

/// The stream after the snapshot of an RDB channel, kept until the replica's main connection asks for it.
struct Channel {
    client: u64,
    name: String,
    tail: Tail,
    /// When the channel was closed after its snapshot, in Unix ms.
    closed_at: Option<i64>,
}

/// The lag accounting of a server.
#[derive(Default)]
pub(super) struct Pacing {
    room: Room,
    throttles: bool,
    ticked_ms: u64,
    departed: Vec<Departed>,
    channels: Vec<Channel>,
    /// A write has been delayed since the last tick.
    has_delayed: bool,
    /// When a write was last delayed, while the log says that writes are throttled.
    delayed_at_ms: Option<u64>,
    throttled_ms: u64,
}

/// Whether lag is limited by the backlog on disk, instead of by `client-output-buffer-limit`.
pub(super) fn goes_by_disk(config: &Config) -> bool {
    config.replication.repl_backlog_disk_size > 0 && !config.clients.client_output_buffer_limit.replica_given
}

/// Whether a disconnected replica may resume from the disk.
pub(crate) fn keeps_for_departed(config: &Config) -> bool {
    config.replication.repl_backlog_disk_size > 0 && config.replication.repl_backlog_size >= LEAST_BACKLOG
}

impl Replica {
    /// The first offset that it may ask for if its connection breaks now, as far as the stream is kept for that.
    pub(crate) fn may_resume_from(&self, config: &Config) -> u64 {
        let in_flight = self.sent.unwrap_or(0).saturating_sub(IN_FLIGHT);
        if keeps_for_departed(config) { self.acked().max(in_flight) } else { u64::MAX }
    }

    fn ceiling(&self, room: &Room) -> Option<u64> {
        let sent = self.sent.filter(|_| !self.announced().rdb_only && !self.is_closing())?;
        self.lag.progress.map(|_| room.ceiling(sent).saturating_add(self.lag.credit))
    }
}

impl State {
    /// The journal offset from which writes are delayed.
    pub(crate) fn write_ceiling(&self) -> u64 {
        let ceilings = self.replicas.iter().filter_map(|replica| replica.ceiling(&self.pacing.room));
        ceilings.min().filter(|_| self.pacing.throttles && self.primary.is_none()).unwrap_or(u64::MAX)
    }

    /// A write has been delayed for this long.
    pub fn write_delayed(&mut self, ms: u64) {
        self.pacing.has_delayed = true;
        self.pacing.throttled_ms += ms;
    }

    /// Whether writes have been delayed recently, and the sum of all delays in ms.
    pub(super) fn throttling(&self) -> (bool, u64) {
        (self.pacing.has_delayed || self.pacing.delayed_at_ms.is_some(), self.pacing.throttled_ms)
    }

    /// Keeps the stream for a replica that has disconnected, so that it can return without a full sync.
    pub(super) fn keep_for(&mut self, replica: &Replica, mut tail: Tail, config: &Config, now: i64) {
        let name = replica.name();
        let is_back = self.replicas.iter().any(|other| other.name() == name);
        if matches!(replica.stage(), Stage::Online | Stage::Buffers)
            && replica.announced().port != 0
            && !is_back
            && keeps_for_departed(config)
        {
            tail.keep_from(journal::ReplOffset(replica.may_resume_from(config)));
            self.forget_departed(Some(&name));
            let departed = &mut self.pacing.departed;
            departed.push(Departed { name, tail, since: now });
            departed.drain(..departed.len().saturating_sub(MOST_DEPARTED));
        }
    }

    /// Stops keeping the stream for the replica of this name, or for all.
    pub(super) fn forget_departed(&mut self, name: Option<&str>) {
        self.pacing.departed.retain(|departed| name.is_some_and(|name| departed.name != name));
    }

    /// Keeps the stream after the snapshot that this RDB channel gets.
    pub fn keep_for_channel(&mut self, channel: &Replica, tail: Tail) {
        self.pacing.channels.push(Channel { client: channel.id(), name: channel.name(), tail, closed_at: None });
    }

    /// Whether the stream is kept for the RDB channel with this client ID.
    pub fn has_channel(&self, client: u64) -> bool {
        self.pacing.channels.iter().any(|channel| channel.client == client)
    }

    pub(super) fn channels_waiting(&self) -> usize {
        self.pacing.channels.len()
    }

    /// Stops keeping it, and returns whether it was kept.
    pub(super) fn forget_channel(&mut self, client: u64) -> bool {
        let was_kept = self.has_channel(client);
        self.pacing.channels.retain(|channel| channel.client != client);
        was_kept
    }

    pub(super) fn channel_closed(&mut self, replica: &Replica, now: i64) {
        match self.pacing.channels.iter_mut().find(|channel| channel.client == replica.id()) {
            Some(channel) if replica.has_snapshot => channel.closed_at = Some(now),
            _ => drop(self.forget_channel(replica.id())),
        }
    }

    /// Moves the ceilings, and gives up on replicas that fit in neither disk nor memory.
    pub(super) fn pace(&mut self, tick: &Tick<'_>, actions: &mut Vec<Action>) {
        let Tick { config, monotonic_ms: now_ms, end, .. } = *tick;
        let room = Room::new(config, tick.spill);
        let elapsed_ms = (now_ms - std::mem::replace(&mut self.pacing.ticked_ms, now_ms)).min(STALL_MS);
        let was_throttling = self.pacing.throttles;
        (self.pacing.room, self.pacing.throttles) = (room, config.replication.repl_throttle && goes_by_disk(config));
        for replica in self.replicas.iter_mut().filter(|replica| goes_by_disk(config) && !replica.is_closing()) {
            let Some(sent) = replica.sent.filter(|_| !replica.announced().rdb_only) else { continue };
            let (ceiling, lag) = (room.ceiling(sent), &mut replica.lag);
            match lag.progress.filter(|(before, _)| was_throttling && ceiling >= *before) {
                None => (lag.credit, lag.progress) = (end.saturating_sub(ceiling), Some((ceiling, now_ms))),
                Some((before, _)) if ceiling > before => {
                    lag.credit = lag.credit.saturating_sub((ceiling - before) / REPAYMENT);
                    lag.progress = Some((ceiling, now_ms));
                }
                Some((_, since)) if now_ms - since >= STALL_MS && end >= ceiling.saturating_add(lag.credit) => {
                    let timeout_ms = u64::from(config.replication.repl_timeout) * 1000;
                    lag.credit += room.last_end(sent).saturating_sub(ceiling) / timeout_ms * elapsed_ms;
                }
                Some(_) => {}
            }
            let is_over = end > room.memory_end(sent, room.memory);
            lag.over_limit_since = is_over.then(|| lag.over_limit_since.unwrap_or(now_ms));
            let has_no_grace = room.disk.bytes >= room.disk.capacity || end > room.last_end(sent);
            if lag.over_limit_since.is_some_and(|since| has_no_grace || now_ms - since >= GRACE_MS) {
                let why = log_text::primary::too_far_behind(&replica.name(), end - sent);
                actions.push(Action::Disconnect(replica.info().clone(), why));
            }
        }
        self.expire_kept(tick, &room, actions);
        self.log_throttling(now_ms, end, actions);
    }

    /// Gives up streams that are kept for no connection, when they grow too long or too old.
    fn expire_kept(&mut self, tick: &Tick<'_>, room: &Room, actions: &mut Vec<Action>) {
        let (options, limits) = (&tick.config.replication, &tick.config.clients.client_output_buffer_limit);
        let mut most = room.spills_at.saturating_add(room.disk.capacity);
        if limits.replica_given && limits.replica.hard_bytes > 0 {
            most = most.min(limits.replica.hard_bytes.max(options.repl_backlog_size));
        }
        let memory = room.spills_at.saturating_add(UNWRITTEN);
        let fits = |tail: &Tail| {
            tail.kept_from()
                .is_some_and(|at| tick.end.saturating_sub(at.0) <= most && tick.end <= room.memory_end(at.0, memory))
        };
        let ttl = options.repl_backlog_ttl as i64;
        self.pacing.departed.retain(|departed| {
            keeps_for_departed(tick.config)
                && (ttl == 0 || (tick.now - departed.since) / 1000 <= ttl)
                && fits(&departed.tail)
        });
        self.pacing.channels.retain(|channel| {
            let stays = channel.closed_at.is_none_or(|at| tick.now - at < CHANNEL_GRACE_MS) && fits(&channel.tail);
            if !stays {
                actions.push(Action::Log(platform::LogLevel::Warning, log_text::dual_channel::no_psync(&channel.name)));
            }
            stays
        });
    }

    fn log_throttling(&mut self, now_ms: u64, end: u64, actions: &mut Vec<Action>) {
        let pacing = &mut self.pacing;
        if std::mem::take(&mut pacing.has_delayed) {
            let slowest =
                self.replicas.iter().filter_map(|it| Some((it.ceiling(&pacing.room)?, it))).min_by_key(|it| it.0);
            if let (None, Some((_, replica))) = (pacing.delayed_at_ms.replace(now_ms), slowest) {
                let text = log_text::backlog::throttling(&replica.name(), replica.behind(end));
                actions.push(Action::Log(platform::LogLevel::Warning, text));
            }
        } else if pacing.delayed_at_ms.take_if(|at| now_ms - *at >= CALM_MS).is_some() {
            actions.push(Action::Log(platform::LogLevel::Notice, log_text::backlog::THROTTLING_OVER.to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use session::ClientInfo;

    use super::*;

    const MB: u64 = 1 << 20;

    struct Outcome {
        disconnected_at: Option<u64>,
        /// Bytes written in the last second.
        rate: u64,
        most_memory: u64,
    }

    /// Runs writers that offer 500 MB/s for 200 s against a replica and a disk of these speeds, in MB/s.
    fn run(config: &Config, link: u64, disk: u64, has_failed: bool) -> Outcome {
        let mut state = State::default();
        state.add_replica(Arc::new(ClientInfo::new(1, 0, -1, 0)), Some(0), 0);
        let capacity = if has_failed { 0 } else { config.replication.repl_backlog_disk_size };
        let (mut end, mut sent, mut spilled) = (0u64, 0, 0);
        let mut outcome = Outcome { disconnected_at: None, rate: 0, most_memory: 0 };
        for ms in (100..=200_000).step_by(100) {
            let writable = end.saturating_sub(config.replication.repl_backlog_size).min(sent + capacity);
            spilled = writable.min(spilled.max(sent) + disk * MB / 10);
            let spill = SpillStatus { bytes: spilled.saturating_sub(sent), capacity, end: spilled, has_failed };
            state.keepalive_received(1, ms as i64);
            let actions = state.tick(&Tick { config, now: ms as i64, monotonic_ms: ms, end, spill });
            if actions.iter().any(|action| matches!(action, Action::Disconnect(..))) {
                return Outcome { disconnected_at: Some(ms / 1000), ..outcome };
            }
            // A delayed write passes after its bound, whatever the ceiling.
            let written = state.write_ceiling().saturating_sub(end).clamp(100, 50 * MB);
            end += written;
            outcome.rate += if ms > 199_000 { written } else { 0 };
            outcome.most_memory = outcome.most_memory.max(end - sent.max(spilled));
            sent = end.min(sent + link * MB / 10);
            state.stream_sent(1, sent, || 0);
        }
        outcome
    }

    #[test]
    fn writers_slow_down_to_the_pace_of_a_slow_replica_whatever_the_disk_does() {
        for (link, disk, has_failed) in [(20, 1000, false), (1, 1000, false), (20, 100, false), (20, 0, true)] {
            let outcome = run(&Config::default(), link, disk, has_failed);
            assert_eq!((outcome.disconnected_at, outcome.rate.div_ceil(MB)), (None, link), "{link} {disk}");
            assert!(outcome.most_memory < 266 * MB, "{link} {disk}: {}", outcome.most_memory);
        }
    }

    #[test]
    fn a_replica_that_reads_nothing_holds_writers_back_for_repl_timeout() {
        // The disk is three quarters full after 6 s.
        let outcome = run(&Config::default(), 0, 1000, false);
        assert!(
            outcome.disconnected_at.is_some_and(|second| (66..=72).contains(&second)),
            "{:?}",
            outcome.disconnected_at
        );
    }

    #[test]
    fn a_replica_that_starts_past_its_ceiling_sets_the_pace_of_writers() {
        let (end, config) = (3800 * MB, Config::default());
        let (mut larger, mut unthrottled) = (config.clone(), config.clone());
        larger.replication.repl_backlog_disk_size *= 2;
        unthrottled.replication.repl_throttle = false;
        let tick = |state: &mut State, config: &Config| {
            let capacity = config.replication.repl_backlog_disk_size;
            let spill = SpillStatus { bytes: end, capacity, end, has_failed: false };
            state.tick(&Tick { config, now: 0, monotonic_ms: 0, end, spill });
        };
        // It returns, the limit is lowered, or throttling is turned on.
        for earlier in [None, Some(&larger), Some(&unthrottled)] {
            let mut state = State::default();
            tick(&mut state, &config);
            state.add_replica(Arc::new(ClientInfo::new(1, 0, -1, 0)), Some(0), 0);
            earlier.inspect(|earlier| tick(&mut state, earlier));
            assert!(state.write_ceiling() > end);
            tick(&mut state, &config);
            state.stream_sent(1, 8 * MB, || 0);
            tick(&mut state, &config);
            assert_eq!(state.write_ceiling(), end + 7 * MB);
        }
    }

    #[test]
    fn without_throttling_a_replica_is_disconnected_when_disk_and_memory_are_full() {
        let mut config = Config::default();
        config.replication.repl_throttle = false;
        assert_eq!(run(&config, 20, 1000, false).disconnected_at, Some(9));
        assert_eq!(run(&config, 20, 0, true).disconnected_at, Some(0));
    }

    #[test]
    fn an_explicit_limit_disconnects_and_never_throttles() {
        let mut config = Config::default();
        config.clients.client_output_buffer_limit.replica_given = true;
        assert_eq!(run(&config, 20, 1000, false).disconnected_at, Some(1));
        let limit = &mut config.clients.client_output_buffer_limit.replica;
        (limit.hard_bytes, limit.soft_bytes) = (0, 0);
        let outcome = run(&config, 20, 1000, false);
        assert_eq!((outcome.disconnected_at, outcome.rate), (None, 500 * MB));
    }
}
