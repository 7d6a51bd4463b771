//! Which build of the program runs: the number that the linker has put into it.

use std::fs::File;
use std::path::Path;

use crate::files::read_full_at;

/// A note of the linker's: "GNU", kind 3.
const KIND: u32 = 3;

/// What a segment of notes has at most; longer ones are not the linker's.
const LONGEST: u64 = 64 * 1024;

/// The number in hex digits; `None` where the linker was told not to write one.
pub fn of_this_program() -> Option<String> {
    of(Path::new("/proc/self/exe"))
}

fn of(program: &Path) -> Option<String> {
    let file = File::open(program).ok()?;
    let at = |offset: u64, length: usize| {
        let mut bytes = vec![0; length];
        (read_full_at(&file, &mut bytes, offset).ok()? == length).then_some(bytes)
    };
    let header = at(0, 64)?;
    // ELF, 64 bits, the least byte first.
    if !header.starts_with(b"\x7fELF\x02\x01") {
        return None;
    }
    let (table, size, count) = (number(&header, 32, 8)?, number(&header, 54, 2)?, number(&header, 56, 2)?);
    for n in 0..count {
        let segment = at(table.checked_add(n * size)?, 56)?;
        let (offset, length) = (number(&segment, 8, 8)?, number(&segment, 32, 8)?);
        if number(&segment, 0, 4)? == 4
            && length <= LONGEST
            && let Some(id) = in_notes(&at(offset, length as usize)?)
        {
            return Some(base16ct::lower::encode_string(id));
        }
    }
    None
}

/// Notes stand one behind the other: the lengths of name and content, the kind, the name, the content, each padded to four.
fn in_notes(mut notes: &[u8]) -> Option<&[u8]> {
    loop {
        let (name, content) = (number(notes, 0, 4)? as usize, number(notes, 4, 4)? as usize);
        let kind = number(notes, 8, 4)?;
        let begin = 12 + name.next_multiple_of(4);
        let end = begin.checked_add(content)?;
        if kind == u64::from(KIND) && notes.get(12..12 + name)? == b"GNU\0" {
            return notes.get(begin..end);
        }
        notes = notes.get(end.next_multiple_of(4)..)?;
    }
}

fn number(bytes: &[u8], at: usize, length: usize) -> Option<u64> {
    Some(bytes.get(at..at + length)?.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_linkers_note_is_found_among_others() {
        let note = |kind: u8, name: &[u8; 4], content: &[u8]| {
            let mut note = vec![4, 0, 0, 0, content.len() as u8, 0, 0, 0, kind, 0, 0, 0];
            note.extend_from_slice(name);
            note.extend_from_slice(content);
            note.resize(note.len().next_multiple_of(4), 0);
            note
        };
        let notes = [note(1, b"GNU\0", b"abcde"), note(3, b"Go\0\0", b"x"), note(3, b"GNU\0", b"\x01\xfe")].concat();
        assert_eq!(in_notes(&notes), Some(&b"\x01\xfe"[..]));
        for cut in 0..notes.len() - 4 {
            assert_eq!(in_notes(&notes[..cut]), None, "{cut}");
        }
    }

    #[test]
    fn what_is_no_program_has_none() {
        assert_eq!(of(Path::new("/dev/null")), None);
        assert!(of_this_program().is_none_or(|id| id.len() >= 16 && id.bytes().all(|b| b.is_ascii_hexdigit())));
    }
}
