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
//! 3. Level 0 is connected, so a search with enough effort finds every element.
//!
//! A new element links to a full one in place of a farther neighbour, if that keeps enough links and a short path back. The
//! neighbours of a removed element are linked in pairs. Equal vectors take only a few of each other's links.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::undo::Record;

use super::points::{Point, Points};
use super::rows::Rows;

/// Nobody reaches a higher level.
pub(super) const MOST_LEVEL: usize = 15;

/// Elements of a list in which moving a part of them costs less than keeping them in heaps.
const LONGEST_LIST: usize = 1024;

/// Distances that differ by less are equal but for rounding.
const ROUNDING: f32 = 1e-6;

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

    fn has(&self, at: u32) -> bool {
        self.0[at as usize / 64] >> (at % 64) & 1 == 1
    }
}

/// The one of `others` that is nearest to an element.
fn nearest<'a>(points: &Points, at: u32, others: impl IntoIterator<Item = &'a u32>) -> Option<u32> {
    let point = points.get(at);
    others.into_iter().map(|other| Near::new(point.distance(points.get(*other)), *other)).min().map(Near::at)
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
        // Copies of the vector lead in no direction. Were they to take all its links, no search could leave them.
        let same = points.get(at).distance(points.get(at)) + ROUNDING;
        let (copies, others) = near.split_at(near.partition_point(|near| near.distance() <= same));
        let roomy = copies.iter().map(|copy| copy.at()).filter(|copy| self.has_room(*copy, level));
        let hosts = Vec::from_iter(roomy.take(self.wanted(level).div_ceil(8)));
        hosts.iter().for_each(|host| self.link(at, *host, level));
        let wanted = self.wanted(level) - hosts.len();
        let (mut chosen, mut passed) = (Vec::with_capacity(wanted), Vec::new());
        for near in others {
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
        if self.neighbours(at, level).is_empty() {
            self.squeeze_in(points, at, level, near);
        }
    }

    /// Links a newcomer with an element, if that has room, or a neighbour that is farther away and can do without it.
    fn admit(&mut self, points: &Points, at: u32, host: Near, level: usize) -> bool {
        if !self.has_room(host.at(), level) {
            let (place, enough) = (points.get(host.at()), self.most(level) / 2);
            let mut neighbours = self.neighbours(host.at(), level).to_vec();
            neighbours.sort_unstable();
            let spare = neighbours.iter().filter(|other| self.neighbours(**other, level).len() > enough);
            let farthest = spare.map(|other| Near::new(place.distance(points.get(*other)), *other)).max();
            let Some(far) = farthest.filter(|far| far.distance() > host.distance()).map(Near::at) else { return false };
            if !self.is_near(far, host.at(), level, |other| other != far && neighbours.binary_search(&other).is_ok()) {
                return false;
            }
            self.unlink(host.at(), far, level);
        }
        self.link(at, host.at(), level);
        true
    }

    /// Whether one or two links lead from an element to a goal, other than through `avoided`.
    fn is_near(&self, from: u32, avoided: u32, level: usize, is_goal: impl Fn(u32) -> bool) -> bool {
        let mut next = self.neighbours(from, level).iter().copied().filter(|other| *other != avoided);
        next.clone().any(&is_goal) || next.any(|other| self.neighbours(other, level).iter().copied().any(&is_goal))
    }

    /// Links an element that no other has admitted: with the nearest that has room, or between the nearest and its nearest neighbour.
    fn squeeze_in(&mut self, points: &Points, at: u32, level: usize, near: &[Near]) {
        let roomy = near.iter().find(|host| self.has_room(host.at(), level));
        let Some(host) = roomy.or(near.first()).map(|host| host.at()) else { return };
        if roomy.is_none()
            && let Some(other) = nearest(points, host, self.neighbours(host, level))
        {
            self.unlink(host, other, level);
            self.link(at, other, level);
        }
        self.link(at, host, level);
    }

    /// How many neighbours a newcomer looks for: M at most, as in Redis. Later elements fill the rest of level 0.
    fn wanted(&self, level: usize) -> usize {
        (self.most(level) * 3 / 4).min(self.links)
    }

    /// Takes an element out, and links its neighbours with each other.
    pub(super) fn remove(&mut self, points: &Points, at: u32) {
        let mut former = Vec::new();
        for level in (0..=self.level_of(at)).rev() {
            former = self.neighbours(at, level).to_vec();
            former.iter().for_each(|other| self.unlink(at, *other, level));
            self.link_in_pairs(points, former.clone(), level);
        }
        self.high.get_mut(at)[0] = None;
        self.top = self.top.filter(|top| *top != at);
        self.keep_connected(points, former);
    }

    /// Links each element with the nearest of the others that is still unpaired.
    fn link_in_pairs(&mut self, points: &Points, mut left: Vec<u32>, level: usize) {
        while let Some(at) = left.pop() {
            let known = self.neighbours(at, level);
            if let Some(partner) = nearest(points, at, left.iter().filter(|other| !known.contains(other))) {
                self.link(at, partner, level);
                left.retain(|other| *other != partner);
            }
        }
    }

    /// Adds a link on level 0 wherever no short path shows that these elements are connected.
    fn keep_connected(&mut self, points: &Points, mut left: Vec<u32>) {
        let (mut reached, mut connected) = (Seen::new(self.low.len()), Vec::new());
        while !left.is_empty() {
            let shown = left.iter().position(|at| reached.has(*at));
            let shown = shown.or_else(|| left.iter().position(|at| self.is_near(*at, *at, 0, |it| reached.has(it))));
            let at = left.swap_remove(shown.unwrap_or(0));
            if shown.is_none()
                && let Some(other) = nearest(points, at, &connected)
            {
                let (a, b) = (self.find_room(at), self.find_room(other));
                if a != b && !self.neighbours(a, 0).contains(&b) {
                    self.link(a, b, 0);
                }
            }
            self.neighbours(at, 0).iter().chain([&at]).for_each(|other| _ = reached.first(*other));
            connected.push(at);
        }
    }

    /// The closest element to `start` that has room on level 0, or that gets some by giving up a link in a cycle.
    fn find_room(&mut self, start: u32) -> u32 {
        let (mut seen, mut queue) = (Seen::new(self.low.len()), VecDeque::from([(start, start)]));
        seen.first(start);
        while let Some((at, parent)) = queue.pop_front() {
            if self.has_room(at, 0) {
                return at;
            }
            for other in self.neighbours(at, 0).to_vec().into_iter().filter(|other| *other != parent) {
                if !seen.first(other) {
                    self.unlink(at, other, 0);
                    return at;
                }
                queue.push_back((other, at));
            }
        }
        unreachable!("a graph without a cycle has a leaf, which has room")
    }

    /// Whether searches have a beginning.
    pub(super) fn has_top(&self) -> bool {
        self.top.is_some()
    }

    /// Establishes invariant 3 for a loaded graph: the elements outside its largest connected part join that part anew.
    pub(super) fn repair(&mut self, points: &Points, places: impl Iterator<Item = u32>) {
        const EFFORT: usize = 100;
        let mut seen = Seen::new(self.low.len());
        let mut parts = Vec::new();
        for at in places {
            let (mut part, mut next) = (Vec::from_iter(seen.first(at).then_some(at)), 0);
            while let Some(&at) = part.get(next) {
                part.extend(self.neighbours(at, 0).iter().filter(|other| seen.first(**other)));
                next += 1;
            }
            parts.extend((next > 0).then_some(part));
        }
        parts.sort_by_key(|part| Reverse(part.len()));
        let Some((largest, islands)) = parts.split_first() else { return };
        let mut start = largest[0];
        for &at in islands.iter().flatten() {
            self.neighbours(at, 0).to_vec().into_iter().for_each(|other| self.unlink(at, other, 0));
            let near = self.around(points, points.get(at), start, 0, EFFORT);
            self.choose(points, at, 0, &near);
            start = at;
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
