//! An array of fixed-width rows, in copy-on-write pages, for numbers of which most are in use.
//!
//! ```text
//!   root ─► table (64 pages) ─► page (4 kB of rows)
//! ```
//!
//! The first write after a clone copies the root, one table and one page. A page or table exists only while one of its rows is
//! in use. The first page grows by doubling, so that a few rows take little memory.
//!
//! Unlike the paged array of the sketches, the depth is fixed: queries read a row for each candidate, and a read has no case to choose.

use std::sync::Arc;

use structures::footprint::arc_size;
use structures::vector::prefetch;

const TABLE_PAGES: usize = 64;
/// With its reference counts, a page fills a size class of the allocator.
const PAGE_BYTES: usize = 4096 - 16;

#[derive(Clone)]
struct Table<T> {
    pages: [Option<Arc<[T]>>; TABLE_PAGES],
    /// How many rows of each page are in use.
    used: [u16; TABLE_PAGES],
}

#[derive(Clone)]
pub struct Pages<T> {
    tables: Arc<Vec<Option<Arc<Table<T>>>>>,
    width: usize,
    rows_per_page: u32,
    bytes: usize,
}

impl<T: Clone + Default> Default for Pages<T> {
    fn default() -> Self {
        Pages::with_width(1)
    }
}

impl<T: Clone + Default> Pages<T> {
    pub const SINGLES_PER_PAGE: usize = PAGE_BYTES / size_of::<T>();

    /// An array with `width` items per row, which are read with [`Pages::row`].
    pub fn with_width(width: usize) -> Self {
        let rows_per_page = (Self::SINGLES_PER_PAGE / width).max(1) as u32;
        Pages { tables: Arc::default(), width, rows_per_page, bytes: 0 }
    }

    /// The item of an array of width 1. One that is not in use is either absent or the default.
    #[inline]
    pub fn get(&self, row: u32) -> Option<&T> {
        debug_assert_eq!(self.width, 1);
        self.page(row as usize / Self::SINGLES_PER_PAGE)?.get(row as usize % Self::SINGLES_PER_PAGE)
    }

    /// The first item of a row that is in use.
    pub fn get_mut(&mut self, row: u32) -> &mut T {
        &mut self.row_mut(row)[0]
    }

    /// Starts to use a row, and returns its first item.
    pub fn insert(&mut self, row: u32) -> &mut T {
        let (number, start) = self.locate(row);
        let tables = Arc::make_mut(&mut self.tables);
        if tables.len() <= number / TABLE_PAGES {
            tables.resize(number / TABLE_PAGES + 1, None);
        }
        let table = Arc::make_mut(tables[number / TABLE_PAGES].get_or_insert_with(|| {
            self.bytes += arc_size(size_of::<Table<T>>());
            Arc::new(Table { pages: [const { None }; TABLE_PAGES], used: [0; TABLE_PAGES] })
        }));
        table.used[number % TABLE_PAGES] += 1;
        let page = &mut table.pages[number % TABLE_PAGES];
        let old = page.as_deref().unwrap_or_default();
        if old.len() <= start {
            let rows = if number == 0 { (row + 1).next_power_of_two() } else { u32::MAX };
            let added = rows.min(self.rows_per_page) as usize * self.width - old.len();
            let new = Some(old.iter().cloned().chain(std::iter::repeat_n(T::default(), added)).collect());
            self.bytes += page_bytes(&new) - page_bytes(page);
            *page = new;
        }
        &mut page_mut(page)[start]
    }

    /// Ends the use of a row, and returns its first item.
    pub fn remove(&mut self, row: u32) -> T {
        let (number, start) = self.locate(row);
        let tables = Arc::make_mut(&mut self.tables);
        let table = table_mut(&mut tables[number / TABLE_PAGES]);
        let (page, used) = (&mut table.pages[number % TABLE_PAGES], &mut table.used[number % TABLE_PAGES]);
        let items = &mut page_mut(page)[start..start + self.width];
        let first = std::mem::take(&mut items[0]);
        items[1..].fill_with(T::default);
        *used -= 1;
        if *used == 0 {
            self.bytes -= page_bytes(&page.take());
            if table.used == [0; TABLE_PAGES] {
                self.bytes -= arc_size(size_of::<Table<T>>());
                tables[number / TABLE_PAGES] = None;
                while tables.pop_if(|last| last.is_none()).is_some() {}
            }
        }
        first
    }

    /// How many rows of the page with this number are in use.
    #[inline]
    pub fn used(&self, number: usize) -> usize {
        self.table(number / TABLE_PAGES).map_or(0, |table| table.used[number % TABLE_PAGES].into())
    }

    /// Prefetches what [`Pages::get_mut`] needs: the row, and the reference count at the start of its page.
    #[inline]
    pub fn prefetch(&self, row: u32) {
        if let Some(page) = self.page(row as usize / Self::SINGLES_PER_PAGE) {
            let at = row as usize % Self::SINGLES_PER_PAGE;
            prefetch(&page[..1]);
            // A row may span two cache lines.
            prefetch(page.get(at..page.len().min(at + 2)).unwrap_or_default());
        }
    }

    /// Changes the row of each item, which is in use. For ascending rows it is faster than [`Pages::get_mut`].
    pub fn update_each<I>(&mut self, items: &[I], row: impl Fn(&I) -> u32, mut change: impl FnMut(&mut T, &I)) {
        let page = |item: &I| row(item) as usize / Self::SINGLES_PER_PAGE;
        let tables = Arc::make_mut(&mut self.tables);
        for items in items.chunk_by(|a, b| page(a) / TABLE_PAGES == page(b) / TABLE_PAGES) {
            let table = table_mut(&mut tables[page(&items[0]) / TABLE_PAGES]);
            for item in items {
                let rows = page_mut(&mut table.pages[page(item) % TABLE_PAGES]);
                change(&mut rows[row(item) as usize % Self::SINGLES_PER_PAGE], item);
            }
        }
    }

    #[inline]
    pub fn row(&self, row: u32) -> Option<&[T]> {
        let (number, start) = self.locate(row);
        self.page(number)?.get(start..start + self.width)
    }

    /// A row that is in use.
    pub fn row_mut(&mut self, row: u32) -> &mut [T] {
        let (number, start) = self.locate(row);
        let table = table_mut(&mut Arc::make_mut(&mut self.tables)[number / TABLE_PAGES]);
        &mut page_mut(&mut table.pages[number % TABLE_PAGES])[start..start + self.width]
    }

    /// The rows of the pages that were written since `older` was cloned.
    pub fn written_since<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = u32> {
        let address = |pages: &Self, at: usize| pages.table(at).map(std::ptr::from_ref);
        let tables = (0..self.tables.len()).filter(move |at| address(self, *at) != address(older, *at));
        let pages = tables.flat_map(|at| at * TABLE_PAGES..(at + 1) * TABLE_PAGES);
        let pages = pages.filter(|at| {
            self.page(*at).is_some_and(|page| !older.page(*at).is_some_and(|old| std::ptr::eq(old, page)))
        });
        pages.flat_map(|at| at as u32 * self.rows_per_page..(at as u32 + 1) * self.rows_per_page)
    }

    /// Excludes what the items point to.
    pub fn memory(&self) -> usize {
        self.bytes + size_of_val(&self.tables[..])
    }

    /// The number of a row's page, and the position of its first item there.
    #[inline]
    fn locate(&self, row: u32) -> (usize, usize) {
        ((row / self.rows_per_page) as usize, (row % self.rows_per_page) as usize * self.width)
    }

    #[inline]
    fn table(&self, at: usize) -> Option<&Table<T>> {
        self.tables.get(at)?.as_deref()
    }

    #[inline]
    fn page(&self, number: usize) -> Option<&[T]> {
        self.table(number / TABLE_PAGES)?.pages[number % TABLE_PAGES].as_deref()
    }
}

fn table_mut<T: Clone>(table: &mut Option<Arc<Table<T>>>) -> &mut Table<T> {
    Arc::make_mut(table.as_mut().expect("the row is in use"))
}

fn page_mut<T: Clone>(page: &mut Option<Arc<[T]>>) -> &mut [T] {
    Arc::make_mut(page.as_mut().expect("the row is in use"))
}

fn page_bytes<T>(page: &Option<Arc<[T]>>) -> usize {
    page.as_deref().map_or(0, |items| arc_size(size_of_val(items)))
}
