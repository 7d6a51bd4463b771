//! A group as `docs/guide/production.md` deploys it, on machines with names and with default timers.

mod clients;
mod deployment;
mod full_disks;
mod guide;
mod impaired;
mod machine;
mod operator;
mod planned;
mod relay;
mod tasks;
