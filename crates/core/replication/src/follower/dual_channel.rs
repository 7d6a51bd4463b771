//! A dual-channel full sync, as Valkey does it: the snapshot comes over a second connection, and this replica buffers the stream.
//!
//! ```text
//!   main      PSYNC ─► +DUALCHANNELSYNC ···················· PSYNC id offset ─► +CONTINUE ─► stream, buffered ─┐
//!   channel                 └─► REPLCONF rdb-channel ─► SYNC ─► $ENDOFF ┘            └─► snapshot ─► loaded ─► applied
//! ```
//!
//! The snapshot is not read before `+CONTINUE`. That reply proves that it comes from the server which the main connection has verified.

use std::collections::VecDeque;

use config::Config;
use journal::{ReplId, ReplOffset};

use super::silence::Silence;
use super::{Follower, Line, LinkError, Local};
use crate::LinkStage;
use crate::link::{Action, Link};

/// How many reads of the stream may come between two pieces of the snapshot.
const READS: usize = 64;

/// The second connection, and the stream that waits for its snapshot.
pub(super) struct Channel {
    link: Link,
    /// The primary has continued the stream from the snapshot's position.
    is_resumed: bool,
    /// What came over the channel before that.
    deferred: Vec<Action>,
    buffer: VecDeque<Vec<u8>>,
    buffered: u64,
    is_full: bool,
}

/// The most that is buffered; 0 is no limit.
fn buffer_limit(config: &Config) -> u64 {
    match config.replication.replica_full_sync_buffer_limit {
        0 => config.clients.client_output_buffer_limit.replica.hard_bytes,
        limit => limit,
    }
}

impl<L: Local> Follower<'_, L> {
    /// Whether the driver is to read the second connection next, instead of the first.
    pub fn reads_channel(&self) -> bool {
        let session = self.session.as_ref();
        session.is_some_and(|it| it.channel.as_ref().is_some_and(|channel| channel.is_resumed || it.position.is_none()))
    }

    /// Bytes have arrived over the second connection.
    pub fn received_on_channel(&mut self, bytes: &[u8], line: &mut dyn Line) -> Result<(), LinkError> {
        self.local.received(bytes.len());
        let mut actions = Vec::new();
        self.channel()?.link.handle(bytes, &mut actions);
        self.act_for_channel(actions, line)?;
        self.session()?.silence = Silence::since(self.now_ms());
        self.poll(line)
    }

    fn channel(&mut self) -> Result<&mut Channel, LinkError> {
        self.session()?.channel.as_mut().ok_or(LinkError::Lost)
    }

    /// The primary has answered `+DUALCHANNELSYNC`.
    pub(super) fn open_channel(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        line.open_channel()?;
        let (session, mut actions) = (self.session()?, Vec::new());
        let link = session.link.channel(&mut actions);
        let (deferred, buffer) = Default::default();
        session.channel = Some(Channel { link, is_resumed: false, deferred, buffer, buffered: 0, is_full: false });
        self.act_for_channel(actions, line)
    }

    fn act_for_channel(&mut self, actions: Vec<Action>, line: &mut dyn Line) -> Result<(), LinkError> {
        for action in actions {
            match action {
                Action::Send(bytes) => line.send_on_channel(&bytes)?,
                Action::EndOffset(id, offset, client) => self.resume_main(id, offset, client, line)?,
                Action::Head(_) | Action::Payload(_) | Action::Loaded if !self.channel()?.is_resumed => {
                    self.channel()?.deferred.push(action);
                }
                Action::Loaded => return self.end_channel(line),
                Action::Head(_) | Action::Payload(_) | Action::Fail(_) | Action::Crowded(_) => {
                    self.act(vec![action], line)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn resume_main(
        &mut self,
        id: ReplId,
        offset: ReplOffset,
        client: u64,
        line: &mut dyn Line,
    ) -> Result<(), LinkError> {
        self.backoff.accepted();
        self.local.verify_full_sync(id, offset)?;
        self.replication.with(|state| state.link_reached(LinkStage::Sync));
        let (session, mut actions) = (self.session()?, Vec::new());
        (session.position, session.asked, session.is_accepted) = (Some((id, offset)), Some(id), true);
        session.link.resume_at(id, offset, client, &mut actions);
        self.act(actions, line)
    }

    /// The main connection has got `+CONTINUE`.
    pub(super) fn main_resumed(&mut self, id: Option<ReplId>) -> Result<(), LinkError> {
        if id.is_some() && id != self.session()?.asked {
            return Err(LinkError::Lost);
        }
        self.channel()?.is_resumed = true;
        Ok(())
    }

    /// Handles what came over the channel before `+CONTINUE`.
    pub(super) fn catch_up_channel(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        let channel = self.session()?.channel.as_mut().filter(|channel| channel.is_resumed);
        let deferred = channel.map_or_default(|channel| std::mem::take(&mut channel.deferred));
        self.act_for_channel(deferred, line)
    }

    /// Keeps bytes of the stream until the snapshot is loaded.
    pub(super) fn buffer(&mut self, bytes: Vec<u8>) -> Result<(), LinkError> {
        let channel = self.channel()?;
        channel.buffered += bytes.len() as u64;
        channel.buffer.push_back(bytes);
        let buffered = channel.buffered;
        self.replication.with(|state| state.stream_buffered(buffered));
        Ok(())
    }

    /// Buffers what the main connection has ready. Beyond the limit the stream is left to the primary.
    pub(super) fn drain_main(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        for _ in 0..READS {
            let Some(channel) = self.session.as_mut().and_then(|it| it.channel.as_mut()) else { break };
            if !channel.is_resumed || channel.is_full {
                break;
            }
            let limit = buffer_limit(&self.local.config());
            if limit > 0 && channel.buffered >= limit {
                channel.is_full = true;
                self.note(log_text::dual_channel::buffer_full(limit));
                break;
            }
            let room = if limit > 0 { limit - channel.buffered } else { u64::MAX };
            let Some(bytes) = line.receive_ready(usize::try_from(room).unwrap_or(usize::MAX))? else { break };
            self.local.received(bytes.len());
            self.buffer(bytes)?;
        }
        Ok(())
    }

    /// Loads the snapshot, and applies the buffered stream.
    fn end_channel(&mut self, line: &mut dyn Line) -> Result<(), LinkError> {
        line.close_channel();
        self.end_payload(line)?;
        self.needs_full_sync = false;
        let Channel { buffer, mut buffered, .. } = self.session()?.channel.take().ok_or(LinkError::Lost)?;
        self.begin_stream(line)?;
        self.session()?.is_applying_buffer = true;
        for bytes in buffer {
            self.stream(&bytes, line)?;
            buffered -= bytes.len() as u64;
            self.replication.with(|state| state.stream_buffered(buffered));
            self.session()?.silence = Silence::since(self.now_ms());
            self.poll(line)?;
        }
        self.session()?.is_applying_buffer = false;
        self.note(log_text::dual_channel::APPLIED);
        Ok(())
    }
}
