//! Who may read and write a file: a new one in place of an old one is for the same people.

use std::fs::{File, Metadata, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};

/// The bits of the group, and of everybody else.
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;

/// Gives a file the owner, the group and the mode of another, as far as the system lets us. Where the group cannot stay, the
/// new one may do no more than everybody may: whatever happens, nobody can read what he could not read before.
pub(super) fn share_like(file: &File, model: &Metadata) {
    let Ok(own) = file.metadata() else { return };
    let mut same_group = own.gid() == model.gid();
    if (!same_group || own.uid() != model.uid()) && crate::seccomp::check_chown().is_ok() {
        // Only the superuser gives files away; but a group that we belong to can stay.
        let whole = fchown(file, Some(model.uid()), Some(model.gid()));
        same_group |= whole.or_else(|_| fchown(file, None, Some(model.gid()))).is_ok();
    }
    let _ = file.set_permissions(Permissions::from_mode(mode(model.mode() & 0o777, same_group)));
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
