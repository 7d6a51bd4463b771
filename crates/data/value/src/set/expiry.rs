//! The expiry times of members, which only pages or a single page hold, and a set as commands see it.

use structures::hash::hash;
use structures::leaf::Row;
use structures::pages::{self, Element};

use super::{As, Members, Set, Walk};
use crate::random::{Selection, below, draw_distinct, draw_repeated};
use crate::{ElementKind, Expiring, Item};

impl Expiring for Set {
    const KIND: ElementKind = ElementKind::Member;

    #[inline]
    fn expiring(&self) -> usize {
        Set::expiring(self)
    }

    fn expire_at(&self, moment: i64, member: &[u8]) -> Option<Option<i64>> {
        let element = match self.storage() {
            As::Pages(pages) => pages.find(hash(member), member)?,
            As::Leaf(leaf) => Element::find(leaf, member)?,
            _ => return self.contains(member).then_some(None),
        };
        element.expire.is_none_or(|at| at >= moment).then_some(element.expire)
    }

    fn set_expire(&mut self, member: &[u8], expire: Option<i64>) -> bool {
        Set::set_expire(self, member, expire)
    }

    fn remove(&mut self, member: &[u8]) -> bool {
        Set::remove(self, member)
    }

    fn find_due(&mut self, now: i64, draw: u64, most: usize, found: impl FnMut(Item<'_>, Option<i64>) -> bool) {
        self.show_due(now, draw, most, found);
    }
}

/// The members of a set that are not due at a moment. Unless one may be due, it reads no expiry time.
#[derive(Clone, Copy)]
pub struct AliveSet<'a> {
    /// The set with all its members.
    pub stored: &'a Set,
    moment: i64,
}

impl Set {
    /// Its rows, if any may have an expiry.
    pub(super) fn timed_rows(&self) -> Option<pages::Iter<'_>> {
        match self.pages() {
            Some(pages) => (pages.expiring() > 0).then(|| pages.iter()),
            None => self.marked_page().map(pages::Iter::from),
        }
    }

    /// The set without the members whose time came before `moment`; `i64::MIN` shows all.
    #[inline]
    pub fn alive(&self, moment: i64) -> AliveSet<'_> {
        AliveSet { stored: self, moment }
    }
}

fn if_alive(row: Row<'_>, moment: i64) -> Option<Item<'_>> {
    let Element::<1> { items: [member], expire } = Element::of(row);
    expire.is_none_or(|at| at >= moment).then_some(member)
}

#[inline(never)]
pub(super) fn next_alive<'a>(rows: &mut pages::Iter<'a>, moment: i64) -> Option<Item<'a>> {
    rows.find_map(|row| if_alive(row, moment))
}

impl<'a> AliveSet<'a> {
    /// Whether a stored member may be due. It reads at most a single page.
    #[inline]
    pub fn may_hide(self) -> bool {
        self.stored.earliest_expire().is_some_and(|at| at < self.moment)
    }

    /// The number of members. It reads the pages in which one may be due.
    #[inline]
    pub fn len(self) -> usize {
        self.stored.len() - self.stored.count_due(self.moment)
    }

    /// Whether there are no members.
    pub fn is_empty(self) -> bool {
        if self.may_hide() { self.iter().next().is_none() } else { self.stored.is_empty() }
    }

    /// Whether it has this member.
    #[inline]
    pub fn contains(self, member: &[u8]) -> bool {
        let may_hide = self.stored.marked_page().is_some() || self.may_hide();
        if may_hide { self.expire(member).is_some() } else { self.stored.contains(member) }
    }

    /// The expiry time of a member, if it has the member.
    pub fn expire(self, member: &[u8]) -> Option<Option<i64>> {
        self.stored.expire_at(self.moment, member)
    }

    /// See [`Set::iter`].
    #[inline]
    pub fn iter(self) -> Members<'a> {
        match self.may_hide().then(|| self.stored.timed_rows()).flatten() {
            Some(rows) => Members { walk: Walk::Alive(rows, self.moment) },
            None => self.stored.iter(),
        }
    }

    /// Shows members to `f` and returns the next cursor, as SSCAN does: whole pages up to `count` members, or the compact
    /// encodings at once with cursor 0.
    pub fn scan(self, cursor: u64, count: usize, mut f: impl FnMut(Item<'_>)) -> u64 {
        match self.stored.pages() {
            Some(pages) if self.may_hide() => {
                pages.scan(cursor, count, |row| if_alive(row, self.moment).map_or((), &mut f))
            }
            Some(pages) => pages.scan(cursor, count, |row| f(row.key())),
            None => {
                self.iter().for_each(f);
                0
            }
        }
    }

    /// A member, every one with the same probability.
    #[inline]
    pub fn random(self, rng: &mut dyn FnMut() -> u64) -> Option<Item<'a>> {
        if !self.may_hide() {
            return self.stored.random(rng);
        }
        let mut drawn = None;
        self.draw(1, rng, |member| drawn.replace(member).is_none());
        drawn
    }

    /// Shows `count` random members to `f`, perhaps several times, until it returns false.
    pub fn draw(self, count: usize, rng: &mut dyn FnMut() -> u64, mut f: impl FnMut(Item<'a>) -> bool) {
        if !self.may_hide() {
            (0..count).all(|_| self.stored.random(rng).is_some_and(&mut f));
            return;
        }
        let attempt = |rng: &mut dyn FnMut() -> u64| match self.stored.pages() {
            Some(pages) => if_alive(pages.row(below(rng, pages.len())), self.moment),
            None => self.stored.random(rng).filter(|member| member.with_bytes(|member| self.contains(member))),
        };
        draw_repeated(count, rng, attempt, || self.iter().collect(), f);
    }

    /// Shows `count` different members chosen at random, all if there are fewer, in no particular order.
    pub fn sample(self, count: usize, rng: &mut dyn FnMut() -> u64, f: impl FnMut(Item<'a>)) {
        let may_hide = self.may_hide();
        let member = |row: Row<'a>| if may_hide { if_alive(row, self.moment) } else { Some(row.key()) };
        if let Some(pages) = self.stored.pages()
            && let Some(drawn) = draw_distinct(pages.len(), count, rng, |at| member(pages.row(at)))
        {
            return drawn.into_iter().for_each(f);
        }
        let mut selection = Selection::new(self.len(), count);
        self.iter().filter(|_| selection.next(rng)).for_each(f);
    }
}
