//! The command line tools.

mod adopt;
mod adopt_cluster;
mod adopt_faults;
mod alerts;
mod benchmark;
mod check;
mod cli_formats;
mod cli_modes;
mod cluster;
mod doctor;
mod group;
mod moving;
mod restart;
mod topology;
mod upgrade;
