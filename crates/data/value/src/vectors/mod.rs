//! Vector sets: elements that are found by what they are similar to.
//!
//! ```text
//!   VectorSet (one word) ─► names    elements in the order of their bytes ─► place   `names.rs`
//!                           labels   name and attributes of a place
//!                           points   its vector, as coarse as was asked for          `points.rs`
//!                           graph    who is near whom                                `graph.rs`
//! ```
//!
//! A clone is one reference. Whoever changes a set that is shared copies some pages of a few dozen elements, so a search and a
//! snapshot have the set as it was, without holding anybody up, for as long as they like.
//!
//! Invariants:
//! 1. All vectors of a set have the same count of components and are equally coarse.
//! 2. What a change makes of a set depends on the set and the change alone: replicas, and a start from files, come to the same.
//!    To that end files have the graph, and the place of each element in it.
//!
//! Costs: search O(log n) distances of some hundred each; add a few times that; remove a neighbourhood; an element by its name
//! O(log n).

mod data_type;
mod format;
mod graph;
mod load;
mod names;
mod places;
mod points;
mod projection;
mod rows;
mod undo;

use std::ops::Bound;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::undo::LogSlot;

pub use self::data_type::TYPE;
pub use self::load::{LoadedNode, Loader, Misfit};
pub use self::points::{Quant, Vector};
pub use self::projection::Projection;

use self::graph::{Graph, MOST_LEVEL, Near};
use self::names::{Name, Names};
use self::places::Places;
use self::points::Points;
use self::rows::Rows;
use self::undo::{Step, Undo};

/// M where nothing else is said.
pub const DEFAULT_LINKS: usize = 16;

/// What all vectors of a set have in common.
#[derive(Clone, Debug)]
pub struct Shape {
    /// Components of a vector as it is kept.
    pub dim: usize,
    /// How coarse it is kept.
    pub quant: Quant,
    /// M: neighbours on the levels above 0, half of those on it.
    pub links: usize,
    /// How vectors lose components before they are kept.
    pub projection: Option<Projection>,
}

impl Default for Shape {
    fn default() -> Self {
        Self { dim: 1, quant: Quant::default(), links: DEFAULT_LINKS, projection: None }
    }
}

/// A vector set; see the module's page.
#[derive(Debug)]
pub struct VectorSet {
    parts: Arc<Parts>,
}

#[derive(Clone, Debug)]
struct Parts {
    projection: Option<Projection>,
    names: Names,
    places: Places,
    labels: Rows<Label>,
    points: Points,
    graph: Graph,
    /// How many elements have attributes.
    described: usize,
    /// The memory of all names and attributes.
    label_bytes: usize,
    undo: LogSlot<Undo>,
}

#[derive(Clone, Debug, Default)]
struct Label {
    name: Arc<[u8]>,
    attributes: Option<Arc<[u8]>>,
}

impl Label {
    fn memory(&self) -> usize {
        arc_size(self.name.len()) + self.attributes.as_ref().map_or(0, |text| arc_size(text.len()))
    }
}

/// An element that a search has found.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Found {
    /// Its place, for the other questions about it.
    pub at: u32,
    /// How far it is, from 0 to 2.
    pub distance: f32,
}

impl From<Near> for Found {
    fn from(near: Near) -> Self {
        Self { at: near.at(), distance: near.distance() }
    }
}

impl Default for VectorSet {
    fn default() -> Self {
        Self::of(Shape::default())
    }
}

impl VectorSet {
    /// An empty set of the usual shape.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty set.
    pub fn of(shape: Shape) -> Self {
        let Shape { dim, quant, links, projection } = shape;
        let parts = Parts {
            projection,
            names: Names::default(),
            places: Places::default(),
            labels: Rows::new(1),
            points: Points::new(dim, quant),
            graph: Graph::new(links),
            described: 0,
            label_bytes: 0,
            undo: LogSlot::default(),
        };
        Self { parts: Arc::new(parts) }
    }

    /// The count of elements.
    pub fn len(&self) -> usize {
        self.parts.names.len()
    }

    /// Whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        let parts = &*self.parts;
        // One element in 16 reaches each further level.
        let high_links = self.len() / 15 * arc_size((self.links() + 1) * size_of::<u32>());
        let pages = parts.labels.memory() + parts.points.memory() + parts.names.memory() + parts.graph.memory();
        let matrix = parts.projection.as_ref().map_or(0, Projection::memory);
        arc_size(size_of::<Parts>()) + parts.label_bytes + high_links + pages + matrix
    }

    /// The allocations to free, roughly: what decides about lazy freeing.
    pub fn free_effort(&self) -> usize {
        self.len()
    }

    // --- what all elements share

    /// The count of components.
    pub fn dim(&self) -> usize {
        self.parts.points.dim()
    }

    /// How coarse vectors are kept.
    pub fn quant(&self) -> Quant {
        self.parts.points.quant()
    }

    /// M.
    pub fn links(&self) -> usize {
        self.parts.graph.links()
    }

    /// How vectors lose components before they are kept.
    pub fn projection(&self) -> Option<&Projection> {
        self.parts.projection.as_ref()
    }

    /// The highest level of the graph.
    pub fn top_level(&self) -> usize {
        self.parts.graph.top_level()
    }

    /// How many elements have attributes.
    pub fn described(&self) -> usize {
        self.parts.described
    }

    /// No element's place is at or beyond this one.
    pub fn end(&self) -> usize {
        self.parts.places.end()
    }

    // --- elements

    /// The place of an element.
    pub fn find(&self, name: &[u8]) -> Option<u32> {
        self.parts.names.get(name)
    }

    fn label(&self, at: u32) -> &Label {
        &self.parts.labels.get(at)[0]
    }

    /// The element at a place.
    pub fn name(&self, at: u32) -> &[u8] {
        &self.label(at).name
    }

    /// Its attributes, if it has any.
    pub fn attributes(&self, at: u32) -> Option<&[u8]> {
        self.label(at).attributes.as_deref()
    }

    /// Its vector as it was given, as far as that can be told.
    pub fn components(&self, at: u32) -> Vec<f32> {
        self.parts.points.components(at)
    }

    /// Appends the bytes that files have of its vector.
    pub fn raw(&self, at: u32, out: &mut Vec<u8>) {
        self.parts.points.raw(at, out);
    }

    /// The length of its vector before that became 1.
    pub fn norm(&self, at: u32) -> f32 {
        self.parts.points.size(at)[0]
    }

    /// Of a vector of bytes, its greatest component.
    pub fn range(&self, at: u32) -> f32 {
        self.parts.points.size(at)[1]
    }

    /// The highest level on which it is.
    pub fn level(&self, at: u32) -> usize {
        self.parts.graph.level_of(at)
    }

    /// How many neighbours there may be on a level.
    pub fn most_neighbours(&self, level: usize) -> usize {
        self.parts.graph.most(level)
    }

    /// Its neighbours on a level.
    pub fn neighbours(&self, at: u32, level: usize) -> impl ExactSizeIterator<Item = Found> {
        let points = &self.parts.points;
        let place = points.get(at);
        let near = move |other: &u32| Found { at: *other, distance: place.distance(points.get(*other)) };
        self.parts.graph.neighbours(at, level).iter().map(near)
    }

    /// All places that have an element, lowest first.
    pub fn places(&self) -> impl Iterator<Item = u32> {
        self.parts.places.iter()
    }

    /// The elements from one on, in the order of their bytes.
    pub fn names_from(&self, start: Bound<&[u8]>) -> impl Iterator<Item = &[u8]> {
        self.parts.names.from(start).map(|name| &*name.text)
    }

    /// The n-th element in the order of their bytes.
    pub fn nth(&self, n: usize) -> Option<&[u8]> {
        self.parts.names.nth(n).map(|name| &*name.text)
    }

    // --- searching

    /// The nearest elements to a vector, nearest first: at most `effort`, of which the first ones are the surest.
    pub fn search(&self, vector: &Vector, effort: usize) -> Vec<Found> {
        let near = self.parts.graph.search(&self.parts.points, vector.point(), effort);
        near.into_iter().map(Found::from).collect()
    }

    /// The nearest among those that `wanted` wants, which is asked about `most` elements at most.
    pub fn search_among(
        &self,
        vector: &Vector,
        effort: usize,
        most: u64,
        wanted: &mut dyn FnMut(u32) -> bool,
    ) -> Vec<Found> {
        let near = self.parts.graph.search_among(&self.parts.points, vector.point(), effort, most, wanted);
        near.into_iter().map(Found::from).collect()
    }

    /// The `count` nearest among those that `wanted` wants, by looking at all. O(n).
    pub fn search_all(&self, vector: &Vector, count: usize, wanted: &mut dyn FnMut(u32) -> bool) -> Vec<Found> {
        let points = &self.parts.points;
        let near = |at: u32| Near::new(vector.point().distance(points.get(at)), at);
        let mut all: Vec<Near> = self.places().filter(|at| wanted(*at)).map(near).collect();
        if count < all.len() {
            all.select_nth_unstable(count);
            all.truncate(count);
        }
        all.sort_unstable();
        all.into_iter().map(Found::from).collect()
    }

    // --- changing

    /// Adds an element, or gives it another vector, and looks for its neighbours with this effort. True if it is new.
    pub fn add(&mut self, name: &[u8], vector: &Vector, effort: usize) -> bool {
        let parts = Arc::make_mut(&mut self.parts);
        let (label, is_new) = match parts.names.get(name) {
            Some(at) => (parts.take_out(name, at), false),
            None => (Label { name: name.into(), attributes: None }, true),
        };
        let at = parts.places.lowest();
        parts.put(at, label, vector);
        parts.graph.insert(&parts.points, at, level_for(at), effort.max(1));
        is_new
    }

    /// Removes an element; false if there is none.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        let Some(at) = self.find(name) else { return false };
        let parts = Arc::make_mut(&mut self.parts);
        let label = parts.take_out(name, at);
        parts.described -= usize::from(label.attributes.is_some());
        true
    }

    /// Gives an element other attributes, or none; false if there is no such element.
    pub fn describe(&mut self, name: &[u8], attributes: Option<&[u8]>) -> bool {
        let Some(at) = self.find(name) else { return false };
        let parts = Arc::make_mut(&mut self.parts);
        let label = &mut parts.labels.get_mut(at)[0];
        parts.described -= usize::from(label.attributes.is_some());
        parts.described += usize::from(attributes.is_some());
        parts.label_bytes -= label.memory();
        label.attributes = attributes.map(Arc::from);
        parts.label_bytes += label.memory();
        true
    }
}

impl Parts {
    /// Puts an element at a free place; the graph does not know it yet.
    fn put(&mut self, at: u32, label: Label, vector: &Vector) {
        self.places.take(at);
        self.names.insert(Name { text: label.name.clone(), at });
        self.save(|| Step::Added(Name { text: label.name.clone(), at }));
        self.label_bytes += label.memory();
        self.labels.reach(at);
        self.labels.get_mut(at)[0] = label;
        self.points.put(at, vector);
    }

    /// Takes an element out.
    fn take_out(&mut self, name: &[u8], at: u32) -> Label {
        self.names.remove(name);
        self.places.give_back(at);
        let label = std::mem::take(&mut self.labels.get_mut(at)[0]);
        self.label_bytes -= label.memory();
        self.save(|| Step::Removed(Name { text: label.name.clone(), at }));
        self.graph.remove(&self.points, at);
        if !self.graph.has_top() {
            self.places.iter().for_each(|at| self.graph.crown(at));
        }
        if self.undo.is_none() {
            self.cut();
        }
        label
    }

    /// Frees the pages behind the last element.
    fn cut(&mut self) {
        let end = self.places.end();
        self.labels.cut(end);
        self.points.cut(end);
        self.graph.cut(end);
    }
}

/// The level of whoever comes to a place: 1 of 16 is above level 0, 1 of 256 above level 1 …
fn level_for(at: u32) -> usize {
    let mut word = u64::from(at).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    ((word ^ (word >> 31)).trailing_zeros() as usize / 4).min(MOST_LEVEL)
}

#[cfg(test)]
mod tests;

impl VectorSet {
    /// Presents its allocations for defragmentation.
    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        let Some(Parts { projection, names, places, labels, points, graph, .. }) = defrag.arc(&mut self.parts) else {
            return;
        };
        defrag.once(|defrag| {
            places.defrag(defrag);
            projection.iter_mut().for_each(|projection| projection.defrag(defrag));
        });
        labels.defrag(defrag, |labels, defrag| {
            for attributes in labels.iter_mut().filter_map(|label| label.attributes.as_mut()) {
                defrag.arc_slice(attributes);
            }
        });
        names.defrag(defrag, |name, defrag| {
            // The label shares the name. It drops its reference for the move, which then sees whether a clone has one too.
            if let Some([label]) = labels.get_unshared(name.at) {
                label.name = Arc::default();
                defrag.arc_slice(&mut name.text);
                label.name = name.text.clone();
            }
        });
        points.defrag(defrag);
        graph.defrag(defrag);
    }
}
