//! One hash slot.

use std::fmt;

use structures::crc16;

/// A hash slot, `0 .. 16384`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Slot(u16);

impl Slot {
    /// How many there are.
    pub const COUNT: usize = crc16::SLOTS as usize;

    /// The slot of this number; `None` when there is none.
    pub fn new(number: u16) -> Option<Slot> {
        (usize::from(number) < Slot::COUNT).then_some(Slot(number))
    }

    /// The slot of this place in a table of all slots; `None` behind its end.
    pub fn at(index: usize) -> Option<Slot> {
        u16::try_from(index).ok().and_then(Slot::new)
    }

    /// The slot of a key, by its hash tag if it has one.
    pub fn of(key: &[u8]) -> Slot {
        Slot(crc16::slot(key))
    }

    /// The slot that a decimal number names.
    pub fn parse(text: &str) -> Option<Slot> {
        text.parse().ok().and_then(Slot::new)
    }

    pub fn number(self) -> u16 {
        self.0
    }

    pub fn index(self) -> usize {
        usize::from(self.0)
    }

    /// All slots, in order.
    pub fn all() -> impl Iterator<Item = Slot> {
        (0..crc16::SLOTS).map(Slot)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
