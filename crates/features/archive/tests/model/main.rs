//! Servers archive random histories to a store in memory, and every restore is compared with a model.

mod age;
mod bench;
mod cluster;
mod group;
mod lineage;
mod parts;
mod retention;
