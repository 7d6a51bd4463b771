//! What a deadline does once it has passed. Keys and hash fields follow one rule.
//!
//! **A passed deadline ends all that was written before it.** If a site that did not know of the deadline has written after it, the
//! deadline counts as a delete instead: what that site has added survives, with the deadline that it knew.

use crate::crdt::head::KeyInfo;
use crate::crdt::register::Write;
use crate::crdt::{Cell, Dot, Head, Stamp};

/// Within this time a deadline reaches every site whose link is up.
const DELIVERY_MS: i64 = 1000;

/// The time after which a stamp proves that its write followed the deadline, which `setters` have stated.
fn missed_from<'w, C: 'w>(deadline: i64, setters: impl Iterator<Item = &'w Write<C>>) -> Option<i64> {
    // Stamps follow the fastest clock. If that is ahead by more than the TTL, all of them are after the deadline.
    let set_at = setters.map(|write| write.dot.born.millis()).max()?;
    Some(if set_at < deadline { deadline } else { set_at + DELIVERY_MS })
}

impl Head {
    /// Whether the key has expired without knowing of `rival`, which is another key of the same name: one that was created after
    /// the deadline, or without any. The expiry then counts as a delete that came first.
    pub fn expires_before(&self, rival: &Head, now_ms: i64) -> bool {
        let Some(deadline) = self.deadline().filter(|deadline| *deadline < now_ms) else { return false };
        let is_separate = |write: &Write<KeyInfo>| write.created().millis() > deadline || !write.states_deadline();
        rival.is_live() && rival.0.live().all(|write| is_separate(write) && !self.0.knows(write.dot))
    }

    /// Whether the deadline has passed without the site of `unaware` knowing, and would also end that site's key when they merge.
    /// It must not end what was written there after the returned time: see [`Head::revive`].
    pub fn missed_by(&self, unaware: &Head, now_ms: i64) -> Option<i64> {
        let deadline = self.deadline().filter(|deadline| *deadline < now_ms)?;
        let outlives = unaware.kind() == self.kind() && unaware.deadline().is_none_or(|at| at > deadline);
        if !outlives || self.merged_with(unaware).deadline() != Some(deadline) || self.expires_before(unaware, now_ms) {
            return None;
        }
        missed_from(deadline, self.0.all().iter().filter(|write| write.content.deadline == Some(deadline)))
    }

    /// Turns a missed deadline into a delete. What survives it has the `deadline` that its writer knew, and any live write to the
    /// head takes precedence.
    pub fn revive(&mut self, dot: Dot, deadline: Option<i64>) {
        if let Some(kind) = self.kind() {
            self.create(dot, kind, deadline);
            self.cancel();
        }
    }

    /// Whether the key has expired, and `other` is the result of [`Head::revive`] at another site.
    pub fn is_revived_by(&self, other: &Head, now_ms: i64) -> bool {
        self.deadline().is_some_and(|deadline| {
            deadline < now_ms && !other.is_live() && {
                let merged = self.merged_with(other);
                !merged.is_live() && merged.deadline().is_none_or(|at| at > deadline)
            }
        })
    }

    fn merged_with(&self, other: &Head) -> Head {
        let mut merged = self.clone();
        merged.0.merge(&other.0);
        merged
    }
}

impl Cell {
    /// Merges, and applies the rules that depend on what each side knew.
    pub fn reconcile(&mut self, other: &Cell, now_ms: i64) {
        if !self.has_attributes() && !other.has_attributes() {
            return self.merge(other);
        }
        let mut other = other.clone();
        if self.expires_before(&other, now_ms) {
            self.cancel();
        } else if other.expires_before(self, now_ms) {
            other.cancel();
        }
        self.yield_to(&other);
        other.yield_to(self);
        self.merge(&other);
        // The attributes of a deleted value.
        if !self.is_live() {
            self.cancel();
        }
    }

    /// Whether the field has expired, and the site of `unaware` has written it afterwards without extending it.
    fn expires_before(&self, unaware: &Cell, now_ms: i64) -> bool {
        let Some(deadline) = self.deadline().filter(|deadline| *deadline < now_ms) else { return false };
        let statements = self.attributes.iter().flat_map(|it| it.stated.live().chain(it.kept.live()));
        let from = missed_from(deadline, statements.filter(|it| it.content == Some(deadline))).unwrap_or(deadline);
        let is_late = unaware.deadline().is_none_or(|at| at > deadline)
            && unaware.may_add_after(from, self, Stamp::from_millis(now_ms));
        is_late && {
            let mut merged = self.clone();
            merged.merge(unaware);
            merged.deadline() == Some(deadline) || unaware.live_dots().all(|dot| dot.born.millis() > from)
        }
    }
}
