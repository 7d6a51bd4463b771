//! Reads `INFO group`, so that all tools treat the three ports of a member as one server at its listed address.

use client::Address;
use config::{GROUP_PORT_OFFSET, SENTINEL_PORT_OFFSET};
use discovery::Fields;

pub(crate) fn addresses<'a>(info: &'a Fields, field: &str) -> impl Iterator<Item = Address> + use<'a> {
    info.text(field).split(',').filter_map(Address::parse)
}

/// The members that a server lists, whether they run or not.
pub fn list(info: &Fields) -> impl Iterator<Item = Address> {
    addresses(info, "group_members")
}

/// The addresses that its `group_reason` is about.
pub fn awaited(info: &Fields) -> impl Iterator<Item = Address> {
    addresses(info, "group_waiting_for")
}

/// Whether a server is a member, or waits to become one. A standby may know the list too.
pub fn is_member(info: &Fields) -> bool {
    info.get("group_state").is_some_and(|state| !matches!(state, "unlisted" | "removed"))
}

/// Whether a server was a member, and can be switched off.
pub fn is_removed(info: &Fields) -> bool {
    info.is("group_state", "removed")
}

/// Whether this is the `INFO` of a member's Sentinel port.
pub fn is_embedded_sentinel(info: &Fields) -> bool {
    info.get("group_server_run_id").is_some()
}

/// The listed address of the member that has answered. At a group port, that is the primary.
pub fn listed_address(info: &Fields) -> Option<Address> {
    Address::parse(info.text("group_address"))
}

pub fn primary(info: &Fields) -> Option<Address> {
    Address::parse(info.text("group_primary"))
}

/// The group port of a member. The default follows from the listed port, which a container may have remapped.
pub fn front(info: &Fields) -> Option<Address> {
    let Address::Tcp { host, port } = listed_address(info)? else { return None };
    let inner = u16::try_from(info.int("group_port")?).ok()?;
    let is_default =
        info.int("group_sentinel_port") == inner.checked_add(SENTINEL_PORT_OFFSET - GROUP_PORT_OFFSET).map(i64::from);
    Some(Address::tcp(host, if is_default { port.checked_add(GROUP_PORT_OFFSET)? } else { inner }))
}

/// The Sentinel port of the member with this listed address.
pub fn sentinel_of(member: &Address) -> Option<Address> {
    let Address::Tcp { host, port } = member else { return None };
    Some(Address::tcp(host, port.checked_add(SENTINEL_PORT_OFFSET)?))
}

/// Whether an address is the Sentinel port of a member that this server lists.
pub fn has_sentinel_at(info: &Fields, address: &Address) -> bool {
    list(info).any(|member| sentinel_of(&member).as_ref() == Some(address))
}

/// `INFO` of the members of a healthy group, at `a:1`, `b:1` and `c:1`. The first is the primary.
#[cfg(test)]
pub(crate) mod recorded {
    use super::*;
    use crate::picture::Server;

    /// `changes` are further fields, separated by spaces.
    pub fn member(host: &str, changes: &str) -> Server {
        let role = match host {
            "a" => {
                "role:master connected_slaves:2 durability_state:leading durability_copies:3 \
                 slave0:ip=b,port=1,state=online slave1:ip=c,port=1,state=online \
                 durability_replica0:ip=b,port=1,copy=b,member=1 durability_replica1:ip=c,port=1,copy=c,member=1"
            }
            _ => "role:slave master_host:a master_port:1 master_link_status:up durability_state:following",
        };
        let info = format!(
            "run_id:{host} rubellite_version:1 master_replid:5a {role} durability_mode:replicated \
             durability_reason:none durability_version:3 durability_member:1 durability_copy:{host} \
             durability_min_copies:2 durability_witnesses:3 durability_witnesses_up:3 shared_config_version:0 \
             group_name:shop group_members:a:1,b:1,c:1 group_address:{host}:1 group_port:10001 group_primary:a:1 \
             group_state:member group_reason:none {changes}"
        );
        let info = Fields::of_lines(&info.replace(' ', "\n"));
        Server { info, ..Server::new(Address::tcp(host, 1), "cli".to_owned()) }
    }
}
