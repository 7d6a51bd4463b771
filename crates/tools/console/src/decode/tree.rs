//! A decoded value, and its text: JSON, extended by `b"bytes"` and `Class(arguments) {state}`.
//!
//! Nodes refer to each other by index, because the objects of a pickle can be shared or contain themselves.

use super::{Limit, MAX_BYTES};
use crate::json::{boundary, one_line, quoted};

pub const MAX_DEPTH: usize = 100;
pub const MAX_NODES: usize = 500_000;

/// The longest list of scalars that is printed on one line.
const INLINE: usize = 4;

pub type Id = usize;

pub enum Node<'a> {
    /// A number or constant, printed as it is.
    Word(String),
    Text(&'a [u8]),
    Binary(&'a [u8]),
    /// A class or function, after its module if it has one.
    Name(&'a [u8], &'a [u8]),
    List(Vec<Id>),
    /// Keys and values alternate.
    Map(Vec<Id>),
    Object {
        class: Id,
        arguments: Option<Id>,
        state: Vec<Id>,
    },
}

/// Why a parser gave up.
pub enum Stop {
    Invalid,
    Limit(Limit),
}

#[derive(Default)]
pub struct Tree<'a> {
    pub nodes: Vec<Node<'a>>,
}

impl<'a> Tree<'a> {
    pub fn add(&mut self, node: Node<'a>) -> Result<Id, Stop> {
        if self.nodes.len() == MAX_NODES {
            return Err(Stop::Limit(Limit::Elements));
        }
        self.nodes.push(node);
        Ok(self.nodes.len() - 1)
    }

    /// The text, in which `…` stands for what is beyond a limit.
    pub fn print(&self, root: Id) -> (String, Option<Limit>) {
        let mut printer = Printer { nodes: &self.nodes, text: String::new(), path: Vec::new(), limit: None };
        printer.node(root, 0);
        if printer.text.len() > MAX_BYTES {
            printer.text.truncate(boundary(printer.text.as_bytes(), MAX_BYTES));
            return (printer.text + "…", Some(Limit::Output));
        }
        (printer.text, printer.limit)
    }
}

/// The depth of a container's children.
pub fn descend(depth: usize) -> Result<usize, Stop> {
    if depth < MAX_DEPTH { Ok(depth + 1) } else { Err(Stop::Limit(Limit::Depth)) }
}

struct Printer<'a> {
    nodes: &'a [Node<'a>],
    text: String,
    /// The nodes that are being printed, outermost first.
    path: Vec<Id>,
    limit: Option<Limit>,
}

impl Printer<'_> {
    fn node(&mut self, id: Id, indent: usize) {
        if self.text.len() > MAX_BYTES {
            return;
        }
        if self.path.contains(&id) {
            return self.text.push_str("<circular reference>");
        }
        if self.path.len() > MAX_DEPTH {
            self.limit = Some(Limit::Depth);
            return self.text.push('…');
        }
        self.path.push(id);
        let nodes = self.nodes;
        match &nodes[id] {
            Node::Word(word) => self.text.push_str(word),
            Node::Text(bytes) => self.text.push_str(&quoted(bytes)),
            Node::Binary(bytes) => self.text.extend(["b", &quoted(bytes)]),
            Node::Name([], name) => self.text.push_str(&crate::json::legible(name).0),
            Node::Name(module, name) => self.text.extend([&one_line(module), ".", &one_line(name)]),
            Node::List(items) => {
                let is_scalar = |id: &Id| !matches!(nodes[*id], Node::List(_) | Node::Map(_) | Node::Object { .. });
                self.items(['[', ']'], items, items.len() <= INLINE && items.iter().all(is_scalar), indent);
            }
            Node::Map(items) => self.items(['{', '}'], items, items.is_empty(), indent),
            Node::Object { class, arguments, state } => {
                self.node(*class, indent);
                if let Some(Node::List(items)) = arguments.map(|id| &nodes[id]) {
                    self.items(['(', ')'], items, true, indent);
                }
                for part in state {
                    self.text.push(' ');
                    self.node(*part, indent);
                }
            }
        }
        self.path.pop();
    }

    fn items(&mut self, [open, close]: [char; 2], items: &[Id], is_inline: bool, indent: usize) {
        let line = |indent: usize| if is_inline { String::new() } else { format!("\n{}", "  ".repeat(indent)) };
        let inner = indent + usize::from(!is_inline);
        self.text.push(open);
        for (at, item) in items.iter().enumerate() {
            match at {
                _ if self.text.len() > MAX_BYTES => return,
                0 => self.text.push_str(&line(inner)),
                _ if open == '{' && at % 2 == 1 => self.text.push_str(": "),
                _ => self.text.extend([if is_inline { ", " } else { "," }, &line(inner)]),
            }
            self.node(*item, inner);
        }
        self.text.push_str(&line(indent));
        self.text.push(close);
    }
}
