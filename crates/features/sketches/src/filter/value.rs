//! A filter as a value: a shape, and the arrays that it describes.

use std::fmt::Debug;

use resp::error::Error;
use structures::defrag::Defrag;
use structures::packed::size_class;
use structures::undo::{LogSlot, Meter, Record};
use value::extension::{DataType, Invalid, Reader, ValueType, Writer};

use crate::pages::Pages;

/// The bytes of one sub-filter.
pub type Array = Pages<u8>;

/// What became of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Insertion {
    Added,
    /// The filter seems to have it already.
    Present,
    /// There is no room. Nothing has changed.
    Full,
}

/// A filter's parameters and counters: all of it but its arrays. A shape is cheap, so its size is checked before a filter is made of it.
pub trait Shape: Clone + Debug + Send + Sync + 'static {
    /// The chunk with which `SCANDUMP` ends.
    const LAST_CHUNK: Option<&'static [u8]>;

    /// Whether a change can drop sub-filters other than the first.
    const SHRINKS: bool;

    /// The descriptor of filters of this kind.
    fn descriptor() -> &'static ValueType;

    /// The length of each sub-filter's array.
    fn array_lens(&self) -> impl Iterator<Item = usize>;

    /// The bytes of the arrays and of Redis' bookkeeping for them.
    fn size(&self) -> usize;

    /// The items that were added and not deleted.
    fn items(&self) -> u64;

    /// The shape with one more sub-filter; `None` if the filter does not scale. A cuckoo filter has at `most` so many.
    fn grown(&self, most: u32) -> Result<Option<Self>, Error>;

    /// Whether the item may have been added.
    fn contains(&self, arrays: &[Array], item: &[u8]) -> bool;

    /// Adds an item to the existing sub-filters. An empty last sub-filter always has room.
    fn add(&mut self, arrays: &mut [Array], item: &[u8]) -> Insertion;

    /// The first chunk of `SCANDUMP`.
    fn header(&self) -> Vec<u8>;

    /// Parses and validates such a chunk.
    fn from_header(bytes: &[u8]) -> Option<Self>;

    /// See [`DataType::save`].
    fn save(&self, arrays: &[Array], out: &mut Writer<'_>) -> impl Future<Output = ()> + Send;

    /// See [`DataType::load`].
    fn load(input: &mut Reader) -> impl Future<Output = Result<Filter<Self>, Invalid>> + Send;

    /// The bytes that the shape has allocated.
    fn memory(&self) -> usize {
        0
    }

    /// Moves those allocations.
    fn defrag(&mut self, _: &mut Defrag<'_>) {}
}

/// A Bloom or cuckoo filter. The arrays have the lengths that the shape gives.
#[derive(Clone, Debug)]
pub struct Filter<S> {
    pub shape: S,
    pub arrays: Vec<Array>,
    /// The shape when the undo log started.
    before: LogSlot<S>,
}

impl<S: Shape> Filter<S> {
    /// A filter whose arrays are all zero.
    pub fn new(shape: S) -> Self {
        Filter::of(shape.clone(), shape.array_lens().map(|len| Pages::filled(len, 0)).collect())
    }

    /// A filter with these arrays.
    pub fn of(shape: S, mut arrays: Vec<Array>) -> Self {
        arrays.shrink_to_fit();
        Filter { shape, arrays, before: LogSlot::default() }
    }

    /// Takes the result of [`Shape::grown`].
    pub fn grow(&mut self, shape: S) {
        self.arrays.reserve_exact(1);
        self.arrays.extend(shape.array_lens().last().map(|len| Pages::filled(len, 0)));
        self.shape = shape;
    }

    /// See [`Shape::contains`].
    pub fn contains(&self, item: &[u8]) -> bool {
        self.shape.contains(&self.arrays, item)
    }

    /// See [`Shape::add`].
    pub fn add(&mut self, item: &[u8]) -> Insertion {
        self.shape.add(&mut self.arrays, item)
    }
}

impl<S: Shape> DataType for Filter<S> {
    fn descriptor() -> &'static ValueType {
        S::descriptor()
    }

    fn memory(&self) -> usize {
        let arrays: usize = self.arrays.iter().map(Array::memory).sum();
        self.shape.memory() + size_class(size_of_val(&self.arrays[..])) + arrays
    }

    fn elements(&self) -> usize {
        self.shape.items() as usize
    }

    async fn save(&self, out: &mut Writer<'_>) {
        self.shape.save(&self.arrays, out).await;
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        S::load(input).await
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.once(|defrag| {
            self.shape.defrag(defrag);
            defrag.vec(&mut self.arrays);
        });
        defrag.many::<1>(self.arrays.len(), |defrag, at| self.arrays[at].defrag(defrag, |_, _| ()));
    }

    /// An array that is dropped would take its undo log along.
    fn recorder(&mut self) -> Option<&mut dyn Record> {
        if !S::SHRINKS || self.arrays.len() == 1 || self.is_recording() { Some(self) } else { None }
    }
}

impl<S: Shape> Record for Filter<S> {
    fn record(&mut self, meter: &Meter) {
        self.before.start(|| self.shape.clone());
        self.arrays.iter_mut().for_each(|array| array.record(meter));
    }

    fn is_recording(&self) -> bool {
        self.before.is_some()
    }

    fn rollback(&mut self) {
        let Some(before) = self.before.take() else { return };
        self.shape = *before;
        self.arrays.truncate(self.shape.array_lens().count());
        self.arrays.shrink_to_fit();
        self.arrays.iter_mut().for_each(Array::rollback);
    }

    fn commit(&mut self) {
        *self.before = None;
        self.arrays.iter_mut().for_each(Array::commit);
    }
}

/// Writes an array as one string.
pub async fn save_array(array: &Array, out: &mut Writer<'_>) {
    let parts: Vec<&[u8]> = array.slices(0..array.len()).collect();
    out.long_string(&parts).await;
}

/// Takes the next field off a header.
pub fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (field, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*field)
}
