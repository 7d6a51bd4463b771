//! `wait`: until every member has its copy and its vote and no defect, and the named server is in sync.

use cluster_admin::defect::{Area, Defect};
use discovery::GroupState;
use inspect::access::Failure;
use inspect::survey::Gap;
use inspect::text::shown;

use super::layout::{Layout, leads, survey};
use super::options::Request;
use super::plan::{WAIT, ensure, joined};
use crate::error::{Error, Result};
use crate::screen::say;
use crate::upgrade::members::{Outdated, defects};
use crate::upgrade::operation::Operation;
use crate::wait::Seen;

pub fn run(request: &Request) -> Result<()> {
    let mut operation = Operation::new(request.fleet(&[]), Outdated::NONE, request.within)?;
    let primary = operation.step(WAIT, |it| {
        let layout = it.wait("waiting for the server", |_| match survey(request) {
            Err(Error::Survey(gap)) if is_starting(&gap) => Ok(Seen::NotYet(gap.to_string())),
            Ok(picture) if picture.listed().is_empty() && picture.servers.iter().any(|it| it.away.is_some()) => {
                Ok(Seen::NotYet("no member answers".to_owned()))
            }
            picture => Layout::of(picture?).map(Seen::Is),
        })?;
        layout.check_kind(request)?;
        let (named, mut servers) = (&layout.picture.servers[0], layout.members.clone());
        ensure!(named.is_member() || named.is_replica(), "{} is neither a member nor a standby", named.address);
        if !named.addresses().any(|address| servers.contains(address)) {
            servers.push(named.address.clone());
        }
        it.fleet = request.fleet(&servers);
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
            named.is_member() || server.is_member() && matches!(defect.area, Area::Fence | Area::Writes | Area::Disk)
        })?;
        let primary = it.settle()?.leader(0);
        it.read(primary)
    })?;
    let layout = Layout::of(survey(request)?)?;
    layout.warn_of_stale()?;
    layout.warn_of_weak_settings()?;
    for server in layout.picture.data() {
        let warn = |defect: &Defect| say(&shown(&format!("Warning: {} {defect}.", server.address)));
        defects(&layout.picture, server).iter().try_for_each(warn)?;
    }
    say(&format!("{} is whole: {}. The primary is {}.", layout.name, joined(&layout.members, ", "), primary.address))
}

fn is_starting(gap: &Gap) -> bool {
    match gap {
        Gap::Unreachable { failure: Failure::Login(reply) | Failure::Info(reply), .. } => reply.starts_with("LOADING"),
        Gap::Unreachable { failure, .. } => failure.is_down(),
        _ => false,
    }
}
