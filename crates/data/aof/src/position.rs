//! The position file: where the files of an AOF stand in the replication stream.
//!
//! ```text
//!   replid 8f2c… 77e0… 2a00     the replication id, and the second id with its limit, if there is one
//!   stream 17 2a00 3            from this byte of the increment on, its commands are the stream from this offset, in this database
//!   before 6b02…                a digest of the files before that increment
//!   at 17 9c1e… 2a00            a checkpoint: the increment's length, a digest of all files up to there, the offset there
//!   at 3f 05ab… 2a28
//!   key 3e7a…                   the secret of the checks in the increments' frames
//!   local                       no other server has had these data: the position is kept for the archive
//!   sum 41d3…                   of the lines above
//! ```
//!
//! Numbers are hexadecimal. The file is one disk sector long, padded with spaces, and is overwritten in place.
//!
//! A checkpoint names the content that it is about. It stays true whatever happens to the files later, and matches nothing after
//! they were cut or edited before it. The trailers after it (`frame`) extend it to the last flush.

use std::io::Write;

use xxhash_rust::xxh3::xxh3_64;

use crate::frame::Key;

/// The length of the file.
pub const LEN: usize = 512;

/// The whole file of an AOF that was replicated in the deployment from which it was copied. Its position is unknown.
pub const COPIED: &[u8] = b"copied\n";

/// How many checkpoints fit.
const MAX_CHECKPOINTS: usize = 4;

/// A replication id.
pub type Id = [u8; 40];

/// Loading the files up to a place between two transactions gives the data of a replication offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The place, in bytes of its increment.
    pub len: u64,
    /// Of the base and all increments up to there.
    pub digest: u64,
    pub offset: u64,
}

/// The part of an increment whose commands are the replication stream, byte for byte.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stream {
    /// Where it begins in the increment.
    pub start: u64,
    /// The replication offset there.
    pub offset: u64,
    /// The database that the stream has selected there.
    pub db: Option<u16>,
}

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub id: Id,
    /// The previous id, and the last offset that it shares with `id`.
    pub second: Option<(Id, u64)>,
    pub stream: Stream,
    /// The digest of the files before the increment that `stream` is in. 0.5.0 does not write it.
    pub before: Option<u64>,
    /// Only the first four are written.
    pub checkpoints: Vec<Checkpoint>,
    /// 0.6.0 writes neither this nor frames.
    pub key: Option<Key>,
    /// The AOF has never been replicated.
    pub is_local: bool,
}

impl Position {
    /// The file.
    pub fn to_bytes(&self) -> [u8; LEN] {
        let mut out = Vec::with_capacity(LEN);
        self.write_lines(&mut out).expect("writing to memory cannot fail");
        let mut file = [b' '; LEN];
        file[..out.len()].copy_from_slice(&out);
        file[LEN - 1] = b'\n';
        file
    }

    fn write_lines(&self, out: &mut Vec<u8>) -> std::io::Result<()> {
        out.extend_from_slice(b"replid ");
        out.extend_from_slice(&self.id);
        if let Some((id, limit)) = &self.second {
            out.push(b' ');
            out.extend_from_slice(id);
            write!(out, " {limit:x}")?;
        }
        write!(out, "\nstream {:x} {:x}", self.stream.start, self.stream.offset)?;
        if let Some(db) = self.stream.db {
            write!(out, " {db:x}")?;
        }
        out.push(b'\n');
        if let Some(digest) = self.before {
            writeln!(out, "before {digest:x}")?;
        }
        for Checkpoint { len, digest, offset } in self.checkpoints.iter().take(MAX_CHECKPOINTS) {
            writeln!(out, "at {len:x} {digest:x} {offset:x}")?;
        }
        if let Some(Key(key)) = self.key {
            writeln!(out, "key {key:x}")?;
        }
        if self.is_local {
            writeln!(out, "local")?;
        }
        let sum = xxh3_64(out);
        writeln!(out, "sum {sum:x}")
    }

    /// Reads the file; `None` if it is damaged. Unknown lines are ignored.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(bytes).ok().filter(|text| text.len() == LEN)?;
        let (lines, sum) = text.trim_end().rsplit_once("sum ")?;
        // An offset must leave room for what is appended later.
        let number = |word: &str| u64::from_str_radix(word, 16).ok().filter(|number| *number < 1 << 62);
        let digest = |word: &str| u64::from_str_radix(word, 16).ok();
        let id = |word: &str| Id::try_from(word.as_bytes()).ok();
        if digest(sum)? != xxh3_64(lines.as_bytes()) {
            return None;
        }
        let (mut ids, mut stream, mut before, mut key, mut checkpoints) = (None, None, None, None, Vec::new());
        for line in lines.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["replid", first] => ids = Some((id(first)?, None)),
                ["replid", first, second, limit] => ids = Some((id(first)?, Some((id(second)?, number(limit)?)))),
                ["stream", start, offset, ref db @ ..] => {
                    let db = db.first().map(|db| u16::from_str_radix(db, 16)).transpose().ok()?;
                    stream = Some(Stream { start: number(start)?, offset: number(offset)?, db });
                }
                ["before", sum] => before = Some(digest(sum)?),
                ["key", secret] => key = Some(Key(digest(secret)?)),
                ["at", len, sum, offset] => {
                    checkpoints.push(Checkpoint { len: number(len)?, digest: digest(sum)?, offset: number(offset)? });
                }
                _ => {}
            }
        }
        let (id, second) = ids?;
        let is_local = lines.lines().any(|line| line == "local");
        Some(Position { id, second, stream: stream?, before, checkpoints, key, is_local })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn largest() -> Position {
        let most = (1 << 62) - 1;
        Position {
            id: [b'a'; 40],
            second: Some(([b'b'; 40], most)),
            stream: Stream { start: most, offset: most, db: Some(u16::MAX) },
            before: Some(u64::MAX),
            checkpoints: vec![Checkpoint { len: most, digest: u64::MAX, offset: most }; MAX_CHECKPOINTS],
            key: Some(Key(u64::MAX)),
            is_local: true,
        }
    }

    #[test]
    fn a_position_is_read_as_it_was_written() {
        let smallest = Position {
            id: [b'0'; 40],
            second: None,
            stream: Stream::default(),
            before: None,
            checkpoints: Vec::new(),
            key: None,
            is_local: false,
        };
        for position in [smallest, largest()] {
            assert_eq!(Position::parse(&position.to_bytes()), Some(position));
        }
    }

    #[test]
    fn a_damaged_file_is_no_position() {
        let good = largest().to_bytes();
        for at in 0..LEN {
            let mut bad = good;
            bad[at] = if bad[at] == b'1' { b'2' } else { b'1' };
            assert_eq!(Position::parse(&bad), None, "byte {at}");
            assert_eq!(Position::parse(&good[..at]), None, "cut at {at}");
        }
    }
}
