//! `status`: the role, state and release of each server, and whether the deployment is whole. It asks once; `wait` repeats that.

use client::Address;
use cluster_admin::defect::{Area, Defect, archive_trouble};
use discovery::Kind;
use inspect::access::{Access, Failure};
use inspect::picture::{Picture, Server, order};
use inspect::probe::{Depth, Probe};
use inspect::slot_waits;
use inspect::survey::{Survey, Surveyor};
use inspect::text::{several, shown};

use super::layout::Layout;
use super::options::Request;
use super::plan::ensure;
use crate::error::Result;
use crate::screen::{self, say};
use crate::upgrade::fleet::{DEPTH, address_of};
use crate::upgrade::members::{self, Outdated, defects};

/// A server in a directory of `rubellite up`.
pub struct Local {
    pub name: String,
    pub access: Access,
    /// Without one, its port may belong to the server of another directory.
    pub process_id: Option<i32>,
}

/// The one judgement of a deployment's health.
pub struct Verdict {
    pub layout: Option<Layout>,
    pub picture: Picture,
    /// The name, role, release and state of each server.
    rows: Vec<[String; 4]>,
    warnings: String,
    /// Empty if the deployment is whole.
    problems: Vec<String>,
}

pub fn run(request: &Request) -> Result<()> {
    let verdict = Verdict::ask(&request.access, &request.listed);
    let head = ["SERVER", "ROLE", "RELEASE", "STATE"].map(str::to_owned);
    verdict.report(&screen::table(&[&[head], &verdict.rows[..]].concat()))
}

pub fn run_local(nodes: &[Local]) -> Result<()> {
    let read = |it: &Local| match it.process_id {
        Some(_) => Probe::new(&it.access, it.access.server.address()).read(DEPTH),
        None => Server { away: Some(Failure::NotListening), ..Server::new(it.access.server.address(), String::new()) },
    };
    let picture = Survey::of(nodes.iter().map(read).collect()).partial();
    let names = Vec::from_iter(nodes.iter().map(|it| it.name.clone()));
    let verdict = Verdict::of(Layout::of(picture.clone()).ok(), picture, &names);
    let mut rows = vec![["SERVER", "ROLE", "ADDRESS", "PROCESS", "RELEASE", "STATE"].map(str::to_owned)];
    for (node, [name, role, release, state]) in nodes.iter().zip(verdict.rows.clone()) {
        let process = node.process_id.map_or("-".to_owned(), |id| id.to_string());
        rows.push([name, role, node.access.server.address().to_string(), process, release, state]);
    }
    verdict.report(&screen::table(&rows))
}

impl Verdict {
    pub fn ask(access: &Access, listed: &[Address]) -> Verdict {
        // The listed servers are asked too, because the others do not know a blank or forgotten node.
        let seeds = [&[access.server.address()], listed].concat();
        let mut picture = Surveyor::new(access, DEPTH).survey(&seeds).partial();
        let layout = Layout::of(picture.clone()).ok();
        let is_left_out = |it: &Server| {
            let is_stale = layout.as_ref().is_some_and(|layout| layout.stale.contains(&it.address));
            let is_twice =
                it.info.is_empty() && name(&picture, it) != it.address && seeds.contains(&name(&picture, it));
            is_twice || (is_stale || picture.has_vanished(it) || picture.is_foreign(it)) && !seeds.contains(&it.address)
        };
        let mut servers = Vec::from_iter(picture.servers.iter().filter(|it| !is_left_out(it)).cloned());
        servers.sort_by_key(|it| order(&name(&picture, it)));
        let names = Vec::from_iter(servers.iter().map(|it| shown(&name(&picture, it).to_string())));
        picture.servers = servers;
        let mut verdict = Verdict::of(layout, picture, &names);
        verdict.ask_sentinels(access);
        verdict
    }

    /// A primary lists neither its Sentinels nor a replica that is down. Only its own group counts, since they may monitor others.
    fn ask_sentinels(&mut self, access: &Access) {
        let is_monitored =
            |it: &&Server| !it.is_replica() && !it.is_member() && it.info.get("sentinel_watcher0").is_some();
        let primary = self.picture.data().find(is_monitored).filter(|_| self.picture.sentinels().next().is_none());
        let Some(primary) = primary else { return };
        let seeds = std::slice::from_ref(&primary.address);
        let wider = Surveyor::new(access, Depth { clients: true, ..DEPTH }).survey(seeds).partial();
        let Some((sentinel, group)) = wider.monitors(primary).next() else {
            self.warnings += "Warning: no Sentinel could be asked, so only the connected servers were checked.\n";
            return;
        };
        let listed = sentinel.instances.iter().filter(|(name, _)| name == group.text("name"));
        let down = listed.filter_map(|(_, it)| wider.find(&it.address)).filter(|it| {
            it.failure().is_some_and(|failure| failure.is_down()) && self.picture.find(&it.address).is_none()
        });
        let problems = Vec::from_iter(
            down.map(|it| shown(&format!("{}, which the Sentinels list, cannot be reached", it.address))),
        );
        self.problems.extend(problems);
    }

    fn of(layout: Option<Layout>, picture: Picture, names: &[String]) -> Verdict {
        let mut problems = members::read(names, &picture, &Outdated::NONE).err().unwrap_or_default();
        let (mut rows, mut warnings) = (Vec::new(), members::without_spare(names, &picture.servers).concat());
        let (mut silent, mut all_serve) = (Vec::new(), picture.data().any(|it| it.kind() == Some(Kind::Primary)));
        for (server, name) in picture.servers.iter().zip(names) {
            let own = problems.iter().position(|it| it.starts_with(&format!("{name} "))).map(|at| problems.remove(at));
            let mut defect = defects(&picture, server).into_iter().next();
            // It is part of every failover, and `status` does not wait.
            let is_brief = |it: &mut Defect| {
                it.area == Area::FirstBackup && archive_trouble(&server.info, &server.config).is_none()
            };
            if let Some(defect) = defect.take_if(is_brief) {
                warnings += &format!("Warning: {name} {defect}.\n");
            }
            let doubts = slot_waits::in_doubt(server);
            // A replica has the marks of its primary.
            let marks = slot_waits::open(server).into_iter().filter(|_| !server.is_replica());
            warnings.extend(marks.map(|wait| format!("On {name}, {wait}\n")));
            warnings.extend(doubts.iter().map(|wait| format!("On {name}, {wait}\n")));
            all_serve &= doubts.is_empty();
            let is_removed =
                server.info.is("cluster_node_state", "removed") || inspect::group::is_removed(&server.info);
            match server.failure() {
                Some(failure) if failure.is_down() => silent.push(name.as_str()),
                _ => all_serve &= server.readiness().is_ok() && defect.is_none() && !is_removed,
            }
            let own = own.map(|it| it[name.len() + 1..].to_owned());
            let own = own.or(is_removed.then(|| "has been removed, but is still listed".to_owned()));
            let own = own.or((!doubts.is_empty()).then(|| "has slots that wait for another shard".to_owned()));
            let mut unlinked =
                server.info.absent_sites().next().map(|(site, _)| shown(&format!("has no link to {site}")));
            // Another site is no part of a group or a named cluster, and must not hold up its maintenance.
            warnings.extend(unlinked.take_if(|_| server.is_peer()).map(|it| format!("Warning: {name} {it}.\n")));
            let own = own.or(unlinked);
            let state = own.or(defect.map(|it| shown(&it.to_string()))).unwrap_or("ok".to_owned());
            let role = if server.info.is_empty() { "-" } else { server.role() };
            rows.push([name.clone(), role.to_owned(), shown(server.program().1), state]);
        }
        match rows.iter().filter(|row| row[3] != "ok").count() {
            0 => problems.extend(members::transition(names, &picture)),
            _ if all_serve && (1..names.len()).contains(&silent.len()) && problems.is_empty() => {
                problems.push(format!("{} cannot be reached, but the other nodes serve", silent.join(", ")));
            }
            troubled => problems.insert(0, format!("{troubled} of {} not ok", several(names.len() as i64, "server"))),
        }
        Verdict { layout, picture, rows, warnings, problems }
    }

    /// The first reason why the deployment is not whole.
    pub fn obstacle(&self) -> Option<String> {
        let row = self.rows.iter().find(|row| row[3] != "ok");
        row.map(|[name, .., state]| format!("{name} {state}")).or(self.problems.first().cloned())
    }

    pub fn warn(&self) -> Result<()> {
        screen::print(&self.warnings)?;
        self.layout
            .iter()
            .try_for_each(|layout| layout.warn_of_left_out().and_then(|()| layout.warn_of_weak_settings()))
    }

    fn report(&self, table: &str) -> Result<()> {
        screen::print(table)?;
        self.warn()?;
        inspect::doctor::outlook(&self.picture).iter().try_for_each(|text| say(text))?;
        let name = self.layout.as_ref().map_or("The deployment".to_owned(), |layout| shown(&layout.name));
        ensure!(self.problems.is_empty(), "{name} is not whole: {}. See `rubellite doctor`", self.problems.join("; "));
        say(&format!("{name} is whole."))
    }
}

/// A cluster's nodes know each other by IP address, and the operator knows them by name.
fn name(picture: &Picture, server: &Server) -> Address {
    let mut nodes = picture.data().flat_map(|it| &it.nodes);
    let node = server.myself().or_else(|| nodes.find(|node| Address::tcp(&node.host, node.port) == server.address));
    node.filter(|node| !node.hostname.is_empty()).map_or(server.address.clone(), address_of)
}

#[cfg(test)]
mod tests {
    use discovery::Fields;

    use super::*;

    #[test]
    fn a_missing_site_is_only_a_warning_for_a_group() {
        let verdict = |more: &str| {
            let info = format!("rubellite_version:1 role:master site_peer_b:state=down,reason=refused {more}");
            let info = Fields::of_lines(&info.replace(' ', "\n"));
            let server = Server { info, ..Server::new(Address::tcp("h", 1), String::new()) };
            Verdict::of(None, Picture { servers: vec![server], ..Picture::default() }, &["a".to_owned()])
        };
        assert_eq!(verdict("").obstacle().as_deref(), Some("a has no link to b"));
        let member = verdict("group_name:shop group_state:member group_reason:none");
        assert_eq!((member.obstacle(), &*member.warnings), (None, "Warning: a has no link to b.\n"));
    }
}
