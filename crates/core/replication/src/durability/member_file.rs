//! `durability-<port>.state`: a server's copy ID, the newest roster that it knows, and its proof for the next start.
//!
//! An outdated file could vouch for writes that the server no longer has. No file is always safe, so one that cannot be replaced is
//! removed, and the server goes on. If the device fails, the file stays as long as its copy ID and proof still hold. The server
//! then acknowledges nothing and reports a failing disk, and a restart finds the file as after a crash before the write.

use std::path::{Path, PathBuf};

use config::Config;
use platform::{Platform, disk, state_file};
use roster::{CopyId, Proof, Stored};

/// How soon a write that has failed is tried again.
const RETRY_MS: u64 = 1_000;

pub(super) struct MemberFile {
    path: PathBuf,
    /// When it was last found impossible to write.
    failed_at: Option<u64>,
    /// It was not removed either.
    is_outdated: bool,
    /// What the file on the disk vouches for, if that is known.
    vouches_for: Option<(CopyId, Proof)>,
}

fn path_of(config: &Config) -> PathBuf {
    path_for(config, config.main_port())
}

fn path_for(config: &Config, port: u16) -> PathBuf {
    let name = statefile::DURABILITY.of_port(port);
    match disk::path(&config.general.dir) {
        dir if dir.is_absolute() => dir.join(name),
        _ => name.into(),
    }
}

impl MemberFile {
    /// The file of a server with this configuration, and what it holds.
    pub fn open(platform: &Platform, config: &Config) -> (MemberFile, Option<Stored>) {
        let mut file = MemberFile { path: path_of(config), failed_at: None, is_outdated: false, vouches_for: None };
        let decode = |bytes: &[u8]| Stored::from_file(bytes).ok();
        let stored = state_file::read(&*platform.disk, &*platform.host, &statefile::DURABILITY, &file.path, decode);
        file.vouches_for = stored.as_ref().map(|stored| (stored.copy, stored.proof.clone()));
        (file, stored)
    }

    /// Renames the file of a former port, unless there is one for the current port.
    pub fn follow_port_change(platform: &Platform, config: &Config, former_ports: &[u16]) {
        let (path, exists) = (path_of(config), |path: &PathBuf| platform.disk.len(path).is_some());
        let former = former_ports.iter().map(|port| path_for(config, *port)).find(exists).filter(|_| !exists(&path));
        if let Some(Err(error)) = former.map(|former| platform.disk.rename(&former, &path)) {
            platform.warning(format!("Durability: cannot rename the state file of the former port: {error}"));
        }
    }

    /// Whether the disk may hold a proof or roster that is no longer true. Nothing may be acknowledged then.
    pub fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    pub fn wants_retry(&self, now: u64) -> bool {
        self.failed_at.is_some_and(|at| now.saturating_sub(at) >= RETRY_MS)
    }

    pub fn save(&mut self, platform: &Platform, stored: &Stored, now: u64) {
        let claim = Some((stored.copy, stored.proof.clone()));
        let Err(error) = platform.disk.replace(&self.path, &stored.to_file()) else {
            (self.failed_at, self.is_outdated, self.vouches_for) = (None, false, claim);
            return;
        };
        self.is_outdated = error.is_device_error() && self.vouches_for == claim || !self.remove(platform);
        if self.failed_at.replace(now).is_none() {
            let result = match self.is_outdated {
                true => "This server acknowledges nothing until it can",
                false => "After a restart this server will not count as a complete copy",
            };
            platform.warning(format!("Durability: cannot write {}: {error}. {result}", self.path.display()));
        }
    }

    /// Follows a change of `dir` or `port`.
    pub fn relocate(&mut self, platform: &Platform, config: &Config, stored: &Stored, now: u64) {
        let path = path_of(config);
        if path != self.path && self.remove(platform) {
            self.path = path;
            if stored.roster.is_some() {
                self.save(platform, stored, now);
            }
        }
    }

    /// Returns whether it is gone for good.
    fn remove(&mut self, platform: &Platform) -> bool {
        self.vouches_for = None;
        let existed = self.is_outdated || platform.disk.len(&self.path).is_some();
        platform.disk.remove(&self.path);
        let dir = self.path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
        platform.disk.len(&self.path).is_none() && (!existed || platform.disk.sync_folder(dir).is_ok())
    }
}
