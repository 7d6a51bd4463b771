//! Whether a flush that does not match its trailer was interrupted, or may have been damaged after it was acknowledged.
//!
//! ```text
//!   #LEN │ commands                      torn: the file ends before the trailer does
//!   #LEN │ comm000000000000              torn: zeros cover the trailer, and reach the end of the file
//!   #LEN │ co┊00000000┊nds │ #SUM        torn: zeros fill the space between two boundaries exactly
//! ```
//!
//! A boundary is the start of the flush, that of a sector, or the end of the file. A zeroed sector alone shows nothing, because a
//! value can contain one.

use std::ops::Range;

use ::aof::annotation::MAX_LINE;
use ::aof::frame;
use platform::disk::DiskError;

const SECTOR: u64 = 512;
const READ: usize = 64 << 10;

/// Reads a file at a position, and returns the number of bytes.
type Read<'r> = &'r dyn Fn(u64, &mut [u8]) -> Result<usize, DiskError>;

/// `tail` begins with that flush, and ends with the file. `has_trailer`: it has a trailer with a valid check.
pub(super) fn is_torn(read: Read<'_>, tail: Range<u64>, has_trailer: bool) -> Result<bool, DiskError> {
    let line = |at: u64| {
        let mut bytes = vec![0; MAX_LINE];
        let len = if at < tail.end { read(at, &mut bytes)? } else { 0 };
        bytes.truncate(bytes[..len].iter().position(|byte| *byte == b'\n').map_or(len, |end| end + 1));
        Ok::<_, DiskError>(bytes)
    };
    let first = line(tail.start)?;
    let trailer_at = frame::trailer_position(&first).map(|at| tail.start + at);
    let last = trailer_at.map_or(Ok(first), line)?;
    let flush_end = trailer_at.unwrap_or(tail.start) + last.len() as u64;
    let is_boundary = |at: u64| at == tail.start || at == tail.end || at.is_multiple_of(SECTOR);
    let (mut at, mut zeros_from, mut buffer) = (tail.start, tail.start, vec![0; READ]);
    while zeros_from < flush_end {
        let len = read(at, &mut buffer)?;
        if len == 0 {
            break;
        }
        for byte in &buffer[..len] {
            if *byte != 0 {
                if zeros_from < at.min(flush_end) && is_boundary(zeros_from) && is_boundary(at) {
                    return Ok(true);
                }
                zeros_from = at + 1;
            }
            at += 1;
        }
    }
    if zeros_from < at.min(flush_end) && is_boundary(zeros_from) {
        return Ok(true);
    }
    let is_cut_short = match trailer_at {
        Some(trailer_at) => zeros_from <= trailer_at || frame::is_partial_trailer(&last),
        None => last.get(..(zeros_from - tail.start) as usize).is_some_and(frame::is_partial_header),
    };
    Ok(is_cut_short && !has_trailer)
}

#[cfg(test)]
mod tests {
    use ::aof::frame::{Header, Key, Line, Trailer};

    use super::*;

    const KEY: Key = Key(7);
    const START: usize = 300;

    /// Files whose last flush begins at [`START`], each with the position of its trailer.
    fn files() -> impl Iterator<Item = (Vec<u8>, usize)> {
        [(b'x', false), (b'x', true), (0, false)].into_iter().map(|(byte, has_header)| {
            let body = [&b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1200\r\n"[..], &[byte; 1200], b"\r\n"].concat();
            let (mut file, len) = (vec![b'.'; START], body.len() as u64);
            let header = Header { len, offset: 9, db: None, added: 0, history: b"b,a:5", data_offset: None };
            if has_header {
                header.write(&mut file, KEY, START as u64)
            } else {
                frame::write_length(&mut file, len)
            }
            file.extend(body);
            let trailer_at = file.len();
            Trailer { offset: 2000, synced: START as u64, digest: 77 }.write(&mut file, KEY);
            (file, trailer_at)
        })
    }

    fn judge(file: &[u8]) -> bool {
        let read = |at: u64, into: &mut [u8]| {
            let rest = file.get(at as usize..).unwrap_or_default();
            let len = rest.len().min(into.len());
            into[..len].copy_from_slice(&rest[..len]);
            Ok(len)
        };
        let has_trailer = frame::find(file, 0, KEY).any(|(_, line)| matches!(line, Line::Trailer(_)));
        is_torn(&read, START as u64..file.len() as u64, has_trailer).unwrap()
    }

    #[test]
    fn no_flipped_bit_looks_torn() {
        for (file, _) in files() {
            for (at, bit) in (START..file.len()).flat_map(|at| [(at, 1), (at, 1 << (at % 8))]) {
                let mut damaged = file.clone();
                damaged[at] ^= bit;
                assert!(!judge(&damaged), "byte {at}, bit {bit}");
            }
        }
    }

    #[test]
    fn each_result_of_a_power_failure_looks_torn() {
        for (file, trailer_at) in files() {
            let zeroed =
                |range: Range<usize>| [&file[..range.start], &vec![0; range.len()], &file[range.end..]].concat();
            for end in START + 1..file.len() {
                assert!(judge(&file[..end]), "cut at {end}");
                assert!(end > trailer_at || judge(&zeroed(end..file.len())), "zeros from {end}");
            }
            let has_text = file[1000] != 0;
            for range in [START..512, START..file.len(), 512..1024, 1024..1536, 1536..file.len()] {
                assert!(!has_text || judge(&zeroed(range.clone())), "{range:?}");
            }
            assert!(!judge(&zeroed(513..1024)) && !judge(&zeroed(trailer_at + 1..file.len())));
        }
    }

    #[test]
    fn a_torn_flush_does_not_explain_damage_to_the_one_before() {
        for (mut file, _) in files() {
            file[400] ^= 1;
            file.extend(b"#LEN:999\r\n*3");
            assert!(!judge(&file));
            file.resize(2048, b'x');
            file.resize(2560, 0);
            assert!(!judge(&file));
        }
    }
}
