//! `switch`: the group stops accepting writes, and the named standby continues from its last one.
//!
//! ```text
//!   fence the group ─► catch up ─► record "promoting" ─► promote ─► its file ─► lift its fence ─► archive ─► record "done"
//! ```
//!
//! The fence is a shared setting. So it outlasts failovers and restarts, and the standby has it too until its role is in its
//! file. A standby that is a primary without the record was promoted in another way, and may lack writes.

use client::Address;
use inspect::picture::Server;

use super::archive::{TAKE_OVER, take_over};
use super::files;
use super::layout::{Layout, check_release, check_writes, leads, survey};
use super::options::Request;
use super::plan::{carry_out, ensure};
use super::record::Record;
use crate::error::Result;
use crate::fence::{LastWrite, MAX_LAG, MIN_REPLICAS};
use crate::screen::say;
use crate::upgrade::operation::Operation;
use crate::wait::Seen;

const TOO_MANY: &str = "99";
const FENCE: &str = "make the group refuse writes";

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
    files::check(request, standby, "replicaof")?;
    let mut servers = vec![address.clone()];
    if standby.is_replica() && is_group_lost {
        let is_alive = picture.data().any(leads)
            || standby.info.is_linked() && standby.info.number("master_last_io_seconds_ago") < 3;
        ensure!(!is_alive, "the group is not lost. Switch without --group-is-lost, which loses no write");
        ensure!(standby.info.offset() > 1 || standby.keys() > 0, "{address} has never had the group's data");
        if check_release(standby).is_err() {
            say(&format!("Warning: if {address} has --replicaof on its command line, remove it before a restart."))?;
        }
    } else if standby.is_replica() {
        let follows = standby.info.is_linked() && picture.primary_of(standby).is_some_and(leads);
        ensure!(
            follows,
            "{address} does not follow a primary of a group, so it may lack writes; see `rubellite doctor`. If the \
             group is gone, add --group-is-lost"
        );
        check_release(standby)?;
        servers.extend(Layout::read(request)?.members);
    }

    let (is_planned, has_archive) = (servers.len() > 1, standby.info.get("archive_state").is_some());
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
    carry_out(request, &servers, titles, note, |operation| {
        if request.shell.is_none() {
            // A file that cannot be written shows before the group is fenced.
            operation.send(0, &["CONFIG", "REWRITE"])?;
        }
        if is_planned {
            operation.step(FENCE, |it| {
                let leader = wait_for_leader(it)?;
                it.send(leader, &["CONFIG", "SET", MIN_REPLICAS, TOO_MANY, MAX_LAG, "10"])
            })?;
            operation.step(&catch_up, |it| wait_for_last_write(it, address))?;
        }
        record.save("promoting")?;
        operation.step(&promote, |it| {
            it.send(0, &["REPLICAOF", "NO", "ONE"])?;
            files::save(request, it, 0, "replicaof", "")?;
            // A replica would pass this change on to the group.
            ensure!(!it.read(0)?.is_replica(), "{address} has become a replica again");
            it.send(0, &["CONFIG", "SET", MIN_REPLICAS, "0"])?;
            if request.shell.is_none() {
                // The last rewrite has stored the fence.
                it.send(0, &["CONFIG", "REWRITE"])?;
            }
            it.wait("waiting for the standby to serve", |fleet| {
                let server = fleet.read(0);
                let serves = !server.is_replica() && server.info.is("serving_state", "open");
                Ok(if serves { Seen::Is(()) } else { Seen::NotYet(server.info.text("serving_reason").to_owned()) })
            })
        })?;
        if has_archive {
            operation.step(TAKE_OVER, |it| take_over(it, 0))?;
        }
        check_writes(&operation.read(0)?)?;
        record.save("done").map(|()| result)
    })
}

fn wait_for_leader(operation: &mut Operation) -> Result<usize> {
    operation.wait("waiting for the group", |fleet| {
        let leader = fleet.read_all().servers.iter().position(leads);
        Ok(leader.map_or_else(|| Seen::NotYet("no member leads".to_owned()), Seen::Is))
    })
}

fn wait_for_last_write(operation: &mut Operation, address: &Address) -> Result<()> {
    let mut last_write = LastWrite::default();
    operation.wait("waiting for the standby", |fleet| {
        let servers = fleet.read_all().servers;
        let is_fenced = |it: &&Server| it.config.is(MIN_REPLICAS, TOO_MANY) && !it.config.is(MAX_LAG, "0");
        if let Some(Server { info, .. }) = servers.iter().filter(is_fenced).find(|it| leads(it)) {
            last_write.update(info);
            if servers[0].info.is_linked() && last_write.is_on(&servers[0].info) {
                return Ok(Seen::Is(()));
            }
        }
        Ok(Seen::NotYet(format!("{address} is behind. To give up, set {MIN_REPLICAS} back on a member")))
    })
}
