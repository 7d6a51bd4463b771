//! `restart`: an upgrade in which the outdated servers are the processes that run when it begins.
//!
//! Each run restarts every server, because the files may have changed since an earlier one. The record only permits
//! starting a server that such a run may have left stopped.

use client::Address;

use super::files;
use super::layout::{Layout, is_stopped};
use super::options::Request;
use super::plan::{WAIT, carry_out, ensure};
use super::record::Record;
use crate::error::{Error, Result};
use crate::upgrade::effects;
use crate::upgrade::members::{self, Outdated};
use crate::upgrade::operation::{Operation, line};
use crate::wait::Seen;

/// A rolling restart that has passed its checks.
struct Roll {
    servers: Vec<Address>,
    run_ids: Vec<String>,
    titles: Vec<String>,
    note: String,
}

pub fn run(request: &Request) -> Result<()> {
    let record = Record::open(request, "restart")?;
    let (stopped, running) = recorded_servers(request, &record);
    if stopped.is_empty() {
        match Roll::plan(request) {
            Ok(roll) => {
                return carry_out(request, &roll.servers, &roll.titles, &roll.note, |it| roll.run(request, it, record));
            }
            // The server that an interrupted run has restarted last may still be loading or joining.
            Err(Error::Unhealthy { .. }) if !running.is_empty() => {}
            Err(error) => return Err(error),
        }
    }
    let starts = Vec::from_iter(stopped.iter().map(|address| format!("start {address}")));
    let titles = [&starts[..], &[WAIT, "restart all servers in turn"].map(str::to_owned)].concat();
    let note = "An earlier restart has not finished.\n";
    carry_out(request, &[stopped, running].concat(), &titles, note, |operation| {
        for (at, title) in starts.iter().enumerate() {
            operation.step(title, |it| it.fleet.service(at, "start", it.within))?;
        }
        operation.step(WAIT, Operation::settle)?;
        Roll::plan(request)?.run(request, operation, record)
    })
}

/// The stopped servers of the last run that still belong to the group, and the group's other servers.
fn recorded_servers(request: &Request, record: &Record) -> (Vec<Address>, Vec<Address>) {
    let picture = request.fleet(&record.addresses("servers")).read_all();
    let layout = Some(picture).filter(|it| !it.listed().is_empty()).and_then(|it| Layout::of(it).ok());
    let Some(layout) = layout else { return Default::default() };
    let (mut stopped, mut running) = (layout.all(), layout.running());
    stopped.retain(|address| layout.picture.find(address).is_some_and(is_stopped));
    running.retain(|address| !stopped.contains(address));
    (stopped, running)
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
        let members = members::read(&fleet.names, &picture, &Outdated::Processes(run_ids.clone()))
            .map_err(|problems| Error::Unhealthy { problems, hint: "" })?;
        let steps = members.steps(&[]);
        let note = effects::describe(&fleet, &picture.servers, &members, &steps)?;
        Ok(Roll { servers, run_ids, titles: steps.iter().map(|step| line(&members, *step, &[])).collect(), note })
    }

    fn run(&self, request: &Request, operation: &mut Operation, mut record: Record) -> Result<String> {
        record.set_addresses("servers", &self.servers);
        // Only 0.7.0 reads this, and would restart nothing without it.
        record.fields.set("processes", self.run_ids.join(" "));
        record.save("restarting")?;
        operation.fleet = request.fleet(&self.servers);
        operation.outdated = Outdated::Processes(self.run_ids.clone());
        operation.roll(&[], &[])?;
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
