//! What a server keeps on disk, and when its copy ID survives a restart (rule 7).
//!
//! A copy ID promises that the server holds everything that it has acknowledged. So the file names a [`Proof`]: the condition
//! under which the next process finds all of that. The proof on disk is weakened before a write is acknowledged under weaker
//! terms, and strengthened only when the earlier writes satisfy it too.

use std::collections::BTreeSet;
use std::fmt;

use statefile::Envelope;

use crate::history::History;
use crate::id::CopyId;
use crate::roster::Roster;
use crate::text::{Fields, Malformed, Optional};
use crate::weaken::{Rule, is_weak};

const ENVELOPE: Envelope = statefile::DURABILITY.envelope();

/// Why nothing acknowledged will be missing after a restart.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Proof {
    #[default]
    None,
    /// It is written to the AOF, and survives for as long as the kernel with this boot ID runs.
    Written { boot: String },
    /// It is synced to the AOF.
    Synced,
    /// It is in the snapshot of the shutdown, which is at this offset of this replication ID or later.
    Saved { history: String, offset: u64 },
}

/// What a process has loaded at its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Found<'a> {
    /// The kernel's boot ID; empty if unknown.
    pub boot: &'a str,
    /// An existing AOF was loaded.
    pub aof: bool,
    /// The replication ID and offset of the snapshot that was loaded instead.
    pub snapshot: Option<(&'a str, u64)>,
    /// The replication ID of the loaded data.
    pub id: &'a str,
    /// The replication offset of the loaded data; 0 if the files give none.
    pub end: u64,
    /// The replication ID and offset at which an AOF ends that has lost synced writes. The stream restarts at 0.
    pub cut: Option<(&'a str, u64)>,
}

impl Proof {
    fn holds(&self, found: &Found<'_>) -> bool {
        match self {
            _ if is_weak(Rule::Restart) => true,
            Proof::None => false,
            Proof::Written { boot } => found.aof && !boot.is_empty() && boot == found.boot,
            Proof::Synced => found.aof,
            Proof::Saved { history, offset } => found.snapshot.is_some_and(|(id, at)| id == history && at >= *offset),
        }
    }

    pub(crate) fn is_aof(&self) -> bool {
        matches!(self, Proof::Written { .. } | Proof::Synced)
    }

    /// The strongest proof that follows from both.
    pub(crate) fn weaker(&self, other: &Proof) -> Proof {
        match (self, other) {
            (one, other) if one == other => one.clone(),
            (Proof::Synced, written @ Proof::Written { .. }) | (written @ Proof::Written { .. }, Proof::Synced) => {
                written.clone()
            }
            _ => Proof::None,
        }
    }
}

/// What the next process needs to detect a rollback. The members of a group that is in sync have none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Marks {
    /// A copy ID that this server has given up, and for which a restarted primary may be waiting (rule 13).
    pub former: Option<CopyId>,
    /// That ID, if another server may have it, or if these data may not be its stream. Reports leave it out (rule 20).
    pub rejected: Option<CopyId>,
    /// The members that this primary has proposed to drop (rule 14).
    pub dropping: BTreeSet<CopyId>,
    /// The stream after this offset was appended by a primary that did not lead, and holds nothing committed (rule 15).
    pub inherited: Option<u64>,
    /// The AOF had reached this offset when the last other member was dropped (rule 16).
    pub floor: Option<u64>,
    /// The copy ID that this server has proposed in a recovery, which the witnesses may decide after a restart (rule 20).
    pub proposed: Option<CopyId>,
    /// A start has cut a tail off the AOF that may have been acknowledged, and the copy has not been verified since (rule 22).
    pub is_doubtful: bool,
    /// The roster has shrunk from three or more members to this copy and one other, and `durability-min-copies` is not set (rule 2).
    /// The file has an empty last line for it, because 0.9.0 skips that and refuses an unknown word.
    pub had_three: bool,
}

impl fmt::Display for Marks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.former.iter().try_for_each(|copy| write!(f, " former {copy}"))?;
        self.rejected.iter().try_for_each(|copy| write!(f, " rejected {copy}"))?;
        self.dropping.iter().try_for_each(|copy| write!(f, " dropping {copy}"))?;
        self.inherited.iter().try_for_each(|offset| write!(f, " inherited {offset}"))?;
        self.proposed.iter().try_for_each(|copy| write!(f, " proposed {copy}"))?;
        self.floor.iter().try_for_each(|offset| write!(f, " floor {offset}"))?;
        f.write_str(if self.is_doubtful { " doubtful" } else { "" })
    }
}

/// The content of a server's file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    pub copy: CopyId,
    pub roster: Option<Roster>,
    pub proof: Proof,
    pub marks: Marks,
    pub history: History,
}

impl Stored {
    /// Whether the copy ID survives a start that has found this.
    pub(crate) fn survives(&self, found: &Found<'_>) -> bool {
        // An AOF that is replicated records its offset. It matches none of its checkpoints once it is cut or edited.
        let is_replicated = self.roster.as_ref().is_some_and(|roster| roster.members.len() > 1);
        let least = self.marks.floor.filter(|_| !is_weak(Rule::Floor)).unwrap_or(is_replicated.into());
        self.proof.holds(found) && !(found.aof && found.end < least)
    }

    pub fn to_file(&self) -> Vec<u8> {
        let proof = match &self.proof {
            Proof::None => "none".to_owned(),
            Proof::Written { boot } => format!("written {boot}"),
            Proof::Synced => "synced".to_owned(),
            Proof::Saved { history, offset } => format!("saved {history} {offset}"),
        };
        let Stored { copy, roster, marks, history, .. } = self;
        let end = if marks.had_three { "\n\n" } else { "\n" };
        ENVELOPE.seal(&format!("{copy} {} {proof}{marks}{history}{end}", Optional(roster.as_ref()))).into_bytes()
    }

    pub fn from_file(file: &[u8]) -> Result<Stored, Malformed> {
        let body = ENVELOPE.open(file).map_err(|_| Malformed)?;
        let mut fields = Fields::of(body.trim_end_matches('\n'), ' ');
        let (copy, roster) = (fields.value()?, fields.optional()?);
        let proof = match fields.word()? {
            "none" => Proof::None,
            "written" => Proof::Written { boot: fields.value()? },
            "synced" => Proof::Synced,
            "saved" => Proof::Saved { history: fields.value()?, offset: fields.value()? },
            _ => return Err(Malformed),
        };
        let mut marks = Marks { had_three: body.ends_with("\n\n"), ..Marks::default() };
        let mut history = History::default();
        while let Ok(name) = fields.word() {
            match name {
                "former" => marks.former = Some(fields.value()?),
                "rejected" => marks.rejected = Some(fields.value()?),
                "dropping" => _ = marks.dropping.insert(fields.value()?),
                "inherited" => marks.inherited = Some(fields.value()?),
                "floor" => marks.floor = Some(fields.value()?),
                "proposed" => marks.proposed = Some(fields.value()?),
                "doubtful" => marks.is_doubtful = true,
                "replid" => history.ids.push(fields.value()?),
                "reign" => _ = history.enter(fields.value()?, fields.value()?),
                _ => return Err(Malformed),
            }
        }
        Ok(Stored { copy, roster, proof, marks, history })
    }
}
