//! Receiving a snapshot.
//!
//! ```text
//!   repl-diskless-load …   payload ─► load
//!   disabled, no keys      payload ─► file ─► load ─► rename
//!   disabled               payload ─┬► file ──► rename ─► flush, load
//!                                   └► trial ─┘
//! ```
//!
//! The trial decodes the payload without keeping it, so the old data are flushed only for a snapshot that is known to load.
//! With an AOF and no save points, the file becomes the base of the AOF instead of `dbfilename`. With neither it is
//! deleted: nothing would update it, and a restart would bring its old values back.
//!
//! A compressed payload is decompressed first, so the file is an ordinary RDB file.

use config::directives::replication::DisklessLoad;

use super::unpacker::Unpacker;
use super::{Follower, Line, LinkError, Load, Local, OldData, PATIENCE_MS};

/// How much of a file is read at a time.
const READ: usize = 256 * 1024;

/// Where the bytes of a snapshot go.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Destination {
    Parser,
    File,
    FileAndTrial,
    Base,
    BaseAndTrial,
}

impl<L: Local> Follower<'_, L> {
    pub(super) fn begin_payload(&mut self, length: Option<u64>, line: &mut dyn Line) -> Result<(), LinkError> {
        self.replication.with(|state| state.snapshot_announced(length));
        let config = self.local.config();
        let session = self.session()?;
        session.unpacker = session.codec.map(|_| Unpacker::new(config.snapshot.rdbchecksum));
        let diskless = match config.replication.repl_diskless_load {
            DisklessLoad::Disabled => None,
            DisklessLoad::OnEmptyDb => self.local.is_empty().then_some(OldData::Keep),
            DisklessLoad::Swapdb => Some(OldData::Serve),
            DisklessLoad::FlushBeforeLoad => Some(OldData::Flush),
        };
        let target = if diskless.is_some() { "parser" } else { "disk" };
        self.note(match length {
            Some(length) => log_text::replica::receiving(length, target),
            None => log_text::replica::streamed(target),
        });
        if let Some(old) = diskless {
            return self.begin_load(old, false);
        }
        let (alone, with_trial) = if self.local.create_base() {
            (Destination::Base, Destination::BaseAndTrial)
        } else {
            line.create_file(&config.snapshot.dbfilename).map_err(cannot_store)?;
            (Destination::File, Destination::FileAndTrial)
        };
        let loses_nothing = self.local.is_empty() && !self.replication.with(|state| state.is_hollow());
        self.session()?.destination = if loses_nothing { alone } else { with_trial };
        if loses_nothing { Ok(()) } else { self.local.begin_snapshot(None) }
    }

    pub(super) fn payload(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), LinkError> {
        let Some(unpacker) = &mut self.session()?.unpacker else { return self.plain_payload(bytes, line) };
        unpacker.feed(bytes);
        while let Some(unpacker) = &mut self.session()?.unpacker
            && let Some(piece) = unpacker.read().map_err(LinkError::decompression)?
        {
            if unpacker.is_compressed() {
                self.replication.with(|state| state.forget_snapshot_length());
            }
            self.plain_payload(&piece, line)?;
        }
        Ok(())
    }

    fn plain_payload(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), LinkError> {
        self.replication.with(|state| state.snapshot_received(bytes.len()));
        let destination = self.session()?.destination;
        if matches!(destination, Destination::FileAndTrial | Destination::BaseAndTrial) {
            self.local.feed_snapshot(bytes)?;
        }
        match destination {
            Destination::Parser => self.load(bytes, line),
            Destination::File | Destination::FileAndTrial => line.write_file(bytes).map_err(cannot_store),
            Destination::Base | Destination::BaseAndTrial => self.local.write_base(bytes).map_err(cannot_store),
        }?;
        self.keep_alive(line);
        Ok(())
    }

    pub(super) fn end_payload(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        let unpacker = self.session()?.unpacker.take();
        if let Some(unpacker) = unpacker {
            let rest = unpacker.finish().map_err(LinkError::decompression)?;
            if !rest.is_empty() {
                self.plain_payload(&rest, line)?;
            }
        }
        let refused = |error: LinkError| LinkError::Refused(error.to_string());
        let destination = self.session()?.destination;
        match destination {
            Destination::Parser => {}
            Destination::File => {
                self.load_file(OldData::Keep, line)?;
                line.finish_file().map_err(refused)?;
            }
            Destination::FileAndTrial => {
                self.local.end_snapshot()?;
                line.finish_file().map_err(refused)?;
                self.load_file(OldData::Flush, line)?;
            }
            Destination::Base => {
                self.local.finish_base().map_err(cannot_store)?;
                self.load_file(OldData::Keep, line)?;
            }
            Destination::BaseAndTrial => {
                self.local.end_snapshot()?;
                self.local.finish_base().map_err(cannot_store)?;
                self.load_file(OldData::Flush, line)?;
            }
        }
        let config = self.local.config();
        let keeps_no_files = config.snapshot.save.is_empty() && !config.aof.appendonly;
        // During a migration, the file may become the last copy.
        let is_unwanted = config.snapshot.rdb_del_sync_files || !config.replication.repl_sync_guard;
        if destination != Destination::Parser && is_unwanted && keeps_no_files {
            self.note(log_text::replica::FILE_REMOVED);
            line.remove_file();
        }
        self.local.end_snapshot()
    }

    fn begin_load(&mut self, old: OldData, is_stored: bool) -> Result<(), LinkError> {
        let (id, offset) = self.session()?.position.take().ok_or(LinkError::Lost)?;
        // Redis loads this much before it first looks at its clients.
        let snapshot = &self.local.config().snapshot;
        let length = self.replication.with(|state| state.link().sync_read);
        let is_small = length < u64::from(snapshot.loading_process_events_interval_bytes);
        let is_short = is_stored && is_small && snapshot.key_load_delay == 0;
        self.local.begin_snapshot(Some(Load { id, offset, old, is_stored, is_short }))
    }

    fn load_file(&mut self, old: OldData, line: &mut dyn Line) -> Result<(), LinkError> {
        self.begin_load(old, true)?;
        let (mut buffer, mut at) = (vec![0; READ], 0);
        loop {
            let n = match self.session()?.destination {
                Destination::Base | Destination::BaseAndTrial => self.local.read_base(at, &mut buffer)?,
                _ => line.read_file(at, &mut buffer)?,
            };
            if n == 0 {
                return Ok(());
            }
            at += n as u64;
            self.load(&buffer[..n], line)?;
            self.keep_alive(line);
        }
    }

    /// Loads a piece, and then waits for `key-load-delay`.
    fn load(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), LinkError> {
        let keys = self.local.feed_snapshot(bytes)?;
        let began = self.now_ms();
        loop {
            let micros = i64::from(self.local.config().snapshot.key_load_delay);
            let delay = u64::try_from(micros.saturating_mul(keys as i64) / 1000).unwrap_or(0);
            let left = (began + delay).saturating_sub(self.now_ms());
            if left == 0 || !self.local.is_current() {
                return Ok(());
            }
            line.pause(PATIENCE_MS.min(left));
            self.keep_alive(line);
        }
    }
}

fn cannot_store(error: LinkError) -> LinkError {
    LinkError::Refused(log_text::replica::cannot_store(&error.to_string()))
}
