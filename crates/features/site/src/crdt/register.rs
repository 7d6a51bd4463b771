//! The writes to one place: the newest of each writer.
//!
//! A writer has seen its own earlier write, so its next one replaces that without a trace.

use smallvec::SmallVec;

use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::{Cancelled, Dot, Writer};

/// What can be written.
pub(crate) trait Content: Clone + Ord {
    /// Drops what a cancelled write does not need.
    fn discard(&mut self);
}

/// The order of the fields is the order of the merge: the greater write of a writer wins. The content decides only between
/// copies of one write that were altered outside of a site.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Write<C> {
    pub dot: Dot,
    pub is_cancelled: bool,
    /// A cancelled write that is not final has only expired. See `expiry.rs`.
    pub is_final: bool,
    pub content: C,
}

impl<C: Content> Write<C> {
    fn cancel(&mut self, is_final: bool) {
        (self.is_cancelled, self.is_final) = (true, is_final);
        self.content.discard();
    }

    fn has_expired(&self) -> bool {
        self.is_cancelled && !self.is_final
    }
}

/// Sorted by writer.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Register<C>(SmallVec<Write<C>, 1>);

/// A `SmallVec` clones through an iterator, which costs several times as much for the usual sizes.
impl<C: Clone> Clone for Register<C> {
    #[inline]
    fn clone(&self) -> Self {
        Register(match &self.0[..] {
            [] => SmallVec::new(),
            [only] => SmallVec::inline([only.clone()]),
            _ => self.0.clone(),
        })
    }
}

impl<C> Default for Register<C> {
    fn default() -> Self {
        Register(SmallVec::new())
    }
}

impl<C: Content> Register<C> {
    /// One that has only this write.
    #[inline]
    pub fn of_write(dot: Dot, content: C) -> Self {
        Register(SmallVec::inline([Write { dot, is_cancelled: false, is_final: false, content }]))
    }

    pub fn all(&self) -> &[Write<C>] {
        &self.0
    }

    pub fn live(&self) -> impl Iterator<Item = &Write<C>> + Clone {
        self.0.iter().filter(|write| !write.is_cancelled)
    }

    pub fn live_mut(&mut self) -> impl Iterator<Item = &mut C> {
        self.0.iter_mut().filter(|write| !write.is_cancelled).map(|write| &mut write.content)
    }

    /// Changes the content of a write, if that is live.
    pub fn set_content(&mut self, dot: Dot, content: C) {
        if let Some(write) = self.0.iter_mut().find(|write| write.dot == dot && !write.is_cancelled) {
            write.content = content;
        }
    }

    fn find(&self, writer: Writer) -> Result<usize, usize> {
        self.0.binary_search_by_key(&writer, |write| write.dot.writer)
    }

    /// Cancels all writes, and adds one.
    pub fn write(&mut self, dot: Dot, content: C) {
        if self.0.iter().all(|write| write.dot.writer == dot.writer) {
            *self = Register::of_write(dot, content);
            return;
        }
        self.cancel_if(|_| true);
        let write = Write { dot, is_cancelled: false, is_final: false, content };
        match self.find(dot.writer) {
            Ok(at) => self.0[at] = write,
            Err(at) => self.0.insert(at, write),
        }
    }

    pub fn cancel_if(&mut self, condition: impl Fn(&Write<C>) -> bool) {
        self.0.iter_mut().filter(|write| condition(write)).for_each(|write| write.cancel(true));
    }

    /// Cancels the live writes, but not finally.
    pub fn expire(&mut self) {
        self.0.iter_mut().filter(|write| !write.is_cancelled).for_each(|write| write.cancel(false));
    }

    pub fn expired(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().filter(|write| write.has_expired()).map(|write| write.dot)
    }

    pub fn finalize(&mut self) {
        self.cancel_if(Write::has_expired);
    }

    /// Forgets that writes have expired if they are live in `other`, so that a merge brings them back.
    pub fn restore(&mut self, other: &Self) {
        self.retain(|write| !write.has_expired() || other.live().all(|theirs| theirs.dot != write.dot));
    }

    /// Whether it has cancelled or replaced a write.
    pub fn overrides(&self, write: &Write<C>) -> bool {
        self.find(write.dot.writer).is_ok_and(|at| self.0[at] > *write)
    }

    /// Cancels the writes that were `seen`, and that `known` lacks.
    pub fn cancel_unknown(&mut self, known: &Self, seen: &dyn Fn(Dot) -> bool) {
        self.cancel_if(|write| !write.is_final && !known.knows(write.dot) && seen(write.dot));
    }

    /// Whether it has this write, or one that has replaced it.
    pub fn knows(&self, dot: Dot) -> bool {
        self.find(dot.writer).is_ok_and(|at| self.0[at].dot >= dot)
    }

    pub fn cancelled(&self) -> impl Iterator<Item = Cancelled> {
        self.0.iter().filter(|write| write.is_cancelled).map(|write| Cancelled::Write(write.dot))
    }

    pub fn merge(&mut self, other: &Self) {
        other.0.iter().for_each(|write| self.merge_write(write));
    }

    pub fn merge_write(&mut self, write: &Write<C>) {
        match self.find(write.dot.writer) {
            Ok(at) if *write > self.0[at] => self.0[at] = write.clone(),
            Ok(_) => {}
            Err(at) => self.0.insert(at, write.clone()),
        }
    }

    pub fn retain(&mut self, keep: impl Fn(&Write<C>) -> bool) {
        self.0.retain(|write| keep(write));
    }

    pub fn encode(&self, out: &mut Vec<u8>, content: impl Fn(&Write<C>, &mut Vec<u8>)) {
        self.0.len().encode(out);
        for write in &self.0 {
            write.dot.encode(out);
            out.push(u8::from(write.is_cancelled) + u8::from(write.has_expired()));
            content(write, out);
        }
    }

    /// `content` is told whether the write is cancelled.
    pub fn decode(
        input: &mut &[u8],
        content: impl Fn(bool, &mut &[u8]) -> Result<C, Malformed>,
    ) -> Result<Self, Malformed> {
        let mut writes = SmallVec::<Write<C>, 1>::new();
        for _ in 0..usize::decode(input)? {
            let (dot, state) = <(Dot, u8)>::decode(input)?;
            let (is_cancelled, is_final) = (state > 0, state == 1);
            require(state <= 2 && writes.last().is_none_or(|last| last.dot.writer < dot.writer))?;
            writes.push(Write { dot, is_cancelled, is_final, content: content(is_cancelled, input)? });
        }
        Ok(Register(writes))
    }
}
