//! The names of a document's cells: [`BASE`], and then steps.
//!
//! ```text
//!   name = BASE write top (write? child)* (write? suffix)?
//! ```
//!
//! No step is a prefix of another or begins with 0. The steps of an array or a string sort in its order.

use json::write::MAX_DEPTH;
use structures::varint;

use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::{Dot, Kind, position};

/// The cell that holds the writes of the whole document, as `DUMP` payloads.
pub(crate) const BASE: &[u8] = &[Kind::Whole as u8];

const WRITE: u8 = 1;
const TOP: u8 = 2;
const MEMBER: u8 = 3;
const ELEMENT: u8 = 4;
const SUFFIX: u8 = 5;

/// No step of a position begins with either.
const POSITION_END: u8 = 0;
const ORIGINAL: u8 = 0xff;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step<'a> {
    /// Into the content of one write to the cell that is named so far.
    Write(Dot),
    /// To the outermost value of the document.
    Top,
    Member(&'a [u8]),
    /// To the element that has this index in the write's content.
    Original(u32),
    /// To an element that was inserted before that one, or after the last.
    Inserted(u32, &'a [u8]),
    /// To text that was appended to a string.
    Suffix(&'a [u8]),
}

impl<'a> Step<'a> {
    /// Takes a step from the front of `input`.
    pub fn take(input: &mut &'a [u8]) -> Option<Self> {
        Some(match *input.split_off_first()? {
            WRITE => Step::Write(Dot::decode(input).ok()?),
            TOP => Step::Top,
            MEMBER => Step::Member(varint::read_bytes(input)?),
            ELEMENT => {
                let index = u32::from_be_bytes(input.split_off(..4)?.try_into().ok()?);
                match input.first() {
                    Some(&ORIGINAL) => input.split_off_first().map(|_| Step::Original(index))?,
                    _ => Step::Inserted(index, take_position(input)?),
                }
            }
            SUFFIX => Step::Suffix(take_position(input)?),
            _ => return None,
        })
    }

    /// The name that continues `name` with this step.
    pub fn after(self, name: &[u8]) -> Vec<u8> {
        match self {
            Step::Write(dot) => [name, &[WRITE], &dot.to_bytes()].concat(),
            Step::Top => [name, &[TOP]].concat(),
            Step::Member(member) => {
                let mut name = [name, &[MEMBER]].concat();
                varint::write_bytes(&mut name, member);
                name
            }
            Step::Original(index) => [name, &[ELEMENT], &index.to_be_bytes(), &[ORIGINAL]].concat(),
            Step::Inserted(index, at) => [name, &[ELEMENT], &index.to_be_bytes(), at, &[POSITION_END]].concat(),
            Step::Suffix(at) => [name, &[SUFFIX], at, &[POSITION_END]].concat(),
        }
    }
}

fn take_position<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let steps = input.chunks(position::STEP).position(|step| step[0] == POSITION_END)?;
    let position = input.split_off(..steps * position::STEP)?;
    input.split_off_first().map(|_| position)
}

/// Whether a cell is one of a document's, but not its base.
pub(crate) fn is_edit(name: &[u8]) -> bool {
    name.len() > BASE.len() && name.starts_with(BASE)
}

/// The steps of a name, each with the part of the name before it. They end at the first byte that begins none.
pub(crate) fn steps(name: &[u8]) -> impl Iterator<Item = (&[u8], Step<'_>)> {
    let mut rest = name.get(BASE.len()..).unwrap_or_default();
    std::iter::from_fn(move || Some((&name[..name.len() - rest.len()], Step::take(&mut rest)?))).fuse()
}

/// The last of the [`steps`].
pub(crate) fn split(name: &[u8]) -> Option<(&[u8], Step<'_>)> {
    steps(name).last()
}

/// Checks the name of an edit. Returns its last step, and how many containers enclose its value.
pub(super) fn check(name: &[u8]) -> Result<(Step<'_>, usize), Malformed> {
    let (mut last, mut depth, mut canonical_len) = (None, 0, BASE.len());
    for (at, (_, step)) in steps(name).enumerate() {
        let may_follow = match (last, step) {
            (None, Step::Write(_)) => true,
            (_, Step::Top) => at == 1,
            (Some(Step::Suffix(_)), _) | (Some(Step::Write(_)), Step::Write(_)) => false,
            (Some(Step::Inserted(..)), _) => matches!(step, Step::Write(_)),
            _ => at > 1,
        };
        let is_valid = match step {
            Step::Member(member) => std::str::from_utf8(member).is_ok(),
            Step::Inserted(_, at) | Step::Suffix(at) => position::is_valid(at),
            Step::Write(_) | Step::Top | Step::Original(_) => true,
        };
        depth += usize::from(matches!(step, Step::Member(_) | Step::Original(_) | Step::Inserted(..)));
        require(may_follow && is_valid && depth <= MAX_DEPTH)?;
        (last, canonical_len) = (Some(step), canonical_len + step.after(&[]).len());
    }
    require(canonical_len == name.len())?;
    last.filter(|step| !matches!(step, Step::Write(_))).map(|step| (step, depth)).ok_or(Malformed)
}
