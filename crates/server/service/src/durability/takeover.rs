//! The control thread's part in `durability replicated`: timers, heartbeats, the standing, and promotions that the witnesses have
//! agreed to.

use std::sync::atomic::Ordering;

use authority::{Evidence, Verdict};
use command::registry::RowId;
use engine::lease::{Attempt, Lease, Taken};
use group::driver::Group;
use node::cluster_actions::carry_out;
use node::control::Role;
use node::persistence::config_file;
use node::replication::role::change_role;
use node::replication::{failover, gate};
use node::run::effects::hooks;
use node::run::{Executor, OwnTask};
use node::server::{LogLevel, Server};
use resp::args::OwnedArgs;
use resp::error::{self, Error};
use resp::reply::Reply;
use roster::weaken::{Rule, is_weak};
use roster::{Promotion, Reason, Standing};
use session::{Flag, Message};

use crate::durability::levelling;

/// How long the witnesses get to record that the mode is off.
const SWITCH_OFF_MS: i64 = 5_000;

/// A command wants this server to be the primary. Returns false if the role is to change later, when the witnesses have agreed.
pub(crate) fn request(server: &Server, is_planned: bool) -> Result<bool, Error> {
    match server.durability.with(|state, at| state.member.take_over(at, is_planned)) {
        None | Some(Promotion::Now) => Ok(true),
        Some(Promotion::Pending) => {
            server.host.log_step(LogLevel::Notice, "Durability: asking the witnesses to make this server the primary");
            Ok(false)
        }
        Some(Promotion::Refused(reason)) => Err(error::replication::cannot_take_over(reason.text())),
    }
}

/// The periodic work.
pub fn tick(executor: &mut Executor<'_>, attempt: &mut Attempt) {
    let (server, control) = (executor.server, executor.control());
    let (aof, is_on) = (&server.persistence.aof, server.durability.is_on());
    let is_settled = !control.loading && server.cluster.as_ref().is_none_or(|node| !node.data_arrived());
    let is_agreed = match control.config.membership {
        Some(_) => server.features.get::<Group>().is_some_and(Group::may_found),
        None => !(control.is_damaged || is_on && expects_replicas(server)),
    };
    let may_found = is_settled && control.authority.on_writes() == Verdict::Open && is_agreed;
    let is_sound = is_on && aof.holds_acknowledged(&control.config);
    if is_on && !control.is_replica() {
        excuse_unserved_replicas(server, &control.config);
    }
    if is_on {
        server.describe_data();
        let (health, is_stopping) =
            (crate::durability::health::sample(server, &control), server.life.shutdown.is_under_way());
        let unix_ms = u64::try_from(server.engine.now().0).unwrap_or(0);
        server.durability.with(|state, at| {
            state.member.set_wall_clock(unix_ms);
            state.member.set_health(at.now, health, is_stopping);
            // A snapshot competes for the disk, and would do so on the next primary too.
            state.member.set_backlog(at, aof.backlog_start(&control.config).filter(|_| !health.is_saving));
        });
    }
    server.durability.tick(may_found, is_sound, || aof.is_on() && !aof.is_incomplete());
    if is_on {
        let is_overdue = server.durability.with(|state, at| state.member.is_overdue(at.now)) == Some(true);
        if is_overdue && server.clients.held() > 0 {
            server.host.log(LogLevel::Warning, "Durability: closing the connections that wait for a commit");
            gate::abandon_replies(server);
        }
    }
    if is_on || server.durability.with(|state, _| state.member.stored().roster.is_some()) == Some(true) {
        // CLUSTER SETSLOT and CONFIG SET wait for decisions of the witnesses.
        server.clients.acknowledged();
    }
    work(executor, attempt);
}

/// Whether this primary has started empty a moment ago. If it was wiped together with its Sentinels, only a replica knows the roster.
fn expects_replicas(server: &Server) -> bool {
    server.watched.with(|it| it.has_just_started_empty(server.sentinel_time()))
}

/// A replica is not late while its thread is busy, its acknowledgement waits for a lock, or this server's own disk is no further.
fn excuse_unserved_replicas(server: &Server, config: &config::Config) {
    let flushed = server.persistence.aof.backlog_start(config);
    let waits_for_state_file = server.durability.with(|state, _| state.is_saving()) == Some(true);
    for replica in server.replication.replicas() {
        if !replica.take_served() || waits_for_state_file || flushed.is_some_and(|at| replica.acked() >= at) {
            server.durability.with(|state, _| state.excuse(replica.id()));
        }
        // An idle thread has to show that it is not busy.
        server.clients.mailboxes[replica.info().thread].post(Message::Progress);
    }
}

/// Does what is due.
pub fn work(executor: &mut Executor<'_>, attempt: &mut Attempt) {
    let server = executor.server;
    let is_standalone = server.cluster.is_none();
    let Some((changes_role, standing, summons)) = server.durability.with(|state, at| {
        let summons = is_standalone && (state.member.take_summons(at.now) | state.take_poll(at.now));
        let recovers = is_standalone && (state.member.successor().is_some() || state.predecessor().is_some());
        (state.member.has_won() || recovers, state.standing(at.now), summons)
    }) else {
        return attempt.reset();
    };
    if summons {
        summon_sentinels(executor);
    }
    let has_changed = changes_role && !levelling::is_pending(server) || executor.is_news(Evidence::Roster(standing));
    if !has_changed && !gate::wants_heartbeat(executor) {
        return attempt.reset();
    }
    if !has_changed && !attempt.is_queued() && !server.engine.gate.global_lock_wanted() {
        let mut in_passing = executor.new_attempt(OwnTask::InPassing);
        if executor.lease.enter(&mut in_passing) == Taken::Yes {
            gate::heartbeat(executor);
            return executor.lease.release();
        }
    }
    let take = if is_weak(Rule::Apply) { Lease::take_global_lock_for_data } else { Lease::take_global_lock };
    if take(&mut executor.lease, attempt) == Taken::Yes {
        apply(executor);
        executor.lease.release();
        attempt.reset();
    }
}

/// Asks the Sentinels to call with `DURABILITY WITNESS`.
pub(crate) fn summon_sentinels(executor: &Executor<'_>) {
    hooks::publish(executor.server, executor.counters, authority::hello::HELLO_CHANNEL, authority::hello::SUMMONS, 0);
}

/// Brings the role and the authority in line with the roster. The executor holds the global lock.
pub(crate) fn apply(executor: &mut Executor<'_>) {
    if has_won(executor.server) && !levelling::is_pending(executor.server) {
        promote(executor);
    }
    if executor.server.cluster.is_none() {
        recover_without_witnesses(executor);
    }
    gate::update(executor);
}

/// A primary whose replica has the best copy syncs from it, and then gets its role back by `FAILOVER`. The configured roles and the
/// address that clients use stay valid.
fn recover_without_witnesses(executor: &mut Executor<'_>) {
    let server = executor.server;
    let Some((successor, predecessor)) = server.durability.with(|state, _| {
        let predecessor = state.predecessor().inspect(|_| state.member.forget_predecessor());
        (state.member.successor().filter(|_| !state.is_saving()).map(str::to_owned), predecessor)
    }) else {
        return;
    };
    if let Some((host, port)) = successor.as_ref().and_then(|address| address.rsplit_once(':')) {
        change_role(executor, Role::Replica { host: host.to_owned(), port: port.parse().unwrap_or(0), online: false });
    }
    if let Some(replica) = server.replication.replicas().iter().find(|it| Some(it.id()) == predecessor) {
        let words = ["FAILOVER".to_owned(), "TO".to_owned(), replica.ip(), replica.announced().port.to_string()];
        if failover::begin(executor, &OwnedArgs::from_slices(&words).as_args()).is_err() {
            let text = format!("Durability: cannot make {} the primary again. Use FAILOVER", replica.name());
            server.host.log(LogLevel::Warning, &text);
        }
    }
}

fn has_won(server: &Server) -> bool {
    server.durability.with(|state, _| state.member.has_won()) == Some(true)
}

fn promote(executor: &mut Executor<'_>) {
    let server = executor.server;
    // An action that is still queued may make a cluster node the replica of another winner.
    carry_out(executor);
    levelling::finish(executor);
    if !has_won(server) {
        return;
    }
    if let Some(node) = &server.cluster {
        node.with(|machine, out| machine.promote(node.now(), out));
        carry_out(executor);
        return;
    }
    change_role(executor, Role::Primary);
    server.host.log_step(LogLevel::Notice, &log_text::replica::promoted("the durability roster"));
    if server.durability.with(|state, _| std::mem::take(&mut state.rewrites_config)) == Some(true) {
        // The failure is logged.
        server.files.submit(|server| _ = config_file::rewrite(server, &server.control.load(), false));
    }
    // A primary that hands over has been waiting in PSYNC FAILOVER.
    let psync = server.registry.by_fullname(b"psync");
    for info in server.clients.connected.all() {
        if info.is(Flag::Blocked) && psync == Some(RowId(info.last_command.load(Ordering::Relaxed) as u16)) {
            server.unblock(&info, Some(error::client::UNBLOCKED_ROLE_CHANGE));
        }
    }
}

/// Checks `CONFIG SET durability async`. Returns for how many milliseconds its reply may wait for the last roster, if it has to.
pub(crate) fn check_switch_off(server: &Server, in_exec: bool) -> Result<Option<i64>, Error> {
    let verdict = server.durability.with(|state, at| match (&state.member, state.member.roster()) {
        (member, _) if !member.may_turn_off() => Err(error::replication::DURABILITY_STAYS),
        (member, Some(roster)) if member.leads() => match in_exec {
            _ if !member.has_witness_majority(at.now) => {
                Err(error::replication::cannot_commit(Reason::NoMajority.text()))
            }
            true if roster.witnesses.is_empty() => Ok(None),
            true => Err(error::multi::not_in_multi("config|set durability async")),
            // A new leader first waits for the lease of its predecessor.
            false => Ok(Some(i64::from(roster.timeout_ms) + SWITCH_OFF_MS)),
        },
        _ => Ok(None),
    });
    verdict.unwrap_or(Ok(None))
}

/// Answers that command once the witnesses have recorded it.
pub(crate) fn poll_switch_off(server: &Server, out: &mut Reply, timed_out: bool) -> Result<bool, Error> {
    let is_off = server.durability.with(|state, at| state.is_switched_off(at.now)) == Some(true);
    if is_off {
        out.ok();
    } else if timed_out {
        return Err(error::replication::cannot_commit(Reason::NoMajority.text()));
    }
    Ok(is_off)
}

/// `CONFIG SET` is about to publish this configuration. The executor holds the global lock.
pub(crate) fn configure(executor: &mut Executor<'_>, config: &config::Config) {
    let (server, control) = (executor.server, executor.control());
    let was_on = server.durability.is_on();
    server.durability.configure(config, || {
        if control.authority.awaits_commits() {
            gate::abandon_replies(server);
        }
    });
    let has_entered = !was_on && server.durability.is_on();
    if has_entered && server.cluster.is_none() {
        summon_sentinels(executor);
    }
    let is_online = matches!(control.role, Role::Replica { online: true, .. });
    if is_online && (has_entered || server.durability.with(|state, _| state.needs_full_sync()) == Some(true)) {
        // The next link begins with the handshake.
        server.replication.close_link();
    }
    if has_entered && !control.is_replica() {
        executor.observe(Evidence::Roster(Standing::TakingOver));
    }
}
