//! The protocol's numbers and frames, through the crate's public interface.

mod numbers;
mod peer;
