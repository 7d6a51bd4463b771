//! What one `SITE MERGE` carries: the root of a key and some of its cells, with their values.
//!
//! ```text
//!   version  sender  horizon  root  (name cell)…        names in ascending order
//! ```

use structures::varint;

use crate::codec::{self, Codec, Malformed, require};
use crate::{Cell, Kind, Root, Stamp, Writer, position};

const VERSION: u8 = 1;

/// A valid message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delta<'a> {
    /// The node that sent it.
    pub sender: Writer,
    /// The receiver once had every entry that was born before this. Only a stale sender sets it.
    pub horizon: Option<Stamp>,
    /// Its head has been written.
    pub root: Root,
    /// Each has a name that [`Kind::split_name`] accepts.
    pub elements: Vec<(&'a [u8], Cell)>,
}

impl<'a> Delta<'a> {
    /// Decodes and checks a message.
    pub fn parse(mut bytes: &'a [u8]) -> Result<Self, Malformed> {
        let input = &mut bytes;
        require(u8::decode(input)? == VERSION)?;
        let (sender, horizon, root) = (Writer::decode(input)?, Codec::decode(input)?, Root::decode(input)?);
        require(root.head.kind().is_some())?;
        let mut elements: Vec<(&[u8], Cell)> = Vec::new();
        while !input.is_empty() {
            let (name, cell) = (codec::bytes(input)?, Cell::decode(input)?);
            let (kind, element) = Kind::split_name(name).ok_or(Malformed)?;
            require(kind != Kind::List || position::is_valid(element))?;
            require(kind != Kind::Whole || element.is_empty())?;
            require(!cell.is_empty() && elements.last().is_none_or(|(last, _)| *last < name))?;
            cell.check(kind)?;
            if kind == Kind::Stream {
                crate::stream::Element::parse(element).ok_or(Malformed)?.check(&cell)?;
            }
            elements.push((name, cell));
        }
        Ok(Delta { sender, horizon, root, elements })
    }
}

/// Encodes a [`Delta`].
#[derive(Debug)]
pub struct DeltaWriter<'o>(&'o mut Vec<u8>);

impl<'o> DeltaWriter<'o> {
    /// Appends a message that has no elements yet.
    pub fn new(out: &'o mut Vec<u8>, sender: Writer, horizon: Option<Stamp>, root: &Root) -> Self {
        (VERSION, sender).encode(out);
        horizon.encode(out);
        root.encode(out);
        DeltaWriter(out)
    }

    /// Adds an element whose name is greater than those before it, and returns the size of the output.
    pub fn add(&mut self, name: &[u8], cell: &Cell) -> usize {
        varint::write_bytes(self.0, name);
        cell.encode(self.0);
        self.0.len()
    }
}
