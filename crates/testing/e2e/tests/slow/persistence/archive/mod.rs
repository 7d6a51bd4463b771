//! Continuous backups under load, to a directory and to S3.

mod cluster;
mod full;
mod load;
mod s3;
mod sentinel;
mod server;
