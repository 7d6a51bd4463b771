//! A durable shard's slot entries and the open imports of atomic slot migrations, to and from the encodings of snapshots.

use ::cluster::{NodeId, OpenImport, SavedSlots, SlotLog, SlotRanges, View};
use persistence::SlotImports;

/// What a snapshot records of the imports in `view`, and of the shard's entries.
pub(super) fn encode(view: &View, log: Option<SlotLog>) -> SlotImports {
    let mut imports = view.open_imports();
    let entries = log.as_ref().map_or_default(|log| log.to_string().into());
    imports.log = log;
    let mut commands = Vec::new();
    for record in imports.records() {
        resp::encode::command(&mut commands, &record.command().iter().map(String::as_bytes).collect::<Vec<_>>());
    }
    let job = |import: &OpenImport| (import.name.as_bytes().to_vec(), import.ranges.iter().collect());
    SlotImports { aux_value: imports.aux_value().into(), jobs: imports.iter().map(job).collect(), entries, commands }
}

/// Adds the imports of a snapshot. The auxiliary field comes first, because it says more than Valkey's opcode.
pub(super) fn decode(saved: &SlotImports, imports: &mut SavedSlots) {
    imports.log = SlotLog::parse(&saved.entries);
    imports.add_aux_value(&saved.aux_value);
    for (name, ranges) in &saved.jobs {
        if let (Some(name), Some(ranges)) = (NodeId::parse(name), SlotRanges::new(ranges.iter().copied())) {
            imports.add(OpenImport { name, source: None, ranges, is_complete: false });
        }
    }
}
