//! Refuses a full sync that would replace the only full data set.
//!
//! **By default** a replica that persists refuses a primary that has started empty and lacks its data
//! ([`SyncGuard::accepts_by_default`]). `REPLICAOF` ends that refusal, and so does a primary that has the data again.
//!
//! **`repl-sync-guard`**, for migrations, also refuses older and unrelated data. The other server may be Redis or Valkey, which
//! accept any full sync, so this server then judges at both ends of a link:
//!
//! ```text
//!   as a replica, by the primary's INFO      it lacks this server's data ─► PSYNC is not sent
//!   as a primary, by the position in PSYNC   this server has started empty, or from unrelated or older files
//!                                            ─► -NOMASTERLINK, after which a replica keeps its data and retries
//! ```
//!
//! Invariants of the directive
//! 1. Neither time nor `REPLICAOF` ends a refusal. Only the data, a promotion, or turning the directive off do.
//! 2. A primary that was found unrelated stays so, however many keys clients then write to it.
//! 3. A process that has had a link to a primary holds that primary's data, so it refuses no replica.
//!
//! A server remembers only two replication IDs. After several restarts it is recognised by its offset, which continues.

use authority::compare::Loss;
use authority::dataset::{Dataset, Origin};
use journal::{History, ReplId, ReplOffset};
use log_text::replica as text;

/// What the guard has seen in this process.
#[derive(Default, Debug)]
pub struct SyncGuard {
    /// A link to a primary has been up.
    has_synced: bool,
    /// A replica has been allowed to sync.
    has_admitted: bool,
    /// A full sync has been refused in the current role, and no link has been up since.
    has_refused: bool,
    /// The run ID of the primary that was found unrelated.
    unrelated: Option<Vec<u8>>,
    /// The replication ID of the primary that the default rule has refused first since a link was last up.
    emptied: Option<Vec<u8>>,
    /// An operator has asked for the next sync, so the default rule allows it.
    is_ordered: bool,
    /// This replica's ID, if a full sync on the current connection needs an order or the default rule's consent.
    vetted: Option<ReplId>,
    /// The last IDs that this server has given up on purpose: for such a sync, or with an unused backlog. Replicas that have one follow.
    pub(crate) discarded: Vec<ReplId>,
    /// A backup has created the backlog, and no replica has synced since.
    pub is_backup_only: bool,
    /// The history that a Rubellite primary has sent on this connection before its reply to `PSYNC`.
    pub(crate) offered: Option<History>,
}

impl SyncGuard {
    pub(crate) fn link_up(&mut self) {
        *self = SyncGuard { has_synced: true, discarded: std::mem::take(&mut self.discarded), ..SyncGuard::default() };
    }

    pub(crate) fn role_changed(&mut self) {
        (self.has_refused, self.is_ordered) = (false, true);
    }

    pub(crate) fn full_sync_begins(&mut self) {
        if let Some(id) = self.vetted {
            self.discard(id);
        }
    }

    /// This server gives up its replication ID on purpose.
    pub fn discard(&mut self, id: ReplId) {
        if !std::mem::take(&mut self.is_backup_only) && !self.discarded.contains(&id) {
            self.discarded.insert(0, id);
            self.discarded.truncate(Dataset::MOST_DISCARDED);
        }
    }

    /// Lifts the default rule until a link is up.
    pub fn order_sync(&mut self) {
        self.is_ordered = true;
    }

    /// This replica has connected with the replication ID `own`. `is_covered`: it has data that the default rule protects.
    /// Returns whether that rule needs the primary's INFO.
    pub fn connected(&mut self, own: ReplId, is_covered: bool) -> bool {
        self.offered = None;
        self.vetted = (is_covered || self.is_ordered).then_some(own);
        is_covered && (!self.is_ordered || self.is_overruled())
    }

    /// Whether an order has ended a refusal by the default rule, and no link has been up since.
    pub fn is_overruled(&self) -> bool {
        self.emptied.is_some() && self.is_ordered
    }

    /// Whether the default rule keeps the link down.
    pub fn refuses_by_default(&self) -> bool {
        self.emptied.is_some() && !self.is_ordered
    }

    /// The default rule. `end` is the offset of this replica's last write, if its files have recorded a position.
    pub fn accepts_by_default(&mut self, own: &Dataset, end: Option<u64>, primary: &Dataset) -> bool {
        let Some(id) = primary.history.first() else { return true };
        if self.is_ordered || own.keys == 0 || [id].into_iter().chain(&primary.discarded).any(|id| own.has_id(id)) {
            return true;
        }
        let started_empty = match (primary.started_empty, end) {
            (Some(false), _) => false,
            (Some(true), Some(_)) => true,
            // The IDs of an intact primary would differ too.
            _ => primary.keys <= own.keys / 2,
        };
        // A restart of a refused primary loads what clients have written to it since, which is no restore.
        let has_lost_data = if primary.is_related_to(own) {
            // An empty snapshot has a replication ID too. A promoted replica has received its data since its start.
            let was_refused = self.emptied.as_ref().is_some_and(|id| primary.has_id(id));
            !primary.was_replica && (was_refused || started_empty && primary.fork < end)
        } else {
            self.emptied.is_some() || started_empty && primary.backlog_freed_at < own.end.max(1)
        };
        if has_lost_data {
            self.emptied.get_or_insert_with(|| id.clone());
        }
        !has_lost_data
    }

    /// What is known of a primary that forbids INFO and announces a snapshot. Of Redis and Valkey, nothing is.
    pub fn offering(&self) -> Dataset {
        let Some(chain) = self.offered else { return Dataset::default() };
        let (history, started_empty) = (vec![chain.id.as_bytes().to_vec()], Some(chain.second().is_none()));
        Dataset { history, started_empty, chain: Some(Box::new(chain)), keys: u64::MAX, ..Dataset::default() }
    }

    /// Whether a link to a primary has been up in this process.
    pub fn has_synced(&self) -> bool {
        self.has_synced
    }

    /// Whether a full sync has been refused in the current role, and no link has been up since.
    pub fn has_refused(&self) -> bool {
        self.has_refused
    }

    /// The value of `repl_sync_guard` in INFO.
    pub fn status(&self, own: &Dataset, is_primary: bool) -> &'static str {
        match () {
            () if own.loading => "unverified",
            () if self.has_refused || is_primary && self.has_started_over(own) => "refusing",
            () if is_primary && !self.has_synced && !self.has_admitted => "unverified",
            () => "on",
        }
    }

    /// Judges a primary by its INFO. The last `keepalive_bytes` of this replica's stream have changed no data.
    pub fn judge_primary(
        &mut self,
        own: &Dataset,
        keepalive_bytes: u64,
        primary: &Dataset,
    ) -> Result<(), &'static str> {
        if primary.loading {
            return Err(text::PRIMARY_LOADING);
        }
        let is_shared = |id: &Vec<u8>| own.history.contains(id);
        let was_unrelated = self.unrelated.is_some() && self.unrelated == primary.runid;
        let why = match primary.lacks(own) {
            // This server has been a primary since, but the other has never lost the history that both began with.
            _ if own.keys == 0 || primary.history.first().is_some_and(is_shared) => return Ok(()),
            Some(Loss::Behind) if primary.fork >= Some(own.end.saturating_sub(keepalive_bytes)) => return Ok(()),
            Some(Loss::Behind) => text::PRIMARY_BEHIND,
            None if !was_unrelated || primary.history.iter().any(is_shared) => return Ok(()),
            Some(Loss::Unrelated) | None => {
                self.unrelated.clone_from(&primary.runid);
                text::PRIMARY_UNRELATED
            }
        };
        self.has_refused = true;
        Err(why)
    }

    /// Judges a primary that forbids INFO by the replication ID of its snapshot.
    pub fn judge_snapshot(&mut self, own: &Dataset, id: ReplId) -> Result<(), &'static str> {
        if own.keys == 0 || own.history.iter().any(|known| known == id.as_bytes()) {
            return Ok(());
        }
        self.has_refused = true;
        Err(text::PRIMARY_UNRELATED)
    }

    /// Whether this primary may serve a replica at this position.
    ///
    /// An AOF has every acknowledged write but no `PING`, so with one a replica may be ahead without having more data.
    pub fn admits(&mut self, own: &Dataset, has_aof: bool, position: Option<(ReplId, ReplOffset)>) -> bool {
        let covers =
            |(id, offset): (ReplId, ReplOffset)| match own.history.iter().position(|known| known == id.as_bytes()) {
                Some(0) => true,
                Some(_) if has_aof => true,
                _ => own.fork >= Some(offset.0),
            };
        let is_admitted = self.has_synced || !self.has_started_over(own) && position.is_none_or(covers);
        self.has_admitted |= is_admitted;
        self.has_refused |= !is_admitted;
        is_admitted
    }

    fn has_started_over(&self, own: &Dataset) -> bool {
        !self.has_synced && own.origin == Origin::Empty && own.fork.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(digit: char) -> ReplId {
        ReplId::parse(digit.to_string().repeat(40).as_bytes()).expect("an id")
    }

    /// A data set with these replication IDs, one digit each.
    fn data(ids: &str, fork: Option<u64>, end: u64, keys: u64, origin: Origin) -> Dataset {
        let history = ids.chars().map(|digit| id(digit).as_bytes().to_vec()).collect();
        Dataset { runid: Some(ids.into()), history, fork, end, keys, origin, ..Dataset::default() }
    }

    #[test]
    fn a_replica_syncs_only_from_a_primary_that_has_its_data() {
        let own = data("a", None, 900, 10, Origin::Empty);
        for (primary, is_accepted) in [
            (data("a", None, 950, 0, Origin::Empty), true),
            (data("ba", Some(886), 886, 10, Origin::Loaded), true),
            (data("c", None, 0, 10, Origin::Untracked), true),
            (data("ba", Some(400), 400, 10, Origin::Loaded), false),
            (data("c", None, 0, 0, Origin::Empty), false),
            (data("c", None, 5000, 99, Origin::Loaded), false),
        ] {
            let mut guard = SyncGuard::default();
            assert_eq!(guard.judge_primary(&own, 14, &primary).is_ok(), is_accepted, "{primary:?}");
            assert_eq!(guard.status(&own, false), if is_accepted { "on" } else { "refusing" });
            assert!(guard.judge_primary(&Dataset { keys: 0, ..own.clone() }, 0, &primary).is_ok());
        }
        assert!(SyncGuard::default().judge_snapshot(&own, id('a')).is_ok());
        assert!(SyncGuard::default().judge_snapshot(&own, id('c')).is_err());
    }

    #[test]
    fn a_primary_that_started_empty_stays_refused_while_clients_fill_it() {
        let (mut guard, own) = (SyncGuard::default(), data("a", None, 900, 10, Origin::Empty));
        let filled = data("c", None, 0, 99, Origin::Untracked);
        assert!(guard.judge_primary(&own, 0, &Dataset { keys: 1, ..filled.clone() }).is_err());
        guard.role_changed();
        assert!(guard.judge_primary(&own, 0, &filled).is_err());
        let refilled = Dataset { runid: filled.runid, ..data("da", Some(900), 900, 10, Origin::Empty) };
        assert!(guard.judge_primary(&own, 0, &refilled).is_ok(), "it has replicated this server since");
    }

    fn started(empty: impl Into<Option<bool>>, ids: &str, fork: Option<u64>, keys: u64) -> Dataset {
        Dataset { started_empty: empty.into(), ..data(ids, fork, 5000, keys, Origin::Empty) }
    }

    #[test]
    fn by_default_only_a_primary_that_started_empty_and_lacks_the_data_is_refused() {
        let (own, wiped) = (data("a", None, 900, 10, Origin::Empty), started(true, "c", None, 99));
        for (what, primary, is_accepted) in [
            ("wiped, and written to", wiped.clone(), false),
            ("from an old, empty snapshot", started(true, "ba", Some(0), 99), false),
            ("of unknown start, with few keys", started(None, "c", None, 5), false),
            ("of unknown start, with most keys", started(None, "c", None, 6), true),
            ("flushed", started(true, "a", None, 0), true),
            ("flushed and restarted", started(true, "ba", Some(950), 0), true),
            ("from an old backup", started(false, "ba", Some(400), 1), true),
            ("from an unrelated backup", started(false, "c", None, 1), true),
            ("promoted", Dataset { was_replica: true, ..started(true, "ba", Some(400), 5) }, true),
            ("sent elsewhere", Dataset { discarded: own.history.clone(), ..wiped.clone() }, true),
            ("with a freed backlog", Dataset { backlog_freed_at: 900, ..wiped.clone() }, true),
        ] {
            let mut guard = SyncGuard::default();
            assert_eq!(guard.accepts_by_default(&own, Some(900), &primary), is_accepted, "{what}");
            assert_eq!(guard.refuses_by_default(), !is_accepted, "{what}");
        }
        let without_position =
            |keys| SyncGuard::default().accepts_by_default(&own, None, &started(true, "c", None, keys));
        assert_eq!([5, 6].map(without_position), [false, true]);
    }

    #[test]
    fn a_default_refusal_lasts_until_the_data_are_back_or_a_sync_is_ordered() {
        let (mut guard, own) = (SyncGuard::default(), data("a", None, 900, 10, Origin::Empty));
        let mut accepts = |primary| guard.accepts_by_default(&own, Some(900), &primary);
        assert!(!accepts(started(true, "c", None, 0)));
        assert!(!accepts(started(false, "d", None, 99)), "it has saved and restarted");
        assert!(accepts(started(false, "ea", Some(400), 5)), "it was restored");
        guard.order_sync();
        assert!(guard.accepts_by_default(&own, Some(900), &started(true, "c", None, 0)));
        guard.link_up();
        assert!(!guard.accepts_by_default(&own, Some(900), &started(true, "f", None, 0)), "the order is used up");
    }

    #[test]
    fn a_restarted_primary_serves_only_replicas_whose_data_it_has() {
        let position = Some((id('a'), ReplOffset(900)));
        for (own, has_aof, is_admitted) in [
            (data("ba", Some(900), 900, 10, Origin::Loaded), false, true),
            (data("ba", Some(886), 886, 10, Origin::Loaded), true, true),
            (data("cb", Some(950), 950, 10, Origin::Loaded), true, true),
            (data("ba", Some(400), 5000, 10, Origin::Loaded), false, false),
            (data("cb", Some(400), 400, 10, Origin::Loaded), true, false),
            (data("c", None, 0, 10, Origin::Untracked), true, false),
        ] {
            let mut guard = SyncGuard::default();
            assert_eq!(guard.status(&own, true), "unverified");
            assert_eq!(guard.admits(&own, has_aof, position), is_admitted, "{own:?}");
            assert_eq!(guard.status(&own, true), if is_admitted { "on" } else { "refusing" });
        }
    }

    #[test]
    fn a_primary_that_started_empty_serves_no_replica_unless_it_has_synced() {
        let (mut guard, own) = (SyncGuard::default(), data("c", None, 5000, 99, Origin::Empty));
        assert_eq!(guard.status(&own, true), "refusing");
        assert!(!guard.admits(&own, true, None));
        guard.link_up();
        assert!(guard.admits(&own, true, Some((id('a'), ReplOffset(900)))));
    }
}
