//! Which bytes of a long string a command changes in place.

use std::ops::Range;

use keyspace::{Space, View};
use resp::args::Args;
use structures::{hyperloglog, number};

use crate::editor::Editor;
use crate::patches::LONG;

/// A HyperLogLog is compared in blocks of this size. No valid one is longer than the limit.
const BLOCK: usize = 16;
const MAX_COMPARED: usize = 32 << 10;

pub(super) enum StringEdit {
    /// The former length, and the ranges that the arguments name.
    Ranges(usize, Vec<Range<usize>>),
    /// The former value.
    Compare(Vec<u8>),
}

impl StringEdit {
    /// Looks at a key before the command runs.
    pub fn of(command: &str, args: &Args<'_>, view: &View<'_>) -> Option<Box<Self>> {
        let string = view.string().ok().filter(|string| string.len() >= LONG)?;
        let at = |offset: usize, len: usize| Vec::from_iter(Some(offset..offset.saturating_add(len)));
        let ranges = match command {
            "append" => at(string.len(), args.at(2).len()),
            "setrange" => at(unsigned(args.at(2))?, args.at(3).len()),
            "setbit" => at(unsigned(args.at(2))? / 8, 1),
            "bitfield" => bit_fields(args)?,
            "pfadd" | "pfmerge" if string.len() <= MAX_COMPARED && string.with_bytes(hyperloglog::is_one) => {
                return Some(Box::new(StringEdit::Compare(string.to_vec())));
            }
            _ => return None,
        };
        Some(Box::new(StringEdit::Ranges(string.len(), ranges)))
    }

    /// The command has run, and the editor has not recorded its write yet.
    pub fn record(self, editor: &Editor<'_>, space: &Space<'_>) {
        let Some(base) = editor.root().state.string.plain_dot().filter(|base| *base < editor.dot) else { return };
        let Some(new) = space.stored(&editor.key).and_then(|view| view.string().ok()) else { return };
        let (len, ranges) = match self {
            StringEdit::Ranges(len, ranges) => (len, ranges),
            StringEdit::Compare(old) => (old.len(), new.with_bytes(|new| differences(&old, new))),
        };
        if len <= new.len() {
            editor.site.note_edit(&editor.key, (base, len), editor.dot, ranges);
        }
    }
}

fn unsigned(text: &[u8]) -> Option<usize> {
    number::parse_i64(text)?.try_into().ok()
}

fn bit_fields(args: &Args<'_>) -> Option<Vec<Range<usize>>> {
    let writes = |at: &usize| args.at(*at).eq_ignore_ascii_case(b"set") || args.at(*at).eq_ignore_ascii_case(b"incrby");
    let field = |at: usize| {
        let (bits, offset) = (unsigned(args.get(at + 1)?.get(1..)?)?, args.get(at + 2)?);
        let first =
            offset.strip_prefix(b"#").map_or_else(|| unsigned(offset), |nth| unsigned(nth)?.checked_mul(bits))?;
        Some(first / 8..first.checked_add(bits)?.div_ceil(8))
    };
    (2..args.len()).filter(writes).map(field).collect()
}

fn differences(old: &[u8], new: &[u8]) -> Vec<Range<usize>> {
    let mut ranges: Vec<Range<usize>> = Vec::new();
    let blocks = (0..new.len()).step_by(BLOCK).map(|start| start..new.len().min(start + BLOCK));
    for block in blocks.filter(|block| old.get(block.clone()) != new.get(block.clone())) {
        match ranges.last_mut() {
            Some(last) if last.end == block.start => last.end = block.end,
            _ => ranges.push(block),
        }
    }
    ranges
}
