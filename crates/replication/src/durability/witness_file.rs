//! The file of a witness: a Sentinel's or cluster node's promises about the rosters of all its groups.

use std::path::{Path, PathBuf};

use platform::disk::DiskError;
use platform::{Disk, Host, LogLevel};
use roster::Witnesses;

/// The witness file that belongs to a `sentinel.conf` or `nodes.conf`.
pub struct WitnessFile(PathBuf);

impl WitnessFile {
    /// The file beside this configuration file.
    pub fn beside(configuration: &Path) -> WitnessFile {
        let mut name = configuration.as_os_str().to_owned();
        name.push(".witness");
        WitnessFile(name.into())
    }

    /// Reads it. A witness without an intact file starts anew under new IDs, so that its forgotten promises count for nothing.
    pub fn load(&self, disk: &dyn Disk, host: &dyn Host) -> Witnesses {
        let why = match disk.read(&self.0).map(|file| file.map(|file| Witnesses::load(&file, host.entropy()))) {
            Ok(None) => return Witnesses::new(host.entropy()),
            Ok(Some(Ok(witnesses))) => return witnesses,
            Ok(Some(Err(_))) => "it is damaged".to_owned(),
            Err(error) => error.text,
        };
        let text = format!(
            "Durability: cannot use the witness file {}: {why}. This witness has no vote until each primary has added it again",
            self.0.display()
        );
        host.log(LogLevel::Warning, &text);
        Witnesses::new(host.entropy())
    }

    /// Replaces it, durably.
    pub fn save(&self, disk: &dyn Disk, bytes: &[u8]) -> Result<(), DiskError> {
        disk.replace(&self.0, bytes)
    }
}
