//! A client's query buffer.

use std::ops::{Deref, DerefMut};

use keyspace::UnixMillis;
use resp::args::ArgRange;
use resp::request::Parser;
use structures::hint::cold_path;

use crate::import_window::ImportWindow;

/// Bytes that were read and not executed yet, and the parser's state in them. It dereferences to the bytes.
#[derive(Default)]
pub struct Input {
    bytes: Vec<u8>,
    /// How many of them have been counted as read.
    counted: usize,
    /// The largest length since the last [`Input::shrink`].
    peak: usize,
    is_owned: bool,
    /// How many bytes the request in progress lacks, if it has a long argument.
    pub want: usize,
    pub parser: Parser,
    /// The arguments that the parser has found.
    pub ranges: Vec<ArgRange>,
    /// The delay of its writes for a lagging replica.
    pub throttled: Option<Box<Throttled>>,
    /// Paces the connection of a slot import.
    pub import_window: Option<Box<ImportWindow>>,
    /// The offset that this replica had stored when input last arrived, or 0 if that was applied.
    pub unapplied_offset: u64,
}

/// One delay for a lagging replica. It is shared by all input that has arrived when a delayed write passes.
#[derive(Clone, Copy)]
pub struct Throttled {
    /// When it began.
    pub since: UnixMillis,
    /// How much of that input is still in the socket; `None` while a write waits.
    pub unread: Option<usize>,
}

impl Throttled {
    /// The delay after `bytes` more have been read; `None` if they all arrived later.
    fn after_read(self, bytes: usize) -> Option<Self> {
        let unread = self.unread.map(|unread| unread.saturating_sub(bytes));
        (bytes == 0 || self.unread != Some(0)).then_some(Throttled { unread, ..self })
    }
}

impl Input {
    /// Returns how many bytes have been appended since the last call.
    #[inline]
    pub fn count_new(&mut self) -> usize {
        let new = self.bytes.len().saturating_sub(self.counted);
        (self.counted, self.peak) = (self.bytes.len(), self.peak.max(self.bytes.len()));
        if let Some(throttled) = &self.throttled {
            cold_path();
            self.throttled = throttled.after_read(new).map(Box::new);
        }
        new
    }

    /// Puts back the bytes that were taken out to be executed, without the first `consumed`.
    #[inline]
    pub fn put_back(&mut self, mut bytes: Vec<u8>, consumed: usize) {
        if consumed == bytes.len() {
            bytes.clear();
        } else {
            cold_path();
            bytes.drain(..consumed);
        }
        (self.counted, self.bytes) = (bytes.len(), bytes);
    }

    /// Whether the buffer stays with the client between turns. Otherwise the event loop has lent it for one.
    #[inline]
    pub fn is_owned(&self) -> bool {
        self.is_owned
    }

    /// The client's turn is over: it keeps a buffer that is not empty.
    #[inline]
    pub fn end_turn(&mut self) {
        self.is_owned |= !self.bytes.is_empty();
    }

    /// The largest recent length.
    #[inline]
    pub fn peak(&self) -> usize {
        self.peak
    }

    /// Reduces the capacity to `capacity`, or to the length if that is larger, and starts a new period for the peak.
    pub fn shrink(&mut self, capacity: usize) {
        self.bytes.shrink_to(capacity);
        (self.peak, self.is_owned) = (self.bytes.len(), self.bytes.capacity() > 0);
    }
}

impl Deref for Input {
    type Target = Vec<u8>;

    #[inline]
    fn deref(&self) -> &Vec<u8> {
        &self.bytes
    }
}

impl DerefMut for Input {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }
}
