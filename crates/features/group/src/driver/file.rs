//! Reads and writes `group.state`. The server's disk thread writes it for a new role, and the Sentinel's for a vote.

use std::path::Path;

use node::handle::Handle;
use platform::LogLevel;
use platform::disk::{Disk, Making};
use statefile::{FORMER, GROUP, WITNESS};

use super::{Group, Inner};
use crate::Stored;

/// A write that has failed is repeated after this time.
const RETRY_MS: u64 = 1_000;

pub(super) fn path() -> &'static Path {
    Path::new(GROUP.name)
}

/// The file, if there is one. The error is for the log.
pub fn read_stored(disk: &dyn Disk) -> Result<Option<Stored>, String> {
    let decode = |bytes: Vec<u8>| Stored::decode(&bytes).map_err(|damage| damage.to_string());
    let stored = disk.read(path()).map_err(String::from).and_then(|bytes| bytes.map(decode).transpose());
    stored.map_err(|why| format!("Group: cannot use {}: {why}", GROUP.name))
}

/// The file as it was before `rubellite reset-identity`.
pub fn read_former(disk: &dyn Disk) -> Option<Stored> {
    Stored::decode(&disk.read(&FORMER.beside(path())).ok()??).ok()
}

/// Removes that file from a directory whose server starts outside the group, and so gets data of its own.
pub fn remove_former(disk: &dyn Disk) {
    let former = FORMER.beside(path());
    if disk.len(&former).is_some() {
        disk.remove(&former);
    }
}

/// Whether a directory without `group.state` has other files of a member.
pub fn was_member(disk: &dyn Disk) -> bool {
    disk.len(&FORMER.beside(path())).or_else(|| disk.len(&WITNESS.beside(path()))).is_some()
}

/// Removes the files of a dissolved group.
pub fn remove_stored(disk: &dyn Disk) {
    disk.remove(&WITNESS.beside(path()));
    disk.remove(path());
}

impl Inner {
    pub(super) fn request_write(&mut self, server: &Handle<'_>) {
        let retries = self.failed_at.is_some_and(|at| server.monotonic_ms() >= at + RETRY_MS);
        if self.requested != self.member.stored || retries {
            self.requested.clone_from(&self.member.stored);
            server.disk_thread.request();
        }
    }
}

impl Group {
    /// A damaged file is not overwritten. No Sentinel runs meanwhile, because it could not store its votes.
    pub fn set_file_damaged(&self, is_damaged: bool) {
        let inner = &mut *self.inner.lock();
        (inner.is_file_damaged, inner.requested) = (is_damaged, None);
    }

    /// Returns when the file is up to date. It waits for the disk.
    pub fn save(&self, disk: &dyn Disk) -> Result<(), String> {
        let mut written = self.written.lock();
        let stored = Some(self.inner.lock()).filter(|it| !it.is_file_damaged).and_then(|it| it.member.stored.clone());
        let Some(stored) = stored.filter(|stored| written.as_ref() != Some(stored)) else { return Ok(()) };
        let mut file = disk.create(path(), Making { is_private: true, ..Making::default() })?;
        file.write(stored.encode().as_bytes())?;
        // A failure may leave either version.
        *written = None;
        file.commit()?;
        self.inner.lock().is_saved = !stored.is_dissolved;
        *written = Some(stored);
        Ok(())
    }

    /// The configuration file has the role and the defaults now, so the files of a dissolved group can go.
    pub fn forget_dissolved(&self, disk: &dyn Disk) {
        let mut written = self.written.lock();
        let dissolved = self.inner.lock().member.stored.take_if(|stored| stored.is_dissolved);
        if dissolved.is_some() {
            remove_stored(disk);
            *written = None;
            self.inner.lock().is_saved = false;
        }
    }

    pub(super) fn write(&self, server: &Handle<'_>) {
        let failure = self.save(server.disk).err();
        let failed_at = failure.as_ref().map(|_| server.monotonic_ms());
        let before = std::mem::replace(&mut self.inner.lock().failed_at, failed_at);
        if let (None, Some(why)) = (before, failure) {
            server.host.log(LogLevel::Warning, &format!("Group: cannot write {}: {why}", GROUP.name));
        }
    }
}
