//! Reads a state file under the policy [`statefile::OnDamage::Warn`].

use std::path::Path;

use statefile::{Damage, Format, StateFile};

use crate::{Disk, Host, LogLevel};

/// What `decode` makes of the file. One that is missing gives `None`; so does one that cannot be read or decoded, with a warning.
pub fn read<T>(
    disk: &dyn Disk,
    host: &dyn Host,
    file: &StateFile,
    path: &Path,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Option<T> {
    let why = match disk.read(path).transpose()? {
        Ok(bytes) => match (decode(&bytes), file.format) {
            (Some(state), _) => return Some(state),
            (None, Format::Sealed(envelope)) => envelope.open(&bytes).err().unwrap_or(Damage::Corrupt).to_string(),
            (None, _) => Damage::Corrupt.to_string(),
        },
        Err(error) => error.text,
    };
    host.log(LogLevel::Warning, &format!("{}: cannot use {}: {why}. {}", file.feature, path.display(), file.if_lost));
    None
}

/// Whether a file with an envelope exists and has lost its contents. One of another release, or without permissions, has not.
pub fn is_damaged(disk: &dyn Disk, file: &StateFile, path: &Path) -> bool {
    match disk.read(path) {
        Ok(bytes) => bytes.is_some_and(|bytes| file.envelope().open(&bytes) == Err(Damage::Corrupt)),
        Err(error) => error.is_media_error(),
    }
}
