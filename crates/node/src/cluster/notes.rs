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
use resp::args::Args;
use structures::number;

const SET_ASIDE: &str = "cluster-set-aside ";
const PUT_BACK: &str = "cluster-put-back ";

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
        let text = match self {
            Note::SetAside(slot, None) => format!("{SET_ASIDE}{slot}"),
            Note::SetAside(slot, Some(owner)) => format!("{SET_ASIDE}{slot} {owner}"),
            Note::PutBack(slot) => format!("{PUT_BACK}{slot}"),
            Note::Migration(record) => return record.command(),
        };
        vec!["PING".to_owned(), text]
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

    /// The note that a command of the stream is, if it is one.
    pub fn of(args: &Args<'_>) -> Option<Note> {
        let text = args.get(1).filter(|_| args.len() == 2 && args.at(0).eq_ignore_ascii_case(b"ping"))?;
        let slot = |text: &[u8]| number::parse_u64(text).and_then(|n| u16::try_from(n).ok()).and_then(Slot::new);
        if let Some(record) = Record::from_ping(text) {
            return Some(Note::Migration(Box::new(record)));
        }
        if let Some(rest) = text.strip_prefix(PUT_BACK.as_bytes()) {
            return slot(rest).map(Note::PutBack);
        }
        let mut words = text.strip_prefix(SET_ASIDE.as_bytes())?.split(|byte| *byte == b' ');
        Some(Note::SetAside(slot(words.next()?)?, words.next().and_then(NodeId::parse)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::args::OwnedArgs;

    #[test]
    fn notes_are_understood_and_other_pings_are_none() {
        let slot = Slot::new(1994).expect("a slot");
        let owner = NodeId::parse(b"07c37dfeb235213a872192d90877d0cd55635b91");
        for note in [Note::SetAside(slot, owner), Note::SetAside(slot, None), Note::PutBack(slot)] {
            let words = note.command();
            let ping = OwnedArgs::from_slices(&words.iter().map(String::as_bytes).collect::<Vec<_>>());
            assert_eq!(Note::of(&ping.as_args()), Some(note));
        }
        for text in ["", "hello", "cluster-set-aside 16384", "cluster-put-back x"] {
            let ping = OwnedArgs::from_slices(&[b"PING", text.as_bytes()]);
            assert_eq!(Note::of(&ping.as_args()), None, "{text}");
        }
    }
}
