//! Evidence that a node runs although this node does not hear it.
//!
//! The absence of failure reports is no evidence: without a quorum a dead node never becomes FAIL, and a node that has just started
//! reports nothing for a node timeout. Nor is one sighting: when a node returns, some node is the first to reach it.

/// A series of gossip entries whose senders had no unanswered ping to the node. It holds the first and the last time.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Sightings(Option<(i64, i64)>);

impl Sightings {
    /// A new series begins after a gap of `timeout`, and after data from the node itself, which last came at `heard`.
    pub fn add(&mut self, now: i64, heard: i64, timeout: i64) {
        let series = self.0.filter(|(first, last)| *first >= heard && now - last <= timeout);
        self.0 = Some((series.map_or(now, |(first, _)| first), now));
    }

    /// Whether the series goes on, and has lasted for `timeout`, in which this node would have reconnected.
    pub fn last_for(self, now: i64, timeout: i64) -> bool {
        self.0.is_some_and(|(first, last)| last - first >= timeout && now - last <= timeout)
    }
}
