//! Prints the plan of an upgrade, and carries it out.

use cluster_admin::order::{Members, Step, Way};
use inspect::picture::{Picture, Server};
use inspect::text::shown;

use super::directory::OpenDirectory;
use super::effects;
use super::fleet::Fleet;
use super::members::{self, Outdated, defects};
use super::operation::{Operation, line};
use super::options::{Request, Target};
use super::preflight::{Findings, check_installed};
use super::release::{Release, check_supported};
use crate::error::{Error, Result};
use crate::screen;

pub fn run(request: &Request, ours: Release, open_directory: OpenDirectory) -> Result<()> {
    let mut fleet = Fleet::open(&request.target, open_directory)?;
    let picture = fleet.read_all();
    screen::print(&format!("This program is {ours}.\n\n{}\n", table(&fleet.names, &picture)))?;
    fleet.left_out.iter().try_for_each(|line| screen::print(&format!("{line}\n\n")))?;
    for standby in inspect::standbys::stale(&picture).into_iter().filter(|it| picture.find(it).is_none()) {
        let name = shown(&standby.to_string());
        screen::print(&format!("Warning: the standby {name} is left out, because it does not follow the group.\n\n"))?;
    }
    // The restart of a single server mixes no releases.
    if picture.servers.len() > 1 {
        check_supported(fleet.names.iter().zip(picture.servers.iter().map(|it| &it.info)))?;
    }
    let is_down = picture.servers.iter().any(|it| it.away.is_some()) && matches!(request.target, Target::Folder(_));
    let hint = if is_down { "\n`rubellite up` starts the servers that are down." } else { "" };
    let outdated = Outdated { other_than: Some(ours.clone()), processes: stopped_at(&picture, &ours) };
    let members =
        members::read(&fleet.names, &picture, &outdated).map_err(|problems| Error::Unhealthy { problems, hint })?;
    let homes = members.homes(request.same_primaries);
    let steps = members.steps(&homes);
    if steps.is_empty() {
        let mut servers = (0..fleet.names.len()).filter(|_| !matches!(request.target, Target::Folder(_)));
        servers.try_for_each(|at| check_installed(&mut fleet.connect(at)?, &fleet.names[at], &ours))?;
        return screen::print("All servers already run this version.\n");
    }
    screen::print(&plan(&members, &steps, &homes))?;
    screen::print(&effects::describe(&fleet, &picture.servers, &members, &steps)?)?;
    let is_durable_node = |it: &Server| it.is_in_cluster() && it.info.is("durability_mode", "replicated");
    if picture.servers.iter().any(|it| is_durable_node(it) && Release::of(it).version == "0.9.0") {
        screen::print(
            "\nNo slot moves until the last node is upgraded. After that, this cluster cannot go back to 0.9.0.\n",
        )?;
    }
    let findings = Findings::of(&fleet, &picture.servers, &members, &steps, &outdated)?;
    let (note, mut blockers) = findings.judge("--restart", request.apply);
    screen::print(&note)?;
    blockers.extend(members.dangers(&steps).into_iter().map(Error::DataLoss));
    blockers.extend(effects::missing_commands(&fleet, &members, &steps)?);
    let has_failover = steps.iter().any(|step| matches!(step, Step::HandOver { .. }));
    let mut servers = picture.servers.iter().enumerate();
    let lacks_login = servers.any(|(at, it)| it.is_member() && it.has_member_password() && !fleet.is_member_user(at));
    blockers.extend((has_failover && lacks_login).then_some(Error::NotMemberUser));
    if !blockers.is_empty() {
        return Err(Error::Blocked(blockers));
    }
    if !request.apply {
        return screen::print("\nNothing was changed. Rerun with --apply to carry out the plan.\n");
    }
    screen::print("\n")?;
    let mut upgrade = Operation::new(fleet, outdated, request.within)?;
    upgrade.roll(&homes, &steps, |_| Ok(())).map_err(|cause| {
        let picture = upgrade.fleet.read_all();
        Error::Stopped { cause: Box::new(cause), table: table(&upgrade.fleet.names, &picture) }
    })?;
    screen::print(&format!("All servers run {ours} now.\n"))?;
    upgrade.conclude()
}

/// The replicas at which an earlier run has stopped, because they are worse than their outdated primary. They restart again, to
/// read their corrected files.
fn stopped_at(picture: &Picture, ours: &Release) -> Vec<String> {
    let is_worse = |server: &&Server| {
        let former = picture.primary_of(server).filter(|it| ours.replaces(it)).map(|it| defects(picture, it));
        former.is_some_and(|former| defects(picture, server).iter().any(|it| it.is_new(&former)))
    };
    picture.servers.iter().filter(is_worse).map(|it| it.info.text("run_id").to_owned()).collect()
}

/// The role and release of each server.
fn table(names: &[String], picture: &Picture) -> String {
    let rows = names.iter().zip(&picture.servers).map(|(name, server)| {
        let release = if server.info.is_empty() { server.silence() } else { Release::of(server).to_string() };
        [format!("  {name}"), server.role().to_owned(), release]
    });
    screen::table(&Vec::from_iter(rows))
}

fn plan(members: &Members, steps: &[Step], homes: &[usize]) -> String {
    let mut text = String::from("Plan:\n");
    for (number, step) in (1..).zip(steps) {
        text.push_str(&format!("  {number}. {}\n", line(members, *step, homes)));
    }
    let alone = |step: &&Step| matches!(step, Step::HandOver { from, .. } if members.0[*from].way == Way::Alone);
    if let Some(Step::HandOver { from, .. }) = steps.iter().find(alone) {
        text.push_str(&format!(
            "Without Sentinel or Cluster, clients that know only {} cannot write until it is the primary again.\n",
            members.0[*from].name
        ));
    }
    text
}
