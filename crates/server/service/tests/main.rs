//! Tests of a whole server with the families installed, which holds for the whole process.

mod clock;
mod memory;
