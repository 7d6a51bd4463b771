//! Divides a log into batches of whole operations, for an AOF and for the restore of an archive.
//!
//! ```text
//!   SET a │ MULTI · SET b · SET c · EXEC │ SET d │ MULTI · SET e ‡ the end of the input so far
//!   └────────── one batch, without MULTI and EXEC ┘         └ copied, and kept until its EXEC
//! ```
//!
//! A batch owns its bytes, so it can be applied while more input is scanned. Memory is that of the batches that have not been
//! dropped, and of one open transaction.

use std::ops::Range;
use std::sync::Arc;

use ::aof::{Item, Place, Scanner};
use resp::args::{ArgRange, Args};

use crate::origin::Writer;

/// So many commands are applied at once. A load answers `INFO` and signals only in between.
const AT_ONCE: usize = 2048;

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

/// A part of a log.
pub enum Scanned {
    /// Commands whose operations are complete.
    Commands(Batch),
    /// An annotation that names the writer of the following commands.
    Writer(Writer),
    /// Bytes that are no command. Nothing follows.
    Damage(::aof::scan::Error),
}

/// Consecutive commands.
pub struct Batch(Arc<Input>, Range<usize>);

/// What one call of [`Batches::scan`] has read.
#[derive(Default)]
struct Input {
    bytes: Vec<u8>,
    ranges: Vec<ArgRange>,
    /// Each command's part of `bytes` and of `ranges`.
    commands: Vec<(Range<usize>, Range<usize>, Start)>,
}

impl Batch {
    /// The commands, in the parts that are applied at once.
    pub fn parts(&self) -> impl Iterator<Item = Vec<Logged<'_>>> {
        let Input { bytes, ranges, commands } = &*self.0;
        let logged = |(at, args, start)| Logged { args: Args::new(&bytes[at], &ranges[args], true), start };
        commands[self.1.clone()].chunks(AT_ONCE).map(move |part| part.iter().cloned().map(logged).collect())
    }

    /// The same commands, without keeping the rest of their input in memory.
    fn copy(&self) -> Batch {
        let (from, found) = (&*self.0, &self.0.commands[self.1.clone()]);
        let mut to = Input {
            bytes: Vec::with_capacity(found.iter().map(|(at, ..)| at.len()).sum()),
            ranges: Vec::with_capacity(found.iter().map(|(_, args, _)| args.len()).sum()),
            commands: Vec::with_capacity(found.len()),
        };
        for (at, args, start) in found.iter().cloned() {
            let (byte, range) = (to.bytes.len(), to.ranges.len());
            to.bytes.extend_from_slice(&from.bytes[at]);
            to.ranges.extend_from_slice(&from.ranges[args]);
            to.commands.push((byte..to.bytes.len(), range..to.ranges.len(), start));
        }
        Batch(Arc::new(to), 0..found.len())
    }
}

/// See the module's documentation.
pub struct Batches {
    /// The caller feeds it.
    pub scanner: Scanner,
    /// The commands of the open transaction that earlier calls have read.
    open: Vec<Batch>,
    start: Start,
}

impl Batches {
    /// For a log whose input begins at this offset.
    pub fn new(offset: u64) -> Self {
        Batches { scanner: Scanner::new(offset), open: Vec::new(), start: Start::default() }
    }

    /// Returns the parts that the input so far has completed, in order.
    pub fn scan(&mut self) -> Vec<Scanned> {
        // Each end of a batch is a number of commands, and the part that follows them.
        let (mut input, mut ends) = (Input::default(), Vec::new());
        let (base, mut complete) = (self.scanner.offset(), 0);
        let last = loop {
            let offset = self.scanner.offset();
            if complete == input.commands.len() && self.open.is_empty() {
                self.start = Start { operation: self.scanner.good_up_to(), first_command: offset };
            }
            let (args, place) = match self.scanner.next() {
                Ok(Some(Item::Command(args, place))) => (args, place),
                Ok(Some(Item::Annotation(annotation))) => {
                    ends.extend(Writer::of_annotation(annotation).map(|it| (complete, Some(Scanned::Writer(it)))));
                    continue;
                }
                Ok(None) => break None,
                Err(error) => break Some(Scanned::Damage(error)),
            };
            if matches!(place, Place::Alone | Place::Inside) {
                let first = input.ranges.len();
                input.ranges.extend_from_slice(args.ranges());
                let bytes = (offset - base) as usize..(self.scanner.offset() - base) as usize;
                input.commands.push((bytes, first..input.ranges.len(), self.start));
            }
            if matches!(place, Place::Alone | Place::Closes) {
                ends.extend(self.open.drain(..).map(|earlier| (0, Some(Scanned::Commands(earlier)))));
                complete = input.commands.len();
            }
        };
        ends.push((complete, last));
        input.bytes = self.scanner.take_bytes();
        let (count, input) = (input.commands.len(), Arc::new(input));
        let batch = |commands: Range<usize>| (!commands.is_empty()).then(|| Batch(input.clone(), commands));
        // An operation whose EXEC a crash has cut off must not be half executed.
        self.open.extend(batch(complete..count).as_ref().map(Batch::copy));
        let mut first = 0;
        let parts = ends.into_iter().map(|(end, next)| {
            batch(std::mem::replace(&mut first, end)..end).map(Scanned::Commands).into_iter().chain(next)
        });
        parts.flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(lines: &[&str]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for line in lines {
            match line.starts_with('#') {
                true => bytes.extend(line.bytes().chain(*b"\r\n")),
                false => resp::encode::command(&mut bytes, &Vec::from_iter(line.split(' ').map(str::as_bytes))),
            }
        }
        bytes
    }

    #[test]
    fn the_parts_are_the_same_for_input_of_any_size() {
        let writer = format!("#{}:7.2.0", crate::origin::FIELD);
        let bytes = log(&["INCR a", "MULTI", "INCR b", &writer, "INCR c", "EXEC", "INCR d", "MULTI", "INCR e"]);
        for size in 1..=bytes.len() {
            let (mut batches, mut seen) = (Batches::new(0), Vec::new());
            for chunk in bytes.chunks(size).chain([&b"?"[..]]) {
                batches.scanner.feed(chunk);
                for part in batches.scan() {
                    match part {
                        Scanned::Commands(batch) => seen.extend(
                            batch
                                .parts()
                                .flatten()
                                .map(|it| format!("{} {}", it.args.at(1).escape_ascii(), it.start.operation)),
                        ),
                        Scanned::Writer(_) => seen.push("writer".to_owned()),
                        Scanned::Damage(_) => seen.push("damage".to_owned()),
                    }
                }
            }
            let after = 92 + writer.len() + 2;
            assert_eq!(seen, ["a 0", "writer", "b 21", "c 21", &format!("d {after}"), "damage"], "{size}");
        }
    }

    #[test]
    fn a_long_transaction_is_applied_in_parts() {
        let mut batches = Batches::new(0);
        batches.scanner.feed(&log(&[&["MULTI"][..], &["INCR a"; AT_ONCE + 1], &["EXEC"]].concat()));
        let [Scanned::Commands(batch)] = &batches.scan()[..] else { panic!("one batch") };
        assert_eq!(Vec::from_iter(batch.parts().map(|part| part.len())), [AT_ONCE, 1]);
    }

    #[test]
    fn an_open_transaction_keeps_only_its_commands() {
        let (mut batches, note) = (Batches::new(0), format!("#{}", "n".repeat(100)));
        for lines in [["MULTI", "INCR a", &note], [&note, "INCR b", &note]] {
            batches.scanner.feed(&log(&lines));
            assert!(batches.scan().is_empty());
        }
        assert_eq!(
            batches.open.iter().map(|batch| batch.0.bytes.capacity()).sum::<usize>(),
            2 * log(&["INCR a"]).len()
        );
    }
}
