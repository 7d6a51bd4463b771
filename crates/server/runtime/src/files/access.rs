//! Who may read and write a file. A new one is closed to other users, and one in place of an old one is for the same people.

use std::fs::{File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

/// The bits of the group, and of everybody else.
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;

/// The rights of a file. The umask narrows those of a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// For all users if it is new, as a certificate is.
    Public,
    /// For its owner and group if it is new. A replacement keeps the mode, so that backup jobs go on working.
    Data,
    /// The same, but a replacement loses the rights of other users too.
    Closed,
    /// Mode 0600, whatever the replaced file had.
    Private,
}

impl Access {
    /// The mode with which a file is created.
    pub const fn mode(self) -> u32 {
        match self {
            Access::Public => 0o666,
            Access::Data | Access::Closed => 0o660,
            Access::Private => 0o600,
        }
    }

    /// Options that create a missing file with this mode.
    pub fn creating(self) -> OpenOptions {
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).mode(self.mode());
        options
    }
}

/// Copies a file, durably. A new copy has no more rights than the original, and none for other users.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let mut from = File::open(from)?;
    let mode = from.metadata()?.mode() & Access::Data.mode();
    let mut to = Access::Data.creating().mode(mode | 0o600).write(true).truncate(true).open(to)?;
    io::copy(&mut from, &mut to)?;
    to.sync_all()
}

/// Takes all rights from other users, as far as the system allows.
pub(super) fn close(file: &File) {
    let _ = file.metadata().and_then(|it| file.set_permissions(Permissions::from_mode(it.mode() & 0o7777 & !OTHERS)));
}

/// Gives a file the owner, the group and the mode of another, as far as the system lets us. Where the group cannot stay, the
/// new one may do no more than everybody may: whatever happens, nobody can read what he could not read before.
pub(super) fn share_like(file: &File, model: &Metadata, access: Access) {
    let Ok(own) = file.metadata() else { return };
    let mut same_group = own.gid() == model.gid();
    if (!same_group || own.uid() != model.uid()) && crate::seccomp::check_chown().is_ok() {
        // Only the superuser gives files away; but a group that we belong to can stay.
        let whole = fchown(file, Some(model.uid()), Some(model.gid()));
        same_group |= whole.or_else(|_| fchown(file, None, Some(model.gid()))).is_ok();
    }
    let kept = if access == Access::Closed { 0o770 } else { 0o777 };
    let _ = file.set_permissions(Permissions::from_mode(mode(model.mode() & kept, same_group)));
}

fn mode(model: u32, same_group: bool) -> u32 {
    let group = if same_group { GROUP } else { (model & OTHERS) << 3 };
    model & (group | !GROUP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_group_may_do_no_more_than_everybody() {
        for (model, left) in [(0o640, 0o600), (0o664, 0o644), (0o600, 0o600), (0o604, 0o604), (0o660, 0o600)] {
            assert_eq!(mode(model, true), model);
            assert_eq!(mode(model, false), left, "{model:o}");
        }
    }
}
