//! How a hash is stored, and the conversions; see the table in [`super`].

use structures::codec::repeated_template_bytes;
use structures::dual::{DualMut, DualRef, SmallHashMut, SmallHashRef};
use structures::footprint::Footprint;
use structures::leaf::Leaf;
use structures::listpack::Listpack;
use structures::pages::{Pages, leaf_of};
use structures::record::{Arrival, MOST_NAMES, NameTable, Record};

use super::{Hash, Repr};
use crate::big::PAGE_ELEMENTS;
use crate::{Item, Limits, small};

pub(super) enum As<'a> {
    Listpack(&'a Listpack),
    Record(&'a Record),
    Leaf(&'a Leaf),
    Pages(&'a Pages<2>),
}

pub(super) enum AsMut<'a> {
    Listpack(&'a mut Listpack),
    Record(&'a mut Record),
    Leaf(&'a mut Leaf),
    Pages(&'a mut Pages<2>),
}

/// The leaf with the fields of a record, if it is smaller. A leaf stores a template once, and a record with each value.
fn smaller_leaf(record: &Record) -> Option<Leaf> {
    // The templates must at least make up for the tag and the length of each row.
    if repeated_template_bytes(record.values()) <= 2 * record.fields() {
        return None;
    }
    let rows = record.names().zip(record.values()).map(|(name, value)| [Item::Bytes(name), value]);
    leaf_of(rows, false).filter(|leaf| leaf.footprint() < record.memory())
}

/// Fields with different names, few and short enough to be stored in one step.
struct Few<I> {
    fields: I,
    count: usize,
    bytes: usize,
    is_past_limits: bool,
}

impl<'a, I: Iterator<Item = [&'a [u8]; 2]> + Clone> Few<I> {
    fn of(fields: I, limits: &Limits) -> Option<Self> {
        let (mut names, mut count, mut bytes, mut longest) = ([&[][..]; MOST_NAMES], 0, 0, 0);
        for [name, value] in fields.clone() {
            if count == MOST_NAMES || names[..count].contains(&name) {
                return None;
            }
            names[count] = name;
            (count, bytes, longest) =
                (count + 1, bytes + name.len() + value.len(), longest.max(name.len()).max(value.len()));
        }
        let is_past_limits = count > limits.hash_listpack_entries || longest > limits.hash_listpack_value;
        (bytes <= Hash::FEW_BYTES).then_some(Few { fields, count, bytes, is_past_limits })
    }

    fn items(&self) -> impl Iterator<Item = [Item<'a>; 2]> + Clone {
        self.fields.clone().map(|[name, value]| [Item::Bytes(name), Item::Bytes(value)])
    }

    fn record(&self, table: &NameTable, arrival: Arrival) -> Option<Record> {
        let column = |at: usize| self.fields.clone().map(move |texts| Item::Bytes(texts[at]));
        // A listpack would take about 8 bytes, and 2 more than each text.
        Record::of(column(0), column(1), 8 + self.bytes + 4 * self.count, table, arrival)
    }

    fn hash(&self) -> Hash {
        if !self.is_past_limits {
            return Hash { repr: Repr::small(small::listpack(self.items().flatten()).into()) };
        }
        let mut hash = Hash { repr: Repr::small(leaf_of(self.items(), false).expect("they are few").into()) };
        hash.pass_limits();
        hash
    }
}

impl Hash {
    /// The limits of [`Hash::from_few`]: the fields, and the bytes of their names and values.
    pub const FEW_FIELDS: usize = MOST_NAMES;
    /// See [`Hash::FEW_FIELDS`].
    pub const FEW_BYTES: usize = 5 * 1024;

    /// The hash of these names and values, made in one step. `None` if they are not few, or if a name repeats.
    pub fn from_few<'a>(fields: impl Iterator<Item = [&'a [u8]; 2]> + Clone, limits: &Limits) -> Option<Hash> {
        Few::of(fields, limits).map(|few| few.hash())
    }

    /// The hash of these names and values, whose pages are each made in one step. `None` if they are within the limits of a
    /// listpack or a single page, or if a name repeats.
    pub fn from_many(fields: &[[Item<'_>; 2]], limits: &Limits) -> Option<Hash> {
        let is_large = fields.len() > PAGE_ELEMENTS.max(limits.hash_listpack_entries);
        (is_large && crate::all_differ(fields.iter().map(|[name, _]| *name)))
            .then(|| Hash { repr: Repr::big(Box::new(Pages::from_distinct(fields.iter().copied(), false))) })
    }

    /// Gives an empty hash these names and values as HSET does, and [packs](Hash::pack) it.
    pub fn fill<'a>(
        &mut self,
        fields: impl Iterator<Item = [&'a [u8]; 2]> + Clone,
        limits: &Limits,
        table: &NameTable,
        arrival: Arrival,
    ) {
        match Few::of(fields.clone(), limits) {
            Some(few) if let Some(record) = few.record(table, arrival) => {
                self.become_record(record, few.is_past_limits, arrival);
            }
            Some(few) => *self = few.hash(),
            None => {
                self.prepare(fields.clone().flatten(), limits);
                fields.for_each(|[name, value]| _ = self.set(name, value, limits));
                self.share_names(table, arrival);
            }
        }
        self.pack_ids(arrival);
    }

    #[inline(always)]
    pub(super) fn storage(&self) -> As<'_> {
        match self.repr.get() {
            DualRef::Big(pages) => As::Pages(pages),
            DualRef::Small(small) => match small.get() {
                SmallHashRef::Listpack(pack) => As::Listpack(pack),
                SmallHashRef::Record(record) => As::Record(record),
                SmallHashRef::Leaf(leaf) => As::Leaf(leaf),
            },
        }
    }

    #[inline(always)]
    pub(super) fn storage_mut(&mut self) -> AsMut<'_> {
        match self.repr.get_mut() {
            DualMut::Big(pages) => AsMut::Pages(pages),
            DualMut::Small(small) => match small.get_mut() {
                SmallHashMut::Listpack(pack) => AsMut::Listpack(pack),
                SmallHashMut::Record(record) => AsMut::Record(record),
                SmallHashMut::Leaf(leaf) => AsMut::Leaf(leaf),
            },
        }
    }

    /// Whether its encoding is `hashtable`.
    #[inline]
    pub(super) fn is_past_limits(&self) -> bool {
        match self.storage() {
            As::Listpack(_) => false,
            As::Record(record) => record.is_past_limits(),
            As::Leaf(leaf) => leaf.flag(),
            As::Pages(_) => true,
        }
    }

    /// Changes the encoding at once if the pairs to come, fields and values in turn, would not fit a listpack, as HSET does.
    pub fn prepare<'a, I>(&mut self, pairs: I, limits: &Limits)
    where
        I: IntoIterator<Item = &'a [u8]>,
    {
        if self.pages().is_some() {
            return;
        }
        let (parts, longest) =
            pairs.into_iter().fold((0, 0), |(parts, longest), part| (parts + 1, part.len().max(longest)));
        let fields = parts / 2;
        if fields > limits.hash_listpack_entries || longest > limits.hash_listpack_value {
            self.pass_limits();
        }
        if fields > 2 && matches!(self.storage(), As::Record(record) if fields > record.fields() + 1) {
            // A record would look up a list of names for each new field.
            self.unpack();
        }
    }

    /// Brings a hash that was read from a listpack into an encoding within the limits.
    pub fn settle(&mut self, limits: &Limits) {
        if let As::Listpack(pack) = self.storage()
            && (pack.len() / 2 > limits.hash_listpack_entries
                || pack.iter().any(|part| part.len() > limits.hash_listpack_value))
        {
            self.pass_limits();
        }
    }

    /// Changes the encoding to `hashtable`.
    pub(super) fn pass_limits(&mut self) {
        match self.storage_mut() {
            AsMut::Listpack(_) => self.become_page(false),
            AsMut::Record(record) => record.pass_limits(),
            AsMut::Leaf(leaf) => {
                leaf.set_flag(true);
                self.outgrow_page();
            }
            AsMut::Pages(_) => {}
        }
    }

    /// Moves the fields of a listpack or a record to a single page, or to several if they need them.
    pub(super) fn become_page(&mut self, is_verbatim: bool) {
        let fields = self.iter().map(|view| [view.field, view.value]);
        if self.len() <= PAGE_ELEMENTS {
            self.repr = Repr::small(leaf_of(fields, is_verbatim).expect("they are few").into());
            self.pass_limits();
        } else {
            self.repr = Repr::big(Box::new(Pages::from_distinct(fields, is_verbatim)));
        }
    }

    /// Replaces a record, or a full leaf without its flag, with the storage that takes any field and has the same encoding.
    pub(super) fn unpack(&mut self) {
        if self.is_past_limits() {
            self.become_page(false);
        } else {
            self.repr = Repr::small(self.to_listpack().into());
        }
    }

    /// After a change of a leaf that had this `footprint`.
    pub(super) fn unpack_if_larger(&mut self, footprint: usize) {
        if matches!(self.storage(), As::Leaf(leaf) if small::is_time_to_unpack(leaf, footprint)) {
            self.unpack();
        }
    }

    /// Converts to a single page or to pages, unless it is that already.
    pub(super) fn become_pages(&mut self) {
        if let As::Record(_) = self.storage() { self.become_page(false) } else { self.pass_limits() }
    }

    /// Whether [`Hash::pack`] could do anything.
    #[inline]
    pub fn has_own_names(&self) -> bool {
        match self.storage() {
            As::Leaf(leaf) => leaf.len() <= MOST_NAMES,
            storage => matches!(storage, As::Listpack(_)),
        }
    }

    /// Moves the names of a small hash into `table`, or else packs its IDs. Only [`Hash::memory`] changes.
    pub fn pack(&mut self, table: &NameTable, arrival: Arrival) {
        self.share_names(table, arrival);
        if matches!(self.storage(), As::Listpack(pack) if arrival == Arrival::Loaded || small::is_time_to_pack::<2>(pack))
        {
            self.pack_ids(arrival);
        }
    }

    fn share_names(&mut self, table: &NameTable, arrival: Arrival) {
        let record = match self.storage() {
            _ if self.len() > MOST_NAMES || self.expiring() > 0 => None,
            As::Listpack(pack) => {
                let column = |at: usize| small::rows::<2>(pack).map(move |row| row[at]);
                Record::of(column(0), column(1), pack.memory(), table, arrival)
            }
            As::Leaf(leaf) => {
                let (names, values) =
                    (leaf.iter().map(|row| row.key()), leaf.iter().filter_map(|row| row.items().nth(1)));
                Record::of(names, values, leaf.footprint(), table, arrival)
            }
            As::Record(_) | As::Pages(_) => None,
        };
        if let Some(record) = record {
            self.become_record(record, self.is_past_limits(), arrival);
        }
    }

    /// A loaded hash becomes a leaf instead if that is smaller, because its writer may have had one.
    fn become_record(&mut self, record: Record, is_past_limits: bool, arrival: Arrival) {
        let leaf = (arrival == Arrival::Loaded).then(|| smaller_leaf(&record)).flatten();
        self.repr = Repr::small(leaf.map_or_else(|| record.into(), Into::into));
        if is_past_limits {
            self.pass_limits();
        }
    }

    fn pack_ids(&mut self, arrival: Arrival) {
        if let As::Listpack(pack) = self.storage()
            && let Some(leaf) = small::leaf::<2>(pack, arrival)
        {
            self.repr = Repr::small(leaf.into());
        }
    }
}
