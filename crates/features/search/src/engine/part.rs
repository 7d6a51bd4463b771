//! What a shard contributes to a query, and its encoding between nodes.
//!
//! ```text
//!   part  = format, whether the expansion limit was hit, total, skipped, row…        varints
//!   row   = count, datum…
//!   datum = 0 double | 1 length bytes | 2 row | 3 (null) | 4 datum length bytes
//! ```

use structures::varint;

use crate::engine::datum::{decode_row, encode_row};
use crate::engine::pipeline::Table;

/// Changes with the encoding, with the columns that a request compiles to, and with the states of reducers.
const FORMAT: usize = 2;

#[derive(Clone, Debug)]
pub struct Part {
    pub(crate) table: Table,
    pub(crate) hit_expansion_limit: bool,
}

impl Part {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for number in [FORMAT, self.hit_expansion_limit.into(), self.table.total, self.table.skipped] {
            varint::write(&mut out, number as u64);
        }
        self.table.rows.iter().for_each(|row| encode_row(row, &mut out));
        out
    }

    pub fn decode(mut bytes: &[u8]) -> Option<Part> {
        let mut number = || Some(u32::try_from(varint::read(&mut bytes)?).ok()? as usize);
        let (FORMAT, warning, total, skipped) = (number()?, number()?, number()?, number()?) else { return None };
        let mut rows = Vec::new();
        while !bytes.is_empty() {
            rows.push(decode_row(&mut bytes, 0)?);
        }
        Some(Part { table: Table { rows, total, skipped }, hit_expansion_limit: warning != 0 })
    }
}
