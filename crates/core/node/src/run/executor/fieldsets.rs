//! HIMPORT SET is given the names of its fields, which its connection has said before.
//!
//! Only a client that has prepared something is looked at for that.

use resp::args::{Args, OwnedArgs};
use session::Fieldsets;

/// A HIMPORT SET with the names of its fields; `None` for every other request, and where the connection knows no such names.
pub(crate) fn with_names(known: &Fieldsets, args: &Args<'_>) -> Option<OwnedArgs> {
    let is = |at: usize, word: &[u8]| args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word));
    if !is(0, b"himport") || !is(1, b"set") {
        return None;
    }
    let (fields, values) = (known.get(args.get(3)?)?, args.from(4));
    let mut words: Vec<&[u8]> = vec![args.at(0), args.at(1), args.at(2), b""];
    if fields.len() == values.len() {
        words.extend(fields.iter().zip(values.iter()).flat_map(|(field, value)| [&**field, value]));
    } else {
        // A name without a value: the command says that the number is wrong.
        words.push(&fields[0]);
    }
    Some(OwnedArgs::from_slices(&words))
}
