//! How a server ends.
//!
//! ```text
//!   SHUTDOWN, SIGTERM, SIGINT ─► replicas far behind? ── yes ─► writes paused, at most shutdown-timeout ──┐
//!                                        │ no                                                             │
//!                                        ▼                                                                ▼
//!                                   the last look ◄───────────────────────────────────────────────────────┘
//!                                        │ an append-only file without a base: no end (unless FORCE)
//!                                        ▼
//!                            save points, or SAVE? ── yes ─► writes paused ─► a snapshot ─► written: the end
//!                                        │ no                                                not: no end (unless FORCE)
//!                                        ▼                                                            ▼
//!                            FAILOVER, in a cluster? ── yes ─► the foremost replica (`heir`) is told to take over,
//!                                        │ no                and has a moment to acknowledge it ─► the end
//!                                        ▼
//!                                     the end
//! ```
//!
//! The control thread makes every step that needs waiting, so that none is made twice. Whoever has sent SHUTDOWN waits, and
//! gets an answer only when there is no end: an error. ABORT ends the waiting in that way too. Redis' final save stops the
//! world; here clients go on reading meanwhile, and writes wait, so that nothing is acknowledged that the snapshot does not
//! hold.
//!
//! A primary that hands over (`SHUTDOWN FAILOVER`, `shutdown-on-sigterm failover`) looks for its heir and tells it in one operation
//! that is alone, and no write follows: what it has acknowledged is in the stream before the command. Redis sends the
//! command and ends at once, whether it has left or not.

use std::time::Duration;

use ::cluster::NodeId;
use engine::lease::Attempt;
use engine::lease::Taken;
use keyspace::UnixMillis;
use resp::error;
use session::Message;

use crate::control::{Change, Control, Pause, PauseReason};
use crate::life::shutdown::{Progress, Stage, Waiter, Wish};
use crate::replication::primary;
use crate::run::{Executor, OwnTask};
use crate::server::{LogLevel, Server};
use persistence::aof::Trouble;
use persistence::save::{Exit, Kind};

/// How long a replica that takes over is waited for, in ms.
const HEIR_MS: i64 = 1000;

/// Asks for the end. `waiter` is the client that does. While an end is under way another one changes nothing.
pub fn request(server: &Server, mut wish: Wish, waiter: Option<Waiter>, described: Option<&str>) {
    if server.is_sentinel() {
        // It has no data.
        wish = Wish { save: false, nosave: true, failover: false, ..wish };
    }
    let is_new = server.life.shutdown.request(wish, waiter, || {
        let text = described.map_or_else(|| log_text::shutdown::REQUESTED.to_owned(), log_text::shutdown::requested_by);
        server.host.log(LogLevel::Notice, &text);
        server.journal.end().0
    });
    if !is_new {
        return;
    }
    // What needs no waiting happens at once, whatever the control thread is waiting for.
    let control = server.control.load();
    if !rests(server, waiter.is_some()) && needs_no_replicas(server, &control, wish) {
        last_look(server, &control, wish);
    }
    server.host.wake_control();
}

/// A signal is looked at by periodic work, which tests stop.
fn rests(server: &Server, asked_by_client: bool) -> bool {
    !asked_by_client && server.life.switches.cron_paused.is_on()
}

fn needs_no_replicas(server: &Server, control: &Control, wish: Wish) -> bool {
    wish.now || control.config.process.shutdown_timeout == 0 || all_in_sync(server)
}

/// Gives an end under way up. False when there is none.
pub fn abort(server: &Server) -> bool {
    if !server.life.shutdown.set_stage(Stage::Aborted) {
        return false;
    }
    server.persistence.save_before_exit(None);
    server.host.log(LogLevel::Notice, log_text::shutdown::ABORTED);
    server.host.wake_control();
    true
}

/// The last snapshot is over. True when the server ends now.
pub(crate) fn saved(server: &Server, good: bool, exit: Exit) -> bool {
    if !good {
        server.durability.begin_final_snapshot(false);
    }
    if good || exit.force {
        let wish = server.life.shutdown.progress().map(|shutdown| shutdown.wish).unwrap_or_default();
        end(server, wish);
        return true;
    }
    server.host.log(LogLevel::Warning, log_text::shutdown::CANNOT_SAVE);
    server.host.log(LogLevel::Warning, log_text::shutdown::WAYS_OUT);
    set_stage(server, Stage::Failed);
    server.host.wake_control();
    false
}

/// After what time the program, which is over, is to begin anew.
pub fn again(server: &Server) -> Option<Duration> {
    server.life.shutdown.progress()?.wish.again
}

/// Whether a shutdown has been requested and has neither failed nor been aborted.
pub fn is_under_way(server: &Server) -> bool {
    server.life.shutdown.progress().is_some_and(|it| !matches!(it.stage, Stage::Failed | Stage::Aborted))
}

/// How long an end under way will wait for replicas yet, in ms.
pub fn left(server: &Server) -> Option<i64> {
    match server.life.shutdown.progress()?.stage {
        Stage::Replicas(until) => Some((until.0 - server.engine.now().0).max(0)),
        _ => None,
    }
}

/// Whether the end waits for nothing but its snapshot, or what comes behind it. A first base of the append-only file is
/// waited for as well: without it the next start would find older data, or none.
pub(crate) fn forbids_rewrite(server: &Server) -> bool {
    let Some(Progress { wish, stage, .. }) = server.life.shutdown.progress() else { return false };
    match stage {
        Stage::Asked | Stage::Replicas(_) | Stage::Failed | Stage::Aborted => false,
        Stage::Save | Stage::Saves | Stage::HandOver | Stage::HandedOver { .. } => {
            wish.force || !server.persistence.aof.is_incomplete()
        }
    }
}

/// The next step of an end under way. On the control thread.
pub fn tick(executor: &mut Executor<'_>, hand_over_attempt: &mut Option<Attempt>) {
    let server = executor.server;
    // Dropped, and so out of its queue, unless the hand-over is still due.
    let attempt = hand_over_attempt.take();
    let Some(Progress { wish, stage, has_waiters, .. }) = server.life.shutdown.progress() else { return };
    if stage == Stage::Asked && rests(server, has_waiters) {
        return;
    }
    let now = server.engine.now();
    match stage {
        Stage::Asked => {
            let control = executor.control();
            if needs_no_replicas(server, &control, wish) {
                last_look(server, &control, wish);
                return server.host.wake_control();
            }
            let timeout = i64::from(control.config.process.shutdown_timeout) * 1000;
            set_stage(server, Stage::Replicas(UnixMillis(now.0 + timeout)));
            executor.pending.wants_acks = true;
            primary::ask_for_acks(executor);
            executor.lease.release();
            pause_writes(executor);
            server.host.log(LogLevel::Notice, log_text::shutdown::WAITING);
        }
        Stage::Replicas(until) if until <= now || all_in_sync(server) => {
            last_look(server, &executor.control(), wish);
            server.host.wake_control();
        }
        Stage::Save => {
            set_stage(server, Stage::Saves);
            server.durability.begin_final_snapshot(true);
            pause_writes(executor);
            let asks = server.life.shutdown.progress().is_some_and(|shutdown| shutdown.has_waiters);
            server.persistence.save_before_exit(Some(Exit { force: wish.force, asks }));
            server.host.wake_control();
        }
        Stage::HandOver => *hand_over_attempt = Some(hand_over(executor, attempt)),
        Stage::HandedOver { until, heir, offset } => {
            let acked = server.replication.with(|state| state.replica(heir).map(|replica| replica.acked()));
            if until <= now || acked.is_none_or(|acked| acked >= offset) {
                leave(server);
            }
        }
        Stage::Failed | Stage::Aborted => {
            if stage == Stage::Failed {
                server.host.log(LogLevel::Warning, log_text::shutdown::ERRORS);
            }
            for (client, thread) in server.life.shutdown.cancel() {
                let error = Some(error::server::SHUTDOWN_FAILED);
                server.clients.mailboxes[thread].post(Message::Answered { client, error, offset: 0 });
            }
            server.durability.begin_final_snapshot(false);
            server.host.shutdown_aborted();
            executor.later(Change::new(|control| control.end_pause(PauseReason::Shutdown)));
            executor.make_changes();
        }
        Stage::Replicas(_) | Stage::Saves => {}
    }
}

fn last_look(server: &Server, control: &Control, wish: Wish) {
    log_replicas(server);
    if wish.safe
        && control
            .cluster
            .as_ref()
            .is_some_and(|view| view.me().is_primary && !view.slots_of(view.my_index()).is_empty())
    {
        if !wish.force {
            server.host.log(LogLevel::Warning, log_text::shutdown::VOTES);
            return set_stage(server, Stage::Failed);
        }
        server.host.log(LogLevel::Warning, log_text::shutdown::VOTES_FORCED);
    }
    let rewrites = server.persistence.running() == Some(Kind::Rewrite);
    if rewrites && server.persistence.aof.is_incomplete() {
        if !wish.force {
            server.host.log(LogLevel::Warning, log_text::shutdown::WRITING_AOF);
            return set_stage(server, Stage::Failed);
        }
        server.host.log(LogLevel::Warning, log_text::shutdown::WRITING_AOF_FORCED);
    }
    if server.persistence.cancel(&[Kind::Dump, Kind::Sync, Kind::Rewrite]) {
        server.host.log(LogLevel::Warning, log_text::shutdown::SNAPSHOT_GIVEN_UP);
    }
    let points = !control.config.snapshot.save.is_empty();
    // The next start looks for everything where `dir` says. What it does not find of the append-only file is in a snapshot.
    let elsewhere = server.persistence.aof.trouble(&control.config) == Some(Trouble::Elsewhere);
    if elsewhere {
        server.host.log(LogLevel::Warning, log_text::shutdown::ELSEWHERE);
    }
    if control.loading || server.is_emptied() || wish.nosave || !(wish.save || points || elsewhere) {
        return end(server, wish);
    }
    server.host.log(LogLevel::Notice, log_text::shutdown::SAVING);
    set_stage(server, Stage::Save);
}

/// Nothing stands before the end but the heir, if there is to be one.
fn end(server: &Server, wish: Wish) {
    let primary = server.control.load().cluster.as_ref().is_some_and(|view| view.me().is_primary);
    if wish.failover && primary && !server.persistence.is_unrecovered() {
        set_stage(server, Stage::HandOver);
        return server.host.wake_control();
    }
    leave(server);
}

/// The end in order. Sentinels hear that this is one: the process has not died, and may be back in a moment.
fn leave(server: &Server) {
    // The last executor has no connections, and so no end of a turn to wait for.
    if let Some(by) = server.stats.counters.last().filter(|_| !server.is_sentinel()) {
        crate::run::hooks::publish(server, by, sentinel::HELLO_CHANNEL, sentinel::GOODBYE, 0);
    }
    let _blocking = platform::event_loop::exempt(platform::event_loop::Exemption::Exit);
    server.write_files();
    server.durability.shut_down(|end| {
        let (aof, control) = (&server.persistence.aof, server.control.load());
        aof.check_files();
        let is_sound = aof.is_on() && aof.trouble(&control.config).is_none();
        is_sound && aof.flush(end, &control.config).is_ok() && aof.sync().is_ok() && aof.durable_offset() >= Some(end)
    });
    server.stop(0);
}

/// Tells the [`heir`] to take over, while nobody can write. Without one this server ends all the same.
fn hand_over(executor: &mut Executor<'_>, attempt: Option<Attempt>) -> Attempt {
    let server = executor.server;
    let mut attempt = attempt.unwrap_or_else(|| executor.new_attempt(OwnTask::Shutdown));
    if executor.lease.take_global_lock(&mut attempt) == Taken::Yes {
        // What is acknowledged after the last look at the replicas would be lost.
        executor.publish_control(|control| {
            control.begin_pause(PauseReason::Shutdown, Pause::Writes, UnixMillis(i64::MAX));
        });
        match heir(server).filter(|_| !executor.control().is_replica()) {
            Some((heir, id)) => {
                primary::append_take_over(server, id.as_bytes());
                primary::append_get_ack(server);
                server.host.log(LogLevel::Notice, &log_text::shutdown::hands_over(&id.to_string()));
                let until = UnixMillis(server.engine.now().0 + HEIR_MS);
                set_stage(server, Stage::HandedOver { until, heir, offset: server.journal.end().0 });
            }
            None => leave(server),
        }
        executor.lease.release();
        server.host.wake_control();
    }
    attempt
}

/// Who takes over: the client and the name of the foremost replica, if that has acknowledged all from before the wish to end.
/// What has come since, a PING or a write before the pause, reaches it before the word to take over.
fn heir(server: &Server) -> Option<(u64, NodeId)> {
    let wanted = server.life.shutdown.progress()?.offset;
    let replicas = server.replication.replicas();
    if replicas.iter().any(|replica| !replica.announced().takes_over()) {
        server.host.log(LogLevel::Notice, log_text::shutdown::OLD_HEIRS);
        return None;
    }
    let may_lead = |id| server.durability.with(|it, _| it.member.roster().is_none() || it.member_copy(id).is_some());
    let fit = replicas.iter().filter(|it| it.is_online() && it.acked() >= wanted && may_lead(it.id()) != Some(false));
    let named = fit
        .filter_map(|replica| Some((replica.acked(), (replica.id(), NodeId::parse(&replica.announced().node_id?)?))));
    let heir = named.max_by_key(|(acked, _)| *acked).map(|(_, heir)| heir);
    if heir.is_none() {
        server.host.log(LogLevel::Notice, log_text::shutdown::NO_HEIR);
    }
    heir
}

fn set_stage(server: &Server, stage: Stage) {
    server.life.shutdown.set_stage(stage);
}

fn pause_writes(executor: &mut Executor<'_>) {
    executor
        .later(Change::new(|control| control.begin_pause(PauseReason::Shutdown, Pause::Writes, UnixMillis(i64::MAX))));
    executor.make_changes();
}

fn all_in_sync(server: &Server) -> bool {
    let end = server.journal.end().0;
    server.replication.replicas().iter().all(|replica| replica.acked() == end)
}

fn log_replicas(server: &Server) {
    let replicas = server.replication.replicas();
    let end = server.journal.end().0;
    let now = server.engine.now().0;
    let mut in_sync = 0;
    for replica in &replicas {
        let acked = replica.acked();
        if acked == end {
            in_sync += 1;
            continue;
        }
        let seconds = replica.lag(now);
        let text =
            log_text::shutdown::lagging(&replica.name(), end.saturating_sub(acked), seconds, replica.stage_name());
        server.host.log(LogLevel::Notice, &text);
    }
    if !replicas.is_empty() {
        server.host.log(LogLevel::Notice, &log_text::shutdown::in_sync(in_sync, replicas.len()));
    }
}

#[cfg(test)]
mod tests {
    use journal::ReplId;

    use crate::testing::Node;

    const ID: &[u8; 40] = b"0123456789012345678901234567890123456789";

    #[test]
    fn a_replica_that_is_behind_is_waited_for() {
        let mut node = Node::start("save ''\nshutdown-timeout 10");
        node.server.journal.wake(ReplId::parse(ID).expect("an id"));
        let (a, b, replica) = (node.connect(), node.connect(), node.connect());
        node.say(replica, "REPLCONF listening-port 7777 capa psync2");
        let id = String::from_utf8_lossy(ID).into_owned();
        let next = node.server.journal.end().next_byte();
        node.say(replica, &format!("PSYNC {id} {next}"));
        node.say(a, "SET k 1");
        assert_eq!(node.say(a, "SHUTDOWN"), "");
        node.pass(100);
        assert!(!node.server.is_over());
        assert_eq!(node.say(b, "SET k 2"), "", "writes wait");
        assert!(node.say(replica, "REPLCONF ACK 1").is_empty());
        assert!(!node.server.is_over());
        node.streamed(replica);
        let c = node.connect();
        assert_eq!(node.say(c, "SHUTDOWN ABORT"), "+OK\r\n");
        node.pass(100);
        assert_eq!(node.heard(a), "-ERR Errors trying to SHUTDOWN. Check logs.\r\n");
        assert_eq!(node.heard(b), "+OK\r\n", "the pause is over");
        assert_eq!(node.say(c, "SHUTDOWN ABORT"), "-ERR No shutdown in progress.\r\n");
        node.say(a, "SHUTDOWN");
        node.pass(100);
        let end = node.server.journal.end();
        node.say(replica, &format!("REPLCONF ACK {end}"));
        node.pass(100);
        assert!(node.server.is_over());
    }

    #[test]
    fn a_write_behind_the_last_look_does_not_cost_the_heir() {
        let mut node = Node::start("save ''\ncluster-enabled yes");
        node.server.journal.wake(ReplId::parse(ID).expect("an id"));
        let (a, b, replica) = (node.connect(), node.connect(), node.connect());
        let name = node.say(a, "CLUSTER MYID").lines().nth(1).expect("a name").to_owned();
        assert_eq!(node.say(replica, &format!("REPLCONF version 9.0.0 set-cluster-node-id {name}")), "+OK\r\n");
        let id = String::from_utf8_lossy(ID).into_owned();
        node.say(replica, &format!("PSYNC {id} {}", node.server.journal.end().next_byte()));
        node.say(replica, &format!("REPLCONF ACK {}", node.server.journal.end()));
        assert_eq!(node.say(a, "SHUTDOWN FAILOVER"), "");
        assert_eq!(node.say(b, "FLUSHDB"), "+OK\r\n");
        node.pass(100);
        let stream = node.streamed(replica);
        let places = ["FLUSHDB", "REPLICAID"].map(|word| stream.find(word));
        assert!(places[0].is_some() && places.is_sorted(), "{stream}");
    }

    #[test]
    fn waiting_ends_with_the_timeout() {
        let mut node = Node::start("save ''\nshutdown-timeout 10");
        node.server.journal.wake(ReplId::parse(ID).expect("an id"));
        let (a, replica) = (node.connect(), node.connect());
        let id = String::from_utf8_lossy(ID).into_owned();
        let next = node.server.journal.end().next_byte();
        node.say(replica, &format!("PSYNC {id} {next}"));
        node.say(a, "SET k 1");
        node.say(a, "SHUTDOWN");
        node.pass(100);
        node.pass(9900);
        assert!(!node.server.is_over());
        node.pass(200);
        assert!(node.server.is_over());
    }
}
