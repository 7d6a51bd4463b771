//! Saving and loading a value as a sequence of tagged fields, as Redis modules do.
//!
//! Both directions are `async` only so that the compiler keeps their position between steps: they do no I/O and need no runtime.
//! Crate `rdb` turns fields into bytes and back, and writes the type's ID before them and the end mark after them.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;

use super::DataType;
use crate::Value;

/// A step of a save that may pause.
pub type Pending<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// A load in progress.
pub type Loading = Pin<Box<dyn Future<Output = Result<Value, Invalid>> + Send>>;

/// The key that a value is saved for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Subject<'a> {
    /// Its name.
    pub key: &'a [u8],
    /// Whether the value is loaded under the same name beside the same keys, so that its links stay valid. False for `DUMP`.
    pub keeps_links: bool,
}

impl<'a> Subject<'a> {
    /// A key in a file, a full sync or a migration.
    pub fn stored(key: &'a [u8]) -> Self {
        Subject { key, keeps_links: true }
    }
}

/// A string that is produced part by part, and never exists as a whole. Its length is stored first, so it is produced twice.
pub trait Parts: Send {
    /// The next part, of at most about a megabyte.
    fn next_part(&mut self) -> Option<&[u8]>;

    /// Appends the next part [compressed](structures::lzf::compress_part) instead, and returns its length.
    fn compress_next(&mut self, out: &mut Vec<u8>) -> Option<usize> {
        self.next_part().inspect(|part| structures::lzf::compress_part(out, part)).map(<[u8]>::len)
    }

    /// Starts again with the first part.
    fn rewind(&mut self);
}

/// Where a [`Writer`] puts the fields. Its methods are those of the writer.
pub trait Sink: Send {
    fn unsigned(&mut self, number: u64);
    fn double(&mut self, number: f64);
    fn string(&mut self, bytes: &[u8], compress: bool);
    fn long_string<'a>(&'a mut self, parts: &'a [&'a [u8]]) -> Pending<'a>;
    fn produced_string<'a>(&'a mut self, parts: &'a mut dyn Parts) -> Pending<'a>;
    /// The end of the step, if enough has been written.
    fn pause(&mut self) -> Option<Pending<'_>>;
}

/// What [`DataType::save`] writes to.
pub struct Writer<'a> {
    /// The key of the value.
    pub subject: Subject<'a>,
    sink: &'a mut dyn Sink,
}

impl<'a> Writer<'a> {
    /// A writer for one value.
    pub fn new(subject: Subject<'a>, sink: &'a mut dyn Sink) -> Self {
        Writer { subject, sink }
    }

    /// Writes an integer.
    pub fn unsigned(&mut self, number: u64) {
        self.sink.unsigned(number);
    }

    /// Writes a double.
    pub fn double(&mut self, number: f64) {
        self.sink.double(number);
    }

    /// Writes a string of at most about a megabyte.
    pub fn string(&mut self, bytes: &[u8]) {
        self.sink.string(bytes, true);
    }

    /// Writes a string that is not worth compressing.
    pub fn incompressible(&mut self, bytes: &[u8]) {
        self.sink.string(bytes, false);
    }

    /// Writes one string of any length, the concatenation of `parts`, in steps.
    pub async fn long_string(&mut self, parts: &[&[u8]]) {
        self.sink.long_string(parts).await;
    }

    /// Writes one string of any length, in steps, with only one part of it in memory.
    pub async fn produced_string(&mut self, parts: &mut dyn Parts) {
        self.sink.produced_string(parts).await;
    }

    /// Ends the step if enough has been written. Call it in every loop over elements; it is cheap.
    pub async fn pause(&mut self) {
        if let Some(pause) = self.sink.pause() {
            pause.await;
        }
    }
}

/// Why stored data are refused, as a sentence for the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Invalid(pub &'static str);

impl Invalid {
    /// A field has another tag than the layout requires, or the value has too few or too many.
    pub const LAYOUT: Invalid = Invalid("Module value with an unexpected field");
}

/// A field that has been decoded.
#[derive(Clone, Debug, PartialEq)]
pub enum Field {
    Unsigned(u64),
    Double(f64),
    String(Vec<u8>),
    /// The end mark.
    End,
}

/// The fields that are decoded and not yet read.
#[derive(Clone, Debug, Default)]
pub struct Inbox(Arc<Mutex<VecDeque<Field>>>);

impl Inbox {
    /// Exchanges its content with `fields`.
    pub fn swap(&self, fields: &mut VecDeque<Field>) {
        std::mem::swap(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner), fields);
    }
}

/// What [`DataType::load`] reads from. The bytes are untrusted: allocate for what has been read, never for a count.
#[derive(Debug)]
pub struct Reader {
    /// The encoding version of the value.
    pub version: u16,
    inbox: Inbox,
    fields: VecDeque<Field>,
}

impl Reader {
    /// A reader that pauses whenever the inbox is empty.
    pub fn new(inbox: Inbox, version: u16) -> Self {
        Reader { version, inbox, fields: VecDeque::new() }
    }

    fn next(&mut self) -> impl Future<Output = Field> {
        poll_fn(|_| {
            if self.fields.is_empty() {
                self.inbox.swap(&mut self.fields);
            }
            self.fields.pop_front().map_or(Poll::Pending, Poll::Ready)
        })
    }

    /// Reads an integer.
    pub async fn unsigned(&mut self) -> Result<u64, Invalid> {
        if let Field::Unsigned(number) = self.next().await { Ok(number) } else { Err(Invalid::LAYOUT) }
    }

    /// Reads a double.
    pub async fn double(&mut self) -> Result<f64, Invalid> {
        if let Field::Double(number) = self.next().await { Ok(number) } else { Err(Invalid::LAYOUT) }
    }

    /// Reads a string. In a client's `RESTORE`, all strings together are decompressed only within `Context::allocation_limit`.
    pub async fn string(&mut self) -> Result<Vec<u8>, Invalid> {
        if let Field::String(bytes) = self.next().await { Ok(bytes) } else { Err(Invalid::LAYOUT) }
    }
}

/// Loads a `T` and its end mark; for [`super::Format::Module`].
pub fn loader<T: DataType>(mut input: Reader) -> Loading {
    Box::pin(async move {
        let value = T::load(&mut input).await?;
        if let Field::End = input.next().await { Ok(Value::extension(value)) } else { Err(Invalid::LAYOUT) }
    })
}
