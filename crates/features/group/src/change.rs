//! Which changes of the list a leader accepts.

use config::{Endpoint, GroupList};
use roster::GroupId;

/// Checks the step from the list `old` to `new`, where `None` dissolves the group. `in_sync` are the addresses of the
/// in-sync copies, with the primary's first. The error says what to do.
pub fn check_change(old: &GroupList, new: Option<&GroupList>, in_sync: &[Endpoint]) -> Result<(), String> {
    let is_in_sync = |member: &&Endpoint| in_sync.iter().any(|address| address.is(member));
    let Some(new) = new else {
        return match old.members.iter().find(|member| !is_in_sync(member)) {
            Some(member) => Err(format!("dissolving it needs all members, and {member} is not in sync")),
            None => Ok(()),
        };
    };
    let kept = new.members.iter().filter(is_in_sync).count();
    match in_sync.first() {
        Some(primary) if !new.has(primary) => {
            Err(format!("the list must contain the primary, {primary}. Run SENTINEL FAILOVER first"))
        }
        _ if kept < new.majority() => {
            let remedy = "Add fewer at a time, and first start or replace a member that is down";
            Err(format!("only {kept} of the {} members would be in sync. {remedy}", new.members.len()))
        }
        // The removed hosts may be switched off at once, and the others have to record that.
        _ if kept < old.majority() => {
            Err(format!("only {kept} of the {} members would stay in sync. Remove fewer at a time", old.members.len()))
        }
        _ => Ok(()),
    }
}

/// Checks a new list on a single or restored server that is waiting for its first roster.
pub fn check_growing(new: &GroupList, address: &Endpoint) -> Result<(), String> {
    match new.has(address) {
        true => Ok(()),
        false => Err(format!("the list must contain this server, {address}. Use CONFIG SETLOCAL to correct that")),
    }
}

/// Checks that the witnesses can still decide without the members that `new` omits. `seats` shows whether each one
/// answers, and the address of its member. A server that an undone change has added is no member, and may have a seat.
pub fn check_seats(new: &GroupList, seats: &[(bool, Option<Endpoint>)]) -> Result<(), String> {
    let kept = seats.iter().filter(|(is_up, owner)| *is_up && owner.as_ref().is_none_or(|it| new.has(it))).count();
    match kept > seats.len() / 2 {
        true => Ok(()),
        false => {
            Err(format!("only {kept} of the {} witnesses would stay. Wait until all members have joined", seats.len()))
        }
    }
}

/// Checks that a list has the name under which the witnesses know the deployment that it takes over. The name of each
/// of their `seats` ends with the start of its hash. `heard` is the name in the last hello of a Sentinel.
pub fn check_sentinel_name(new: &GroupList, seats: &[String], heard: &[u8]) -> Result<(), String> {
    let hashes = Vec::from_iter(seats.iter().filter_map(|seat| Some(seat.rsplit_once('-')?.1)));
    let is_used = |name: &[u8]| hashes.iter().any(|hash| GroupId::named(name).to_string().starts_with(*hash));
    match () {
        () if hashes.is_empty() || is_used(new.name.as_bytes()) => Ok(()),
        () if is_used(heard) => Err(format!("it needs the name that the Sentinels use, {}", heard.escape_ascii())),
        () => Err("it needs the name that the Sentinels use; see SENTINEL MASTERS".to_owned()),
    }
}
