//! The undo log: each changed element as it was at first.

use super::{Element, Pages};
use crate::hash::{Map, slot_bytes};
use crate::item::Item;
use crate::undo::{Meter, Record};

/// An element without its name. The value of a member is empty.
struct Saved {
    value: Box<[u8]>,
    expire: Option<i64>,
}

pub(super) struct Log {
    /// `None` for an element that was absent.
    elements: Map<Box<[u8]>, Option<Saved>>,
    meter: Meter,
}

impl Log {
    pub fn save<const N: usize>(&mut self, name: &[u8], element: Option<Element<'_, N>>) {
        if !self.elements.contains_key(name) {
            let value = |items: &[Item<'_>]| items.get(1).map(Item::to_vec).unwrap_or_default().into();
            let saved = element.map(|element| Saved { value: value(&element.items), expire: element.expire });
            let texts = name.len() + saved.as_ref().map_or(0, |saved| saved.value.len());
            self.meter.add(slot_bytes::<(Box<[u8]>, Option<Saved>)>() + texts);
            self.elements.insert(name.into(), saved);
        }
    }
}

impl<const N: usize> Record for Pages<N> {
    fn record(&mut self, meter: &Meter) {
        self.log.start(|| Log { elements: Map::default(), meter: meter.clone() });
    }

    fn is_recording(&self) -> bool {
        self.log.is_some()
    }

    fn commit(&mut self) {
        *self.log = None;
    }

    fn rollback(&mut self) {
        let Some(log) = self.log.take() else { return };
        for (name, saved) in log.elements {
            self.edit(&name, |place| match saved {
                Some(Saved { value, expire }) => {
                    place.set(Element { items: std::array::from_fn(|at| Item::Bytes([&name, &value][at])), expire });
                }
                None => _ = place.remove(),
            });
        }
    }
}

impl<const N: usize> Pages<N> {
    /// Moves the undo log to a clone that takes its place.
    pub fn hand_log_to(&mut self, clone: &mut Self) {
        *clone.log = self.log.take();
    }
}
