//! Many clients, many threads and large data sets.

mod chaos;
mod load;
mod mixed_load;
mod waiting;
