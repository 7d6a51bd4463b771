//! The protocol of `durability replicated`, as state machines without I/O.
//!
//! ```text
//!   Member (primary) ── stream ──► Member (replica)      a reply waits until every member of the roster has acknowledged
//!          │  ◄── Ack ──────────────┘  │
//!          └── Request ─► Witnesses ◄──┘                 each version of the roster is one instance of Paxos
//! ```
//!
//! The claim is that every member of the newest [`Roster`] holds every committed write. `docs/internals/durability.md` has the
//! numbered rules that the comments here refer to, and the argument.
//!
//! | Topic | File |
//! |---|---|
//! | The roster | `roster.rs` |
//! | Rule 1: deciding a version | `witness.rs`, `proposer.rs`, `peers.rs`, `placement.rs` |
//! | Rules 2 to 4 and 8: committing, dropping, adding, the read lease | `leader.rs` |
//! | Rules 5 and 6: taking over, following | `member.rs`, `member/advance.rs`, `member/follow.rs`, `greeting.rs` |
//! | Rule 7: restarts | `stored.rs` |
//! | Rules 9, 10 and 13 to 18: rolled-back, cloned and wiped disks | `member/compare.rs` |
//! | Rule 11: lost witnesses | `member/reseat.rs` |
//! | Rules 19 and 20: ranking copies, and recovering without a complete one | `rank.rs`, `history.rs`, `member/recover.rs` |
//! | Rules 22 to 24, in a group: comparing with a majority, rolled-back directories, founding | `member/compare.rs`, `servers.rs`, `stamps.rs`, `member/recover.rs` |
//! | Rule 27: replacing a server that cannot do its part | `health.rs`, `lateness.rs`, `stalls.rs`, `startup.rs`, `member/replace.rs` |
//! | Rules 28 and 29: cutting and levelling | `member/tail.rs` |
//!
//! Times are milliseconds of a monotonic clock, and offsets are positions in the replication stream.

#![forbid(unsafe_code)]

mod greeting;
pub mod guesses;
mod health;
mod history;
mod id;
mod lateness;
mod leader;
mod member;
mod origin;
mod peers;
mod placement;
mod proposer;
mod rank;
mod roster;
mod servers;
mod stalls;
mod stamps;
mod startup;
mod stored;
mod text;
pub mod weaken;
mod witness;

pub use greeting::{Claim, Greeting};
pub use health::{Health, Impairment};
pub use history::History;
pub use id::{CopyId, GroupId, ProcessId, Reign, WitnessId};
pub use leader::{Ack, Duplicate, PROGRESS_BYTES};
pub use member::follow::{Refusal, Upstream};
pub use member::status::{MinimalReign, Reason, STALL_TIMEOUTS, Standing, Status};
pub use member::tail::{TailRequest, continued_history};
pub use member::{Member, Moment, Promotion, Settings};
pub use origin::Origin;
pub use placement::Place;
pub use rank::{Contents, CopyInfo, LeaderEpoch, Report, best_copy};
pub use roster::{Announcement, Roster, Seat};
pub use servers::Listed;
pub use startup::{Phase, StartupWatch};
pub use stored::{Found, Marks, Proof, Stored};
pub use text::{Malformed, is_name};
pub use witness::{Record, Request, Witnesses};
