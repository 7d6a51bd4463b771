//! `restart`: an upgrade in which the outdated servers are the processes that ran when it began.

use inspect::access::Failure;

use super::files;
use super::layout::Layout;
use super::options::Request;
use super::plan::{WAIT, carry_out, ensure};
use super::record::Record;
use crate::error::{Error, Result};
use crate::screen::say;
use crate::upgrade::effects;
use crate::upgrade::members::{self, Outdated};
use crate::upgrade::operation::line;
use crate::wait::Seen;

pub fn run(request: &Request) -> Result<()> {
    let mut record = Record::open(request, "restart")?;
    if record.is_new() {
        let layout = Layout::read(request)?;
        layout.warn_of_stale()?;
        let servers = layout.require(request, &layout.running())?;
        servers.iter().try_for_each(|server| files::check_restart(request, server))?;
        record.set_addresses("servers", &layout.running());
        record.fields.set("processes", Vec::from_iter(servers.iter().map(|it| it.info.text("run_id"))).join(" "));
    } else {
        say(&format!("This resumes an earlier restart. To start over, delete {}.", record.path.display()))?;
    }
    let outdated = Outdated::Processes(record.fields.text("processes").split(' ').map(str::to_owned).collect());
    let servers = record.addresses("servers");
    let mut fleet = request.fleet(&servers);
    let picture = fleet.read_all();
    // The last run may have ended between the stop and the start.
    let down = Vec::from_iter((0..servers.len()).filter(|at| picture.servers[*at].away == Some(Failure::NotListening)));
    let start = |at: &usize| format!("start {}", servers[*at]);
    let (titles, note): (Vec<String>, _) = match members::read(&fleet.names, &picture, &outdated) {
        Ok(members) => {
            let steps = members.steps(&[]);
            let note = effects::describe(&fleet, &picture.servers, &members, &steps)?;
            (steps.iter().map(|step| line(&members, *step, &[])).collect(), note)
        }
        Err(problems) if record.is_new() => return Err(Error::Unhealthy { problems, hint: "" }),
        Err(_) => {
            let rest = [WAIT, "restart the remaining servers in turn"].map(str::to_owned);
            (down.iter().map(start).chain(rest).collect(), String::new())
        }
    };
    carry_out(request, &servers, &titles, &note, |operation| {
        record.save("restarting")?;
        down.iter().try_for_each(|at| operation.step(&start(at), |it| it.fleet.service(*at, "start", it.within)))?;
        operation.outdated = outdated;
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
        Ok(format!("All {} servers have restarted, and are in sync.", servers.len()))
    })
}
