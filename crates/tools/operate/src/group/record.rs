//! The progress of a task, in a file of `name:value` lines under `--dir`. It holds what a rerun cannot ask the servers.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use client::Address;
use discovery::Fields;
use runtime::files;

use super::options::Request;
use super::plan::{ensure, joined};
use crate::error::{Error, Result};

pub struct Record {
    pub path: PathBuf,
    pub fields: Fields,
    _lock: Option<File>,
}

impl Record {
    /// The record of this name, which is empty for a new task. With `--apply` it excludes other runs in the directory.
    pub fn open(request: &Request, name: &str) -> Result<Record> {
        let (directory, mut lock) = (&request.records, None);
        if request.apply {
            let locked = files::create_directory(directory).and_then(|()| files::lock(&directory.join("lock")));
            lock = locked.map_err(Error::file(directory))?;
            ensure!(lock.is_some(), "another `rubellite group` is running in {}", directory.display());
        }
        let path = directory.join(name);
        let fields = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Fields::default(),
            text => Fields::of_lines(&text.map_err(Error::file(&path))?),
        };
        let (mut record, named) = (Record { path, fields, _lock: lock }, request.access.server.address());
        let known = [record.addresses("named"), record.addresses("servers")].concat();
        let is_ours = known.iter().any(|it| *it == named || request.listed.contains(it));
        let path = record.path.display();
        ensure!(record.is_new() || is_ours, "{path} is about other servers. Name one of those, or another --dir");
        if record.is_new() {
            record.reset(request);
        }
        Ok(record)
    }

    /// Makes this the record of a new task. The file stays until the next save.
    pub fn reset(&mut self, request: &Request) {
        self.fields = Fields::default();
        self.fields.set("named", request.access.server.address());
    }

    pub fn is_new(&self) -> bool {
        self.fields.get("stage").is_none()
    }

    pub fn is_at(&self, stage: &str) -> bool {
        self.fields.is("stage", stage)
    }

    pub fn addresses(&self, name: &str) -> Vec<Address> {
        self.fields.text(name).split(' ').filter_map(Address::parse).collect()
    }

    pub fn set_addresses(&mut self, name: &str, addresses: &[Address]) {
        self.fields.set(name, joined(addresses, " "));
    }

    /// Returns when the record is on the disk.
    pub fn save(&mut self, stage: &str) -> Result<()> {
        self.fields.set("stage", stage);
        let text: String = self.fields.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        replace(&self.path, &text).map_err(Error::file(&self.path))
    }

    pub fn remove(self) -> Result<()> {
        fs::remove_file(&self.path).map_err(Error::file(&self.path))
    }
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let next = path.with_file_name("next");
    let mut file = File::create(&next)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all())?;
    fs::rename(next, path)?;
    path.parent().map_or(Ok(()), files::sync_directory)
}
