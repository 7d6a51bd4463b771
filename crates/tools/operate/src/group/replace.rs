//! `replace`: another server takes the place of a member. The list in effect shows how far an earlier run has come.

use client::Address;
use cluster_admin::defect::disabled_in_files;
use discovery::{Fields, GroupReason, GroupState};
use inspect::picture::Server;
use inspect::{facts, group};

use super::files;
use super::layout::{Layout, leads};
use super::options::Request;
use super::plan::{carry_out, ensure, joined};
use crate::error::Result;
use crate::link::Link;
use crate::wait::Seen;

const GROUP: &str = "group";
const SAVE: &str = "write the list to the configuration files";

pub fn run(request: &Request, old: &Address, new: &Address) -> Result<()> {
    let layout = Layout::read(request)?;
    let (name, has_old, has_new) = (&layout.name, layout.members.contains(old), layout.members.contains(new));
    ensure!(has_old || has_new, "{old} is no member of {name}, which has {}", joined(&layout.members, ", "));
    ensure!(!(has_old && has_new), "{new} is a member already. A host that keeps its name only needs to be started");
    let members = Vec::from_iter(layout.members.iter().map(|it| if it == old { new } else { it }).cloned());
    let servers = layout.require(request, &members)?;
    let place = members.iter().position(|member| member == new).unwrap_or_default();
    if has_old {
        check_new(&layout, &servers[place])?;
    }
    let with_file = Vec::from_iter((0..servers.len()).filter(|at| files::decide(&servers[*at], GROUP)));
    with_file.iter().try_for_each(|at| files::check(request, &servers[*at], GROUP))?;
    files::update_copy(request, &layout, GROUP, None)?;

    let list = format!("{name} {}", joined(&members, " "));
    let may_lead = has_old && layout.picture.find(old).is_some_and(Server::is_member) && !servers.iter().any(leads);
    ensure!(!has_old || may_lead || servers.iter().any(leads), "{name} has no primary; see `rubellite doctor`");
    let retired = retired_users(request, &layout, old, &servers);
    let mut titles = vec![
        format!("fail over from {old}"),
        format!("change the list to {list}"),
        format!("wait until {new} has joined and {old} has left"),
        SAVE.to_owned(),
    ];
    titles.extend(retired.iter().map(|user| format!("turn off the user {user}, whom only the files of {old} allow")));
    let note =
        if with_file.len() < servers.len() { "Change --group on the members' command lines yourself.\n" } else { "" };
    carry_out(request, &layout.members, &titles[usize::from(!may_lead)..], note, |operation| {
        let other = (place + 1) % members.len();
        if may_lead {
            operation.step(&titles[0], |it| {
                let before = it.settle()?;
                if before.leader(place) == place {
                    it.hand_over(&before, place, other, false)?;
                }
                it.settle()
            })?;
        }
        operation.fleet = request.fleet(&members);
        operation.step(&titles[1], |it| {
            it.send(other, &["CONFIG", "SET", GROUP, &list])?;
            // It may have started with the former list, in which it cannot find itself.
            let is_listed = group::list(&it.read(place)?.info).any(|member| member == *new);
            if is_listed { Ok(()) } else { it.send(place, &["CONFIG", "SETLOCAL", GROUP, &list]) }
        })?;
        operation.step(&titles[2], |it| {
            it.settle()?;
            let mut leaver = request.fleet(std::slice::from_ref(old));
            it.wait("waiting for the old member", |fleet| {
                let is_final = |it: &Server| {
                    let counts = ["durability_copies", "durability_witnesses"].map(|name| it.info.number(name));
                    leads(it) && counts == [members.len() as u64; 2]
                };
                let has_left = fleet.read_all().data().any(is_final)
                    && leaver.read(0).info.group_state() != Some(GroupState::Leaving);
                Ok(if has_left { Seen::Is(()) } else { Seen::NotYet(format!("{old} still has a copy or a vote")) })
            })?;
            // This ends the local override.
            it.send(place, &["CONFIG", "SET", GROUP, &list])
        })?;
        operation.step(SAVE, |it| {
            with_file.iter().try_for_each(|at| files::save(request, it, *at, GROUP, &list))?;
            files::update_copy(request, &layout, GROUP, Some(&list))?;
            it.settle()
        })?;
        for (title, user) in titles[4..].iter().zip(&retired) {
            operation.step(title, |it| it.send(other, &["ACL", "SETUSER", user, "off"]))?;
        }
        operation.conclude()?;
        Ok(format!("{name} is whole: {}. {old} is no member, and can be switched off.", joined(&members, ", ")))
    })
}

/// The users that a server has brought into the group, and that the files of those who stay turn off. One that has clients is left
/// to the operator.
fn retired_users(request: &Request, layout: &Layout, old: &Address, servers: &[Server]) -> Vec<String> {
    let Some(old) = layout.picture.find(old).filter(|it| it.info.get("shared_config_enabled_users").is_some()) else {
        return Vec::new();
    };
    // A member's connection is listed as the default user until it has logged in.
    let is_logging_in = |it: &Fields| it.number("age") < 5 && matches!(it.text("cmd"), "NULL" | "auth" | "hello");
    let has_no_clients = |user: &str, server: &Server| {
        let list =
            Link::open(&request.access, &server.address).and_then(|mut it| it.ask(&["CLIENT", "LIST", "USER", user]));
        list.is_ok_and(|list| {
            facts::clients(&String::from_utf8_lossy(list.as_bytes().unwrap_or_default())).iter().all(is_logging_in)
        })
    };
    // The new member does not have the shared users yet.
    let staying = Vec::from_iter(servers.iter().filter(|it| layout.members.contains(&it.address)).map(|it| &it.info));
    let users = disabled_in_files(&staying).into_iter().filter(|user| !disabled_in_files(&[&old.info]).contains(user));
    users.filter(|user| servers.iter().chain([old]).all(|it| has_no_clients(user, it))).map(str::to_owned).collect()
}

fn check_new(layout: &Layout, server: &Server) -> Result<()> {
    let (Server { address, info, .. }, name) = (server, &layout.name);
    let twin = layout.members.iter().find(|it| server.listed_address().as_ref() == Some(*it));
    ensure!(twin.is_none(), "{address} is another address of a member");
    ensure!(info.is("group_name", name), "{address} has no line `group {name} ...` in its configuration");
    let report = Fields::of_words(info.text("group_report"), ',');
    let is_empty = !info.is("loading", "1") && (!report.is("holds", "data") || report.is("backup", "1"));
    let is_standby = layout.standbys.contains(address);
    ensure!(
        !is_standby && is_empty && server.is_member(),
        "{address} must start with an empty directory and a `group` line"
    );
    let cut_off = Vec::from_iter(group::awaited(info).filter(|it| layout.picture.find(it).is_some_and(leads)));
    let reason = info.text("group_reason");
    let is_cut_off = matches!(info.group_reason(), Some(GroupReason::Unreachable | GroupReason::LoginRefused))
        && !cut_off.is_empty();
    ensure!(!is_cut_off, "{address} reports {reason} for the primary; see its log");
    Ok(())
}
