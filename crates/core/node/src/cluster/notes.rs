//! What replicas and the append-only file are told of keys that are set aside.
//!
//! ```text
//!   PING "cluster-set-aside 1994 07c3…"   DEL a   DEL b …        the slot went to that node by gossip alone
//!   PING "cluster-put-back 1994"          RESTORE a … RESTORE b   it is this node's again
//! ```
//!
//! A replica must have what its primary has: were the keys only gone here, a replica that goes on from an offset would keep
//! them, one that gets a snapshot would not, and a slot that comes back would begin differently at each. Redis deletes such
//! keys, and logs that. Here a note comes first. Who understands it does what the primary has done, and still has the keys when it
//! takes over; for everybody else (a peer's replica, a peer that loads the file) it is a PING, and the DELs do what Redis does.

use ::cluster::{NodeId, Record, Slot};
use journal::RecordKind;
use resp::args::Args;
use structures::number;

/// See the head of this file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Note {
    /// The keys of a slot are set aside; who has claimed it.
    SetAside(Slot, Option<NodeId>),
    /// What is aside of a slot is of no use any more: what follows, or what is here, takes its place.
    PutBack(Slot),
    /// A step of an atomic slot migration.
    Migration(Box<Record>),
}

impl Note {
    /// The note as a command.
    pub fn command(&self) -> Vec<String> {
        match self {
            Note::SetAside(slot, None) => RecordKind::SetAside.words(slot),
            Note::SetAside(slot, Some(owner)) => RecordKind::SetAside.words(format_args!("{slot} {owner}")),
            Note::PutBack(slot) => RecordKind::PutBack.words(slot),
            Note::Migration(record) => record.command(),
        }
    }

    /// The note that a `CLUSTER SYNCSLOTS` command of the stream is, if it is one.
    pub fn of_syncslots(args: &Args<'_>) -> Option<Note> {
        let words: Vec<&[u8]> = args.iter().skip(3).collect();
        let record = match &*args.get(2)?.to_ascii_lowercase() {
            b"establish" => Record::establish(&words).map(Record::Establish),
            b"finish" => Record::finish(&words),
            _ => return None,
        };
        record.ok().map(|record| Note::Migration(Box::new(record)))
    }

    /// `None` if the record is of another kind, or damaged.
    pub fn of_record(record: &journal::Record<'_>) -> Option<Note> {
        let slot = |text: &[u8]| number::parse_u64(text).and_then(|n| u16::try_from(n).ok()).and_then(Slot::new);
        match (record.kind, &record.payload.splitn(2, |byte| *byte == b' ').collect::<Vec<_>>()[..]) {
            (RecordKind::SetAside, [number]) => Some(Note::SetAside(slot(number)?, None)),
            (RecordKind::SetAside, [number, owner]) => Some(Note::SetAside(slot(number)?, Some(NodeId::parse(owner)?))),
            (RecordKind::PutBack, [number]) => slot(number).map(Note::PutBack),
            _ => Record::decode(record).map(|record| Note::Migration(Box::new(record))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_read_back_and_damaged_ones_are_refused() {
        let read = |text: &str| Note::of_record(&journal::Record::parse(text.as_bytes()).unwrap().unwrap());
        let slot = Slot::new(1994).expect("a slot");
        let owner = NodeId::parse(b"07c37dfeb235213a872192d90877d0cd55635b91");
        for note in [Note::SetAside(slot, owner), Note::SetAside(slot, None), Note::PutBack(slot)] {
            assert_eq!(read(&note.command()[1]), Some(note));
        }
        for text in ["cluster-set-aside 16384", "cluster-set-aside 1 x", "cluster-put-back x"] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
