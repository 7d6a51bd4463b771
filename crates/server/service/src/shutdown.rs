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
//!                                        ▼
//!                                     the end
//! ```
//!
//! The control thread makes every step that needs waiting, so that none is made twice. Whoever has sent SHUTDOWN waits, and
//! gets an answer only when there is no end: an error. ABORT ends the waiting in that way too. Redis' final save stops all
//! clients; here clients go on reading meanwhile, and writes wait, so that nothing is acknowledged that the snapshot does not
//! hold.
//!
//! With `FAILOVER`, a primary first hands its role over to a replica. With `RESTART`, a primary pauses writes before the last look,
//! which fails if the next start would lack data.

mod failover;

use std::time::Duration;

use engine::lease::Attempt;
use keyspace::UnixMillis;
use node::control::{Change, Control, Pause, PauseReason};
use node::life::shutdown::{Handover, Progress, Stage, Waiter, Wish};
use node::replication::primary;
use node::run::Executor;
use node::server::{LogLevel, Server};
use persistence::aof::Trouble;
use persistence::save::{Exit, Kind};
use resp::error;
use session::Message;

use self::failover::Outcome;
pub(crate) use self::failover::candidates;
use crate::restart;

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
    if !wish.now && !wish.force && server.persistence.is_saving_for_client() {
        return server.life.shutdown.advance(Stage::Asked, Stage::BehindSave);
    }
    // What needs no waiting happens at once, whatever the control thread is waiting for.
    let control = server.control.load();
    let waits = wish.restart || fails_over(server, &control, wish) || !needs_no_replicas(server, &control, wish);
    if !rests(server, waiter.is_some()) && !waits {
        last_look(server, &control, wish);
    }
    server.host.wake_control();
}

/// A save has ended. A shutdown that has waited for it does not wait for the next one too.
pub(crate) fn continue_after_save(server: &Server) {
    server.life.shutdown.advance(Stage::BehindSave, Stage::Asked);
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
        server.durability.begin_final_snapshot(None);
    }
    if good || exit.force {
        leave(server, good);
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

/// Whether the installed binary is to be executed, now that the server is over.
pub fn restarts(server: &Server) -> bool {
    server.life.exit_code() == 0 && server.life.shutdown.progress().is_some_and(|it| it.wish.restart)
}

/// How long an end under way will wait for replicas yet, in ms.
pub fn left(server: &Server) -> Option<i64> {
    match server.life.shutdown.progress()?.stage {
        Stage::Replicas(until) | Stage::Failover(_, until) => Some((until.0 - server.engine.now().0).max(0)),
        _ => None,
    }
}

/// Whether this primary is asking its Sentinels to replace it.
pub(crate) fn wants_failover(server: &Server) -> bool {
    let stage = server.life.shutdown.progress().map(|progress| progress.stage);
    matches!(stage, Some(Stage::Failover(Handover::AskingSentinels { .. }, _)))
}

/// Whether the end waits for nothing but its snapshot. A first base of the append-only file is
/// waited for as well: without it the next start would find older data, or none.
pub(crate) fn forbids_rewrite(server: &Server) -> bool {
    let Some(Progress { wish, stage, .. }) = server.life.shutdown.progress() else { return false };
    match stage {
        Stage::BehindSave | Stage::Asked | Stage::Failover(..) | Stage::Replicas(_) => false,
        Stage::Failed | Stage::Aborted => false,
        Stage::Save | Stage::Saves => wish.force || !server.persistence.aof.is_incomplete(),
    }
}

/// The next step of an end under way. On the control thread.
pub fn tick(executor: &mut Executor<'_>, hand_over_attempt: &mut Option<Attempt>) {
    let server = executor.server;
    // Dropped, and so out of its queue, unless the hand-over is still due.
    let mut attempt = hand_over_attempt.take();
    let Some(progress @ Progress { wish, stage, has_waiters, .. }) = server.life.shutdown.progress() else { return };
    // An exit without a save leaves the stage as it was, and must not be repeated.
    if server.is_over() || stage == Stage::Asked && rests(server, has_waiters) {
        return;
    }
    let now = server.engine.now();
    match stage {
        Stage::BehindSave if !server.persistence.is_saving_for_client() => continue_after_save(server),
        Stage::Asked => {
            let control = executor.control();
            let timeout = if wish.now { 0 } else { i64::from(control.config.process.shutdown_timeout) * 1000 };
            let deadline = UnixMillis(now.0 + timeout);
            if !fails_over(server, &control, wish) {
                return wait_for_replicas(executor, wish, deadline);
            }
            let next = match may_exit(server, &control, wish) {
                true => Stage::Failover(failover::begin(executor), deadline),
                false => Stage::Failed,
            };
            server.life.shutdown.advance(stage, next);
            server.host.wake_control();
        }
        Stage::Failover(state, deadline) => match failover::step(executor, &progress, state, deadline, &mut attempt) {
            Outcome::Next(next) if next == state => *hand_over_attempt = attempt,
            Outcome::Next(next) => {
                server.life.shutdown.advance(stage, Stage::Failover(next, deadline));
                server.host.wake_control();
            }
            // The other replicas catch up from the new primary.
            Outcome::Replaced => wait_for_replicas(executor, wish, now),
            Outcome::GivenUp => wait_for_replicas(executor, wish, deadline),
        },
        Stage::Replicas(until) if (until <= now || all_in_sync(server)) && !needs_pause(&executor.control(), wish) => {
            last_look(server, &executor.control(), wish);
            server.host.wake_control();
        }
        Stage::Save => {
            set_stage(server, Stage::Saves);
            server.durability.begin_final_snapshot(Some(server.history_to_store().id));
            pause_writes(executor);
            let asks = server.life.shutdown.progress().is_some_and(|shutdown| shutdown.has_waiters);
            server.persistence.save_before_exit(Some(Exit { force: wish.force, asks }));
            server.host.wake_control();
        }
        Stage::Failed | Stage::Aborted => {
            if stage == Stage::Failed {
                server.host.log(LogLevel::Warning, log_text::shutdown::ERRORS);
            }
            for (client, thread) in server.life.shutdown.cancel() {
                let error = Some(error::server::SHUTDOWN_FAILED);
                server.clients.mailboxes[thread].post(Message::Answered { client, error, offset: 0 });
            }
            server.durability.begin_final_snapshot(None);
            server.host.shutdown_aborted();
            resume_writes(executor);
        }
        Stage::BehindSave | Stage::Replicas(_) | Stage::Saves => {}
    }
}

pub(crate) fn fails_over(server: &Server, control: &Control, wish: Wish) -> bool {
    wish.failover && failover::is_possible(server, control)
}

/// A restart must not acknowledge a write after it has found the data safe.
fn needs_pause(control: &Control, wish: Wish) -> bool {
    wish.restart && !control.is_replica() && control.pauses[PauseReason::Shutdown as usize].what == Pause::None
}

/// Gives lagging replicas until `deadline` to catch up.
fn wait_for_replicas(executor: &mut Executor<'_>, wish: Wish, deadline: UnixMillis) {
    let server = executor.server;
    let waits = server.engine.now() < deadline && !all_in_sync(server);
    if !waits && !needs_pause(&executor.control(), wish) {
        last_look(server, &executor.control(), wish);
        return server.host.wake_control();
    }
    set_stage(server, Stage::Replicas(deadline));
    pause_for_replicas(executor);
    if waits {
        server.host.log(LogLevel::Notice, log_text::shutdown::WAITING);
    } else {
        server.host.wake_control();
    }
}

/// Asks the replicas for their offsets, and pauses writes.
fn pause_for_replicas(executor: &mut Executor<'_>) {
    executor.pending.wants_acks = true;
    primary::ask_for_acks(executor);
    executor.lease.release();
    pause_writes(executor);
}

/// Whether the server may exit in its present state. Logs what speaks against it.
fn may_exit(server: &Server, control: &Control, wish: Wish) -> bool {
    let view = control.cluster.as_ref();
    let votes = view.is_some_and(|view| view.me().is_primary && !view.slots_of(view.my_index()).is_empty());
    let lacks_aof = server.persistence.running() == Some(Kind::Rewrite) && server.persistence.aof.is_incomplete();
    let obstacles = [
        (wish.safe && votes, log_text::shutdown::VOTES, log_text::shutdown::VOTES_FORCED),
        (lacks_aof, log_text::shutdown::WRITING_AOF, log_text::shutdown::WRITING_AOF_FORCED),
    ];
    obstacles.into_iter().filter(|(applies, ..)| *applies).all(|(_, refused, forced)| {
        server.host.log(LogLevel::Warning, if wish.force { forced } else { refused });
        wish.force
    })
}

fn last_look(server: &Server, control: &Control, wish: Wish) {
    log_replicas(server);
    if !may_exit(server, control, wish) {
        return set_stage(server, Stage::Failed);
    }
    if wish.restart
        && let Err(why) = restart::secure_data(server, control, wish)
    {
        server.host.log(LogLevel::Warning, &format!("The server cannot restart: {why}"));
        return set_stage(server, Stage::Failed);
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
        return leave(server, wish.nosave);
    }
    server.host.log(LogLevel::Notice, log_text::shutdown::SAVING);
    set_stage(server, Stage::Save);
}

/// A clean exit. It is announced to Sentinels and cluster nodes, which would otherwise take it for a crash. `discards_log`:
/// the writes in the recovery log are saved, or are not to be.
fn leave(server: &Server, discards_log: bool) {
    // The last executor has no connections, and so no end of a turn to wait for.
    if let Some(by) = server.stats.counters.last().filter(|_| !server.is_sentinel()) {
        node::run::effects::hooks::publish(server, by, authority::hello::HELLO_CHANNEL, authority::hello::GOODBYE, 0);
    }
    if let Some(node) = &server.cluster {
        node.with(|machine, out| machine.announce_shutdown(node.now(), out));
    }
    let _blocking = platform::event_loop::exempt(platform::event_loop::Exemption::Exit);
    server.write_files();
    if discards_log {
        server.persistence.recovery.discard();
        if server.persistence.aof.is_on() {
            server.persistence.aof.retire_command(&server.control.load().config);
        }
    }
    node::replication::watched::shut_down(server, &server.control.load());
    server.durability.shut_down(|end| {
        let (aof, control) = (&server.persistence.aof, server.control.load());
        aof.check_files();
        let is_sound = aof.is_on() && aof.trouble(&control.config).is_none();
        is_sound && aof.flush(end, &control.config).is_ok() && aof.sync().is_ok() && aof.durable_offset() >= Some(end)
    });
    server.stop(0);
}

fn set_stage(server: &Server, stage: Stage) {
    server.life.shutdown.set_stage(stage);
}

fn pause_writes(executor: &mut Executor<'_>) {
    executor
        .later(Change::new(|control| control.begin_pause(PauseReason::Shutdown, Pause::Writes, UnixMillis(i64::MAX))));
    executor.make_changes();
}

fn resume_writes(executor: &mut Executor<'_>) {
    executor.later(Change::new(|control| control.end_pause(PauseReason::Shutdown)));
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

    use super::{Wish, request, restarts};
    use crate::testing::Node;

    const ID: &[u8; 40] = b"0123456789012345678901234567890123456789";

    #[test]
    fn an_exit_without_a_save_happens_once() {
        let mut node = Node::start("save ''");
        let (client, sentinel) = (node.connect(), node.connect());
        node.say(sentinel, "SUBSCRIBE __sentinel__:hello");
        node.say(client, "SHUTDOWN");
        node.pass(100);
        assert!(node.server.is_over());
        assert_eq!(node.heard(sentinel).matches("goodbye").count(), 1);
    }

    #[test]
    fn a_restart_fails_if_a_write_has_come_that_it_would_lose() {
        let mut node = Node::start("save ''");
        let client = node.connect();
        request(node.server, Wish { restart: true, ..Wish::default() }, None, None);
        assert_eq!(node.say(client, "SET k 1"), "+OK\r\n");
        (0..3).for_each(|_| node.pass(100));
        assert_eq!(node.say(client, "DEL k"), ":1\r\n");
        request(node.server, Wish { restart: true, ..Wish::default() }, None, None);
        (0..3).for_each(|_| node.pass(100));
        assert!(node.server.is_over() && restarts(node.server));
    }

    #[test]
    fn a_stop_outranks_a_restart() {
        for restart in [[true, false], [false, true]] {
            let mut node = Node::start("save ''");
            restart
                .into_iter()
                .for_each(|restart| request(node.server, Wish { restart, ..Wish::default() }, None, None));
            (0..3).for_each(|_| node.pass(100));
            assert!(node.server.is_over() && !restarts(node.server));
        }
    }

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
        (0..3).for_each(|_| node.pass(100));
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
