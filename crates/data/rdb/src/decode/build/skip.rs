//! Passing over the data of modules, so that the rest of a file can be checked.
//!
//! ```text
//!   opcodes: 1 and 2 an integer, 3 a float, 4 a double, 5 a string, 0 the end
//! ```

use super::Done;
use crate::read::{Reader, Step};
use crate::{Damage, Kind};

/// Passes over up to `most` parts of a module's data; `Some` at their end.
pub(crate) fn module(reader: &mut Reader<'_>, most: usize) -> Step<Option<Done>> {
    for _ in 0..most {
        let start = reader.at();
        match part(reader) {
            Ok(false) => {}
            Ok(true) => return Ok(Some(Done::Skipped(1))),
            Err(halt) => {
                reader.rewind(start);
                return Err(halt);
            }
        }
    }
    Ok(None)
}

/// Passes over one part; true if that was the end.
fn part(reader: &mut Reader<'_>) -> Step<bool> {
    match reader.length()? {
        0 => return Ok(true),
        1 | 2 => drop(reader.length()?),
        3 => drop(reader.take(4)?),
        4 => drop(reader.take(8)?),
        5 => drop(reader.text()?),
        _ => return Err(Damage::Structure(Kind::MODULE_2).into()),
    }
    Ok(false)
}
