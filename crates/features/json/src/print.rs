//! From the stored form to JSON text, as Redis spells it.

use value::extension::Parts;

use crate::store::packed::Shape;
use crate::store::{Entries, Number, Ref, View};

/// The length of each part of a [`Streamed`] text but the last.
pub const PART_BYTES: usize = 256 * 1024;

/// The options of `JSON.GET`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Layout<'a> {
    pub indent: &'a [u8],
    pub newline: &'a [u8],
    pub space: &'a [u8],
}

/// A value without white space.
pub fn compact(value: Ref<'_>) -> Vec<u8> {
    let mut printer = Printer::new(Layout::default(), value.memory() + value.memory() / 4 + 16);
    printer.value(value);
    printer.text
}

/// Writes text, or only measures it.
pub struct Printer<'a> {
    layout: Layout<'a>,
    depth: usize,
    /// Complete only if `len` is at most `kept`.
    pub text: Vec<u8>,
    /// The length of the text, or some length above `measured`.
    pub len: usize,
    kept: usize,
    measured: usize,
}

impl<'a> Printer<'a> {
    pub fn new(layout: Layout<'a>, capacity: usize) -> Self {
        Printer { layout, depth: 0, text: Vec::with_capacity(capacity), len: 0, kept: usize::MAX, measured: usize::MAX }
    }

    /// A printer that keeps at most `kept` bytes, and stops after `measured`.
    pub fn bounded(layout: Layout<'a>, kept: usize, measured: usize) -> Self {
        Printer { kept, measured, ..Printer::new(layout, 256) }
    }

    pub fn value(&mut self, value: Ref<'_>) {
        match value.view() {
            View::Null => self.put(b"null"),
            View::Bool(true) => self.put(b"true"),
            View::Bool(false) => self.put(b"false"),
            View::Number(Number::Integer(integer)) => self.put(itoa::Buffer::new().format(integer).as_bytes()),
            View::Number(Number::Float(float)) => self.put(ryu::Buffer::new().format_finite(float).as_bytes()),
            View::String(text) => {
                self.put(b"\"");
                text.for_each_chunk(|chunk| self.escaped(chunk));
                self.put(b"\"");
            }
            View::Array(elements) => self.container(Shape::Array, elements.entries(), Self::value),
            View::Object(members) => self.container(Shape::Object, members.entries(), Self::value),
        }
    }

    /// Writes an array of values.
    pub fn array(&mut self, values: &[Ref<'_>]) {
        self.container(Shape::Array, values.iter().map(|value| (&[][..], *value)), Self::value);
    }

    /// Writes an array or an object, with `write` for each value.
    pub fn container<'n, T>(
        &mut self,
        shape: Shape,
        entries: impl Iterator<Item = (&'n [u8], T)>,
        mut write: impl FnMut(&mut Self, T),
    ) {
        self.put(if shape == Shape::Array { b"[" } else { b"{" });
        self.depth += 1;
        let mut is_empty = true;
        for (name, value) in entries {
            if self.len > self.measured {
                break;
            }
            self.entry(shape, name, std::mem::take(&mut is_empty));
            write(self, value);
        }
        self.depth -= 1;
        if !is_empty {
            self.line();
        }
        self.put(if shape == Shape::Array { b"]" } else { b"}" });
    }

    /// Writes what precedes a value in a container.
    #[inline]
    fn entry(&mut self, shape: Shape, name: &[u8], is_first: bool) {
        if !is_first {
            self.put(b",");
        }
        self.line();
        if shape == Shape::Object {
            self.put(b"\"");
            self.escaped(name);
            self.put(b"\":");
            self.put(self.layout.space);
        }
    }

    #[inline]
    fn line(&mut self) {
        self.put(self.layout.newline);
        if !self.layout.indent.is_empty() {
            (0..self.depth).for_each(|_| self.put(self.layout.indent));
        }
    }

    fn escaped(&mut self, mut text: &[u8]) {
        while let Some(at) = first_to_escape(text) {
            self.put(&text[..at]);
            match text[at] {
                b'"' => self.put(b"\\\""),
                b'\\' => self.put(b"\\\\"),
                0x08 => self.put(b"\\b"),
                0x0c => self.put(b"\\f"),
                b'\n' => self.put(b"\\n"),
                b'\r' => self.put(b"\\r"),
                b'\t' => self.put(b"\\t"),
                byte => self.put(&[
                    b'\\',
                    b'u',
                    b'0',
                    b'0',
                    b'0' + (byte >> 4),
                    b"0123456789abcdef"[usize::from(byte & 15)],
                ]),
            }
            text = &text[at + 1..];
        }
        self.put(text);
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.len += bytes.len();
        if !bytes.is_empty() && self.len <= self.kept {
            self.text.extend_from_slice(bytes);
        }
    }
}

/// The text of [`compact`], in parts.
pub struct Streamed<'a> {
    root: Ref<'a>,
    /// Its text starts with the part that was returned last.
    printer: Printer<'a>,
    /// The length of that part; `None` before the first.
    returned: Option<usize>,
    /// The large values that have been begun, the innermost last.
    open: Vec<Open<'a>>,
}

enum Open<'a> {
    Container { shape: Shape, rest: Entries<'a>, has_entry: bool },
    String(std::vec::IntoIter<&'a [u8]>),
}

impl<'a> Streamed<'a> {
    pub fn new(root: Ref<'a>) -> Self {
        let bytes = root.memory().min(PART_BYTES);
        let printer = Printer::new(Layout::default(), bytes + bytes / 4 + 16);
        Streamed { root, printer, returned: None, open: Vec::new() }
    }

    /// Writes a small value, or the start of a large one.
    fn begin(&mut self, value: Ref<'a>) {
        let (start, open): (&[u8], _) = match (value, value.view()) {
            (Ref::Linked(_), View::Array(all)) => {
                (b"[", Open::Container { shape: Shape::Array, rest: all.entries(), has_entry: false })
            }
            (Ref::Linked(_), View::Object(all)) => {
                (b"{", Open::Container { shape: Shape::Object, rest: all.entries(), has_entry: false })
            }
            (Ref::Linked(_), View::String(text)) => {
                let mut slices = Vec::new();
                text.for_each_chunk(|chunk| slices.extend(chunk.chunks(PART_BYTES / 8)));
                (b"\"", Open::String(slices.into_iter()))
            }
            _ => return self.printer.value(value),
        };
        self.printer.put(start);
        self.open.push(open);
    }

    /// Writes a little more. Returns false at the end.
    fn advance(&mut self) -> bool {
        let end: &[u8] = match self.open.last_mut() {
            None => return false,
            Some(Open::String(rest)) => match rest.next() {
                None => b"\"",
                Some(slice) => {
                    self.printer.escaped(slice);
                    return true;
                }
            },
            Some(Open::Container { shape, rest, has_entry }) => match rest.next() {
                None if *shape == Shape::Array => b"]",
                None => b"}",
                Some((name, value)) => {
                    self.printer.entry(*shape, name, !std::mem::replace(has_entry, true));
                    self.begin(value);
                    return true;
                }
            },
        };
        self.printer.put(end);
        self.open.pop();
        true
    }
}

impl Parts for Streamed<'_> {
    fn next_part(&mut self) -> Option<&[u8]> {
        match self.returned {
            Some(len) => drop(self.printer.text.drain(..len)),
            None => self.begin(self.root),
        }
        while self.printer.text.len() < PART_BYTES && self.advance() {}
        let len = *self.returned.insert(self.printer.text.len().min(PART_BYTES));
        (len > 0).then(|| &self.printer.text[..len])
    }

    fn rewind(&mut self) {
        self.printer.text.clear();
        self.open.clear();
        self.returned = None;
    }
}

fn first_to_escape(text: &[u8]) -> Option<usize> {
    let is_special = |byte: u8| (byte < 0x20) | (byte == b'"') | (byte == b'\\');
    // A block without branches compiles to vector instructions.
    let is_plain = |block: &&[u8; 16]| !block.iter().fold(false, |any, byte| any | is_special(*byte));
    let plain = 16 * text.as_chunks::<16>().0.iter().take_while(is_plain).count();
    text[plain..].iter().position(|byte| is_special(*byte)).map(|at| plain + at)
}
