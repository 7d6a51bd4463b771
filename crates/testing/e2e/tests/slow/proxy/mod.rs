//! `rubellite proxy` in front of real clusters and Sentinel groups.

mod applications;
mod deployment;
mod faults;
mod features;
mod limits;
mod moving;
mod queues;
mod tools;
