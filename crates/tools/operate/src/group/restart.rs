//! `restart`: an upgrade in which the outdated servers are the processes that run when it begins.
//!
//! Each run restarts every server, because the files may have changed since an earlier one. The record only permits
//! starting a server that such a run may have left stopped, or waiting for one that is restarting itself.

use client::Address;
use cluster_admin::order::Step;

use super::files;
use super::layout::{Layout, is_stopped};
use super::options::Request;
use super::plan::{carry_out, ensure};
use super::record::Record;
use crate::error::{Error, Result};
use crate::upgrade::effects;
use crate::upgrade::members::{self, Outdated};
use crate::upgrade::operation::{Operation, line};
use crate::upgrade::preflight::Findings;
use crate::wait::Seen;

/// A rolling restart that has passed its checks.
struct Roll {
    servers: Vec<Address>,
    run_ids: Vec<String>,
    steps: Vec<Step>,
    titles: Vec<String>,
    note: String,
}

pub fn run(request: &Request) -> Result<()> {
    let record = Record::open(request, "restart")?;
    let Some(layout) = recorded_layout(request, &record) else {
        return Roll::plan(request)?.carry_out(request, record);
    };
    let (mut stopped, mut running, has_hook) = (layout.all(), layout.running(), request.fleet(&[]).has_hook());
    stopped.retain(|address| has_hook && layout.picture.find(address).is_some_and(is_stopped));
    running.retain(|address| !stopped.contains(address));
    if stopped.is_empty() {
        match Roll::plan(request) {
            Ok(roll) => return roll.carry_out(request, record),
            // The server that an interrupted run has restarted last may still be stopping, loading or joining.
            Err(Error::Unhealthy { .. }) => {}
            Err(Error::Survey(_) | Error::Connect { .. } | Error::Connection { .. }) if !has_hook => {}
            // With `--apply`, the checks are repeated after the wait.
            Err(Error::Check(_)) if !has_hook && request.apply => {}
            Err(error) => return Err(error),
        }
    }
    let (starts, wait) = (Vec::from_iter(stopped.iter().map(|it| format!("start {it}"))), layout.wait_title());
    let titles = [&starts[..], &[wait, "restart all servers in turn"].map(str::to_owned)].concat();
    let advice = if has_hook { "" } else { " If a server stays down, start it, or give --service." };
    let note = format!("An earlier restart has not finished.{advice}\n");
    carry_out(request, &[stopped, running].concat(), &titles, &note, |operation| {
        for (at, title) in starts.iter().enumerate() {
            operation.step(title, |it| it.fleet.service(at, "start", it.within))?;
        }
        operation.step(wait, Operation::settle)?;
        Roll::plan(request)?.run(request, operation, record)
    })
}

/// The deployment as the servers of an unfinished run see it now.
fn recorded_layout(request: &Request, record: &Record) -> Option<Layout> {
    let picture = request.fleet(&record.addresses("servers")).read_all();
    let layout = Layout::of(Some(picture).filter(|it| !it.servers.is_empty())?).ok();
    layout.filter(|layout| layout.check_kind(request).is_ok())
}

impl Roll {
    fn plan(request: &Request) -> Result<Roll> {
        let layout = Layout::read(request)?;
        layout.warn_of_stale()?;
        let servers = layout.running();
        layout.require(request, &servers)?.iter().try_for_each(|server| files::check_restart(request, server))?;
        let mut fleet = request.fleet(&servers);
        let picture = fleet.read_all();
        let run_ids = Vec::from_iter(picture.servers.iter().map(|it| it.info.text("run_id").to_owned()));
        let outdated = Outdated::Processes(run_ids.clone());
        let members = members::read(&fleet.names, &picture, &outdated)
            .map_err(|problems| Error::Unhealthy { problems, hint: "" })?;
        let steps = members.steps(&[]);
        let findings = Findings::of(&fleet, &picture.servers, &members, &steps, &outdated)?;
        let (hook_note, mut blockers) = findings.judge("--service", request.apply);
        blockers.extend(members.dangers(&steps).into_iter().map(Error::DataLoss));
        if !blockers.is_empty() {
            return Err(Error::Blocked(blockers));
        }
        let note = effects::describe(&fleet, &picture.servers, &members, &steps)? + &hook_note;
        let titles = steps.iter().map(|step| line(&members, *step, &[])).collect();
        Ok(Roll { servers, run_ids, steps, titles, note })
    }

    fn carry_out(&self, request: &Request, record: Record) -> Result<()> {
        carry_out(request, &self.servers, &self.titles, &self.note, |operation| self.run(request, operation, record))
    }

    fn run(&self, request: &Request, operation: &mut Operation, mut record: Record) -> Result<String> {
        record.set_addresses("servers", &self.servers);
        // Only 0.7.0 reads this, and would restart nothing without it.
        record.fields.set("processes", self.run_ids.join(" "));
        record.save("restarting")?;
        operation.fleet = request.fleet(&self.servers);
        operation.outdated = Outdated::Processes(self.run_ids.clone());
        operation.roll(&[], &self.steps)?;
        // A member shares the edits of its files after its start.
        operation.wait("waiting for the shared configuration", |fleet| {
            let picture = fleet.read_all();
            let mut states = picture.data().filter_map(|it| Some((&it.address, it.info.get("shared_config_status")?)));
            let pending = states.find(|(_, state)| *state != "ok");
            Ok(pending.map_or(Seen::Is(()), |(address, state)| Seen::NotYet(format!("{address}: {state}"))))
        })?;
        record.remove()?;
        for server in operation.fleet.read_all().servers {
            let (address, items) = (&server.address, server.info.text("shared_config_conflicts"));
            ensure!(
                items.is_empty(),
                "these edits in the files of {address} have no effect: {items}. See `rubellite doctor`"
            );
        }
        Ok(format!("All {} servers have restarted, and are in sync.", self.servers.len()))
    }
}
