//! Servers archive random histories to a store in memory, and every restore is compared with a model.

mod cluster;
mod group;
mod lineage;
mod parts;
