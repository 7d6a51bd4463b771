//! Reading a value, whatever its form.

use std::borrow::Cow;

use super::collection::Collection;
use super::node::{Large, Link, Ref};
use super::number::Number;
use super::packed::{self, Decoded, Shape};
use super::page::Cursor;
use super::text::Text;
use super::tree::Item;

/// The outermost level of a value.
#[derive(Clone, Copy)]
pub enum View<'a> {
    Null,
    Bool(bool),
    Number(Number),
    String(Str<'a>),
    Array(Container<'a>),
    Object(Container<'a>),
}

/// The types of JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Null,
    Bool,
    Number,
    String,
    Array,
    Object,
}

/// Whether `1` equals `1.0`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Numbers {
    ByValue,
    ByTypeAndValue,
    /// Floats may differ in their last bits, as the results of two parsers do.
    Rounded,
}

#[derive(Clone, Copy)]
pub enum Str<'a> {
    Packed(&'a [u8]),
    Chunked(&'a Text),
}

/// An array or an object.
#[derive(Clone, Copy)]
pub enum Container<'a> {
    Packed { shape: Shape, count: usize, body: &'a [u8] },
    Paged(&'a Collection<Link>),
}

impl<'a> Ref<'a> {
    #[inline]
    pub fn view(self) -> View<'a> {
        let (shape, container) = match self {
            Ref::Packed(bytes) => match packed::decode(bytes) {
                Decoded::Null => return View::Null,
                Decoded::Bool(value) => return View::Bool(value),
                Decoded::Number(number) => return View::Number(number),
                Decoded::String(text) => return View::String(Str::Packed(text)),
                Decoded::Container { shape, count, body } => (shape, Container::Packed { shape, count, body }),
            },
            Ref::Linked(large) => match &**large {
                Large::String(text) => return View::String(Str::Chunked(text)),
                Large::Collection(collection) => (collection.shape(), Container::Paged(collection)),
            },
        };
        if shape == Shape::Array { View::Array(container) } else { View::Object(container) }
    }

    pub fn kind(self) -> Kind {
        match self.view() {
            View::Null => Kind::Null,
            View::Bool(_) => Kind::Bool,
            View::Number(_) => Kind::Number,
            View::String(_) => Kind::String,
            View::Array(_) => Kind::Array,
            View::Object(_) => Kind::Object,
        }
    }

    /// The reply to `JSON.TYPE`.
    pub fn type_name(self) -> &'static str {
        match self.view() {
            View::Null => "null",
            View::Bool(_) => "boolean",
            View::Number(Number::Integer(_)) => "integer",
            View::Number(Number::Float(_)) => "number",
            View::String(_) => "string",
            View::Array(_) => "array",
            View::Object(_) => "object",
        }
    }

    /// The elements of an array or the members of an object.
    pub fn children(self) -> Option<Container<'a>> {
        if let View::Array(children) | View::Object(children) = self.view() { Some(children) } else { None }
    }

    /// The bytes of a string, or the children of a container; 0 for other values.
    pub fn length(self) -> usize {
        match self.view() {
            View::String(text) => text.len(),
            View::Array(children) | View::Object(children) => children.len(),
            _ => 0,
        }
    }

    /// Deep equality. The order of members does not matter.
    pub fn equals(self, other: Ref<'_>, numbers: Numbers) -> bool {
        match (self.view(), other.view()) {
            (View::Null, View::Null) => true,
            (View::Bool(a), View::Bool(b)) => a == b,
            (View::Number(a), View::Number(b)) if numbers == Numbers::ByValue => a.compare(b).is_eq(),
            (View::Number(Number::Float(a)), View::Number(Number::Float(b))) if numbers == Numbers::Rounded => {
                a.to_bits().abs_diff(b.to_bits()) <= 4
            }
            (View::Number(a), View::Number(b)) => a == b,
            (View::String(a), View::String(b)) => a.len() == b.len() && a.bytes() == b.bytes(),
            (View::Array(a), View::Array(b)) => {
                a.len() == b.len() && a.entries().zip(b.entries()).all(|((_, a), (_, b))| a.equals(b, numbers))
            }
            (View::Object(a), View::Object(b)) => {
                a.len() == b.len()
                    && a.entries().all(|(name, a)| b.member(name).is_some_and(|(_, b)| a.equals(b, numbers)))
            }
            _ => false,
        }
    }
}

impl<'a> Str<'a> {
    fn len(self) -> usize {
        match self {
            Str::Packed(text) => text.len(),
            Str::Chunked(text) => text.width(),
        }
    }

    pub fn for_each_chunk(self, mut visit: impl FnMut(&'a [u8])) {
        match self {
            Str::Packed(text) => visit(text),
            Str::Chunked(text) => text.chunks().for_each(visit),
        }
    }

    /// The whole string. It is copied only if it has several chunks.
    pub fn bytes(self) -> Cow<'a, [u8]> {
        let mut whole = Cow::Borrowed(&[][..]);
        self.for_each_chunk(|chunk| {
            if whole.is_empty() { whole = Cow::Borrowed(chunk) } else { whole.to_mut().extend_from_slice(chunk) }
        });
        whole
    }
}

impl<'a> Container<'a> {
    pub fn len(self) -> usize {
        match self {
            Container::Packed { count, .. } => count,
            Container::Paged(collection) => collection.len(),
        }
    }

    /// The names and values in order. An element's name is empty.
    pub fn entries(self) -> Entries<'a> {
        self.entries_from(0)
    }

    pub fn entries_from(self, at: usize) -> Entries<'a> {
        match self {
            Container::Packed { shape, body, .. } => {
                Entries { page: Cursor::new(shape, body, &[]).after(at), rest: None }
            }
            Container::Paged(collection) => {
                Entries { page: Cursor::new(collection.shape(), &[], &[]), rest: Some((collection, at)) }
            }
        }
    }

    pub fn get(self, at: usize) -> Option<Ref<'a>> {
        self.entries_from(at).next().map(|(_, value)| value)
    }

    /// The position and value of an object's member.
    pub fn member(self, name: &[u8]) -> Option<(usize, Ref<'a>)> {
        match self {
            Container::Packed { shape, body, .. } => Cursor::new(shape, body, &[]).member(name),
            Container::Paged(collection) => collection.member(name),
        }
    }
}

pub struct Entries<'a> {
    page: Cursor<'a, Link>,
    /// Where the next page starts.
    rest: Option<(&'a Collection<Link>, usize)>,
}

impl<'a> Iterator for Entries<'a> {
    type Item = (&'a [u8], Ref<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.page.next().or_else(|| {
            let (collection, at) = self.rest.as_mut()?;
            (self.page, *at) = collection.page_from(*at)?;
            self.page.next()
        })
    }
}
