//! The state of a site as `INFO` and `SITE WAIT` show it.

use std::sync::atomic::Ordering;

use crdt::{Stamp, Writer};

use crate::Site;
use crate::link::Down;

/// What the link to one peer publishes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LinkState {
    pub down: Option<Down>,
    /// The peer has acknowledged all changes up to this.
    pub delivered: Stamp,
    /// It has then also answered a heartbeat as the same primary.
    pub confirmed: Stamp,
    pub is_exchanging: bool,
}

impl Default for LinkState {
    fn default() -> Self {
        LinkState {
            down: Some(Down::Connecting),
            delivered: Stamp::NEVER,
            confirmed: Stamp::NEVER,
            is_exchanging: false,
        }
    }
}

/// The figures of `INFO sites`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// `site-name`.
    pub name: String,
    /// Cells in the change lists.
    pub unsettled: usize,
    /// Those of them that are deleted.
    pub tombstones: usize,
    /// An estimate of the bytes in shadows and change lists.
    pub memory: usize,
    /// Full exchanges that this node has begun to send, apart from a first meeting without keys.
    pub full_exchanges: u64,
    /// In the order of `site-peers`.
    pub peers: Vec<PeerReport>,
}

/// The link to one peer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerReport {
    /// The peer.
    pub name: String,
    /// Why the link is down, if it is. The text has no comma, equals sign or line break.
    pub down: Option<String>,
    /// The age of the oldest change that the peer has not acknowledged.
    pub lag_ms: i64,
    /// About how many such changes there are. At least 1 during a full exchange.
    pub pending: usize,
}

impl Site {
    /// The current figures. It locks no shard.
    pub fn report(&self) -> Report {
        let settings = self.settings.lock().clone();
        let mut report = Report {
            name: self.name.clone(),
            memory: self.shadow_bytes.load(Ordering::Relaxed) + self.change_list_bytes(),
            full_exchanges: self.full_exchanges.load(Ordering::Relaxed),
            peers: settings.peers.iter().map(|(name, _)| self.report_peer(name)).collect(),
            ..Report::default()
        };
        for list in self.lists.iter().map(|list| list.lock()) {
            report.unsettled += list.len();
            report.tombstones += list.tombstones();
        }
        report
    }

    /// The memory of the change lists. O(shards).
    pub fn change_list_bytes(&self) -> usize {
        self.lists.iter().map(|list| list.lock().memory()).sum()
    }

    fn report_peer(&self, name: &str) -> PeerReport {
        let link = self.links.lock().get(name).cloned().unwrap_or_default();
        let (mut pending, mut oldest) = (0, Stamp::END);
        for list in self.lists.iter().map(|list| list.lock()) {
            pending += list.count_after(link.delivered);
            oldest = list.after(link.delivered).next().map_or(oldest, |change| oldest.min(change.stamp));
        }
        let down = if self.writer() == Writer::NONE { Some(Down::NotPrimary) } else { link.down };
        PeerReport {
            name: name.to_owned(),
            down: down.map(|down| down.to_string()),
            lag_ms: (self.clock.unix_millis() - oldest.millis()).max(0),
            pending: pending.max(link.is_exchanging.into()),
        }
    }

    /// How many peers have all that this node had at a stamp of [`Site::request_beat`], and how many peers there are.
    pub fn acknowledged(&self, stamp: u64) -> (usize, usize) {
        let (settings, links) = (self.settings.lock().clone(), self.links.lock());
        let has_it = |name: &String| links.get(name).is_some_and(|link| link.confirmed.0 >= stamp);
        (settings.peers.iter().filter(|(name, _)| has_it(name)).count(), settings.peers.len())
    }
}
