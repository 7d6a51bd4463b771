//! The data structures of search indexes. They know documents only by number, and nothing of schemas or queries.
//!
//! Every structure is built from [`Pages`] and [`Sorted`], so all share these properties:
//! 1. A clone is O(1) and never changes. A write copies only the pages that a clone still shares.
//! 2. Removal is physical and numbers are reused, so there is no garbage collector and churn does not add memory.
//! 3. `memory` is O(1).

mod budget;
mod chinese;
mod column;
mod grams;
mod ids;
mod language;
mod pages;
pub mod phonetic;
pub mod sequence;
mod sorted;
pub mod terms;
pub mod vectors;

pub use budget::{Budget, Stopped};
pub use column::Column;
pub use ids::Ids;
pub use language::Language;
pub use pages::Pages;
pub use sorted::{Keyed, Sorted};

/// The number of a document within one index.
pub type DocId = u32;
