//! Decides whether a primary's data continue what a shard's writer has archived. `docs/internals/archive.md` has the table.

use super::claim::{Claim, Reason};
use crate::feed::Run;
use crate::format::{Fork, Ticket, WriterNote};
use crate::{Loaded, Refusal};

/// A primary that wants to become the writer.
pub(super) struct Candidate<'a> {
    pub run: &'a Run,
    /// `None` if a full sync has replaced those data.
    pub loaded: Option<&'a Loaded>,
    pub ticket: &'a Ticket,
}

impl Candidate<'_> {
    /// Whether it has replicated from the writer, which it may therefore replace at once.
    pub fn is_successor(&self, writer: &Claim) -> bool {
        // A history can get the archive back from its successors, whose replicas still count it as an ancestor.
        let depth = if writer.since > writer.origin.began { 1 } else { usize::MAX };
        self.run.followed().iter().take(depth).any(|fork| writer.is_by(&fork.id))
    }

    /// Whether the writer has become its replica, and both have a common past.
    pub fn is_heir(&self, writer: &Claim) -> bool {
        self.run.ids().any(|id| writer.heir.as_ref() == Some(id)) && self.run.ids().any(|id| writer.is_related(id))
    }

    /// Whether it runs in the writer's data directory, or in a copy of it.
    pub fn has_directory_of(&self, writer: &Claim) -> bool {
        match writer.epoch {
            0 => self.ticket.restored.is_none(),
            _ => self.ticket.histories.contains(&writer.history),
        }
    }

    /// The offset up to which it has the writer's history.
    pub fn shared_with(&self, writer: &Claim) -> Option<u64> {
        let mut forks = self.loaded.iter().flat_map(|it| &it.position).chain(&self.run.origin.parents);
        forks
            .find(|fork| fork.id == writer.history || writer.origin.parents.first() == Some(fork))
            .map(|fork| fork.offset)
    }

    /// Whether it may follow the writer once that has stopped. `note` is the writer's newest.
    pub fn continues(&self, writer: &Claim, note: &WriterNote) -> Result<(), Refusal> {
        let has_everything = self.shared_with(writer).is_some_and(|offset| offset >= note.written);
        if note.is_blank || has_everything || self.is_next_choice(writer) {
            return Ok(());
        }
        let Some(loaded) = self.loaded else { return Err(Refusal::Diverged) };
        // Files that the writer has saved without keys are judged like any others.
        let is_own = self.has_directory_of(writer) && loaded.position.as_ref().is_some_and(|it| writer.is_by(&it.id));
        if loaded.is_empty && !is_own {
            return Err(Refusal::Empty);
        }
        let is_known = |fork: &Fork| writer.is_related(&fork.id) || self.ticket.histories.contains(&fork.id);
        let is_latest = |end: &Fork| end.id == writer.history && end.offset >= note.written;
        let judged = self.ticket.judged_position(loaded.position.as_ref());
        let is_restored = match &judged {
            Some(position) => self.ticket.position == judged || self.ticket.histories.contains(&position.id),
            None => !loaded.is_aof,
        };
        if self.ticket.restored.as_ref().is_some_and(is_latest) && is_restored {
            return Ok(());
        }
        if !self.has_directory_of(writer) {
            let is_older = self.ticket.restored.is_some() || self.shared_with(writer).is_some();
            return Err(if is_older { Refusal::Older } else { Refusal::Diverged });
        }
        match (&judged, &note.saved) {
            (position, saved) if position == saved => Ok(()),
            // A power failure can leave an AOF without a usable position.
            (None, _) if loaded.is_aof => Ok(()),
            (None, _) => Err(Refusal::Older),
            // Format 1 does not say whose directory this is, but it does show a failover away from it.
            (Some(position), _) if writer.epoch == 0 && !writer.is_by(&position.id) => Err(Refusal::Diverged),
            (Some(position), Some(saved)) if is_known(saved) && position.offset < saved.offset => Err(Refusal::Older),
            (Some(position), _) if is_known(position) => Ok(()),
            (Some(_), _) => Err(Refusal::Diverged),
        }
    }

    /// Whether it was promoted after the writer, in place of the same primary.
    fn is_next_choice(&self, writer: &Claim) -> bool {
        let mut parents = self.run.followed().iter().zip(&writer.origin.parents);
        writer.reason == Reason::Failover
            && self.run.origin.began > writer.since
            && parents.next().is_some_and(|(mine, theirs)| mine.id == theirs.id)
    }
}
