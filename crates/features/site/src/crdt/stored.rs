//! Roots and cells as a shadow stores them. The value of a [plain](Cell::is_plain) cell is left out: the key has it.
//!
//! ```text
//!   0 dot delay             one write; of a root, by a SET without a deadline       13 to 15 bytes
//!   1 dot delay deadline    a root after a SET with a deadline
//!   2 listed state          anything else
//! ```
//!
//! `delay` is how long after the write the cell was listed.

use crate::crdt::codec::{Codec, Malformed};
use crate::crdt::head::KeyInfo;
use crate::crdt::register::Write;
use crate::crdt::{Cell, Dot, Kind, Root, Stamp};

const ONE_WRITE: u8 = 0;
const WITH_DEADLINE: u8 = 1;
const GENERAL: u8 = 2;

/// A root or a cell, and when it last entered this node's change list.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Stored<T> {
    /// The root or the cell.
    pub state: T,
    /// Its stamp in the change list.
    pub listed: Stamp,
}

/// The dot of a cell that has one live write and nothing else.
fn only_write(cell: &Cell, listed: Stamp) -> Option<Dot> {
    match cell.writes.all() {
        _ if cell.has_attributes() => None,
        [write] if !write.is_cancelled && cell.counter.is_empty() && write.dot.born <= listed => Some(write.dot),
        _ => None,
    }
}

fn encode_write(out: &mut Vec<u8>, form: u8, dot: Dot, listed: Stamp) {
    out.push(form);
    (dot, listed.0 - dot.born.0).encode(out);
}

fn decode_write(input: &mut &[u8]) -> Result<(Dot, Stored<Cell>), Malformed> {
    let (dot, delay) = <(Dot, u64)>::decode(input)?;
    let mut state = Cell::default();
    state.write(dot, Vec::new());
    Ok((dot, Stored { state, listed: Stamp(dot.born.0.saturating_add(delay)).min(Stamp::END) }))
}

impl Stored<Cell> {
    /// Appends the cell that has this name, with its value if the key does not have that.
    pub fn encode_as(&self, name: &[u8], out: &mut Vec<u8>) {
        if !self.state.keeps_value(name) {
            return self.encode(out);
        }
        (GENERAL, self.listed).encode(out);
        self.state.encode(out);
    }

    /// Decodes a cell, and keeps at most so many bytes of each value.
    pub(crate) fn decode_with(input: &mut &[u8], max_bytes: usize) -> Result<Self, Malformed> {
        match u8::decode(input)? {
            ONE_WRITE => decode_write(input).map(|(_, stored)| stored),
            GENERAL => Ok(Stored { listed: Stamp::decode(input)?, state: Cell::decode_with(input, max_bytes)? }),
            _ => Err(Malformed),
        }
    }
}

impl Codec for Stored<Cell> {
    fn encode(&self, out: &mut Vec<u8>) {
        if let Some(dot) = only_write(&self.state, self.listed) {
            return encode_write(out, ONE_WRITE, dot, self.listed);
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
        let Root { head, string } = &self.state;
        if let [Write { dot, is_cancelled: false, content, .. }] = head.0.all()
            && let KeyInfo { kind: Kind::String, created: None, deadline } = content
            && only_write(string, self.listed) == Some(*dot)
        {
            encode_write(out, if deadline.is_some() { WITH_DEADLINE } else { ONE_WRITE }, *dot, self.listed);
            return deadline.iter().for_each(|deadline| deadline.encode(out));
        }
        (GENERAL, self.listed).encode(out);
        self.state.encode_with(out, !string.is_plain());
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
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
