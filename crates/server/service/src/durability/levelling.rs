//! The winner of a takeover fetches what other members have beyond its log, so that they need not cut it (rule 29).
//!
//! ```text
//!   winner, still a replica                                  member
//!   REPLCONF durability-tail "<id> <offset> <roster>" ─────► learns the roster, and stops its log
//!   applies the longest reply, and changes its role   ◄───── its log after that offset, or null
//! ```
//!
//! Safety needs none of this. A member that does not answer in time cuts its tail later.

use std::sync::Arc;
use std::time::Duration;

use cluster_driver::fanout::peers;
use config::Config;
use journal::{ReplId, ReplOffset};
use newtypes::HostPort;
use node::control::{Pause, PauseReason, Role};
use node::feature::{self, Feature};
use node::handle::Handle;
use node::import::{Event, Renamed, Resolved, Source};
use node::replication::gate;
use node::run::Executor;
use node::run::execution::busy::NoOtherClients;
use node::server::{LogLevel, Server};
use parking_lot::Mutex;
use platform::sockets::{PeerReply, PeerRequest};
use replication::stream::{Batch, Cutter};
use resp::Value;
use roster::{Reign, TailRequest};
use session::{Client, ClientInfo, Flag};

/// A longer tail would delay the takeover more than it is worth.
const MAX_TAIL: u64 = 64 << 20;

/// The winner waits for half of `durability-timeout`, or of this.
const MAX_TIMEOUT_MS: u64 = 4000;

/// The feature: the requests of the current takeover.
#[derive(Default)]
pub(crate) struct Levelling(Arc<Mutex<Option<Round>>>);

struct Round {
    reign: Reign,
    /// The position that the requests name.
    from: (ReplId, ReplOffset),
    unanswered: usize,
    /// In the time of the roster.
    deadline: u64,
    longest: Option<Vec<u8>>,
}

impl Feature for Levelling {
    fn on_event(&self, _: &Handle<'_>, _: feature::Event<'_>) {}
}

/// A request to another copy of this server's data, over a new connection.
pub(crate) fn request_to_copy(config: &Config, (host, port): (&str, u16), words: &[&str], ms: u64) -> PeerRequest {
    let mut peer = peers::at(config, host.to_owned(), port, true);
    peer.logins.push(Vec::new());
    PeerRequest { max_age: Duration::ZERO, ..peers::request_to(peer, words, Duration::from_millis(ms)) }
}

/// Whether a winner's promotion waits for replies. The first call sends the requests.
pub(crate) fn is_pending(server: &Server) -> bool {
    let wanted = server.durability.with(|state, at| {
        let donors = state.member.donors(at.now).into_iter().map(str::to_owned).collect::<Vec<_>>();
        Some((state.member.wants_tail()?.clone(), donors, at.now))
    });
    let (Some((roster, donors, now)), Some(Levelling(shared))) = (wanted.flatten(), server.features.get()) else {
        return false;
    };
    let (reign, timeout, mut slot) = (roster.reign, u64::from(roster.timeout_ms).min(MAX_TIMEOUT_MS), shared.lock());
    if let Some(round) = slot.as_mut().filter(|round| round.reign == reign) {
        // With one level member, the group can commit.
        if round.longest.is_some() {
            round.deadline = round.deadline.min(now + timeout / 10);
        }
        return round.unanswered > 0 && now < round.deadline;
    }
    let control = server.control.load();
    let mut addresses = Vec::from_iter(donors.iter().filter_map(|it| HostPort::parse(it)).map(|it| (it.host, it.port)));
    if let Some(view) = &control.cluster {
        // A report has the plain port, if the node has one.
        for (host, port) in &mut addresses {
            let node = view.nodes().iter().find(|node| node.ip == host.as_bytes() && node.port == *port);
            *port = node.map_or(*port, |node| node.port_for(control.config.tls.replication));
        }
    }
    let silence = server.engine.now().0 - server.replication.with(|state| state.link().last_io);
    if let Role::Replica { host, port, online: true } = &control.role
        && silence < i64::from(roster.timeout_ms)
    {
        addresses.push((host, *port));
    }
    let from = (server.journal.history().id, server.journal.end());
    *slot = Some(Round { reign, from, unanswered: addresses.len(), deadline: now + timeout / 2, longest: None });
    drop(slot);
    let text = TailRequest { id: from.0, offset: from.1.0, roster }.to_string();
    for address in &addresses {
        let (shared, host) = (shared.clone(), server.host.clone());
        let done = move |reply: PeerReply| {
            if let Some(round) = shared.lock().as_mut().filter(|round| round.reign == reign) {
                let tail = if let Ok(Value::Bulk(tail)) = reply { Some(tail) } else { None };
                round.longest = round.longest.take().into_iter().chain(tail).max_by_key(Vec::len);
                round.unanswered -= 1;
            }
            host.wake_control();
        };
        let request = request_to_copy(&control.config, *address, &["REPLCONF", "durability-tail", &text], timeout);
        server.host.ask(request, Box::new(done));
    }
    !addresses.is_empty()
}

/// Answers a winner. The executor holds the global lock, so nothing is appended between the fence and the read.
pub(crate) fn donate(executor: &mut Executor<'_>, request: &TailRequest) -> Option<Vec<u8>> {
    debug_assert!(executor.lease.global().is_some(), "precondition: a donor holds the global lock");
    let (server, history) = (executor.server, executor.server.journal.history());
    let (may, is_link_over) = server.durability.with(|state, at| {
        (state.member.donate(at, &request.roster, &history, &request.id), state.member.follows_former_reign())
    })?;
    gate::update(executor);
    if is_link_over {
        end_link(server);
    }
    let end = server.journal.end().0;
    if server.files.thread.fence().is_some_and(|fence| fence < end) {
        // As in the stream, those bytes wait for a state file.
        executor.await_files(server.files.thread.request());
    }
    match end.saturating_sub(request.offset) {
        len if !may || len > MAX_TAIL => None,
        0 => Some(Vec::new()),
        len => Some(server.journal.read(ReplOffset(request.offset), len as usize).ok()?.pieces.concat()),
    }
}

fn end_link(server: &Server) {
    if let Some(link) = server.clients.connected.all().iter().find(|info| info.is(Flag::Primary)) {
        server.kill(link);
    }
}

/// Applies the longest tail. The executor holds the global lock until the role has changed.
pub(crate) fn finish(executor: &mut Executor<'_>) {
    let (server, journal) = (executor.server, &executor.server.journal);
    let Some(round) = server.features.get::<Levelling>().and_then(|it| it.0.lock().take()) else { return };
    let reign = server.durability.with(|state, _| Some(state.member.wants_tail()?.reign)).flatten();
    let is_paused = executor.control().pauses[PauseReason::Client as usize].what != Pause::None;
    if reign != Some(round.reign) || journal.history().id != round.from.0 || is_paused {
        return;
    }
    // The link may have brought a part of it meanwhile.
    let start = journal.end().0;
    debug_assert!(executor.lease.global().is_some(), "precondition: a winner levels under the global lock");
    debug_assert!(executor.control().is_replica(), "rule 29: a winner levels before its role changes");
    debug_assert!(start >= round.from.1.0, "rule 28: a candidate's log is not cut");
    let rest = || round.longest.as_ref()?.get(start.checked_sub(round.from.1.0)? as usize..);
    let mut cutter = Cutter::default();
    cutter.feed(rest().unwrap_or_default());
    let mut client = Client::new(Arc::new(ClientInfo::new(0, 0, -1, 0)), true);
    client.info.set(Flag::Primary, true);
    client.db = journal.stream_db().unwrap_or_default();
    while cutter.next_batch(1).ok().flatten().is_some_and(|operation| apply(executor, &mut client, &operation)) {}
    let end = journal.end().0;
    debug_assert!(journal.history().id == round.from.0, "rule 29: a fetched tail belongs to the winner's current ID");
    if end > start {
        // It would continue from the former end, should the promotion fail.
        end_link(server);
        executor.lease.all_shards().for_each(|shard| shard.last_offset = end);
        server.replication.set_keepalive_bytes(0);
        let text =
            format!("Durability: fetched {} bytes of the stream that another in-sync copy was ahead", end - start);
        server.host.log(LogLevel::Notice, &text);
    }
}

/// Applies and journals one operation. Returns whether the next may follow.
fn apply(executor: &mut Executor<'_>, client: &mut Client, operation: &Batch) -> bool {
    let server = executor.server;
    let commands = operation.operations().flat_map(|it| it.commands());
    let resolved = Resolved::resolve(server, Source::Primary, &mut Renamed::default(), commands);
    if resolved.database_after(server, executor.present(), client.db, |_| false).is_none() {
        return false;
    }
    let mut has_failed = false;
    resolved.run(executor, client, &mut NoOtherClients, |_, event| has_failed |= matches!(event, Event::Refused(..)));
    server.journal.append_verbatim(&operation.bytes(1), &[(operation.size(), Some(client.db))]);
    resolved.commit(executor, client);
    resolved.commands().for_each(|args| gate::note_heartbeat(server, &args));
    if has_failed {
        server.host.log(LogLevel::Warning, "Durability: a fetched write has failed, so this copy cannot take over");
        server.durability.with(|state, at| state.diverge(at));
    }
    !has_failed
}

#[cfg(test)]
mod tests {
    use engine::lease::Taken;
    use journal::RecordKind;
    use node::run::OwnTask;

    use super::*;
    use crate::testing::Node;

    #[test]
    fn a_fetched_tail_ends_before_an_effect_that_the_aof_would_not_restore() {
        let node = Node::start("");
        let (server, change) = (node.server, format!("{}1f", RecordKind::SharedConfig.prefix()));
        let cases: [(&[&str], bool); 9] = [
            (&["SET", "a", "1"], true),
            (&["PUBLISH", "chat", "hello"], true),
            (&["REPLCONF", "GETACK", "*"], true),
            (&["SELECT", "3"], true),
            (&["SELECT", "99"], false),
            (&["PING", &change], false),
            (&["CLUSTER", "SETSLOT", "1", "STABLE"], false),
            (&["TRIMSLOTS", "RANGES", "1", "0", "5"], false),
            (&["FUTURE"], false),
        ];
        let mut executor = Executor::new(server, crate::commands::table(), 1);
        let mut attempt = executor.new_attempt(OwnTask::InPassing);
        assert_eq!(executor.lease.take_global_lock(&mut attempt), Taken::Yes);
        server.journal.wake(ReplId::NONE);
        let mut client = Client::new(Arc::new(ClientInfo::new(0, 0, -1, 0)), true);
        client.info.set(Flag::Primary, true);
        for (words, continues) in cases {
            let (mut bytes, mut cutter, end) = (Vec::new(), Cutter::default(), server.journal.end());
            resp::encode::command(&mut bytes, words);
            cutter.feed(&bytes);
            let operation = cutter.next_batch(1).ok().flatten().expect("a whole command");
            assert_eq!(apply(&mut executor, &mut client, &operation), continues, "{words:?}");
            assert_eq!(server.journal.end() > end, continues, "{words:?}");
        }
        executor.lease.release();
    }
}
