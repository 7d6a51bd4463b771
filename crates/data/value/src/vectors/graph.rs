//! Who is whose neighbour: a navigable small world in levels (HNSW).
//!
//! ```text
//!   level 2   ·        o ─────────────── o         1 of 16 elements reaches each next level
//!   level 1   o ───── o ──── o ───────── o         up to M neighbours
//!   level 0   o-o-o-o-o-o-o-o-o-o-o-o-o-o-o-o      up to 2 M neighbours: everybody
//! ```
//!
//! A search begins at the one element on top, goes down to the nearest of each level, and looks around on level 0 with a list
//! of the `effort` nearest that it has seen: it goes on from the nearest whose neighbours it has not looked at, until there is
//! none.
//!
//! Invariants:
//! 1. Neighbours know each other. So an element that goes tells all that have to know, and files can be read by Redis, which
//!    insists on it.
//! 2. The graph is a function of the places, vectors and neighbours that were there and of the change that came; no chance and no
//!    clock is in it. A replica that has loaded a snapshot goes on exactly as its primary does.
//! 3. Nobody is without a neighbour on level 0 but an only element.
//!
//! An element that wants to join one who has as many neighbours as may be takes the place of the farthest of them, if it is
//! nearer and the other one has enough left. Whoever loses a neighbour that is removed gets the nearest of its other neighbours
//! that have lost it, too.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::undo::Record;

use super::points::{Point, Points};
use super::rows::Rows;

/// Nobody reaches a higher level.
pub(super) const MOST_LEVEL: usize = 15;

/// Elements of a list in which moving a part of them costs less than keeping them in heaps.
const LONGEST_LIST: usize = 1024;

/// Someone who was seen: distance, place, and whether its neighbours were looked at, in this order of significance. (What is
/// not negative is ordered as a float as its bits are as a number.)
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Near(u64);

impl Near {
    #[inline]
    pub(super) fn new(distance: f32, at: u32) -> Self {
        Self(u64::from(distance.to_bits()) << 32 | u64::from(at) << 1)
    }

    #[inline]
    pub(super) fn at(self) -> u32 {
        (self.0 as u32) >> 1
    }

    #[inline]
    pub(super) fn distance(self) -> f32 {
        f32::from_bits((self.0 >> 32) as u32)
    }

    fn is_done(self) -> bool {
        self.0 & 1 == 1
    }
}

/// Which places were seen.
struct Seen(Vec<u64>);

impl Seen {
    fn new(places: usize) -> Self {
        Self(vec![0; places.div_ceil(64)])
    }

    /// Whether a place is seen for the first time.
    #[inline]
    fn first(&mut self, at: u32) -> bool {
        let (word, bit) = (&mut self.0[at as usize / 64], 1 << (at % 64));
        let first = *word & bit == 0;
        *word |= bit;
        first
    }
}

/// Neighbours on the levels above 0, level by level: their count, and as many places as there may be.
type High = Option<Arc<[u32]>>;

/// See the head of this file.
#[derive(Clone, Debug)]
pub(super) struct Graph {
    /// M: neighbours on the levels above 0; twice as many on it.
    links: usize,
    /// Neighbours on level 0: their count, and as many places as there may be.
    low: Rows<u32>,
    high: Rows<High>,
    /// Where searches begin: of those on the highest level the one with the lowest place.
    pub(super) top: Option<u32>,
}

impl Graph {
    pub(super) fn new(links: usize) -> Self {
        Self { links, low: Rows::new(2 * links + 1), high: Rows::new(1), top: None }
    }

    pub(super) fn links(&self) -> usize {
        self.links
    }

    /// How many neighbours there may be on a level.
    pub(super) fn most(&self, level: usize) -> usize {
        if level == 0 { 2 * self.links } else { self.links }
    }

    /// The highest level of an element.
    pub(super) fn level_of(&self, at: u32) -> usize {
        self.high.get(at)[0].as_ref().map_or(0, |high| high.len() / (self.links + 1))
    }

    /// The highest level of all.
    pub(super) fn top_level(&self) -> usize {
        self.top.map_or(0, |top| self.level_of(top))
    }

    /// An element's neighbours on a level.
    #[inline]
    pub(super) fn neighbours(&self, at: u32, level: usize) -> &[u32] {
        let row = match level {
            0 => self.low.get(at),
            _ => {
                let width = self.links + 1;
                self.high.get(at)[0]
                    .as_deref()
                    .and_then(|high| high.get((level - 1) * width..level * width))
                    .unwrap_or(&[0])
            }
        };
        &row[1..=row[0] as usize]
    }

    fn row_mut(&mut self, at: u32, level: usize) -> &mut [u32] {
        if level == 0 {
            return self.low.get_mut(at);
        }
        let width = self.links + 1;
        match &mut self.high.get_mut(at)[0] {
            Some(high) => Arc::make_mut(high).get_mut((level - 1) * width..level * width).unwrap_or(&mut []),
            None => &mut [],
        }
    }

    /// Adds one direction of a link; false if there is no room.
    pub(super) fn point_to(&mut self, from: u32, to: u32, level: usize) -> bool {
        let row = self.row_mut(from, level);
        let Some((count, places)) = row.split_first_mut() else { return false };
        let Some(place) = places.get_mut(*count as usize) else { return false };
        *place = to;
        *count += 1;
        true
    }

    /// Gives all neighbours of an element other places; `None` if one has none.
    pub(super) fn rename(&mut self, at: u32, place: impl Fn(u32) -> Option<u32>) -> Option<()> {
        for level in 0..=self.level_of(at) {
            let row = self.row_mut(at, level);
            let count = row[0] as usize;
            for other in &mut row[1..=count] {
                *other = place(*other)?;
            }
        }
        Some(())
    }

    fn forget(&mut self, from: u32, to: u32, level: usize) {
        let row = self.row_mut(from, level);
        if let Some((count, places)) = row.split_first_mut()
            && let Some(at) = places[..*count as usize].iter().position(|place| *place == to)
        {
            *count -= 1;
            places[at] = places[*count as usize];
        }
    }

    fn link(&mut self, a: u32, b: u32, level: usize) {
        self.point_to(a, b, level);
        self.point_to(b, a, level);
    }

    pub(super) fn unlink(&mut self, a: u32, b: u32, level: usize) {
        self.forget(a, b, level);
        self.forget(b, a, level);
    }

    fn has_room(&self, at: u32, level: usize) -> bool {
        self.neighbours(at, level).len() < self.most(level)
    }

    /// Makes a place for an element that reaches a level and has no neighbours yet.
    pub(super) fn place(&mut self, at: u32, level: usize) {
        self.low.reach(at);
        self.high.reach(at);
        self.low.get_mut(at)[0] = 0;
        self.high.get_mut(at)[0] = (level > 0).then(|| vec![0; level * (self.links + 1)].into());
    }

    /// Lets searches begin at an element, if it stands above all others.
    pub(super) fn crown(&mut self, at: u32) {
        let rank = |at| (self.level_of(at), Reverse(at));
        if self.top.is_none_or(|top| rank(at) > rank(top)) {
            self.top = Some(at);
        }
    }

    // --- searching

    /// The `effort` nearest to a point that were met on a level, nearest first.
    fn around(&self, points: &Points, to: Point<'_>, start: u32, level: usize, effort: usize) -> Vec<Near> {
        if effort > LONGEST_LIST {
            return self.around_among(points, to, start, level, effort, (u64::MAX, &mut |_| true));
        }
        let mut seen = Seen::new(self.low.len());
        let mut list = Vec::with_capacity(effort.min(self.low.len()) + 1);
        let mut fresh = Vec::with_capacity(self.most(level));
        seen.first(start);
        list.push(Near::new(to.distance(points.get(start)), start));
        let mut next = 0;
        while let Some(near) = list.get_mut(next) {
            if near.is_done() {
                next += 1;
                continue;
            }
            let at = near.at();
            near.0 |= 1;
            fresh.clear();
            for neighbour in self.neighbours(at, level) {
                if seen.first(*neighbour) {
                    points.prefetch(*neighbour);
                    fresh.push(*neighbour);
                }
            }
            for neighbour in &fresh {
                let near = Near::new(to.distance(points.get(*neighbour)), *neighbour);
                if list.len() >= effort {
                    if list.last().is_some_and(|last| near > *last) {
                        continue;
                    }
                    list.pop();
                }
                let place = list.partition_point(|other| *other < near);
                list.insert(place, near);
                next = next.min(place);
            }
        }
        list
    }

    /// Goes from an element down to a level, on each one above it from neighbour to neighbour as long as that leads nearer.
    fn descend(&self, points: &Points, to: Point<'_>, start: u32, level: usize) -> u32 {
        let near = |at: u32| Near::new(to.distance(points.get(at)), at);
        let mut best = near(start);
        for above in (level + 1..=self.level_of(start)).rev() {
            while let Some(next) = self.neighbours(best.at(), above).iter().map(|at| near(*at)).min()
                && next < best
            {
                best = next;
            }
        }
        best.at()
    }

    /// The nearest to a point, nearest first, as far as `effort` leads.
    pub(super) fn search(&self, points: &Points, to: Point<'_>, effort: usize) -> Vec<Near> {
        let Some(top) = self.top else { return Vec::new() };
        self.around(points, to, self.descend(points, to, top, 0), 0, effort)
    }

    /// The `effort` nearest to a point among those that `wanted` wants, which is asked `most` times at most.
    pub(super) fn search_among(
        &self,
        points: &Points,
        to: Point<'_>,
        effort: usize,
        most: u64,
        wanted: &mut dyn FnMut(u32) -> bool,
    ) -> Vec<Near> {
        let Some(top) = self.top else { return Vec::new() };
        self.around_among(points, to, self.descend(points, to, top, 0), 0, effort, (most, wanted))
    }

    /// As [`Graph::around`], with a choice, and for any effort: who is to be looked at next, and who was found, stand in heaps.
    fn around_among(
        &self,
        points: &Points,
        to: Point<'_>,
        start: u32,
        level: usize,
        effort: usize,
        (mut most, wanted): (u64, &mut dyn FnMut(u32) -> bool),
    ) -> Vec<Near> {
        let mut seen = Seen::new(self.low.len());
        seen.first(start);
        let mut border = BinaryHeap::from([Reverse(Near::new(to.distance(points.get(start)), start))]);
        let mut found: BinaryHeap<Near> = BinaryHeap::new();
        while let Some(Reverse(near)) = border.pop() {
            let is_full = found.len() >= effort;
            if most == 0 || is_full && found.peek().is_some_and(|worst| near > *worst) {
                break;
            }
            most -= 1;
            if wanted(near.at()) {
                found.push(near);
                if is_full {
                    found.pop();
                }
            }
            for neighbour in self.neighbours(near.at(), level) {
                if seen.first(*neighbour) {
                    border.push(Reverse(Near::new(to.distance(points.get(*neighbour)), *neighbour)));
                }
            }
        }
        found.into_sorted_vec()
    }

    // --- changing

    /// Adds an element at a free place.
    pub(super) fn insert(&mut self, points: &Points, at: u32, level: usize, effort: usize) {
        self.place(at, level);
        if let Some(top) = self.top {
            self.join(points, at, top, effort);
        }
        self.crown(at);
    }

    /// Finds neighbours for an element that has none, from another one on.
    fn join(&mut self, points: &Points, at: u32, mut start: u32, effort: usize) {
        let (to, level, highest) = (points.get(at), self.level_of(at), self.level_of(start));
        start = self.descend(points, to, start, level);
        for level in (0..=level.min(highest)).rev() {
            let near = self.around(points, to, start, level, effort);
            start = near.first().map_or(start, |near| near.at());
            self.choose(points, at, level, &near);
        }
    }

    /// Links an element with some of those that are near: rather with a few in each direction than with many in one.
    fn choose(&mut self, points: &Points, at: u32, level: usize, near: &[Near]) {
        let wanted = self.wanted(level);
        let (mut chosen, mut passed) = (Vec::with_capacity(wanted), Vec::new());
        for near in near {
            if chosen.len() >= wanted {
                break;
            }
            let place = points.get(near.at());
            if chosen.iter().any(|other| place.distance(points.get(*other)) < near.distance()) {
                passed.push(*near);
            } else if self.admit(points, at, *near, level) {
                chosen.push(near.at());
            }
        }
        for near in passed {
            if chosen.len() >= wanted {
                break;
            }
            if self.admit(points, at, near, level) {
                chosen.push(near.at());
            }
        }
        if chosen.is_empty() {
            self.squeeze_in(at, level, near);
        }
    }

    /// Links a newcomer with an element, if that has room, or a neighbour that is farther away and can do without it.
    fn admit(&mut self, points: &Points, at: u32, host: Near, level: usize) -> bool {
        if !self.has_room(host.at(), level) {
            let (place, enough) = (points.get(host.at()), self.most(level) / 2);
            let neighbours = self.neighbours(host.at(), level).iter();
            let spare = neighbours.filter(|other| self.neighbours(**other, level).len() > enough);
            let farthest = spare.map(|other| Near::new(place.distance(points.get(*other)), *other)).max();
            match farthest {
                Some(farthest) if farthest.distance() > host.distance() => {
                    self.unlink(host.at(), farthest.at(), level);
                }
                _ => return false,
            }
        }
        self.link(at, host.at(), level);
        true
    }

    /// Links an element that nobody wants: with the nearest that has room, or with one whose neighbour has other ones.
    fn squeeze_in(&mut self, at: u32, level: usize, near: &[Near]) {
        let Some(first) = near.first().map(|near| near.at()) else { return };
        let roomy = near.iter().map(|near| near.at()).find(|host| self.has_room(*host, level));
        let beyond = || self.neighbours(first, level).iter().copied().find(|host| self.has_room(*host, level));
        let host = roomy.or_else(beyond).unwrap_or(first);
        if !self.has_room(host, level)
            && let Some(other) = self.neighbours(host, level).last().copied()
        {
            // Nobody there has room, so that one has many neighbours.
            self.unlink(host, other, level);
        }
        self.link(at, host, level);
    }

    /// How many neighbours a newcomer looks for: M at most, as in Redis. Later elements fill the rest of level 0.
    fn wanted(&self, level: usize) -> usize {
        (self.most(level) * 3 / 4).min(self.links)
    }

    /// Takes an element out. Whoever loses it as a neighbour gets another one, if there is one; those who have none left on level
    /// 0 are the answer, and are to be brought back by [`Graph::rejoin`].
    pub(super) fn remove(&mut self, points: &Points, at: u32) -> Vec<u32> {
        let mut bereft = Vec::new();
        for level in (0..=self.level_of(at)).rev() {
            bereft = self.neighbours(at, level).to_vec();
            bereft.iter().for_each(|other| self.unlink(at, *other, level));
            self.mend(points, &bereft, level);
        }
        self.high.get_mut(at)[0] = None;
        self.top = self.top.filter(|top| *top != at);
        bereft.retain(|other| self.neighbours(*other, 0).is_empty());
        bereft
    }

    /// Links those who have lost a neighbour in pairs, the nearest first come.
    fn mend(&mut self, points: &Points, bereft: &[u32], level: usize) {
        let mut left = bereft.to_vec();
        while let Some(at) = left.pop() {
            if !self.has_room(at, level) {
                continue;
            }
            let place = points.get(at);
            let known = self.neighbours(at, level);
            let others = left.iter().filter(|other| self.has_room(**other, level) && !known.contains(other));
            let nearest = others.map(|other| Near::new(place.distance(points.get(*other)), *other)).min();
            if let Some(nearest) = nearest {
                self.link(at, nearest.at(), level);
                left.retain(|other| *other != nearest.at());
            }
        }
    }

    /// Whether searches have a beginning.
    pub(super) fn has_top(&self) -> bool {
        self.top.is_some()
    }

    /// Finds neighbours on level 0 for an element that has lost all. `start` is any other one.
    pub(super) fn rejoin(&mut self, points: &Points, at: u32, start: u32, effort: usize) {
        if self.neighbours(at, 0).is_empty() {
            let near = self.around(points, points.get(at), start, 0, effort);
            self.choose(points, at, 0, &near);
        }
    }

    /// The parts that have an undo log.
    pub(super) fn tables(&mut self) -> [&mut dyn Record; 2] {
        [&mut self.low, &mut self.high]
    }

    pub(super) fn cut(&mut self, rows: usize) {
        self.low.cut(rows);
        self.high.cut(rows);
    }

    /// The bytes allocated, but for what only some elements have.
    pub(super) fn memory(&self) -> usize {
        self.low.memory() + self.high.memory()
    }
}

impl Graph {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.low.defrag(defrag, |_, _| ());
        self.high.defrag(defrag, |cells, defrag| {
            for levels in cells.iter_mut().flatten() {
                defrag.arc_slice(levels);
            }
        });
    }
}
