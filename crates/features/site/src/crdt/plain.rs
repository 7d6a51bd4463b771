//! The state that most writes leave: a cell with one live write, under a head with one live write. It is read and
//! written without building a [`Root`] or a [`Cell`].
//!
//! In protocol 3, a message that has only such a cell has this after its header. No root begins with 0.
//!
//! ```text
//!   0  dot  kind created deadline             value…      a string, whose write is that of the head
//!   0  dot  kind created deadline  dot  name  value…      a field or a member
//! ```

use structures::varint;

use crate::crdt::codec::{self, Codec, Malformed, require};
use crate::crdt::head::KeyInfo;
use crate::crdt::stored::{self, GENERAL, ONE_WRITE, WITH_DEADLINE};
use crate::crdt::{Base, Cell, Dot, Kind, Root, Stamp, score_of};

/// The first byte after the header.
const PLAIN: u8 = 0;

/// A head with one write, which is live, in a root without a key tombstone.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PlainHead {
    pub dot: Dot,
    pub info: KeyInfo,
}

crate::crdt::codec!(PlainHead { dot, info });

impl PlainHead {
    /// The head after a `SET`.
    pub fn of_string(dot: Dot, deadline: Option<i64>) -> Self {
        PlainHead { dot, info: KeyInfo { kind: Kind::String, created: None, deadline } }
    }

    /// Takes a stored root of a collection that has such a head and nothing else.
    #[inline]
    fn of_collection(mut root: &[u8]) -> Option<Self> {
        let input = &mut root;
        let expect = |input: &mut &[u8], byte| input.split_off_first().filter(|it| **it == byte).map(drop);
        expect(input, GENERAL)?;
        Stamp::decode(input).ok()?;
        // One write, and that it is live.
        expect(input, 1)?;
        let dot = Dot::decode(input).ok()?;
        expect(input, 0)?;
        let info = KeyInfo::decode(input).ok()?;
        // A string without writes and increments.
        matches!(root, [0, 0]).then_some(PlainHead { dot, info })
    }
}

/// What a shadow holds about a cell that is plain or absent.
#[derive(Clone, Copy, Default)]
pub(crate) struct Held {
    pub head: Option<PlainHead>,
    pub dot: Option<Dot>,
    /// Its stamp in the change list.
    pub listed: Stamp,
}

impl Held {
    /// Reads the stored root of a string.
    #[inline]
    pub fn string(root: &[u8]) -> Option<Self> {
        let (&form @ (ONE_WRITE | WITH_DEADLINE), mut rest) = root.split_first()? else { return None };
        let (dot, listed) = stored::take_write(&mut rest).ok()?;
        let deadline = (form == WITH_DEADLINE).then(|| i64::decode(&mut rest)).transpose().ok()?;
        rest.is_empty().then_some(Held { head: Some(PlainHead::of_string(dot, deadline)), dot: Some(dot), listed })
    }

    /// Reads a stored root, and the stored cell of an element. Without one, an element that `exists` inherits.
    #[inline]
    pub fn element(mut root: &[u8], cell: Option<&[u8]>, exists: bool) -> Option<Self> {
        let base = Base::take(&mut root).ok()?;
        let head = Some(PlainHead::of_collection(root)?);
        match cell {
            Some([ONE_WRITE, rest @ ..]) => {
                let (dot, listed) = stored::take_write(&mut { rest }).ok()?;
                Some(Held { head, dot: Some(dot), listed })
            }
            Some(_) => None,
            None if exists => Some(Held { head, dot: base.dot, listed: base.listed }),
            None => Some(Held { head, ..Held::default() }),
        }
    }

    /// Whether a write replaces it without a trace, as one of the same writer does.
    pub fn yields_to(&self, dot: Dot) -> bool {
        self.dot.is_none_or(|old| old.writer == dot.writer && old.born < dot.born)
    }
}

/// A plain cell with its head.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Plain<'a> {
    pub head: PlainHead,
    /// The name of the cell; empty for a string.
    pub name: &'a [u8],
    pub dot: Dot,
    pub value: &'a [u8],
}

impl<'a> Plain<'a> {
    /// Appends it to the header of a message.
    #[inline]
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(PLAIN);
        self.head.encode(out);
        if self.head.info.kind != Kind::String {
            self.dot.encode(out);
            varint::write_bytes(out, self.name);
        }
        out.extend_from_slice(self.value);
    }

    /// Decodes and checks what follows a header; `None` if the message has the general form.
    #[inline]
    pub fn decode(rest: &'a [u8]) -> Result<Option<Self>, Malformed> {
        let Some((&PLAIN, mut input)) = rest.split_first() else { return Ok(None) };
        let head = PlainHead::decode(&mut input)?;
        let (dot, name) = match head.info.kind {
            Kind::String => (head.dot, &[][..]),
            _ => (Dot::decode(&mut input)?, codec::bytes(&mut input)?),
        };
        require(match head.info.kind {
            Kind::String => head.info.created.is_none(),
            kind if name.first() != Some(&(kind as u8)) => false,
            Kind::Set => input.is_empty(),
            Kind::SortedSet => score_of(input).is_some(),
            kind => kind == Kind::Hash,
        })?;
        Ok(Some(Plain { head, name, dot, value: input }))
    }

    /// Its root and its elements, for the general merge.
    pub fn expand(self) -> (Root, Vec<(&'a [u8], Cell)>) {
        let (mut root, mut elements) = (Root::default(), Vec::new());
        let cell = Cell::of_write(self.dot, self.value.to_vec());
        root.head.0.write(self.head.dot, self.head.info);
        match self.head.info.kind {
            Kind::String => root.string = cell,
            _ => elements.push((self.name, cell)),
        }
        (root, elements)
    }
}
