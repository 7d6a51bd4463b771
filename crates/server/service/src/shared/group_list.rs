//! Checks a new value of `group`, however it is set.

use config::{Config, Endpoint, GroupList};
use group::Report;
use group::driver::{self, Group};
use node::control::Control;
use node::server::Server;
use platform::event_loop::{self, Exemption};
use resp::Error;
use resp::error::group::{not_entered, refused};

use super::state::SharedConfig;
use super::value::Value;

pub(super) const NAME: &str = "group";

/// Fails if a server that is no member cannot become one under the configuration `next`.
pub(crate) fn check_entry(server: &Server, control: &Control, next: &Config) -> Result<(), Error> {
    driver::check_member(next, &control.users, &server.registry).map_err(|why| refused(&why))?;
    if control.loading {
        return Err(refused("this server is loading its data"));
    }
    if server.features.get::<SharedConfig>().is_some_and(|shared| shared.ignores_file) {
        return Err(refused(
            "this server ignores a shared.state. Restart it with shared-config yes, or without that file",
        ));
    }
    next.group.list.as_ref().map_or(Ok(()), |list| check_sentinel_name(server, list))?;
    server.host.check_group_ports(next).map_err(|why| refused(why.as_str()))?;
    check_disk(server, next).map_err(|why| refused(&why))
}

/// A member whose AOF cannot be written would refuse all writes.
fn check_disk(server: &Server, next: &Config) -> Result<(), String> {
    let _blocking = event_loop::exempt(Exemption::Atomic);
    if server.measure_space(next).is_some_and(|space| space.free == 0) {
        return Err("the disk of dir is full".to_owned());
    }
    server.persistence.aof.check_directory(next).map_err(|why| why.to_string())
}

/// The Sentinels of the members would neither meet those that are left, nor answer their clients.
fn check_sentinel_name(server: &Server, list: &GroupList) -> Result<(), Error> {
    let roster = server.durability.with(|state, _| state.member.roster().cloned()).flatten();
    let seats = Vec::from_iter(roster.into_iter().flat_map(|it| it.witnesses).map(|seat| seat.name));
    let heard = server.watched.with(|it| it.last_name().to_vec());
    group::check_sentinel_name(list, &seats, &heard).map_err(|why| refused(&why))
}

/// Fails if the primary must not replace its `own` value by an `offered` one with another list.
pub(super) fn check_offer(server: &Server, control: &Control, own: &Value, offered: &Value) -> Result<(), Error> {
    let Some(text) = offered.settings.get(NAME).filter(|text| own.settings.get(NAME) != Some(text)) else {
        return Ok(());
    };
    let new = GroupList::parse(&String::from_utf8_lossy(text));
    let Some(old) = list_of_member(server) else {
        let Some(new) = new else { return Ok(()) };
        let mut next = Config::clone(&control.config);
        next.group.list = Some(new);
        return check_entry(server, control, &next);
    };
    check_name(&old, new.as_ref())?;
    let Some(member) = server.features.get::<Group>() else { return Ok(()) };
    let status = server
        .durability
        .with(|state, at| state.status(at))
        .filter(|it| it.roster.as_ref().is_some_and(|it| it.is_active));
    let (address, status) = match (control.config.member_address(), status) {
        (Some(address), Some(status)) => (address, status),
        (address, None) if new.as_ref().is_none_or(|new| may_correct(server, new)) => {
            let checked = new.as_ref().zip(address).map_or(Ok(()), |(new, it)| group::check_growing(new, it));
            return checked.map_err(|why| refused(&why));
        }
        _ => {
            return Err(refused(
                "this member has not joined it. Correct a wrong list in the files of each member, and restart them",
            ));
        }
    };
    let is_in_sync = |id| server.durability.with(|state, _| state.member_copy(id)).flatten().is_some();
    let replicas = server.replication.replicas().into_iter().filter(|replica| is_in_sync(replica.id()));
    let replicas = replicas.map(|it| Endpoint { host: it.ip().into_bytes(), port: it.announced().port });
    let in_sync = Vec::from_iter([address.clone()].into_iter().chain(replicas));
    group::check_change(&old, new.as_ref(), &in_sync).map_err(|why| refused(&why))?;
    let (members, seats) = (member.last().0.members, status.witnesses.iter());
    let owner = |name: &str| members.iter().find(|(_, id)| id.as_ref().is_some_and(|id| name.starts_with(id.as_str())));
    let seats = seats.map(|(seat, is_up)| (*is_up, owner(&seat.name).map(|(address, _)| address.clone())));
    new.map_or(Ok(()), |new| group::check_seats(&new, &Vec::from_iter(seats))).map_err(|why| refused(&why))
}

/// Whether a list is meant to make this server a member. An ordinary replica of a group only passes a change on.
pub(super) fn is_entering(control: &Control) -> bool {
    let config = &control.config;
    config.membership.is_none() && (config.group.list.is_none() || !control.is_replica())
}

/// Fails while such a server has a list, and would not restart as a member.
pub(super) fn check_entered(server: &Server, control: &Control) -> Result<(), Error> {
    let group = server.features.get::<Group>().filter(|_| control.config.group.list.is_some());
    group.map_or(Ok(()), Group::check_entered).map_err(|why| not_entered(&why))
}

/// `CONFIG SETLOCAL` may only give a member other addresses.
pub(super) fn check_override(server: &Server, control: &Control, new: Option<&GroupList>) -> Result<(), Error> {
    let Some((old, new)) = list_of_member(server).zip(new) else {
        return Err(refused("use CONFIG SET to make or dissolve a group"));
    };
    let keeps_it = control.config.member_address().is_none_or(|own| new.has(own));
    if has_shared_list(server) && may_correct(server, new) && keeps_it {
        return Err(refused("the other members will take this server's stored list, so use CONFIG SET"));
    }
    check_name(&old, Some(new))
}

/// Whether a member without a roster may put this list into the shared configuration.
///
/// A growing server has all the data, so any list may replace a wrong one. Another member may have been wiped, and one
/// that the list omits may have the only copy. So it can only return to the list of its files, as after a restore with
/// an old `shared.state`.
fn may_correct(server: &Server, new: &GroupList) -> bool {
    let Some(member) = server.features.get::<Group>() else { return false };
    let is_in_files = server.files.stored.lock().config.group.list.as_ref().is_some_and(|list| list.is(new));
    let is_unfounded = |it: Report| it.upstream.is_none() && it.roster.is_none() && it.lineage.is_none();
    member.with(|it| it.membership().is_some_and(|stored| stored.is_standalone))
        || is_in_files && has_shared_list(server) && member.last().1.is_some_and(is_unfounded)
}

fn has_shared_list(server: &Server) -> bool {
    SharedConfig::of(server).is_some_and(|shared| shared.value().settings.contains_key(NAME))
}

fn list_of_member(server: &Server) -> Option<GroupList> {
    server.features.get::<Group>()?.with(|member| member.membership().map(|stored| stored.list.clone()))
}

fn check_name(old: &GroupList, new: Option<&GroupList>) -> Result<(), Error> {
    match new.is_none_or(|new| new.name == old.name) {
        true => Ok(()),
        false => Err(refused(&format!("its name is {}. Dissolve it to rename it", old.name))),
    }
}
