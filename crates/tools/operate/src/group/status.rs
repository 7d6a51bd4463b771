//! `status`: the role, state and release of each server, and whether the deployment is whole. It asks once, and does not wait.

use client::Address;
use cluster_admin::defect::Area;
use discovery::Kind;
use inspect::picture::{Picture, Server, order};
use inspect::slot_waits;
use inspect::survey::Surveyor;
use inspect::text::{several, shown};

use super::layout::Layout;
use super::options::Request;
use super::plan::ensure;
use crate::error::Result;
use crate::screen::{self, say};
use crate::upgrade::fleet::{DEPTH, address_of};
use crate::upgrade::members::{self, Outdated, defects};

pub fn run(request: &Request) -> Result<()> {
    // The listed servers are asked too, because the others do not know a blank or forgotten node.
    let seeds = [&[request.access.server.address()], &request.listed[..]].concat();
    let mut picture = Surveyor::new(&request.access, DEPTH).survey(&seeds).partial();
    let layout = Layout::of(picture.clone()).ok();
    let is_left_out = |it: &Server| {
        let is_stale = layout.as_ref().is_some_and(|layout| layout.stale.contains(&it.address));
        let is_twice = it.info.is_empty() && name(&picture, it) != it.address && seeds.contains(&name(&picture, it));
        is_twice || (is_stale || picture.has_vanished(it)) && !seeds.contains(&it.address)
    };
    let mut servers = Vec::from_iter(picture.servers.iter().filter(|it| !is_left_out(it)).cloned());
    servers.sort_by_key(|it| order(&name(&picture, it)));
    let names = Vec::from_iter(servers.iter().map(|it| shown(&name(&picture, it).to_string())));
    picture.servers = servers;

    let mut problems = members::read(&names, &picture, &Outdated::NONE).err().unwrap_or_default();
    let (mut rows, mut warnings) = (vec![["SERVER", "ROLE", "RELEASE", "STATE"].map(str::to_owned)], String::new());
    let (mut silent, mut all_serve) = (Vec::new(), picture.data().any(|it| it.kind() == Some(Kind::Primary)));
    for (server, name) in picture.servers.iter().zip(&names) {
        let own = problems.iter().position(|it| it.starts_with(&format!("{name} "))).map(|at| problems.remove(at));
        let mut defect = defects(&picture, server).into_iter().next();
        // It is part of every failover, and `status` does not wait.
        if let Some(defect) = defect.take_if(|it| it.area == Area::FirstBackup) {
            warnings += &format!("Warning: {name} {defect}.\n");
        }
        let doubts = slot_waits::in_doubt(server);
        // A replica has the marks of its primary.
        let marks = slot_waits::open(server).into_iter().filter(|_| !server.is_replica());
        warnings.extend(marks.map(|wait| format!("On {name}, {wait}\n")));
        warnings.extend(doubts.iter().map(|wait| format!("On {name}, {wait}\n")));
        all_serve &= doubts.is_empty();
        let is_removed = server.info.is("cluster_node_state", "removed") || inspect::group::is_removed(&server.info);
        match server.failure() {
            Some(failure) if failure.is_down() => silent.push(name.as_str()),
            _ => all_serve &= server.readiness().is_ok() && defect.is_none() && !is_removed,
        }
        let own = own.map(|it| it[name.len() + 1..].to_owned());
        let own = own.or(is_removed.then(|| "has been removed, but is still listed".to_owned()));
        let own = own.or((!doubts.is_empty()).then(|| "has slots that wait for another shard".to_owned()));
        let state = own.or(defect.map(|it| shown(&it.to_string()))).unwrap_or("ok".to_owned());
        let role = if server.info.is_empty() { "-" } else { server.role() };
        rows.push([name.clone(), role.to_owned(), shown(server.program().1), state]);
    }
    screen::print(&(screen::table(&rows) + &warnings))?;
    layout.iter().try_for_each(|layout| layout.warn_of_stale().and_then(|()| layout.warn_of_weak_settings()))?;
    inspect::doctor::outlook(&picture).iter().try_for_each(|text| say(text))?;

    let troubled = rows[1..].iter().filter(|row| row[3] != "ok").count();
    match troubled {
        0 => problems.extend(members::transition(&names, &picture)),
        _ if all_serve && (1..names.len()).contains(&silent.len()) && problems.is_empty() => {
            problems.push(format!("{} cannot be reached, but the other nodes serve", silent.join(", ")));
        }
        _ => problems.insert(0, format!("{} of {} not ok", troubled, several(names.len() as i64, "server"))),
    }
    let name = layout.map_or("The deployment".to_owned(), |layout| shown(&layout.name));
    ensure!(problems.is_empty(), "{name} is not whole: {}. See `rubellite doctor`", problems.join("; "));
    say(&format!("{name} is whole."))
}

/// A cluster's nodes know each other by IP address, and the operator knows them by name.
fn name(picture: &Picture, server: &Server) -> Address {
    let mut nodes = picture.data().flat_map(|it| &it.nodes);
    let node = server.myself().or_else(|| nodes.find(|node| Address::tcp(&node.host, node.port) == server.address));
    node.filter(|node| !node.hostname.is_empty()).map_or(server.address.clone(), address_of)
}
