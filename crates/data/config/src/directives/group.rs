//! The directives of a group.

use super::Config;
use crate::kind::{GROUP_PORT_OFFSET, GroupList, SENTINEL_PORT_OFFSET, YES_NO, group_list, int};

section! {
    /// Groups.
    Group in group;

    /// The name of a highly available group and its three to seven members: `shop db1:6379 db2:6379 db3:6379`.
    list: Option<GroupList> = None => "group", group_list(), [shared];
    /// The port at which every member of a group answers as the primary. 0 means the server's port plus 10000.
    port: u16 = 0 => "group-port", int(0, 65_535), [immutable, restatable, per_process];
    /// Milliseconds for which the primary of a group may be silent before it is replaced.
    down_after: u32 = 5000 => "group-down-after", int(100, 86_400_000), [shared];
    /// Whether clients must log in at a member's Sentinel port before they discover the primary.
    discovery_login: bool = false => "group-discovery-login", YES_NO, [shared];
}

impl Config {
    /// The group port of this server, or `None` if it would be above 65535.
    pub fn group_port(&self) -> Option<u16> {
        match self.group.port {
            0 => self.link_port().checked_add(GROUP_PORT_OFFSET),
            port => Some(port),
        }
    }

    /// The port of a group member's Sentinel, or `None` if it would be above 65535.
    pub fn group_sentinel_port(&self) -> Option<u16> {
        self.link_port().checked_add(SENTINEL_PORT_OFFSET)
    }
}
