//! Parts of one atomic operation that run on different threads, each with its own keys.
//!
//! A part publishes nothing. If the parts have undo logs, all are kept or all are rolled back when they have ended. The
//! operation then absorbs what they have gathered, and commits as usual.

use command::context::Random;
use command::effects::Event;
use keyspace::{Changes, Space, SpaceStats, Undo};
use resp::reply::Reply;
use value::Value;

use super::{Call, Operation, Scratch, Sink};

/// What a part has gathered.
#[derive(Default)]
pub struct Part {
    undo: Option<Box<Undo>>,
    /// Each with the position of its command in the whole operation.
    events: Vec<(usize, Event)>,
    dirty: u64,
    log: Vec<String>,
    stats: SpaceStats,
    changes: Changes,
    garbage: Vec<Value>,
}

/// A command of a part that has changed nothing.
pub struct Failure {
    /// Its reply.
    pub error: Vec<u8>,
    /// Its lines for the server's log.
    pub log: Vec<String>,
}

/// A part at work.
pub struct RunningPart<'p> {
    operation: Operation<'p>,
    events: &'p mut Vec<(usize, Event)>,
    reply: Reply,
}

impl Part {
    /// Runs the commands of a part, with an undo log for about `undo` keys or without one. No client may be blocked in `space`,
    /// and `sink` must have no reader.
    pub fn run(
        space: &mut Space<'_>,
        sink: &dyn Sink,
        seed: u64,
        undo: Option<usize>,
        commands: impl FnOnce(&mut RunningPart<'_>),
    ) -> Part {
        debug_assert!(!sink.is_awake(), "the records of parts would be in no order");
        let (mut part, mut scratch, mut random) = (Part::default(), Scratch::default(), Random::new(seed));
        let (mut events, mut places) = (Vec::new(), Vec::new());
        if let Some(keys) = undo {
            scratch.open();
            scratch.undo.iter_mut().for_each(|undo| undo.reserve(keys));
        }
        // A view that lives no longer than the scratch.
        let space = space.with_index(&mut places);
        let operation = Operation::resume(space, sink, &mut scratch, &mut random);
        let mut running = RunningPart { operation, events: &mut events, reply: Reply::default() };
        commands(&mut running);
        part.gather(&mut running.operation.space);
        drop(running);
        debug_assert!(scratch.ready.is_empty(), "a part serves no blocked client");
        Part { events, dirty: scratch.dirty, log: std::mem::take(&mut scratch.effects.log), ..part }
    }

    /// Makes its changes final. `space` has the shards that it ran on.
    pub fn keep(&mut self, space: &mut Space<'_>) {
        space.undo = self.undo.take();
        space.keep();
        self.gather(space);
    }

    /// Takes its changes back.
    pub fn roll_back(&mut self, space: &mut Space<'_>) {
        space.undo = std::mem::take(self).undo;
        space.rollback();
        self.gather(space);
    }

    fn gather(&mut self, space: &mut Space<'_>) {
        self.undo = space.undo.take();
        self.stats += std::mem::take(&mut space.stats);
        self.garbage.append(&mut space.garbage);
        if let Some(changes) = space.changes.take() {
            self.changes.join(*changes);
        }
    }
}

impl<'p> RunningPart<'p> {
    /// Its shards.
    pub fn space(&mut self) -> &mut Space<'p> {
        &mut self.operation.space
    }

    /// Runs the command at this position of the whole operation. Returns the length of its reply.
    #[inline]
    pub fn call(&mut self, position: usize, call: &Call<'_>) -> Result<usize, Failure> {
        let (mark, lines) = (self.reply.mark(), self.operation.scratch.effects.log.len());
        let has_run = self.operation.call(call, &mut self.reply).is_ok() && self.reply.error_at(0).is_none();
        if !self.operation.scratch.events.is_empty() {
            self.events.extend(self.operation.scratch.events.drain(..).map(|event| (position, event)));
        }
        let result = has_run.then(|| self.reply.len()).ok_or_else(|| Failure {
            error: self.reply.error_at(0).unwrap_or_default().to_vec(),
            log: self.operation.scratch.effects.log.split_off(lines),
        });
        self.reply.truncate(mark);
        result
    }
}

impl Operation<'_> {
    /// Takes over what parts have gathered, once they are kept or rolled back. Events come in the order of their commands.
    pub fn absorb(&mut self, parts: impl Iterator<Item = Part>) {
        let mut events = Vec::new();
        for mut part in parts {
            debug_assert!(part.undo.is_none(), "a part is kept or rolled back first");
            events.append(&mut part.events);
            self.scratch.dirty += part.dirty;
            self.scratch.effects.log.append(&mut part.log);
            self.space.stats += part.stats;
            self.space.garbage.append(&mut part.garbage);
            if !part.changes.keys.is_empty() {
                self.space.changes.get_or_insert_default().join(part.changes);
            }
        }
        events.sort_by_key(|(position, _)| *position);
        self.scratch.events.extend(events.into_iter().map(|(_, event)| event));
    }
}
