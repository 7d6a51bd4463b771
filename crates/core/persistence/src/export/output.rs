//! Where the bytes of an export go, and how a slow receiver slows the export down.

use std::sync::Arc;

use config::Config;
use platform::Platform;
use rdb::encode::{Checksum, PIECE};

use super::ExportError;
use super::spill::Spill;
use crate::records::Records;
use crate::spool::Spool;

/// The receiver of an export.
pub trait Sink {
    /// Whether it wants more bytes. Asked before each step and before each write of a snapshot.
    fn room(&mut self) -> Result<Room, Closed> {
        Ok(Room::Free)
    }

    /// Takes the next bytes.
    fn write(&mut self, bytes: &[u8]) -> Result<(), Closed>;
}

/// A sink's backpressure. Unless it is `Free`, no step starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Room {
    /// It wants more.
    Free,
    /// It has waited briefly in vain. A running step asks again until there is room.
    Waited,
    /// It is full and cannot wait. It still gets the rest of a running step: a few keys, what writers have encoded since the last
    /// step, or one piece of a large value.
    Full,
}

/// A sink has failed or was cancelled. It keeps the reason itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Closed;

impl Sink for Vec<u8> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Closed> {
        self.extend_from_slice(bytes);
        Ok(())
    }
}

/// Passes a snapshot's bytes to a sink, and keeps the queued records within their limit while it waits.
pub(super) struct Output {
    checksum: Checksum,
    spill: Spill,
}

impl Output {
    pub(super) fn new(platform: &Platform, spool: &Arc<Spool>, config: &Config, form: Records) -> Self {
        let spill = Spill::new(platform.clone(), spool.clone(), config.snapshot.snapshot_memory_limit);
        Output { checksum: Checksum::new(config.snapshot.rdbchecksum && form != Records::Commands), spill }
    }

    pub(super) fn limit_memory(&mut self) {
        self.spill.relieve();
    }

    pub(super) fn write(&mut self, sink: &mut dyn Sink, bytes: &[u8]) -> Result<(), Closed> {
        for piece in bytes.chunks(PIECE) {
            self.limit_memory();
            while sink.room()? == Room::Waited {
                self.limit_memory();
            }
            self.checksum.update(piece);
            sink.write(piece)?;
        }
        Ok(())
    }

    /// Writes the next chunk that was spilled. False if there is none.
    pub(super) fn write_spilled(&mut self, sink: &mut dyn Sink) -> Result<bool, ExportError> {
        let Some(chunk) = self.spill.take().map_err(ExportError::Spill)? else { return Ok(false) };
        self.write(sink, &chunk)?;
        Ok(true)
    }

    /// False while another thread uses the spill file.
    pub(super) fn is_ready(&mut self) -> bool {
        self.spill.is_ready()
    }

    pub(super) fn write_checksum(&mut self, sink: &mut dyn Sink) -> Result<(), Closed> {
        sink.write(&self.checksum.finish())
    }
}
