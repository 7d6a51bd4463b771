//! The link of a simulated server to its primary.

use replication::follower::{Line, LinkError};

use crate::net::{CALLER, ConnId};
use crate::world::Universe;

/// The link's connection.
pub(super) struct Wire<'u> {
    pub u: &'u mut Universe,
    pub conn: ConnId,
    /// The snapshot that the primary sends.
    pub file: &'u mut Vec<u8>,
}

impl Line for Wire<'_> {
    fn send(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.u.send(self.conn, CALLER, bytes.to_vec());
        Ok(())
    }

    fn create_file(&mut self, _: &[u8]) -> Result<(), LinkError> {
        self.file.clear();
        Ok(())
    }

    fn write_file(&mut self, bytes: &[u8]) -> Result<(), LinkError> {
        self.file.extend_from_slice(bytes);
        Ok(())
    }

    fn finish_file(&mut self) -> Result<(), LinkError> {
        Ok(())
    }

    fn read_file(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, LinkError> {
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(self.file.len());
        let n = into.len().min(self.file.len() - start);
        into[..n].copy_from_slice(&self.file[start..start + n]);
        Ok(n)
    }

    fn remove_file(&mut self) {
        self.file.clear();
    }

    fn pause(&mut self, _: u64) {}
}
