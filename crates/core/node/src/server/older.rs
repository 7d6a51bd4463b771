//! Refuses what the previous release lacks, while a node that must receive it may still run that release.
//!
//! Such a node stops following at the first ACL role or set member TTL. An in-sync copy would then be lost, and with it perhaps the
//! last one that commits need. Three sources know of such nodes: the connected replicas, the group, and a durable cluster. The last
//! two also know the nodes that are down.

use std::sync::atomic::Ordering;

use command::row::Row;
use command::traits::Traits;
use replication::Replica;
use resp::args::Args;
use resp::error::{self, Error};
use structures::hint::unlikely;

use super::Server;

/// Whether a command changes the TTLs of set members, or restores a set that has some.
pub fn writes_member_ttls(row: &Row, args: &Args<'_>) -> bool {
    row.is(Traits::SETS_MEMBER_TTLS) || row.is(Traits::UNPACKS) && args.get(3).is_some_and(rdb::dump::has_member_ttls)
}

impl Server {
    /// The name of a node that may run 0.9.0, which names no release. Of the replicas, only those that are `concerned` count.
    pub fn older_node(&self, concerned: impl Fn(&Replica) -> bool) -> Option<String> {
        let mut replicas = self.replication.replicas().into_iter();
        let replica = replicas.find(|it| it.announced().has_old_release.is_none() && concerned(it));
        let cluster = self.cluster.as_ref().filter(|_| self.durability.is_on());
        (replica.map(|it| it.name()))
            .or_else(|| self.features.iter().find_map(|feature| feature.older_node()))
            .or_else(|| Some(cluster?.ask(|machine| machine.older_node())?.to_string()))
    }

    /// The same for writes, on which only in-sync copies depend. Other replicas are disconnected before such a write.
    fn older_copy(&self) -> Option<String> {
        let is_member = |it: &Replica| self.durability.with(|state, _| state.member_copy(it.id())).flatten().is_some();
        self.durability.is_on().then(|| self.older_node(is_member))?
    }

    /// Updates [`Server::has_older_copy`], on each tick.
    pub(crate) fn note_older_copies(&self) {
        let has_any = self.older_copy().is_some();
        if has_any != self.has_older_copy() {
            self.has_older_copy.store(has_any, Ordering::Relaxed);
        }
    }

    /// Whether the last tick has found an older copy. If not, writes need no further check.
    #[inline]
    pub(crate) fn has_older_copy(&self) -> bool {
        self.has_older_copy.load(Ordering::Relaxed)
    }

    /// The error for a client's write that an in-sync copy could not apply.
    #[inline]
    pub(crate) fn refusal_for_older_copy(&self, row: &Row, args: &Args<'_>) -> Option<Error> {
        unlikely(self.has_older_copy()).then(|| self.check_older_copies(row, args))?
    }

    #[cold]
    fn check_older_copies(&self, row: &Row, args: &Args<'_>) -> Option<Error> {
        let node = writes_member_ttls(row, args).then(|| self.older_copy())??;
        Some(error::replication::older_node(&node, "set member TTLs"))
    }
}
