//! What replicas, the AOF and snapshots record of migrations.
//!
//! ```text
//!   target   CLUSTER SYNCSLOTS ESTABLISH SOURCE id NAME job SLOTSRANGE a b …
//!            PING "cluster-import-complete job"
//!            PING "cluster-import-aborted job"
//!            CLUSTER SYNCSLOTS FINISH STATE success|failed NAME job [MESSAGE text]
//!   source   PING "cluster-export-granted job:target:epoch:a-b,…"
//!            PING "cluster-export-revoked job"
//!   either   PING "rubellite:required:slot-entries:1 shard a-b:entry,…"
//! ```
//!
//! The `SYNCSLOTS` records are Valkey's. The others are [`journal::Record`]s, which Valkey and Redis ignore.

use journal::RecordKind as Kind;
use resp::error::{Error, common::SYNTAX};

use super::{Handover, JobName, SlotRanges};
use crate::id::NodeId;
use crate::ownership::SlotLog;

/// One record of the journal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// An import begins.
    Establish(OpenImport),
    /// The import has every key, and the source may grant it from now on.
    Complete(JobName),
    /// The keys of a complete import are about to be deleted.
    Aborted(JobName),
    /// An import ends. The keys of one that failed have been deleted.
    Finish { name: JobName, success: bool, message: String },
    /// The target may claim these slots.
    Granted(Handover),
    /// The source keeps them after all.
    Revoked(JobName),
    /// A durable shard changes its entries.
    Entries(SlotLog),
}

impl Record {
    /// Reads the arguments that follow `CLUSTER SYNCSLOTS ESTABLISH`.
    pub fn establish(mut words: &[&[u8]]) -> Result<OpenImport, Error> {
        let (mut source, mut name, mut ranges) = (None, None, None);
        while let Some((option, rest)) = words.split_first() {
            words = rest;
            let field = match &*option.to_ascii_lowercase() {
                b"slotsrange" if ranges.is_none() => {
                    ranges = Some(SlotRanges::take(&mut words)?);
                    continue;
                }
                b"source" if source.is_none() => &mut source,
                b"name" if name.is_none() => &mut name,
                _ => return Err(SYNTAX),
            };
            *field = Some(words.first().and_then(|word| NodeId::parse(word)).ok_or(SYNTAX)?);
            words = &words[1..];
        }
        Ok(OpenImport { name: name.ok_or(SYNTAX)?, source, ranges: ranges.ok_or(SYNTAX)?, is_complete: false })
    }

    /// Reads the arguments that follow `CLUSTER SYNCSLOTS FINISH`.
    pub fn finish(words: &[&[u8]]) -> Result<Record, Error> {
        let (mut state, mut name, mut message) = (None, None, None);
        for pair in words.chunks(2) {
            let field = match &*pair[0].to_ascii_lowercase() {
                b"state" => &mut state,
                b"name" => &mut name,
                b"message" => &mut message,
                _ => return Err(SYNTAX),
            };
            if field.replace(*pair.get(1).ok_or(SYNTAX)?).is_some() {
                return Err(SYNTAX);
            }
        }
        let success = match &*state.ok_or(SYNTAX)?.to_ascii_lowercase() {
            b"success" => true,
            b"failed" => false,
            _ => return Err(SYNTAX),
        };
        let message = String::from_utf8_lossy(message.unwrap_or_default()).into_owned();
        Ok(Record::Finish { name: name.and_then(NodeId::parse).ok_or(SYNTAX)?, success, message })
    }

    /// `None` if the journal record is of another kind, or damaged.
    pub fn decode(record: &journal::Record<'_>) -> Option<Record> {
        let name = NodeId::parse(record.payload);
        match record.kind {
            Kind::ImportComplete => name.map(Record::Complete),
            Kind::ImportAborted => name.map(Record::Aborted),
            Kind::ExportGranted => Handover::parse(str::from_utf8(record.payload).ok()?).map(Record::Granted),
            Kind::ExportRevoked => name.map(Record::Revoked),
            Kind::SlotEntries => SlotLog::parse(record.payload).map(Record::Entries),
            _ => None,
        }
    }

    /// The record as a command.
    pub fn command(&self) -> Vec<String> {
        let mut words = vec!["CLUSTER", "SYNCSLOTS"];
        let numbers: Vec<String>;
        match self {
            Record::Complete(name) => return Kind::ImportComplete.words(name),
            Record::Aborted(name) => return Kind::ImportAborted.words(name),
            Record::Granted(grant) => return Kind::ExportGranted.words(grant),
            Record::Revoked(name) => return Kind::ExportRevoked.words(name),
            Record::Entries(log) => return Kind::SlotEntries.words(log),
            Record::Establish(import) => {
                words.push("ESTABLISH");
                words.extend(import.source.iter().flat_map(|source| ["SOURCE", source.as_str()]));
                words.extend(["NAME", import.name.as_str(), "SLOTSRANGE"]);
                numbers = import.ranges.iter().flat_map(|(a, b)| [a.to_string(), b.to_string()]).collect();
                words.extend(numbers.iter().map(String::as_str));
            }
            Record::Finish { name, success, message } => {
                words.extend(["FINISH", "STATE", if *success { "success" } else { "failed" }, "NAME", name.as_str()]);
                if !message.is_empty() {
                    words.extend(["MESSAGE", message]);
                }
            }
        }
        words.into_iter().map(str::to_owned).collect()
    }
}

/// An import that has begun and not ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenImport {
    pub name: JobName,
    /// Valkey's snapshots do not name it.
    pub source: Option<NodeId>,
    pub ranges: SlotRanges,
    /// See [`Record::Complete`].
    pub is_complete: bool,
}

/// What a data set that is being saved or loaded records about its slots.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SavedSlots {
    imports: Vec<OpenImport>,
    pub log: Option<SlotLog>,
}

impl SavedSlots {
    pub fn iter(&self) -> impl Iterator<Item = &OpenImport> {
        self.imports.iter()
    }

    /// Adds an import, unless it is known. It replaces those that have one of its slots.
    pub fn add(&mut self, import: OpenImport) {
        if self.imports.iter().all(|known| known.name != import.name) {
            self.imports.retain(|known| !super::ranges::overlap(known.ranges.slots(), import.ranges.slots()));
            self.imports.push(import);
        }
    }

    /// Follows a record of an AOF. Grants are not taken from it: `nodes.conf` has the current ones.
    pub fn apply(&mut self, record: Record) {
        match record {
            Record::Establish(import) => self.add(import),
            Record::Complete(name) => {
                self.imports.iter_mut().for_each(|import| import.is_complete |= import.name == name)
            }
            Record::Aborted(name) => {
                self.imports.iter_mut().for_each(|import| import.is_complete &= import.name != name)
            }
            Record::Finish { name, .. } => self.imports.retain(|import| import.name != name),
            Record::Entries(record) => record.append_to(&mut self.log),
            Record::Granted(_) | Record::Revoked(_) => {}
        }
    }

    /// The records that restore all of this.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let imports = self.imports.iter().flat_map(|import| {
            let complete = import.is_complete.then_some(Record::Complete(import.name));
            [Record::Establish(import.clone())].into_iter().chain(complete)
        });
        self.log.clone().map(Record::Entries).into_iter().chain(imports)
    }

    /// The value of an auxiliary field: `job:source:open|complete:a-b,…` for each import, separated by spaces.
    pub fn aux_value(&self) -> String {
        let entry = |import: &OpenImport| {
            let source = import.source.as_ref().map_or("-", NodeId::as_str);
            let state = if import.is_complete { "complete" } else { "open" };
            format!("{}:{source}:{state}:{}", import.name, import.ranges.compact())
        };
        self.imports.iter().map(entry).collect::<Vec<_>>().join(" ")
    }

    /// Adds the imports of an auxiliary field. Malformed entries are skipped.
    pub fn add_aux_value(&mut self, value: &[u8]) {
        let parse = |entry: &str| {
            let [name, source, state, ranges] = entry.splitn(4, ':').collect::<Vec<_>>()[..] else { return None };
            Some(OpenImport {
                name: NodeId::parse(name.as_bytes())?,
                source: NodeId::parse(source.as_bytes()),
                ranges: SlotRanges::parse(ranges)?,
                is_complete: state == "complete",
            })
        };
        String::from_utf8_lossy(value).split(' ').filter_map(parse).for_each(|import| self.add(import));
    }
}

impl FromIterator<OpenImport> for SavedSlots {
    fn from_iter<I: IntoIterator<Item = OpenImport>>(imports: I) -> Self {
        SavedSlots { imports: imports.into_iter().collect(), log: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Epoch;

    fn id(letter: u8) -> NodeId {
        NodeId::parse(&[letter; 40]).unwrap()
    }

    fn import(name: u8, ranges: &str) -> OpenImport {
        OpenImport {
            name: id(name),
            source: Some(id(b's')),
            ranges: SlotRanges::parse(ranges).unwrap(),
            is_complete: false,
        }
    }

    #[test]
    fn every_record_is_read_back_from_its_command() {
        let ranges = SlotRanges::parse("7-9,0-0").unwrap();
        for record in [
            Record::Establish(import(b'a', "7-9,0-0")),
            Record::Complete(id(b'a')),
            Record::Aborted(id(b'a')),
            Record::Finish { name: id(b'a'), success: true, message: String::new() },
            Record::Finish { name: id(b'a'), success: false, message: "Data was flushed".to_owned() },
            Record::Granted(Handover { name: id(b'a'), peer: id(b't'), peer_epoch: Epoch(4), ranges }),
            Record::Revoked(id(b'a')),
            Record::Entries(SlotLog::parse(format!("{0} 0-9:7:given:{0}:{1}", id(b'a'), id(b't')).as_bytes()).unwrap()),
        ] {
            let command = record.command();
            let read = match &command.iter().map(String::as_bytes).collect::<Vec<_>>()[..] {
                [b"PING", argument] => Record::decode(&journal::Record::parse(argument).unwrap().unwrap()),
                [_, _, b"ESTABLISH", rest @ ..] => Record::establish(rest).ok().map(Record::Establish),
                [_, _, b"FINISH", rest @ ..] => Record::finish(rest).ok(),
                _ => None,
            };
            assert_eq!(read, Some(record));
        }
    }

    #[test]
    fn the_auxiliary_field_is_read_back_and_malformed_entries_are_skipped() {
        let imports: SavedSlots =
            [import(b'a', "1-2,5-5"), OpenImport { source: None, is_complete: true, ..import(b'b', "9-9") }]
                .into_iter()
                .collect();
        let mut read = SavedSlots::default();
        let bad = format!("x:y {0}:-:open:5-4 {0}:-:open:0-16384 {0}:-:open:3-4,4-4 ", id(b'c'));
        read.add_aux_value(format!("{bad}{}", imports.aux_value()).as_bytes());
        assert_eq!(read, imports);
    }
}
