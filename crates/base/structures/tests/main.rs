//! The hash table and the sorted set against naive models.

mod ranked;
mod table;
