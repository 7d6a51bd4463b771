//! Every command against its pages, the laws, and real peers.

mod differential;
mod habits;
mod laws;
mod proxy;
mod specs;
