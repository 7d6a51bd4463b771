//! From the stored form to JSON text, as Redis spells it.

use crate::store::packed::Shape;
use crate::store::{Number, Ref, View};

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
            if !std::mem::take(&mut is_empty) {
                self.put(b",");
            }
            self.line();
            if shape == Shape::Object {
                self.put(b"\"");
                self.escaped(name);
                self.put(b"\":");
                self.put(self.layout.space);
            }
            write(self, value);
        }
        self.depth -= 1;
        if !is_empty {
            self.line();
        }
        self.put(if shape == Shape::Array { b"]" } else { b"}" });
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

fn first_to_escape(text: &[u8]) -> Option<usize> {
    let is_special = |byte: u8| (byte < 0x20) | (byte == b'"') | (byte == b'\\');
    // A block without branches compiles to vector instructions.
    let is_plain = |block: &&[u8; 16]| !block.iter().fold(false, |any, byte| any | is_special(*byte));
    let plain = 16 * text.as_chunks::<16>().0.iter().take_while(is_plain).count();
    text[plain..].iter().position(|byte| is_special(*byte)).map(|at| plain + at)
}
