//! The content of one log object.
//!
//! ```text
//!   "RBLOG001" │ u32 length of the body │ the body, as one LZ4 block │ u64 XXH3 of all that, seeded with the XXH3 of the key
//!   body:  u32 count │ (i64 time, u64 offset)… │ u32 length │ the notes as JSON │ the replication stream
//! ```
//!
//! Numbers are little-endian. The seed ties an object to its name, so one that was renamed or copied to another history is refused.

use aof::{Item, Scanner};
use journal::renames::original_name;
use journal::{Mark, Record, RecordKind};
use memchr::memmem;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::format::{Log, Notes};

const MAGIC: &[u8; 8] = b"RBLOG001";
/// LZ4 cannot expand a block by more than this factor.
const EXPANSION: usize = 255;
const FLUSHES: [&str; 2] = ["FLUSHALL", "FLUSHDB"];

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Segment {
    /// Ascending. The first may be before the start of the stream.
    pub marks: Vec<Mark>,
    pub notes: Notes,
    pub stream: Vec<u8>,
}

impl Segment {
    pub fn encode(self, key: &str) -> Vec<u8> {
        let notes = serde_json::to_vec(&self.notes).expect("notes have only string keys");
        let mut head = (self.marks.len() as u32).to_le_bytes().to_vec();
        for mark in &self.marks {
            head.extend(mark.time.to_le_bytes());
            head.extend(mark.offset.to_le_bytes());
        }
        head.extend((notes.len() as u32).to_le_bytes());
        head.extend(notes);
        head.extend_from_slice(&self.stream);
        drop(self);
        Segment::seal(key, &head)
    }

    fn seal(key: &str, body: &[u8]) -> Vec<u8> {
        let mut object = lz4_flex::block::compress_prepend_size(body);
        object.splice(..0, *MAGIC);
        object.extend(checksum(key, &object));
        object
    }

    pub fn decode(key: &str, log: Log, object: &[u8]) -> Result<Segment, &'static str> {
        let (content, sum) = object.split_last_chunk::<8>().ok_or("it is truncated")?;
        if *sum != checksum(key, content) {
            return Err("its checksum does not match, so it is truncated or corrupt");
        }
        Segment::parse(content).filter(|it| it.stream.len() as u64 == log.to - log.from).ok_or("it is not a valid log")
    }

    fn parse(content: &[u8]) -> Option<Segment> {
        let mut block = content.strip_prefix(MAGIC)?;
        let len = take_len(&mut block).filter(|len| len / EXPANSION <= block.len())?;
        let mut body = lz4_flex::block::decompress(block, len).ok()?;
        let mut rest = &body[..];
        let mut marks = Vec::new();
        for _ in 0..take_len(&mut rest)? {
            marks.push(Mark {
                time: i64::from_le_bytes(take(&mut rest)?),
                offset: u64::from_le_bytes(take(&mut rest)?),
            });
        }
        let len = take_len(&mut rest)?;
        let (notes, stream) = rest.split_at_checked(len)?;
        let (notes, head) = (serde_json::from_slice(notes).ok()?, body.len() - stream.len());
        body.drain(..head);
        Some(Segment { marks, notes, stream: body })
    }

    /// The first offset from `start` on that was written at or after `time`.
    pub fn cut(&self, start: u64, time: i64) -> Option<u64> {
        self.marks.iter().find(|mark| mark.time >= time).map(|mark| mark.offset.max(start))
    }

    /// A quick search that may also match a value.
    pub fn may_flush(&self) -> bool {
        let starts = |at: usize, text: &[u8]| {
            self.stream.get(at..at + text.len()).is_some_and(|found| found.eq_ignore_ascii_case(text))
        };
        let is_flush = |at: usize| starts(at + 5, b"8\r\nflushall") || starts(at + 5, b"7\r\nflushdb");
        let has_record = |kind: RecordKind| memmem::find(&self.stream, kind.prefix().as_bytes()).is_some();
        [b"*1\r\n$", b"*2\r\n$"].iter().any(|head| memmem::find_iter(&self.stream, head).any(is_flush))
            || [RecordKind::RenamedCommand, RecordKind::SiteFlush].into_iter().any(has_record)
    }

    /// Each flush with its time and the offset of its atomic operation.
    pub fn flushes(&self, log: Log) -> Vec<(Mark, &'static str)> {
        let mut found = Vec::new();
        // A mark is at the start of a command.
        let Some(first) = self.marks.iter().find(|mark| (log.from..log.to).contains(&mark.offset)) else {
            return found;
        };
        let mut scanner = Scanner::new(first.offset);
        scanner.feed(&self.stream[(first.offset - log.from) as usize..]);
        loop {
            let offset = scanner.good_up_to();
            let Ok(Some(Item::Command(args, _))) = scanner.next() else { return found };
            let name = original_name(&args).or(args.get(0)).unwrap_or_default();
            let flush = FLUSHES.into_iter().find(|flush| name.eq_ignore_ascii_case(flush.as_bytes()));
            let is_site_flush = Record::payload_of(RecordKind::SiteFlush, &args).is_some();
            if let Some(name) = flush.or(is_site_flush.then_some("SITE FLUSH")) {
                let time = self.marks.iter().rfind(|mark| mark.offset <= offset).unwrap_or(first).time;
                found.push((Mark { time, offset }, name));
            }
        }
    }
}

fn checksum(key: &str, content: &[u8]) -> [u8; 8] {
    xxh3_64_with_seed(content, xxh3_64(key.as_bytes())).to_le_bytes()
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

fn take_len(bytes: &mut &[u8]) -> Option<usize> {
    take(bytes).map(|len| u32::from_le_bytes(len) as usize)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sample() -> (Log, Segment) {
        let value = "*1\r\n$8\r\nFLUSHALL\r\n";
        let set = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len());
        let marks = vec![Mark { time: 5, offset: 100 }, Mark { time: 9, offset: 100 + set.len() as u64 }];
        let stream = format!("{set}*2\r\n$7\r\nflushdb\r\n$5\r\nasync\r\n").into_bytes();
        let log = Log { from: 100, to: 100 + stream.len() as u64, until: 10, may_flush: true };
        (log, Segment { marks, notes: Notes::default(), stream })
    }

    #[test]
    fn any_truncation_bit_flip_or_renaming_is_detected() {
        let (log, segment) = sample();
        let object = segment.clone().encode("a");
        assert_eq!(Segment::decode("a", log, &object), Ok(segment));
        assert!(Segment::decode("b", log, &object).is_err());
        for at in 0..object.len() {
            let mut flipped = object.clone();
            flipped[at] ^= 1;
            assert!(Segment::decode("a", log, &flipped).is_err() && Segment::decode("a", log, &object[..at]).is_err());
        }
    }

    #[test]
    fn a_value_that_looks_like_a_flush_is_not_listed() {
        let (log, segment) = sample();
        assert!(segment.may_flush());
        assert_eq!(segment.flushes(log), [(segment.marks[1], "FLUSHDB")]);
    }

    proptest! {
        #[test]
        fn noise_under_a_valid_checksum_never_panics(
            is_in_body in any::<bool>(),
            at in 0..70usize,
            noise in prop::collection::vec(any::<u8>(), 1..8),
        ) {
            let (log, segment) = sample();
            let mut object = segment.encode("a");
            object.truncate(object.len() - 8);
            if is_in_body {
                let mut body = lz4_flex::block::decompress_size_prepended(&object[MAGIC.len()..]).expect("a block");
                body.splice(at..at + noise.len(), noise);
                object = Segment::seal("a", &body);
            } else {
                object.splice(at..at + noise.len(), noise);
                object.extend(checksum("a", &object));
            }
            if let Ok(segment) = Segment::decode("a", log, &object) {
                prop_assert_eq!(segment.stream.len() as u64, log.to - log.from);
                segment.flushes(log);
            }
        }
    }
}
