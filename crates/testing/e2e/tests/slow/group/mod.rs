//! A group and a cluster as `production.md` and `cluster.md` in `docs/guide` deploy them, on machines with names and with default timers.

mod catch_up;
mod clients;
mod cluster_restore;
mod deployment;
mod full_disks;
mod guide;
mod impaired;
mod machine;
mod operator;
mod package;
mod planned;
mod profile;
mod relay;
mod released_records;
mod shards;
mod slips;
mod task_faults;
mod tasks;
mod worse;
