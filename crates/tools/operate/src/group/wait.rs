//! `wait`: until a group or a named cluster is whole, as `status` judges it. For a standby, until that is in sync.

use cluster_admin::defect::{Area, Defect};
use discovery::GroupState;
use inspect::access::Failure;
use inspect::picture::Server;
use inspect::survey::Gap;
use inspect::text::shown;

use super::layout::{Layout, leads, survey};
use super::options::Request;
use super::plan::{ensure, joined};
use super::status::Verdict;
use crate::error::{Error, Result};
use crate::screen::say;
use crate::upgrade::members::{Outdated, defects};
use crate::upgrade::operation::Operation;
use crate::wait::Seen;

pub fn run(request: &Request) -> Result<()> {
    let mut operation = Operation::new(request.fleet(&[]), Outdated::NONE, request.within)?;
    let layout = operation.wait("waiting for the server", |_| match survey(request) {
        Err(Error::Survey(gap)) if is_starting(&gap) => Ok(Seen::NotYet(gap.to_string())),
        Ok(picture) if !picture.data().any(Server::is_peer) && picture.servers.iter().any(|it| it.away.is_some()) => {
            Ok(Seen::NotYet("no member answers".to_owned()))
        }
        picture => Layout::of(picture?).map(Seen::Is),
    });
    operation.screen.end(layout.is_ok());
    let layout = layout?;
    let (named, mut servers) = (&layout.picture.servers[0], layout.members.clone());
    let is_standby = !layout.is_cluster && !named.is_member();
    ensure!(!is_standby || named.is_replica(), "{} is neither a member nor a standby", named.address);
    if !layout.is_cluster && !named.addresses().any(|address| servers.contains(address)) {
        servers.push(named.address.clone());
    }
    operation.fleet = request.fleet(&servers);
    let verdict = operation.step(layout.wait_title(), |it| {
        it.settle()?;
        // A new standby may begin with another member.
        it.wait("waiting for the standby", |fleet| {
            let picture = fleet.read_all();
            let mut standbys = picture.data().filter(|it| it.info.group_state() == Some(GroupState::Unlisted));
            Ok(match standbys.find(|it| !picture.primary_of(it).is_some_and(leads)) {
                Some(standby) => Seen::NotYet(format!("{} does not follow the primary", standby.address)),
                None => Seen::Is(()),
            })
        })?;
        it.settle()?;
        // A switch away from a group in trouble waits for its standby. That needs only the group's writes.
        it.await_health(|_, server, defect| {
            !is_standby || server.is_member() && matches!(defect.area, Area::Fence | Area::Writes | Area::Disk)
        })?;
        it.wait("waiting for all servers", |fleet| {
            let verdict = Verdict::ask(&request.access, &request.listed);
            // A standby may be in a long sync.
            for (at, server) in verdict.picture.servers.iter().enumerate() {
                fleet.progress.observe(at, &server.info, verdict.picture.primary_of(server).map(|it| &it.info));
            }
            Ok(verdict.obstacle().filter(|_| !is_standby).map_or(Seen::Is(verdict), Seen::NotYet))
        })
    })?;
    verdict.warn()?;
    let Layout { picture, name, members, is_cluster, .. } = verdict.layout.as_ref().unwrap_or(&layout);
    for server in picture.data().filter(|_| is_standby) {
        let warn = |defect: &Defect| say(&shown(&format!("Warning: {} {defect}.", server.address)));
        defects(picture, server).iter().try_for_each(warn)?;
    }
    let primary =
        picture.data().find(|it| leads(it) && !is_cluster).map(|it| format!(" The primary is {}.", it.address));
    say(&format!("{name} is whole: {}.{}", joined(members, ", "), primary.unwrap_or_default()))
}

fn is_starting(gap: &Gap) -> bool {
    match gap {
        Gap::Unreachable { failure: Failure::Login(reply) | Failure::Info(reply), .. } => reply.starts_with("LOADING"),
        Gap::Unreachable { failure, .. } => failure.is_down(),
        _ => false,
    }
}
