//! The commands printed in the manual.

mod blocks;
