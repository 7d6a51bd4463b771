//! What sets and hashes share because both are [`Pages`](structures::pages::Pages) when they are large.

/// Defines the methods of a type whose field `repr` is either one block or pages with `$items` items in each element.
macro_rules! paged {
    ($type:ty, $items:literal) => {
        impl $type {
            #[inline]
            pub(crate) fn pages(&self) -> Option<&Pages<$items>> {
                if let DualRef::Big(pages) = self.repr.get() { Some(pages) } else { None }
            }

            pub(crate) fn pages_mut(&mut self) -> Option<&mut Pages<$items>> {
                if let DualMut::Big(pages) = self.repr.get_mut() { Some(pages) } else { None }
            }

            /// What decides about lazy freeing: as in Valkey, the elements of a large value.
            pub fn free_effort(&self) -> usize {
                self.pages().map_or(1, Pages::len)
            }

            /// Requests the start of a small value for the CPU cache.
            pub(crate) fn prefetch(&self) {
                if let DualRef::Small(small) = self.repr.get() {
                    small.prefetch();
                }
            }

            /// Presents its allocations for defragmentation.
            pub(crate) fn defrag(&mut self, defrag: &mut structures::defrag::Defrag<'_>) {
                self.repr.defrag(defrag);
                match self.repr.get_mut() {
                    DualMut::Small(small) => small.defrag(defrag),
                    DualMut::Big(pages) => pages.defrag(defrag),
                }
            }
        }
    };
}
pub(crate) use paged;
