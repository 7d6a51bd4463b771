//! Sets: an intset while all members are integers, a listpack while small, pages in hash order when large.
//!
//! ```text
//!   intset ──── a member that is no integer ───► listpack ──── too many, or one too long ───► hashtable
//!      └────────────────── more than set-max-intset-entries ──────────────────────────────────────▲
//! ```
//!
//! A set also becomes a `hashtable` when a member gets an expiry time. Commands read it through [`Set::alive`].
//!
//! Nothing converts back, but for [`Set::compact`]. With IDs among its members, a `listpack` is stored as a leaf (see `small`).
//! A `hashtable` of a few members is a single page (see `big`).
//!
//! Costs: pages O(log n) with a base of 64; the compact encodings O(n) within their limits, a look-up in an intset O(log n).

mod expiry;

pub use expiry::AliveSet;

use std::borrow::Cow;

use structures::dual::{Dual, DualMut, DualRef, SmallSet, SmallSetMut, SmallSetRef};
use structures::footprint::Footprint;
use structures::hash::hash;
use structures::intset::Intset;
use structures::leaf::{self, Leaf};
use structures::listpack::{self, Listpack};
use structures::number;
use structures::pages::{self, Element, Pages, Place};
use structures::record::Arrival;

use crate::big::PAGE_ELEMENTS;
use crate::random::below;
use crate::{Item, Limits, small};

/// A set of members; see the module's page.
#[derive(Clone)]
pub struct Set {
    repr: Repr,
}

type Repr = Dual<SmallSet, Pages<1>>;

/// The storage, to be read.
enum As<'a> {
    Ints(&'a Intset),
    Packed(&'a Listpack),
    Leaf(&'a Leaf),
    Pages(&'a Pages<1>),
}

/// The storage, to be changed.
enum AsMut<'a> {
    Ints(&'a mut Intset),
    Packed(&'a mut Listpack),
    Leaf(&'a mut Leaf),
    Pages(&'a mut Pages<1>),
}

/// A member without an expiry.
#[inline]
fn element(member: Item<'_>) -> Element<'_, 1> {
    Element { items: [member], expire: None }
}

/// The members differ.
fn pages_of<'a>(members: impl Iterator<Item = Item<'a>>) -> Repr {
    Repr::big(Box::new(Pages::from_distinct(members.map(|member| [member]), false)))
}

impl Default for Set {
    fn default() -> Self {
        Self::new()
    }
}

impl std::fmt::Debug for Set {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl From<Intset> for Set {
    fn from(ints: Intset) -> Self {
        Self { repr: Repr::small(ints.into()) }
    }
}

impl Set {
    /// An empty set; its first member chooses the encoding.
    pub fn new() -> Self {
        Intset::new().into()
    }

    /// A set over a listpack that was read from a file, if its members differ. O(n).
    pub fn from_listpack(pack: Listpack) -> Option<Self> {
        (crate::has_room(&pack, 0) && crate::all_differ(pack.iter())).then(|| Self { repr: Repr::small(pack.into()) })
    }

    /// A set of these members, which differ, in the encoding that adding them one by one would give it; but a big one is made at
    /// once. O(n).
    pub fn from_distinct(members: &[Item<'_>], limits: &Limits) -> Self {
        if members.len() > limits.set_listpack_entries.max(limits.intset_entries()) {
            return Self { repr: pages_of(members.iter().copied()) };
        }
        let mut set = Self::new();
        for member in members {
            set.add(&member.text(), limits);
        }
        set
    }

    #[inline(always)]
    fn storage(&self) -> As<'_> {
        match self.repr.get() {
            DualRef::Big(pages) => As::Pages(pages),
            DualRef::Small(small) => match small.get() {
                SmallSetRef::Intset(ints) => As::Ints(ints),
                SmallSetRef::Listpack(pack) => As::Packed(pack),
                SmallSetRef::Leaf(leaf) => As::Leaf(leaf),
            },
        }
    }

    #[inline(always)]
    fn storage_mut(&mut self) -> AsMut<'_> {
        match self.repr.get_mut() {
            DualMut::Big(pages) => AsMut::Pages(pages),
            DualMut::Small(small) => match small.get_mut() {
                SmallSetMut::Intset(ints) => AsMut::Ints(ints),
                SmallSetMut::Listpack(pack) => AsMut::Packed(pack),
                SmallSetMut::Leaf(leaf) => AsMut::Leaf(leaf),
            },
        }
    }

    /// The count of members.
    pub fn len(&self) -> usize {
        match self.storage() {
            As::Ints(ints) => ints.len(),
            As::Packed(pack) => pack.len(),
            As::Leaf(leaf) => leaf.len(),
            As::Pages(pages) => pages.len(),
        }
    }

    /// Whether there are no members.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// `intset`, `listpack` or `hashtable`.
    pub fn encoding(&self) -> &'static str {
        match self.storage() {
            As::Ints(_) => "intset",
            As::Packed(_) => "listpack",
            As::Leaf(leaf) if !leaf.flag() => "listpack",
            As::Leaf(_) | As::Pages(_) => "hashtable",
        }
    }

    // --- conversions

    /// Chooses the encoding for `count` members to come, of which `first` is the first, as SADD does: an empty set begins in
    /// the encoding that could hold them, and a set that could not hold `count` members becomes a table at once.
    pub fn prepare(&mut self, first: &[u8], count: usize, limits: &Limits) {
        if self.is_empty() {
            self.repr = if count <= limits.set_intset_entries && number::parse_i64(first).is_some() {
                Repr::small(Intset::new().into())
            } else if count <= limits.set_listpack_entries {
                Repr::small(Listpack::new().into())
            } else {
                Repr::big(Box::default())
            };
            return;
        }
        if self.most(limits).is_some_and(|most| count > most) {
            self.become_pages();
        }
    }

    /// How many members its encoding may have, if it has a limit.
    fn most(&self, limits: &Limits) -> Option<usize> {
        match self.storage() {
            As::Ints(_) => Some(limits.set_intset_entries),
            As::Packed(_) => Some(limits.set_listpack_entries),
            As::Leaf(leaf) => (!leaf.flag()).then_some(limits.set_listpack_entries),
            As::Pages(_) => None,
        }
    }

    /// Changes the encoding to `hashtable`: a single page or pages.
    fn become_pages(&mut self) {
        match self.storage() {
            As::Leaf(_) | As::Pages(_) => {}
            _ if self.len() > PAGE_ELEMENTS => self.repr = pages_of(self.iter()),
            _ => {
                let leaf = pages::leaf_of(self.iter().map(|member| [member]), false).expect("they are few");
                self.repr = Repr::small(leaf.into());
            }
        }
        if let AsMut::Leaf(leaf) = self.storage_mut() {
            leaf.set_flag(true);
            self.outgrow_page();
        }
    }

    /// Makes the set an intset if all its members are integers without a TTL and the limit allows it. For the results of SINTERSTORE, which
    /// are collected before it is known what they are. O(n).
    pub fn compact(&mut self, limits: &Limits) {
        if matches!(self.storage(), As::Ints(_)) || self.len() > limits.intset_entries() || self.expiring() > 0 {
            return;
        }
        let ints: Option<Vec<i64>> = self.iter().map(|member| member.int()).collect();
        if let Some(mut ints) = ints {
            ints.sort_unstable();
            self.repr = Repr::small(ints.into_iter().collect::<Intset>().into());
        }
    }

    /// Brings a set that was read from a file into an encoding within the limits.
    pub fn settle(&mut self, limits: &Limits) {
        if self.most(limits).is_some_and(|most| self.len() > most) {
            self.become_pages();
        }
        self.pack_ids(Arrival::Loaded);
    }

    fn pack_ids(&mut self, arrival: Arrival) {
        if let As::Packed(pack) = self.storage()
            && let Some(leaf) = small::leaf::<1>(pack, arrival)
        {
            self.repr = Repr::small(leaf.into());
        }
    }

    /// After a change of a leaf that had this `footprint`.
    fn unpack_if_larger(&mut self, footprint: usize) {
        if matches!(self.storage(), As::Leaf(leaf) if small::is_time_to_unpack(leaf, footprint)) {
            self.repr = Repr::small(small::listpack(self.iter()).into());
        }
    }

    // --- members

    /// Whether `member` is in the set.
    pub fn contains(&self, member: &[u8]) -> bool {
        match self.storage() {
            As::Ints(ints) => number::parse_i64(member).is_some_and(|value| ints.contains(value)),
            As::Packed(pack) => pack.first().and_then(|first| pack.find(first, member, 0)).is_some(),
            As::Leaf(leaf) => Element::<1>::find(leaf, member).is_some(),
            As::Pages(pages) => pages.contains(hash(member), member),
        }
    }

    /// Whether a member is in the set, whose hash is known.
    #[inline]
    pub fn contains_hashed(&self, hash: u64, member: &[u8]) -> bool {
        match self.storage() {
            As::Pages(pages) => pages.contains(hash, member),
            _ => self.contains(member),
        }
    }

    /// Adds `member`; answers whether it was new.
    pub fn add(&mut self, member: &[u8], limits: &Limits) -> bool {
        // What `prepare` has chosen for more members than one stays.
        if self.is_empty() && matches!(self.storage(), As::Ints(_)) {
            self.prepare(member, 1, limits);
        }
        let insert =
            |place: &mut Place<'_, 1>| place.expire().is_none().then(|| place.set(element(member.into()))).is_some();
        let fits = |len: usize| len < limits.set_listpack_entries && member.len() <= limits.set_listpack_value;
        loop {
            match self.storage_mut() {
                AsMut::Pages(pages) => return pages.edit(member, insert),
                AsMut::Ints(ints) if let Some(value) = number::parse_i64(member) => {
                    let new = ints.insert(value);
                    if ints.len() > limits.intset_entries() {
                        self.become_pages();
                    }
                    return new;
                }
                AsMut::Ints(ints) => {
                    let longest = |value: Option<i64>| value.map_or(0, number::int_len);
                    if fits(ints.len()) && longest(ints.min()).max(longest(ints.max())) <= limits.set_listpack_value {
                        self.repr = Repr::small(small::listpack(self.iter()).into());
                    } else {
                        self.become_pages();
                    }
                }
                AsMut::Leaf(leaf) if leaf.flag() || fits(leaf.len()) && small::has_room(leaf, member.len()) => {
                    let (footprint, is_new) = (leaf.footprint(), insert(&mut Place::new(leaf, member)));
                    self.unpack_if_larger(footprint);
                    self.outgrow_page();
                    return is_new;
                }
                AsMut::Leaf(leaf) if fits(leaf.len()) => self.repr = Repr::small(small::listpack(self.iter()).into()),
                AsMut::Packed(pack) if fits(pack.len()) && crate::has_room(pack, member.len()) => {
                    if pack.first().and_then(|first| pack.find(first, member, 0)).is_some() {
                        return false;
                    }
                    pack.push_back(member);
                    if small::is_time_to_pack::<1>(pack) {
                        self.pack_ids(Arrival::Written);
                    }
                    return true;
                }
                _ => match self.contains(member) {
                    true => return false,
                    false => self.become_pages(),
                },
            }
        }
    }

    /// Removes `member`; answers whether it was there.
    pub fn remove(&mut self, member: &[u8]) -> bool {
        match self.storage_mut() {
            AsMut::Ints(ints) => number::parse_i64(member).is_some_and(|value| ints.remove(value)),
            AsMut::Packed(pack) => match pack.first().and_then(|first| pack.find(first, member, 0)) {
                Some(pos) => {
                    pack.remove(pos);
                    true
                }
                None => false,
            },
            AsMut::Leaf(leaf) => {
                let (footprint, was_there) = (leaf.footprint(), Place::<1>::new(leaf, member).remove());
                self.unpack_if_larger(footprint);
                was_there
            }
            AsMut::Pages(pages) => pages.edit(member, |place| place.remove()),
        }
    }

    // --- many

    /// The members: of an intset in ascending order, of a listpack in order of insertion.
    pub fn iter(&self) -> Members<'_> {
        Members {
            walk: match self.storage() {
                As::Ints(ints) => Walk::Ints(ints, 0),
                As::Packed(pack) => Walk::Packed(pack.iter()),
                As::Leaf(leaf) => Walk::Leaf(leaf.iter()),
                As::Pages(pages) => Walk::Pages(pages.iter()),
            },
        }
    }

    /// Shows each member with its expiry time.
    #[inline]
    pub fn for_each<'a>(&'a self, mut f: impl FnMut(Item<'a>, Option<i64>)) {
        match self.timed_rows() {
            Some(rows) => rows.map(Element::<1>::of).for_each(|it| f(it.items[0], it.expire)),
            None => self.iter().for_each(|member| f(member, None)),
        }
    }

    /// A member, every one with the same probability.
    fn random(&self, rng: &mut dyn FnMut() -> u64) -> Option<Item<'_>> {
        if self.is_empty() {
            return None;
        }
        match self.storage() {
            As::Ints(ints) => ints.get(below(rng, ints.len())).map(Item::Int),
            As::Packed(pack) => pack.index(below(rng, pack.len()) as isize),
            As::Leaf(leaf) => Some(leaf.row(below(rng, leaf.len())).key()),
            As::Pages(pages) => Some(pages.row(below(rng, pages.len())).key()),
        }
    }

    // --- for codecs, snapshots and statistics

    /// The intset, if that is its encoding.
    pub fn intset(&self) -> Option<&Intset> {
        if let As::Ints(ints) = self.storage() { Some(ints) } else { None }
    }

    /// The listpack, if that is its encoding. It may have to be built.
    pub fn listpack(&self) -> Option<Cow<'_, Listpack>> {
        match self.storage() {
            As::Packed(pack) => Some(Cow::Borrowed(pack)),
            As::Leaf(leaf) => (!leaf.flag()).then(|| Cow::Owned(small::listpack(self.iter()))),
            As::Ints(_) | As::Pages(_) => None,
        }
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        match self.storage() {
            As::Ints(ints) => ints.memory(),
            As::Packed(pack) => pack.memory(),
            As::Leaf(leaf) => leaf.footprint(),
            As::Pages(pages) => pages.footprint(),
        }
    }
}

crate::big::paged!(Set, 1);

/// The members of a set.
pub struct Members<'a> {
    walk: Walk<'a>,
}

enum Walk<'a> {
    Ints(&'a Intset, usize),
    Packed(listpack::Iter<'a>),
    Leaf(leaf::Rows<'a>),
    Pages(pages::Iter<'a>),
    /// Without the members that are due at this moment.
    Alive(pages::Iter<'a>, i64),
}

impl<'a> Iterator for Members<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        let row = match &mut self.walk {
            Walk::Ints(ints, at) => {
                let value = ints.get(*at)?;
                *at += 1;
                return Some(Item::Int(value));
            }
            Walk::Packed(items) => return items.next(),
            Walk::Leaf(rows) => rows.next(),
            Walk::Pages(rows) => rows.next(),
            Walk::Alive(rows, moment) => return expiry::next_alive(rows, *moment),
        };
        Some(row?.key())
    }

    #[inline]
    fn fold<B, F: FnMut(B, Item<'a>) -> B>(mut self, init: B, mut f: F) -> B {
        match self.walk {
            Walk::Pages(rows) => rows.fold(init, |folded, row| f(folded, row.key())),
            Walk::Packed(items) => items.fold(init, f),
            _ => std::iter::from_fn(|| self.next()).fold(init, f),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;
    use crate::Expiring;
    use crate::random::test_rng;

    fn members(set: &Set) -> BTreeSet<Vec<u8>> {
        let all: Vec<_> = set.iter().map(|member| member.to_vec()).collect();
        let different: BTreeSet<_> = all.iter().cloned().collect();
        assert_eq!(all.len(), different.len());
        different
    }

    fn set_of(texts: &[&str], limits: &Limits) -> Set {
        let mut set = Set::new();
        for text in texts {
            set.add(text.as_bytes(), limits);
        }
        set
    }

    #[test]
    fn encodings_change_where_the_peer_changes_them() {
        let limits =
            Limits { set_intset_entries: 3, set_listpack_entries: 4, set_listpack_value: 5, ..Limits::default() };
        assert_eq!(set_of(&["1", "2", "3"], &limits).encoding(), "intset");
        assert_eq!(set_of(&["1", "2", "3", "4"], &limits).encoding(), "hashtable");
        assert_eq!(set_of(&["1", "2", "3", "x"], &limits).encoding(), "listpack");
        assert_eq!(set_of(&["a", "b", "c", "d"], &limits).encoding(), "listpack");
        assert_eq!(set_of(&["a", "b", "c", "d", "e"], &limits).encoding(), "hashtable");
        assert_eq!(set_of(&["a", "longer"], &limits).encoding(), "hashtable");
        assert_eq!(set_of(&["123456", "a"], &limits).encoding(), "hashtable");
        assert_eq!(set_of(&["01"], &limits).encoding(), "listpack");
        let none = Limits { set_intset_entries: 0, set_listpack_entries: 0, ..Limits::default() };
        assert_eq!(set_of(&["1"], &none).encoding(), "hashtable");
        let mut set = Set::new();
        set.prepare(b"1", 4, &limits);
        assert_eq!(set.encoding(), "listpack");
        let mut set = set_of(&["a", "12", "3"], &limits);
        set.remove(b"a");
        set.compact(&limits);
        assert_eq!(set.encoding(), "intset");
    }

    #[test]
    fn a_listpack_packs_its_ids_and_keeps_their_order() {
        let limits = Limits { set_listpack_entries: 2000, ..Limits::default() };
        let ids = Vec::from_iter((0..100).map(|n| format!("customer:{}", 900_000 - n)));
        let words = Vec::from_iter((0..1200).map(|n| format!("{n:x>64x}")));
        let texts = Vec::from_iter(["7", "word"].into_iter().chain(ids.iter().chain(&words).map(String::as_str)));
        assert!(set_of(&texts[..102], &limits).memory() < 8 * 102);
        for texts in [&texts[..102], &texts] {
            let expected: Listpack = texts.iter().map(|text| text.as_bytes()).collect();
            assert!(set_of(texts, &limits).listpack().unwrap().as_bytes() == expected.as_bytes());
        }
    }

    #[test]
    fn only_a_listpack_grows_towards_the_size_limit_of_a_listpack() {
        let limits = Limits { set_listpack_value: usize::MAX, ..Limits::default() };
        let ids = Vec::from_iter((0..8).map(|n| format!("customer:90000{n}")));
        let mut set = set_of(&Vec::from_iter(ids.iter().map(String::as_str)), &limits);
        assert!(matches!(set.storage(), As::Leaf(_)));
        set.add(&vec![b'x'; 200_000], &limits);
        set.settle(&limits);
        assert!(matches!(set.storage(), As::Packed(pack) if pack.len() == 9));
    }

    fn member() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![
            (-20i64..20).prop_map(|i| i.to_string().into_bytes()),
            any::<i64>().prop_map(|i| i.to_string().into_bytes()),
            "[a-d]{0,3}".prop_map(String::into_bytes),
            "(id:|0)[12]{3}".prop_map(String::into_bytes),
            "[a-d]{60,70}".prop_map(String::into_bytes),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

        #[test]
        fn hides_and_removes_the_members_that_are_due(
            steps in proptest::collection::vec((0u8..16, member(), -20i64..100), 0..250),
            seed: u64,
        ) {
            let (mut set, mut model, mut rng) = (Set::new(), BTreeMap::new(), test_rng(seed));
            for (step, member, time) in steps {
                let is_alive = |expire: &Option<i64>| expire.is_none_or(|at| at >= time);
                match step {
                    0 => prop_assert_eq!(set.remove(&member), model.remove(&member).is_some()),
                    1 => {
                        let due = BTreeSet::from_iter(model.extract_if(.., |_, it| !is_alive(it)).map(|(name, _)| name));
                        prop_assert_eq!(BTreeSet::from_iter(set.remove_expired(time, usize::MAX)), due);
                    }
                    _ => {
                        let expire = (step < 6).then_some(time + 30);
                        prop_assert_eq!(set.add(&member, &Limits::default()), model.insert(member.clone(), expire).is_none());
                        prop_assert!(set.set_expire(&member, expire));
                        prop_assert!(expire.is_none() || set.encoding() == "hashtable" && set.listpack().is_none());
                    }
                }
                let (alive, mut stored, mut scanned) = (set.alive(time), BTreeMap::new(), BTreeSet::new());
                let expected = BTreeSet::from_iter(model.iter().filter(|(_, it)| is_alive(it)).map(|(name, _)| name.clone()));
                set.for_each(|member, expire| _ = stored.insert(member.to_vec(), expire));
                alive.scan(0, usize::MAX, |member| _ = scanned.insert(member.to_vec()));
                prop_assert!(stored == model && scanned == expected);
                prop_assert_eq!(&BTreeSet::from_iter(alive.iter().map(|member| member.to_vec())), &expected);
                prop_assert_eq!((alive.len(), alive.contains(&member)), (expected.len(), expected.contains(&member)));
                prop_assert_eq!(set.expiring(), model.values().flatten().count());
                let drawn = alive.random(&mut rng).map(|member| member.to_vec());
                prop_assert!(drawn.map_or(expected.is_empty(), |member| expected.contains(&member)));
            }
        }

        #[test]
        fn behaves_as_a_set(
            tiny: bool,
            integers: bool,
            steps in proptest::collection::vec((0u8..8, member()), 0..150),
            seed: u64,
        ) {
            let limits = if tiny {
                Limits { set_intset_entries: 4, set_listpack_entries: 8, set_listpack_value: 4, ..Limits::default() }
            } else {
                Limits::default()
            };
            let mut rng = test_rng(seed);
            let mut set = Set::new();
            let mut model = BTreeSet::new();
            for (step, member) in steps {
                let member = if integers { (member.len() as i64 - 3).to_string().into_bytes() } else { member };
                match step {
                    0..=4 => prop_assert_eq!(set.add(&member, &limits), model.insert(member.clone())),
                    5 => prop_assert_eq!(set.remove(&member), model.remove(&member)),
                    6 => {
                        let popped = set.random(&mut rng).map(|member| member.to_vec());
                        prop_assert_eq!(popped.is_some(), !model.is_empty());
                        if let Some(popped) = popped { prop_assert!(set.remove(&popped) && model.remove(&popped)); }
                    }
                    _ => set.compact(&limits),
                }
                prop_assert_eq!(set.contains(&member), model.contains(&member));
                prop_assert_eq!(members(&set), model.clone());
                prop_assert_eq!((set.len(), set.is_empty()), (model.len(), model.is_empty()));
            }
            let items: Vec<_> = model.iter().map(|member| Item::Bytes(member)).collect();
            let at_once = Set::from_distinct(&items, &limits);
            let mut one_by_one = Set::new();
            items.iter().for_each(|member| { one_by_one.add(&member.text(), &limits); });
            prop_assert_eq!(at_once.encoding(), one_by_one.encoding());
            prop_assert_eq!(members(&at_once), model.clone());
            let mut scanned = BTreeSet::new();
            let mut cursor = 0;
            loop {
                cursor = set.alive(0).scan(cursor, 3, |member| { scanned.insert(member.to_vec()); });
                if cursor == 0 { break; }
            }
            prop_assert_eq!(&scanned, &model);
            for count in [0, 1, 3, model.len(), model.len() + 1] {
                let mut chosen = BTreeSet::new();
                set.alive(0).sample(count, &mut rng, |member| assert!(chosen.insert(member.to_vec())));
                prop_assert_eq!(chosen.len(), count.min(model.len()));
                prop_assert!(chosen.is_subset(&model));
            }
            let random = set.random(&mut rng).map(|member| member.to_vec());
            prop_assert_eq!(random.is_some(), !model.is_empty());
            prop_assert!(random.is_none_or(|member| model.contains(&member)));
            prop_assert_eq!(members(&set.clone()), model);
        }
    }
}
