//! Limits for commands that a path or a layout can inflate far beyond the size of their document and arguments.

use command::context::Context;
use resp::error::Error;

use crate::error;
use crate::path::Budget;
use crate::print::{Layout, Printer};
use crate::store::{MAX_DEPTH, Ref};

/// A text up to this length is written at once. A longer one is measured first.
const UNMEASURED_BYTES: usize = 256 * 1024;
/// The most text that one stored byte becomes without a layout, as in `false,` and `\u0001`.
const EXPANSION: usize = 6;

pub fn budget(ctx: &Context, root: Ref<'_>, path_bytes: usize) -> Budget {
    if ctx.env.obey { Budget::unlimited() } else { Budget::new(root, path_bytes) }
}

/// Refuses to put a value that nests `depth` levels inside `enclosing` containers, if that is too deep.
pub fn check_depth(enclosing: usize, depth: usize) -> Result<(), Error> {
    if enclosing + depth > MAX_DEPTH { Err(error::TOO_DEEP) } else { Ok(()) }
}

/// Refuses to store too many copies of an argument. The protocol has limited the first.
pub fn check_copies(ctx: &Context, bytes: usize, copies: usize) -> Result<(), Error> {
    if copies > 1 { ctx.check_allocation(bytes.saturating_mul(copies)) } else { Ok(()) }
}

/// Refuses to go through all of these values if they are too large in total. Only overlapping ones can exceed their document.
pub fn check_overlap(ctx: &Context, root: Ref<'_>, values: &[Ref<'_>]) -> Result<(), Error> {
    let bytes = values.iter().map(|value| value.memory()).sum();
    if bytes > root.memory() { ctx.check_allocation(bytes) } else { Ok(()) }
}

/// The text that `write` prints, which consists of `values` from the document `root`. A document can always be read once, also when
/// memory is full; a text that is inflated must be within the limits.
pub fn text<'a>(
    ctx: &Context,
    root: Ref<'_>,
    values: &[Ref<'_>],
    layout: Layout<'a>,
    write: impl Fn(&mut Printer<'a>),
) -> Result<Vec<u8>, Error> {
    let bytes: usize = values.iter().map(|value| value.memory()).sum();
    let mut capacity = bytes + bytes / 4 + 16;
    if bytes > root.memory() || layout != Layout::default() {
        let mut printer = Printer::bounded(layout, UNMEASURED_BYTES, ctx.env.max_string);
        write(&mut printer);
        if printer.len > ctx.env.max_string.min(EXPANSION * root.memory()) {
            ctx.check_allocation(printer.len)?;
        }
        if printer.len <= UNMEASURED_BYTES.min(ctx.env.max_string) {
            return Ok(printer.text);
        }
        capacity = printer.len;
    }
    let mut printer = Printer::new(layout, capacity);
    write(&mut printer);
    Ok(printer.text)
}
