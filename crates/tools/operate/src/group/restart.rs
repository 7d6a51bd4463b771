//! `restart`: an upgrade in which the outdated servers are the processes that run when it begins.
//!
//! Each run restarts every server, because the files may have changed since an earlier one. The record only permits
//! starting a server that such a run may have left stopped, and restarting or waiting for the one that it restarted last.

use client::Address;
use cluster_admin::order::Step;
use config::Directive;
use inspect::picture::Server;

use super::files;
use super::layout::{Layout, is_stopped, leads};
use super::options::Request;
use super::plan::{carry_out, ensure};
use super::record::Record;
use crate::error::{Error, Result};
use crate::link::Link;
use crate::upgrade::effects;
use crate::upgrade::members::{self, Outdated};
use crate::upgrade::operation::{Operation, line};
use crate::upgrade::preflight::{Findings, check_configuration};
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
    let stuck = record.addresses("current").pop().filter(|it| may_restart(&layout, it, has_hook));
    let is_silent = |address: &Address| layout.picture.find(address).is_some_and(|it| it.failure().is_some());
    if stopped.is_empty() {
        match Roll::plan(request) {
            Ok(roll) => return roll.carry_out(request, record),
            // The server that an interrupted run has restarted last may still be stopping, loading or joining.
            Err(Error::Unhealthy { .. }) => {}
            Err(Error::Survey(_) | Error::Connect { .. } | Error::Connection { .. }) if !has_hook => {}
            // With `--apply`, the checks are repeated after the wait.
            Err(Error::Check(_)) if request.apply && (!has_hook || stuck.as_ref().is_some_and(is_silent)) => {}
            Err(error) => return Err(error),
        }
    }
    if let Some(server) = stuck.as_ref().filter(|it| has_hook && !is_silent(it)).and_then(|it| layout.picture.find(it))
    {
        check_configuration(&mut Link::open(&request.access, &server.address)?, server)?;
    }
    [&mut stopped, &mut running].into_iter().for_each(|list| list.retain(|it| Some(it) != stuck.as_ref()));
    let starts = stuck.iter().map(|it| format!("restart {it}")).chain(stopped.iter().map(|it| format!("start {it}")));
    let (starts, wait) = (Vec::from_iter(starts), layout.wait_title());
    let titles = [&starts[..], &[wait, "restart all servers in turn"].map(str::to_owned)].concat();
    let advice = if has_hook { "" } else { " If a server stays unreachable, restart it yourself, or give --service." };
    let note = format!("An earlier restart has not finished.{advice}\n");
    carry_out(request, &[stuck.as_slice(), &stopped, &running].concat(), &titles, &note, |operation| {
        for (at, title) in starts.iter().enumerate() {
            operation.step(title, |it| match (at == 0 && stuck.is_some(), has_hook) {
                (true, false) => it.restart(at),
                (is_stuck, _) => it.fleet.service(at, if is_stuck { "restart" } else { "start" }, it.within),
            })?;
        }
        operation.step(wait, Operation::settle)?;
        Roll::plan(request)?.run(request, operation, record)
    })
}

/// Whether a server that has not rejoined may restart again, to read its corrected files. The others must serve without it, and it
/// must not be on its way back.
fn may_restart(layout: &Layout, address: &Address, has_hook: bool) -> bool {
    let Some(server @ Server { info, .. }) = layout.picture.find(address) else { return false };
    let is_loading = info.is("loading", "1") || server.silence().contains("LOADING");
    let is_busy =
        is_loading || info.is("master_sync_in_progress", "1") || members::is_stopping(server) || leads(server);
    let is_ready = |it: &Address| layout.picture.find(it).is_some_and(|it| it.readiness().is_ok());
    let are_others_ready = layout.members.iter().all(|it| it == address || is_ready(it));
    (has_hook || server.failure().is_none()) && !is_busy && are_others_ready && layout.running().contains(address)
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
        layout.warn_of_left_out()?;
        let servers = layout.running();
        layout.require(request, &servers)?.iter().try_for_each(|server| files::check_restart(request, server))?;
        let mut fleet = request.fleet(&servers);
        let picture = fleet.read_all();
        let run_ids = Vec::from_iter(picture.servers.iter().map(|it| it.info.text("run_id").to_owned()));
        let outdated = Outdated { processes: run_ids.clone(), ..Outdated::NONE };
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
        record.save("restarting")?;
        operation.fleet = request.fleet(&self.servers);
        operation.outdated.processes.clone_from(&self.run_ids);
        operation.roll(&[], &self.steps, |at| {
            record.set_addresses("current", &self.servers[at..=at]);
            record.save("restarting")
        })?;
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
            // Only for these does the running value not show what the server's files say.
            let overridden = Vec::from_iter(server.info.text("shared_config_overrides").split(','));
            let is_common = |it: &Directive| !it.flags.per_host && !overridden.contains(&it.name) && it.name != "group";
            let names = effects::unlike_profile(&operation.fleet, &server, is_common).join(", ");
            ensure!(
                names.is_empty() || effects::is_standby(&server),
                "{address} has restarted with other values than the profile has: {names}. Copy the file to its host, \
                 or see its log for the reason"
            );
        }
        operation.conclude()?;
        Ok(format!("All {} servers have restarted, and are in sync.", self.servers.len()))
    }
}
