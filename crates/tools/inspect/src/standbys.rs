//! The standbys that the members of a group remember.

use std::collections::BTreeSet;

use client::Address;

use crate::group::addresses;
use crate::picture::Picture;

/// Those that any member knows.
pub fn known(picture: &Picture) -> BTreeSet<Address> {
    picture.data().filter(|it| it.is_member()).flat_map(|it| addresses(&it.info, "group_standbys")).collect()
}

/// Those that do not replicate from the leader.
pub fn stale(picture: &Picture) -> BTreeSet<Address> {
    let mut stale = known(picture);
    for leader in picture.data().filter(|server| server.leads_group()) {
        stale.retain(|standby| !leader.info.replicas().any(|replica| replica.address == *standby));
        stale.extend(addresses(&leader.info, "group_stale_standbys"));
    }
    stale
}
