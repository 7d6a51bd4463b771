//! A vector set from what a file says: elements one by one, each with the numbers of its neighbours.
//!
//! Question: how is a graph taken over from bytes that may be anything, without looking up every neighbour, and without taking
//! more memory than was sent?
//!
//! - Every link has to be told by both of its ends. So each end adds a secret hash of the pair to one sum, in which what comes
//!   twice is gone: if nothing is left at the end, all neighbours are there, and know it.
//! - An element keeps its place, which our files say as its number minus one, as long as that does not lead far beyond what
//!   has come. Numbers of other makers' files may be anything; those elements get the lowest free places.
//! - Room for links that nobody has is given in proportion to those that have come.

use structures::hash::{self, Map};

use super::{Label, Shape, Vector, VectorSet};

/// An element as files have it.
#[derive(Clone, Debug)]
pub struct LoadedNode<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// What is known of it.
    pub attributes: Option<&'a [u8]>,
    /// Its vector.
    pub vector: &'a Vector,
    /// Its number, which is not 0.
    pub id: u64,
    /// The numbers of its neighbours, level by level.
    pub neighbours: &'a [Vec<u64>],
}

/// The elements do not make a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Misfit;

/// Numbers from here on stand in a list of their own.
const LARGE: u32 = 1 << 31;

/// Files of others may have higher levels than we make.
const MOST_LEVEL: usize = 31;

/// Places that may be left free before the first element, and for each one that has come.
const FREE: u64 = 1 << 16;
const FREE_EACH: u64 = 64;

/// Room for links that is given without a question, and for each link that has come; in links.
const ROOM: usize = 1 << 24;
const ROOM_EACH: usize = 64;

/// See the head of this file.
#[derive(Debug)]
pub struct Loader {
    set: VectorSet,
    /// The places of the elements that have come, by the keys of their numbers.
    placed: Map<u32, u32>,
    /// The keys of large numbers.
    large: Map<u64, u32>,
    /// Whether keys are no places.
    moved: bool,
    /// Links that were told by one of their ends.
    open: u64,
    links: usize,
    room: usize,
    /// Links beyond what an element may have, with their level.
    surplus: Vec<(u32, usize, u32)>,
}

impl Loader {
    /// A set of this shape, of which nothing has come yet.
    pub fn new(shape: Shape) -> Self {
        Self {
            set: VectorSet::of(shape),
            placed: Map::default(),
            large: Map::default(),
            moved: false,
            open: 0,
            links: 0,
            room: 0,
            surplus: Vec::new(),
        }
    }

    /// The set as far as it has come.
    pub fn shape(&self) -> &VectorSet {
        &self.set
    }

    /// What stands for a number in links until all places are known.
    fn key(&mut self, id: u64) -> Result<u32, Misfit> {
        match u32::try_from(id.wrapping_sub(1)) {
            Ok(key) if key < LARGE => Ok(key),
            _ if id == 0 => Err(Misfit),
            _ => {
                let next = u32::try_from(self.large.len()).ok().and_then(|count| LARGE.checked_add(count));
                Ok(*self.large.entry(id).or_insert(next.ok_or(Misfit)?))
            }
        }
    }

    /// Takes the next element.
    pub fn add(&mut self, node: &LoadedNode<'_>) -> Result<(), Misfit> {
        let LoadedNode { name, attributes, vector, id, neighbours } = *node;
        let levels = neighbours.len().checked_sub(1).filter(|levels| *levels <= MOST_LEVEL).ok_or(Misfit)?;
        self.links += neighbours.iter().map(Vec::len).sum::<usize>();
        self.room += (2 + levels) * self.set.links();
        if self.room > ROOM + ROOM_EACH * self.links || self.set.find(name).is_some() {
            return Err(Misfit);
        }
        let key = self.key(id)?;
        let parts = std::sync::Arc::make_mut(&mut self.set.parts);
        let far = FREE + FREE_EACH * parts.names.len() as u64;
        let at = if u64::from(key) < far && !parts.places.has(key) { key } else { parts.places.lowest() };
        self.moved |= at != key;
        if self.placed.insert(key, at).is_some() {
            return Err(Misfit);
        }
        parts.described += usize::from(attributes.is_some());
        parts.put(at, Label { name: name.into(), attributes: attributes.map(Into::into) }, vector);
        parts.graph.place(at, levels);
        parts.graph.crown(at);
        for (level, others) in neighbours.iter().enumerate() {
            let mut sorted = others.clone();
            sorted.sort_unstable();
            if sorted.windows(2).any(|pair| pair[0] == pair[1]) {
                return Err(Misfit);
            }
            for other in others {
                if *other == id {
                    return Err(Misfit);
                }
                self.open ^= link(id, *other, level);
                let key = self.key(*other)?;
                let parts = std::sync::Arc::make_mut(&mut self.set.parts);
                if !parts.graph.point_to(at, key, level) {
                    self.surplus.push((at, level, key));
                }
            }
        }
        Ok(())
    }

    /// The set, when all have come.
    pub fn finish(mut self) -> Result<VectorSet, Misfit> {
        if self.open != 0 {
            return Err(Misfit);
        }
        let parts = std::sync::Arc::make_mut(&mut self.set.parts);
        if self.moved {
            let place = |key: u32| self.placed.get(&key).copied();
            for at in parts.places.iter() {
                parts.graph.rename(at, place).ok_or(Misfit)?;
            }
            for (_, _, key) in &mut self.surplus {
                *key = place(*key).ok_or(Misfit)?;
            }
        }
        for (at, level, other) in self.surplus {
            parts.graph.unlink(at, other, level);
        }
        parts.graph.repair(&parts.points, parts.places.iter());
        Ok(self.set)
    }
}

/// A link as both of its ends tell it.
fn link(a: u64, b: u64, level: usize) -> u64 {
    let mut bytes = [0; 17];
    bytes[..8].copy_from_slice(&a.min(b).to_le_bytes());
    bytes[8..16].copy_from_slice(&a.max(b).to_le_bytes());
    bytes[16] = level as u8;
    hash::hash(&bytes)
}
