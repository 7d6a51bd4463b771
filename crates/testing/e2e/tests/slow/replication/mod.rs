//! Replication between Rubellite, Redis and Valkey.

mod clocks;
mod compare;
mod dual_channel;
mod emptied;
mod failover;
mod field_expiry;
mod newer;
mod peers;
mod redis_8_8;
mod replicated;
mod restarts;
mod rollback;
mod shared;
mod silent_link;
mod sites;
mod sites_cluster;
mod slow_link;
mod vectors;
mod way_back;
