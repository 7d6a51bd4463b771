//! The messages that keep track of what has been delivered.
//!
//! ```text
//!   SITE HELLO from to protocol [Origins]  ─►  Status
//!   SITE ROUND …                           ─►  OK          any number of them (`round.rs`)
//!   SITE BEAT from Beat                    ─►  Status      sent only when all earlier rounds are acknowledged
//! ```

use crate::crdt::codec::{Codec, Tail};
use crate::crdt::{Dot, Malformed, Stamp, Writer, codec};

use crate::check::Digests;
use crate::ledger::Origins;
use crate::reads::Batch;
use crate::vector::VersionVector;
use crate::{Address, BySlot};

/// The version of the protocol, in `SITE HELLO` and in a [`Status`]. A link to a node with a lower one stays down.
pub(crate) const PROTOCOL: u8 = 5;

/// Release 0.9.0 speaks [`PROTOCOL`], but names this version in `SITE HELLO`. So do 0.7.0 and 0.8.0, whose rounds are
/// therefore merged although they get none.
pub(crate) const OLDEST_GREETING: u8 = 4;

/// What a primary is to a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Role {
    /// It has no keys of it that clients could see.
    #[default]
    Elsewhere = 0,
    /// `MIGRATE` is bringing the keys here.
    Importing = 1,
    /// It owns the slot, and `MIGRATE` is taking the keys away.
    Migrating = 2,
    /// It owns the slot and has all of its keys.
    Stable = 3,
}

impl Role {
    /// Whether it may have keys of the slot.
    pub(crate) fn holds(self) -> bool {
        self != Role::Elsewhere
    }

    /// Whether merges for the slot go to it.
    pub(crate) fn owns(self) -> bool {
        matches!(self, Role::Migrating | Role::Stable)
    }
}

impl Codec for Role {
    fn encode(&self, out: &mut Vec<u8>) {
        (*self as u8).encode(out);
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let roles = [Role::Elsewhere, Role::Importing, Role::Migrating, Role::Stable];
        roles.get(usize::decode(input)?).copied().ok_or(Malformed)
    }
}

/// How a node stands with one peer, in one slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Standing {
    pub role: Role,
    /// Changes before this have left its change list, and their tombstones may be gone.
    pub settled: Stamp,
    /// The last heartbeat that it has accepted from the peer.
    pub heard: Dot,
    /// Its last heartbeat that the peer has accepted.
    pub pushed: Dot,
    /// The least [`Standing::met`] over the peers that it has met. They all have had the entries that were born before this.
    pub horizon: Stamp,
    /// The least `heard` over all of its peers. It has had their entries that were born before this.
    pub received: Stamp,
    /// After `SITE RESYNC`: it has yet to send all cells, and to receive them.
    pub must_send: bool,
    pub must_receive: bool,
    /// All of this was forgotten after the generation that was asked about.
    pub is_reset: bool,
}

codec!(Standing { role, settled, heard, pushed, horizon, received, must_send, must_receive, is_reset });

impl Standing {
    /// Up to when heartbeats have passed in both directions.
    pub fn met(self) -> Stamp {
        self.heard.born.min(self.pushed.born)
    }
}

/// The reply to `SITE HELLO` and `SITE BEAT`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Status {
    pub name: String,
    pub unix_ms: i64,
    pub databases: u16,
    /// [`Writer::NONE`] unless it is a primary.
    pub writer: Writer,
    /// Counts its resets.
    pub generation: u64,
    pub slots: BySlot<Standing>,
    /// The primaries of its cluster.
    pub primaries: Vec<Address>,
    /// The writers from which its data descend. See `Ledger::terms`.
    pub terms: Vec<Dot>,
    /// The latest version that it speaks.
    pub protocol: u8,
    /// How many keys it could refill another node with.
    pub keys: u64,
    /// The answer to [`Beat::check`], once it is ready.
    pub digests: Option<Digests>,
    /// In the reply to a greeting that has the sender's.
    pub origins: Tail<Origins>,
}

impl Status {
    /// Its slots, with `received` limited to what it has in common with the node that `mine` has last heard from.
    pub fn beside(&self, mine: &BySlot<Standing>) -> BySlot<(Standing, Standing)> {
        mine.zip(&self.slots, |mine, theirs| {
            let term = self.terms.iter().find(|term| term.writer == mine.heard.writer);
            (mine, Standing { received: theirs.received.min(term.map_or(Stamp::NEVER, |term| term.born)), ..theirs })
        })
    }
}

codec!(Status {
    name,
    unix_ms,
    databases,
    writer,
    generation,
    slots,
    primaries,
    terms,
    protocol,
    keys,
    digests,
    origins
});

/// What a heartbeat says about one slot: "you have all that I listed before this heartbeat".
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Claim {
    /// It follows a full exchange of the slot.
    pub is_fresh: bool,
    /// Changes before this may have settled without being sent to the receiver.
    pub settled: Stamp,
    /// The sender's [`Standing::met`].
    pub met: Stamp,
}

codec!(Claim { is_fresh, settled, met });

/// A heartbeat.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Beat {
    /// Its stamp and its sender.
    pub dot: Dot,
    /// The writer and the generation in the last status. Claims are void for slots that were reset since.
    pub receiver: Writer,
    pub basis: u64,
    pub claims: BySlot<Option<Claim>>,
    /// The sender has changes to settle.
    pub is_settling: bool,
    /// The sender's wall clock and version vector at the stamp of the heartbeat.
    pub unix_ms: i64,
    pub vector: VersionVector,
    /// Counts the sender's resets.
    pub generation: u64,
    /// Primaries of the sender's peers, each with the stamp up to which it has acknowledged the sender's direct changes.
    pub receipts: Vec<Dot>,
    /// The stamp of a `SITE CHECK`, and that from which on a change may be in flight.
    pub check: Option<(Stamp, Stamp)>,
    /// Keys that the sender's clients have read.
    pub reads: Tail<Batch>,
    /// Only release 0.9.0 sends it, and it is ignored.
    pub has_old_node: Tail<bool>,
}

codec!(Beat {
    dot,
    receiver,
    basis,
    claims,
    is_settling,
    unix_ms,
    vector,
    generation,
    receipts,
    check,
    reads,
    has_old_node
});
