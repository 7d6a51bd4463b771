//! `switch`: the group stops accepting writes, and the named standby continues from its last one.
//!
//! ```text
//!   fence ─► catch up ─► record "promoting" ─► promote ─► its file ─► stop the group's reads ─► lift its fence ─► archive ─► record "done"
//! ```
//!
//! The fence is a shared setting. So it outlasts failovers and restarts, and the standby has it too until its role is in its
//! file. A standby that is a primary without the record was promoted in another way, and may lack writes.

use discovery::ServingState;
use inspect::picture::Server;

use super::archive::{TAKE_OVER, take_over};
use super::files;
use super::hand_over::{self, HandOver};
use super::layout::{Layout, check_writes, leads, survey};
use super::options::Request;
use super::plan::{carry_out, ensure};
use super::record::Record;
use crate::error::{Error, Result};
use crate::fence::MIN_REPLICAS;
use crate::screen::say;
use crate::upgrade::operation::Operation;
use crate::wait::Seen;

const FENCE: &str = "make the group refuse writes";
const PROMOTION: [&str; 3] = ["REPLICAOF", "NO", "ONE"];

pub fn run(request: &Request, is_group_lost: bool) -> Result<()> {
    let picture = survey(request)?;
    let standby @ Server { address, .. } = &picture.servers[0];
    let mut record = Record::open(request, &format!("switch-{address}").replace('/', "-"))?;
    let result = format!("{address} is the primary. Stop the old members, and point the clients at it.");
    if !standby.is_replica() && record.is_at("done") {
        return say(&format!("The switch has already finished. {result}"));
    }
    ensure!(!standby.is_member(), "{address} is a member of a group. Name the standby");
    ensure!(
        standby.is_replica() || record.is_at("promoting"),
        "{address} is no replica, and this task has not promoted it"
    );
    picture.data().try_for_each(hand_over::check_no_cut_over)?;
    files::check(request, standby, "replicaof")?;
    // The group that must have stayed fenced when the standby opens.
    let mut members = if is_group_lost { Vec::new() } else { record.addresses("members") };
    if standby.is_replica() && is_group_lost {
        let is_alive = picture.data().any(leads)
            || standby.info.is_linked() && standby.info.number("master_last_io_seconds_ago") < 3;
        ensure!(!is_alive, "the group is not lost. Switch without --group-is-lost, which loses no write");
        ensure!(standby.info.offset() > 1 || standby.keys() > 0, "{address} has never had the group's data");
        if !standby.shares_config() {
            say(&format!("Warning: {address} lacks `shared-config yes`, so it may not have the group's users."))?;
        }
    } else if standby.is_replica() {
        let primary = picture.primary_of(standby).filter(|it| standby.info.is_linked() && leads(it));
        let primary = primary.ok_or_else(|| {
            Error::Check(format!(
                "{address} does not follow a primary of a group, so it may lack writes; see `rubellite doctor`. If \
                 the group is gone, add --group-is-lost"
            ))
        })?;
        members = Layout::read(request)?.members;
        hand_over::check(primary, standby)?;
    }

    let (is_planned, has_archive) =
        (standby.is_replica() && !is_group_lost, standby.info.get("archive_state").is_some());
    let catch_up = format!("wait until {address} has the last write");
    let promote = format!("promote {address}, and remove replicaof from its file");
    let titles = [FENCE, &catch_up, &promote, TAKE_OVER];
    let titles = &titles[if is_planned { 0 } else { 2 }..3 + usize::from(has_archive)];
    let note = match is_group_lost {
        true => {
            "Writes that had not reached it are lost. If the group returns, it accepts writes: keep clients away.\n"
        }
        false => "",
    };
    let servers = [std::slice::from_ref(address), &members].concat();
    carry_out(request, &servers, titles, note, |operation| {
        if request.shell.is_none() {
            // A file that cannot be written shows before the group is fenced.
            operation.send(0, &["CONFIG", "REWRITE"])?;
        }
        let mut hand_over = HandOver::new(&request.access, address, &members);
        record.set_addresses("members", &members);
        if is_planned {
            hand_over.guard(operation, |hand_over, operation| {
                // An earlier run's intention to promote is void, since the standby is a replica.
                record.save("fencing")?;
                hand_over.check_stream(operation)?;
                operation.step(FENCE, |it| hand_over.fence(it))?;
                record.fields.set("version", operation.step(&catch_up, |it| hand_over.catch_up(it))?);
                record.save("promoting")?;
                hand_over.promote(operation, &PROMOTION)
            })?;
        } else {
            record.save("promoting")?;
        }
        operation.step(&promote, |it| {
            it.send(0, &PROMOTION)?;
            files::save(request, it, 0, "replicaof", "")?;
            if !members.is_empty() {
                let advice = "To open it all the same, stop the group and add --group-is-lost";
                let is_fenced = HandOver::close(record.fields.number("version"), it);
                ensure!(
                    is_fenced.map_err(|why| Error::Check(format!("{why}. {address} is promoted. {advice}")))?,
                    "the group's shared settings have changed since {address} caught up, so it may lack writes. Make it \
                     a replica again with REPLICAOF, and rerun. {advice}"
                );
                // From here on, a rerun does not need the group.
                record.set_addresses("members", &[]);
                record.save("promoting")?;
            }
            open(request, it)
        })?;
        if has_archive {
            operation.step(TAKE_OVER, |it| take_over(it, &[0]))?;
        }
        check_writes(&operation.read(0)?)?;
        record.save("done").map(|()| result)
    })
}

/// Lifts the fence of the promoted standby.
fn open(request: &Request, operation: &mut Operation) -> Result<()> {
    // A replica would pass this change on to the group.
    let standby = operation.read(0)?;
    ensure!(!standby.is_replica(), "{} has become a replica again", standby.address);
    operation.send(0, &["CONFIG", "SET", MIN_REPLICAS, "0"])?;
    if request.shell.is_none() {
        // The last rewrite has stored the fence.
        operation.send(0, &["CONFIG", "REWRITE"])?;
    }
    operation.wait("waiting for the standby to serve", |fleet| {
        let server = fleet.read(0);
        let serves = !server.is_replica() && server.info.serving_state() == Some(ServingState::Open);
        Ok(if serves { Seen::Is(()) } else { Seen::NotYet(server.info.text("serving_reason").to_owned()) })
    })
}
