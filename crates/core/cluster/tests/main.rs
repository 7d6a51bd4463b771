//! Several nodes of a cluster on an invented network: a whole life, and chaos.

mod chaos;
mod failover;
mod life;
mod login;
mod migration;
mod named;
mod net;
mod ownership;
mod placement;
mod resign;
mod restart;
