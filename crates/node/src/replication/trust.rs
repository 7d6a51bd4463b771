//! Decides whether a replica under Sentinel accepts a full sync from the server at its primary's address.
//!
//! ```text
//!   INFO before PSYNC ─┬─ it has this replica's data, or there are none ─────────► sync
//!                      ├─ REPLICAOF named it, and it was already running then ───► sync
//!                      └─ it has less, or other data ─► refuse, and retry ─┬─ a Sentinel promotes a replica
//!                                                                          ├─ REPLICAOF is repeated ─► sync
//!                                                                          └─ hellos continue for two minutes ─► sync
//! ```
//!
//! Rubellite's Sentinels read `master_sync_refused` and either fail over or repeat `REPLICAOF`, and send no hellos meanwhile. The
//! time limit is for those of Redis and Valkey, which fail over only if the primary declares itself stale (`life/watched.rs`).
//!
//! If the primary forbids INFO, the decision is made at `+FULLRESYNC`, where any other replication ID is refused.

use journal::{ReplId, ReplOffset};
use log_text::replica as text;
use sentinel::dataset::{Dataset, Loss, Origin};

use crate::life::watched::{FAILOVER_MS, has_sentinel_client};
use crate::server::Server;

/// A replica without keys avoids another deployment's primary only while it has heard its own Sentinels this recently.
const RECENT_MS: i64 = 30_000;
/// How often a primary that forbids INFO is asked for a sync that may be refused again. Each attempt may cost it a snapshot.
const RETRY_MS: i64 = 5_000;

/// The `REPLCONF capa` with which a replica tells a restarted primary that it has newer data.
pub(crate) const NEWER_DATA: &[u8] = b"newer-data";

/// Why a full sync is refused.
pub(super) struct Refusal {
    pub why: &'static str,
    /// The primary is to be told that it is stale.
    pub claims: bool,
}

/// The state of the decision. It is reset when a link is established, and by `REPLICAOF`.
#[derive(Default, Debug)]
pub(crate) struct Trust {
    /// When `REPLICAOF` was received, and the run ID that answered first after that.
    order: Option<(i64, Option<Vec<u8>>)>,
    /// The first refusal, and the last one that followed PSYNC.
    refused: Option<(i64, i64)>,
    /// The run ID of the process that was refused last.
    refused_runid: Option<Vec<u8>>,
}

impl Trust {
    /// After `REPLICAOF`.
    pub fn ordered(now: i64) -> Trust {
        Trust { order: Some((now, None)), ..Trust::default() }
    }

    /// After a `REPLICAOF` that names the current primary again. It overrules the last refusal, and authorizes no later process.
    pub fn repeat_order(&mut self, now: i64) {
        *self = Trust { order: Some((now, self.refused_runid.take())), ..Trust::default() };
    }

    /// Whether a full sync has been refused since the link was last established.
    pub fn refuses(&self) -> bool {
        self.refused.is_some()
    }

    /// Whether these rules apply to this server.
    pub(super) fn applies(&self, server: &Server) -> bool {
        let heard = server.life.watched.last_heard();
        match self.refused {
            Some((first, _)) => heard.is_none_or(|heard| heard - first < FAILOVER_MS),
            None => heard.is_some() || server.cluster.is_none() && has_sentinel_client(server),
        }
    }

    /// Judges the primary by its INFO.
    pub(super) fn judge(&mut self, server: &Server, primary: &Dataset) -> Result<(), Refusal> {
        let (now, own) = (server.engine.now().0, own_dataset(server));
        if let Some((at, runid)) = &mut self.order {
            let was_running = primary.uptime_ms.is_none_or(|uptime| uptime + 1_000 >= now - *at);
            if runid.is_none() && was_running {
                runid.clone_from(&primary.runid);
            }
            if *runid == primary.runid {
                return Ok(());
            }
        }
        let watched = &server.life.watched;
        let is_ours = primary.watchers.iter().any(|watcher| watched.has_watcher(&watcher.id));
        let is_related = primary.history.iter().any(|id| own.history.contains(id));
        let is_recent = watched.last_heard().is_some_and(|heard| now - heard < RECENT_MS);
        let is_foreign = !is_ours && !is_related && !primary.watchers.is_empty() && is_recent;
        // Offsets continue through failovers, of which a server remembers only the last.
        let is_successor = is_ours && primary.fork.is_some_and(|fork| fork >= own.end);
        // A claim stops the server's writes, so it must not reach one that has other Sentinels, or that ran beside the primary.
        let fed_until = server.replication.link.lock().fresh_until;
        let predates = fed_until != 0 && primary.is_older_than(now - fed_until);
        let may_be_wiped = primary.origin == Origin::Empty && primary.watchers.is_empty() && !predates;
        let (why, is_restart) = match primary.lacks(&own) {
            _ if is_foreign => (text::PRIMARY_FOREIGN, false),
            Some(Loss::Behind) => (text::PRIMARY_BEHIND, true),
            Some(Loss::Unrelated) if !is_successor => (text::PRIMARY_UNRELATED, is_ours || may_be_wiped),
            _ => return Ok(()),
        };
        self.refused.get_or_insert((now, now));
        self.refused_runid.clone_from(&primary.runid);
        let is_electable = server.control.load().config.replication.replica_priority != 0;
        Err(Refusal { why, claims: is_restart && is_electable })
    }

    /// Whether a primary that forbids INFO may be asked for a sync now.
    pub(super) fn may_ask(&self, now: i64) -> bool {
        self.refused.is_none_or(|(_, last)| !(0..RETRY_MS).contains(&(now - last)))
    }

    /// Judges a primary that forbids INFO by the position of its snapshot.
    pub(super) fn judge_position(
        &mut self,
        server: &Server,
        id: ReplId,
        offset: ReplOffset,
    ) -> Result<(), &'static str> {
        let (now, own) = (server.engine.now().0, own_dataset(server));
        let is_newer = own.history.iter().any(|known| known == id.as_bytes()) && offset.0 >= own.end;
        if own.keys == 0 || is_newer || self.order.is_some() {
            return Ok(());
        }
        self.refused = Some((self.refused.map_or(now, |(first, _)| first), now));
        Err(text::PRIMARY_UNRELATED)
    }
}

fn own_dataset(server: &Server) -> Dataset {
    let history = server.journal.history();
    let ids = [history.id].into_iter().chain(history.second.map(|(id, _)| id));
    Dataset {
        history: ids.map(|id| id.as_bytes().to_vec()).collect(),
        fork: history.second.map(|(_, fork)| fork.0),
        end: server.journal.end().0,
        keys: server.engine.counts().values().map(|tally| tally.keys as u64).sum(),
        origin: server.life.watched.origin(),
        ..Dataset::default()
    }
}

#[cfg(test)]
mod tests {
    use journal::{DbIndex, History};

    use super::*;
    use crate::testing::Node;

    fn id(digit: &str) -> ReplId {
        ReplId::parse(digit.repeat(40).as_bytes()).expect("an id")
    }

    fn hello(node: &mut Node) {
        let sentinel = node.connect();
        node.say(sentinel, &format!("PUBLISH __sentinel__:hello 127.0.0.1,26379,{:040},0,m,127.0.0.1,7000,0", 1));
    }

    /// A monitored replica with a key, at offset 900 of history `a`.
    fn replica() -> Node<'static> {
        let mut node = Node::start("");
        let client = node.connect();
        node.say(client, "SET k v");
        node.say(client, "REPLICAOF 127.0.0.1 7000");
        node.server.journal.restart(History::new(id("a")), ReplOffset(900), Some(DbIndex(0)));
        assert!(!Trust::default().applies(node.server));
        hello(&mut node);
        node
    }

    fn empty_primary(runid: &str) -> Dataset {
        let history = vec![id("b").as_bytes().to_vec()];
        Dataset { runid: Some(runid.into()), uptime_ms: Some(0), history, ..Dataset::default() }
    }

    #[test]
    fn an_empty_primary_is_refused_until_the_sentinels_have_had_their_time() {
        let (mut node, mut trust) = (replica(), Trust::default());
        assert!(trust.judge(node.server, &empty_primary("x")).is_err_and(|refusal| refusal.claims));
        node.pass(10 * FAILOVER_MS);
        assert!(trust.refuses() && trust.applies(node.server), "silence approves nothing");
        hello(&mut node);
        assert!(!trust.applies(node.server));
    }

    #[test]
    fn a_stranger_is_refused_without_being_told_that_it_is_stale() {
        let mut node = replica();
        let claims = |node: &Node, primary: &Dataset| {
            Trust::default().judge(node.server, primary).expect_err("it lacks the data").claims
        };
        node.pass(RECENT_MS);
        let watchers = vec![sentinel::dataset::Watcher { id: b"theirs".to_vec(), route: None }];
        assert!(!claims(&node, &Dataset { watchers, ..empty_primary("x") }), "other Sentinels monitor it");
        node.server.replication.link.lock().fresh_until = node.server.engine.now().0;
        assert!(!claims(&node, &Dataset { uptime_ms: Some(5_000), ..empty_primary("x") }), "it ran beside the primary");
        assert!(claims(&node, &empty_primary("x")));
    }

    #[test]
    fn replicaof_authorizes_only_the_process_that_was_running() {
        let mut node = replica();
        let mut trust = Trust::ordered(node.server.engine.now().0);
        assert!(trust.judge(node.server, &empty_primary("x")).is_ok());
        assert!(trust.judge(node.server, &empty_primary("y")).is_err());
        let mut trust = Trust::ordered(node.server.engine.now().0);
        node.pass(5_000);
        assert!(trust.judge(node.server, &empty_primary("x")).is_err());
    }

    #[test]
    fn a_repeated_replicaof_authorizes_only_the_process_that_was_refused() {
        let (node, mut trust) = (replica(), Trust::default());
        assert!(trust.judge(node.server, &empty_primary("x")).is_err());
        trust.repeat_order(node.server.engine.now().0);
        assert!(trust.judge(node.server, &empty_primary("y")).is_err());
        trust.repeat_order(node.server.engine.now().0);
        assert!(trust.judge(node.server, &empty_primary("y")).is_ok());
    }

    #[test]
    fn without_info_only_a_later_position_of_the_same_history_is_accepted() {
        let (node, mut trust) = (replica(), Trust::default());
        assert!(trust.judge_position(node.server, id("a"), ReplOffset(5_000)).is_ok());
        assert!(trust.judge_position(node.server, id("b"), ReplOffset(5_000)).is_err());
        assert!(!trust.may_ask(node.server.engine.now().0));
    }
}
