//! RDB and AOF files.

mod backup;
mod files;
