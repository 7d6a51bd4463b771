//! A value of any size, and the edits of one. A packed value that outgrows its form becomes a large one.

use std::ops::Range;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::packed::size_class;

use super::collection::Collection;
use super::number::Number;
use super::packed::{self, Decoded, MAX_BYTES, Shape};
use super::page::{Borrowed, Owned, Page};
use super::text::Text;
use super::tree::{Footprint, arc_memory};

/// A value.
pub type Node = Owned<Link>;
/// A value inside a document.
pub type Ref<'a> = Borrowed<'a, Link>;
/// A large value, which clones share.
pub type Link = Arc<Large>;

#[derive(Clone, Debug)]
pub enum Large {
    String(Text),
    Collection(Collection<Link>),
}

impl Large {
    pub fn string(bytes: &[u8]) -> Link {
        let mut text = Text::new();
        text.append(bytes);
        Arc::new(Large::String(text))
    }
}

impl Node {
    pub fn null() -> Node {
        Node::Packed([packed::NULL].into())
    }

    pub fn boolean(value: bool) -> Node {
        Node::Packed([packed::boolean(value)].into())
    }

    pub fn number(number: Number) -> Node {
        let mut bytes = Vec::new();
        packed::write_number(&mut bytes, number);
        Node::Packed(bytes.into())
    }

    pub fn string(text: &[u8]) -> Node {
        if text.len() > MAX_BYTES {
            return Node::Linked(Large::string(text));
        }
        let mut bytes = Vec::with_capacity(text.len() + 3);
        packed::write_string(&mut bytes, text);
        Node::Packed(bytes.into())
    }

    pub fn empty(shape: Shape) -> Node {
        Node::Packed(shape.header(0, 0).into())
    }

    /// Changes the value that is reached through these positions.
    pub fn update<R>(&mut self, location: &[usize], change: impl FnOnce(&mut Node) -> R) -> R {
        let (mut change, mut result) = (Some(change), None);
        self.descend(location, &mut |node| result = change.take().map(|change| change(node)));
        result.expect("the change has run")
    }

    fn descend(&mut self, location: &[usize], change: &mut dyn FnMut(&mut Node)) {
        let Some((&at, rest)) = location.split_first() else { return change(self) };
        match self.collection() {
            Some(collection) => collection.update(at, |child| child.descend(rest, change)),
            None => self.repack(|page| page.update(at, |child| child.descend(rest, change))),
        }
    }

    /// Adds an element to an array.
    pub fn insert(&mut self, at: usize, value: Node) {
        match self.collection() {
            Some(collection) => collection.insert(at, value),
            None => self.repack(|page| page.insert(at, &[], value)),
        }
    }

    /// Adds a member, whose name is new, to an object.
    pub fn push(&mut self, name: &[u8], value: Node) {
        match self.collection() {
            Some(collection) => collection.push(name, value),
            None => self.repack(|page| page.insert(page.count(), name, value)),
        }
    }

    /// Removes elements or members.
    pub fn remove(&mut self, range: Range<usize>) {
        match self.collection() {
            Some(collection) => collection.remove(range),
            None => self.repack(|page| page.remove(range)),
        }
    }

    /// Appends to a string.
    pub fn append(&mut self, suffix: &[u8]) {
        match self {
            Node::Packed(bytes) => {
                let Decoded::String(text) = packed::decode(bytes) else { unreachable!("not a string") };
                *self = Node::string(&[text, suffix].concat());
            }
            Node::Linked(large) => {
                let Large::String(text) = Arc::make_mut(large) else { unreachable!("not a string") };
                text.append(suffix);
            }
        }
    }

    fn collection(&mut self) -> Option<&mut Collection<Link>> {
        let Node::Linked(large) = self else { return None };
        let Large::Collection(collection) = Arc::make_mut(large) else { unreachable!("not a container") };
        Some(collection)
    }

    /// Edits a packed container as a page.
    fn repack(&mut self, edit: impl FnOnce(&mut Page<Link>)) {
        let Node::Packed(bytes) = self else { unreachable!("not packed") };
        let Decoded::Container { shape, count, body } = packed::decode(bytes) else { unreachable!("not a container") };
        let mut page = Page::new(shape, count, body, Vec::new());
        edit(&mut page);
        *self = page.pack().map(Node::Packed).unwrap_or_else(|| {
            let mut collection = Collection::new(shape);
            collection.push_page(page);
            Node::Linked(Arc::new(Large::Collection(collection)))
        });
    }
}

impl Ref<'_> {
    /// The bytes that the value takes inside its document.
    pub fn memory(self) -> usize {
        match self {
            Ref::Packed(bytes) => bytes.len(),
            Ref::Linked(large) => large.memory(),
        }
    }
}

impl Footprint for Node {
    fn memory(&self) -> usize {
        match self {
            Node::Packed(bytes) => size_class(bytes.len()),
            Node::Linked(large) => large.memory(),
        }
    }

    fn units(&self) -> usize {
        match self {
            Node::Packed(_) => 1,
            Node::Linked(large) => large.units(),
        }
    }

    fn defrag(&mut self, unit: usize, defrag: &mut Defrag<'_>) {
        match self {
            Node::Packed(bytes) => {
                let mut vector = std::mem::take(bytes).into_vec();
                defrag.vec(&mut vector);
                *bytes = vector.into();
            }
            Node::Linked(large) => large.defrag(unit, defrag),
        }
    }
}

impl Footprint for Link {
    fn memory(&self) -> usize {
        arc_memory(size_of::<Large>())
            + match &**self {
                Large::String(text) => text.memory(),
                Large::Collection(collection) => collection.memory(),
            }
    }

    fn units(&self) -> usize {
        match &**self {
            Large::String(text) => text.units(),
            Large::Collection(collection) => collection.units(),
        }
    }

    fn defrag(&mut self, unit: usize, defrag: &mut Defrag<'_>) {
        match if unit == 0 { defrag.arc(self) } else { Arc::get_mut(self) } {
            Some(Large::String(text)) => text.defrag(unit, defrag),
            Some(Large::Collection(collection)) => collection.defrag(unit, defrag),
            None => {}
        }
    }
}
