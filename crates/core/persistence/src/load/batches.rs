//! Divides a log into batches of whole operations, for an AOF and for the restore of an archive.
//!
//! ```text
//!   SET a │ MULTI · SET b · SET c · EXEC │ SET d │ MULTI · SET e ‡ the end of the input so far
//!   └────────── one batch, without MULTI and EXEC ┘         └ copied, and kept until its EXEC
//! ```
//!
//! A batch borrows the scanner's buffer. So memory is that of the input so far, and of one open transaction.

use std::collections::VecDeque;
use std::ops::Range;

use ::aof::{Item, Place, Scanner};
use resp::args::{Args, OwnedArgs};

use crate::origin::Writer;

/// A batch ends after the operation with which it has this many commands.
const BATCH: usize = 4096;
/// The copy of a transaction is applied and freed in parts of about this many bytes.
const COPIED_BYTES: usize = 1 << 20;

/// A command of a log.
#[derive(Clone, Copy)]
pub struct Logged<'a> {
    /// Its name and arguments.
    pub args: Args<'a>,
    /// Where its operation starts.
    pub start: Start,
}

/// Where an operation starts in its log.
#[derive(Clone, Copy, Default)]
pub struct Start {
    /// The offset of its `MULTI`, or of its only command.
    pub operation: u64,
    /// The offset of its first command other than `MULTI`.
    pub first_command: u64,
}

/// What follows the operations that [`Batches::apply`] has passed on.
pub enum Next {
    /// An incomplete operation, or nothing.
    Input,
    /// An annotation that names the writer of the following commands.
    Writer(Writer),
    /// Bytes that are no command.
    Damage(::aof::scan::Error),
}

/// See the module's documentation.
pub struct Batches {
    /// The caller feeds it.
    pub scanner: Scanner,
    /// The commands of the open transaction that earlier calls have read.
    open: VecDeque<OwnedArgs>,
    start: Start,
}

/// A command as its bytes in a batch, and its part of the batch's argument ranges.
struct Found(Range<usize>, Range<usize>, Start);

impl Batches {
    /// For a log whose input begins at this offset.
    pub fn new(offset: u64) -> Self {
        Batches { scanner: Scanner::new(offset), open: VecDeque::new(), start: Start::default() }
    }

    /// Passes the complete operations of the input to `apply`, in order. After an error it must not be called again.
    pub fn apply<E>(&mut self, mut apply: impl FnMut(&[Logged<'_>]) -> Result<(), E>) -> Result<Next, E> {
        let (mut found, mut ranges) = (Vec::new(), Vec::new());
        loop {
            let (base, mut complete) = (self.scanner.offset(), 0);
            let next = loop {
                let offset = self.scanner.offset();
                if complete == found.len() && self.open.is_empty() {
                    self.start = Start { operation: self.scanner.good_up_to(), first_command: offset };
                }
                let (args, place) = match self.scanner.next() {
                    Ok(Some(Item::Command(args, place))) => (args, place),
                    Ok(Some(Item::Annotation(annotation))) => match Writer::of_annotation(annotation) {
                        Some(writer) => break Some(Next::Writer(writer)),
                        None => continue,
                    },
                    Ok(None) => break Some(Next::Input),
                    Err(error) => break Some(Next::Damage(error)),
                };
                if matches!(place, Place::Alone | Place::Inside) {
                    let first = ranges.len();
                    ranges.extend_from_slice(args.ranges());
                    let bytes = (offset - base) as usize..(self.scanner.offset() - base) as usize;
                    found.push(Found(bytes, first..ranges.len(), self.start));
                }
                if matches!(place, Place::Alone | Place::Closes) {
                    self.apply_copied(&mut apply)?;
                    complete = found.len();
                    if complete >= BATCH {
                        break None;
                    }
                }
            };
            let bytes = self.scanner.bytes_since(base);
            let logged = |Found(at, args, start)| Logged { args: Args::new(&bytes[at], &ranges[args], true), start };
            let commands = Vec::from_iter(found.drain(..).map(logged));
            apply(&commands[..complete])?;
            // An operation whose EXEC a crash has cut off must not be half executed.
            self.open.extend(commands[complete..].iter().map(|it| it.args.to_owned_args()));
            ranges.clear();
            if let Some(next) = next {
                return Ok(next);
            }
        }
    }

    /// A transaction has ended. What earlier calls have read of it precedes all other commands of this call.
    fn apply_copied<E>(&mut self, apply: &mut impl FnMut(&[Logged<'_>]) -> Result<(), E>) -> Result<(), E> {
        while !self.open.is_empty() {
            let (mut part, mut bytes) = (Vec::new(), 0);
            while bytes < COPIED_BYTES
                && let Some(args) = self.open.pop_front()
            {
                bytes += args.heap_bytes();
                part.push(args);
            }
            apply(&Vec::from_iter(part.iter().map(|args| Logged { args: args.as_args(), start: self.start })))?;
        }
        Ok(())
    }
}
