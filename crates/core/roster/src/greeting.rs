//! The handshake of a replication link.
//!
//! ```text
//!   <role> <roster> holds <copy> <former copy> <process> <end> <data end> <is verified> <is redirected>     a replica
//!   <role> <roster> answer <end> <is rejected>                                                              the reply to that
//!   <role> <roster>                                                                                         the reply to a repetition
//! ```
//!
//! A replica of 0.9.0 repeats its greeting twice: without a claim, and with `copy <copy> <process> <end> <data end> true`. The first
//! claim on a connection counts. If the replica has declared a history, the reply has the primary's on a second line.

use std::fmt;
use std::str::FromStr;

use journal::History;

use crate::id::{CopyId, ProcessId};
use crate::roster::Roster;
use crate::text::{Fields, Malformed, Optional};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    Leader,
    /// A primary that does not lead.
    Primary,
    Replica,
}

/// What a replica says about its copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Claim {
    pub copy: CopyId,
    /// The ID that it had before a restart without proof, or a full sync.
    pub(crate) former: Option<CopyId>,
    pub process: ProcessId,
    /// The end of its stream.
    pub(crate) end: u64,
    /// No committed write comes after this offset.
    pub(crate) data_end: u64,
    /// It has not restarted since it was last level with a leader. If it is a member, it is complete.
    pub(crate) is_verified: bool,
    /// A command has pointed it at this server.
    pub(crate) is_redirected: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Detail {
    None,
    Claim(Claim),
    /// The end of the sender's stream, and whether the replica has to give up its copy ID.
    Answer {
        end: u64,
        is_rejected: bool,
    },
}

/// What each end shows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Greeting {
    pub(crate) role: Role,
    pub(crate) roster: Option<Roster>,
    pub(crate) detail: Detail,
}

impl Greeting {
    pub fn claim(&self) -> Option<Claim> {
        if let Detail::Claim(claim) = self.detail { Some(claim) } else { None }
    }

    pub fn roster(&self) -> Option<&Roster> {
        self.roster.as_ref()
    }

    /// Reads a reply to the handshake.
    pub fn with_history(reply: &[u8]) -> Option<(Greeting, Option<History>)> {
        let mut lines = str::from_utf8(reply).ok()?.lines();
        Some((lines.next()?.parse().ok()?, lines.next().and_then(|line| History::parse(line.as_bytes()))))
    }

    /// Whether this answer tells the replica to give up its copy ID.
    pub fn rejects_claim(&self) -> bool {
        matches!(self.detail, Detail::Answer { is_rejected: true, .. })
    }
}

impl fmt::Display for Greeting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = match self.role {
            Role::Leader => "leader",
            Role::Primary => "primary",
            Role::Replica => "replica",
        };
        write!(f, "{role} {}", Optional(self.roster.as_ref()))?;
        match self.detail {
            Detail::None => Ok(()),
            Detail::Claim(Claim { copy, former, process, end, data_end, is_verified, is_redirected }) => {
                let former = Optional(former.as_ref());
                write!(f, " holds {copy} {former} {process} {end} {data_end} {is_verified} {is_redirected}")
            }
            Detail::Answer { end, is_rejected } => write!(f, " answer {end} {is_rejected}"),
        }
    }
}

impl FromStr for Greeting {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Greeting, Malformed> {
        let mut fields = Fields::of(text, ' ');
        let role = match fields.word()? {
            "leader" => Role::Leader,
            "primary" => Role::Primary,
            "replica" => Role::Replica,
            _ => return Err(Malformed),
        };
        let roster = fields.optional()?;
        let detail = match fields.word().ok() {
            None => Detail::None,
            Some("holds") => Detail::Claim(Claim {
                copy: fields.value()?,
                former: fields.optional()?,
                process: fields.value()?,
                end: fields.value()?,
                data_end: fields.value()?,
                is_verified: fields.value()?,
                is_redirected: fields.value()?,
            }),
            Some("copy") => {
                let (copy, process, end, data_end) =
                    (fields.value()?, fields.value()?, fields.value()?, fields.value()?);
                let _is_electable: bool = fields.value()?;
                Detail::Claim(Claim {
                    copy,
                    former: None,
                    process,
                    end,
                    data_end,
                    is_verified: false,
                    is_redirected: true,
                })
            }
            Some("answer") => Detail::Answer { end: fields.value()?, is_rejected: fields.value()? },
            Some(_) => return Err(Malformed),
        };
        fields.end(Greeting { role, roster, detail })
    }
}
