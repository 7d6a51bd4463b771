//! A sparse array of fixed-width rows, in copy-on-write pages.
//!
//! ```text
//!   root ─► table (64 pages) ─► page (4 kB of rows)
//! ```
//!
//! The first write after a clone copies the root, one table and one page. A page exists only once one of its rows was written.
//! Unlike the paged array of the sketches, the depth is fixed: queries read a row for each candidate, and a read has no case to choose.

use std::sync::Arc;

use structures::footprint::arc_size;
use structures::vector::prefetch;

const TABLE_PAGES: usize = 64;
/// With its reference counts, a page fills a size class of the allocator.
const PAGE_BYTES: usize = 4096 - 16;

type Table<T> = [Option<Arc<[T]>>; TABLE_PAGES];

#[derive(Clone)]
pub struct Pages<T> {
    tables: Arc<Vec<Arc<Table<T>>>>,
    width: usize,
    rows_per_page: u32,
    allocated: usize,
    /// One more than the highest page that may exist.
    end: usize,
}

impl<T: Clone + Default> Default for Pages<T> {
    fn default() -> Self {
        Pages::with_width(1)
    }
}

impl<T: Clone + Default> Pages<T> {
    const SINGLES_PER_PAGE: usize = PAGE_BYTES / size_of::<T>();

    /// An array with `width` items per row, which are read with [`Pages::row`].
    pub fn with_width(width: usize) -> Self {
        let rows_per_page = (Self::SINGLES_PER_PAGE / width).max(1) as u32;
        Pages { tables: Arc::default(), width, rows_per_page, allocated: 0, end: 0 }
    }

    /// The item of an array of width 1. One that was never written is either absent or the default.
    #[inline]
    pub fn get(&self, row: u32) -> Option<&T> {
        debug_assert_eq!(self.width, 1);
        self.page(row as usize / Self::SINGLES_PER_PAGE)?.get(row as usize % Self::SINGLES_PER_PAGE)
    }

    pub fn get_mut(&mut self, row: u32) -> &mut T {
        &mut self.row_mut(row)[0]
    }

    /// Prefetches what [`Pages::get_mut`] needs: the row, and the reference count at the start of its page.
    #[inline]
    pub fn prefetch(&self, row: u32) {
        if let Some(page) = self.page(row as usize / Self::SINGLES_PER_PAGE) {
            let at = row as usize % Self::SINGLES_PER_PAGE;
            prefetch(&page[..1]);
            // A row may span two cache lines.
            prefetch(&page[at..page.len().min(at + 2)]);
        }
    }

    /// Changes the row of each item, which was written before. For ascending rows it is faster than [`Pages::get_mut`].
    pub fn update_each<I>(&mut self, items: &[I], row: impl Fn(&I) -> u32, mut change: impl FnMut(&mut T, &I)) {
        let page = |item: &I| row(item) as usize / Self::SINGLES_PER_PAGE;
        let tables = Arc::make_mut(&mut self.tables);
        for items in items.chunk_by(|a, b| page(a) / TABLE_PAGES == page(b) / TABLE_PAGES) {
            let table = Arc::make_mut(&mut tables[page(&items[0]) / TABLE_PAGES]);
            for item in items {
                let rows = table[page(item) % TABLE_PAGES].as_mut().expect("the row was written");
                change(&mut Arc::make_mut(rows)[row(item) as usize % Self::SINGLES_PER_PAGE], item);
            }
        }
    }

    #[inline]
    pub fn row(&self, row: u32) -> Option<&[T]> {
        let start = (row % self.rows_per_page) as usize * self.width;
        self.page((row / self.rows_per_page) as usize)?.get(start..start + self.width)
    }

    pub fn row_mut(&mut self, row: u32) -> &mut [T] {
        let number = (row / self.rows_per_page) as usize;
        let tables = Arc::make_mut(&mut self.tables);
        while tables.len() <= number / TABLE_PAGES {
            tables.push(Arc::new([const { None }; TABLE_PAGES]));
        }
        let page = Arc::make_mut(&mut tables[number / TABLE_PAGES])[number % TABLE_PAGES].get_or_insert_with(|| {
            self.allocated += 1;
            self.end = self.end.max(number + 1);
            std::iter::repeat_n(T::default(), self.rows_per_page as usize * self.width).collect()
        });
        &mut Arc::make_mut(page)[(row % self.rows_per_page) as usize * self.width..][..self.width]
    }

    /// The rows of the pages that were written since `older` was cloned.
    pub fn written_since<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = u32> {
        let tables = self.tables.iter().enumerate();
        let tables = tables.filter(|(at, table)| !older.tables.get(*at).is_some_and(|old| Arc::ptr_eq(old, table)));
        let pages = tables.flat_map(|(at, _)| at * TABLE_PAGES..(at + 1) * TABLE_PAGES);
        let pages = pages.filter(|at| {
            self.page(*at).is_some_and(|page| !older.page(*at).is_some_and(|old| std::ptr::eq(old, page)))
        });
        pages.flat_map(|at| at as u32 * self.rows_per_page..(at as u32 + 1) * self.rows_per_page)
    }

    /// Frees the pages that hold no row below `rows`.
    pub fn truncate(&mut self, rows: u32) {
        let end = rows.div_ceil(self.rows_per_page) as usize;
        if end >= self.end {
            return;
        }
        let tables = Arc::make_mut(&mut self.tables);
        for number in end..self.end {
            let page = Arc::make_mut(&mut tables[number / TABLE_PAGES])[number % TABLE_PAGES].take();
            self.allocated -= usize::from(page.is_some());
        }
        tables.truncate(end.div_ceil(TABLE_PAGES));
        self.end = end;
    }

    /// Excludes what the items point to.
    pub fn memory(&self) -> usize {
        self.allocated * arc_size(self.rows_per_page as usize * self.width * size_of::<T>())
            + self.tables.len() * arc_size(size_of::<Table<T>>())
    }

    #[inline]
    fn page(&self, number: usize) -> Option<&[T]> {
        self.tables.get(number / TABLE_PAGES)?[number % TABLE_PAGES].as_deref()
    }
}
