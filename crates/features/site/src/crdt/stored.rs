//! Roots and cells as a shadow stores them. The value of a [plain](Cell::is_plain) cell is left out: the key has it.
//!
//! ```text
//!   0 dot delay             one write; of a root, by a SET without a deadline       13 to 15 bytes
//!   1 dot delay deadline    a root after a SET with a deadline
//!   2 listed state          anything else
//!   3 listed dot root       a root in one of these forms, after the base of its elements
//!   4 root                  the root of a JSON document that release 0.6.0 would misread
//!   5 rank cell             a member that was removed from a JSON document
//!   6, 7                    no cell, but a page of them
//! ```
//!
//! `delay` is how long after the write the cell was listed.

use crate::crdt::codec::{Codec, Malformed};
use crate::crdt::head::KeyInfo;
use crate::crdt::register::Write;
use crate::crdt::{Cell, Dot, Kind, Root, Stamp};

pub(super) const ONE_WRITE: u8 = 0;
pub(super) const WITH_DEADLINE: u8 = 1;
pub(super) const GENERAL: u8 = 2;
const WITH_BASE: u8 = 3;
pub(crate) const FOLDED: u8 = keyspace::shadow::FOLDED;
const WITH_RANK: u8 = 5;

/// A root or a cell, and when it last entered this node's change list.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Stored<T> {
    /// The root or the cell.
    pub state: T,
    /// Its stamp in the change list.
    pub listed: Stamp,
}

/// The write that the elements without a cell have, and when it entered the change list.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Base {
    /// `None` if no element inherits.
    pub dot: Option<Dot>,
    /// It outlasts the dot, so that the change of the next base replaces this one.
    pub listed: Stamp,
}

impl Base {
    /// The cell of an element that inherits.
    pub fn cell(self) -> Option<Stored<Cell>> {
        Some(Stored { state: Cell::of_write(self.dot?, Vec::new()), listed: self.listed })
    }

    /// Appends it, if there is one. The root follows.
    pub fn put(self, out: &mut Vec<u8>) {
        if self != Base::default() {
            (WITH_BASE, (self.listed, self.dot)).encode(out);
        }
    }

    /// Takes it from the front of a stored root.
    #[inline]
    pub fn take(input: &mut &[u8]) -> Result<Base, Malformed> {
        *input = input.strip_prefix(&[FOLDED]).unwrap_or(input);
        let Some(rest) = input.strip_prefix(&[WITH_BASE]) else { return Ok(Base::default()) };
        *input = rest;
        Codec::decode(input).map(|(listed, dot)| Base { dot, listed })
    }
}

fn only_write(cell: &Cell, listed: Stamp) -> Option<Dot> {
    cell.only_live_write().filter(|dot| dot.born <= listed)
}

/// Appends a cell that has one write, or the root of such a string. The write is not after `listed`.
#[inline]
pub(crate) fn encode_write(out: &mut Vec<u8>, dot: Dot, deadline: Option<i64>, listed: Stamp) {
    out.push(if deadline.is_some() { WITH_DEADLINE } else { ONE_WRITE });
    (dot, listed.0 - dot.born.0).encode(out);
    deadline.iter().for_each(|deadline| deadline.encode(out));
}

/// Takes the dot and the delay, and returns the dot and when it was listed.
#[inline]
pub(super) fn take_write(input: &mut &[u8]) -> Result<(Dot, Stamp), Malformed> {
    let (dot, delay) = <(Dot, u64)>::decode(input)?;
    Ok((dot, Stamp(dot.born.0.saturating_add(delay)).min(Stamp::END)))
}

#[inline]
fn decode_write(input: &mut &[u8]) -> Result<(Dot, Stored<Cell>), Malformed> {
    let (dot, listed) = take_write(input)?;
    Ok((dot, Stored { state: Cell::of_write(dot, Vec::new()), listed }))
}

impl Stored<Cell> {
    /// Appends the cell that has this name, with its value if the key does not have that.
    pub fn encode_as(&self, name: &[u8], out: &mut Vec<u8>) {
        if !self.state.keeps_value(name) {
            return self.encode(out);
        }
        self.state.rank.into_iter().for_each(|rank| (WITH_RANK, rank).encode(out));
        (GENERAL, self.listed).encode(out);
        self.state.encode(out);
    }

    /// Decodes a cell, and keeps at most so many bytes of each value.
    pub(crate) fn decode_with(input: &mut &[u8], max_bytes: usize) -> Result<Self, Malformed> {
        match u8::decode(input)? {
            ONE_WRITE => decode_write(input).map(|(_, stored)| stored),
            GENERAL => Ok(Stored { listed: Stamp::decode(input)?, state: Cell::decode_with(input, max_bytes)? }),
            WITH_RANK => {
                let (rank, (GENERAL, listed)) = <(u32, (u8, Stamp))>::decode(input)? else { return Err(Malformed) };
                Ok(Stored { listed, state: Cell { rank: Some(rank), ..Cell::decode_with(input, max_bytes)? } })
            }
            _ => Err(Malformed),
        }
    }
}

impl Codec for Stored<Cell> {
    fn encode(&self, out: &mut Vec<u8>) {
        if let Some(dot) = only_write(&self.state, self.listed) {
            return encode_write(out, dot, None, self.listed);
        }
        (GENERAL, self.listed).encode(out);
        self.state.encode_with(out, !self.state.is_plain());
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        Self::decode_with(input, usize::MAX)
    }
}

impl Codec for Stored<Root> {
    fn encode(&self, out: &mut Vec<u8>) {
        let Root { head, string, cleared } = &self.state;
        if let [Write { dot, is_cancelled: false, content, .. }] = head.0.all()
            && let KeyInfo { kind: Kind::String, created: None, deadline } = content
            && only_write(string, self.listed) == Some(*dot)
            && cleared.is_empty()
        {
            return encode_write(out, *dot, *deadline, self.listed);
        }
        (GENERAL, self.listed).encode(out);
        self.state.encode_with(out, !string.is_plain());
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        Base::take(input)?;
        match u8::decode(input)? {
            form @ (ONE_WRITE | WITH_DEADLINE) => {
                let (dot, Stored { state: string, listed }) = decode_write(input)?;
                let mut state = Root { string, ..Root::default() };
                state.head.create(dot, Kind::String, (form == WITH_DEADLINE).then(|| i64::decode(input)).transpose()?);
                Ok(Stored { state, listed })
            }
            GENERAL => Ok(Stored { listed: Stamp::decode(input)?, state: Root::decode(input)? }),
            _ => Err(Malformed),
        }
    }
}
