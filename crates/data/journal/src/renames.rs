//! Commands that `rename-command` has renamed, in the replication stream and the AOF.
//!
//! ```text
//!   FLUSHDB, renamed to startover:   MULTI · PING renamed-command:flushdb · startover · EXEC
//! ```
//!
//! Redis and Valkey look a replicated command up under its new name, so the stream must carry that name. The PING before it, which
//! they ignore, gives the original name: a Rubellite replica or a restart needs no `rename-command` lines. The transaction keeps the two
//! together. A command that was disabled (renamed to nothing) keeps its original name.

use resp::args::Args;
use resp::encode;

use crate::operation::{Kind, Operation};
use crate::record::{Record, RecordKind};

/// The original and the new names of the renamed commands.
#[derive(Debug, Default)]
pub struct Renames(Vec<(Vec<u8>, Vec<u8>)>);

impl FromIterator<(Vec<u8>, Vec<u8>)> for Renames {
    fn from_iter<I: IntoIterator<Item = (Vec<u8>, Vec<u8>)>>(names: I) -> Self {
        // Readers recognise these by name, before any lookup.
        const PROTOCOL: [&[u8]; 5] = [b"ping", b"multi", b"exec", b"select", b"replconf"];
        Renames(names.into_iter().filter(|(original, _)| !PROTOCOL.contains(&&original[..])).collect())
    }
}

impl Renames {
    /// What is appended in place of an operation; `None` if it has no renamed command.
    #[inline]
    pub(crate) fn apply(&self, operation: &Operation) -> Option<Operation> {
        if self.0.is_empty() || operation.heads().all(|head| self.find(head).is_none()) {
            return None;
        }
        Some(self.rename(operation))
    }

    #[cold]
    fn rename(&self, operation: &Operation) -> Operation {
        let mut out = Operation::new();
        for ((db, kind, bytes), is_last) in operation.iter().zip(operation.ends()) {
            if let Some(((original, new), count, rest)) = self.find(&bytes) {
                out.raw(db, Kind::StreamOnly, &RecordKind::RenamedCommand.encode(original));
                let mut record = count.to_vec();
                encode::arg(&mut record, new);
                record.extend_from_slice(rest);
                out.raw(db, kind, &record);
            } else {
                out.raw(db, kind, &bytes);
            }
            if is_last {
                out.seal();
            }
        }
        out
    }

    /// For an encoded command that was renamed: its names, the bytes before its name, and those after it.
    #[allow(clippy::type_complexity)]
    fn find<'b>(&self, command: &'b [u8]) -> Option<(&(Vec<u8>, Vec<u8>), &'b [u8], &'b [u8])> {
        let mut lines = command.split_inclusive(|byte| *byte == b'\n');
        let (count, len, name) = (lines.next()?, lines.next()?, lines.next()?);
        let names = self.0.iter().find(|(original, _)| original.eq_ignore_ascii_case(name.trim_ascii_end()))?;
        Some((names, count, &command[count.len() + len.len() + name.len()..]))
    }
}

/// The original name of the command that follows this one, if this one is the PING that gives it.
pub fn original_name<'a>(args: &Args<'a>) -> Option<&'a [u8]> {
    Record::payload_of(RecordKind::RenamedCommand, args)
}

#[cfg(test)]
mod tests {
    use newtypes::{DbIndex, ReplOffset};
    use resp::args::OwnedArgs;

    use super::*;
    use crate::{History, Journal, ReplId};

    /// The words of each operation that is appended for these commands.
    fn appended(commands: &[&[&[u8]]], unframed: bool) -> Option<Vec<String>> {
        let renames: Renames = [(b"del".to_vec(), b"drop".to_vec())].into_iter().collect();
        let mut operation = Operation::new();
        operation.unframed = unframed;
        commands.iter().for_each(|words| operation.command(DbIndex(0), Kind::Command, words, None));
        let (renamed, mut text) = (renames.apply(&operation)?, String::new());
        for ((_, _, bytes), is_last) in renamed.iter().zip(renamed.ends()) {
            text += &(String::from_utf8(bytes).unwrap() + if is_last { "|" } else { "" });
        }
        let words =
            |part: &str| part.lines().filter(|line| !line.starts_with(['*', '$'])).collect::<Vec<_>>().join(" ");
        Some(text.split_terminator('|').map(words).collect())
    }

    #[test]
    fn a_renamed_command_follows_its_original_name_in_one_transaction() {
        assert_eq!(appended(&[&[b"SET", b"del", b"1"]], false), None);
        let both: [&[&[u8]]; 2] = [&[b"SET", b"a", b"1"], &[b"DEL", b"b"]];
        assert_eq!(appended(&both, false).unwrap(), ["SET a 1 PING renamed-command:del drop b"]);
        assert_eq!(appended(&both, true).unwrap(), ["SET a 1", "PING renamed-command:del drop b"]);
    }

    #[test]
    fn the_stream_has_the_new_name() {
        let renames = [(b"del".to_vec(), b"drop".to_vec())].into_iter().collect();
        let journal = Journal::new(History::new(ReplId::NONE), ReplOffset(0), 1 << 20).with_renames(renames);
        journal.wake(ReplId::from_entropy([1; 20]));
        let mut operation = Operation::new();
        operation.command(DbIndex(0), Kind::Command, &[b"DEL", b"b"], None);
        let (start, _) = journal.append(&operation);
        let stream = journal.read(start, usize::MAX).unwrap().pieces.concat();
        assert!(stream.ends_with(b"*2\r\n$4\r\ndrop\r\n$1\r\nb\r\n*1\r\n$4\r\nEXEC\r\n"), "{}", stream.escape_ascii());
    }

    #[test]
    fn only_its_own_record_gives_the_original_name() {
        for (text, name) in [("renamed-command:del", Some(&b"del"[..])), ("durability del", None), ("del", None)] {
            assert_eq!(original_name(&OwnedArgs::from_slices(&["PING", text]).as_args()), name, "{text}");
        }
    }
}
