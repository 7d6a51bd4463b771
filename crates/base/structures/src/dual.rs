//! A small or a big encoding of a collection, owned by one word.
//!
//! Question: how does a collection that is either a listpack or a boxed table take 8 bytes in the entry of its key, where an enum
//! takes 16? By the low bit of the pointer: both kinds of allocation are aligned to 8 bytes.
//!
//! ```text
//!   …xxxxx000   Small: a handle that is itself one pointer (a listpack)
//!   …xxxxx001   Big:   the address of a boxed `B`, plus one
//! ```
//!
//! A small handle is lent by reference to the word itself, since the bit is clear there; a big one by reference to what the
//! address, less the bit, points to.
//!
//! [`SmallSet`], [`SmallHash`] and [`SmallZset`] go further: several small encodings share the unmarked form, because their first four
//! bytes distinguish them. As a number, those are 2, 4 or 8 (a width) in an intset, and 7 or from 9 to 2 GiB (a length) in a
//! listpack. In a leaf and in a record, the fourth byte is a mark above that.

use std::alloc::Layout;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;

use crate::defrag::Defrag;
use crate::intset::Intset;
use crate::leaf::{self, Leaf};
use crate::listpack::Listpack;
use crate::record::{Record, is_record};

/// A handle that is one pointer to an allocation aligned to at least 2 bytes.
///
/// # Safety
/// The type is `repr(transparent)` over such a pointer, never null, whatever is done to it.
pub unsafe trait Handle {}

// SAFETY: a listpack is transparent over a block, whose alignment is 8.
unsafe impl Handle for Listpack {}

/// One word that owns an `S` or a boxed `B`; see the module's page.
pub struct Dual<S: Handle, B> {
    word: NonNull<u8>,
    owned: PhantomData<(S, Box<B>)>,
}

/// What a [`Dual`] holds, to be read.
pub enum DualRef<'a, S, B> {
    /// The small encoding.
    Small(&'a S),
    /// The big encoding.
    Big(&'a B),
}

/// What a [`Dual`] holds, to be changed.
pub enum DualMut<'a, S, B> {
    /// The small encoding.
    Small(&'a mut S),
    /// The big encoding.
    Big(&'a mut B),
}

// SAFETY: a dual owns one of the two.
unsafe impl<S: Handle + Send, B: Send> Send for Dual<S, B> {}
// SAFETY: a shared dual lends shared references to one of the two.
unsafe impl<S: Handle + Sync, B: Sync> Sync for Dual<S, B> {}

impl<S: Handle, B> Dual<S, B> {
    const ALIGNED: () = assert!(align_of::<B>() >= 2 && size_of::<S>() == 8 && size_of::<B>() > 0);

    /// Holds a small encoding.
    pub fn small(small: S) -> Self {
        let () = Self::ALIGNED;
        let small = ManuallyDrop::new(small);
        // SAFETY: a handle is transparent over a pointer that is never null; it is moved here.
        let word = unsafe { (&raw const small).cast::<NonNull<u8>>().read() };
        debug_assert!(word.addr().get() & 1 == 0);
        Self { word, owned: PhantomData }
    }

    /// Holds a big encoding.
    pub fn big(big: Box<B>) -> Self {
        let () = Self::ALIGNED;
        // SAFETY: a box is never null, nor is the byte behind its first, which is inside it.
        let word = unsafe { NonNull::new_unchecked(Box::into_raw(big).cast::<u8>().wrapping_add(1)) };
        Self { word, owned: PhantomData }
    }

    #[inline]
    fn is_big(&self) -> bool {
        self.word.addr().get() & 1 == 1
    }

    #[inline]
    fn pointer(&self) -> *mut B {
        self.word.as_ptr().wrapping_sub(1).cast()
    }

    /// What it holds.
    #[inline]
    pub fn get(&self) -> DualRef<'_, S, B> {
        if self.is_big() {
            // SAFETY: a marked word is the address of a boxed `B` that this dual owns.
            DualRef::Big(unsafe { &*self.pointer() })
        } else {
            // SAFETY: an unmarked word is a handle, of which `S` is the transparent form.
            DualRef::Small(unsafe { &*(&raw const self.word).cast::<S>() })
        }
    }

    /// What it holds, to be changed.
    #[inline]
    pub fn get_mut(&mut self) -> DualMut<'_, S, B> {
        if self.is_big() {
            // SAFETY: as in `get`, and the dual is borrowed mutably.
            DualMut::Big(unsafe { &mut *self.pointer() })
        } else {
            // SAFETY: as in `get`; whatever becomes of the handle, it stays an unmarked pointer.
            DualMut::Small(unsafe { &mut *(&raw mut self.word).cast::<S>() })
        }
    }
}

impl<S: Handle, B> Drop for Dual<S, B> {
    fn drop(&mut self) {
        if self.is_big() {
            // SAFETY: a marked word owns the box; nothing uses it behind its drop.
            drop(unsafe { Box::from_raw(self.pointer()) });
        } else {
            // SAFETY: an unmarked word owns the handle; nothing uses it behind its drop.
            unsafe { (&raw mut self.word).cast::<S>().drop_in_place() };
        }
    }
}

impl<S: Handle + Clone, B: Clone> Clone for Dual<S, B> {
    fn clone(&self) -> Self {
        match self.get() {
            DualRef::Small(small) => Self::small(small.clone()),
            DualRef::Big(big) => Self::big(Box::new(big.clone())),
        }
    }
}

impl<S: Handle + std::fmt::Debug, B: std::fmt::Debug> std::fmt::Debug for Dual<S, B> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.get() {
            DualRef::Small(small) => small.fmt(f),
            DualRef::Big(big) => big.fmt(f),
        }
    }
}

impl<S: Handle, B> Dual<S, B> {
    /// Moves the box of a big encoding if that reduces fragmentation. What either encoding owns stays in place.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        if let Some(mut boxed) = NonNull::new(self.pointer()).filter(|_| self.is_big()) {
            // SAFETY: a marked word owns a box, which has this layout.
            unsafe { defrag.raw(&mut boxed, Layout::new::<B>()) };
            self.word = boxed.cast().map_addr(|address| address | 1);
        }
    }
}

/// Defines a handle that is a listpack or one of some other kinds, each with a test of its first four bytes, and its two views.
macro_rules! one_word {
    ($(#[$doc:meta])* $name:ident, $shared:ident, $unique:ident { $($field:ident: $kind:ident if $test:expr),* }) => {
        $(#[$doc])*
        #[repr(C)]
        pub union $name {
            pack: ManuallyDrop<Listpack>,
            $($field: ManuallyDrop<$kind>),*
        }

        /// Its encoding, to be read.
        pub enum $shared<'a> {
            Listpack(&'a Listpack),
            $($kind(&'a $kind)),*
        }

        /// Its encoding, to be changed.
        pub enum $unique<'a> {
            Listpack(&'a mut Listpack),
            $($kind(&'a mut $kind)),*
        }

        // SAFETY: each kind is one pointer to a block with an alignment of 8.
        unsafe impl Handle for $name {}

        impl From<Listpack> for $name {
            fn from(pack: Listpack) -> Self {
                assert!(pack.byte_len() < 1 << 31, "a listpack does not begin like another kind");
                Self { pack: ManuallyDrop::new(pack) }
            }
        }

        $(impl From<$kind> for $name {
            fn from($field: $kind) -> Self {
                Self { $field: ManuallyDrop::new($field) }
            }
        })*

        impl $name {
            /// Requests the start of the block for the CPU cache.
            #[inline]
            pub fn prefetch(&self) {
                // SAFETY: each kind is a pointer to a block, which is not read.
                unsafe { &self.pack }.prefetch();
            }

            #[inline]
            fn head(&self) -> usize {
                // SAFETY: each kind is a pointer to a block of at least four bytes, and only those are read.
                unsafe { &self.pack }.byte_len()
            }

            /// Its encoding.
            #[inline]
            pub fn get(&self) -> $shared<'_> {
                $(if $test(self.head()) {
                    // SAFETY: only this kind begins like that.
                    return $shared::$kind(unsafe { &self.$field });
                })*
                // SAFETY: it is no other kind.
                $shared::Listpack(unsafe { &self.pack })
            }

            /// Its encoding, to be changed.
            #[inline]
            pub fn get_mut(&mut self) -> $unique<'_> {
                $(if $test(self.head()) {
                    // SAFETY: only this kind begins like that.
                    return $unique::$kind(unsafe { &mut self.$field });
                })*
                // SAFETY: it is no other kind.
                $unique::Listpack(unsafe { &mut self.pack })
            }

            /// Moves its allocations if that reduces fragmentation.
            pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
                match self.get_mut() {
                    $unique::Listpack(pack) => pack.defrag(defrag),
                    $($unique::$kind($field) => $field.defrag(defrag)),*
                }
            }
        }

        impl Clone for $name {
            fn clone(&self) -> Self {
                match self.get() {
                    $shared::Listpack(pack) => pack.clone().into(),
                    $($shared::$kind($field) => $field.clone().into()),*
                }
            }
        }

        impl Drop for $name {
            fn drop(&mut self) {
                match self.get_mut() {
                    // SAFETY: it is not used again.
                    $unique::Listpack(pack) => unsafe { std::ptr::drop_in_place(pack) },
                    // SAFETY: it is not used again.
                    $($unique::$kind($field) => unsafe { std::ptr::drop_in_place($field) }),*
                }
            }
        }
    };
}

#[inline]
fn is_intset(head: usize) -> bool {
    matches!(head, 2 | 4 | 8)
}

#[inline]
fn is_leaf(head: usize) -> bool {
    head >> 24 == usize::from(leaf::MARK)
}

one_word! {
    /// A set in one block; see the module's page.
    SmallSet, SmallSetRef, SmallSetMut { ints: Intset if is_intset, leaf: Leaf if is_leaf }
}

one_word! {
    /// A hash in one block; see the module's page.
    SmallHash, SmallHashRef, SmallHashMut { record: Record if is_record, leaf: Leaf if is_leaf }
}

one_word! {
    /// A sorted set in one block; see the module's page.
    SmallZset, SmallZsetRef, SmallZsetMut { leaf: Leaf if is_leaf }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;

    type Held = Dual<Listpack, (Rc<()>, u64)>;

    #[test]
    fn a_dual_is_one_word() {
        assert_eq!(size_of::<Option<Held>>(), 8);
        assert_eq!(size_of::<Option<Dual<SmallSet, u64>>>(), 8);
    }

    #[test]
    fn it_is_what_was_put_in() {
        let counted = Rc::new(());
        let mut dual = Held::small(Listpack::new());
        for i in 0..100 {
            match dual.get_mut() {
                DualMut::Small(pack) => pack.push_back(i),
                DualMut::Big(_) => panic!("it is small"),
            }
        }
        let copy = dual.clone();
        dual = Held::big(Box::new((counted.clone(), 7)));
        assert_eq!(Rc::strong_count(&counted), 2);
        if let DualMut::Big((_, number)) = dual.get_mut() {
            *number += 1;
        }
        assert!(matches!(dual.get(), DualRef::Big((_, 8))));
        assert!(matches!(copy.get(), DualRef::Small(pack) if pack.len() == 100));
        assert_eq!(Rc::strong_count(&counted), 2);
        drop(dual);
        assert_eq!(Rc::strong_count(&counted), 1);
    }

    #[test]
    fn a_small_set_knows_which_it_is() {
        let mut set: SmallSet = Intset::new().into();
        for value in [1i64, 70_000, 1 << 40] {
            match set.get_mut() {
                SmallSetMut::Intset(ints) => assert!(ints.insert(value)),
                _ => panic!("it is an intset"),
            }
        }
        assert!(matches!(set.clone().get(), SmallSetRef::Intset(ints) if ints.len() == 3));
        set = Listpack::new().into();
        for len in 0..40 {
            match set.get_mut() {
                SmallSetMut::Listpack(pack) => pack.push_back(&vec![b'x'; len]),
                _ => panic!("it is a listpack"),
            }
        }
        assert!(matches!(set.clone().get(), SmallSetRef::Listpack(pack) if pack.len() == 40));
        if let SmallSetMut::Listpack(pack) = set.get_mut() {
            while let Some(pos) = pack.first() {
                pack.remove(pos);
            }
        }
        assert!(matches!(set.get(), SmallSetRef::Listpack(pack) if pack.is_empty()));
    }
}
