//! Applications on two active-active sites, with the settings of `docs/guide/active-active-applications.md`.

mod cache;
mod queues;
