//! The state of a site as `INFO` and `SITE WAIT` show it.

use std::sync::atomic::Ordering;

use crate::crdt::{Stamp, Writer};

use crate::link::Down;
use crate::{Serving, Site};

/// What the link to one peer publishes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LinkState {
    pub down: Option<Down>,
    /// The peer has acknowledged all changes up to this.
    pub delivered: Stamp,
    /// It has then also answered a heartbeat as the same primary.
    pub confirmed: Stamp,
    pub is_exchanging: bool,
    pub is_catching_up: bool,
    /// The oldest change after `delivered` that the link has noticed. Its cell may have been listed again since.
    pub pending_since: Option<Stamp>,
    /// When the link noticed it, on the monotonic clock. Stamps run ahead with the clock of a peer.
    pub pending_since_ms: Option<u64>,
    /// Since when active expiry counts the peer as absent.
    pub absent_since: Option<Stamp>,
    /// The primaries that it sends to now, and what they all have acknowledged.
    pub receipt: (Vec<Writer>, Stamp),
}

impl Default for LinkState {
    fn default() -> Self {
        LinkState {
            down: Some(Down::Connecting),
            delivered: Stamp::NEVER,
            confirmed: Stamp::NEVER,
            is_exchanging: false,
            is_catching_up: false,
            pending_since: None,
            pending_since_ms: None,
            absent_since: None,
            receipt: Default::default(),
        }
    }
}

/// The figures of `INFO sites`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// `site-name`.
    pub name: String,
    /// What the node does with commands on data.
    pub serving: Serving,
    /// The estimated bytes of change lists and tombstones.
    pub backlog_bytes: usize,
    /// Their limit.
    pub backlog_limit: usize,
    /// Bytes sent to all peers.
    pub sent_bytes: u64,
    /// Pub/Sub messages that were not sent to a peer.
    pub dropped_messages: u64,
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
    /// Why operations do not arrive whole and in order, if they do not.
    pub state: Option<&'static str>,
    /// The protocol that the peer speaks, if the link is down because that is too old.
    pub protocol: Option<u8>,
}

impl Site {
    /// The current figures. It locks no shard.
    pub fn report(&self) -> Report {
        let settings = self.settings.lock().clone();
        let mut report = Report {
            name: self.name.clone(),
            serving: self.serving(),
            backlog_bytes: self.backlog_bytes(),
            backlog_limit: settings.backlog_bytes,
            sent_bytes: self.sent_bytes.load(Ordering::Relaxed),
            dropped_messages: self.dropped_messages.load(Ordering::Relaxed),
            memory: self.shadow_bytes.load(Ordering::Relaxed),
            full_exchanges: self.full_exchanges.load(Ordering::Relaxed),
            peers: settings.peers.iter().map(|(name, _)| self.report_peer(name)).collect(),
            ..Report::default()
        };
        for mut list in self.lists.iter().map(|list| list.lock()) {
            list.replace_after(Stamp::NEVER);
            report.memory += list.memory();
            report.unsettled += list.len();
            report.tombstones += list.tombstones();
        }
        report
    }

    fn report_peer(&self, name: &str) -> PeerReport {
        let link = self.links.lock().get(name).cloned().unwrap_or_default();
        let (mut pending, mut oldest) = (0, link.pending_since.unwrap_or(Stamp::END));
        for mut list in self.lists.iter().map(|list| list.lock()) {
            list.replace_after(link.delivered);
            pending += list.count_after(link.delivered);
            oldest = list.first_after(link.delivered).map_or(oldest, |first| oldest.min(first));
        }
        let down = if self.writer() == Writer::NONE { Some(Down::NotPrimary) } else { link.down };
        let lag_ms = self.clock.unix_millis() - oldest.millis();
        let protocol = if let Some(Down::TooOld(protocol)) = down { Some(protocol) } else { None };
        PeerReport {
            name: name.to_owned(),
            down: down.map(|down| down.to_string()),
            lag_ms: lag_ms
                .max(link.pending_since_ms.map_or(0, |since| self.clock.monotonic_ms().saturating_sub(since) as i64)),
            state: link.is_exchanging.then_some("full-exchange").or(link.is_catching_up.then_some("catching-up")),
            protocol,
            pending: pending.max(link.is_exchanging.into()),
        }
    }

    /// How many peers have all that this node had at a stamp of [`Site::request_beat`], and how many peers there are.
    pub fn acknowledged(&self, stamp: u64) -> (usize, usize) {
        let settings = self.settings.lock().clone();
        let links = self.links.lock();
        let has_it = |name: &String| links.get(name).is_some_and(|link| link.confirmed.0 >= stamp);
        (settings.peers.iter().filter(|(name, _)| has_it(name)).count(), settings.peers.len())
    }
}
