//! The one program: its names, and its CLI compared with Valkey's.

mod links;
mod side_by_side;
