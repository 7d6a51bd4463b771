//! A restarted durable copy cuts its uncommitted tail before it loads, so that it loads only once (rule 28).
//!
//! If no leader answers, it loads everything: the others may be waiting for it.

use std::sync::Arc;
use std::time::Duration;

use config::Config;
use journal::{History, ReplOffset};
use node::control::Control;
use node::server::{LogLevel, Server};
use parking_lot::Mutex;
use persistence::aof::cut::Cut;
use persistence::aof::stored;
use platform::disk::{self, DiskError};
use platform::sockets::PeerReply;
use resp::Value;
use roster::{Greeting, Member, Moment, Upstream};

use crate::durability::levelling::request_to_copy;
use crate::replica::cut;

/// How long one round of questions waits for its replies.
const REPLY_MS: u64 = 1000;
const POLL_MS: u64 = 5;
const RETRY_MS: u64 = 200;
/// A former primary waits for its successor about as long as a second load would take, at this rate.
const BYTES_PER_MS: u64 = 50_000;
const MAX_WAIT_MS: u64 = 5000;

/// To be called before the load, without a lock.
pub(super) fn run(server: &Server) {
    if let Err(error) = try_cut(server) {
        let text = format!("Durability: cannot cut the log before loading it: {}: {error}", error.path.display());
        server.host.log(LogLevel::Warning, &text);
    }
}

fn try_cut(server: &Server) -> Result<(), DiskError> {
    let control = Arc::clone(&server.control.load());
    let (config, others) = (&*control.config, other_copies(&control));
    let is_durable = config.replication.durability == config::directives::replication::Durability::Replicated;
    if !is_durable || !config.aof.appendonly || control.is_damaged || others.is_empty() {
        return Ok(());
    }
    let Some((own, end)) = stored::end(&*server.disk, config) else { return Ok(()) };
    let Some(mut member) = server.durability.preview(config, own.id, end) else { return Ok(()) };
    let at = Moment { now: 0, end: end.0 };
    let Some((greeting, theirs)) = find_leader(server, config, &others, &mut member, at) else { return Ok(()) };
    let Some(fork) = member.fork(at, &own, (&greeting, &theirs)) else { return Ok(()) };
    debug_assert!(server.durability.with(|_, _| ()).is_none(), "precondition: an early cut precedes the load");
    debug_assert!(fork < end.0, "rule 28: a fork lies before the end of the log");
    let Some(cut) = Cut::prepare(&*server.disk, config, ReplOffset(fork))? else { return Ok(()) };
    if cut::obstacle(&member, fork, cut.surplus).is_none() {
        cut::announce(server, Some(&cut), fork, end.0)?;
        server.persistence.aof.cut_tail(cut)?;
    }
    Ok(())
}

/// The addresses at which the configuration expects them.
fn other_copies(control: &Control) -> Vec<(String, u16)> {
    let (config, text) = (&control.config, |host: &[u8]| String::from_utf8_lossy(host).into_owned());
    if let Some(view) = &control.cluster {
        let others = view.nodes().iter().filter(|it| it.shard == view.me().shard && it.id != view.me().id);
        return others.map(|it| (text(&it.ip), it.port_for(config.tls.replication))).collect();
    }
    let listed =
        config.group.list.iter().flat_map(|list| &list.members).filter(|it| Some(*it) != config.member_address());
    let primary = config.replication.replicaof.iter().filter(|_| config.group.list.is_none());
    listed.chain(primary).map(|it| (text(&it.host), it.port)).collect()
}

/// The answer of the server that this copy would follow.
fn find_leader(
    server: &Server,
    config: &Config,
    others: &[(String, u16)],
    member: &mut Member,
    at: Moment,
) -> Option<(Greeting, History)> {
    let (group, was_primary) = member.roster().map(|it| (it.group, it.primary == member.stored().copy))?;
    let files = server.disk.list(disk::path(&config.aof.appenddirname)).ok()?;
    let size: u64 = files.iter().filter_map(|path| server.disk.len(path)).sum();
    let patience_ms = if was_primary { (size / BYTES_PER_MS).min(MAX_WAIT_MS) } else { 0 };
    // This is part of the load, so that the server answers the other copies, which may be asking it too.
    server.persistence.loading.begin(server.engine.now().0 / 1000, size);
    let mut waited_ms = 0;
    loop {
        let (replies, began) = (ask(server, config, others), waited_ms);
        let (mut unanswered, mut loaded) = (others.len(), 0);
        while unanswered > 0 && waited_ms < began + REPLY_MS {
            server.host.sleep(Duration::from_millis(POLL_MS));
            waited_ms += POLL_MS;
            for reply in replies.lock().drain(..) {
                unanswered -= 1;
                let Ok(Value::Bulk(text)) = reply else { continue };
                let Some((greeting, Some(history))) = Greeting::with_history(&text) else { continue };
                if greeting.roster().is_none_or(|roster| roster.group != group) {
                    continue;
                }
                if member.judge(at, Some(&greeting), false) == Ok(Upstream::Leader) {
                    return Some((greeting, history));
                }
                loaded += 1;
            }
        }
        waited_ms += RETRY_MS;
        let is_needed = loaded < member.min_copies();
        if is_needed || waited_ms > patience_ms || server.is_over() {
            return None;
        }
        server.host.sleep(Duration::from_millis(RETRY_MS));
    }
}

/// Returns where the replies arrive.
fn ask(server: &Server, config: &Config, others: &[(String, u16)]) -> Arc<Mutex<Vec<PeerReply>>> {
    let replies = Arc::<Mutex<Vec<PeerReply>>>::default();
    for (host, port) in others {
        let request = request_to_copy(config, (host, *port), &["REPLCONF", "durability-history", "?"], REPLY_MS);
        let replies = replies.clone();
        server.host.ask(request, Box::new(move |reply| replies.lock().push(reply)));
    }
    replies
}
