//! Scripts and functions: EVAL and FCALL run them, SCRIPT and FUNCTION keep them.

pub mod eval;
pub mod function;
pub mod script;
#[cfg(test)]
mod tests;
