//! A hash as commands see it: fields whose time has come are not there, though nobody may have removed them yet.
//!
//! Every field is asked for its time as it is read, which costs nothing where there is none. Only what needs the
//! *number* of fields beforehand has to count, and only in the pages where something may be due.

use super::{FieldView, Hash};
use crate::Item;
use crate::random::{Selection, draw_distinct, draw_repeated};

/// The fields of a hash that are there at a moment; see the module's page.
#[derive(Clone, Copy)]
pub struct Alive<'a> {
    hash: &'a Hash,
    moment: i64,
}

impl FieldView<'_> {
    /// Whether the field's time came before this moment: it lives through the whole millisecond in which it expires.
    #[inline]
    pub fn is_due(&self, moment: i64) -> bool {
        self.expire.is_some_and(|at| at < moment)
    }
}

impl Hash {
    /// The hash without the fields whose time came before `moment`; `i64::MIN` shows all.
    #[inline]
    pub fn alive(&self, moment: i64) -> Alive<'_> {
        Alive { hash: self, moment }
    }
}

impl<'a> Alive<'a> {
    /// A field with its value and its time.
    #[inline]
    pub fn view(&self, field: &[u8]) -> Option<FieldView<'a>> {
        self.hash.view(field).filter(|view| !view.is_due(self.moment))
    }

    /// The value of a field.
    #[inline]
    pub fn get(&self, field: &[u8]) -> Option<Item<'a>> {
        self.view(field).map(|view| view.value)
    }

    /// Whether there is such a field.
    pub fn contains(&self, field: &[u8]) -> bool {
        self.view(field).is_some()
    }

    /// The fields: of a listpack in order of insertion.
    pub fn iter(&self) -> impl Iterator<Item = FieldView<'a>> + use<'a> {
        let moment = self.moment;
        self.hash.iter().filter(move |view| !view.is_due(moment))
    }

    /// How many fields are there. It reads the pages in which a field may be due.
    pub fn len(&self) -> usize {
        self.hash.len() - self.hash.count_due(self.moment)
    }

    /// Whether no field is there.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// As [`Hash::scan`].
    pub fn scan(&self, cursor: u64, count: usize, mut f: impl FnMut(FieldView<'_>)) -> u64 {
        self.hash.scan(cursor, count, |view| {
            if !view.is_due(self.moment) {
                f(view);
            }
        })
    }

    /// Shows `count` fields drawn at random to `f`, each with the same probability and perhaps several times, until it
    /// answers false. Nothing is shown where no field is there.
    pub fn draw(&self, count: usize, rng: &mut dyn FnMut() -> u64, f: impl FnMut(FieldView<'a>) -> bool) {
        let attempt = |rng: &mut dyn FnMut() -> u64| self.hash.random(rng).filter(|view| !view.is_due(self.moment));
        draw_repeated(count, rng, attempt, || self.iter().collect(), f);
    }

    /// Shows `count` different fields chosen at random, all if there are fewer, in no particular order.
    pub fn sample(&self, count: usize, rng: &mut dyn FnMut() -> u64, f: impl FnMut(FieldView<'a>)) {
        let alive = |row| Some(FieldView::of(row)).filter(|view| !view.is_due(self.moment));
        if let Some(pages) = self.hash.pages()
            && let Some(drawn) = draw_distinct(pages.len(), count, rng, |at| alive(pages.row(at)))
        {
            return drawn.into_iter().for_each(f);
        }
        let mut selection = Selection::new(self.len(), count);
        self.iter().filter(|_| selection.next(rng)).for_each(f);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Limits;
    use crate::random::test_rng;

    /// `n` fields, of which only those that are divisible by `alive` are left at 10.
    fn hash(n: usize, alive: usize) -> Hash {
        let mut hash = Hash::new();
        for i in 0..n {
            let name = i.to_string();
            hash.set(name.as_bytes(), b"v", &Limits::default());
            hash.set_expire(name.as_bytes(), Some(if i % alive == 0 { 10 } else { 9 }));
        }
        hash
    }

    #[test]
    fn what_is_due_is_not_there() {
        let hash = hash(100, 10);
        let alive = hash.alive(10);
        assert_eq!((alive.len(), hash.len()), (10, 100));
        assert!(alive.contains(b"10") && !alive.contains(b"11") && hash.alive(i64::MIN).contains(b"11"));
        let mut scanned = 0;
        assert_eq!(alive.scan(0, 1000, |_| scanned += 1), 0);
        assert_eq!(scanned, 10);
    }

    #[test]
    fn a_sample_is_fair_and_reads_few_fields_although_some_are_due() {
        let (hash, mut random, mut seen) = (hash(1000, 2), test_rng(7), [0; 1000]);
        for _ in 0..5000 {
            let mut draws = 0;
            let mut rng = || {
                draws += 1;
                random()
            };
            hash.alive(10).sample(5, &mut rng, |view| seen[view.field.int().unwrap() as usize] += 1);
            assert!(draws < 60, "{draws}");
        }
        assert!(seen.as_chunks().0.iter().all(|[alive, due]| (20..85).contains(alive) && *due == 0), "{seen:?}");
    }

    #[test]
    fn chance_finds_the_few_that_are_left() {
        for (n, every, left) in [(3000, 3000, 1), (3000, 1000, 3), (20, 2, 10)] {
            let hash = hash(n, every);
            let alive = hash.alive(10);
            let mut rng = test_rng(7);
            let mut drawn = std::collections::BTreeSet::new();
            alive.draw(500, &mut rng, |view| {
                assert!(!view.is_due(10));
                drawn.insert(view.field.to_vec());
                true
            });
            assert_eq!(drawn.len(), left);
            for (count, got) in [(0, 0), (1, 1), (left, left), (left + 5, left)] {
                let mut chosen = 0;
                alive.sample(count, &mut rng, |_| chosen += 1);
                assert_eq!(chosen, got);
            }
            hash.alive(11).draw(5, &mut rng, |_| panic!("all are due"));
            assert!(hash.alive(11).is_empty());
            assert_eq!(hash.alive(11).len(), 0);
        }
    }
}
