//! The part of an operation that can be rolled back: what a script does until it ends.
//!
//! ```text
//!   EXEC: SET a 1 ─┬─ open ─ INCR b ─ PUBLISH … ─┬─ keep:      as if it had run without an undo log
//!                  │                             └─ rollback:  the operation is where it was at `open`
//!                  └── stays in any case
//! ```
//!
//! Journal records, events and messages leave when the operation commits, so a rollback only truncates their queues.

use super::{Operation, Scratch};

/// Where an operation stood when its changes began to be noted.
#[derive(Default, Debug)]
pub(super) struct Mark {
    records: usize,
    unframed: bool,
    events: usize,
    messages: usize,
    ready: usize,
    dirty: u64,
}

impl Scratch {
    /// What follows can be rolled back, until it is kept.
    pub fn open(&mut self) {
        self.mark = Mark {
            records: self.effects.operation.len(),
            unframed: self.effects.operation.unframed,
            events: self.events.len(),
            messages: self.messages.len(),
            ready: self.ready.len(),
            dirty: self.dirty,
        };
        self.undo = Some(self.spare_undo.take().unwrap_or_default());
    }

    /// The memory that the undo log takes; `None` if the operation cannot be rolled back.
    pub fn undo_bytes(&self) -> Option<usize> {
        self.undo.as_ref().map(|undo| undo.bytes())
    }

    fn go_back(&mut self) {
        let Mark { records, unframed, events, messages, ready, dirty } = self.mark;
        self.withhold(records);
        self.effects.operation.unframed = unframed;
        self.events.truncate(events);
        self.messages.truncate(messages);
        self.ready.truncate(ready);
        self.dirty = dirty;
    }
}

impl Operation<'_> {
    /// What has been done since [`Scratch::open`] stays.
    pub fn keep(&mut self) {
        self.scratch.spare_undo = self.space.keep();
    }

    /// Nothing has been done since [`Scratch::open`].
    pub fn rollback(&mut self) {
        if self.space.undo.is_some() {
            self.scratch.spare_undo = self.space.rollback();
            self.scratch.go_back();
        }
    }
}
