//! Verifies the primary before a replica accepts its data.
//!
//! ```text
//!   connected ─► Check::of ─► probes ─► Check::probed ─► PSYNC ─► +FULLRESYNC ─► Check::full_sync ─► snapshot
//! ```
//!
//! An error ends the link with the data and the offset untouched, and the next attempt follows after the usual pause.

use journal::{ReplId, ReplOffset};

use crate::server::Server;

/// The rules that apply to one connection to a primary.
pub(super) enum Check {
    /// Whatever answers at the address is the primary.
    None,
}

impl Check {
    /// Selects the rules for a connection that has just been established.
    pub fn of(_server: &Server) -> Check {
        Check::None
    }

    /// The commands to send before PSYNC.
    pub fn probes(&self) -> Vec<&'static [&'static str]> {
        match self {
            Check::None => Vec::new(),
        }
    }

    /// Judges the replies to the probes. A reply is `None` if the primary refused the command.
    pub fn probed(&mut self, _server: &Server, _replies: &[Option<Vec<u8>>]) -> Result<(), String> {
        match self {
            Check::None => Ok(()),
        }
    }

    /// Judges the position that `+FULLRESYNC` announces.
    pub fn full_sync(&self, _server: &Server, _id: ReplId, _offset: ReplOffset) -> Result<(), String> {
        match self {
            Check::None => Ok(()),
        }
    }
}
