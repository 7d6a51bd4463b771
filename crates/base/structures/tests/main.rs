//! The hash table and the sorted set against naive models.

mod sorted_set;
mod table;
