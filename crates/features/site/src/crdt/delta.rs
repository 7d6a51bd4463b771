//! What one `SITE MERGE` carries: the root of a key and some of its cells, with their values.
//!
//! ```text
//!   1  sender  horizon                       root  (name cell)…        names in ascending order
//!   2  sender  horizon  direct  patch        root  (name cell)…
//!   3  sender  horizon  direct  patch  base  root  (name cell)…
//! ```
//!
//! A single write has a shorter form in place of the root and its cell: see `plain.rs`.

use structures::varint;

use crate::crdt::codec::{self, Codec, Malformed, require};
use crate::crdt::patch::Patch;
use crate::crdt::plain::Plain;
use crate::crdt::{Cell, Dot, Kind, Root, Stamp, Writer, position};

/// What a message says apart from its cells.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Header {
    /// The node that sent it.
    pub sender: Writer,
    /// The receiver once had every entry that was born before this. Only a stale sender sets it.
    pub horizon: Option<Stamp>,
    /// The sender's clock, if it sends these cells to all other sites itself.
    pub direct: Option<Stamp>,
    /// Takes the place of the string's value.
    pub patch: Option<Patch>,
    /// The write that elements inherit at the sender, if the message has all cells of the key.
    pub base: Option<Dot>,
}

impl Header {
    /// Whether a message has a valid header with a patch.
    pub(crate) fn has_patch(mut message: &[u8]) -> bool {
        message.first() != Some(&1) && Header::decode(&mut message).is_ok_and(|header| header.patch.is_some())
    }

    /// Whether the short form of `plain.rs` may follow it.
    pub(crate) fn is_plain(&self) -> bool {
        self.horizon.is_none() && self.patch.is_none() && self.base.is_none()
    }
}

impl Codec for Header {
    #[inline]
    fn encode(&self, out: &mut Vec<u8>) {
        let is_extended = self.direct.is_some() || self.patch.is_some() || self.base.is_some();
        (1 + u8::from(is_extended) + u8::from(self.base.is_some()), (self.sender, self.horizon)).encode(out);
        if is_extended {
            self.direct.encode(out);
            self.patch.encode(out);
        }
        self.base.iter().for_each(|base| base.encode(out));
    }

    #[inline]
    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (version, (sender, horizon)) = <(u8, _)>::decode(input)?;
        let (direct, patch) = match version {
            1 => (None, None),
            2 | 3 => Codec::decode(input)?,
            _ => return Err(Malformed),
        };
        let base = (version == 3).then(|| Dot::decode(input)).transpose()?;
        Ok(Header { sender, horizon, direct, patch, base })
    }
}

/// A valid message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delta<'a> {
    /// With a patch, the root is that of a plain string whose value is left empty.
    pub header: Header,
    /// Its head has been written.
    pub root: Root,
    /// Each has a name that [`Kind::split_name`] accepts.
    pub elements: Vec<(&'a [u8], Cell)>,
}

impl<'a> Delta<'a> {
    /// Decodes and checks a message.
    pub fn parse(mut bytes: &'a [u8]) -> Result<Self, Malformed> {
        let input = &mut bytes;
        let header = Header::decode(input)?;
        if let Some((root, elements)) = Plain::decode(header.sender, input)?.map(Plain::expand) {
            return require(header.is_plain()).map(|()| Delta { header, root, elements });
        }
        let root = Root::decode(input)?;
        let lacks_value = || root.string.is_plain() && root.string.values().all(<[u8]>::is_empty);
        require(header.patch.is_none() || root.head.kind() == Some(Kind::String) && lacks_value())?;
        require(root.head.kind().is_some())?;
        let mut elements: Vec<(&[u8], Cell)> = Vec::new();
        while !input.is_empty() {
            let (name, cell) = (codec::bytes(input)?, Cell::decode(input)?);
            let (kind, element) = Kind::split_name(name).ok_or(Malformed)?;
            require(kind != Kind::List || position::is_valid(element))?;
            require(!cell.is_empty() && elements.last().is_none_or(|(last, _)| *last < name))?;
            cell.check(kind)?;
            if kind == Kind::Whole {
                crate::crdt::json::check(name, &cell)?;
            }
            if kind == Kind::Stream {
                crate::crdt::stream::Element::parse(element).ok_or(Malformed)?.check(&cell)?;
            }
            elements.push((name, cell));
        }
        Ok(Delta { header, root, elements })
    }
}

/// Encodes a [`Delta`].
#[derive(Debug)]
pub struct DeltaWriter<'o>(&'o mut Vec<u8>);

impl<'o> DeltaWriter<'o> {
    /// Appends a message that has no elements yet.
    pub fn new(out: &'o mut Vec<u8>, header: &Header, root: &Root) -> Self {
        header.encode(out);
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
