//! LCS: the longest common subsequence of two strings, its length, or where its pieces are.
//!
//! The table of classic dynamic programming holds the length of the LCS of any two prefixes:
//!
//! ```text
//!           ""  m  y        diagonal + 1 where the bytes are equal, else the larger of above and left;
//!       ""   0  0  0        so a cell is the one to its left, or one more: a bit tells which
//!       m    0  1  1
//!       n    0  1  1        the way back from the last corner gives the bytes and the matching ranges,
//!       y    0  1  2        the last one first; where both ways are as long it goes left
//! ```
//!
//! Only those bits are computed, 64 columns at a time: one addition finds where a row grows (Crochemore, Hyyrö). The carry of each
//! row goes on into the next 64 columns. So a table that Redis computes cell by cell takes a fiftieth of the time, and a
//! thirty-second part of the memory, or none if only the length is wanted.
//!
//! A table of 32-bit cells must not be larger than `proto-max-bulk-len`, as in Redis, and memory is asked for, not taken for granted.

use command::context::{Context, Done};
use resp::error::{self, Error};
use resp::reply::Reply;
use value::StringRef;

use crate::options::{integer, is};

/// What of the result is wanted.
#[derive(Clone, Copy, Default)]
struct Options {
    len: bool,
    idx: bool,
    min_match_len: i64,
    with_match_len: bool,
}

impl Options {
    fn parse(ctx: &Context<'_, '_>) -> Result<Self, Error> {
        let mut options = Options::default();
        let mut words = ctx.args.from(3).iter();
        while let Some(word) = words.next() {
            if is(word, "IDX") {
                options.idx = true;
            } else if is(word, "LEN") {
                options.len = true;
            } else if is(word, "WITHMATCHLEN") {
                options.with_match_len = true;
            } else if is(word, "MINMATCHLEN") {
                options.min_match_len = integer(words.next().ok_or(error::common::SYNTAX)?)?.max(0);
            } else {
                return Err(error::common::SYNTAX);
            }
        }
        if options.len && options.idx {
            return Err(error::string::LCS_LEN_AND_IDX);
        }
        Ok(options)
    }
}

pub(super) fn lcs(ctx: &mut Context<'_, '_>) -> Done {
    let a = text(ctx, 1)?;
    let b = text(ctx, 2)?;
    let options = Options::parse(ctx)?;
    let too_long = |text: &[u8]| text.len() as u64 >= u64::from(u32::MAX) - 1;
    if too_long(&a) || too_long(&b) {
        return Err(error::string::LCS_TOO_LONG.into());
    }
    let table = Table::build(&a, &b, ctx.env.max_string, options.len)?;
    if options.idx {
        table.answer_matches(ctx.reply, &options);
    } else if options.len {
        ctx.reply.length(table.length);
    } else {
        let mut common = Vec::with_capacity(table.length);
        table.walk_back(|i, _| common.push(a[i]));
        common.reverse();
        ctx.reply.bulk(&common);
    }
    Ok(())
}

fn text(ctx: &mut Context<'_, '_>, index: usize) -> Result<Vec<u8>, Error> {
    let key = ctx.key(index);
    let value = ctx.space.read_string(&key).map_err(|_| error::string::LCS_NOT_STRINGS)?;
    Ok(value.unwrap_or(StringRef::Bytes(b"")).to_vec())
}

struct Table<'t> {
    a: &'t [u8],
    b: &'t [u8],
    /// For each 64 columns the rows but the first, a bit for each column: 0 where the cell is one more than the one to its left.
    /// Empty if nobody goes back.
    rows: Vec<u64>,
    /// The last cell.
    length: usize,
}

impl<'t> Table<'t> {
    fn build(a: &'t [u8], b: &'t [u8], max_bytes: usize, only_length: bool) -> Result<Self, Error> {
        let cells = (a.len() as u128 + 1) * (b.len() as u128 + 1);
        if cells * 4 > max_bytes as u128 {
            return Err(error::string::LCS_MEMORY);
        }
        let mut carries: Vec<bool> = Vec::new();
        carries.try_reserve_exact(a.len()).map_err(|_| error::string::LCS_ALLOCATION)?;
        carries.resize(a.len(), false);
        let mut rows: Vec<u64> = Vec::new();
        if !only_length {
            rows.try_reserve_exact(a.len() * b.len().div_ceil(64)).map_err(|_| error::string::LCS_ALLOCATION)?;
        }
        let mut length = 0;
        for part in b.chunks(64) {
            let mut places = [0u64; 256];
            part.iter().enumerate().for_each(|(at, byte)| places[usize::from(*byte)] |= 1 << at);
            let mut row = u64::MAX;
            for (byte, carry) in a.iter().zip(&mut carries) {
                let places = places[usize::from(*byte)];
                let (sum, over) = row.overflowing_add(row & places);
                let (sum, again) = sum.overflowing_add(u64::from(*carry));
                *carry = over | again;
                row = sum | row & !places;
                if !only_length {
                    rows.push(row);
                }
            }
            length += (!row & u64::MAX >> (64 - part.len())).count_ones() as usize;
        }
        Ok(Table { a, b, rows, length })
    }

    /// Whether a cell is one more than the one to its left.
    fn grows(&self, i: usize, j: usize) -> bool {
        self.rows[(j - 1) / 64 * self.a.len() + i - 1] >> ((j - 1) % 64) & 1 == 0
    }

    /// Shows the indexes of the common bytes in both strings, the last first.
    fn walk_back(&self, mut f: impl FnMut(usize, usize)) {
        let (mut i, mut j) = (self.a.len(), self.b.len());
        while i > 0 && j > 0 {
            if self.a[i - 1] == self.b[j - 1] {
                i -= 1;
                j -= 1;
                f(i, j);
            } else if self.grows(i, j) {
                // Then the cell above is as large as this one, and the left one is not.
                i -= 1;
            } else {
                j -= 1;
            }
        }
    }

    /// Answers the ranges that match, each as long as it can be, the last first.
    fn answer_matches(&self, reply: &mut Reply, options: &Options) {
        reply.map(2);
        reply.bulk(b"matches");
        let at = reply.array_deferred();
        let mut count = 0;
        let mut emit = |run: Run| {
            if i64::from(run.len as u32) >= options.min_match_len {
                run.answer(reply, options.with_match_len);
                count += 1;
            }
        };
        let mut run: Option<Run> = None;
        self.walk_back(|i, j| {
            run = Some(match run.take() {
                Some(run) if run.a == i + 1 && run.b == j + 1 => Run { a: i, b: j, len: run.len + 1 },
                other => {
                    if let Some(done) = other {
                        emit(done);
                    }
                    Run { a: i, b: j, len: 1 }
                }
            });
        });
        if let Some(last) = run {
            emit(last);
        }
        reply.set_array_len(at, count);
        reply.bulk(b"len");
        reply.length(self.length);
    }
}

/// A range of bytes that is the same in both strings.
struct Run {
    a: usize,
    b: usize,
    len: usize,
}

impl Run {
    fn answer(&self, reply: &mut Reply, with_len: bool) {
        reply.array(if with_len { 3 } else { 2 });
        for start in [self.a, self.b] {
            reply.array(2);
            reply.length(start);
            reply.length(start + self.len - 1);
        }
        if with_len {
            reply.length(self.len);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn longest(a: &[u8], b: &[u8]) -> Vec<u8> {
        let table = Table::build(a, b, 1 << 20, false).expect("small enough");
        let mut common = Vec::new();
        table.walk_back(|i, _| common.push(a[i]));
        common.reverse();
        assert_eq!(common.len(), table.length);
        assert_eq!(Table::build(a, b, 1 << 20, true).expect("small enough").length, table.length);
        common
    }

    #[test]
    fn the_longest_common_subsequence_is_found() {
        assert_eq!(longest(b"ohmytext", b"mynewtext"), b"mytext");
        assert_eq!(longest(b"", b"abc"), b"");
        assert_eq!(longest(b"abc", b"def"), b"");
        assert_eq!(longest(b"abcbdab", b"bdcaba").len(), 4);
    }

    #[test]
    fn the_table_has_a_limit() {
        assert_eq!(Table::build(b"aaa", b"bbb", 4 * 16 - 1, false).err(), Some(error::string::LCS_MEMORY));
        assert!(Table::build(b"aaa", b"bbb", 4 * 16, false).is_ok());
    }

    /// The way back through the table of all cells, as the peers compute it.
    fn plain_way(a: &[u8], b: &[u8]) -> Vec<(usize, usize)> {
        let mut cells = vec![vec![0u32; b.len() + 1]; a.len() + 1];
        for (i, x) in a.iter().enumerate() {
            for (j, y) in b.iter().enumerate() {
                cells[i + 1][j + 1] = if x == y { cells[i][j] + 1 } else { cells[i][j + 1].max(cells[i + 1][j]) };
            }
        }
        let (mut i, mut j, mut way) = (a.len(), b.len(), Vec::new());
        while i > 0 && j > 0 {
            if a[i - 1] == b[j - 1] {
                (i, j) = (i - 1, j - 1);
                way.push((i, j));
            } else if cells[i - 1][j] > cells[i][j - 1] {
                i -= 1;
            } else {
                j -= 1;
            }
        }
        way
    }

    fn text() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![
            proptest::collection::vec(b'a'..b'd', 0..200),
            proptest::collection::vec(any::<u8>(), 0..140),
            proptest::collection::vec(Just(b'a'), 60..130),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

        #[test]
        fn the_way_back_is_that_of_all_cells(a in text(), b in text()) {
            let table = Table::build(&a, &b, 1 << 20, false).expect("small enough");
            let mut way = Vec::new();
            table.walk_back(|i, j| way.push((i, j)));
            prop_assert_eq!(table.length, way.len());
            prop_assert_eq!(way, plain_way(&a, &b));
        }
    }
}
