//! RDB and AOF files, and archives.

mod archive;
mod backup;
mod files;
