//! One link to a primary after the other, without its socket.
//!
//! ```text
//!   wish ─► connecting ─► connected ─► received, look … ─► over ─► (a pause) ─► wish …
//!                            └── PING, AUTH, REPLCONF, PSYNC (`replication::link`), a snapshot, the stream (`Applier`)
//! ```
//!
//! Whoever drives it owns the connection: the link's thread with a blocking socket, or a simulation with its network. What
//! the link wants done meanwhile goes through [`Line`]. Every error ends the link and is for the log.
//!
//! What is here stays until another data set has arrived whole and can be read (`trial.rs`). A copy that is refused, for what
//! is in it or for want of a disk, has cost the primary a snapshot: the next is asked for after a time that doubles.
//!
//! Durations are measured with the clock that never goes back: a jump of the wall clock ends no link.

use std::sync::atomic::Ordering;

use config::Config;
use config::directives::replication::{DisklessLoad, PropagationErrorBehavior};
use journal::{ReplId, ReplOffset};
use replication::link::{Action, Link, Settings};
use replication::stream::{Cutter, Unit};
use resp::encode;
use session::ClientCard;

use super::replica::{Applied, Applier, Halt, Old, Target, resume_point, target};
use super::trial::Trial;
use super::trust::NEWER_DATA;
use super::verify::Check;
use super::{LinkStage, Trouble};
use crate::life::failover;
use crate::server::{LogLevel, Server};

/// How often [`Follower::look`] is to be called while a link stands, in ms.
pub const PATIENCE_MS: u64 = 50;
/// How long after the beginning of an attempt the next is made, in ms.
const PAUSE_MS: u64 = 500;
/// How long after a copy that was refused the next is asked for, in ms: first, and at most.
const FIRST_REST_MS: u64 = 5_000;
const LONGEST_REST_MS: u64 = 600_000;
/// Attempts that end like the ones before are told of so many times, and then no more often than this, in ms.
const TOLD_IN_A_ROW: u32 = 3;
const TOLD_AGAIN_MS: u64 = 30_000;
/// How much of a file is read at a time.
const READ: usize = 256 * 1024;
const ACK_MS: u64 = 1000;
/// How much of the stream is kept here while a pause forbids to apply it; what is more is the primary's to keep.
const MOST_HELD: usize = 64 << 20;
/// Newest data that we can read, as the version of the peer that writes it.
const READS_VERSION: &str = "9.1.0";

/// What the driver of a link does for it. Errors are texts for the log; the link is over then.
pub trait Line {
    /// Sends bytes to the primary.
    fn send(&mut self, bytes: &[u8]) -> Result<(), String>;
    /// Begins a file for the snapshot that comes, which is to take the place of the snapshot file of this name.
    fn create_file(&mut self, name: &[u8]) -> Result<(), String>;
    /// Appends to it.
    fn write_file(&mut self, bytes: &[u8]) -> Result<(), String>;
    /// It is complete, and gets its name.
    fn finish_file(&mut self) -> Result<(), String>;
    /// Reads from the file, whether it has its name or not; 0 at its end.
    fn read_file(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, String>;
    /// Removes the finished file. It was of use for this load only, so nobody asks how that went.
    fn remove_file(&mut self);
    /// Stands still for so long, for tests that slow loading down.
    fn pause(&mut self, ms: u64);
}

/// See the head of this file.
pub struct Follower<'s> {
    server: &'s Server,
    applier: Applier<'s>,
    talk: Option<Talk>,
    /// When the present attempt began, by the clock that never goes back, in ms.
    began_ms: u64,
    rest: Rest,
}

/// After attempts that were in vain.
#[derive(Default)]
struct Rest {
    /// Of which REPLICAOF they were.
    generation: u64,
    /// How many in a row ended with something that cannot be taken here.
    refused: u32,
    /// This one did.
    refuses: bool,
    /// Nothing but a whole copy leads on.
    whole: bool,
    /// When the next is made.
    until_ms: u64,
    /// Why the last one ended before anything was sent, and how many before it for the same reason.
    same: (String, u32),
    /// When that was told last.
    told_ms: u64,
    /// Nothing is told of this one that is known.
    quiet: bool,
}

/// What is known of the connection under way.
struct Talk {
    link: Link,
    check: Check,
    cutter: Cutter,
    /// The position of the snapshot that was announced.
    announced: Option<(ReplId, ReplOffset)>,
    /// The snapshot is gathered in a file first.
    stores: bool,
    /// It is tried meanwhile, because there is something to lose.
    trial: Option<Trial>,
    /// When the stream began.
    streams_since: Option<u64>,
    /// The history that the primary was asked to continue.
    asked: Option<ReplId>,
    /// It sends a copy or the stream.
    is_answered: bool,
    heard_ms: u64,
    last_ack_ms: u64,
    /// The unit that a pause has kept from being applied.
    paused: Option<Unit>,
    /// How many bytes INFO says are read and not applied.
    held: usize,
}

impl<'s> Follower<'s> {
    /// The link of a server, as executor `me`, which nobody else uses.
    pub fn new(server: &'s Server, me: usize) -> Self {
        Follower { server, applier: Applier::new(server, me), talk: None, began_ms: 0, rest: Rest::default() }
    }

    /// Whom to follow, if anybody. What the disk holds comes first: it may be what the primary can continue.
    pub fn wish(&self) -> Option<Target> {
        target(self.server).filter(|_| !self.server.control.load().loading)
    }

    /// Whether this is still whom to follow.
    pub fn wants(&self, target: &Target) -> bool {
        !self.server.is_over() && self.server.replication.generation.load(Ordering::Acquire) == target.generation
    }

    /// How long it is until the next attempt, in ms; 0 when it may be made now.
    pub fn rests(&self) -> u64 {
        let now = self.now_ms();
        if self.server.replication.hurry.load(Ordering::Relaxed) {
            return (self.began_ms + PAUSE_MS).saturating_sub(now);
        }
        self.rest.until_ms.saturating_sub(now)
    }

    /// A connection is about to be made.
    pub fn connecting(&mut self, target: &Target) {
        self.began_ms = self.now_ms();
        let hurries = self.server.replication.hurry.swap(false, Ordering::Relaxed);
        if hurries || self.rest.generation != target.generation {
            self.rest = Rest { generation: target.generation, ..Rest::default() };
        }
        self.rest.until_ms = self.began_ms + PAUSE_MS;
        self.rest.quiet = self.rest.same.1 >= TOLD_IN_A_ROW && self.began_ms - self.rest.told_ms < TOLD_AGAIN_MS;
        self.note(log_text::replica::connecting(&format!("{}:{}", target.host, target.port)));
        self.applier.note_stage(LinkStage::Connecting);
    }

    /// It stands; clients see it under this card.
    pub fn connected(&mut self, target: &Target, card: ClientCard, line: &mut dyn Line) -> Result<(), String> {
        let config = self.server.control.load().config.clone();
        self.applier.attach(target.generation, card);
        let replication = &config.replication;
        let check = Check::of(self.server);
        let settings = Settings {
            user: replication.primaryuser.clone(),
            password: replication.primaryauth.clone(),
            port: if replication.replica_announce_port > 0 {
                replication.replica_announce_port
            } else {
                config.link_port()
            },
            ip: replication.replica_announce_ip.clone(),
            version: READS_VERSION.to_owned(),
            node_id: self.server.cluster.as_ref().map(|node| node.view().me().id.as_bytes().to_vec()),
            take_over: failover::asks_to_take_over(self.server),
            resume: resume_point(self.server).filter(|_| !self.needs_whole(&config)),
            probes: check.probes(),
        };
        let asked = settings.resume.map(|(id, _)| id);
        let mut actions = Vec::new();
        let link = Link::connected(settings, &mut actions);
        self.talk = Some(Talk {
            link,
            check,
            cutter: Cutter::default(),
            announced: None,
            stores: false,
            trial: None,
            streams_since: None,
            asked,
            is_answered: false,
            heard_ms: self.now_ms(),
            last_ack_ms: 0,
            paused: None,
            held: 0,
        });
        self.act(actions, line)
    }

    /// Whether the stream holds a command, where it would go on, that cannot be applied.
    fn needs_whole(&self, config: &Config) -> bool {
        self.rest.whole && config.replication.propagation_error_behavior == PropagationErrorBehavior::Stop
    }

    /// Bytes of the primary have come.
    pub fn received(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), String> {
        self.applier.heard(bytes.len());
        let mut actions = Vec::new();
        self.talk()?.link.handle(bytes, &mut actions);
        self.act(actions, line)?;
        // What has been done with the bytes may have taken long (a snapshot loaded): that was not the primary's silence.
        self.talk()?.heard_ms = self.now_ms();
        self.look(line)
    }

    /// What only the clock tells, and whether the link is still wanted.
    pub fn look(&mut self, line: &mut dyn Line) -> Result<(), String> {
        if !self.applier.is_current() {
            return Err(lost());
        }
        let now = self.now_ms();
        let limit = u64::from(self.server.control.load().config.replication.repl_timeout) * 1000;
        let Some(talk) = &self.talk else { return Err(lost()) };
        if now.saturating_sub(talk.heard_ms) > limit {
            let text = match self.server.replication.link.lock().stage {
                LinkStage::Connected => log_text::replica::TIMEOUT,
                LinkStage::Sync => log_text::replica::SYNC_TIMEOUT,
                _ => log_text::replica::SHAKE_TIMEOUT,
            };
            return Err(text.to_owned());
        }
        if talk.link.is_streaming() && now.saturating_sub(talk.last_ack_ms) >= ACK_MS {
            self.acknowledge(line)?;
        }
        if self.talk()?.paused.is_some() { self.go_on(line) } else { Ok(()) }
    }

    /// The connection is gone, or was never made.
    pub fn over(&mut self, why: Option<&str>) {
        *self.server.replication.hang_up.lock() = None;
        let now = self.now_ms();
        let talk = self.talk.take();
        let streamed = talk.as_ref().and_then(|talk| talk.streams_since).map_or(0, |since| now - since);
        self.applier.rest();
        let refuses = std::mem::take(&mut self.rest.refuses);
        if let Some(why) = why {
            let is_known = self.is_known(why, talk.is_none_or(|talk| !talk.is_answered));
            if !(is_known && self.rest.quiet) {
                self.server.host.log(LogLevel::Warning, why);
                self.rest.told_ms = now;
            }
            self.tell_trouble(why, refuses);
        }
        self.applier.detach(!refuses);
        if streamed > LONGEST_REST_MS {
            self.rest.refused = 0;
        }
        self.rest.until_ms = self.began_ms + PAUSE_MS;
        if refuses {
            let rest = (FIRST_REST_MS << self.rest.refused.min(16)).min(LONGEST_REST_MS);
            self.rest.refused += 1;
            self.rest.until_ms = now + rest;
            self.note(log_text::replica::rests(rest / 1000));
        }
    }

    /// Keeps the reason for INFO. That a copy was refused is true until one is taken, whatever ends the attempts after it: a
    /// primary that has died since must not be replaced by data that are not its own.
    fn tell_trouble(&self, why: &str, refuses: bool) {
        let mut trouble = self.server.replication.trouble.lock();
        if self.rest.generation == self.server.replication.generation.load(Ordering::Acquire) {
            let refused = refuses || trouble.as_ref().is_some_and(|before| before.refused);
            *trouble = Some(Trouble { text: why.to_owned(), refused });
        }
    }

    /// Counts attempts that end the same way before the primary has answered anything to PSYNC. True for all but the first.
    fn is_known(&mut self, why: &str, early: bool) -> bool {
        let (last, times) = &mut self.rest.same;
        if early && last == why {
            *times += 1;
            return true;
        }
        self.rest.same = (if early { why.to_owned() } else { String::new() }, 0);
        false
    }

    /// What the primary sends cannot be taken here: the link ends, and the next is worth waiting for.
    fn refuse(&mut self, why: String) -> String {
        self.rest.refuses = true;
        why
    }

    fn now_ms(&self) -> u64 {
        self.server.engine.clock().nanos() / 1_000_000
    }

    /// Tells how an attempt goes, unless many have gone like that.
    pub fn note(&self, text: impl AsRef<str>) {
        if self.rest.quiet {
            return;
        }
        self.server.host.log(LogLevel::Notice, text.as_ref());
    }

    fn talk(&mut self) -> Result<&mut Talk, String> {
        self.talk.as_mut().ok_or_else(lost)
    }

    fn act(&mut self, actions: Vec<Action>, line: &mut dyn Line) -> Result<(), String> {
        if actions.iter().any(|action| matches!(action, Action::Full(..) | Action::Continue(_))) {
            self.rest.quiet = false;
        }
        for action in actions {
            match action {
                Action::Send(bytes) => line.send(&bytes)?,
                Action::Log(text) => self.note(text),
                Action::Probed(replies) => {
                    let (server, talk, mut next) = (self.server, self.talk()?, Vec::new());
                    let verdict = talk.check.probed(server, &replies);
                    if talk.check.claims_newer_data() {
                        let mut bytes = Vec::new();
                        encode::command(&mut bytes, &[&b"REPLCONF"[..], b"capa", NEWER_DATA]);
                        line.send(&bytes)?;
                    }
                    verdict?;
                    talk.link.proceed(&mut next);
                    self.act(next, line)?;
                }
                Action::Full(id, offset) => {
                    let server = self.server;
                    self.talk()?.check.full_sync(server, id, offset)?;
                    self.applier.note_stage(LinkStage::Sync);
                    let talk = self.talk()?;
                    talk.announced = Some((id, offset));
                    talk.is_answered = true;
                    self.applier.end_failover(true);
                }
                Action::Head(length) => self.begin_payload(length, line)?,
                Action::Payload(bytes) => {
                    self.server.replication.link.lock().sync_read += bytes.len() as u64;
                    self.take(&bytes, line)?;
                    self.sign_of_life(line);
                }
                Action::Loaded => self.end_payload(line)?,
                Action::Continue(id) => {
                    let asked = self.talk()?.asked.ok_or_else(lost)?;
                    self.applier.resume(asked, id).map_err(|_| lost())?;
                    let now = self.now_ms();
                    let talk = self.talk()?;
                    (talk.streams_since, talk.is_answered) = (Some(now), true);
                    self.applier.end_failover(true);
                    self.acknowledge(line)?;
                }
                Action::NotTaken => self.applier.end_failover(false),
                Action::Stream(bytes) => self.apply(&bytes, line)?,
                Action::Fail(reason) => return Err(reason),
            }
        }
        Ok(())
    }

    /// The snapshot comes now: it is loaded as it comes, or gathered in a file first.
    fn begin_payload(&mut self, length: Option<u64>, line: &mut dyn Line) -> Result<(), String> {
        {
            let mut link = self.server.replication.link.lock();
            (link.sync_read, link.sync_total) = (0, length.unwrap_or(0));
        }
        let config = self.server.control.load().config.clone();
        let at_once = match config.replication.repl_diskless_load {
            DisklessLoad::Disabled => None,
            DisklessLoad::OnEmptyDb => self.applier.is_empty().then_some(Old::Stays),
            DisklessLoad::Swapdb => Some(Old::Served),
            DisklessLoad::FlushBeforeLoad => Some(Old::Goes),
        };
        let target = if at_once.is_some() { "parser" } else { "disk" };
        self.note(match length {
            Some(length) => log_text::replica::receiving(length, target),
            None => log_text::replica::streamed(target),
        });
        if let Some(old) = at_once {
            return self.begin_load(old, false);
        }
        let made = line.create_file(&config.snapshot.dbfilename);
        made.map_err(|e| self.refuse(log_text::replica::cannot_store(&e)))?;
        let loses_nothing = self.applier.is_empty() && !self.server.replication.hollow.load(Ordering::Relaxed);
        let trial = (!loses_nothing).then(|| Trial::new(&mut self.applier.executor));
        let talk = self.talk()?;
        (talk.stores, talk.trial) = (true, trial);
        Ok(())
    }

    /// The next bytes of the snapshot.
    fn take(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), String> {
        let server = self.server;
        let talk = self.talk()?;
        if !talk.stores {
            return self.load(bytes, line);
        }
        let good = talk.trial.as_mut().map_or(Ok(()), |trial| trial.feed(server, bytes));
        good.map_err(|e| self.refuse(log_text::replica::cannot_read(&e)))?;
        line.write_file(bytes).map_err(|e| self.refuse(log_text::replica::cannot_store(&e)))
    }

    fn begin_load(&mut self, old: Old, is_short: bool) -> Result<(), String> {
        let (id, offset) = self.talk()?.announced.take().ok_or_else(lost)?;
        let total = self.server.replication.link.lock().sync_total;
        self.server.persistence.loading.begin(self.server.engine.now().0 / 1000, total);
        self.applier.begin_load(id, offset, old, is_short).map_err(|_| lost())
    }

    /// Whether the file that has come is loaded before the peers would look at their clients for the first time.
    fn is_short(&self) -> bool {
        let snapshot = &self.server.control.load().config.snapshot;
        let len = self.server.replication.link.lock().sync_read;
        snapshot.key_load_delay == 0 && len < u64::from(snapshot.loading_process_events_interval_bytes)
    }

    /// Loads a piece. `key-load-delay` makes it take longer, for tests.
    fn load(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), String> {
        let keys = match self.applier.load(bytes) {
            Ok(keys) => keys,
            Err(Halt::Gone) => return Err(lost()),
            Err(Halt::Refused(why)) => return Err(self.refuse(log_text::replica::cannot_read(&why))),
        };
        self.server.persistence.loading.advance(bytes.len() as u64);
        let began = self.now_ms();
        loop {
            let micros = i64::from(self.server.control.load().config.snapshot.key_load_delay);
            let whole = u64::try_from(micros.saturating_mul(keys as i64) / 1000).unwrap_or(0);
            let left = (began + whole).saturating_sub(self.now_ms());
            if left == 0 || !self.applier.is_current() {
                return Ok(());
            }
            line.pause(PATIENCE_MS.min(left));
            self.sign_of_life(line);
        }
    }

    fn end_payload(&mut self, line: &mut dyn Line) -> Result<(), String> {
        let talk = self.talk()?;
        let stored = std::mem::take(&mut talk.stores);
        if stored {
            match talk.trial.take() {
                Some(trial) => {
                    trial.finish(self.server).map_err(|e| self.refuse(log_text::replica::cannot_read(&e)))?;
                    self.exchange(line)?;
                }
                None => {
                    self.begin_load(Old::Stays, self.is_short())?;
                    self.load_file(line)?;
                    line.finish_file().map_err(|e| self.refuse(e))?;
                }
            }
            self.drop_file(line);
        }
        match self.applier.end_load() {
            Ok(None) => {}
            Ok(Some(base)) => {
                let text = log_text::aof::received_base(&base.to_string_lossy(), stored);
                self.server.host.log(LogLevel::Notice, &text);
            }
            Err(Halt::Gone) => return Err(lost()),
            Err(Halt::Refused(why)) => return Err(self.refuse(log_text::replica::cannot_read(&why))),
        }
        self.rest.whole = false;
        self.talk()?.streams_since = Some(self.now_ms());
        self.server.replication.link.lock().sync_read = 0;
        self.acknowledge(line)
    }

    /// The file is complete and good: it becomes our own snapshot file, and its keys take the place of ours.
    fn exchange(&mut self, line: &mut dyn Line) -> Result<(), String> {
        line.finish_file().map_err(|e| self.refuse(e))?;
        if let Err(why) = self.begin_load(Old::Goes, self.is_short()) {
            // What is here stays after all, so the file must hold it again.
            self.server.persistence.saving.lock().scheduled = true;
            return Err(why);
        }
        self.load_file(line)
    }

    fn load_file(&mut self, line: &mut dyn Line) -> Result<(), String> {
        let mut buffer = vec![0; READ];
        let mut at = 0;
        loop {
            let n = line.read_file(at, &mut buffer)?;
            if n == 0 {
                return Ok(());
            }
            at += n as u64;
            self.load(&buffer[..n], line)?;
            self.sign_of_life(line);
        }
    }

    /// Whoever keeps no files keeps none of the primary's.
    fn drop_file(&self, line: &mut dyn Line) {
        let config = self.server.control.load().config.clone();
        if config.snapshot.rdb_del_sync_files && config.snapshot.save.is_empty() && !config.aof.appendonly {
            self.note(log_text::replica::FILE_REMOVED);
            line.remove_file();
        }
    }

    fn apply(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), String> {
        self.talk()?.cutter.feed(bytes);
        self.go_on(line)?;
        while self.talk()?.held > MOST_HELD {
            line.pause(PATIENCE_MS);
            self.talk()?.heard_ms = self.now_ms();
            self.look(line)?;
        }
        Ok(())
    }

    /// Applies what has come of the stream.
    fn go_on(&mut self, line: &mut dyn Line) -> Result<(), String> {
        let mut asked = false;
        loop {
            let talk = self.talk()?;
            let unit = match talk.paused.take().map_or_else(|| talk.cutter.next_unit(), |unit| Ok(Some(unit))) {
                Ok(Some(unit)) => unit,
                Ok(None) => break,
                Err(e) => return Err(String::from_utf8_lossy(e.text()).into_owned()),
            };
            match self.applier.apply(&unit) {
                Ok(Applied::Done { asks }) => asked |= asks,
                Ok(Applied::Paused) => {
                    self.talk()?.paused = Some(unit);
                    break;
                }
                Err(Halt::Gone) => return Err(lost()),
                Err(Halt::Refused(why)) => {
                    self.rest.whole = true;
                    return Err(self.refuse(why));
                }
            }
        }
        self.applier.rest();
        let talk = self.talk()?;
        let held = talk.paused.as_ref().map_or(0, |unit| unit.bytes.len() + talk.cutter.len());
        if std::mem::replace(&mut talk.held, held) != held {
            self.server.replication.link.lock().held = held as u64;
        }
        if asked { self.acknowledge(line) } else { Ok(()) }
    }

    /// Tells the primary how far we are.
    fn acknowledge(&mut self, line: &mut dyn Line) -> Result<(), String> {
        self.talk()?.last_ack_ms = self.now_ms();
        let mut bytes = Vec::new();
        let end = self.server.journal.end().to_string();
        match self.server.persistence.aof.durable_offset() {
            Some(durable) => {
                let durable = durable.to_string();
                let args = [&b"REPLCONF"[..], b"ACK", end.as_bytes(), b"FACK", durable.as_bytes()];
                encode::command(&mut bytes, &args);
            }
            None => encode::command(&mut bytes, &[&b"REPLCONF"[..], b"ACK", end.as_bytes()]),
        }
        line.send(&bytes)
    }

    /// Tells the primary that we are alive. One that is gone is noticed when it is to be read, and not before: a snapshot
    /// that is here is loaded to its end, since nothing else may be left of the data.
    fn sign_of_life(&mut self, line: &mut dyn Line) {
        let now = self.now_ms();
        if let Some(talk) = self.talk.as_mut().filter(|talk| now.saturating_sub(talk.last_ack_ms) >= ACK_MS) {
            talk.last_ack_ms = now;
            let _ = line.send(b"\n");
        }
    }
}

fn lost() -> String {
    log_text::replica::LOST.to_owned()
}

#[cfg(test)]
mod tests {
    use super::{FIRST_REST_MS, Follower, LONGEST_REST_MS, PAUSE_MS, TOLD_AGAIN_MS, TOLD_IN_A_ROW};
    use crate::testing::Node;

    /// Makes an attempt that ends at once; answers how many lines the log has got.
    fn fail(node: &mut Node, follower: &mut Follower<'_>, refuses: bool) -> usize {
        let before = node.notes.log.lock().len();
        let target = follower.wish().expect("somebody to follow");
        follower.connecting(&target);
        follower.rest.refuses = refuses;
        follower.over(Some("no use"));
        node.notes.log.lock().len() - before
    }

    #[test]
    fn attempts_that_end_alike_do_not_fill_the_log() {
        let mut node = Node::start("");
        let client = node.connect();
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let mut follower = Follower::new(node.server, 1);
        let told = |node: &mut Node, follower: &mut Follower<'_>| {
            node.pass(PAUSE_MS as i64);
            fail(node, follower, false) > 0
        };
        let first: Vec<bool> = (0..TOLD_IN_A_ROW + 5).map(|_| told(&mut node, &mut follower)).collect();
        assert_eq!(first.iter().filter(|told| **told).count(), TOLD_IN_A_ROW as usize + 1);
        node.pass(TOLD_AGAIN_MS as i64);
        assert!(told(&mut node, &mut follower) && !told(&mut node, &mut follower));
    }

    #[test]
    fn each_refused_copy_is_followed_by_a_longer_rest() {
        let mut node = Node::start("");
        let client = node.connect();
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        let mut follower = Follower::new(node.server, 1);
        for wanted in [1, 2, 4, 8].map(|times| times * FIRST_REST_MS) {
            fail(&mut node, &mut follower, true);
            assert_eq!(follower.rests(), wanted);
        }
        (0..20).for_each(|_| {
            fail(&mut node, &mut follower, true);
        });
        assert_eq!(follower.rests(), LONGEST_REST_MS);
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        assert!(follower.rests() <= PAUSE_MS, "somebody wants it now");
        fail(&mut node, &mut follower, true);
        assert_eq!(follower.rests(), FIRST_REST_MS);
    }
}
