//! A replica's connections to its primary, one after another, without the socket.
//!
//! ```text
//!   target ─► connecting ─► connected ─► received, poll … ─► closed ─► backoff ─► target …
//! ```
//!
//! The driver owns the connection: a thread with a blocking socket, or the simulator. It passes a [`Line`] for output. The data go
//! to a [`Local`]. Every error ends the link. Durations use the monotonic clock, so a step of the wall clock ends no link.
//!
//! While applying is slow, a [`Receiver`] stores the stream ahead of it. All of that is applied before
//! [`Follower::received`] returns, and so before the next handshake.

mod acknowledgement;
mod backoff;
mod dual_channel;
mod full_sync;
mod inbox;
mod ports;
mod receiver;
mod silence;
mod unpacker;

use std::sync::Arc;

use config::directives::replication::PropagationErrorBehavior;
use engine::Clock;
use journal::{Journal, ReplId, ReplOffset};
use parking_lot::{Mutex, MutexGuard};
use platform::{Host, LogLevel};
use rdb::envelope::Codec;
use resp::encode;
use roster::PROGRESS_BYTES;
use session::ClientInfo;

use self::acknowledgement::Acknowledgement;
use self::backoff::Backoff;
use self::dual_channel::Channel;
use self::full_sync::Destination;
use self::inbox::Inbox;
pub use self::ports::{Introduction, Line, LinkError, Load, Local, OldData, Store};
pub use self::receiver::{DRAIN_BYTES, HANDOVER_MS, Next, Receiver};
pub use self::silence::Inquiry;
use self::silence::Silence;
use self::unpacker::Unpacker;
use crate::compression::{self, StreamDecompressor};
use crate::link::{Action, Link, Settings};
use crate::{LinkStage, Replication, Target};

/// How often [`Follower::poll`] is to be called while connected, in ms.
pub const PATIENCE_MS: u64 = 50;
/// The longest time between acknowledgements, in ms.
const ACK_MS: u64 = 1000;
/// With this many bytes to apply at once, the replica counts as behind.
const BEHIND_BYTES: usize = 64 * 1024;
/// This many bytes may take longer to apply than [`HANDOVER_MS`].
const SLOW_BYTES: usize = 1 << 20;
/// How much of the stream is buffered during a client pause. The primary keeps the rest.
const MOST_HELD: usize = 64 << 20;
/// The newest Valkey version whose data this server reads.
const READS_VERSION: &str = "9.2.0";

/// Follows whichever primary the state machine names.
pub struct Follower<'s, L> {
    replication: &'s Replication,
    journal: &'s Journal,
    host: &'s dyn Host,
    clock: &'s dyn Clock,
    local: L,
    /// The generation of the last attempt.
    generation: u64,
    backoff: Backoff,
    /// The stream continues with a command that cannot be applied.
    needs_full_sync: bool,
    session: Option<Session>,
}

/// One connection.
struct Session {
    link: Link,
    /// The second connection, during a dual-channel sync.
    channel: Option<Channel>,
    inbox: Arc<Mutex<Inbox>>,
    /// The history that the primary was asked to continue.
    asked: Option<ReplId>,
    /// The primary has accepted `PSYNC`.
    is_accepted: bool,
    /// The position of the announced snapshot.
    position: Option<(ReplId, ReplOffset)>,
    destination: Destination,
    /// The best codec that the handshake has offered.
    codec: Option<Codec>,
    /// Decompresses the arriving snapshot, if the handshake has offered a codec.
    unpacker: Option<Unpacker>,
    /// The stream that a dual-channel sync has buffered is being applied.
    is_applying_buffer: bool,
    streams_since: Option<u64>,
    /// The offset at which the stream has begun.
    stream_start: ReplOffset,
    silence: Silence,
    acked_ms: u64,
    /// The last acknowledgement declined a promotion.
    has_declined: bool,
    /// Bytes that are received and wait for the end of a client pause.
    held: usize,
    /// How much of the stream had arrived at the last acknowledgement.
    acked_input: u64,
}

impl Session {
    /// Whether the stream could have another codec, now that this one is allowed. What has arrived is applied first,
    /// because the primary may no longer have it.
    fn needs_renegotiation(&self, allowed: Option<Codec>) -> bool {
        let is_plain = || self.inbox.lock().decompressor.as_ref().is_some_and(StreamDecompressor::is_plain);
        let is_caught_up = self.streams_since.is_some() && !self.is_applying_buffer && self.held == 0;
        allowed != self.codec && is_caught_up && (allowed.is_some() || !is_plain())
    }

    /// The offset from which commands were applied before their checksum arrived, if this stream does that.
    fn unverified_from(&self) -> Option<ReplOffset> {
        self.inbox.lock().decompressor.as_ref()?.is_unverified().then_some(self.stream_start)
    }
}

impl<'s, L: Local> Follower<'s, L> {
    /// The follower of a server.
    pub fn new(
        replication: &'s Replication,
        journal: &'s Journal,
        host: &'s dyn Host,
        clock: &'s dyn Clock,
        local: L,
    ) -> Self {
        let backoff = Backoff::default();
        Follower {
            replication,
            journal,
            host,
            clock,
            local,
            generation: 0,
            backoff,
            needs_full_sync: false,
            session: None,
        }
    }

    /// The primary to connect to. There is none while the server loads its files, which may allow a partial resynchronization.
    pub fn target(&self) -> Option<Target> {
        self.replication.with(|state| state.target()).filter(|_| !self.local.is_loading())
    }

    /// Whether this is still the primary.
    pub fn wants(&self, target: &Target) -> bool {
        !self.local.is_over() && self.replication.generation() == target.generation
    }

    /// The time until the next attempt, in ms.
    pub fn delay_ms(&self) -> u64 {
        self.backoff.remaining(self.now_ms(), self.replication.with(|state| state.retries_now()))
    }

    /// An attempt starts.
    pub fn connecting(&mut self, target: &Target) {
        let is_urgent = self.replication.with(|state| {
            state.link_reached(LinkStage::Connecting);
            state.set_retry_now(false)
        });
        if is_urgent || self.generation != target.generation {
            (self.generation, self.backoff, self.needs_full_sync) = (target.generation, Backoff::default(), false);
        }
        self.backoff.begin(self.now_ms());
        self.note(log_text::replica::connecting(&format!("{}:{}", target.host, target.port)));
    }

    /// The connection is established, and becomes the client `info`.
    pub fn connected(&mut self, target: &Target, info: ClientInfo, line: &mut dyn Line) -> Result<(), LinkError> {
        let config = self.local.config();
        let options = &config.replication;
        let Introduction { node_id, probes, needs_full_sync } = self.local.attach(target.generation, info);
        let is_stuck = self.needs_full_sync && options.propagation_error_behavior == PropagationErrorBehavior::Stop;
        let (history, end) = (self.journal.history(), self.journal.end());
        let (take_over, position) = self.replication.with(|state| {
            state.link_reached(LinkStage::Handshake);
            (state.is_handing_over(), state.resume_point(history, end))
        });
        let resume = (self.journal.has_backlog() && !is_stuck && !needs_full_sync).then_some(position);
        // Only the main connection shows its roster. A second one could reach a primary that has restarted empty.
        let may_use_channel = line.has_channel() && !take_over && !self.local.is_awaited();
        let (announced_host, announced_port) = config.announced_address();
        let codec = compression::allowed(&config);
        let settings = Settings {
            logins: config.peer_logins().collect(),
            context: config.login_context(),
            shares_config: config.security.shared_config,
            port: if announced_port > 0 { announced_port } else { config.link_port() },
            ip: announced_host.map(<[u8]>::to_vec),
            version: READS_VERSION.to_owned(),
            node_id,
            take_over,
            dual_channel: options.dual_channel_replication_enabled && may_use_channel,
            codec,
            skips_ping: self.backoff.is_primary_full,
            resume,
            history: Some(history),
            probes,
        };
        let mut actions = Vec::new();
        self.session = Some(Session {
            link: Link::connected(settings, &mut actions),
            channel: None,
            inbox: Arc::new(Mutex::new(Inbox::new(codec.is_some()))),
            asked: resume.map(|(id, _)| id),
            is_accepted: false,
            position: None,
            destination: Destination::Parser,
            codec,
            unpacker: None,
            is_applying_buffer: false,
            streams_since: None,
            stream_start: end,
            silence: Silence::since(self.now_ms()),
            acked_ms: 0,
            has_declined: false,
            held: 0,
            acked_input: 0,
        });
        self.act(actions, line)
    }

    /// Bytes have arrived from the primary.
    pub fn received(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), LinkError> {
        self.local.received(bytes.len());
        if self.session()?.link.is_streaming() {
            self.stream(bytes, line).inspect_err(|_| self.announce_shutdown(line))?;
        } else {
            let mut actions = Vec::new();
            self.session()?.link.handle(bytes, &mut actions);
            self.act(actions, line)?;
            self.catch_up_channel(line)?;
        }
        // The time that processing took, perhaps a whole load, was not the primary's silence.
        self.session()?.silence = Silence::since(self.now_ms());
        self.poll(line)
    }

    /// The second reader of this connection, if the primary's commits may wait for this server.
    pub fn receiver(&self) -> Option<Receiver<'s, L::Store>> {
        let session = self.session.as_ref().filter(|_| self.local.is_awaited())?;
        Some(Receiver::new(session.inbox.clone(), self.local.store().clone(), self.journal, self.clock))
    }

    /// Lends the connection to the receiver, if that can use it, until the next [`Follower::received`] has applied all.
    /// A driver with one thread calls this to let time pass before it applies.
    pub fn lend(&self) -> bool {
        let may_lend = self.local.is_awaited() && !self.local.awaits_shared_config();
        let session = self.session.as_ref().filter(|session| may_lend && session.streams_since.is_some());
        session.inspect(|session| session.inbox.lock().lend(self.journal.end().0)).is_some()
    }

    /// Checks timers, and whether the link is still wanted.
    pub fn poll(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        if !self.local.is_current() {
            self.announce_shutdown(line);
            return Err(LinkError::Lost);
        }
        let (now, config) = (self.now_ms(), self.local.config());
        let declines = self.local.store().declines_promotion();
        let is_fetching = self.local.awaits_shared_config();
        let session = self.session.as_mut().ok_or(LinkError::Lost)?;
        if now.saturating_sub(session.silence.since) > u64::from(config.replication.repl_timeout) * 1000 {
            return Err(LinkError::Timeout(self.replication.with(|state| state.link().stage)));
        }
        if self.local.is_awaited() {
            let unapplied = session.inbox.lock().size();
            let received = session.streams_since.map(|_| self.journal.end().0 + unapplied as u64);
            if session.silence.is_dead(now, &config, received, |inquiry| self.local.ask_primary(inquiry)) {
                return Err(LinkError::Silent);
            }
        }
        if session.needs_renegotiation(compression::allowed(&config)) {
            return Err(LinkError::Renegotiation);
        }
        let is_due = now.saturating_sub(session.acked_ms) >= ACK_MS || session.has_declined != declines;
        if session.link.is_streaming() && session.channel.is_none() && (is_due || is_fetching) {
            self.acknowledge(line)?;
        }
        self.drain_main(line)?;
        if self.session()?.held > 0 { self.apply_buffered(line) } else { Ok(()) }
    }

    /// The connection is closed, or was never established.
    pub fn closed(&mut self, error: Option<&LinkError>) {
        self.replication.set_link_closer(None);
        let (now, session) = (self.now_ms(), self.session.take());
        let streamed_ms = session.as_ref().and_then(|session| session.streams_since).map_or(0, |since| now - since);
        let is_refusal = matches!(error, Some(LinkError::Refused(_)));
        self.local.rest();
        let is_bad_input = is_refusal || matches!(error, Some(LinkError::Protocol(_)));
        if let Some(start) = session.as_ref().filter(|_| is_bad_input).and_then(Session::unverified_from)
            && start < self.journal.end()
        {
            self.local.fork_history(start);
        }
        if let Some(why) = error.map(LinkError::to_string) {
            if self.backoff.failed(&why, session.as_ref().is_none_or(|session| !session.is_accepted), now) {
                match error {
                    Some(LinkError::Lost) if self.host.logs_as_member() => {
                        self.host.log(LogLevel::Warning, "Group: the connection to the primary is lost");
                    }
                    // The state of a member says whom it cannot reach, and why.
                    Some(LinkError::Io(_)) if session.is_none() => self.host.log_step(LogLevel::Warning, &why),
                    _ => self.host.log(LogLevel::Warning, &why),
                }
            }
            self.replication.with(|state| state.link_failed(self.generation, why, is_refusal));
        }
        self.local.detach(!is_refusal);
        self.replication.with(|state| state.stream_buffered(0));
        if matches!(error, Some(LinkError::LogCut | LinkError::Renegotiation)) {
            self.backoff = Backoff::default();
        }
        if let Some(delay) = self.backoff.end(streamed_ms, is_refusal, now) {
            self.note(log_text::replica::rests(delay / 1000));
        }
    }

    /// Logs the progress of an attempt, unless many have failed in the same way.
    pub fn note(&self, text: impl AsRef<str>) {
        if !self.backoff.is_quiet() {
            self.host.log_step(LogLevel::Notice, text.as_ref());
        }
    }

    fn now_ms(&self) -> u64 {
        self.clock.nanos() / 1_000_000
    }

    fn session(&mut self) -> Result<&mut Session, LinkError> {
        self.session.as_mut().ok_or(LinkError::Lost)
    }

    fn act(&mut self, actions: Vec<Action>, line: &mut dyn Line) -> Result<(), LinkError> {
        if actions.iter().any(|action| matches!(action, Action::Full(..) | Action::Continue(_))) {
            self.backoff.accepted();
        }
        for action in actions {
            match action {
                Action::Send(bytes) => line.send(&bytes)?,
                Action::Log(text) => self.note(text),
                Action::Probed(replies) => {
                    let verdict = self.local.verify(&replies);
                    if let Err(LinkError::Untrusted { notice: Some(notice), .. }) = verdict {
                        send(line, &[b"REPLCONF", b"capa", notice])?;
                    }
                    verdict?;
                    let mut next = Vec::new();
                    self.session()?.link.proceed(&mut next);
                    self.act(next, line)?;
                }
                Action::History(history) => {
                    self.replication.with(|state| state.guard.offered = Some(*history));
                    self.local.note_history(*history);
                }
                Action::OpenChannel => self.open_channel(line)?,
                Action::Continue(id) if self.session()?.channel.is_some() => self.main_resumed(id)?,
                Action::Stream(bytes) if self.session()?.channel.is_some() => self.buffer(bytes)?,
                Action::Full(..) if self.session()?.channel.is_some() => return Err(LinkError::Lost),
                Action::EndOffset(..) => return Err(LinkError::Lost),
                Action::Full(id, offset) => {
                    self.local.verify_full_sync(id, offset)?;
                    self.replication.with(|state| state.link_reached(LinkStage::Sync));
                    let session = self.session()?;
                    (session.position, session.is_accepted) = (Some((id, offset)), true);
                    self.local.end_failover(true);
                }
                Action::Head(length) => self.begin_payload(length, line)?,
                Action::Payload(bytes) => self.payload(&bytes, line)?,
                Action::Loaded => {
                    self.end_payload(line)?;
                    self.needs_full_sync = false;
                    self.begin_stream(line)?;
                }
                Action::Continue(id) => {
                    let asked = self.session()?.asked.ok_or(LinkError::Lost)?;
                    self.local.resume(asked, id)?;
                    self.local.end_failover(true);
                    self.begin_stream(line)?;
                }
                Action::NotTaken => self.local.end_failover(false),
                Action::Stream(bytes) => self.stream(&bytes, line)?,
                Action::Fail(why) => return Err(LinkError::Protocol(why)),
                Action::Crowded(why) => {
                    self.backoff.is_primary_full = true;
                    return Err(LinkError::Protocol(why));
                }
            }
        }
        Ok(())
    }

    fn begin_stream(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        let (now, end) = (self.now_ms(), self.journal.end());
        let session = self.session()?;
        (session.streams_since, session.stream_start, session.is_accepted) = (Some(now), end, true);
        self.acknowledge(line)
    }

    fn stream(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), LinkError> {
        let mut inbox = self.session()?.inbox.lock();
        inbox.feed(bytes);
        inbox.decompress()?;
        drop(inbox);
        self.apply_buffered(line)?;
        while self.session()?.held > MOST_HELD {
            line.pause(PATIENCE_MS);
            self.session()?.silence = Silence::since(self.now_ms());
            self.poll(line)?;
        }
        Ok(())
    }

    /// Waits briefly for the primary's shared configuration, which comes over another connection. Returns whether the
    /// stream may go on; otherwise [`Follower::poll`] asks again.
    fn await_shared_config(local: &mut L, line: &mut dyn Line) -> Result<bool, LinkError> {
        for _ in 0..PATIENCE_MS {
            local.poll_shared_config()?;
            if !local.awaits_shared_config() {
                return Ok(true);
            }
            line.pause(1);
        }
        Ok(false)
    }

    /// Applies the complete operations that have arrived.
    fn apply_buffered(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        let mut is_asked = false;
        loop {
            let applied = self.apply_batches();
            self.needs_full_sync |= matches!(applied, Err(LinkError::Refused(_)));
            while self.apply_next_stored() {}
            self.local.rest();
            is_asked |= applied?;
            let mut inbox = self.session()?.inbox.lock();
            if let Some(error) = inbox.error.take() {
                return Err(error);
            }
            // No lock of the keyspace is held here.
            let has_more = (inbox.batches.is_empty() || inbox.size() <= MOST_HELD) && inbox.decompress()?;
            drop(inbox);
            if has_more {
                // Each piece has its own loan, which may be too short for the receiver to acknowledge anything.
                let acked_ms = self.session()?.acked_ms;
                let is_due = self.now_ms().saturating_sub(acked_ms) >= HANDOVER_MS;
                if is_asked && is_due && !self.local.awaits_shared_config() {
                    self.acknowledge(line)?;
                    is_asked = false;
                }
                continue;
            }
            let stops_at_record = self.local.awaits_shared_config() && !self.session()?.inbox.lock().batches.is_empty();
            if !stops_at_record || !Self::await_shared_config(&mut self.local, line)? {
                break;
            }
            is_asked = true;
        }
        let session = self.session.as_mut().ok_or(LinkError::Lost)?;
        let mut inbox = session.inbox.lock();
        if inbox.uncounted > 0 {
            self.local.received(std::mem::take(&mut inbox.uncounted));
            session.silence = Silence::since(self.clock.nanos() / 1_000_000);
        }
        let held = if inbox.batches.is_empty() { 0 } else { inbox.size() };
        // A large operation can take longer than the primary's timeout to arrive.
        let input = self.journal.end().0 + inbox.cutter.len() as u64;
        is_asked |= held == 0 && input >= session.acked_input + PROGRESS_BYTES && self.local.is_awaited();
        drop(inbox);
        if std::mem::replace(&mut session.held, held) != held {
            self.replication.with(|state| state.stream_held(held));
        }
        if is_asked && !self.local.awaits_shared_config() { self.acknowledge(line) } else { Ok(()) }
    }

    /// Applies operations until none is left, or one has to wait. Returns whether to acknowledge them.
    fn apply_batches(&mut self) -> Result<bool, LinkError> {
        let is_lent = self.lend();
        let mut inbox = self.session.as_ref().ok_or(LinkError::Lost)?.inbox.lock();
        let (mut is_asked, is_behind) = (false, inbox.cutter.len() >= BEHIND_BYTES);
        if is_lent && inbox.cutter.len() >= SLOW_BYTES {
            self.replication.wake_receiver();
        }
        loop {
            if inbox.error.is_some() {
                return Ok(false);
            }
            let max = self.local.batch_size(is_behind && !inbox.cutter.is_empty());
            let Some(mut batch) = inbox.next_to_apply(max)? else { return Ok(is_asked) };
            let size = batch.size();
            let applied = MutexGuard::unlocked(&mut inbox, || self.local.apply(&mut batch));
            let is_stopped = batch.size() == size;
            if batch.size() > 0 {
                inbox.batches.push_front(batch);
            }
            is_asked |= applied? || self.local.is_awaited();
            if is_stopped {
                return Ok(is_asked);
            }
        }
    }

    /// Ends the loan, and applies one batch of what the receiver has stored, whatever has become of the link. Returns
    /// false if there is none. [`Follower::received`] reports a failure.
    pub fn apply_next_stored(&mut self) -> bool {
        let Some(mut inbox) = self.session.as_ref().map(|session| session.inbox.lock()) else { return false };
        inbox.loan = None;
        if self.local.store().lag().applied().is_none() {
            return false;
        }
        let mut batch = inbox.batches.pop_front().expect("what is stored stays queued until it is applied");
        if let Err(error) = self.local.apply(&mut batch) {
            self.needs_full_sync |= matches!(error, LinkError::Refused(_));
            inbox.error = Some(error);
        }
        self.local.unlock();
        if batch.size() > 0 {
            inbox.batches.push_front(batch);
        }
        true
    }

    fn acknowledge(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        if !Self::await_shared_config(&mut self.local, line)? {
            return Ok(());
        }
        let (now, declines) = (self.now_ms(), self.local.store().declines_promotion());
        let (offset, is_awaited) = (self.journal.end().0, self.local.is_awaited());
        let session = self.session()?;
        let input = offset + session.inbox.lock().cutter.len() as u64;
        (session.acked_ms, session.has_declined, session.acked_input) = (now, declines, input);
        let arrived = (is_awaited && input >= offset + PROGRESS_BYTES).then_some(input);
        let ack = Acknowledgement { offset, declines, is_limited: false, arrived };
        line.send(&ack.encode(&**self.local.store()))
    }

    /// The link ends. If that is for a shutdown, a primary that waits for this replica is told. Failing that, it waits a timeout.
    fn announce_shutdown(&mut self, line: &mut dyn Line) {
        if self.local.is_over() && self.local.is_awaited() && self.session().is_ok_and(|it| it.link.is_streaming()) {
            let _ = self.acknowledge(line);
        }
    }

    /// Serves the main connection during a full sync, with a newline once a second. A failure is ignored: a snapshot that has
    /// arrived is loaded to its end, because it may be all that is left of the data.
    fn keep_alive(&mut self, line: &mut dyn Line) {
        let _ = self.drain_main(line);
        let now = self.now_ms();
        if let Some(session) = self.session.as_mut().filter(|session| now.saturating_sub(session.acked_ms) >= ACK_MS) {
            session.acked_ms = now;
            let _ = line.send(b"\n");
        }
    }
}

fn send(line: &mut dyn Line, args: &[&[u8]]) -> Result<(), LinkError> {
    let mut bytes = Vec::new();
    encode::command(&mut bytes, args);
    line.send(&bytes)
}
