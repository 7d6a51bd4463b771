//! The system's files for `--check`. Reads are real. What a start would write or lock is accepted and discarded.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use platform::disk::{AppendFile, Disk, DiskError, FixedFile, Lock, Making, NewFile, Operation, ReadFile, Result};

use super::disk::SystemDisk;

pub struct DryDisk;

/// For the data files, which a check does not open.
fn refuse<T>(path: &Path) -> Result<T> {
    let (kind, text) = (ErrorKind::ReadOnlyFilesystem, "A check writes no files".to_owned());
    Err(DiskError { operation: Operation::Open, path: path.to_owned(), kind, text })
}

impl Disk for DryDisk {
    fn open(&self, path: &Path) -> Result<Option<Box<dyn ReadFile>>> {
        SystemDisk.open(path)
    }

    fn read(&self, path: &Path) -> Result<Option<Vec<u8>>> {
        SystemDisk.read(path)
    }

    fn list(&self, directory: &Path) -> Result<Vec<PathBuf>> {
        SystemDisk.list(directory)
    }

    fn len(&self, path: &Path) -> Option<u64> {
        SystemDisk.len(path)
    }

    fn stamp(&self, path: &Path) -> Option<platform::disk::Stamp> {
        SystemDisk.stamp(path)
    }

    fn written_after(&self, path: &Path, other: &Path) -> Duration {
        SystemDisk.written_after(path, other)
    }

    fn create(&self, _: &Path, _: Making<'_>) -> Result<Box<dyn NewFile>> {
        Ok(Box::new(DryDisk))
    }

    fn lock(&self, _: &Path) -> Result<Option<Lock>> {
        Ok(Some(Box::new(())))
    }

    fn make_folder(&self, path: &Path) -> Result<PathBuf> {
        refuse(path)
    }

    fn append(&self, path: &Path) -> Result<Box<dyn AppendFile>> {
        refuse(path)
    }

    fn overwrite(&self, path: &Path) -> Result<Box<dyn FixedFile>> {
        refuse(path)
    }

    fn rename(&self, _: &Path, _: &Path) -> Result<()> {
        Ok(())
    }

    fn take_place(&self, _: &Path, _: &Path) -> Result<()> {
        Ok(())
    }

    fn keep(&self, _: &Path, _: &Path) -> Result<()> {
        Ok(())
    }

    fn copy(&self, _: &Path, _: &Path) -> Result<()> {
        Ok(())
    }

    fn cut(&self, _: &Path, _: u64) -> Result<()> {
        Ok(())
    }

    fn sync_folder(&self, _: &Path) -> Result<()> {
        Ok(())
    }

    fn remove(&self, _: &Path) {}

    fn pause(&self, _: Duration) {}
}

impl NewFile for DryDisk {
    fn write(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }

    fn commit(self: Box<Self>) -> Result<()> {
        Ok(())
    }

    fn commit_soon(self: Box<Self>) -> Result<()> {
        Ok(())
    }
}
