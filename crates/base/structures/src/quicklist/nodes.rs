//! The deque of a quicklist's nodes, with its undo log.
//!
//! Every change of a node passes through here. While the log is on, the first change of a node saves a reference to its body,
//! so the change copies that one node. A node that is removed moves into the log.

use std::collections::VecDeque;
use std::ops::{Deref, Range};

use super::node::Node;
use crate::defrag::Defrag;
use crate::undo::{LogSlot, Meter};

/// See the module's page. It is read as the deque that it is.
#[derive(Clone, Default)]
pub(super) struct Nodes {
    deque: VecDeque<Node>,
    /// The memory of all nodes but the open one; see [`crate::footprint`].
    closed_bytes: usize,
    open: Option<usize>,
    log: LogSlot<Log>,
}

#[derive(Debug)]
struct Log {
    steps: Vec<Step>,
    /// The nodes that an earlier step restores or removes, ascending, as their index plus `origin`.
    covered: VecDeque<isize>,
    /// Moves with the front of the deque, so that a change there renumbers nothing.
    origin: isize,
    /// The count of elements when the log started.
    len: usize,
    meter: Meter,
}

#[derive(Debug)]
enum Step {
    Changed(usize, Node),
    Inserted(usize),
    /// Without the node if an earlier step covers it.
    Removed(usize, Option<Node>),
}

impl Log {
    fn push(&mut self, step: Step) {
        self.meter.add(size_of::<Step>());
        self.steps.push(step);
    }

    fn find(&self, index: usize) -> Result<usize, usize> {
        self.covered.binary_search(&(index.cast_signed() + self.origin))
    }

    /// The nodes from `index` on have moved by `by` places. `rank` is the first of them in `covered`.
    fn shift(&mut self, index: usize, rank: usize, by: isize) {
        match index {
            0 => self.origin -= by,
            _ => self.covered.range_mut(rank..).for_each(|position| *position += by),
        }
    }

    #[cold]
    fn change(&mut self, index: usize, node: &Node) {
        let Err(rank) = self.find(index) else { return };
        self.covered.insert(rank, index.cast_signed() + self.origin);
        // The body of a plain node is replaced, never copied.
        if !matches!(node, Node::Plain(_)) {
            self.meter.add(node.memory());
        }
        self.push(Step::Changed(index, node.clone()));
    }

    fn insert(&mut self, index: usize) {
        let (Ok(rank) | Err(rank)) = self.find(index);
        self.shift(index, rank, 1);
        self.covered.insert(rank, index.cast_signed() + self.origin);
        self.push(Step::Inserted(index));
    }

    fn remove(&mut self, index: usize, node: &Node) {
        let (rank, node) = match self.find(index) {
            Ok(rank) => {
                self.covered.remove(rank);
                (rank, None)
            }
            Err(rank) => (rank, Some(node.clone())),
        };
        self.shift(index, rank, -1);
        self.push(Step::Removed(index, node));
    }
}

/// Which node is open is no part of the state.
impl std::fmt::Debug for Nodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Nodes")
            .field("deque", &self.deque)
            .field("bytes", &self.bytes())
            .field("log", &self.log)
            .finish()
    }
}

impl Deref for Nodes {
    type Target = VecDeque<Node>;

    fn deref(&self) -> &VecDeque<Node> {
        &self.deque
    }
}

impl Nodes {
    /// The memory of all nodes.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        self.closed_bytes + self.open.map_or(0, |index| self.deque[index].memory())
    }

    fn close(&mut self) {
        (self.closed_bytes, self.open) = (self.bytes(), None);
    }

    /// A node that is about to change.
    #[inline]
    pub(super) fn edit(&mut self, index: usize) -> &mut Node {
        if self.open != Some(index) {
            (self.closed_bytes, self.open) = (self.bytes() - self.deque[index].memory(), Some(index));
        }
        let node = &mut self.deque[index];
        if let Some(log) = self.log.as_mut() {
            log.change(index, node);
        }
        node
    }

    pub(super) fn decompress(&mut self, index: usize) {
        if let Node::Lzf { .. } = self.deque[index] {
            self.edit(index).decompress();
        }
    }

    pub(super) fn compress(&mut self, index: usize) {
        if !matches!(self.deque[index], Node::Lzf { .. }) {
            self.edit(index).compress();
        }
    }

    pub(super) fn insert(&mut self, index: usize, node: Node) {
        if let Some(log) = self.log.as_mut() {
            log.insert(index);
        }
        self.close();
        self.closed_bytes += node.memory();
        self.deque.insert(index, node);
    }

    pub(super) fn push_back(&mut self, node: Node) {
        self.insert(self.deque.len(), node);
    }

    pub(super) fn remove(&mut self, index: usize) -> Option<Node> {
        self.close();
        let node = self.deque.remove(index)?;
        self.closed_bytes -= node.memory();
        if let Some(log) = self.log.as_mut() {
            log.remove(index, &node);
        }
        Some(node)
    }

    pub(super) fn remove_range(&mut self, range: Range<usize>) {
        if self.log.is_none() {
            self.close();
            self.closed_bytes -= self.deque.drain(range).map(|node| node.memory()).sum::<usize>();
        } else if range.end == self.deque.len() {
            range.rev().for_each(|index| drop(self.remove(index)));
        } else {
            (0..range.len()).for_each(|_| drop(self.remove(range.start)));
        }
    }

    /// Starts the log of a list with `len` elements.
    pub(super) fn record(&mut self, len: usize, meter: &Meter) {
        self.log.start(|| Log { steps: Vec::new(), covered: VecDeque::new(), origin: 0, len, meter: meter.clone() });
    }

    pub(super) fn is_recording(&self) -> bool {
        self.log.is_some()
    }

    /// Restores the nodes, and returns the count of their elements. `None` without a log.
    pub(super) fn rollback(&mut self) -> Option<usize> {
        let log = self.log.take()?;
        let mut placeholder = None;
        for step in log.steps.into_iter().rev() {
            match step {
                Step::Changed(index, node) => *self.edit(index) = node,
                Step::Inserted(index) => drop(self.remove(index)),
                Step::Removed(index, node) => {
                    let node = node.unwrap_or_else(|| placeholder.get_or_insert_with(|| Node::plain(b"")).clone());
                    self.insert(index, node);
                }
            }
        }
        Some(log.len)
    }

    pub(super) fn commit(&mut self) {
        *self.log = None;
    }
}

impl Nodes {
    /// A move changes no contents, so it is not logged.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.each(self.deque.len(), |defrag, index| {
            if index == 0 {
                defrag.deque(&mut self.deque);
            }
            self.deque[index].defrag(defrag);
        });
    }
}
