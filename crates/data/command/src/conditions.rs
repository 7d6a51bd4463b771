//! The conditions of `EXEC [IFEQ key value | IFNE key value | NX key | XX key] ...`.

use resp::Args;

/// What a condition requires of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Test<'a> {
    /// `IFEQ`: it is this string.
    Equals(&'a [u8]),
    /// `IFNE`: it is missing, or another string.
    Differs(&'a [u8]),
    /// `NX`.
    IsMissing,
    /// `XX`.
    Exists,
}

/// The index of each condition's key, with its test. `None` for a syntax error.
pub fn parse<'a>(args: &Args<'a>) -> Option<Vec<(usize, Test<'a>)>> {
    let (mut conditions, mut at) = (Vec::new(), 1);
    while let Some(word) = args.get(at) {
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        let (test, words) = match args.get(at + 2) {
            _ if at + 1 == args.len() => return None,
            _ if is("nx") => (Test::IsMissing, 2),
            _ if is("xx") => (Test::Exists, 2),
            Some(value) if is("ifeq") => (Test::Equals(value), 3),
            Some(value) if is("ifne") => (Test::Differs(value), 3),
            _ => return None,
        };
        conditions.push((at + 1, test));
        at += words;
    }
    Some(conditions)
}
