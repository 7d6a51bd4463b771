//! How a vector set is written. The layout stands on the page of `decode/build/vectors.rs`.
//!
//! An element's number is its place plus one, so that whoever reads the file has it at the same place.

use value::VectorSet;
use value::vectors::Quant;

use super::{Form, Pieces, length};
use crate::decode::vector_set::{END, HAS_ATTRIBUTES, HAS_MATRIX, MODULE, NODE_FORM, NUMBER, TEXT};

impl Form {
    /// Appends a vector set, in pieces.
    pub(super) async fn vectors(self, out: &mut Vec<u8>, set: &VectorSet, pieces: &Pieces) {
        let quant = match set.quant() {
            Quant::Floats => 0,
            Quant::Bytes => 1,
            Quant::Bits => 2,
        };
        let has_attributes = set.described() > 0;
        let flags =
            if has_attributes { HAS_ATTRIBUTES } else { 0 } | if set.projection().is_some() { HAS_MATRIX } else { 0 };
        length(out, MODULE);
        for part in [set.dim() as u64, set.len() as u64, (set.links() as u64) << 8 | quant, flags] {
            number(out, part);
        }
        if let Some(projection) = set.projection() {
            number(out, projection.input() as u64);
            length(out, TEXT);
            self.blob(out, &projection.to_bytes());
        }
        let (mut raw, mut numbers) = (Vec::new(), Vec::new());
        for at in set.places() {
            length(out, TEXT);
            self.text(out, set.name(at));
            if has_attributes {
                length(out, TEXT);
                self.text(out, set.attributes(at).unwrap_or_default());
            }
            raw.clear();
            set.raw(at, &mut raw);
            length(out, TEXT);
            // Nothing in it repeats, and it is long: trying to compress it would take most of the time.
            Self::plain(out, &raw);
            numbers.clear();
            links(set, at, &mut numbers);
            number(out, numbers.len() as u64);
            numbers.iter().for_each(|part| number(out, *part));
            pieces.offer(out).await;
        }
        length(out, END);
        pieces.offer(out).await;
    }
}

fn number(out: &mut Vec<u8>, value: u64) {
    length(out, NUMBER);
    length(out, value);
}

/// All numbers of an element.
fn links(set: &VectorSet, at: u32, numbers: &mut Vec<u64>) {
    let id = |at: u32| u64::from(at) + 1;
    let both = |low: u32, high: f32| u64::from(low) | u64::from(high.to_bits()) << 32;
    let levels = set.level(at);
    numbers.extend([id(at), NODE_FORM | levels as u64]);
    for level in 0..=levels {
        let neighbours = set.neighbours(at, level);
        numbers.extend([neighbours.len() as u64, set.most_neighbours(level) as u64]);
        let mut farthest = (0, 0.0);
        for (index, neighbour) in neighbours.enumerate() {
            numbers.push(id(neighbour.at));
            if neighbour.distance > farthest.1 {
                farthest = (index as u32, neighbour.distance);
            }
        }
        numbers.push(both(farthest.0, farthest.1));
    }
    numbers.push(both(set.norm(at).to_bits(), set.range(at)));
}
