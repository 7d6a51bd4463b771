//! Keeps Pub/Sub messages, which are part of the replication stream, out of the AOF.
//!
//! ```text
//!   stream              SET a 1 │ PUBLISH chat hello │ SET b 2
//!   AOF                 SET a 1 │ #GAP:38            │ SET b 2      the annotation only on a server that replicates or archives
//!   backlog at restart  SET a 1 │ PING xxxxxxxx…     │ SET b 2      38 bytes, so all offsets stay the same
//! ```
//!
//! Each message has its own gap, because a replica can stand between any two. A replica stores such a filler as a gap again.
//! The journal knows only where the last message ends, so a
//! chunk that begins before that is parsed here.

use std::borrow::Cow;
use std::io::Write;
use std::ops::Range;
use std::sync::LazyLock;

use ::aof::Annotation;
use bytes::Bytes;
use journal::{Chunk, RecordKind};

const GAP: &str = "GAP:";
/// The length of `PUBLISH "" ""` under a name of one letter.
const SHORTEST: u64 = 23;
/// Shorter parts between two messages are copied together, to save system calls.
const COPIED: usize = 16 * 1024;

const MESSAGES: [&[u8]; 2] = [b"*3\r\n$7\r\npublish\r\n", b"*3\r\n$8\r\nspublish\r\n"];
/// How nearly all fillers begin. No record has an argument that begins with their padding.
const FILLER: &[u8] = b"*2\r\n$4\r\nping\r\n";
/// What precedes a message under `rename-command` (`journal::renames`).
static RENAMED: LazyLock<[Vec<u8>; 2]> = LazyLock::new(|| {
    [&b"publish"[..], b"spublish"].map(|name| RecordKind::RenamedCommand.encode(name).to_ascii_lowercase())
});

/// What the AOF stores of a part of the stream.
pub(crate) struct Stored<'c> {
    pub(crate) pieces: Cow<'c, [Bytes]>,
    /// A message was left out without an annotation, so offsets cannot be counted across this part.
    pub(crate) loses_offsets: bool,
}

/// Removes the messages from a chunk of whole commands. Those at or after the offset `gaps_from` leave an annotation.
pub(crate) fn omit(chunk: &Chunk, may_have_messages: bool, gaps_from: u64) -> Stored<'_> {
    let messages = if may_have_messages { find(Cursor::new(chunk)) } else { Vec::new() };
    if messages.is_empty() {
        return Stored { pieces: Cow::Borrowed(&chunk.pieces), loses_offsets: false };
    }
    let loses_offsets = messages[0].start < gaps_from;
    let (mut cursor, mut pieces, mut open) = (Cursor::new(chunk), Vec::new(), Vec::new());
    for message in messages.into_iter().chain(std::iter::once(chunk.end.0..chunk.end.0)) {
        while cursor.offset < message.start {
            let part = cursor.rest();
            let part = &part[..part.len().min((message.start - cursor.offset) as usize)];
            if part.len() < COPIED {
                open.extend_from_slice(part);
            } else {
                pieces.extend([std::mem::take(&mut open).into(), cursor.pieces[0].slice_ref(part)]);
            }
            cursor.skip(part.len());
        }
        let len = message.end - message.start;
        cursor.skip(len as usize);
        if len > 0 && message.start >= gaps_from {
            write!(open, "#{GAP}{len}\r\n").expect("writing to memory cannot fail");
        }
    }
    pieces.push(open.into());
    pieces.retain(|piece: &Bytes| !piece.is_empty());
    Stored { pieces: Cow::Owned(pieces), loses_offsets }
}

/// The length of the message that an annotation stands for.
pub(crate) fn gap(annotation: Annotation<'_>) -> Option<u64> {
    let Annotation::Other(text) = annotation else { return None };
    str::from_utf8(text).ok()?.strip_prefix(GAP)?.parse().ok().filter(|len| *len >= SHORTEST)
}

/// Appends one command of exactly `len` bytes that changes nothing on a replica.
pub(crate) fn write_filler(out: &mut Vec<u8>, len: usize) {
    // No PING has the length at which that of its argument gains a digit.
    for name in [&b"PING"[..], b"EXISTS"] {
        let room = len.saturating_sub("*2\r\n$4\r\n\r\n$\r\n\r\n".len() + name.len());
        if let Some(padding) = (room.saturating_sub(20)..room).find(|n| n + n.to_string().len() == room) {
            return resp::encode::command(out, &[name, &vec![b'x'; padding]]);
        }
    }
}

/// The offsets of the messages.
fn find(mut cursor: Cursor<'_>) -> Vec<Range<u64>> {
    let (mut messages, mut is_renamed) = (Vec::new(), false);
    while let Some(&first) = cursor.rest().first() {
        let start = cursor.offset;
        let is_marker = RENAMED.iter().any(|prefix| cursor.starts_with(prefix));
        let is_ping = cursor.starts_with(FILLER);
        let mut is_message = std::mem::replace(&mut is_renamed, is_marker)
            || is_marker
            || MESSAGES.iter().any(|prefix| cursor.starts_with(prefix));
        let mut count = cursor.line();
        while first == b'*' && count > 0 && !cursor.pieces.is_empty() {
            let len = cursor.line();
            is_message |= is_ping && cursor.starts_with(b"xxx");
            cursor.skip(len.saturating_add(2));
            count -= 1;
        }
        if is_message {
            messages.push(start..cursor.offset);
        }
    }
    messages
}

/// A position in the pieces of a chunk. It is never at the end of a piece.
struct Cursor<'c> {
    pieces: &'c [Bytes],
    at: usize,
    offset: u64,
}

impl<'c> Cursor<'c> {
    fn new(chunk: &'c Chunk) -> Self {
        let mut cursor = Cursor { pieces: &chunk.pieces, at: 0, offset: chunk.start.0 };
        cursor.skip(0);
        cursor
    }

    /// The rest of the current piece.
    fn rest(&self) -> &'c [u8] {
        self.pieces.first().map_or(&[], |piece| &piece[self.at..])
    }

    fn skip(&mut self, mut len: usize) {
        while !self.pieces.is_empty() {
            let left = self.rest().len();
            self.offset += len.min(left) as u64;
            if len < left {
                self.at += len;
                return;
            }
            (self.pieces, self.at, len) = (&self.pieces[1..], 0, len - left);
        }
    }

    fn starts_with(&self, lowercase: &[u8]) -> bool {
        let mut bytes = self.rest().iter().chain(self.pieces.iter().skip(1).flatten());
        lowercase.iter().all(|wanted| bytes.next().is_some_and(|byte| byte.to_ascii_lowercase() == *wanted))
    }

    /// Skips a line, and returns the number in it.
    fn line(&mut self) -> usize {
        let mut number = 0usize;
        while let rest @ [_, ..] = self.rest() {
            for (index, byte) in rest.iter().enumerate() {
                match byte {
                    b'0'..=b'9' => number = number.saturating_mul(10).saturating_add(usize::from(byte - b'0')),
                    b'\n' => {
                        self.skip(index + 1);
                        return number;
                    }
                    _ => {}
                }
            }
            self.skip(rest.len());
        }
        number
    }
}

#[cfg(test)]
mod tests {
    use journal::ReplOffset;

    use super::*;

    fn command(words: &[&str]) -> String {
        let mut out = Vec::new();
        resp::encode::command(&mut out, words);
        String::from_utf8(out).unwrap()
    }

    fn stored(stream: &str, piece: usize, gaps_from: u64) -> (String, bool) {
        let pieces = stream.as_bytes().chunks(piece).map(Bytes::copy_from_slice).collect();
        let chunk = Chunk { start: ReplOffset(100), end: ReplOffset(100 + stream.len() as u64), pieces };
        let stored = omit(&chunk, true, gaps_from);
        (String::from_utf8(stored.pieces.concat()).unwrap(), stored.loses_offsets)
    }

    #[test]
    fn only_messages_are_omitted_wherever_the_pieces_end() {
        let message = command(&["PUBLISH", "chat", "hello"]);
        let (set, long) = (command(&["SET", "k", &message]), command(&["SET", "k", &"v".repeat(COPIED)]));
        let renamed = command(&["PING", "renamed-command:publish"]) + &command(&["p", "", ""]);
        let stream = format!("{message}{set}{}{renamed}{long}{message}", command(&["spublish", "c", "m"]));
        for piece in (1..60).chain([stream.len()]) {
            assert_eq!(stored(&stream, piece, u64::MAX), (format!("{set}{long}"), true));
            let rest = format!("{set}#GAP:32\r\n#GAP:44\r\n#GAP:23\r\n{long}#GAP:38\r\n");
            assert_eq!(stored(&stream, piece, 100), (format!("#GAP:38\r\n{rest}"), false));
            assert_eq!(stored(&stream, piece, 138), (rest, true));
        }
    }

    #[test]
    fn a_filler_is_stored_as_the_gap_that_it_stands_for() {
        let (mut filler, record) = (Vec::new(), command(&["PING", "durability xxx"]));
        write_filler(&mut filler, 5000);
        let stream = format!("{record}{}{record}", String::from_utf8(filler).unwrap());
        assert_eq!(stored(&stream, 7, 0), (format!("{record}#GAP:5000\r\n{record}"), false));
    }

    #[test]
    fn bytes_that_are_not_commands_are_kept() {
        for stream in ["\n\nPING 7\r\n", "*99999999999999999999999\r\n$99999999999999999999999\r\nx", "*2\r\n$", "*"] {
            assert_eq!(stored(stream, 3, 0).0, stream);
        }
    }

    #[test]
    fn a_filler_exists_for_every_length() {
        for len in (SHORTEST as usize..1100).chain(100_010..100_040) {
            let mut out = Vec::new();
            write_filler(&mut out, len);
            assert_eq!(out.len(), len);
        }
    }
}
