//! Who frees something huge lets others run meanwhile.
//!
//! Dropping a table of ten million elements takes a second. On a thread of its own nobody waits for that, unless there are
//! fewer processors than threads: then whoever has to answer a client stands behind it until the system takes the processor
//! away, which are milliseconds. So what drops many elements calls `pause` now and then, and such a thread says by `set`
//! what it does then. On all other threads nothing happens.

use std::cell::Cell;

thread_local! {
    static ACTION: Cell<Option<fn()>> = const { Cell::new(None) };
}

/// Says what the calling thread does whenever it could let others run.
pub fn set(action: fn()) {
    ACTION.set(Some(action));
}

/// Some work is done, and more is to come. Costs nearly nothing.
#[inline]
pub(crate) fn pause() {
    // When a thread ends, what it still drops has no pace.
    if let Ok(Some(action)) = ACTION.try_with(Cell::get) {
        action();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::Pages;
    use crate::quicklist::{End, Options, Quicklist};
    use crate::sorted_set::SortedSet;
    use crate::table::Table;

    thread_local! {
        static PAUSES: Cell<usize> = const { Cell::new(0) };
    }

    /// How often `drop` pauses.
    fn pauses(garbage: impl Sized) -> usize {
        PAUSES.set(0);
        drop(garbage);
        PAUSES.get()
    }

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn what_is_large_is_dropped_with_pauses() {
        const COUNT: u32 = 10_000;
        let names = || (0..COUNT).map(|n| n.to_be_bytes());
        let table = || Table::of_blobs(names());
        assert_eq!(pauses(table()), 0, "nobody has asked for any");
        set(|| PAUSES.set(PAUSES.get() + 1));
        assert!(pauses(table()) > COUNT as usize / 400);
        let pages = Pages::from_distinct((0..COUNT).map(|n| [i64::from(n).into()]), false);
        assert!(pauses(pages) > COUNT as usize / 4000);
        let mut set = SortedSet::new();
        for name in names() {
            set.insert(&name, 1.0);
        }
        assert!(pauses(set) > COUNT as usize / 400);
        let mut list = Quicklist::new();
        names().for_each(|name| list.push(End::Back, &[&name[..], &[b'v'; 1000]].concat(), Options::default()));
        assert!(pauses(list) > COUNT as usize / 8 / 200);
    }
}
