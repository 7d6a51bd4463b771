//! REPLICAOF, FAILOVER, PSYNC, REPLCONF, ROLE.

mod catch_up;

use std::sync::Arc;

use journal::watermark::Reached;
use journal::{ReplId, ReplOffset};
use keyspace::UnixMillis;
use node::control::{Control, Role};
use node::replication::role::change_role;
use node::replication::{failover, primary, watched};
use node::run::Executor;
use node::run::admission::login;
use node::server::{LogLevel, Server};
use platform::replication_id;
use replication::{DATA_STATE, LinkStage, NEWER_DATA, Replica, Resync, SYNC_REFUSED, Version, Wants};
use resp::error::{self, Error};
use roster::Ack;
use session::{Flag, Mailbox, Message, Wait};
use stats::add;
use structures::number;

use super::{Call, ControlBinding, Done, free, global};
use crate::durability::takeover;
use crate::shared::{self, SharedConfig};

pub(super) const TABLE: &[ControlBinding] = &[
    free("replconf", replconf),
    free("role", role),
    global("failover", failover),
    global("psync", psync),
    global("replicaof", replicaof),
    global("slaveof", replicaof),
    global("sync", sync),
];

fn replconf(call: &mut Call<'_, '_>) -> Done {
    let args = call.args;
    let server = call.executor.server;
    if args.len().is_multiple_of(2) {
        return Err(error::common::SYNTAX);
    }
    let client = call.client.id();
    let is_option = |name: &[u8]| args.len() == 3 && args.at(1).eq_ignore_ascii_case(name);
    if is_option(b"durability") {
        return super::durability::greet(call);
    }
    if is_option(b"durability-copy") {
        return super::durability::report(call);
    }
    if is_option(b"durability-tail") {
        return super::durability::tail(call);
    }
    if is_option(b"durability-history") {
        return super::durability::history(call);
    }
    if args.len() == 5 && args.at(1).eq_ignore_ascii_case(b"relay") {
        return crate::group::port::primary::answer(server, call.client, args.at(2), args.at(4));
    }
    if is_option(b"standby") || is_option(b"forget-standby") {
        return crate::group::standbys::serve(call, is_option(b"forget-standby"));
    }
    if let Some(state) = shared::is_question(&args).then(|| SharedConfig::of(server)).flatten() {
        return if shared::is_about_files(&args) {
            shared::serve_report(call)
        } else {
            shared::serve_question(call, state)
        };
    }
    if args.len() == 3
        && args.at(1).eq_ignore_ascii_case(b"capa")
        && args.at(2) == DATA_STATE.as_bytes()
        && let Some(state) = server.data_state(&call.executor.control())
    {
        call.client.out.status(state.name());
        return Ok(());
    }
    let mut announced = server.replication.with(|state| state.announced(client));
    for i in (1..args.len()).step_by(2) {
        let (option, value) = (args.at(i).to_ascii_lowercase(), args.at(i + 1));
        let number = number::parse_i64(value);
        // Sentinels and a primary that hands over log in at this address. A replica without one still follows.
        if matches!(option.as_slice(), b"listening-port" | b"ip-address") {
            login::protect_member(server, &call.executor.control(), call.client)
                .map_err(|_| error::config::shared::UNLISTED_REPLICA)?;
        }
        match option.as_slice() {
            b"listening-port" => {
                let port = number.ok_or(error::common::NOT_INTEGER)?;
                announced.port = u16::try_from(port).map_err(|_| error::common::NOT_INTEGER)?;
            }
            b"ip-address" => {
                if value.len() >= MAX_ADDRESS {
                    return Err(error::replication::address_too_long(value.len()));
                }
                announced.ip = Some(String::from_utf8_lossy(value).into_owned());
            }
            b"capa" => match value.to_ascii_lowercase().as_slice() {
                b"eof" => announced.eof = true,
                b"psync2" => announced.psync2 = true,
                b"rdb-channel-repl" => announced.is_redis_8 = true,
                b"dual-channel" => {
                    let config = &call.executor.control().config.replication;
                    announced.dual_channel = config.dual_channel_replication_enabled && config.repl_diskless_sync;
                }
                b"verifies-primary" => announced.verifies_primary = true,
                word @ (NEWER_DATA | SYNC_REFUSED) => {
                    watched::refused_by(call.executor, &call.client.info, &announced, word == NEWER_DATA);
                }
                // Who knows more than we do finds out by what it is answered.
                other => announced.declare(other),
            },
            b"version" => match version(value) {
                Some(version) => announced.version = Some(version),
                None => return Err(error::replication::version_format(value)),
            },
            // A cluster that copies this group is no standby. Without a port, Sentinels and tools leave it alone.
            b"set-cluster-node-id" if call.executor.control().config.member_address().is_some() => announced.port = 0,
            b"set-cluster-node-id" => {
                let node = server.cluster.as_ref().ok_or(error::cluster::DISABLED)?;
                let id = node.ask(|machine| machine.node_named(value));
                if id.is_none() {
                    // A node that is still joining does not repeat its ID, which a later handover needs.
                    server.replication.with(|state| {
                        state.announce(client).is_unknown_node = true;
                        state.announce(client).node_id = <[u8; 40]>::try_from(value).ok();
                    });
                }
                announced.node_id = Some(*id.ok_or_else(|| error::cluster::unknown_node(value))?.as_bytes());
            }
            b"rdb-filter-only" => announced.wants = filter(value)?,
            b"rdb-only" => announced.rdb_only = number.ok_or(error::common::NOT_INTEGER)? == 1,
            b"rdb-channel" => match number.ok_or(error::common::NOT_INTEGER)? {
                flag @ 0..=1 => announced.is_channel = flag == 1,
                _ => return Err(error::common::out_of_range_between(0, 1)),
            },
            b"set-rdb-client-id" => {
                let id = number.ok_or(error::common::NOT_INTEGER)?;
                let is_known = |id: &u64| server.replication.with(|state| state.has_channel(*id));
                let channel = u64::try_from(id).ok().filter(is_known);
                announced.channel_id = Some(channel.ok_or_else(|| error::replication::unknown_rdb_client(id))?);
            }
            // An acknowledgement is not answered: its sender reads nothing but the stream.
            b"ack" => {
                let fsynced = args.get(i + 2).filter(|word| word.eq_ignore_ascii_case(b"fack"));
                let fsynced = fsynced.and_then(|_| number::parse_i64(args.get(i + 3)?)).unwrap_or(0);
                // A replica that is being disconnected follows an earlier history. It times out unless its stream ends first.
                let position = |word: &[u8]| (i + 2..args.len()).find(|at| args.at(*at).eq_ignore_ascii_case(word));
                let has_flag = |flag: &[u8]| position(flag).is_some();
                let declines = has_flag(b"stopping");
                let control = call.executor.present();
                let sender = server.replication.with(|state| {
                    state.set_declines_promotion(client, declines);
                    let replica = state.replica(client).filter(|it| !it.is_ending())?;
                    Some((replica.announced().shares_config, Listing::of(replica, control)))
                });
                if let (Some((shares_config, listing)), Some(offset)) = (sender, number) {
                    let is_listed = listing == Listing::Listed;
                    let has_ack = args.at(args.len() - 2).eq_ignore_ascii_case(b"durability");
                    if has_ack || server.durability.is_on() {
                        let ack = has_ack.then(|| super::durability::parse(args.at(args.len() - 1)).ok()).flatten();
                        let ack = ack.filter(|_| listing != Listing::Removed);
                        // A copy without the shared users must not be able to take over.
                        let ack = ack.filter(|_| shares_config || !SharedConfig::has_value(server));
                        let health =
                            position(b"health").and_then(|at| super::durability::parse(args.get(at + 1)?).ok());
                        server.durability.with(|state, at| {
                            if let Some(health) = health.filter(|_| is_listed || has_flag(b"member")) {
                                state.health_reported(at.now, client, health);
                            }
                            // Only listed copies are added, and those of members that are leaving.
                            let is_member =
                                |ack: &Ack| state.member.roster().is_some_and(|it| it.members.contains(&ack.copy));
                            let ack = ack.filter(|ack| is_listed || is_member(ack) || has_flag(b"member"));
                            let before = has_flag(b"applying").then(|| state.ack_of(client)).flatten();
                            if before.zip(ack).is_some_and(|(before, ack)| before.offset < ack.offset) {
                                state.excuse(client);
                            }
                            let arrived =
                                position(b"arrived").and_then(|at| super::durability::parse(args.get(at + 1)?).ok());
                            if let Some((ack, offset)) = ack.zip(arrived) {
                                state.member.arrived(at, ack.copy, offset);
                            }
                            state.acknowledged(at, client, ack);
                        });
                        if let Some(ack) = ack {
                            let clock = server.engine.clock();
                            server.replication.with(|state| state.time_ack(client, ack.offset, || clock.nanos()));
                        }
                    }
                    primary::acknowledged(server, call.client, offset.max(0) as u64, fsynced.max(0) as u64);
                    if listing == Listing::Removed {
                        crate::durability::sync_checks::disconnect_outsider(server, &call.client.info);
                    }
                }
                return Ok(());
            }
            b"fack" | b"getack" => return Ok(()),
            _ => return Err(error::replication::unknown_replconf(args.at(i))),
        }
    }
    // Capabilities follow the address.
    if announced.psync2 {
        watched::note_circle(server, &call.executor.control(), &call.client.info, &announced);
    }
    server.replication.with(|state| *state.announce(client) = announced);
    call.client.out.ok();
    Ok(())
}

/// Whether a replica could be promoted, and so may count as a copy.
#[derive(Clone, Copy, PartialEq)]
enum Listing {
    /// It is in the group's list or a known node of this shard, or there is neither.
    Listed,
    /// It does not join the roster.
    Unlisted,
    /// The cluster does not know its node ID, so it also leaves the roster. A named cluster disconnects it.
    Removed,
}

impl Listing {
    fn of(replica: &Replica, control: &Control) -> Listing {
        let (announced, config) = (replica.announced(), &control.config);
        let is_listed = match (&control.cluster, &announced.node_id) {
            (Some(view), Some(id)) => match view.nodes().iter().find(|node| node.id.as_bytes() == id) {
                Some(node) => node.shard == view.me().shard,
                None => return Listing::Removed,
            },
            (Some(_), None) => false,
            (None, _) => {
                let address = || config::Endpoint { host: replica.ip().into_bytes(), port: announced.port };
                config.member_address().and(config.group.list.as_ref()).is_none_or(|list| list.has(&address()))
            }
        };
        if is_listed { Listing::Listed } else { Listing::Unlisted }
    }
}

/// A version as a replica tells it: three numbers.
fn version(text: &[u8]) -> Option<Version> {
    let mut parts = text.split(|byte| *byte == b'.').map(|part| {
        let number = number::parse_i64(part).and_then(|n| u32::try_from(n).ok());
        number.filter(|n| *n < 256)
    });
    let version = (parts.next()??, parts.next()??, parts.next()??);
    parts.next().is_none().then_some(version)
}

/// What `rdb-filter-only` leaves of a snapshot: words name what is wanted, and nobody has asked for more than functions yet.
fn filter(value: &[u8]) -> Result<Wants, Error> {
    let words = resp::inline::split_owned(value).map_err(|_| error::replication::FILTER_VALUES)?;
    match words.iter().find(|word| !word.eq_ignore_ascii_case(b"functions")) {
        Some(unknown) => Err(error::replication::unknown_filter(unknown)),
        None => Ok(if words.is_empty() { Wants::Nothing } else { Wants::Functions }),
    }
}

/// The longest address that a replica may announce.
const MAX_ADDRESS: usize = 255;

fn sync(call: &mut Call<'_, '_>) -> Done {
    call.executor.server.replication.with(|state| state.announce(call.client.id()).old_sync = true);
    begin(call, None)
}

fn psync(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let announced = server.replication.with(|state| state.announced(call.client.id()));
    let name = || {
        let ip = call.client.info.addr.map_or_else(String::new, |addr| addr.ip().to_canonical().to_string());
        format!("{ip}:{}", announced.port)
    };
    let Some(number) = number::parse_i64(call.args.at(2)) else {
        server.host.log(LogLevel::Notice, &log_text::primary::wrong_offset(&name()));
        return Err(error::common::NOT_INTEGER);
    };
    // This precedes a takeover, because a primary whose `PSYNC FAILOVER` fails remains a primary.
    if let Err(error) = announced.check_release() {
        // Without a roster, a refused replica could still be promoted, with its outdated data. Only a site's stream needs this release.
        let is_refused = server.durability.is_on() || call.executor.control().config.site.name.is_some();
        let action = if is_refused { "Refusing to sync" } else { "Syncing the unsupported" };
        server.complain(&server.complaints.old_replica, &format!("{action} replica {}: {error}", name()));
        if is_refused {
            return Err(error);
        }
    }
    if call.client.info.is(Flag::Replica) {
        return Ok(());
    }
    let wish = ReplId::parse(call.args.at(1)).zip(ReplOffset::before_byte(number));
    if call.args.get(3).is_some_and(|word| word.eq_ignore_ascii_case(b"failover")) {
        take_over(call, wish)?;
        if matches!(call.client.wait(), Some(Wait::Replicated { .. })) {
            return Ok(());
        }
    }
    begin(call, wish)
}

/// Brings back who waits for the end of what our primary has sent.
struct CaughtUp(Arc<Mailbox>);

impl Reached for CaughtUp {
    fn reached(&self, _: u64) {
        self.0.post(Message::Recheck);
    }
}

/// How long a primary that hands over is kept waiting for what it has sent and we have not applied.
const CATCHES_UP_MS: i64 = 500;

/// Our primary asks us to take its place: it will go on as a replica of ours.
fn take_over(call: &mut Call<'_, '_>, wish: Option<(ReplId, ReplOffset)>) -> Done {
    let server = call.executor.server;
    let id = call.args.at(1);
    let text = log_text::failover::received(&String::from_utf8_lossy(id));
    server.host.log(LogLevel::Notice, &text);
    let history = server.journal.history();
    if !call.executor.control().is_replica() {
        // Who asks again has not heard that we have: were it refused, there would be two primaries.
        let has_taken_over = wish.is_some_and(|(id, from)| {
            history.second().is_some_and(|(second, _)| second == id) && server.journal.can_continue(&id, from)
        });
        let has_taken_over = has_taken_over || call.client.request.is_replicated() && server.durability.is_on();
        return has_taken_over.ok_or(error::replication::PSYNC_FAILOVER_PRIMARY);
    }
    if ReplId::parse(id) != Some(history.id) {
        return Err(error::replication::PSYNC_FAILOVER_REPLID);
    }
    // Until the one that we were told to follow has been reached, what is here shows the id of the one before.
    let link = server.replication.with(|state| state.link());
    if !link.was_up {
        return Err(error::replication::PSYNC_FAILOVER_ELSEWHERE);
    }
    // A primary that hands over keeps its replicas, and lets them go when it takes the order back. This one may have been on
    // its way for longer.
    if link.stage != LinkStage::Connected {
        return Err(error::replication::PSYNC_FAILOVER_ALONE);
    }
    let has_waited = call.client.request.is_replicated();
    if let Some((_, from)) = wish.filter(|(_, from)| !has_waited && server.journal.end() < *from) {
        // It was not kept waiting for our acknowledgement (FORCE), and what we lack may be on its way, or stand in the link's socket.
        let mailbox = server.clients.mailboxes[call.client.info.thread].clone();
        server.journal.appended.wait(from, Arc::new(CaughtUp(mailbox)), 0);
        let deadline = Some(UnixMillis(server.engine.now().0 + CATCHES_UP_MS));
        call.client.suspend(Wait::Replicated {
            args: call.args.to_owned_args().into(),
            wanted: 0,
            offset: from.0,
            deadline,
        });
        return Ok(());
    }
    if !takeover::request(server, true)? {
        // No number of replicas ends this wait: the role change does.
        let timeout = i64::from(call.executor.control().config.replication.durability_timeout);
        let deadline = Some(UnixMillis(server.engine.now().0 + 5 * timeout));
        call.client.suspend(Wait::Replicated {
            args: call.args.to_owned_args().into(),
            wanted: i64::MAX,
            offset: 0,
            deadline,
        });
        return Ok(());
    }
    change_role(call.executor, Role::Primary);
    let who = call.executor.server.describe(&call.client.info);
    server.host.log(LogLevel::Notice, &log_text::failover::promoted(&who));
    Ok(())
}

fn failover(call: &mut Call<'_, '_>) -> Done {
    if call.executor.control().cluster.is_some() {
        return Err(error::replication::FAILOVER_IN_CLUSTER);
    }
    let aborts = call.args.len() == 2 && call.args.at(1).eq_ignore_ascii_case(b"abort");
    if !aborts {
        login::protect_member(call.executor.server, &call.executor.control(), call.client)?;
        failover::begin(call.executor, &call.args)?;
    } else if !failover::abort(call.executor, log_text::failover::ABORTED) {
        return Err(error::replication::FAILOVER_NONE);
    }
    call.client.out.ok();
    Ok(())
}

/// The client becomes a replica, from where it asks for or from a snapshot on.
fn begin(call: &mut Call<'_, '_>, wish: Option<(ReplId, ReplOffset)>) -> Done {
    let server = call.executor.server;
    let client = &mut *call.client;
    if client.info.is(Flag::Replica) {
        return Ok(());
    }
    if server.replication.with(|state| state.is_failing_over()) {
        return Err(error::replication::SYNC_WHILE_FAILING_OVER);
    }
    if let Role::Replica { online: false, .. } = call.executor.control().role {
        return Err(error::replication::SYNC_WITHOUT_LINK);
    }
    let announced = server.replication.with(|state| state.announced(client.id()));
    if !call.executor.control().authority.leads()
        && !watched::admits_sync(call.executor, &client.info, &announced, wish)
    {
        return Err(error::replication::SYNC_WHILE_STALE);
    }
    crate::durability::sync_checks::may_serve_replica(server, &client.info, &announced)?;
    crate::durability::sync_guard::may_serve_replica(server, &announced, wish)?;
    if !client.out.is_empty() {
        return Err(error::replication::SYNC_PENDING_OUTPUT);
    }
    if call.executor.control().config.replication.repl_disable_tcp_nodelay {
        server.host.gather_packets(client.info.fd);
    }
    if announced.wants != Wants::All && !announced.eof {
        return Err(error::replication::FILTER_NEEDS_EOF);
    }
    let wish = wish.map(|wish| announced.position_in(&server.journal.history(), wish));
    if announced.history.is_some() && !announced.old_sync {
        client.out.raw(format!("+HISTORY {}\r\n", server.journal.history()).as_bytes());
    }
    let (config, history) = (call.executor.control().config.clone(), server.journal.history().id);
    let wish = server.replication.with(|state| {
        state.announce(client.id()).negotiate(&config);
        wish.filter(|(_, from)| !state.would_be_withheld(client.id(), history, *from))
    });
    let wish = wish.filter(|wish| !catch_up::prefers_full_sync(server, client.id(), *wish));
    let resync = wish.and_then(|wish| Resync::find(&server.journal, &server.persistence.aof, &config, wish));
    let (resumes_at, mailbox) =
        (resync.as_ref().map(|it| it.held_from()), server.clients.mailboxes[client.info.thread].clone());
    if resync.is_none() && announced.dual_channel && !announced.old_sync && !announced.rdb_only {
        let ip = client.info.addr.map_or_else(String::new, |addr| addr.ip().to_canonical().to_string());
        let name = format!("{}:{}", announced.ip.unwrap_or(ip), announced.port);
        server.host.log(LogLevel::Notice, &log_text::primary::asks(&name));
        refuse_partial(call.executor, &name, wish);
        server.host.log(LogLevel::Notice, &log_text::dual_channel::offered(&name));
        server.replication.with(|state| state.announce(client.id()).awaits_channel = true);
        client.out.raw(b"+DUALCHANNELSYNC\r\n");
        return Ok(());
    }
    client.info.set(Flag::Replica, true);
    let replica = server.replication.with(|it| it.add_replica(client.info.clone(), resumes_at, server.engine.now().0));
    let name = replica.name();
    let notice = |text: &str| server.host.log(LogLevel::Notice, text);
    server.host.log_step(LogLevel::Notice, &log_text::primary::asks(&name));
    if !announced.rdb_only {
        node::replication::gate::replica_attached(server, client.id(), &name);
    }
    if !server.journal.has_backlog() {
        let id = replication_id(&*server.host);
        server.journal.wake(id);
        server.replication.with(|state| state.guard.is_backup_only = true);
        server.host.log_step(
            LogLevel::Notice,
            &log_text::primary::backlog_created(&id.to_string(), &ReplId::NONE.to_string()),
        );
    }
    if !announced.is_backup() {
        server.replication.with(|state| state.guard.is_backup_only = false);
        server.persistence.aof.record_position();
    }
    if let Some((_, from)) = wish.filter(|_| resync.is_some()) {
        match announced.psync2 {
            true => client.out.raw(format!("+CONTINUE {}\r\n", server.journal.history().id).as_bytes()),
            false => client.out.raw(b"+CONTINUE\r\n"),
        }
        notice(&log_text::primary::partial_accepted(&name, server.journal.end().0 - from.0, from.next_byte()));
        add(&call.executor.counters.sync_partial_ok, 1);
        call.executor.pending.feeds.add(replica, resync, mailbox);
        server.host.wake_control();
        return Ok(());
    }
    refuse_partial(call.executor, &name, wish);
    if server.persistence.running_transfer().is_some_and(|(transfer, is_open)| transfer.is_streamed() && !is_open) {
        notice(log_text::primary::WAITS_FOR_NEXT);
    }
    add(&call.executor.counters.sync_full, 1);
    if announced.wants != Wants::All {
        primary::send_part(call.executor, &replica);
    }
    call.executor.pending.feeds.add(replica, None, mailbox);
    primary::begin_sync(call.executor);
    Ok(())
}

/// Logs why a replica needs a full sync.
fn refuse_partial(executor: &Executor<'_>, name: &str, wish: Option<(ReplId, ReplOffset)>) {
    let history = executor.server.journal.history();
    let text = match wish {
        None => log_text::primary::full_resync(name),
        Some((id, from)) if history.covers(&id, from) => {
            log_text::primary::unable_to_partial(name, &id.to_string(), from.next_byte())
        }
        Some((id, _)) => {
            let second = history.second().map_or(ReplId::NONE, |(id, _)| id).to_string();
            log_text::primary::id_mismatch(&id.to_string(), &history.id.to_string(), &second)
        }
    };
    add(&executor.counters.sync_partial_err, u64::from(wish.is_some()));
    executor.server.host.log(LogLevel::Notice, &text);
}

fn replicaof(call: &mut Call<'_, '_>) -> Done {
    let (host, port) = (call.args.at(1), call.args.at(2));
    let control = call.executor.control();
    let server = call.executor.server;
    if control.cluster.is_some() {
        return Err(error::replication::REPLICAOF_IN_CLUSTER);
    }
    if server.replication.with(|state| state.is_failing_over()) {
        return Err(error::replication::REPLICAOF_FAILING_OVER);
    }
    let who = call.executor.server.describe(&call.client.info);
    if host.eq_ignore_ascii_case(b"no") && port.eq_ignore_ascii_case(b"one") {
        // Its primary may have been a plain server.
        if site::driver::site(&server.features).is_some()
            && control.is_replica()
            && let Some(key) = call.executor.lease.all_shards().find_map(site::Unmergeable::find)
        {
            return Err(key.error());
        }
        let is_decided = takeover::request(server, false)?;
        if control.is_replica() && is_decided {
            change_role(call.executor, Role::Primary);
            watched::log_order(server, &call.client.info, &log_text::replica::promoted(&who));
        } else if !control.is_replica() {
            watched::confirm_role(call.executor);
        }
        call.client.out.ok();
        return Ok(());
    }
    if call.client.info.is(Flag::Replica) {
        return Err(error::replication::REPLICAOF_FROM_REPLICA);
    }
    login::protect_member(server, &control, call.client)?;
    let port = number::parse_i64(port).and_then(|n| u16::try_from(n).ok()).ok_or(error::replication::PRIMARY_PORT)?;
    // A member would step down, and then refuse that sync. Its Sentinels may spell an address in another way than the list.
    if let Some((own, list)) = control.config.member_address().zip(control.config.group.list.as_ref())
        && list.has(own)
        && !list.has(&config::Endpoint { host: host.to_vec(), port })
        && !node::watched::is_sentinel(&call.client.info)
    {
        return Err(error::group::FOREIGN_PRIMARY);
    }
    let host = String::from_utf8_lossy(host).into_owned();
    if let Role::Replica { host: present, port: same, .. } = &control.role
        && present.eq_ignore_ascii_case(&host)
        && *same == port
    {
        // It may be waiting after a copy that it has refused, and whoever says this has mended the cause.
        let is_up = matches!(&control.role, Role::Replica { online: true, .. });
        server.replication.with(|state| state.set_retry_now(!is_up));
        if !is_up {
            server.replication.with(|state| state.guard.order_sync());
            server.watched.with(|monitored| monitored.order_repeated(server.sentinel_time()));
            watched::note_order(server, &call.client.info);
        }
        call.client.out.status("OK Already connected to specified master");
        return Ok(());
    }
    let text = log_text::replica::following(&format!("{host}:{port}"), &who);
    change_role(call.executor, Role::Replica { host, port, online: false });
    watched::note_order(server, &call.client.info);
    watched::log_order(server, &call.client.info, &text);
    call.client.out.ok();
    Ok(())
}

fn role(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let server: &Server = call.executor.server;
    let out = &mut call.client.out;
    if let Some(watch) = server.features.get::<sentinel::driver::SentinelHost>() {
        watch.role(out);
        return Ok(());
    }
    let end = server.journal.end().0 as i64;
    match &control.role {
        Role::Primary => {
            let online: Vec<_> = server.replication.with(|state| state.online().cloned().collect());
            out.array(3);
            out.bulk(b"master");
            out.integer(end);
            out.array(online.len());
            for replica in online {
                out.array(3);
                out.bulk(replica.ip().as_bytes());
                out.bulk(replica.announced().port.to_string().as_bytes());
                out.bulk(replica.acked().to_string().as_bytes());
            }
        }
        Role::Replica { host, port, .. } => {
            out.array(5);
            out.bulk(b"slave");
            out.bulk(host.as_bytes());
            out.integer(i64::from(*port));
            out.bulk(server.replication.with(|state| state.link().stage).name().as_bytes());
            out.integer(if server.journal.has_backlog() { end } else { -1 });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use journal::{ReplId, ReplOffset};

    use crate::testing::{Node, Peer};

    const ID: &[u8; 40] = b"0123456789012345678901234567890123456789";

    /// A replica that has everything so far.
    fn follow(node: &mut Node, from: ReplOffset) -> (Peer, String) {
        let replica = node.connect();
        assert_eq!(node.say(replica, "REPLCONF listening-port 7777"), "+OK\r\n");
        assert_eq!(node.say(replica, "REPLCONF capa eof capa psync2"), "+OK\r\n");
        let id = String::from_utf8_lossy(ID).into_owned();
        let answer = node.say(replica, &format!("PSYNC {id} {}", from.next_byte()));
        (replica, answer)
    }

    fn awake() -> Node<'static> {
        let node = Node::start("");
        node.server.journal.wake(ReplId::parse(ID).expect("an id"));
        node
    }

    #[test]
    fn a_replica_is_sent_what_it_lacks_and_what_follows() {
        let mut node = awake();
        let a = node.connect();
        let from = node.server.journal.end();
        node.say(a, "SET k 1");
        let (replica, answer) = follow(&mut node, from);
        assert_eq!(answer, format!("+CONTINUE {}\r\n", String::from_utf8_lossy(ID)));
        let select = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n";
        assert_eq!(node.streamed(replica), format!("{select}*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n1\r\n"));
        node.say(a, "SET k 2");
        assert_eq!(node.streamed(replica), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n2\r\n");
        assert!(node.say(a, "CLIENT LIST ID 2").contains(" flags=S "));
        assert!(node.say(a, "ROLE").contains("$9\r\n127.0.0.1\r\n$4\r\n7777\r\n"));
    }

    #[test]
    fn a_replica_that_has_no_byte_of_its_current_id_continues_by_its_history() {
        let mut node = awake();
        let (a, id, other) = (node.connect(), String::from_utf8_lossy(ID), "b".repeat(40));
        node.say(a, "SET k 1");
        let end = node.server.journal.end();
        for (fork, continues) in [(end.0, true), (end.0 - 1, false)] {
            let replica = node.connect();
            node.say(replica, &format!("REPLCONF capa psync2 capa history={other},{id}:{fork}"));
            let answer = node.say(replica, &format!("PSYNC {other} {}", end.next_byte()));
            let rest = answer.strip_prefix(&format!("+HISTORY {id}\r\n")).expect("the history comes first");
            assert_eq!(rest == format!("+CONTINUE {id}\r\n"), continues, "{answer}");
        }
    }

    #[test]
    fn wait_ends_with_the_acknowledgement_and_not_before() {
        let mut node = awake();
        let a = node.connect();
        let end = node.server.journal.end();
        let (replica, _) = follow(&mut node, end);
        node.say(a, "SET k 1");
        let written = node.server.journal.end();
        assert_eq!(node.say(a, "WAIT 1 0"), "");
        assert!(node.streamed(replica).ends_with("*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"));
        assert_eq!(node.say(replica, &format!("REPLCONF ACK {}", written.0 - 1)), "");
        assert_eq!(node.heard(a), "");
        assert_eq!(node.say(replica, &format!("REPLCONF ACK {written}")), "");
        assert_eq!(node.heard(a), ":1\r\n");
        node.close(replica);
        assert_eq!(node.say(a, "WAIT 0 0"), ":0\r\n");
    }

    #[test]
    fn an_acknowledgement_touches_no_idle_client() {
        let mut node = Node::with_threads("", 2, 4);
        node.server.journal.wake(ReplId::parse(ID).expect("an id"));
        let (writer, end) = (node.connect(), node.server.journal.end());
        let (replica, _) = follow(&mut node, end);
        (0..100).for_each(|n| _ = node.connect_to(n % 2, "127.0.0.1:1"));
        node.take_touched(0);
        assert_eq!(node.say(writer, "SET k 1\r\nWAIT 1 0"), "+OK\r\n");
        node.feed(replica, format!("REPLCONF ACK {}\r\n", node.server.journal.end()).as_bytes());
        assert!(node.server.clients.mailboxes[1].is_empty(), "a thread without waiters is not woken");
        node.settle();
        assert_eq!(node.heard(writer), ":1\r\n");
        assert_eq!(node.take_touched(0), [writer.token, replica.token].into());
        assert_eq!(node.next_timer(0), None, "no pass over all clients is scheduled");
    }

    #[test]
    fn a_history_that_is_not_ours_gets_no_partial_sync() {
        let mut node = awake();
        let beyond = ReplOffset(node.server.journal.end().0 + 1);
        let (replica, answer) = follow(&mut node, beyond);
        assert!(answer.starts_with("+FULLRESYNC ") || answer.is_empty(), "{answer}");
        assert_eq!(node.streamed(replica), "", "nothing of the stream before the snapshot");
    }

    #[test]
    fn a_new_replica_takes_no_writes_and_a_promoted_one_does() {
        let mut node = awake();
        let (a, blocked) = (node.connect(), node.connect());
        node.say(a, "SET k 1");
        assert_eq!(node.say(blocked, "BLPOP q 0"), "");
        assert_eq!(node.say(a, "REPLICAOF h 70000"), "-ERR Invalid master port\r\n");
        assert_eq!(node.say(a, "REPLICAOF h 7"), "+OK\r\n");
        assert_eq!(node.say(a, "REPLICAOF H 7"), "+OK Already connected to specified master\r\n");
        assert!(node.heard(blocked).starts_with("-UNBLOCKED "));
        assert!(node.say(a, "SET k 2").starts_with("-READONLY "));
        assert!(node.say(a, "ROLE").starts_with("*5\r\n$5\r\nslave\r\n$1\r\nh\r\n:7\r\n$7\r\nconnect\r\n"));
        let before = node.server.journal.end();
        assert_eq!(node.say(a, "REPLICAOF NO ONE"), "+OK\r\n");
        let history = node.server.journal.history();
        assert_eq!(history.second(), Some((ReplId::parse(ID).expect("an id"), before)));
        let server = node.server;
        let resume_point = || Some(server.replication.with(|state| state.resume_point(history, server.journal.end())));
        assert_eq!(resume_point(), history.second(), "the former history is here to its end");
        assert_eq!(node.say(a, "SET k 3"), "+OK\r\n");
        assert_eq!(resume_point(), Some((history.id, node.server.journal.end())));
    }

    #[test]
    fn who_can_go_elsewhere_is_sent_to_the_primary() {
        let mut node = awake();
        let (a, b, c) = (node.connect(), node.connect(), node.connect());
        node.say(a, "SET other 1");
        for who in [a, b] {
            node.say(who, "CLIENT CAPA redirect");
        }
        node.send(a, b"MULTI\r\nSET k v\r\n");
        node.heard(a);
        node.say(b, "BLPOP q 0");
        node.say(c, "BLPOP q 0");
        let admin = node.connect();
        node.say(admin, "REPLICAOF h 7");
        assert_eq!(node.say(a, "EXEC"), "-REDIRECT h:7\r\n");
        assert_eq!(node.heard(b), "-REDIRECT h:7\r\n");
        assert!(node.heard(c).starts_with("-UNBLOCKED ") && node.is_closing(c));
        assert_eq!(node.say(a, "GET k"), "-REDIRECT h:7\r\n");
        assert_eq!(node.say(a, "PING"), "+PONG\r\n");
        assert_eq!(node.say(a, "READONLY"), "+OK\r\n");
        assert_eq!(node.say(a, "GET k"), "$-1\r\n");
        assert_eq!(node.say(a, "SET k v"), "-REDIRECT h:7\r\n");
    }

    #[test]
    fn a_durable_replica_that_has_given_up_its_data_answers_no_reads() {
        let mut node = Node::start("durability replicated");
        let a = node.connect();
        node.say(a, "REPLICAOF h 7");
        node.server.durability.start(&node.server.control.load().config, false, false, None);
        node.server.replication.with(|state| state.link_reached(replication::LinkStage::Connected));
        assert_eq!(node.say(a, "GET k"), "$-1\r\n");
        node.server.replication.with(|state| state.set_hollow(true));
        assert!(node.say(a, "GET k").starts_with("-LOADING "));
        assert_eq!(node.say(a, "PING"), "+PONG\r\n");
    }

    #[test]
    fn local_writes_of_a_writable_replica_are_in_no_journal() {
        let mut node = awake();
        let a = node.connect();
        node.say(a, "REPLICAOF h 7");
        node.say(a, "CONFIG SET replica-read-only no");
        let end = node.server.journal.end();
        assert_eq!(node.say(a, "SET k 1"), "+OK\r\n");
        node.send(a, b"MULTI\r\nSET k 2\r\nPUBLISH c m\r\nEXEC\r\n");
        node.say(a, "PUBLISH c m");
        assert_eq!(node.server.journal.end(), end);
    }

    #[test]
    fn the_append_only_file_of_a_promoted_replica_holds_what_the_replica_has() {
        for (config, hollow, begins_anew, rewritten) in [
            ("appendonly yes", false, false, false),
            ("appendonly yes", true, true, true),
            ("appendonly yes\nreplica-read-only no", false, false, true),
        ] {
            let mut node = Node::start(config);
            node.open_aof(false);
            let a = node.connect();
            node.say(a, "REPLICAOF 127.0.0.1 7000");
            node.server.replication.with(|state| state.set_hollow(hollow));
            assert_eq!(node.say(a, "REPLICAOF NO ONE"), "+OK\r\n");
            assert_eq!(node.server.persistence.aof.is_incomplete(), begins_anew, "{config}");
            assert_eq!(node.server.persistence.status().rewrites.scheduled, rewritten, "{config}");
            assert!(!node.server.replication.with(|state| state.is_hollow()));
        }
    }
}
