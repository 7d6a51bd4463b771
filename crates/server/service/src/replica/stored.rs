//! A snapshot that is stored before it is loaded, in the file that then becomes the base of the AOF.

use persistence::aof::received::{Received, Receiving};
use platform::disk::ReadFile;
use replication::follower::LinkError;

/// One that is dropped leaves no file.
pub(super) enum StoredBase {
    Arriving(Receiving),
    Complete(Received, Box<dyn ReadFile>),
}

impl StoredBase {
    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        let StoredBase::Arriving(file) = self else { return Err(LinkError::Lost) };
        file.write(bytes).map_err(failed)
    }

    pub(super) fn finish(self) -> Result<StoredBase, LinkError> {
        let StoredBase::Arriving(file) = self else { return Ok(self) };
        let received = file.finish().map_err(failed)?;
        let file = received.open().map_err(failed)?.ok_or_else(|| failed(platform::disk::NOT_THERE))?;
        Ok(StoredBase::Complete(received, file))
    }

    pub(super) fn read(&self, offset: u64, into: &mut [u8]) -> Result<usize, LinkError> {
        let StoredBase::Complete(_, file) = self else { return Err(LinkError::Lost) };
        file.read_at(offset, into).map_err(failed)
    }

    pub(super) fn into_received(self) -> Option<Received> {
        let StoredBase::Complete(received, _) = self else { return None };
        Some(received)
    }
}

fn failed(why: impl std::fmt::Display) -> LinkError {
    LinkError::Io(why.to_string())
}
