//! Sorts a listing of any length in bounded memory, for stores that return their keys in no order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};

use archive::{Listing, Object, StoreError};

/// The objects that are sorted in memory at a time, about 12 MB.
const BATCH: usize = if cfg!(test) { 7 } else { 100_000 };

/// Reads all objects first. Each full batch waits in an unnamed temporary file, or in memory if there is no room for one.
pub(crate) fn sorted<'a>(objects: impl Iterator<Item = Result<Object, StoreError>>) -> Listing<'a> {
    let (mut objects, mut batches) = (objects.peekable(), Vec::new());
    while objects.peek().is_some() {
        let mut batch: Vec<Object> = match objects.by_ref().take(BATCH).collect() {
            Ok(batch) => batch,
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        batch.sort_unstable();
        let spilled = objects.peek().and_then(|_| spill(&batch).ok());
        batches.push(spilled.unwrap_or_else(|| Box::new(batch.into_iter().map(Ok))));
    }
    let (mut heads, mut unread) = (BinaryHeap::new(), Vec::from_iter(0..batches.len()));
    Box::new(std::iter::from_fn(move || {
        while let Some(index) = unread.pop() {
            match batches[index].next() {
                Some(Ok(object)) => heads.push(Reverse((object, index))),
                Some(error) => return Some(error),
                None => {}
            }
        }
        let Reverse((object, index)) = heads.pop()?;
        unread.push(index);
        Some(Ok(object))
    }))
}

fn spill(batch: &[Object]) -> io::Result<Listing<'static>> {
    let mut file = BufWriter::new(tempfile::tempfile()?);
    batch.iter().try_for_each(|object| write!(file, "{} {}\0", object.size, object.key))?;
    let mut file = file.into_inner()?;
    file.rewind()?;
    Ok(Box::new(BufReader::new(file).split(0).map(|record| {
        let record = record.ok().and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
        let parse = |(size, key): (&str, &str)| Some(Object { key: key.to_owned(), size: size.parse().ok()? });
        let unreadable = || StoreError::Failed("cannot read a temporary file in TMPDIR".to_owned());
        record.split_once(' ').and_then(parse).ok_or_else(unreadable)
    })))
}
