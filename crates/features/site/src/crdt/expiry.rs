//! What a deadline does once it has passed. Keys and hash fields follow one rule.
//!
//! **A passed deadline ends all that was written before it, unless a site has extended it.** If a site that did not
//! know of the deadline has written after it, the deadline counts as a delete instead: what that site has added
//! survives, with the deadline that it knew.
//!
//! A site often has to drop an expired value before it has heard from every peer: to free memory, or because a client
//! writes the key again. Its entries are then *expired*, and their cell has an [`ExpiryMark`].
//!
//! ```text
//!   live ── its deadline passes ──► expired ── a delete, or it settles ──► cancelled
//!    ▲                                 │
//!    └─ a peer has it, and an extension ┘
//! ```
//!
//! An expired entry is shown and merged like a cancelled one, except at a site that has an extension. That keeps its
//! live entry, so its state differs from what it has received, and it sends the value back as any other correction.

use crate::crdt::attributes::Attributes;
use crate::crdt::codec::{Codec, Malformed, require};
use crate::crdt::head::KeyInfo;
use crate::crdt::register::{Register, Write};
use crate::crdt::{Cell, Dot, Head, Kind, Root, Stamp};

/// Within this time a deadline reaches every site whose link is up.
const DELIVERY_MS: i64 = 1000;

/// Which deadline the expired entries of a cell have passed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ExpiryMark {
    /// The deadline, or later if the stamps ran ahead. A key or field that is created again has greater stamps.
    pub(crate) at: Stamp,
    /// It was that of the field, and not that of the key.
    is_of_field: bool,
    /// For a collection: when the last deadline that the expiring site knew was set.
    last_set: Option<Stamp>,
}

impl Codec for ExpiryMark {
    fn encode(&self, out: &mut Vec<u8>) {
        self.at.encode(out);
        out.push(u8::from(self.is_of_field) | u8::from(self.last_set.is_some()) << 1);
        self.last_set.iter().for_each(|stamp| stamp.encode(out));
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (at, flags) = <(Stamp, u8)>::decode(input)?;
        require(flags < 4)?;
        let last_set = (flags & 2 != 0).then(|| Stamp::decode(input)).transpose()?;
        Ok(ExpiryMark { at, is_of_field: flags & 1 != 0, last_set })
    }
}

impl ExpiryMark {
    /// The later deadline, with all that either site knew.
    pub(super) fn merged(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        let last_set = one.and_then(|mark| mark.last_set).max(other.and_then(|mark| mark.last_set));
        one.max(other).map(|mark| ExpiryMark { last_set, ..mark })
    }

    fn is_before(self, deadline: Option<i64>) -> bool {
        deadline.is_none_or(|deadline| deadline > self.at.millis())
    }
}

/// The time after which a stamp proves that its write followed the deadline, which `setters` have stated.
fn missed_from<'w, C: 'w>(deadline: i64, setters: impl Iterator<Item = &'w Write<C>>) -> Option<i64> {
    // Stamps follow the fastest clock. If that is ahead by more than the TTL, all of them are after the deadline.
    let set_at = setters.map(|write| write.dot.born.millis()).max()?;
    Some(if set_at < deadline { deadline } else { set_at + DELIVERY_MS })
}

impl Root {
    /// The key has expired. Its elements expire separately.
    pub fn expire(&mut self, mark: ExpiryMark) {
        self.head.cancel();
        self.string.expire(mark);
    }
}

impl Head {
    /// The mark for the cells of the key when it expires; `None` if it has no deadline.
    pub fn expiry_mark(&self) -> Option<ExpiryMark> {
        let at = Stamp::from_millis(self.deadline()?).max(self.leader()?.created());
        let stated = self.0.all().iter().filter(|write| write.states_deadline()).map(|write| write.dot.born);
        let last_set = stated.max().filter(|_| self.kind() != Some(Kind::String));
        Some(ExpiryMark { at, is_of_field: false, last_set })
    }

    /// Whether the key that has expired with this mark has a later deadline from a site that did not see it expire.
    ///
    /// A site that deletes or empties the key cancels that write, but not the elements that it lacks. So a cancelled
    /// write counts too, if it has followed all deadlines that the expiring site knew.
    pub fn extends(&self, mark: ExpiryMark) -> bool {
        let mut of_that_key = self.0.all().iter().filter(|write| match write.is_cancelled {
            false => write.states_deadline() && write.created() <= mark.at,
            true => mark.last_set.is_some_and(|set| (write.created()..write.dot.born).contains(&set)),
        });
        !mark.is_of_field && of_that_key.any(|write| mark.is_before(write.content.deadline))
    }

    /// Whether the key has expired without knowing of `rival`, which is another key of the same name: one that was
    /// created after the deadline, or without any. The expiry then counts as a delete that came first.
    pub fn expires_before(&self, rival: &Head, now_ms: i64) -> bool {
        let Some(deadline) = self.deadline().filter(|deadline| *deadline < now_ms) else { return false };
        let is_separate = |write: &Write<KeyInfo>| write.created().millis() > deadline || !write.states_deadline();
        if rival.is_live() {
            return rival.0.live().all(|write| is_separate(write) && !self.0.knows(write.dot));
        }
        // The rival was deleted again. What has expired must not become its survivor, which would have no deadline.
        rival
            .leader()
            .is_some_and(|it| !it.states_deadline() && it.created().millis() > deadline && !self.0.knows(it.dot))
    }

    /// Whether the deadline has passed without the site of `unaware` knowing, and would also end that site's key when
    /// they merge. It must not end what was written there after the returned time: see [`Head::revive`].
    pub fn missed_by(&self, unaware: &Head, now_ms: i64) -> Option<i64> {
        let deadline = self.deadline().filter(|deadline| *deadline < now_ms)?;
        let outlives = unaware.kind() == self.kind() && unaware.deadline().is_none_or(|at| at > deadline);
        if !outlives || self.merged_with(unaware).deadline() != Some(deadline) || self.expires_before(unaware, now_ms) {
            return None;
        }
        missed_from(deadline, self.0.all().iter().filter(|write| write.content.deadline == Some(deadline)))
    }

    /// Turns a missed deadline into a delete. What survives it has the `deadline` that its writer knew, and any live
    /// write to the head takes precedence.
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
    /// Merges, and applies the rules that depend on what each side knew. `head` is the merged head of the key.
    pub fn reconcile(&mut self, other: &Cell, head: &Head, now_ms: i64) {
        if [&*self, other].iter().all(|cell| cell.attributes.is_none() && cell.mark.is_none()) {
            return self.merge(other);
        }
        let mut other = other.clone();
        self.restore(&other, head);
        other.restore(self, head);
        if self.expires_before(&other, now_ms) {
            self.expire_field();
        } else if other.expires_before(self, now_ms) {
            other.expire_field();
        }
        self.yield_to(&other);
        other.yield_to(self);
        self.merge(&other);
        // Increments state no deadline, so that of the field also ends those that its site had not received.
        let is_stated = self.writes.live().next().is_some() || self.statements().next().is_some();
        if let Some(mark) = self.mark.filter(|mark| mark.is_of_field && !is_stated) {
            self.counter.expire(mark.at);
        }
        match self.mark {
            _ if self.is_live() => {}
            Some(_) => self.change_deadlines(Register::expire),
            None => self.cancel(),
        }
    }

    /// The key has expired.
    pub fn expire(&mut self, mark: ExpiryMark) {
        if self.is_live() {
            self.mark = ExpiryMark::merged(self.mark, Some(mark));
            self.writes.expire();
            self.counter.expire(Stamp::END);
            self.change_deadlines(Register::expire);
        }
    }

    /// The field has expired.
    pub fn expire_field(&mut self) {
        let at = Stamp::from_millis(self.deadline().unwrap_or(0)).max(self.latest());
        self.expire(ExpiryMark { at, is_of_field: true, last_set: None });
    }

    /// If it has expired entries: their mark, and the oldest of them.
    pub fn expired(&self) -> Option<(ExpiryMark, Dot)> {
        Some((self.mark?, self.writes.expired().chain(self.counter.expired()).min()?))
    }

    /// Whether this result of [`Cell::reconcile`] has undone an expiry of `before`, and so does not include it.
    pub(crate) fn has_restored(&self, before: &Cell) -> bool {
        before.mark.is_some() && {
            let mut merged = self.clone();
            merged.merge(before);
            merged != *self
        }
    }

    /// Cancels the expired entries for good.
    pub fn finalize(&mut self) {
        self.mark = None;
        self.writes.finalize();
        self.counter.finalize();
        self.change_deadlines(Register::finalize);
    }

    pub(super) fn drop_unused_mark(&mut self) {
        if self.mark.is_some() && self.expired().is_none() {
            self.finalize();
        }
    }

    fn change_deadlines(&mut self, change: fn(&mut Register<Option<i64>>)) {
        self.attributes.as_deref_mut().into_iter().flat_map(Attributes::deadlines).for_each(change);
    }

    fn statements(&self) -> impl Iterator<Item = &Write<Option<i64>>> {
        self.attributes.iter().flat_map(|attributes| attributes.stated.live())
    }

    /// If the deadline that has passed was extended, takes back the expiry of the entries that are live in `holder`.
    fn restore(&mut self, holder: &Cell, head: &Head) {
        let Some(mark) = self.mark else { return };
        let is_new = |statement| self.attributes.as_ref().is_none_or(|mine| !mine.stated.overrides(statement));
        let extends_field = mark.is_of_field && holder.statements().any(|it| mark.is_before(it.content) && is_new(it));
        if extends_field || head.extends(mark) {
            self.writes.restore(&holder.writes);
            self.counter.restore(&holder.counter);
            if let Some((mine, theirs)) = self.attributes.as_mut().zip(holder.attributes.as_ref()) {
                mine.stated.restore(&theirs.stated);
                mine.kept.restore(&theirs.kept);
            }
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
