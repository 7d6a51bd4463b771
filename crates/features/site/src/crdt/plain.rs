//! The states that most commands leave: one live write under a head that has one write, and such a key after a delete.
//! They are read and written without building a [`Root`] or a [`Cell`].
//!
//! A message about such a state has this after its header. No root begins with 0.
//!
//! ```text
//!   0  flags  head  [created]  [deadline]               value…     a string
//!   0  flags  head  [created]  [deadline]  [dot]  name  value…     a field or a member
//!   0  flags  head  [created]  [deadline]  [dot]                   a deleted key; `dot` is its key tombstone
//! ```
//!
//! `head` and `dot` lack their writers if both are the sender's.

use structures::varint;

use crate::crdt::codec::{self, Codec, Malformed, require};
use crate::crdt::head::{KeyInfo, WITH_CLEARED};
use crate::crdt::stored::{self, GENERAL, ONE_WRITE, WITH_DEADLINE};
use crate::crdt::{Base, Cell, Dot, Kind, Root, Stamp, Writer, score_of};

/// The first byte after the header.
const PLAIN: u8 = 0;

/// The flags. Their lowest bits are the kind.
const KIND: u8 = 3;
/// Without it, the dot is that of the head.
const HAS_DOT: u8 = 4;
const IS_DELETED: u8 = 8;
const HAS_DEADLINE: u8 = 16;
const HAS_CREATED: u8 = 32;
/// `created` is the stamp of the head.
const IS_IMPLICIT: u8 = 64;
const HAS_WRITERS: u8 = 128;

/// The only write of a head.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PlainHead {
    pub dot: Dot,
    pub info: KeyInfo,
}

#[inline]
fn expect(input: &mut &[u8], byte: u8) -> Option<()> {
    input.split_off_first().filter(|first| **first == byte).map(drop)
}

/// Takes the beginning of a register that has one write.
#[inline]
fn take_only_write(input: &mut &[u8], is_cancelled: bool) -> Option<Dot> {
    expect(input, 1)?;
    let dot = Dot::decode(input).ok()?;
    expect(input, is_cancelled.into()).map(|()| dot)
}

/// Takes what precedes the state of a stored root in the general form: its base, and its stamp in the change list.
#[inline]
fn take_listing(input: &mut &[u8]) -> Option<(Base, Stamp)> {
    let base = Base::take(input).ok()?;
    expect(input, GENERAL)?;
    Some((base, Stamp::decode(input).ok()?))
}

impl PlainHead {
    #[inline]
    fn take(input: &mut &[u8], is_cancelled: bool) -> Option<Self> {
        Some(PlainHead { dot: take_only_write(input, is_cancelled)?, info: KeyInfo::decode(input).ok()? })
    }
}

/// What a shadow holds about a cell that is plain or absent, or about all elements at once.
#[derive(Clone, Copy, Default)]
pub(crate) struct Held {
    pub head: Option<PlainHead>,
    pub dot: Option<Dot>,
    /// Its stamp in the change list.
    pub listed: Stamp,
    /// That of the base.
    base_listed: Stamp,
}

impl Held {
    /// Reads the stored root of a string.
    #[inline]
    pub fn string(root: &[u8]) -> Option<Self> {
        let (&form @ (ONE_WRITE | WITH_DEADLINE), mut rest) = root.split_first()? else { return None };
        let (dot, listed) = stored::take_write(&mut rest).ok()?;
        let deadline = if form == WITH_DEADLINE { Some(i64::decode(&mut rest).ok()?) } else { None };
        let head = Some(PlainHead { dot, info: KeyInfo { kind: Kind::String, created: None, deadline } });
        rest.is_empty().then_some(Held { head, dot: Some(dot), listed, base_listed: Stamp::NEVER })
    }

    /// Reads the stored root of a collection. The dot is that of its base.
    #[inline]
    pub fn collection(mut root: &[u8]) -> Option<Self> {
        let ((base, listed), head) = (take_listing(&mut root)?, Some(PlainHead::take(&mut root, false)?));
        // A string without writes and increments.
        matches!(root, [0, 0]).then_some(Held { head, dot: base.dot, listed, base_listed: base.listed })
    }

    /// Reads the stored cell of one of its elements. Without one, an element that `exists` inherits.
    #[inline]
    pub fn element(self, cell: Option<&[u8]>, exists: bool) -> Option<Self> {
        let (dot, listed) = match cell {
            Some([ONE_WRITE, rest @ ..]) => stored::take_write(&mut { rest }).ok().map(|(dot, at)| (Some(dot), at))?,
            Some(_) => return None,
            None if exists => (self.dot, self.base_listed),
            None => (None, Stamp::NEVER),
        };
        Some(Held { dot, listed, ..self })
    }

    /// Whether a write replaces it without a trace, as a later one of the same writer does.
    pub fn yields_to(&self, dot: Dot) -> bool {
        self.dot.is_none_or(|old| old.writer == dot.writer && old.born < dot.born)
    }

    /// Appends the stored root of the key after a delete. It must be a string or a whole collection.
    pub fn encode_deleted(&self, listed: Stamp, out: &mut Vec<u8>) {
        let Some((head, dot)) = self.head.zip(self.dot) else { return };
        let put_only_write = |dot: Dot, out: &mut Vec<u8>| {
            out.push(1);
            dot.encode(out);
            out.push(1);
        };
        Base { dot: None, listed: self.base_listed }.put(out);
        (GENERAL, listed).encode(out);
        if head.info.kind != Kind::String {
            out.extend_from_slice(WITH_CLEARED);
            (1u8, dot).encode(out);
        }
        put_only_write(head.dot, out);
        head.info.encode(out);
        match head.info.kind {
            Kind::String => put_only_write(dot, out),
            _ => out.push(0),
        }
        out.push(0);
    }
}

/// A message about one write, or about the delete of a key that had only one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Plain<'a> {
    pub head: PlainHead,
    /// The name of the cell; empty for a string and for a delete.
    pub name: &'a [u8],
    pub dot: Dot,
    /// `None` if the key was deleted.
    pub value: Option<&'a [u8]>,
}

impl<'a> Plain<'a> {
    /// Reads a stored root that [`Held::encode_deleted`] could have written, and when it was listed.
    #[inline]
    pub fn deleted(mut root: &[u8]) -> Option<(Self, Stamp)> {
        // With a base the key exists, because its elements were concurrent with the delete.
        let ((Base { dot: None, .. }, listed), mut cleared) = (take_listing(&mut root)?, None) else { return None };
        if let Some(rest) = root.strip_prefix(WITH_CLEARED) {
            root = rest;
            expect(&mut root, 1)?;
            cleared = Some(Dot::decode(&mut root).ok()?);
        }
        let head = PlainHead::take(&mut root, true)?;
        let dot = match (head.info, cleared) {
            (KeyInfo { kind: Kind::String, created: None, .. }, None) => {
                take_only_write(&mut root, true).filter(|dot| *dot == head.dot)?
            }
            (KeyInfo { kind: Kind::Hash | Kind::Set | Kind::SortedSet, .. }, Some(dot)) => {
                expect(&mut root, 0).map(|()| dot)?
            }
            _ => return None,
        };
        // No increments.
        matches!(root, [0]).then_some((Plain { head, name: &[], dot, value: None }, listed))
    }

    /// Appends it to the header of a message.
    #[inline]
    pub fn encode(&self, sender: Writer, out: &mut Vec<u8>) {
        let PlainHead { dot: head, info: KeyInfo { kind, created, deadline } } = self.head;
        let (is_implicit, has_writers) =
            (created == Some(head.born), head.writer != sender || self.dot.writer != sender);
        let (created, flag) = (created.filter(|_| !is_implicit), |flag, is_set| if is_set { flag } else { 0 });
        let flags = flag(IS_DELETED, self.value.is_none())
            | flag(HAS_DOT, self.dot != head)
            | flag(HAS_DEADLINE, deadline.is_some())
            | flag(HAS_CREATED, created.is_some())
            | flag(IS_IMPLICIT, is_implicit)
            | flag(HAS_WRITERS, has_writers);
        let put = |dot: Dot, out: &mut Vec<u8>| if has_writers { dot.encode(out) } else { dot.born.encode(out) };
        out.extend_from_slice(&[PLAIN, kind as u8 | flags]);
        put(head, out);
        created.iter().for_each(|created| created.encode(out));
        deadline.iter().for_each(|deadline| deadline.encode(out));
        if self.dot != head {
            put(self.dot, out);
        }
        if !self.name.is_empty() {
            varint::write_bytes(out, self.name);
        }
        out.extend_from_slice(self.value.unwrap_or_default());
    }

    /// Decodes and checks what follows a header; `None` if the message has the general form.
    #[inline(always)]
    pub fn decode(sender: Writer, message: &'a [u8]) -> Result<Option<Self>, Malformed> {
        let Some((&[PLAIN, flags], mut rest)) = message.split_first_chunk() else { return Ok(None) };
        let (input, has) = (&mut rest, |flag| flags & flag != 0);
        let take = |input: &mut &[u8]| -> Result<Dot, Malformed> {
            let born = Stamp::decode(input)?;
            Ok(Dot { born, writer: if has(HAS_WRITERS) { Writer::decode(input)? } else { sender } })
        };
        let kind = [Kind::String, Kind::Hash, Kind::Set, Kind::SortedSet][usize::from(flags & KIND)];
        let head = take(input)?;
        let created =
            if has(HAS_CREATED) { Some(Stamp::decode(input)?) } else { has(IS_IMPLICIT).then_some(head.born) };
        let deadline = if has(HAS_DEADLINE) { Some(i64::decode(input)?) } else { None };
        let dot = if has(HAS_DOT) { take(input)? } else { head };
        let name = if kind == Kind::String || has(IS_DELETED) { &[] } else { codec::bytes(input)? };
        require(match kind {
            Kind::String if created.is_some() || dot != head => false,
            _ if has(IS_DELETED) => rest.is_empty(),
            Kind::String => true,
            _ if name.first() != Some(&(kind as u8)) => false,
            Kind::Set => rest.is_empty(),
            _ => kind == Kind::Hash || score_of(rest).is_some(),
        })?;
        let head = PlainHead { dot: head, info: KeyInfo { kind, created, deadline } };
        Ok(Some(Plain { head, name, dot, value: (!has(IS_DELETED)).then_some(rest) }))
    }

    /// Its root and its elements.
    #[inline]
    pub fn expand(self) -> (Root, Vec<(&'a [u8], Cell)>) {
        let (mut root, mut elements) = (Root::default(), Vec::new());
        let cell = || Cell::of_write(self.dot, self.value.unwrap_or_default().to_vec());
        root.head.0.write(self.head.dot, self.head.info);
        match (self.head.info.kind, self.value) {
            (Kind::String, _) => root.string = cell(),
            (_, Some(_)) => elements.push((self.name, cell())),
            (_, None) => root.cleared.add(self.dot),
        }
        if self.value.is_none() {
            root.head.cancel();
            root.string.cancel();
        }
        (root, elements)
    }
}
