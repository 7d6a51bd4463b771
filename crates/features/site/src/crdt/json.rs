//! The cells of a JSON document, and the document that they show.
//!
//! ```text
//!   base                         {"name":"Ada","visits":1,"tags":["a"]}     the last write of the whole document, b
//!   b top .name                  "Eve"
//!   b top .visits                1, and a counter
//!   b top .tags [0]              removed
//!   b top .tags [1, position]    {"id":7}                                   an inserted element, written by w
//!   b top .tags [1, position] w .id    8
//! ```
//!
//! Invariants
//! 1. The content of a write never changes. An edit is a cell whose name leads through the writes that enclose it.
//!    So cells can arrive in any order, and replacing or deleting a value takes all edits below it out of sight.
//! 2. A cell that hides a part of a write's content keeps a live write, if only [`Form::Removed`], for as long as that
//!    content can be shown. Collecting a tombstone never changes the document.
//! 3. A name fixes the depth of its value, so no merge exceeds the nesting limit.
//! 4. By 2, what an edit hides is never shown again. So copies of a write may differ there, and `fold.rs` drops it.

mod edit;
mod fold;
mod name;
mod number;
mod render;

pub(crate) use edit::{Edit, Form, HEADER_BYTES, beaten, check, is_folded, shown_base};
pub(crate) use fold::{fold, rank_in, unfold, vacates};
pub(crate) use name::{BASE, Step, is_edit, split, steps};
pub(crate) use number::increment;
pub(crate) use render::{find, render, render_base};
