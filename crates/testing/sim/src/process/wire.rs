//! The link of a simulated server to its primary.

use replication::follower::{Line, LinkError};

use crate::net::{CALLER, ConnId};
use crate::world::{Micros, Universe};

/// What has passed over one connection.
#[derive(Default)]
pub(super) struct Traffic {
    /// The snapshot that the primary sends.
    file: Vec<u8>,
    /// The primary has announced one.
    pub has_full_sync: bool,
    /// The replica has acknowledged the stream.
    pub streams: bool,
    /// Bytes that wait for a slow disk, and until when.
    pub delayed: Option<(Micros, Vec<u8>)>,
    /// Bytes that wait in the socket while applying is slow.
    pub unread: Vec<u8>,
}

impl Traffic {
    pub fn received(&mut self, bytes: &[u8]) {
        self.has_full_sync |= !self.streams && contains(bytes, b"+FULLRESYNC");
    }
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|it| it == part)
}

/// The link's connection.
pub(super) struct Wire<'u> {
    pub u: &'u mut Universe,
    pub conn: ConnId,
    pub traffic: &'u mut Traffic,
}

impl Line for Wire<'_> {
    fn send(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.traffic.streams = self.traffic.streams || contains(bytes, b"\nACK\r");
        self.u.send(self.conn, CALLER, bytes.to_vec());
        Ok(())
    }

    fn receive_ready(&mut self, _: usize) -> Result<Option<Vec<u8>>, LinkError> {
        Ok(Some(std::mem::take(&mut self.traffic.unread)).filter(|bytes| !bytes.is_empty()))
    }

    fn create_file(&mut self, _: &[u8]) -> Result<(), LinkError> {
        self.traffic.file.clear();
        Ok(())
    }

    fn write_file(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.traffic.file.extend_from_slice(bytes);
        Ok(())
    }

    fn finish_file(&mut self) -> Result<(), LinkError> {
        Ok(())
    }

    fn read_file(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, LinkError> {
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(self.traffic.file.len());
        let n = into.len().min(self.traffic.file.len() - start);
        into[..n].copy_from_slice(&self.traffic.file[start..start + n]);
        Ok(n)
    }

    fn remove_file(&mut self) {
        self.traffic.file.clear();
    }

    fn pause(&mut self, _: u64) {}
}
