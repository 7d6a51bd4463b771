//! What a snapshot lacks: keys whose values the form of the file cannot hold.
//!
//! They stop no other key from being saved. The file says what is missing, in auxiliary fields that every reader passes over:
//!
//! ```text
//!   … the last key │ AUX unsaved-keys "2" │ AUX unsaved-key "0:cart:17" │ AUX unsaved-key "3:session:4" │ EOF
//! ```
//!
//! What becomes of such a file is told in `docs/internals/snapshot.md`.

use std::fmt;

use keyspace::DbIndex;
use rdb::encode::Form;

/// The field that holds their number.
pub const COUNT: &[u8] = b"unsaved-keys";
/// The field that names one.
pub const NAME: &[u8] = b"unsaved-key";

/// So many are named; the others are counted.
const NAMED: usize = 10;
/// Of a longer name only the beginning is told.
const LENGTH: usize = 200;

/// All fields together are no longer than this.
pub const MOST: usize = (NAMED + 1) * (LENGTH + 40);

/// See the head of this file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Missing {
    count: u64,
    first: Vec<(DbIndex, Box<[u8]>)>,
}

impl Missing {
    /// A key could not be written.
    pub fn note(&mut self, db: DbIndex, key: &[u8]) {
        self.count += 1;
        if self.first.len() < NAMED {
            self.first.push((db, key[..key.len().min(LENGTH)].into()));
        }
    }

    /// Whether nothing is missing.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// How many keys are.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The fields that say so, behind the keys.
    pub fn write(&self, form: Form, out: &mut Vec<u8>) {
        if self.is_empty() {
            return;
        }
        form.aux(out, COUNT, self.count.to_string().as_bytes());
        for (db, key) in &self.first {
            form.aux(out, NAME, &[format!("{}:", db.0).as_bytes(), key].concat());
        }
    }
}

impl fmt::Display for Missing {
    /// `'cart:17' (db 0), 'session:4' (db 3) and 5 more`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (db, key)) in self.first.iter().enumerate() {
            write!(f, "{}'{}' (db {})", if i > 0 { ", " } else { "" }, key.escape_ascii(), db.0)?;
        }
        match self.count - self.first.len() as u64 {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_are_named_and_the_others_counted() {
        let mut missing = Missing::default();
        assert!(missing.is_empty());
        missing.note(DbIndex(0), b"cart:17");
        missing.note(DbIndex(3), b"\x01");
        assert_eq!(missing.to_string(), "'cart:17' (db 0), '\\x01' (db 3)");
        (0..20).for_each(|_| missing.note(DbIndex(0), &[b'x'; 1000]));
        assert!(missing.to_string().ends_with("xxx' (db 0) and 12 more"));
        assert_eq!(missing.count(), 22);
        let mut fields = Vec::new();
        missing.write(Form { version: rdb::Version::COMMON, compress: false }, &mut fields);
        assert!(fields.len() <= MOST && fields.windows(COUNT.len()).any(|bytes| bytes == COUNT));
    }
}
