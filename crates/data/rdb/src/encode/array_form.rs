//! How an array is written. The layout stands on the page of `decode/build/array.rs`.
//!
//! Every element is written as a string: Redis finds its own form for it while it reads, and small integers are shorter so.

use value::Array;

use super::{Form, Pieces, length};
use crate::decode::array::STRING;

impl Form {
    /// Appends an array, in pieces.
    pub(super) async fn array(self, out: &mut Vec<u8>, array: &Array, pieces: &Pieces) {
        length(out, array.len() as u64);
        let inserted = array.cursor().checked_sub(1);
        length(out, u64::from(inserted.is_some()));
        if let Some(index) = inserted {
            length(out, index);
        }
        for (index, item) in array.iter() {
            length(out, index);
            length(out, STRING);
            self.long_item(out, item, pieces).await;
        }
    }
}
