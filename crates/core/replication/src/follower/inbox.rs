//! The part of the stream that has arrived and is not yet applied. The link's thread shares it with the receiver.
//!
//! While that thread applies, it *lends* the connection. The receiver uses the socket and stores only during a loan and
//! under the lock of the inbox. So the two never use the socket together, and no lag begins after a loan.

use std::collections::VecDeque;

use super::LinkError;
use crate::compression::StreamDecompressor;
use crate::stream::{Batch, Cutter};

#[derive(Default)]
pub(super) struct Inbox {
    /// Comes before the cutter, if the handshake has offered compression.
    pub decompressor: Option<StreamDecompressor>,
    pub cutter: Cutter,
    /// What is cut and waits to be applied, oldest first.
    pub batches: VecDeque<Batch>,
    pub loan: Option<Loan>,
    loans: u64,
    /// Bytes that the receiver has read, and that the statistics lack.
    pub uncounted: usize,
    /// Why the receiver could not use the connection.
    pub error: Option<LinkError>,
}

pub(super) struct Loan {
    pub number: u64,
    /// The batch that was cut last. The journal has all earlier ones.
    pub newest: Option<Batch>,
    /// The offset at which it ends.
    pub end: u64,
}

impl Inbox {
    /// An empty inbox.
    pub fn new(may_be_compressed: bool) -> Self {
        Inbox { decompressor: may_be_compressed.then(StreamDecompressor::default), ..Inbox::default() }
    }

    /// Takes bytes of the connection.
    pub fn feed(&mut self, bytes: &[u8]) {
        match &mut self.decompressor {
            Some(decompressor) => decompressor.feed(bytes),
            None => self.cutter.feed(bytes),
        }
    }

    /// Decompresses one more piece for the cutter. Returns whether there was one.
    pub fn decompress(&mut self) -> Result<bool, LinkError> {
        let Some(decompressor) = &mut self.decompressor else { return Ok(false) };
        let piece = decompressor.read().map_err(LinkError::decompression)?;
        Ok(piece.inspect(|piece| self.cutter.feed(piece)).is_some())
    }

    /// Bytes that wait to be applied.
    pub fn size(&self) -> usize {
        self.batches.iter().map(Batch::size).sum::<usize>() + self.cutter.len()
    }

    /// Begins a loan, unless there is one. The journal ends at `applied`.
    pub fn lend(&mut self, applied: u64) {
        if self.loan.is_none() {
            debug_assert!(self.batches.len() <= 1, "only one batch is outside the journal");
            let newest = self.batches.back().cloned();
            let end = applied + newest.as_ref().map_or(0, Batch::size) as u64;
            self.loans += 1;
            self.loan = Some(Loan { number: self.loans, newest, end });
        }
    }

    /// Whether this loan lasts.
    pub fn is_lent(&self, number: u64) -> bool {
        self.loan.is_some() && self.loans == number && self.error.is_none()
    }

    /// The next batch to apply. Without one the loan ends.
    pub fn next_to_apply(&mut self, max: usize) -> Result<Option<Batch>, LinkError> {
        let next = match self.batches.pop_front() {
            None => self.cut(max)?.inspect(|batch| self.note_newest(batch)),
            queued => queued,
        };
        if next.is_none() {
            self.loan = None;
        }
        Ok(next)
    }

    /// Cuts and queues one more batch. Returns whether there was one.
    pub fn cut_ahead(&mut self, max: usize) -> Result<bool, LinkError> {
        // No command is shorter than `*1 $4 PING`.
        let Some(mut batch) = self.cut(max.min(self.cutter.len() / 14 + 1))? else { return Ok(false) };
        batch.shrink_to_fit();
        self.note_newest(&batch);
        self.batches.push_back(batch);
        Ok(true)
    }

    fn cut(&mut self, max: usize) -> Result<Option<Batch>, LinkError> {
        if self.cutter.is_empty() {
            return Ok(None);
        }
        self.cutter.next_batch(max).map_err(|e| LinkError::Protocol(String::from_utf8_lossy(e.text()).into_owned()))
    }

    fn note_newest(&mut self, batch: &Batch) {
        if let Some(loan) = &mut self.loan {
            (loan.newest, loan.end) = (Some(batch.clone()), loan.end + batch.size() as u64);
        }
    }
}
