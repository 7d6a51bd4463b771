//! How a write updates the LRU or LFU data of its key.

use structures::entry::Entry;
use structures::table::FoundMut;
use value::Value;

use crate::space::toss;
use crate::{AccessClock, Key, Lookup, Space};

/// The update of a key's LRU or LFU data by one write.
#[derive(Clone, Copy)]
pub(crate) struct Access {
    clock: AccessClock,
    coin: u32,
    moves: bool,
}

impl Access {
    /// Records an access to an existing entry.
    #[inline(always)]
    pub(crate) fn note(self, found: &mut FoundMut<'_, Entry<Value>>) {
        if self.moves {
            let word = u32::from(found.get().mark()) << 16 | u32::from(found.access());
            Self::write(found, self.clock.touched(word, self.coin));
        }
    }

    /// Initializes the LRU or LFU data of a new entry.
    pub(crate) fn begin(self, found: &mut FoundMut<'_, Entry<Value>>) {
        Self::write(found, self.clock.fresh());
    }

    #[inline(always)]
    fn write(found: &mut FoundMut<'_, Entry<Value>>, word: u32) {
        let high = (word >> 16) as u8;
        if found.get().mark() != high {
            found.set_mark(high);
        }
        found.set_access(word as u16);
    }
}

impl Space<'_> {
    /// How this write updates the key's LRU or LFU data.
    #[inline]
    pub(crate) fn access(&mut self, key: &Key<'_>) -> Access {
        let (again, coin) =
            if self.clock.lfu { (self.counted.contains(&key.hash), toss(&mut self.coin)) } else { (false, 0) };
        Access { clock: self.clock, coin, moves: self.lookup == Lookup::Touch && !again }
    }
}
