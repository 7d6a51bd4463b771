//! How changes to a big collection are taken back.
//!
//! Question: a script has changed three fields of a hash of ten million, and is to be as if it had never run; how, without a copy
//! of the hash? While [`Value::note_changes`] is in force, a table keeps what each element was before it changed, or that it
//! was not there:
//!
//! ```text
//!   note_changes ─► HSET h a 1    a was 0          take_back     everything as it was, the last change first
//!                   HDEL h b      b was 7     ─►
//!                   HSET h c 1    c was not        keep_changes  all forgotten
//! ```
//!
//! Small collections, strings, lists and streams note nothing: copies of them are cheap, as their nodes are shared.
//!
//! Costs: a look-up and a copy for each change while it is in force, otherwise one comparison. An element that changes again and
//! again is kept a few times at most.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use structures::hash::Set;
use structures::ranked::Member;

use crate::Value;
use crate::big::{Big, Element};
use crate::zset::Sorted;

/// Changes are looked through for elements that are in there twice when there are so many, and twice as many as at the last look.
const FIRST_LOOK: usize = 64;

/// An element before a change.
enum Before<E> {
    Was(E),
    Absent(Box<[u8]>),
}

impl<E: Element> Before<E> {
    fn key(&self) -> &[u8] {
        match self {
            Before::Was(element) => element.key(),
            Before::Absent(key) => key,
        }
    }

    fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Before::Was(element) => element.memory(),
                Before::Absent(key) => key.len(),
            }
    }
}

/// The changes of one table, oldest first.
pub(crate) struct Changes<E> {
    list: Vec<Before<E>>,
    next_look: usize,
    /// Where the bytes are counted that all tables of a unit keep.
    bytes: Arc<AtomicUsize>,
}

impl<E: Element> Changes<E> {
    fn new(bytes: Arc<AtomicUsize>) -> Box<Self> {
        Box::new(Changes { list: Vec::new(), next_look: FIRST_LOOK, bytes })
    }

    /// Notes what an element was; `None` if there was none.
    pub fn note(&mut self, key: &[u8], before: Option<E>) {
        self.push(before.map_or_else(|| Before::Absent(key.into()), Before::Was));
    }

    /// Notes an element that has left the table.
    pub fn note_gone(&mut self, element: E) {
        self.push(Before::Was(element));
    }

    fn push(&mut self, before: Before<E>) {
        // Nobody else writes to the number.
        self.bytes.store(self.bytes.load(Relaxed) + before.bytes(), Relaxed);
        self.list.push(before);
        if self.list.len() >= self.next_look {
            self.drop_later_ones();
        }
    }

    /// Of several states of an element only the first counts.
    fn drop_later_ones(&mut self) {
        let mut seen = Set::default();
        let is_first: Vec<bool> = self.list.iter().map(|before| seen.insert(before.key())).collect();
        let mut is_first = is_first.into_iter();
        let mut dropped = 0;
        self.list.retain(|before| {
            let stays = is_first.next().unwrap_or(true);
            dropped += if stays { 0 } else { before.bytes() };
            stays
        });
        self.bytes.store(self.bytes.load(Relaxed).saturating_sub(dropped), Relaxed);
        self.next_look = FIRST_LOOK.max(2 * self.list.len());
    }
}

impl<E: Element> Big<E> {
    fn take_back(&mut self) {
        let Some(changes) = self.handed.changes.take() else { return };
        for before in changes.list.into_iter().rev() {
            self.remove(before.key());
            if let Before::Was(element) = before {
                let expire = element.expires_at();
                let mut new = self.insert_new(element);
                if let Some(at) = expire {
                    new.set_flag(true);
                    new.due(at.max(0) as u64);
                }
            }
        }
    }
}

impl Sorted {
    fn take_back(&mut self) {
        let Some(changes) = self.handed.changes.take() else { return };
        for before in changes.list.into_iter().rev() {
            match before {
                Before::Was(member) => drop(self.set.insert(member.bytes(), member.score(), &mut self.handed)),
                Before::Absent(member) => drop(self.set.remove(&member, &mut self.handed)),
            }
        }
    }

    /// Notes a member that is about to change, if changes may be taken back.
    #[inline]
    pub(crate) fn note(&mut self, member: &[u8]) {
        if let Some(changes) = &mut self.handed.changes {
            changes.note(member, self.set.find(member).map(|found| Member::new(found.score(), found.bytes())));
        }
    }
}

/// Does the same with the table of a collection, whatever it holds; without one the answer is the default's.
macro_rules! with_table {
    ($value:expr, $table:ident => $action:expr) => {
        match $value {
            Value::Set(set) => set.big().map(|$table| $action),
            Value::Hash(hash) => hash.big().map(|$table| $action),
            Value::Zset(zset) => zset.sorted().map(|$table| $action),
            _ => None,
        }
        .unwrap_or_default()
    };
}

impl Value {
    /// From now on changes can be taken back; what is kept for that is added to `bytes`. False if the value is no table: then a
    /// copy is the way.
    pub fn note_changes(&mut self, bytes: &Arc<AtomicUsize>) -> bool {
        with_table!(self, table => {
            table.handed.changes.get_or_insert_with(|| Changes::new(bytes.clone()));
            true
        })
    }

    /// Whether changes can be taken back.
    pub fn notes_changes(&mut self) -> bool {
        with_table!(self, table => table.handed.changes.is_some())
    }

    /// Makes the value what it was when [`Value::note_changes`] was called.
    pub fn take_back(&mut self) {
        with_table!(self, table => table.take_back())
    }

    /// Leaves the value as it is, and forgets what it was.
    pub fn keep_changes(&mut self) {
        with_table!(self, table => table.handed.changes = None)
    }

    /// Gives what is known of its changes to a copy, which is in its place from now on.
    pub fn hand_changes_to(&mut self, copy: &mut Value) {
        match (self, copy) {
            (Value::Set(old), Value::Set(new)) => {
                if let (Some(old), Some(new)) = (old.big(), new.big()) {
                    new.handed.changes = old.handed.changes.take();
                }
            }
            (Value::Hash(old), Value::Hash(new)) => {
                if let (Some(old), Some(new)) = (old.big(), new.big()) {
                    new.handed.changes = old.handed.changes.take();
                }
            }
            (Value::Zset(old), Value::Zset(new)) => {
                if let (Some(old), Some(new)) = (old.sorted(), new.sorted()) {
                    new.handed.changes = old.handed.changes.take();
                }
            }
            _ => {}
        }
    }

    /// What a copy takes, as long as neither it nor the value changes.
    pub fn copy_bytes(&self) -> usize {
        /// A reference to a node of a list or a block of a stream, and what stands beside it.
        const NODE: usize = 64;
        match self {
            Value::List(_) | Value::Stream(_) if self.is_big() => self.free_effort() * NODE,
            value => value.memory(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{Hash, Limits, Set, Zset};

    const TABLES: Limits = Limits {
        hash_listpack_entries: 0,
        hash_listpack_value: 64,
        set_intset_entries: 0,
        set_listpack_entries: 0,
        set_listpack_value: 64,
        zset_listpack_entries: 0,
        zset_listpack_value: 64,
        list_listpack_size: -2,
        list_compress_depth: 0,
        stream_node_bytes: 0,
        stream_node_entries: 0,
        hll_sparse_bytes: 0,
    };

    fn change(value: &mut Value, step: (u8, u8, u8)) {
        let (what, name, number) = step;
        let text = [b'e', name];
        let mut coin = || u64::from(number) << 56;
        match (value, what % 6) {
            (Value::Set(set), 0) => drop(set.remove(&text)),
            (Value::Set(set), 1) => drop(set.pop(&mut coin, |_| ())),
            (Value::Set(set), _) => drop(set.add(&text, &TABLES)),
            (Value::Hash(hash), 0) => drop(hash.remove(&text)),
            (Value::Hash(hash), 1) => drop(hash.set_expire(&text, (number > 99).then_some(i64::from(number)))),
            (Value::Hash(hash), 2) => drop(hash.remove_expired(i64::from(number), 2, |_| ())),
            (Value::Hash(hash), _) => drop(hash.set(&text, &[number], &TABLES)),
            (Value::Zset(zset), 0) => drop(zset.remove(&text)),
            (Value::Zset(zset), 1) => drop(zset.pop_min(|_, _| ())),
            (Value::Zset(zset), 2) => drop(zset.remove_range(1..4, |_, _| ())),
            (Value::Zset(zset), _) => drop(zset.insert(&text, f64::from(number), &TABLES)),
            _ => {}
        }
    }

    fn state(value: &Value) -> Vec<String> {
        let mut all: Vec<String> = match value {
            Value::Set(set) => set.iter().map(|member| format!("{member:?}")).collect(),
            Value::Hash(hash) => hash.iter().map(|view| format!("{view:?}")).collect(),
            Value::Zset(zset) => return zset.iter().map(|pair| format!("{pair:?}")).collect(),
            _ => Vec::new(),
        };
        all.sort();
        all
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

        #[test]
        fn what_is_taken_back_has_never_been(
            kind in 0u8..3,
            before in proptest::collection::vec(any::<(u8, u8, u8)>(), 1..200),
            during in proptest::collection::vec(any::<(u8, u8, u8)>(), 0..400),
        ) {
            let mut value = match kind {
                0 => Value::from(Set::new()),
                1 => Value::from(Hash::new()),
                _ => Value::from(Zset::new()),
            };
            change(&mut value, (5, 0, 0));
            before.iter().for_each(|step| change(&mut value, *step));
            let wanted = state(&value);
            let bytes = Arc::new(AtomicUsize::new(0));
            prop_assert!(value.note_changes(&bytes) && value.notes_changes());
            during.iter().for_each(|step| change(&mut value, *step));
            let (half, changed) = (during.len() / 2, state(&value));
            prop_assert!(changed == wanted || bytes.load(Relaxed) > 0);
            value.take_back();
            prop_assert_eq!(&state(&value), &wanted);
            if let Value::Hash(hash) = &value {
                prop_assert_eq!(hash.expiring(), hash.iter().filter(|view| view.expire.is_some()).count());
            }
            // What is kept is not taken back later.
            value.note_changes(&bytes);
            during[..half].iter().for_each(|step| change(&mut value, *step));
            value.keep_changes();
            let kept = state(&value);
            value.take_back();
            prop_assert_eq!(state(&value), kept);
        }
    }
}
