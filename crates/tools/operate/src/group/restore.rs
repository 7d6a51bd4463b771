//! `restore`: the group is founded again, from its archive at a point in time and with its present users and settings.
//!
//! ```text
//!   prepare, while it serves ─► "prepared" ─► stop all, exchange files ─► "exchanged" ─► start, archive, standbys ─► "done"
//! ```
//!
//! No group is founded while a member has the former roster. So until every directory is exchanged there is no new write,
//! and the exchange is repeated whole: a host may have rebooted. Afterwards it is never repeated. The directories show that
//! too, in case the record is behind or elsewhere. Until a member is stopped, a rerun makes a new plan.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;

use client::Address;
use discovery::Fields;
use inspect::picture::{Server, order};
use inspect::text::shown;
use statefile::SHARED;

use super::archive::Backups;
use super::archive::{TAKE_OVER, has_other_writer, take_over};
use super::directory::{Directory, PATHS};
use super::files;
use super::layout::{Layout, check_release, check_writes, is_stopped, leads, survey};
use super::options::Request;
use super::plan::{carry_out, ensure, joined};
use super::record::Record;
use super::room;
use super::shell::Shell;
use crate::error::{Error, Result};
use crate::screen::say;
use crate::upgrade::operation::Operation;
use crate::wait::Seen;

const STOP: &str = "stop all members";
const START: &str = "start all members, and wait until the group is whole";
const AGAIN: &str = "To discard the present data and restore again, give a time that is one millisecond earlier";

pub fn run(request: &Request, typed: &str, backups: Backups) -> Result<()> {
    let shell = request.shell.as_ref().ok_or_else(|| Error::Usage("restore needs --shell; see --help".to_owned()))?;
    let time = (backups.past_time)(typed).map_err(Error::Usage)?;
    if request.apply && !is_absolute(typed) {
        let why = "a rerun on another day or in another time zone must mean the same restore";
        return Err(Error::Usage(format!("with --apply, write --to-time {time}: {why}")));
    }
    let name = format!("restore-{}", time.replace(['-', ':'], ""));
    let mut record = Record::open(request, &name)?;
    if record.is_at("done") {
        let is_restored = survey(request)?.data().filter_map(lineage).any(|it| record.fields.is("lineage", &it));
        ensure!(is_restored, "a restore to {time} has finished before, but no member continues its data. {AGAIN}");
        return say(&format!("The restore to {time} has already finished. Nothing was changed."));
    }
    if record.is_at("prepared") && !has_begun(request, &record, &directories(shell, &record, &name))? {
        record.reset(request);
    }
    let readings = if record.is_new() { describe(request, &mut record)? } else { Vec::new() };
    let (members, standbys) = (record.addresses("servers"), record.addresses("standbys"));
    ensure!(!members.is_empty(), "{} is damaged", record.path.display());
    let directories = directories(shell, &record, &name);
    for (Server { address, info, .. }, directory) in readings.iter().zip(&directories) {
        ensure!(
            directory.belongs_to(info)?,
            "--shell does not lead to the directory of {address}, or may not write it"
        );
        let work = &directory.work;
        ensure!(
            !directory.is_exchanged()?,
            "{work} on {address} shows an earlier restore to {time}. To discard the writes since, move it away on each member"
        );
        directory.rehearse()?;
    }
    let marks = directories.iter().map(Directory::is_exchanged).collect::<Result<Vec<_>>>()?;
    let is_exchanged = record.is_at("exchanged") || !marks.contains(&false);
    if !record.is_new() {
        // After the exchange, the others get the data from the first.
        let needed = if is_exchanged { 1 } else { members.len() };
        for (address, directory) in members.iter().zip(&directories).take(needed) {
            ensure!(
                directory.is_valid()?,
                "this restore cannot resume: {address} has lost its files, or was restored to another time. {AGAIN}"
            );
        }
    }

    let url = record.fields.text("archive").to_owned();
    let prepare = format!("restore {url} to {time}, and copy the data to {}", members[0]);
    let exchange = format!("move each member's files to {name}/former in its directory");
    let resync = format!("replace the data of {}", joined(&standbys, ", "));
    let titles = [prepare.as_str(), STOP, &exchange, START, TAKE_OVER, &resync];
    let first = if is_exchanged { 3 } else { usize::from(!record.is_new()) };
    let note = format!("This discards all writes since {time}. Users and settings stay.\n");
    let note = if is_exchanged { "" } else { &note };
    carry_out(request, &members, &titles[first..6 - usize::from(standbys.is_empty())], note, |operation| {
        if record.is_new() {
            operation.step(&prepare, |it| {
                // If the archive lacks the time, the restore fails.
                let is_writer = it.fleet.ask(0, &["ARCHIVE", "FLUSH"]).is_ok();
                record.fields.set("writer", if is_writer { "yes" } else { "no" });
                let local = request.records.join("restored");
                let _ = fs::remove_dir_all(&local);
                DirBuilder::new().mode(0o700).create(&local).map_err(Error::file(&local))?;
                (backups.restore)(&url, &time, &local)
                    .map_err(|why| Error::Check(format!("{}\nNo server was changed.", why.trim_end())))?;
                // The copy of an interrupted run takes up room.
                directories.iter().try_for_each(Directory::clean_up)?;
                room::check(&local.join("dump.rdb"), &readings, &directories)?;
                for (at, directory) in directories.iter().enumerate() {
                    directory.prepare(record.fields.text("list"), (at == 0).then_some(local.as_path()))?;
                }
                fs::remove_dir_all(&local).map_err(Error::file(&local))
            })?;
            record.save("prepared")?;
        }
        if !is_exchanged {
            // The leader is last, which avoids a failover.
            operation.step(STOP, |it| (0..members.len()).rev().try_for_each(|at| stop(it, at)))?;
            operation.step(&exchange, |_| exchange_files(&directories))?;
        }
        record.save("exchanged")?;
        let primary = operation.step(START, |it| start(it, &directories, &record))?;
        operation.step(TAKE_OVER, |it| {
            if record.fields.is("writer", "yes") || !has_other_writer(it, primary, &url, backups)? {
                return take_over(it, primary);
            }
            say(&shown(&format!(
                "Warning: another server still writes {url}, and keeps it. This group's writes are not backed up. Give it \
                 its own archive-url, or stop that server and run ARCHIVE TAKEOVER on {}.",
                members[primary]
            )))
        })?;
        if !standbys.is_empty() {
            operation.fleet = request.fleet(&[&members[..], &standbys].concat());
            operation.step(&resync, |it| {
                (0..standbys.len()).try_for_each(|at| attach(it, members.len() + at, &members[primary]))?;
                it.settle()
            })?;
        }
        directories.iter().try_for_each(Directory::clean_up)?;
        let restored = operation.read(primary)?;
        check_writes(&restored)?;
        record.fields.set("lineage", lineage(&restored).unwrap_or_default());
        record.save("done")?;
        Ok(format!("The group is back at {time}. Its former data are in {} on each member.", directories[0].work))
    })
}

fn directories<'a>(shell: &'a Shell, record: &Record, name: &str) -> Vec<Directory<'a>> {
    let paths = |at: usize| PATHS.map(|name| record.fields.text(&format!("{name}{at}")).to_owned());
    let members = record.addresses("servers").into_iter().enumerate();
    members.map(|(at, address)| Directory::new(shell, address, paths(at), name)).collect()
}

/// Whether a prepared restore has a member that is stopped, or whose files have begun to move.
fn has_begun(request: &Request, record: &Record, directories: &[Directory<'_>]) -> Result<bool> {
    let picture = request.fleet(&record.addresses("servers")).read_all();
    let listed = picture.listed();
    for (server, directory) in picture.servers.iter().zip(directories) {
        let is_replaced = !listed.is_empty() && !listed.contains(&server.address);
        if !is_replaced && (is_stopped(server) || directory.has_former()?) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The ID that a member's group got when it was founded. Failovers and new members keep it.
fn lineage(server: &Server) -> Option<String> {
    Fields::of_words(server.info.text("group_report"), ',').get("lineage").map(str::to_owned)
}

/// Whether a valid time is a Unix time, or has a date and an offset.
fn is_absolute(time: &str) -> bool {
    let has_offset = |(date, clock): (&str, &str)| date.contains('-') && clock.contains(['Z', 'z', '+', '-']);
    time.split_once(':').is_none_or(has_offset)
}

/// Notes what a rerun needs while the servers are stopped. Returns the members, beginning with the leader.
fn describe(request: &Request, record: &mut Record) -> Result<Vec<Server>> {
    let layout = Layout::read(request)?;
    let mut servers = layout.require(request, &layout.all())?;
    servers.truncate(layout.members.len());
    servers.sort_by_key(|server| !leads(server));
    for (at, server) in servers.iter().enumerate() {
        let is_member = server.is_member() && server.info.is("group_name", &layout.name);
        ensure!(is_member, "{} is listed, but is no member of {}", server.address, layout.name);
        ensure!(server.config.get("dir").is_some(), "{} refuses CONFIG GET", server.address);
        check_release(server)?;
        files::check_restart(request, server)?;
        PATHS.iter().for_each(|name| record.fields.set(&format!("{name}{at}"), server.config.text(name)));
    }
    let Server { address, info, .. } = &servers[0];
    ensure!(!info.text("archive_url").is_empty(), "{address} has no archive-url");
    record.fields.set("archive", info.text("archive_url"));
    record.fields.set("history", info.text("master_replid"));
    record.fields.set("list", format!("{} {}", layout.name, joined(&layout.members, " ")));
    record.set_addresses("servers", &Vec::from_iter(servers.iter().map(|server| server.address.clone())));
    record.set_addresses("standbys", &layout.all()[servers.len()..]);
    Ok(servers)
}

fn stop(operation: &mut Operation, at: usize) -> Result<()> {
    operation.fleet.service(at, "stop", operation.within)?;
    operation.wait("waiting for the stop", |fleet| match is_stopped(&fleet.read(at)) {
        true => Ok(Seen::Is(())),
        false => Ok(Seen::NotYet(format!("the port of {} is not closed", fleet.names[at]))),
    })
}

fn exchange_files(directories: &[Directory<'_>]) -> Result<()> {
    // The leadership may have moved since the plan. Of equal versions, the last one is chosen.
    let shared = directories.iter().rev().map(Directory::shared_state).collect::<Result<Vec<_>>>()?;
    let shared = Vec::from_iter(shared.into_iter().flatten());
    let related = shared.iter().filter(|it| shared.last().is_some_and(|leader| leader.origin == it.origin));
    let newest = related.max_by_key(|it| it.number);
    for directory in directories {
        directory.unmark()?;
        newest.iter().try_for_each(|it| directory.add(SHARED.name, it.file.clone()))?;
    }
    directories.iter().try_for_each(Directory::exchange)
}

/// Returns the primary.
fn start(operation: &mut Operation, directories: &[Directory<'_>], record: &Record) -> Result<usize> {
    for (at, directory) in directories.iter().enumerate() {
        if is_stopped(&operation.fleet.read(at)) {
            operation.fleet.service(at, "start", operation.within)?;
        }
        let Server { address, config, .. } = operation.read(at)?;
        let has_paths = PATHS.iter().zip(&directory.paths).all(|(name, path)| config.is(name, path));
        ensure!(has_paths, "{address} has started with other files than {}", directory.paths.join(", "));
    }
    let primary = operation.settle()?.leader(0);
    let Server { address, info, .. } = operation.read(primary)?;
    let is_former = ["master_replid", "master_replid2"].iter().any(|id| info.is(id, record.fields.text("history")));
    ensure!(!is_former, "{address} continues the former data. Was it stopped, and has it stayed so?");
    Ok(primary)
}

/// A standby refuses a group that was founded again, until `REPLICAOF` overrules that.
fn attach(operation: &mut Operation, at: usize, primary: &Address) -> Result<()> {
    let (standby, (host, port)) = (operation.read(at)?, order(primary));
    ensure!(standby.is_replica(), "{} was promoted meanwhile, so it keeps its data", standby.address);
    operation.send(at, &["REPLICAOF", &host, &port.to_string()])
}
