//! Completes a key-by-key import of a durable shard whose last `SETSLOT NODE` has reached only the source.
//!
//! The bus shows that the source has released the slot, but not to which shard. The import may be left over from an abandoned move,
//! so the target [asks](super::inquiry) the source, and takes only the slots that the source assigns to the target's shard.

use newtypes::Slot;
use roster::weaken::{Rule, is_weak};

use super::Report;
use super::inquiry::Inquiry;
use crate::cluster::Cluster;
use crate::node::Key;
use crate::turn::Turn;

impl Cluster {
    /// Otherwise any release by the source completes an import.
    pub(crate) fn asks_about_releases(&self) -> bool {
        self.has_roster() && !is_weak(Rule::Release)
    }

    /// The imported slots that their source no longer claims and no third shard has, each with the source's current primary.
    fn released_imports(&self, t: &Turn<'_>) -> Vec<(Slot, Key)> {
        if !self.asks_about_releases() || !self.is_current_primary(t) {
            return Vec::new();
        }
        let me = self.nodes.me;
        let released = self.slots.importing.iter().filter_map(|(slot, from)| {
            let source = self.current_primary(self.nodes[*from].id)?;
            let is_released = match self.slots.owner(*slot) {
                Some(owner) if owner == source => self.slots.is_free(*slot),
                Some(owner) => self.nodes.same_shard(owner, source) || self.nodes.same_shard(owner, me),
                None => true,
            };
            (is_released && source != me && !self.has_just_moved(t, *slot)).then_some((*slot, source))
        });
        released.collect()
    }

    /// Keeps asking the sources of released imports, and no other node.
    pub(super) fn ask_about_releases(&mut self, t: &mut Turn<'_>) {
        let mut former = std::mem::take(&mut self.migrations.releases);
        for (_, source) in self.released_imports(t) {
            let id = self.nodes[source].id;
            if !self.migrations.releases.contains_key(&id) {
                let mut inquiry = former.remove(&id).unwrap_or_else(|| Inquiry::new(t.now, None));
                self.inquire(t, &mut inquiry, source);
                self.migrations.releases.insert(id, inquiry);
            }
        }
        former.values_mut().for_each(|inquiry| inquiry.hang_up(t));
    }

    pub(super) fn release_report(&mut self, t: &mut Turn<'_>, report: Report<'_>) {
        let mut releases = std::mem::take(&mut self.migrations.releases);
        for inquiry in releases.values_mut() {
            let Some(answer) = self.inquiry_report(t, "key by key", inquiry, report) else { continue };
            let given = answer.slots_of(|id| self.is_in_shard_of(id, self.nodes.me));
            for (slot, source) in self.released_imports(t) {
                if source == answer.from && given.contains(slot) {
                    self.complete_released_import(t, slot, source);
                    // The import is closed even if the slot was this node's already.
                    self.todo.save_and_judge();
                }
            }
        }
        self.migrations.releases = releases;
    }
}
