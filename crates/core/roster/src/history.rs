//! Where each reign begins in a server's stream, as in Kafka's leader epoch checkpoint (rule 19).
//!
//! The roster in a server's file says nothing about its data: a replaced primary learns newer rosters from the witnesses, and a restart
//! can take the data back to before the last failover. The offset that was loaded selects the entry that still applies. The files
//! may also hold another stream, from before a full sync or from a backup. Their replication ID shows that.

use std::fmt;

use structures::crc64::crc64;

use crate::rank::LeaderEpoch;

/// How many reigns and replication IDs are remembered. Data that end before all of them have no known history.
const MOST_REIGNS: usize = 16;

/// See the head of this file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct History {
    /// The latest last, each with the least offset at which data reach into it.
    reigns: Vec<(LeaderEpoch, u64)>,
    /// Checksums of the replication IDs that this stream has had.
    pub(crate) ids: Vec<u64>,
}

impl History {
    /// The reign in which the stream ends.
    pub(crate) fn epoch(&self) -> Option<LeaderEpoch> {
        self.reigns.last().map(|(epoch, _)| *epoch)
    }

    /// The first reign of which nothing precedes this offset. The oldest entry does not count, because a snapshot or a clean
    /// restart enters a reign in its middle.
    pub(crate) fn first_after(&self, offset: u64) -> Option<LeaderEpoch> {
        self.reigns.iter().skip(1).find(|(_, from)| *from >= offset).map(|(epoch, _)| *epoch)
    }

    /// The stream belongs to this epoch from `offset` on. Returns whether that is new.
    pub(crate) fn enter(&mut self, epoch: LeaderEpoch, offset: u64) -> bool {
        let is_new = self.epoch().is_none_or(|last| last.reign != epoch.reign);
        if is_new {
            // Files that record no offset are loaded at 0.
            self.reigns.push((epoch, offset.max(1)));
            self.reigns.drain(..self.reigns.len().saturating_sub(MOST_REIGNS));
        }
        is_new
    }

    /// The stream has this replication ID. Returns whether that is new.
    pub(crate) fn add_id(&mut self, id: &str) -> bool {
        let id = crc64(0, id.as_bytes());
        let is_new = !self.reigns.is_empty() && !self.ids.contains(&id);
        if is_new {
            self.ids.push(id);
            self.ids.drain(..self.ids.len().saturating_sub(MOST_REIGNS));
        }
        is_new
    }

    /// Whether the stream has had this replication ID.
    pub fn has_id(&self, id: &str) -> bool {
        self.ids.contains(&crc64(0, id.as_bytes()))
    }

    /// The stream now ends at this offset. Returns whether a reign is gone.
    pub(crate) fn cut(&mut self, end: u64) -> bool {
        let before = self.reigns.len();
        self.reigns.retain(|(_, from)| *from <= end);
        if self.reigns.is_empty() {
            self.ids.clear();
        }
        self.reigns.len() < before
    }

    /// Data were loaded up to `end` of this replication ID. Returns whether a reign is gone.
    pub(crate) fn truncate(&mut self, id: &str, end: u64) -> bool {
        self.cut(if self.has_id(id) { end } else { 0 })
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reigns.iter().try_for_each(|(epoch, from)| write!(f, " reign {epoch} {from}"))?;
        self.ids.iter().try_for_each(|id| write!(f, " replid {id}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_entry_is_not_taken_for_the_start_of_its_reign() {
        let epoch = |id: &str| LeaderEpoch::of(&format!("{id}/1/7/{id}/{id}/1000/{id}//on").parse().unwrap());
        let (first, second) = (epoch("0123456789abcdef"), epoch("fedcba9876543210"));
        let mut history = History::default();
        history.enter(first, 100);
        assert_eq!(history.first_after(90), None);
        history.enter(second, 100);
        assert_eq!(history.first_after(90), Some(second));
    }
}
