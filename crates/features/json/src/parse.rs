//! From JSON text to the stored form. `serde_json` reads the text, and a visitor packs each value as it arrives.
//!
//! The open containers share one buffer. A container that outgrows the packed form moves its entries from there into pages.

use std::fmt;
use std::sync::Arc;

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use structures::varint;

use crate::store::packed::{self, HEADER, LINK, MAX_BYTES, Shape};
use crate::store::{Collection, Cursor, Large, Link, MAX_DEPTH, Node, Number, Page};

/// A value from a client or a file.
pub struct Parsed {
    pub value: Node,
    /// How deep its containers nest; 0 for a scalar.
    pub depth: usize,
}

/// Parses one JSON value. Of two members with one name, the first keeps its position and gets the second's value.
pub fn parse(text: &[u8]) -> Result<Parsed, serde_json::Error> {
    let mut input = serde_json::Deserializer::from_slice(text);
    // Its own limit is one level below ours.
    input.disable_recursion_limit();
    let mut builder =
        Builder { bytes: Vec::with_capacity(text.len().min(2 * MAX_BYTES) + HEADER), depth: 0, deepest: 0 };
    let link = (&mut builder).deserialize(&mut input)?;
    input.end()?;
    Ok(Parsed { value: builder.take(0, link), depth: builder.deepest })
}

/// A visit appends a packed value to `bytes`, or returns a large one.
struct Builder {
    bytes: Vec<u8>,
    depth: usize,
    deepest: usize,
}

/// A container whose end has not been read.
struct Open {
    shape: Shape,
    /// Where its entries start in the buffer.
    start: usize,
    /// The entries in the buffer, and their large values.
    count: usize,
    links: Vec<Link>,
    /// The entries before those.
    pages: Option<Collection<Link>>,
}

impl Builder {
    /// Removes the value that was just visited, which starts at `start`.
    fn take(&mut self, start: usize, link: Option<Link>) -> Node {
        let value = link.map_or_else(|| Node::Packed(self.bytes[start..].into()), Node::Linked);
        self.bytes.truncate(start);
        value
    }

    fn open<E: de::Error>(&mut self, shape: Shape) -> Result<Open, E> {
        if self.depth == MAX_DEPTH {
            return Err(E::custom("recursion limit exceeded"));
        }
        self.depth += 1;
        self.deepest = self.deepest.max(self.depth);
        self.bytes.extend_from_slice(&[0; HEADER]);
        Ok(Open { shape, start: self.bytes.len(), count: 0, links: Vec::new(), pages: None })
    }

    /// Counts the value that was just visited as an entry.
    #[inline]
    fn add(&mut self, open: &mut Open, link: Option<Link>) {
        if let Some(link) = link {
            self.bytes.push(LINK);
            open.links.push(link);
        }
        open.count += 1;
        let bytes = self.bytes.len() - open.start;
        if !open.shape.fits(open.count, bytes) && Page::<Link>::is_complete(open.shape, open.count, bytes) {
            self.flush(open);
        }
    }

    fn flush<'o>(&mut self, open: &'o mut Open) -> &'o mut Collection<Link> {
        let page = Page::new(open.shape, open.count, &self.bytes[open.start..], std::mem::take(&mut open.links));
        self.bytes.truncate(open.start);
        open.count = 0;
        let pages = open.pages.get_or_insert_with(|| Collection::new(open.shape));
        pages.push_page(page);
        pages
    }

    fn close(&mut self, mut open: Open) -> Option<Link> {
        self.depth -= 1;
        let bytes = self.bytes.len() - open.start;
        if open.pages.is_none() && open.links.is_empty() && open.shape.fits(open.count, bytes) {
            let header = open.shape.header(open.count, bytes);
            self.bytes[open.start - HEADER..open.start].copy_from_slice(&header);
            return None;
        }
        self.flush(&mut open);
        self.bytes.truncate(open.start - HEADER);
        open.pages.map(|pages| Arc::new(Large::Collection(pages)))
    }

    /// The position of an earlier member with the name that was just visited, which starts at `start`.
    fn earlier_member(&self, open: &Open, start: usize) -> Option<usize> {
        let name = varint::read_bytes(&mut &self.bytes[start..])?;
        match Cursor::new(Shape::Object, &self.bytes[open.start..start], &open.links).member(name) {
            Some((at, _)) => Some(open.pages.as_ref().map_or(0, Collection::len) + at),
            None => open.pages.as_ref()?.member(name).map(|(at, _)| at),
        }
    }

    #[inline]
    fn number<E>(&mut self, number: Number) -> Result<Option<Link>, E> {
        packed::write_number(&mut self.bytes, number);
        Ok(None)
    }
}

impl<'de> DeserializeSeed<'de> for &mut Builder {
    type Value = Option<Link>;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Self::Value, D::Error> {
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Builder {
    type Value = Option<Link>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        self.bytes.push(packed::NULL);
        Ok(None)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Self::Value, E> {
        self.bytes.push(packed::boolean(value));
        Ok(None)
    }

    fn visit_i64<E>(self, value: i64) -> Result<Self::Value, E> {
        self.number(Number::Integer(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Self::Value, E> {
        self.number(Number::Integer(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Self::Value, E> {
        self.number(Number::Float(value))
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        if text.len() > MAX_BYTES {
            return Ok(Some(Large::string(text.as_bytes())));
        }
        packed::write_string(&mut self.bytes, text.as_bytes());
        Ok(None)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut open = self.open::<A::Error>(Shape::Array)?;
        while let Some(link) = elements.next_element_seed(&mut *self)? {
            self.add(&mut open, link);
        }
        Ok(self.close(open))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut open = self.open::<A::Error>(Shape::Object)?;
        loop {
            let start = self.bytes.len();
            if members.next_key_seed(Name(&mut self.bytes))?.is_none() {
                return Ok(self.close(open));
            }
            if let Some(at) = self.earlier_member(&open, start) {
                self.bytes.truncate(start);
                let link = members.next_value_seed(&mut *self)?;
                let value = self.take(start, link);
                self.flush(&mut open).update(at, |old| *old = value);
            } else {
                let link = members.next_value_seed(&mut *self)?;
                self.add(&mut open, link);
            }
        }
    }
}

/// Appends a member's name.
struct Name<'a>(&'a mut Vec<u8>);

impl<'de> DeserializeSeed<'de> for Name<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<(), D::Error> {
        input.deserialize_str(self)
    }
}

impl Visitor<'_> for Name<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<(), E> {
        varint::write_bytes(self.0, name.as_bytes());
        Ok(())
    }
}
