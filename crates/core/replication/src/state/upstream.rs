//! The state of a replica's link to its primary, and how its data relate to that primary's.

use std::collections::BTreeMap;

use journal::{History, ReplId, ReplOffset};

use super::State;
use super::missed::Missed;
use crate::FullSyncReason;

/// The progress of the link to the primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LinkStage {
    /// There is no connection.
    #[default]
    Connect,
    /// A connection is being established.
    Connecting,
    /// From `PING` to the reply to `PSYNC`.
    Handshake,
    /// A snapshot is being received.
    Sync,
    /// The command stream is being received.
    Connected,
}

impl LinkStage {
    /// The name in the reply to `ROLE`.
    pub fn name(self) -> &'static str {
        match self {
            LinkStage::Connect => "connect",
            LinkStage::Connecting => "connecting",
            LinkStage::Handshake => "handshake",
            LinkStage::Sync => "sync",
            LinkStage::Connected => "connected",
        }
    }
}

/// A report on the link. Times are Unix ms.
#[derive(Clone, Copy, Debug, Default)]
pub struct LinkStatus {
    /// Its progress.
    pub stage: LinkStage,
    /// It has reached [`LinkStage::Connected`] since the last role change.
    pub was_up: bool,
    /// When it last received data.
    pub last_io: i64,
    /// When it went down.
    pub down_since: i64,
    /// When the last stream that has ended received data, which is the age of the data set. 0 if there was none.
    pub fresh_until: i64,
    /// Bytes of the current snapshot received so far.
    pub sync_read: u64,
    /// The length of that snapshot; 0 if unknown.
    pub sync_total: u64,
    /// Bytes of the stream that are received and not yet applied.
    pub held: u64,
    /// Bytes of the stream that wait for the snapshot of a dual-channel sync.
    pub buffered: u64,
}

#[derive(Default)]
pub(super) struct Upstream {
    pub status: LinkStatus,
    /// Why the last link ended, until the next one is up.
    pub failure: Option<String>,
    /// The primary's data could not be accepted, and no link has been up since.
    pub has_refused: bool,
    pub missed: Missed,
    /// The most that was buffered in a dual-channel sync.
    pub buffer_peak: u64,
    full_syncs: BTreeMap<FullSyncReason, u64>,
    is_hollow: bool,
    retry_now: bool,
    /// The current replication ID came from a primary, so other servers know it.
    is_id_shared: bool,
}

impl Upstream {
    pub fn reset(&mut self, now: i64, is_promoted: bool) {
        self.status = LinkStatus { down_since: now, ..LinkStatus::default() };
        (self.failure, self.has_refused) = (None, false);
        self.is_id_shared &= !is_promoted;
    }
}

impl State {
    /// A report on the link to the primary.
    pub fn link(&self) -> LinkStatus {
        self.upstream.status
    }

    /// The link has advanced to `stage`.
    pub fn link_reached(&mut self, stage: LinkStage) {
        let upstream = &mut self.upstream;
        upstream.status.stage = stage;
        if stage == LinkStage::Connected {
            (upstream.status.was_up, upstream.is_id_shared) = (true, true);
            (upstream.failure, upstream.has_refused) = (None, false);
            self.guard.link_up();
        }
    }

    /// Data have arrived from the primary.
    pub fn link_received(&mut self, now: i64) {
        self.upstream.status.last_io = now;
    }

    /// The connection is closed. Returns whether it was receiving the stream.
    pub fn link_closed(&mut self, now: i64) -> bool {
        let status = &mut self.upstream.status;
        let was_online = std::mem::take(&mut status.stage) == LinkStage::Connected;
        if was_online {
            (status.down_since, status.fresh_until) = (now, status.last_io);
        }
        was_online
    }

    /// Why the last link has failed, until another is up.
    pub fn link_failure(&self) -> Option<&str> {
        self.upstream.failure.as_deref()
    }

    /// Records why a link failed. A refusal outlasts later failures: if the primary dies next, this replica must not replace it.
    pub(crate) fn link_failed(&mut self, generation: u64, why: String, is_refusal: bool) {
        if generation == self.generation {
            self.upstream.failure = Some(why);
            self.upstream.has_refused |= is_refusal;
        }
    }

    /// This replica begins a full sync.
    pub fn count_full_sync(&mut self, reason: FullSyncReason) {
        *self.upstream.full_syncs.entry(reason).or_default() += 1;
        self.guard.full_sync_begins();
    }

    /// How many full syncs this process has begun as a replica.
    pub fn full_syncs(&self) -> &BTreeMap<FullSyncReason, u64> {
        &self.upstream.full_syncs
    }

    pub(crate) fn snapshot_announced(&mut self, length: Option<u64>) {
        (self.upstream.status.sync_read, self.upstream.status.sync_total) = (0, length.unwrap_or(0));
    }

    /// The announced length is that of compressed bytes, whereas plain ones are counted.
    pub(crate) fn forget_snapshot_length(&mut self) {
        self.upstream.status.sync_total = 0;
    }

    pub(crate) fn snapshot_received(&mut self, bytes: usize) {
        self.upstream.status.sync_read += bytes as u64;
    }

    pub(crate) fn stream_held(&mut self, bytes: usize) {
        self.upstream.status.held = bytes as u64;
    }

    pub(crate) fn stream_buffered(&mut self, bytes: u64) {
        self.upstream.status.buffered = bytes;
        self.upstream.buffer_peak = self.upstream.buffer_peak.max(bytes);
    }

    /// The primary's snapshot has replaced the data.
    pub fn snapshot_installed(&mut self) {
        self.upstream.is_hollow = false;
        self.upstream.missed.clear();
        self.upstream.status.sync_read = 0;
    }

    /// Whether the data belong to no replication history, because they were given up for a full sync that has not completed.
    pub fn is_hollow(&self) -> bool {
        self.upstream.is_hollow
    }

    /// Sets that, and returns the previous value.
    pub fn set_hollow(&mut self, is_hollow: bool) -> bool {
        std::mem::replace(&mut self.upstream.is_hollow, is_hollow)
    }

    /// A command of the stream has had no effect here. Returns whether it is the first of its name.
    pub fn command_missed(&mut self, name: &str) -> bool {
        self.upstream.missed.note(name)
    }

    /// Sets whether the next connection attempt skips its backoff.
    pub fn set_retry_now(&mut self, retry_now: bool) -> bool {
        std::mem::replace(&mut self.upstream.retry_now, retry_now)
    }

    pub(crate) fn retries_now(&self) -> bool {
        self.upstream.retry_now
    }

    /// The position to send in `PSYNC`, given the journal's history and end.
    pub fn resume_point(&self, history: History, end: ReplOffset) -> (ReplId, ReplOffset) {
        // After a restart, or a promotion without a write, the position is also in the previous history, and other servers may know
        // only that one. The target of a failover has followed this server under the current ID.
        let is_private = !self.upstream.is_id_shared && !self.is_handing_over();
        match history.second() {
            Some((id, limit)) if is_private && limit == end => (id, end),
            _ => (history.id, end),
        }
    }

    /// Whether this replica must not be promoted: it is hollow, or has refused its first full sync and holds unrelated data.
    pub(super) fn lacks_primary_data(&self) -> bool {
        self.upstream.is_hollow || self.upstream.has_refused && !self.upstream.status.was_up
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Role;

    fn replica() -> State {
        let mut state = State::default();
        state.set_role(&Role::Replica { host: "h".to_owned(), port: 1, online: false }, 0);
        state
    }

    #[test]
    fn the_data_are_as_old_as_the_last_byte_of_the_last_stream() {
        let mut state = replica();
        state.link_reached(LinkStage::Connected);
        state.link_received(1_000);
        assert!(state.link_closed(61_000));
        state.link_reached(LinkStage::Handshake);
        state.link_received(62_000);
        assert!(!state.link_closed(63_000));
        assert_eq!((state.link().fresh_until, state.link().down_since), (1_000, 61_000));
    }

    #[test]
    fn a_refused_first_sync_prevents_promotion_until_a_link_is_up() {
        let mut state = replica();
        state.link_failed(0, "of an earlier primary".to_owned(), true);
        assert!(!state.lacks_primary_data());
        state.link_failed(1, "unreadable".to_owned(), true);
        state.link_failed(1, "connection refused".to_owned(), false);
        assert!(state.lacks_primary_data());
        state.link_reached(LinkStage::Connected);
        assert!(!state.lacks_primary_data());
    }
}
