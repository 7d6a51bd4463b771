//! Python's pickle, protocols 2 to 5. A pickle is a program for a stack machine; this one records calls instead of making them.
//!
//! `serde-pickle` is not used because it drops the classes and constructor arguments of objects, such as the time in a `datetime`,
//! and has no limits. The opcodes are documented in Python's `pickletools`.

use std::collections::HashMap;

use super::Limit;
use super::tree::{Id, MAX_NODES, Node, Stop, Tree};
use crate::json::hex;

/// Bounds the stack and the memo, which can grow without a new node.
const MAX_OPCODES: usize = 4 * MAX_NODES;

pub fn parse<'a>(tree: &mut Tree<'a>, input: &'a [u8]) -> Result<Id, Stop> {
    let [0x80, 2..=5, input @ .., b'.'] = input else { return Err(Stop::Invalid) };
    let mut machine = Machine { tree, input, stack: Vec::new(), marks: Vec::new(), memo: HashMap::new() };
    for _ in 0..MAX_OPCODES {
        if machine.input.is_empty() {
            return machine.pop();
        }
        machine.step()?;
    }
    Err(Stop::Limit(Limit::Elements))
}

struct Machine<'a, 't> {
    tree: &'t mut Tree<'a>,
    input: &'a [u8],
    stack: Vec<Id>,
    /// Heights of the stack.
    marks: Vec<usize>,
    memo: HashMap<u64, Id>,
}

impl<'a> Machine<'a, '_> {
    fn step(&mut self) -> Result<(), Stop> {
        let opcode = self.take(1)?[0];
        // The bytes of the opcode's number, length or memo index.
        let width = match opcode {
            b'K' | b'U' | b'C' | b'q' | b'h' | 0x8a | 0x8c => 1,
            b'M' => 2,
            b'J' | b'T' | b'X' | b'B' | b'r' | b'j' | 0x8b => 4,
            b'G' | 0x8d | 0x8e | 0x95 | 0x96 => 8,
            _ => 0,
        };
        let number = self.take(width)?.iter().rev().fold(0, |sum, byte| (sum << 8) | u64::from(*byte));
        let node = match opcode {
            b'N' => Node::Word("None".to_owned()),
            0x88 => Node::Word("True".to_owned()),
            0x89 => Node::Word("False".to_owned()),
            b'K' | b'M' | b'J' => Node::Word((number as i32).to_string()),
            0x8a | 0x8b => Node::Word(integer(self.take(number)?)),
            // Python 2 writes an `int` beyond 32 bits as text.
            b'I' => {
                let number: Option<i64> = std::str::from_utf8(self.line()?).ok().and_then(|text| text.parse().ok());
                Node::Word(number.ok_or(Stop::Invalid)?.to_string())
            }
            b'G' => Node::Word(format!("{:?}", f64::from_bits(number.swap_bytes()))),
            b'U' | b'T' | b'X' | 0x8c | 0x8d => Node::Text(self.take(number)?),
            b'C' | b'B' | 0x8e | 0x96 => Node::Binary(self.take(number)?),
            // Lists, tuples and sets are all shown as lists.
            b']' | b')' | 0x8f => Node::List(Vec::new()),
            b't' | 0x91 => Node::List(self.pop_marked()?),
            0x85..=0x87 => Node::List(self.pop_many(usize::from(opcode - 0x84))?),
            b'}' => Node::Map(Vec::new()),
            b'c' => Node::Name(self.line()?, self.line()?),
            0x93 => {
                let [name, module] = [self.pop()?, self.pop()?].map(|id| &self.tree.nodes[id]);
                let (Node::Text(module), Node::Text(name)) = (module, name) else { return Err(Stop::Invalid) };
                Node::Name(module, name)
            }
            b'R' | 0x81 | 0x92 => {
                let keywords = self.pop_many(usize::from(opcode == 0x92))?;
                let (arguments, class) = (self.pop()?, self.pop()?);
                // With a tuple, every object prints some text, so the limit on output also bounds the time.
                let Node::List(_) = self.tree.nodes[arguments] else { return Err(Stop::Invalid) };
                self.unpack_date(class, arguments)?;
                Node::Object { class, arguments: Some(arguments), state: keywords }
            }
            _ => return self.rearrange(opcode, number),
        };
        self.stack.push(self.tree.add(node)?);
        Ok(())
    }

    /// The opcodes that push no new value.
    fn rearrange(&mut self, opcode: u8, number: u64) -> Result<(), Stop> {
        match opcode {
            0x95 => (),
            b'(' => self.marks.push(self.stack.len()),
            b'0' => _ = self.pop()?,
            b'1' => _ = self.pop_marked()?,
            b'q' | b'r' => _ = self.memo.insert(number, self.top()?),
            0x94 => _ = self.memo.insert(self.memo.len() as u64, self.top()?),
            b'h' | b'j' => self.stack.push(*self.memo.get(&number).ok_or(Stop::Invalid)?),
            b'a' | b's' | b'b' | b'e' | b'u' | 0x90 => {
                let mut items = match opcode {
                    b'a' | b'b' => self.pop_many(1)?,
                    b's' => self.pop_many(2)?,
                    _ => self.pop_marked()?,
                };
                let top = self.top()?;
                // Items of a subclass of list or dict follow its constructor, as its state does.
                if opcode != b'b' && matches!(self.tree.nodes[top], Node::Object { .. }) {
                    let container = if matches!(opcode, b's' | b'u') { Node::Map(items) } else { Node::List(items) };
                    items = vec![self.tree.add(container)?];
                }
                match &mut self.tree.nodes[top] {
                    Node::List(all) | Node::Map(all) | Node::Object { state: all, .. } => all.extend(items),
                    _ => return Err(Stop::Invalid),
                }
            }
            _ => return Err(Stop::Invalid),
        }
        Ok(())
    }

    /// Replaces the packed first argument of `date` and `datetime` by its ISO 8601 text.
    fn unpack_date(&mut self, class: Id, arguments: Id) -> Result<(), Stop> {
        let nodes = &mut self.tree.nodes;
        let (Node::Name(b"datetime", b"date" | b"datetime"), Node::List(items)) = (&nodes[class], &nodes[arguments])
        else {
            return Ok(());
        };
        let Some(&Node::Binary(&[high, low, month, day, ref time @ ..])) = items.first().map(|id| &nodes[*id]) else {
            return Ok(());
        };
        let mut text = format!("{:04}-{:02}-{day:02}", u16::from_be_bytes([high, low]), month & 0x7f);
        if let [hour, minute, second, a, b, c] = *time {
            text += &format!("T{hour:02}:{minute:02}:{second:02}.{:06}", u32::from_be_bytes([0, a, b, c]));
        }
        let text = self.tree.add(Node::Word(text))?;
        if let Node::List(items) = &mut self.tree.nodes[arguments] {
            items[0] = text;
        }
        Ok(())
    }

    fn take(&mut self, len: u64) -> Result<&'a [u8], Stop> {
        usize::try_from(len).ok().and_then(|len| self.input.split_off(..len)).ok_or(Stop::Invalid)
    }

    fn line(&mut self) -> Result<&'a [u8], Stop> {
        let len = self.input.iter().position(|byte| *byte == b'\n').ok_or(Stop::Invalid)?;
        Ok(&self.take(len as u64 + 1)?[..len])
    }

    fn top(&self) -> Result<Id, Stop> {
        self.stack.last().copied().ok_or(Stop::Invalid)
    }

    fn pop(&mut self) -> Result<Id, Stop> {
        self.stack.pop().ok_or(Stop::Invalid)
    }

    fn pop_many(&mut self, count: usize) -> Result<Vec<Id>, Stop> {
        Ok(self.stack.split_off(self.stack.len().checked_sub(count).ok_or(Stop::Invalid)?))
    }

    fn pop_marked(&mut self) -> Result<Vec<Id>, Stop> {
        let count = self.marks.pop().and_then(|height| self.stack.len().checked_sub(height));
        self.pop_many(count.ok_or(Stop::Invalid)?)
    }
}

/// A little-endian integer in two's complement. Beyond 128 bits, as in half of all UUIDs, it is printed in hexadecimal.
fn integer(bytes: &[u8]) -> String {
    let sign = if bytes.last().is_some_and(|byte| *byte >= 0x80) { -1 } else { 0 };
    if bytes.len() <= 16 {
        return bytes.iter().rev().fold(sign, |sum: i128, byte| (sum << 8) | i128::from(*byte)).to_string();
    }
    let digits = hex(&Vec::from_iter(bytes.iter().rev().copied()));
    if sign == 0 {
        format!("0x{}", digits.trim_start_matches('0'))
    } else {
        format!("0x{digits} - 2**{}", bytes.len() * 8)
    }
}
