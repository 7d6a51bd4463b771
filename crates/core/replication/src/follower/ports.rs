//! What a [`Follower`](super::Follower) needs from its driver, and the ways in which a link ends.

use std::fmt;
use std::sync::Arc;

use config::Config;
use engine::lag::ApplyLag;
use journal::{History, ReplId, ReplOffset};
use session::ClientInfo;

use super::silence::Inquiry;
use crate::LinkStage;
use crate::stream::Batch;

/// Why a link has ended. It is displayed as the line to log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LinkError {
    /// The connection was closed, or this server no longer follows that primary.
    Lost,
    /// The primary was silent for `repl-timeout` in this stage.
    Timeout(LinkStage),
    /// Under `durability replicated`, the connection was found dead before that.
    Silent,
    /// The replica has cut its log, so its handshake is outdated.
    LogCut,
    /// `repl-compression` has changed since the handshake.
    Renegotiation,
    /// A socket or file operation failed.
    Io(String),
    /// The primary replied with an error, or sent malformed data.
    Protocol(String),
    /// A full sync from this server would destroy data.
    Untrusted {
        /// The line to log.
        why: String,
        /// The `REPLCONF capa` with which the server is told so, if it is.
        notice: Option<&'static [u8]>,
    },
    /// The primary's snapshot or stream cannot be stored or applied here.
    Refused(String),
}

impl LinkError {
    /// A compressed snapshot or stream is damaged.
    pub(super) fn decompression(damage: rdb::Damage) -> Self {
        LinkError::Protocol(format!("Disconnecting from primary after a decompression failure: {damage}"))
    }
}

impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LinkError::Lost => log_text::replica::LOST,
            LinkError::Timeout(LinkStage::Connected) => log_text::replica::TIMEOUT,
            LinkError::Timeout(LinkStage::Sync) => log_text::replica::SYNC_TIMEOUT,
            LinkError::Timeout(_) => log_text::replica::SHAKE_TIMEOUT,
            LinkError::Silent => "Durability: the link to the primary is silent. Reconnecting",
            LinkError::LogCut => "Durability: reconnecting to continue from the cut",
            LinkError::Renegotiation => "Disconnecting from primary to renegotiate replication compression",
            LinkError::Io(why) | LinkError::Protocol(why) | LinkError::Refused(why) => why,
            LinkError::Untrusted { why, .. } => why,
        })
    }
}

/// The connection to the primary, and the file in which its snapshot is stored. Failures are [`LinkError::Io`].
pub trait Line {
    /// Sends bytes to the primary.
    fn send(&mut self, bytes: &[u8]) -> Result<(), LinkError>;
    /// Whether it can open a second connection. Without that, the three methods for it are never called.
    fn has_channel(&self) -> bool {
        false
    }
    /// Opens a second connection to the primary, for a dual-channel sync.
    fn open_channel(&mut self) -> Result<(), LinkError> {
        Err(LinkError::Lost)
    }
    /// Sends bytes over it.
    fn send_on_channel(&mut self, _bytes: &[u8]) -> Result<(), LinkError> {
        Err(LinkError::Lost)
    }
    /// Closes it.
    fn close_channel(&mut self) {}
    /// Reads about `max` bytes or fewer from the first connection, if it has any ready.
    fn receive_ready(&mut self, _max: usize) -> Result<Option<Vec<u8>>, LinkError> {
        Ok(None)
    }
    /// Creates a temporary file that will replace the snapshot file `name`.
    fn create_file(&mut self, name: &[u8]) -> Result<(), LinkError>;
    /// Appends to it.
    fn write_file(&mut self, bytes: &[u8]) -> Result<(), LinkError>;
    /// Syncs it and gives it its name.
    fn finish_file(&mut self) -> Result<(), LinkError>;
    /// Reads from it, before or after it is finished. Returns 0 at its end.
    fn read_file(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, LinkError>;
    /// Removes the finished file.
    fn remove_file(&mut self);
    /// Sleeps.
    fn pause(&mut self, ms: u64);
}

/// What happens to the current data while a snapshot is loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OldData {
    /// They are flushed first, so that memory holds only one data set.
    Flush,
    /// They stay until the new data are complete, and are not served.
    Keep,
    /// They stay, and are served if they belong to the same replication history.
    Serve,
}

/// How a snapshot is loaded.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Its replication ID.
    pub id: ReplId,
    /// Its offset.
    pub offset: ReplOffset,
    /// What happens to the current data.
    pub old: OldData,
    /// It is read from a file.
    pub is_stored: bool,
    /// It is small. The global lock is held throughout, so that clients wait briefly instead of getting `LOADING`.
    pub is_short: bool,
}

/// What the local server adds to the handshake.
pub struct Introduction {
    /// Its cluster node ID.
    pub node_id: Option<Vec<u8>>,
    /// The commands whose replies go to [`Local::verify`].
    pub probes: Vec<Vec<String>>,
    /// Its data may differ from its history, so a partial resynchronization will not do.
    pub needs_full_sync: bool,
}

/// The journal and the files of the server that a link feeds. Both threads of the link use it. Its methods may wait for
/// the disk, but never for a command.
pub trait Store {
    /// What is stored and not yet applied.
    fn lag(&self) -> &ApplyLag;
    /// Appends the operations of a batch that the journal lacks, as far as they begin before `ceiling` and can be applied
    /// later. The batch ends at the offset `end`. Returns the journal's end.
    fn store_ahead(&self, batch: Batch, end: u64, ceiling: u64) -> u64;
    /// Writes the state files and the AOF, and returns up to which offset.
    fn flush(&self) -> u64;
    /// How long that takes.
    fn fsync_ms(&self) -> u64;
    /// Bytes have arrived from the primary.
    fn note_input(&self);

    /// Whether the primary must not hand over to this server: it is shutting down, has priority 0 or a stalled disk.
    fn declines_promotion(&self) -> bool;
    /// This server's measurements, for a primary with `durability replicated`.
    fn health(&self) -> Option<roster::Health>;
    /// The offset up to which the AOF is synced, if there is one.
    fn durable_offset(&self) -> Option<u64>;
    /// Whether this server is a member of a group whose list omits it.
    fn is_unlisted_member(&self) -> bool;
    /// What this server acknowledges of the stream up to `offset` under `durability replicated`, if anything. Called after
    /// [`Store::flush`] or [`Local::rest`].
    fn roster_ack(&self, offset: u64) -> Option<roster::Ack>;
}

/// The server that a link feeds. Its methods may block for locks.
pub trait Local {
    /// The part that needs no lock of the keyspace.
    type Store: Store;

    /// That of the current connection.
    fn store(&self) -> &Arc<Self::Store>;
    /// The current configuration.
    fn config(&self) -> Arc<Config>;
    /// Whether the server is loading data.
    fn is_loading(&self) -> bool;
    /// Whether the server is exiting.
    fn is_over(&self) -> bool;
    /// Whether the server has no keys.
    fn is_empty(&self) -> bool;
    /// Whether the primary's replies may be waiting for this server, which then acknowledges after every batch.
    fn is_awaited(&self) -> bool;

    /// A connection is established, and becomes the client `info`.
    fn attach(&mut self, generation: u64, info: ClientInfo) -> Introduction;
    /// The connection is gone. `is_cut_off`: an unfinished snapshot is incomplete, not refused.
    fn detach(&mut self, is_cut_off: bool);
    /// Whether the link may continue.
    fn is_current(&self) -> bool;
    /// Asks the primary for its state, in the background and over a new connection.
    fn ask_primary(&self, inquiry: Inquiry);
    /// Counts received bytes.
    fn received(&mut self, bytes: usize);

    /// Judges the replies to the probes; `None` is an error reply.
    fn verify(&mut self, replies: &[Option<Vec<u8>>]) -> Result<(), LinkError>;
    /// The primary has sent its history.
    fn note_history(&mut self, history: History);
    /// Judges the position that `+FULLRESYNC` announces.
    fn verify_full_sync(&mut self, id: ReplId, offset: ReplOffset) -> Result<(), LinkError>;
    /// Completes or aborts a `FAILOVER` that waits for the reply to `PSYNC`.
    fn end_failover(&mut self, is_accepted: bool);

    /// Continues the history `asked`, under the new ID if the primary has sent one.
    fn resume(&mut self, asked: ReplId, id: Option<ReplId>) -> Result<(), LinkError>;
    /// The stream after this offset may have been damaged. Moves it to a replication ID of its own, also in the files, so that
    /// no partial resynchronization continues from it.
    fn fork_history(&mut self, at: ReplOffset);
    /// Creates the file in which the snapshot waits to be loaded, and which then becomes the base of the AOF. Returns
    /// false if the snapshot is to go to the [`Line`]'s file instead.
    fn create_base(&mut self) -> bool;
    /// Appends to it.
    fn write_base(&mut self, bytes: &[u8]) -> Result<(), LinkError>;
    /// Syncs it.
    fn finish_base(&mut self) -> Result<(), LinkError>;
    /// Reads from the finished file. Returns 0 at its end.
    fn read_base(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, LinkError>;
    /// Starts to load a snapshot. With `None` it is only decoded, to find out whether it can be loaded.
    fn begin_snapshot(&mut self, load: Option<Load>) -> Result<(), LinkError>;
    /// Takes the next bytes of the snapshot, and returns how many keys they completed.
    fn feed_snapshot(&mut self, bytes: &[u8]) -> Result<u64, LinkError>;
    /// Ends the snapshot. If it was loaded, it replaces the data, and the stream continues at its position.
    fn end_snapshot(&mut self) -> Result<(), LinkError>;

    /// Whether the stream waits for the primary's shared configuration. Nothing is applied or acknowledged meanwhile.
    fn awaits_shared_config(&self) -> bool;
    /// Installs and saves that configuration if it has arrived.
    fn poll_shared_config(&mut self) -> Result<(), LinkError>;

    /// How many operations the next batch should have at most. `is_behind`: much of the stream has arrived at once, or has waited.
    fn batch_size(&mut self, is_behind: bool) -> usize;
    /// Applies and takes the operations of the batch, but none while clients are paused. Locks may be kept for the next batch. Returns
    /// whether the primary asks for an acknowledgement. During a lag it always takes an operation, even if that fails,
    /// and it returns when the lag ends.
    fn apply(&mut self, batch: &mut Batch) -> Result<bool, LinkError>;
    /// Releases the locks.
    fn unlock(&mut self);
    /// Releases the locks, and writes what was applied to the AOF. There is no lag.
    fn rest(&mut self);
}
