//! What a write to a part of a document holds: its form, and the value as JSON text.

use json::read::compact;
use json::write::{self, MAX_DEPTH, Node, parse};

use super::name::{self, Step};
use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::{Cell, Dot};

/// Enough of a content for its form and the first byte of its text.
pub(crate) const HEADER_BYTES: usize = 12;

/// Takes the place of the text of a folded write. It is no JSON, so no message can have it.
const FOLDED: u8 = 0;

/// How a write relates to the content of the write that encloses it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Form {
    /// It repeats the number that is there, for increments to be added to.
    Original,
    /// It removes what is there.
    Removed,
    /// It replaces what is there.
    InPlace,
    /// The content has nothing there. Added members follow the others, in the order of this number.
    Added(u64),
    /// The same for a member that was removed from the content before.
    AddedAgain(u64),
}

impl Form {
    /// The content of a write.
    pub fn with(self, value: Option<&Node>) -> Vec<u8> {
        let mut content = match self {
            Form::Original => vec![0],
            Form::Removed => vec![1],
            Form::InPlace => vec![2],
            Form::Added(order) => (3u8, order).to_bytes(),
            Form::AddedAgain(order) => (4u8, order).to_bytes(),
        };
        content.extend(value.map(|value| compact(value.get())).unwrap_or_default());
        content
    }

    /// The content of a folded write.
    pub(super) fn folded(self, suffix_len: Option<usize>) -> Vec<u8> {
        [self.with(None), vec![FOLDED], suffix_len.map(|len| len.to_bytes()).unwrap_or_default()].concat()
    }

    pub fn hides_content(self) -> bool {
        !matches!(self, Form::Added(_))
    }

    /// Whether the write has a value of its own, which other edits can be bound to.
    pub fn is_value(self) -> bool {
        !matches!(self, Form::Original | Form::Removed)
    }

    pub fn order(self) -> Option<u64> {
        if let Form::Added(order) | Form::AddedAgain(order) = self { Some(order) } else { None }
    }
}

/// A live write to a part of a document.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Edit<'c> {
    pub dot: Dot,
    pub form: Form,
    text: &'c [u8],
}

impl<'c> Edit<'c> {
    fn decode(dot: Dot, mut text: &'c [u8]) -> Result<Self, Malformed> {
        let form = match text.split_off_first() {
            Some(0) => Form::Original,
            Some(1) => Form::Removed,
            Some(2) => Form::InPlace,
            Some(3) => Form::Added(u64::decode(&mut text)?),
            Some(4) => Form::AddedAgain(u64::decode(&mut text)?),
            _ => return Err(Malformed),
        };
        Ok(Edit { dot, form, text })
    }

    /// The write that a cell shows. A value beats a removal, which beats the original; otherwise the latest wins.
    pub fn of(cell: &'c Cell) -> Option<Self> {
        Edit::all(cell).max_by_key(|edit| (edit.form.is_value(), edit.form == Form::Removed, edit.dot))
    }

    pub fn all(cell: &'c Cell) -> impl Iterator<Item = Self> {
        cell.writes.live().filter_map(|write| Edit::decode(write.dot, &write.content).ok())
    }

    pub fn is_number(&self) -> bool {
        matches!(self.text, [b'-' | b'0'..=b'9', ..])
    }

    /// False if it is folded.
    pub fn is_container(&self) -> bool {
        matches!(self.text, [b'[' | b'{', ..])
    }

    pub fn is_foldable(&self) -> bool {
        self.is_container() || self.text.starts_with(b"\"")
    }

    pub fn is_folded(&self) -> bool {
        self.text.first() == Some(&FOLDED)
    }

    /// Whether other edits can be bound to it.
    pub fn can_enclose(&self) -> bool {
        self.is_folded() || self.is_foldable()
    }

    pub(super) fn suffix_len(&self) -> Option<usize> {
        match self.text {
            [FOLDED, len @ ..] => usize::from_bytes(len).ok(),
            _ => self.value().map(|text| text.get().length()),
        }
    }

    /// Its value, without increments and without the edits below it.
    pub fn value(&self) -> Option<Node> {
        parse(self.text).ok().map(|parsed| parsed.value)
    }

    /// The form of a value that takes the place of the one that a cell shows.
    pub fn replacing(cell: &Cell) -> Form {
        Edit::of(cell).map(|edit| edit.form).filter(|form| form.is_value()).unwrap_or(Form::InPlace)
    }
}

/// The write of a base that is shown, and its payload.
pub(crate) fn shown_base(base: &Cell) -> Option<(Dot, &[u8])> {
    base.writes.live().map(|write| (write.dot, &write.content[..])).max_by_key(|(dot, _)| *dot)
}

/// Whether the document has the content of a write to this cell.
pub(crate) fn is_folded(name: &[u8], cell: &Cell) -> bool {
    if name == name::BASE { cell.values().any(<[u8]>::is_empty) } else { Edit::all(cell).any(|edit| edit.is_folded()) }
}

/// The live writes whose values a concurrent write hides. Removals are not among them: a removal can cancel the value that
/// beats another, so cancelling it in turn could leave the cell without a write.
pub(crate) fn beaten(name: &[u8], cell: &Cell) -> Vec<Dot> {
    if name == name::BASE {
        return cell.live_dots().filter(|dot| Some(*dot) != cell.live_dots().max()).collect();
    }
    let shown = name::is_edit(name).then(|| Edit::of(cell)).flatten().filter(|edit| edit.form != Form::Original);
    let others = shown.into_iter().flat_map(|shown| Edit::all(cell).filter(move |edit| edit.dot != shown.dot));
    others.filter(|edit| edit.form != Form::Removed).map(|edit| edit.dot).collect()
}

/// Fails if a document cannot have this cell.
pub(crate) fn check(name: &[u8], cell: &Cell) -> Result<(), Malformed> {
    if name == name::BASE {
        return require(cell.counter.is_empty());
    }
    let (step, depth) = name::check(name)?;
    cell.writes.live().try_for_each(|write| {
        let Edit { form, text, .. } = Edit::decode(write.dot, &write.content)?;
        require(match step {
            Step::Top => matches!(form, Form::Original | Form::InPlace),
            Step::Original(_) => form.order().is_none(),
            Step::Inserted(..) | Step::Suffix(_) => !form.hides_content(),
            Step::Member(_) | Step::Write(_) => true,
        })?;
        if form == Form::Removed {
            return require(text.is_empty());
        }
        let parsed = parse(text).map_err(|_| Malformed)?;
        require(!text[0].is_ascii_whitespace())?;
        let kind = parsed.value.get().kind();
        require(form != Form::Original || kind == write::Kind::Number)?;
        require(!matches!(step, Step::Suffix(_)) || kind == write::Kind::String)?;
        require(depth + parsed.depth <= MAX_DEPTH)
    })
}
