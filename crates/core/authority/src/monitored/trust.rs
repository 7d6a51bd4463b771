//! Decides whether a replica under Sentinel accepts a full sync from the server at its primary's address.
//!
//! ```text
//!   INFO before PSYNC ─┬─ it has this replica's data, or there are none ─────────► sync
//!                      ├─ REPLICAOF named it, and it was already running then ───► sync
//!                      ├─ it is this deployment's, and does not yield ───────────► sync
//!                      ├─ it yields to this replica ─► refuse and claim ─┬─ a Sentinel promotes a replica
//!                      │                                                 └─ it settles, or REPLICAOF is repeated ─► sync
//!                      └─ another server, or one that reports no state, lacks the data ─► refuse
//!                                              └─ REPLICAOF is repeated, or hellos continue for two minutes ─► sync
//! ```
//!
//! Rubellite's Sentinels read `master_sync_refused`, and either fail over or repeat `REPLICAOF`. The time limit is for those of Redis
//! and Valkey, which fail over only if the primary declares itself stale.
//!
//! A Sentinel's `REPLICAOF` may arrive long after it was sent, and is meant for the group's primary. So it never authorizes another
//! deployment's server, and one that has recently started empty only when it is repeated after a refusal.
//!
//! If the primary forbids INFO, the decision is made at `+FULLRESYNC`, where any other replication ID is refused.

use crate::compare::Loss;
use journal::{History, ReplId, ReplOffset};
use log_text::replica as text;
use roster::weaken::{Rule, is_weak};

use super::{FAILOVER_MS, Monitored};
use crate::dataset::{DataState, Dataset, Origin};

/// A replica without keys avoids another deployment's primary only while it has heard its own Sentinels this recently.
const RECENT_MS: i64 = 30_000;
/// How often a primary that forbids INFO is asked for a sync that may be refused again. Each attempt may cost it a snapshot.
const RETRY_MS: i64 = 5_000;
/// The most that one hello adds to the waiting time, so that a stall or a partition does not end it.
const HELLO_GAP_MS: i64 = 5_000;

/// Why a full sync is refused.
#[derive(Debug)]
pub struct Refusal {
    /// The reason to log.
    pub why: &'static str,
    /// The primary is this deployment's. It gets this replica's address, for its Sentinels.
    pub is_restart: bool,
    /// The primary is to be told that it is stale.
    pub claims: bool,
}

const UNRELATED: Refusal = Refusal { why: text::PRIMARY_UNRELATED, is_restart: false, claims: false };

/// The replica that judges a primary.
#[derive(Clone, Copy)]
pub struct Own {
    /// Its replication IDs.
    pub history: History,
    /// Its offset.
    pub end: u64,
    /// How many bytes before that offset change no data, and need not be on the primary.
    pub ignored_bytes: u64,
    /// Its number of keys.
    pub keys: u64,
    /// How long ago its last link received data, if it has had one.
    pub age_ms: Option<i64>,
    /// See [`Dataset::was_linked`].
    pub was_linked: bool,
    /// A Sentinel is connected to it.
    pub has_sentinel_client: bool,
    /// Its `replica-priority` is not 0.
    pub is_electable: bool,
}

/// The state of the decision. It is reset when a link is established, and by `REPLICAOF`.
#[derive(Default, Debug)]
pub(super) struct Trust {
    /// When `REPLICAOF` was received, and the run ID that answered first after that.
    order: Option<(i64, Option<Vec<u8>>)>,
    /// The order came from a Sentinel.
    is_sentinels: bool,
    /// The order names the process that was refused before it.
    overrules: bool,
    /// When a full sync was first refused, or last refused after PSYNC.
    refused: Option<i64>,
    /// For how long hellos have arrived since the first refusal.
    waited_ms: i64,
    /// The run ID of the process that was refused last.
    refused_runid: Option<Vec<u8>>,
}

impl Trust {
    /// After `REPLICAOF`.
    pub fn ordered(now: i64) -> Trust {
        Trust { order: Some((now, None)), ..Trust::default() }
    }

    /// A hello has arrived `gap_ms` after the previous one.
    pub fn note_hello(&mut self, gap_ms: i64) {
        if self.refused.is_some() {
            self.waited_ms += gap_ms.min(HELLO_GAP_MS);
        }
    }
}

impl Monitored {
    /// `REPLICAOF` names the current primary again. That overrules the last refusal, and authorizes no later process.
    pub fn order_repeated(&mut self, now: i64) {
        let refused = self.trust.refused_runid.take();
        self.trust = Trust { overrules: refused.is_some(), order: Some((now, refused)), ..Trust::default() };
    }

    /// The last `REPLICAOF` came from a Sentinel, not from an operator.
    pub fn ordered_by_sentinel(&mut self) {
        self.trust.is_sentinels = true;
    }

    /// Whether a full sync has been refused since the link was last established.
    pub fn distrusts_primary(&self) -> bool {
        self.trust.refused.is_some()
    }

    /// Whether this replica has to judge its primary.
    pub fn verifies_primary(&self, has_sentinel_client: impl FnOnce() -> bool) -> bool {
        match self.trust.refused {
            Some(_) => self.trust.waited_ms < FAILOVER_MS,
            None => self.memory.last_heard().is_some() || has_sentinel_client(),
        }
    }

    /// Judges the primary by its INFO.
    pub fn judge(&mut self, now: i64, own: Own, primary: &Dataset) -> Result<(), Refusal> {
        let is_ordered = self.trust.order.as_mut().is_some_and(|(at, runid)| {
            let was_running = primary.uptime_ms.is_none_or(|uptime| uptime + 1_000 >= now - *at);
            if runid.is_none() && was_running {
                runid.clone_from(&primary.runid);
            }
            *runid == primary.runid
        });
        let dataset = self.dataset(own);
        let is_ours = primary.watchers.iter().any(|watcher| self.memory.watchers.contains_key(&watcher.id));
        let is_related = primary.history.iter().any(|id| dataset.history.contains(id))
            || primary.chain.as_ref().is_some_and(|chain| chain.covers(&own.history.id, ReplOffset(own.end)));
        let is_recent = self.memory.last_heard().is_some_and(|heard| now - heard < RECENT_MS);
        let is_foreign = !is_ours && !is_related && !primary.watchers.is_empty() && is_recent;
        let has_started_over = primary.origin == Origin::Empty
            && primary.history.len() == 1
            && primary.uptime_ms.is_some_and(|uptime| uptime < FAILOVER_MS);
        let is_misdirected = self.trust.is_sentinels && (is_foreign || has_started_over && !self.trust.overrules);
        if is_ordered && !is_misdirected {
            return Ok(());
        }
        // Offsets continue through failovers, also those that have abandoned this replica's ID or pushed it out of the chain.
        let is_successor = is_ours && primary.fork.is_some_and(|fork| fork >= own.end);
        // A claim stops the server's writes, so it must not reach one that has other Sentinels, or that ran beside the primary.
        let predates = own.age_ms.is_some_and(|age| primary.is_older_than(age));
        let may_be_wiped = primary.origin == Origin::Empty && primary.watchers.is_empty() && !predates;
        let without_keepalives = self.dataset(Own { end: own.end.saturating_sub(own.ignored_bytes), ..own });
        // Its Sentinels have been replaced by new ones that never met it, so none would end a refusal.
        let is_orphan = self.has_sentinels() && !is_recent && !own.has_sentinel_client;
        let has_restarted = primary.state.is_some() && !predates && (is_ours || is_related || may_be_wiped)
            || is_orphan && primary.state == Some(DataState::Settled);
        let mut may_claim = own.is_electable;
        let (why, is_restart) = match primary.lacks(&dataset) {
            _ if is_foreign => (text::PRIMARY_FOREIGN, false),
            Some(loss) if has_restarted && !is_weak(Rule::EndRefusal) => {
                let yields = primary.yields_to(&dataset).is_some();
                // A replica that was linked a moment ago may have reached a former primary, which only the Sentinels can tell.
                let is_in_doubt = yields || primary.is_unsettled() && own.was_linked;
                if !is_in_doubt || primary.lacks(&without_keepalives).is_none() {
                    return Ok(());
                }
                may_claim &= yields;
                if yields {
                    self.trust.waited_ms = 0;
                }
                (if loss == Loss::Behind { text::PRIMARY_BEHIND } else { text::PRIMARY_UNRELATED }, true)
            }
            // Another deployment may have been restored from a backup of this one, and so share an old ID.
            None | Some(Loss::Behind) if !is_ours && !is_related && own.keys > 0 && primary.fork.is_some() => {
                (text::PRIMARY_UNRELATED, false)
            }
            Some(Loss::Behind) if primary.lacks(&without_keepalives).is_none() => return Ok(()),
            Some(Loss::Behind) => (text::PRIMARY_BEHIND, true),
            Some(Loss::Unrelated) if !is_successor => (text::PRIMARY_UNRELATED, is_ours || may_be_wiped),
            // Counting keys is a guess. The Sentinels know whether this server started empty before it wrote its AOF.
            // A group keeps its replication IDs, so one without them was founded again, from a backup.
            None if (is_ours || primary.has_group) && !is_related && own.keys > 0 && primary.fork.is_none() => {
                (text::PRIMARY_UNRELATED, false)
            }
            _ => return Ok(()),
        };
        self.trust.refused.get_or_insert(now);
        self.trust.refused_runid.clone_from(&primary.runid);
        Err(Refusal { why, is_restart, claims: is_restart && may_claim })
    }

    /// Whether a primary that forbids INFO may be asked for a sync now. If no Sentinel is connected to end the refusal, those of that
    /// primary have to find this replica.
    pub fn may_ask(&self, now: i64, has_sentinel_client: bool) -> Result<(), Refusal> {
        let is_due = self.trust.refused.is_none_or(|last| now - last >= RETRY_MS);
        is_due.ok_or(Refusal { is_restart: !has_sentinel_client, ..UNRELATED })
    }

    /// Judges a primary that forbids INFO by the position of its snapshot.
    pub fn judge_position(&mut self, now: i64, own: Own, id: ReplId, offset: ReplOffset) -> Result<(), Refusal> {
        let is_newer = self.dataset(own).history.iter().any(|known| known == id.as_bytes()) && offset.0 >= own.end;
        if own.keys == 0 || is_newer || self.trust.order.is_some() {
            return Ok(());
        }
        self.trust.refused = Some(now);
        Err(UNRELATED)
    }

    /// This server's data set, to compare with another.
    pub fn dataset(&self, own: Own) -> Dataset {
        let ids = [own.history.id].into_iter().chain(own.history.second().map(|(id, _)| id));
        Dataset {
            history: ids.map(|id| id.as_bytes().to_vec()).collect(),
            fork: own.history.second().map(|(_, fork)| fork.0),
            chain: Some(Box::new(own.history)),
            end: own.end,
            keys: own.keys,
            origin: self.origin,
            was_linked: own.was_linked,
            ..Dataset::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dataset::Watcher;
    use crate::hello::Hello;

    fn id(digit: &str) -> ReplId {
        ReplId::parse(digit.repeat(40).as_bytes()).expect("an id")
    }

    fn hello(replica: &mut Monitored, now: i64) {
        let text = format!("127.0.0.1,26379,{:040},0,m,127.0.0.1,7000,0", 1);
        replica.sentinel_seen(now, &Hello::parse(text.as_bytes()).expect("a hello"), None);
    }

    /// A replica that has heard a Sentinel at time 0, with a key, at offset 900 of history `a`.
    fn replica() -> (Monitored, Own) {
        let mut replica = Monitored::default();
        assert!(!replica.verifies_primary(|| false));
        hello(&mut replica, 0);
        (
            replica,
            Own {
                history: History::new(id("a")),
                end: 900,
                ignored_bytes: 0,
                keys: 1,
                age_ms: None,
                was_linked: false,
                has_sentinel_client: true,
                is_electable: true,
            },
        )
    }

    fn empty_primary(runid: &str) -> Dataset {
        let history = vec![id("b").as_bytes().to_vec()];
        Dataset { runid: Some(runid.into()), uptime_ms: Some(0), history, ..Dataset::default() }
    }

    #[test]
    fn an_empty_primary_is_refused_until_the_sentinels_have_had_their_time() {
        let (mut replica, own) = replica();
        assert!(replica.judge(0, own, &empty_primary("x")).is_err_and(|refusal| refusal.claims));
        assert!(replica.distrusts_primary() && replica.verifies_primary(|| false));
        hello(&mut replica, 10 * FAILOVER_MS);
        assert!(replica.verifies_primary(|| false), "no hello has arrived meanwhile");
        (0..FAILOVER_MS).step_by(2_000).for_each(|at| hello(&mut replica, 10 * FAILOVER_MS + at));
        assert!(!replica.verifies_primary(|| true));
    }

    #[test]
    fn a_refusal_ends_when_the_primary_settles_and_not_with_time() {
        let (mut replica, own) = replica();
        let primary = |state| Dataset { state: Some(state), ..empty_primary("x") };
        for now in (0..2 * FAILOVER_MS).step_by(2_000) {
            hello(&mut replica, now);
            assert!(replica.verifies_primary(|| false));
            assert!(replica.judge(now, own, &primary(DataState::Unsettled)).is_err_and(|refusal| refusal.claims));
        }
        assert!(replica.judge(2 * FAILOVER_MS, own, &primary(DataState::Settled)).is_ok());
        replica.synced();
        assert!(!replica.distrusts_primary());
    }

    #[test]
    fn a_replica_whose_sentinels_are_gone_accepts_a_settled_primary_with_new_ones() {
        let watchers = vec![Watcher { id: b"new".to_vec(), route: None }];
        let primary = Dataset { watchers, state: Some(DataState::Settled), ..empty_primary("x") };
        for (now, has_sentinel_client, syncs) in [(RECENT_MS, false, true), (RECENT_MS, true, false), (0, false, false)]
        {
            let (mut replica, own) = replica();
            assert_eq!(replica.judge(now, Own { has_sentinel_client, ..own }, &primary).is_ok(), syncs);
        }
    }

    #[test]
    fn a_primary_that_lacks_only_hellos_is_accepted() {
        let (mut replica, own) = replica();
        let history = ["b", "a"].map(|it| id(it).as_bytes().to_vec()).into();
        let primary = Dataset { history, fork: Some(400), end: 400, ..empty_primary("x") };
        assert!(replica.judge(0, Own { ignored_bytes: 499, ..own }, &primary).is_err());
        assert!(replica.judge(0, Own { ignored_bytes: 500, ..own }, &primary).is_ok());
    }

    /// A primary that has restarted from a file which ends at this offset of history `a`.
    fn restarted(end: u64, state: DataState) -> Dataset {
        let history = ["b", "a"].map(|it| id(it).as_bytes().to_vec()).into();
        Dataset { history, fork: Some(end), end, origin: Origin::Loaded, state: Some(state), ..empty_primary("x") }
    }

    #[test]
    fn a_restored_primary_is_refused_only_by_a_replica_that_has_kept_running() {
        for was_linked in [true, false] {
            let (mut replica, own) = replica();
            let verdict = replica.judge(0, Own { was_linked, ..own }, &restarted(400, DataState::Edited));
            assert_eq!(verdict.err().map(|refusal| refusal.claims), was_linked.then_some(true));
        }
    }

    #[test]
    fn a_replica_refuses_a_file_from_several_failovers_ago() {
        let (mut replica, own) = replica();
        let history = History::parse(format!("{},{}:600,{}:500", id("d"), id("c"), id("a")).as_bytes()).unwrap();
        let watchers = vec![Watcher { id: format!("{:040}", 1).into_bytes(), route: None }];
        let primary = Dataset { watchers, ..restarted(400, DataState::Unsettled) };
        assert!(replica.judge(0, Own { history, ..own }, &primary).is_err_and(|refusal| refusal.claims));
    }

    #[test]
    fn after_a_power_failure_a_replica_refuses_a_primary_that_has_kept_less() {
        for (end, syncs) in [(400, false), (900, true)] {
            let (mut replica, mut own) = replica();
            replica.loaded_unverified();
            own.history.shift(id("e"), ReplOffset(300));
            assert_eq!(replica.judge(0, own, &restarted(end, DataState::Unsettled)).is_ok(), syncs);
        }
    }

    #[test]
    fn a_promoted_replica_knows_how_much_it_has_of_its_former_primary() {
        let (replica, mut own) = replica();
        assert_eq!(replica.dataset(own).fork, None);
        own.history.shift(id("e"), ReplOffset(700));
        assert_eq!(replica.dataset(own).fork, Some(700), "the sync guard admits the other replicas up to here");
    }

    #[test]
    fn a_stranger_is_refused_without_being_told_that_it_is_stale() {
        let claims = |age_ms, primary: &Dataset| {
            let (mut replica, own) = replica();
            replica.judge(RECENT_MS, Own { age_ms, ..own }, primary).expect_err("it lacks the data").claims
        };
        let watchers = vec![Watcher { id: b"theirs".to_vec(), route: None }];
        assert!(!claims(None, &Dataset { watchers, ..empty_primary("x") }), "other Sentinels monitor it");
        let older = Dataset { uptime_ms: Some(5_000), ..empty_primary("x") };
        assert!(!claims(Some(0), &older), "it ran beside the primary");
        assert!(claims(Some(0), &empty_primary("x")));
    }

    #[test]
    fn a_deployment_that_was_restored_from_an_old_backup_is_a_stranger() {
        let chain = History::parse(format!("{},{}:500,{}:400", id("c"), id("b"), id("a")).as_bytes()).map(Box::new);
        let history = ["c", "b"].map(|it| id(it).as_bytes().to_vec()).into();
        let restored = Dataset { history, chain, fork: Some(500), ..empty_primary("x") };
        for end in [600, 5_000] {
            let (mut replica, own) = replica();
            assert!(replica.judge(0, own, &Dataset { end, ..restored.clone() }).is_err_and(|refusal| !refusal.claims));
        }
    }

    #[test]
    fn replicaof_authorizes_only_the_process_that_was_running() {
        let (mut replica, own) = replica();
        replica.role_changed(0);
        assert!(replica.judge(0, own, &empty_primary("x")).is_ok());
        assert!(replica.judge(0, own, &empty_primary("y")).is_err());
        replica.role_changed(0);
        assert!(replica.judge(5_000, own, &empty_primary("x")).is_err());
    }

    #[test]
    fn a_repeated_replicaof_authorizes_only_the_process_that_was_refused() {
        let (mut replica, own) = replica();
        assert!(replica.judge(0, own, &empty_primary("x")).is_err());
        replica.order_repeated(0);
        assert!(replica.judge(0, own, &empty_primary("y")).is_err());
        replica.order_repeated(0);
        assert!(replica.judge(0, own, &empty_primary("y")).is_ok());
    }

    #[test]
    fn a_sentinels_order_authorizes_an_empty_primary_only_after_a_refusal() {
        let (mut replica, own) = replica();
        replica.role_changed(0);
        replica.ordered_by_sentinel();
        assert!(replica.judge(0, own, &empty_primary("x")).is_err_and(|refusal| refusal.claims));
        replica.order_repeated(0);
        replica.ordered_by_sentinel();
        assert!(replica.judge(0, own, &empty_primary("x")).is_ok());
    }

    #[test]
    fn only_an_operator_can_authorize_another_deployments_primary() {
        let (mut replica, own) = replica();
        let watchers = vec![Watcher { id: b"theirs".to_vec(), route: None }];
        let foreign = Dataset { watchers, ..empty_primary("x") };
        assert!(replica.judge(0, own, &foreign).is_err());
        replica.order_repeated(0);
        replica.ordered_by_sentinel();
        assert!(replica.judge(0, own, &foreign).is_err());
        replica.order_repeated(0);
        assert!(replica.judge(0, own, &foreign).is_ok());
    }

    #[test]
    fn the_sentinels_decide_about_a_member_whose_aof_has_no_replication_id() {
        let (mut replica, own) = replica();
        let redis = Dataset { origin: Origin::Untracked, keys: 1, ..empty_primary("x") };
        assert!(replica.judge(0, own, &redis).is_ok());
        let watchers = vec![Watcher { id: format!("{:040}", 1).into_bytes(), route: None }];
        let member = Dataset { watchers, ..redis };
        assert!(replica.judge(0, own, &member).is_err_and(|refusal| !refusal.claims));
        replica.order_repeated(0);
        replica.ordered_by_sentinel();
        assert!(replica.judge(0, own, &member).is_ok());
    }

    #[test]
    fn a_standby_refuses_a_group_that_was_founded_from_a_backup() {
        let (mut standby, own) = replica();
        let info = format!("run_id:{}\nmaster_replid:{}\ngroup_state:waiting\ndb0:keys=1\n", id("c"), id("b"));
        let founder = Dataset { origin: Origin::Untracked, ..Dataset::parse(info.as_bytes()) };
        assert!(standby.judge(0, own, &founder).is_err_and(|refusal| !refusal.claims));
        standby.order_repeated(0);
        assert!(standby.judge(0, own, &founder).is_ok());
    }

    #[test]
    fn without_info_only_a_later_position_of_the_same_history_is_accepted() {
        let (mut replica, own) = replica();
        assert!(replica.judge_position(0, own, id("a"), ReplOffset(5_000)).is_ok());
        assert!(replica.judge_position(0, own, id("b"), ReplOffset(5_000)).is_err());
        assert!(replica.may_ask(0, true).is_err_and(|refusal| !refusal.is_restart));
        assert!(replica.may_ask(0, false).is_err_and(|refusal| refusal.is_restart), "Sentinels have to find it");
    }
}
