//! Loading the AOF, which needs an executor. The files are in [`persistence::aof`].

pub mod load;
pub mod recover;
