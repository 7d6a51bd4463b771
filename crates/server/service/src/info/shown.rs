//! What may stand behind a field's name. Most are whole numbers and texts, which need none of the machinery that formats all there is:
//! monitors ask for hundreds of fields every second, of every server.

use std::borrow::Cow;
use std::fmt::{Arguments, Write};

/// See the head of this file.
pub trait Shown {
    /// Adds the value as text.
    fn add_to(self, text: &mut String);
}

impl Shown for &str {
    fn add_to(self, text: &mut String) {
        text.push_str(self);
    }
}

impl Shown for &String {
    fn add_to(self, text: &mut String) {
        text.push_str(self);
    }
}

impl Shown for String {
    fn add_to(self, text: &mut String) {
        text.push_str(&self);
    }
}

impl Shown for Cow<'_, str> {
    fn add_to(self, text: &mut String) {
        text.push_str(&self);
    }
}

/// All the rest.
impl Shown for Arguments<'_> {
    fn add_to(self, text: &mut String) {
        // Writing to a string cannot fail.
        let _ = text.write_fmt(self);
    }
}

macro_rules! numbers {
    ($($number:ty)*) => {
        $(impl Shown for $number {
            fn add_to(self, text: &mut String) {
                text.push_str(itoa::Buffer::new().format(self));
            }
        })*
    };
}

numbers!(u8 u16 u32 u64 usize i32 i64);
