//! Keeps the memory of a slow snapshot within `snapshot-memory-limit`.
//!
//! A write to a key that the snapshot has not reached queues the key's old value in the [`Spool`]. The queue grows while the
//! snapshot waits for a slow replica, or writes one large collection. Beyond the limit, the snapshot thread moves the queue to an
//! unnamed file in the working directory, and copies that file to the end of the snapshot. Each chunk selects its database, so
//! the order of chunks does not matter.
//!
//! If the file cannot be written, the chunks stay in memory: a diskless full sync still needs no disk.

use persistence::spool::{Drained, Spool};

use crate::server::{LogLevel, Server};
use platform::disk::{Result as DiskResult, ScratchFile};

/// Bytes that are read back at a time.
const READ: usize = 256 * 1024;

/// The records of one snapshot that were taken out of its queue.
pub(super) struct Spill<'a> {
    spool: &'a Spool,
    limit: u64,
    file: Option<Box<dyn ScratchFile>>,
    /// Bytes of complete chunks in the file.
    len: u64,
    /// The chunks that could not be written. No further ones are tried.
    unwritten: Option<Drained<'a>>,
}

impl<'a> Spill<'a> {
    pub(super) fn new(spool: &'a Spool, limit: u64) -> Self {
        Spill { spool, limit, file: None, len: 0, unwritten: None }
    }

    /// Moves the queued chunks to the file if they exceed the limit.
    pub(super) fn relieve(&mut self, server: &Server) {
        if self.spool.waiting() as u64 <= self.limit || self.unwritten.is_some() {
            return;
        }
        let chunks = self.spool.drain();
        if !chunks.is_empty()
            && let Err(e) = self.append(server, &chunks)
        {
            server.host.log(LogLevel::Warning, &log_text::snapshot::cannot_spill(&e.text));
            self.unwritten = Some(chunks);
        }
    }

    fn append(&mut self, server: &Server, chunks: &[Vec<u8>]) -> DiskResult<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                let file = server.disk.scratch()?;
                server.host.log(LogLevel::Notice, log_text::snapshot::SPILLING);
                self.file.insert(file)
            }
        };
        let mut end = self.len;
        for chunk in chunks {
            file.write_at(end, chunk)?;
            end += chunk.len() as u64;
        }
        self.len = end;
        Ok(())
    }

    /// Gives everything that was taken out of the queue to `out`, until that returns false.
    pub(super) fn replay(self, mut out: impl FnMut(&[u8]) -> bool) -> DiskResult<bool> {
        if let Some(file) = &self.file {
            let mut buffer = vec![0; READ];
            for at in (0..self.len).step_by(READ) {
                let piece = &mut buffer[..(self.len - at).min(READ as u64) as usize];
                file.read_exact_at(at, piece)?;
                if !out(piece) {
                    return Ok(false);
                }
            }
        }
        Ok(self.unwritten.is_none_or(|chunks| chunks.iter().all(|chunk| out(chunk))))
    }
}

#[cfg(test)]
mod tests {
    use crate::drive::snapshot;
    use crate::testing::Node;

    #[test]
    fn old_values_beyond_the_limit_reach_the_snapshot_with_or_without_disk_space() {
        for (limit, room, logged) in
            [("64mb", usize::MAX, ""), ("1mb", usize::MAX, "Moving"), ("1mb", 500_000, "stay in memory")]
        {
            let mut node =
                Node::start(&format!("enable-debug-command yes\nrdbcompression no\nsnapshot-memory-limit {limit}"));
            node.disk.limit_scratch_files(room);
            let a = node.connect();
            let old = |n: usize| format!("<{n}{}>", "o".repeat(10_000));
            (0..300).for_each(|n| drop(node.say(a, &format!("SET k{n} {}", old(n)))));
            node.say(a, "BGSAVE");
            (0..300).for_each(|n| drop(node.say(a, &format!("SET k{n} new"))));
            snapshot::work(node.server, 1, node.server.persistence.snapshots.take().expect("a save"));

            let log = node.notes.log.lock().join("\n");
            assert_eq!(log.contains("snapshot-memory-limit"), !logged.is_empty(), "{log}");
            assert!(log.contains(logged), "{log}");
            assert_eq!(node.say(a, "DEBUG RELOAD NOSAVE"), "+OK\r\n");
            assert_eq!(node.say(a, "DBSIZE"), ":300\r\n");
            assert!((0..300).all(|n| node.say(a, &format!("GET k{n}")).contains(&old(n))), "{limit}, {room}");
        }
    }
}
