//! The file of a witness: a Sentinel's or cluster node's promises about the rosters of all its groups.

use std::path::{Path, PathBuf};

use platform::disk::DiskError;
use platform::{Disk, Host, state_file};
use roster::Witnesses;

/// The witness file that belongs to a `sentinel.conf` or `nodes.conf`.
pub struct WitnessFile(PathBuf);

impl WitnessFile {
    /// The file beside this configuration file.
    pub fn beside(configuration: &Path) -> WitnessFile {
        WitnessFile(statefile::WITNESS.beside(configuration))
    }

    /// Reads it. A witness without an intact file starts anew under new IDs, so that its forgotten promises count for nothing.
    pub fn load(&self, disk: &dyn Disk, host: &dyn Host) -> Witnesses {
        let seed = host.entropy();
        state_file::read(disk, host, &statefile::WITNESS, &self.0, |file| Witnesses::load(file, seed).ok())
            .unwrap_or_else(|| Witnesses::new(seed))
    }

    /// Replaces it, durably.
    pub fn save(&self, disk: &dyn Disk, bytes: &[u8]) -> Result<(), DiskError> {
        disk.replace(&self.0, bytes)
    }
}
