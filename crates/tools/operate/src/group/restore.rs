//! `restore`: a group or a named cluster is founded again, from its archive at a point in time and with its present users
//! and settings. The first server of each shard, its *founder*, gets the data. A group is one shard.
//!
//! ```text
//!   prepare, while it serves ─► "prepared" ─► stop all, exchange files ─► "exchanged" ─► start, archive, standbys ─► "done"
//! ```
//!
//! No group is founded while a member has the former roster, and no shard takes writes before its replicas are attached. So
//! until every directory is exchanged there is no new write, and the exchange is repeated whole: a host may have rebooted.
//! Afterwards it is never repeated. The directories show that too, in case the record is behind or elsewhere. Until a server
//! is stopped, a rerun makes a new plan. For `latest` it does so until files have moved, because the others may have taken writes.
//!
//! An exchange removes the `valid` marks of all other restores. So of two concurrent runs, at most one gets past its next check.
//!
//! `--lost-shards` takes the same steps, but stops only the founders, which are blank.

use std::fs::{self, DirBuilder};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use client::Address;
use cluster_admin::health::uncovered;
use discovery::Fields;
use inspect::picture::{Server, order};
use statefile::SHARED;

use super::archive::{Backups, HISTORIES, TAKE_OVER, has_other_writer, take_over};
use super::directory::Directory;
use super::layout::{Layout, check_login, check_writes, is_stopped, leads, survey};
use super::options::Request;
use super::plan::{carry_out, ensure, joined};
use super::record::Record;
use super::shards::{self, Lost};
use super::{files, room};
use crate::error::{Error, Result};
use crate::link::Link;
use crate::screen::say;
use crate::upgrade::operation::Operation;
use crate::upgrade::preflight;
use crate::upgrade::release::check_supported;
use crate::wait::Seen;

const LATEST: &str = "latest";
const AGAIN: &str = "To discard the present data and restore again, give a time that is one millisecond earlier";

struct Restore<'a> {
    request: &'a Request,
    backups: Backups,
    record: Record,
    /// The argument of `--to-time`, in UTC unless it is `latest`. `None` for the lost shards.
    time: Option<String>,
    /// The founders come first.
    servers: Vec<Address>,
    directories: Vec<Directory<'a>>,
    /// How many of the servers, from the first, get new files.
    replaced: usize,
}

/// What only a new plan has read.
struct Readings {
    servers: Vec<Server>,
    lost: Option<Lost>,
}

/// Without a time, it restores the lost shards of a cluster.
pub fn run(request: &Request, typed: Option<&str>, backups: Backups) -> Result<()> {
    let shell = request.shell.as_ref().ok_or_else(|| Error::Usage("restore needs --shell; see --help".to_owned()))?;
    let time = typed.map(|typed| fixed_time(request, typed, backups)).transpose()?;
    let name = format!("restore-{}", time.as_ref().map_or("lost-shards".to_owned(), |it| it.replace(['-', ':'], "")));
    let mut record = Record::open(request, &name)?;
    if record.is_at("done") {
        let restored = record.fields.get("time").or(time.as_deref()).unwrap_or_default();
        let is_ours = |id: String| record.fields.text("lineage").split(' ').any(|it| it == id);
        let (picture, is_repeatable) = (survey(request)?, typed == Some(LATEST));
        // After a later loss of data, `latest` asks for another restore.
        let has_all_slots =
            picture.cluster().is_none() || uncovered(picture.data().filter_map(Server::myself)).is_empty();
        let is_intact = !is_repeatable || has_all_slots;
        if is_intact && picture.data().filter_map(lineage).any(is_ours) {
            return say(&format!("The restore to {restored} has already finished. Nothing was changed."));
        }
        ensure!(
            is_repeatable,
            "a restore to {restored} has finished before, but no server continues its data. {AGAIN}"
        );
    }
    let replaced = |record: &Record| if time.is_some() { record.addresses("servers").len() } else { founders(record) };
    let mut has_begun = true;
    if record.is_at("prepared") {
        let (stopped, has_moved) = progress(request, &Directory::all(shell, &record, &name), replaced(&record))?;
        has_begun = has_moved || !stopped.is_empty() && typed != Some(LATEST);
        if !has_begun && !stopped.is_empty() {
            start_again(request, &stopped)?;
            if !request.apply {
                return Ok(());
            }
        }
    }
    if record.is_at("done") || !has_begun || time.is_none() && !record.is_new() && shards::are_lost(request)? {
        record.reset(request);
    }
    let readings = record.is_new().then(|| describe(request, &mut record, time.is_none(), backups)).transpose()?;
    let lost = readings.as_ref().and_then(|it| it.lost.as_ref());
    if lost.is_some_and(|lost| lost.slots.is_empty()) {
        return say("No shard is lost. Nothing was changed.");
    }
    let (servers, directories) = (record.addresses("servers"), Directory::all(shell, &record, &name));
    let replaced = replaced(&record);
    let is_sound = founders(&record) <= servers.len() && (record.fields.number("donor") as usize) < servers.len();
    ensure!(is_sound, "{} is damaged", record.path.display());
    Restore { request, backups, record, time, servers, directories, replaced }.carry_out(&name, readings)
}

impl Restore<'_> {
    fn carry_out(mut self, name: &str, readings: Option<Readings>) -> Result<()> {
        let is_exchanged = self.check(readings.as_ref())?;
        let (url, standbys) = (self.record.fields.text("archive").to_owned(), self.record.addresses("standbys"));
        let founders = joined(&self.servers[..founders(&self.record)], ", ");
        // A rerun keeps the snapshot that it has prepared.
        let time = self.time.as_deref().filter(|it| *it != LATEST).or(self.record.fields.get("time"));
        let time = time.unwrap_or("the latest archived time");
        let (what, who, noun, then) = match (&self.time, self.is_cluster()) {
            (None, _) => {
                ("the lost shards of ", &*founders, "blank node", "forget the lost nodes, and attach the replicas")
            }
            (_, true) => ("", "all nodes", "node", "and attach the replicas"),
            (_, false) => ("", "all members", "member", "and wait until the group is whole"),
        };
        let prepare = format!("restore {what}{url} to {time}, and copy the data to {founders}");
        let (stop, start) = (format!("stop {who}"), format!("start {who}, {then}"));
        let exchange = format!("move each {noun}'s files to {name}/former in its directory");
        let resync = format!("replace the data of {}", joined(&standbys, ", "));
        let titles = [&prepare, &stop, &exchange, &start, TAKE_OVER, &resync];
        let first = if is_exchanged { 3 } else { usize::from(readings.is_none()) };
        let mut note = match self.time {
            _ if is_exchanged => String::new(),
            Some(_) => format!("This discards all writes since {time}. Users and settings stay.\n"),
            None => "The other shards keep serving. Writes that were not archived are lost.\n".to_owned(),
        };
        if readings.is_some() && self.time.as_deref().is_none_or(|it| it == LATEST) {
            let newest = (self.backups.last_uploads)(&url).ok().and_then(|all| all.into_values().max());
            let newest = newest.and_then(|ms| (self.backups.past_time)(&(ms / 1000).to_string()).ok());
            note.extend(newest.map(|time| format!("The archive's newest log is from {time}.\n")));
        }
        let (titles, servers) = (&titles[first..6 - usize::from(standbys.is_empty())], self.servers.clone());
        carry_out(self.request, &servers, titles, &note, |operation| {
            if let Some(readings) = &readings {
                operation.step(&prepare, |it| self.prepare(it, readings))?;
                self.record.save("prepared")?;
            }
            if !is_exchanged {
                operation.step(&stop, |it| self.stop(it))?;
                operation.step(&exchange, |_| self.exchange())?;
            }
            self.record.save("exchanged")?;
            let primary = operation.step(&start, |it| self.start(it))?;
            operation.step(TAKE_OVER, |it| self.take_archive(it))?;
            if let Some(primary) = primary.filter(|_| !standbys.is_empty()) {
                operation.fleet = self.request.fleet(&[&servers[..], &standbys].concat());
                operation.step(&resync, |it| {
                    (0..standbys.len()).try_for_each(|at| attach(it, servers.len() + at, &servers[primary]))?;
                    it.settle()
                })?;
            }
            self.finish(operation)
        })
    }

    fn is_cluster(&self) -> bool {
        self.record.fields.get("layout").is_some()
    }

    /// The indexes of the servers of each restored shard, beginning with its founder.
    fn shards(&self) -> Vec<Vec<usize>> {
        let lines = if self.is_cluster() { shards::lines(&self.record) } else { vec![self.servers.clone()] };
        let shard = |founder: &Address| {
            let line = lines.iter().filter(|line| line.contains(founder)).flatten();
            line.filter_map(|address| self.servers.iter().position(|it| it == address)).collect()
        };
        self.servers[..founders(&self.record)].iter().map(shard).collect()
    }

    /// Fails if the directories do not allow this restore. Returns whether their files are exchanged already.
    fn check(&self, readings: Option<&Readings>) -> Result<bool> {
        let directories = &self.directories[..self.replaced];
        for (server @ Server { address, .. }, directory) in readings.iter().flat_map(|it| &it.servers).zip(directories)
        {
            ensure!(
                directory.belongs_to(server)?,
                "--shell does not lead to the directory of {address}, or may not write it"
            );
            let work = &directory.work;
            ensure!(
                !directory.is_exchanged()?,
                "{work} on {address} shows an earlier restore. To discard the writes since, move it away on each server"
            );
            directory.rehearse()?;
        }
        if readings.is_some() {
            return Ok(false);
        }
        let marks = directories.iter().map(Directory::is_exchanged).collect::<Result<Vec<_>>>()?;
        let is_exchanged = self.record.is_at("exchanged") || !marks.contains(&false);
        // After the exchange, the others get the data from the founders.
        self.check_valid(0..if is_exchanged { founders(&self.record) } else { self.replaced }).map(|()| is_exchanged)
    }

    /// Fails if the directory of one of these servers was wiped, or another restore has replaced its data.
    fn check_valid(&self, servers: Range<usize>) -> Result<()> {
        let remedy = match self.time.as_deref() {
            Some(time) if time != LATEST => AGAIN.to_owned(),
            _ => format!("To begin again, remove {}", self.record.path.display()),
        };
        for directory @ Directory { at: address, .. } in &self.directories[servers] {
            ensure!(
                directory.is_valid()?,
                "this restore cannot continue: {address} has lost its files, or was restored to another time. {remedy}"
            );
        }
        Ok(())
    }

    fn prepare(&mut self, operation: &mut Operation, Readings { servers, lost }: &Readings) -> Result<()> {
        // If the archive lacks the time, the restore fails.
        let is_primary = |at: &usize| servers[*at].myself().map_or(*at == 0, |node| !node.slots.is_empty());
        let primaries = (0..servers.len()).filter(is_primary);
        let flushed = Vec::from_iter(primaries.map(|at| operation.fleet.ask(at, &["ARCHIVE", "FLUSH"]).is_ok()));
        self.record
            .fields
            .set("writer", if flushed.contains(&true) && !flushed.contains(&false) { "yes" } else { "no" });

        let local = self.request.records.join("restored");
        let _ = fs::remove_dir_all(&local);
        DirBuilder::new().mode(0o700).create(&local).map_err(Error::file(&local))?;
        let (url, time) = (self.record.fields.text("archive"), self.time.as_deref().filter(|it| *it != LATEST));
        let addresses = Vec::from_iter(servers[..founders(&self.record)].iter().filter_map(shards::bus_address));
        let time = match lost {
            Some(lost) => lost.restore(url, &addresses, &local, self.backups),
            None => (self.backups.restore)(url, time, &addresses, &local),
        };
        let time = time.map_err(|why| Error::Check(format!("{}\nNo server was changed.", why.trim_end())))?;
        let restored = if self.is_cluster() { shards::restored(&local) } else { vec![local.clone()] };
        self.record.fields.set("time", time);
        self.record.fields.set("founders", restored.len());

        let directories = &self.directories[..self.replaced];
        // The copy of an interrupted run takes up room.
        directories.iter().try_for_each(Directory::clean_up)?;
        let snapshots = restored.iter().map(|it| it.join("dump.rdb"));
        room::check(&Vec::from_iter(snapshots.zip(self.shards())), servers, &self.directories)?;
        for (at, directory) in directories.iter().enumerate() {
            directory.prepare(self.record.fields.text("list"), restored.get(at).map(PathBuf::as_path))?;
        }
        fs::remove_dir_all(&local).map_err(Error::file(&local))
    }

    fn stop(&self, operation: &mut Operation) -> Result<()> {
        let (servers, mut order) = (operation.fleet.read_all().servers, Vec::from_iter((0..self.replaced).rev()));
        // The primaries are last, which avoids failovers.
        order.sort_by_key(|at| !servers[*at].is_replica());
        order.into_iter().try_for_each(|at| {
            self.check_valid(at..at + 1)?;
            operation.fleet.service(at, "stop", operation.within)?;
            operation.wait("waiting for the stop", |fleet| match is_stopped(&fleet.read(at)) {
                true => Ok(Seen::Is(())),
                false => Ok(Seen::NotYet(format!("the port of {} is not closed", fleet.names[at]))),
            })
        })
    }

    fn exchange(&self) -> Result<()> {
        self.check_valid(0..self.replaced)?;
        let (directories, donor) = (&self.directories[..self.replaced], self.record.fields.number("donor") as usize);
        // The leadership may have moved since the plan. Of equal versions, the last one is chosen.
        let sources = (0..self.replaced).rev().filter(|at| *at != donor).chain([donor]);
        let shared = sources.map(|at| self.directories[at].shared_state()).collect::<Result<Vec<_>>>()?;
        let shared = Vec::from_iter(shared.into_iter().flatten());
        let related = shared.iter().filter(|it| shared.last().is_some_and(|donor| donor.origin == it.origin));
        let newest = related.max_by_key(|it| it.number);
        for directory in directories {
            directory.unmark()?;
            newest.iter().try_for_each(|it| directory.add(SHARED.name, it.file.clone()))?;
        }
        // The founders are last: with `durability-min-copies 1`, they would need no replica to take writes.
        directories.iter().rev().try_for_each(Directory::exchange)
    }

    /// Returns the primary of a group.
    fn start(&self, operation: &mut Operation) -> Result<Option<usize>> {
        self.check_valid(0..founders(&self.record))?;
        let is_former = |id: &str| self.record.fields.text("history").split(' ').any(|it| it == id);
        let check = |is_former: bool, address: &Address| {
            ensure!(!is_former, "{address} continues the former data. Was it stopped, and has it stayed so?");
            Ok(())
        };
        for (at, directory) in self.directories[..self.replaced].iter().enumerate() {
            if is_stopped(&operation.fleet.read(at)) {
                operation.fleet.service(at, "start", operation.within)?;
            }
            let server = operation.read(at)?;
            directory.check_paths(&server)?;
            check(server.myself().is_some_and(|node| is_former(node.id.as_str())), &server.address)?;
        }
        if self.is_cluster() {
            return shards::attach(self.request, operation, self.joined_lines()).map(|()| None);
        }
        let primary = operation.settle()?.leader(0);
        let Server { address, info, .. } = operation.read(primary)?;
        check(HISTORIES.iter().any(|name| is_former(info.text(name))), &address).map(|()| Some(primary))
    }

    /// Lines for which the archive has no shard stay blank. They would write to it, even in a rehearsal.
    fn joined_lines(&self) -> Vec<Vec<Address>> {
        let mut lines = shards::lines(&self.record);
        if self.time.is_some() {
            lines.truncate(founders(&self.record).max(cluster_admin::apply::MIN_SHARDS));
        }
        lines
    }

    fn take_archive(&self, operation: &mut Operation) -> Result<()> {
        let (url, shards) = (self.record.fields.text("archive"), self.shards());
        if self.record.fields.is("writer", "yes") || !has_other_writer(operation, &shards, url, self.backups)? {
            return shards.iter().try_for_each(|shard| take_over(operation, shard));
        }
        let (kind, place) = if self.is_cluster() { ("cluster", "each primary") } else { ("group", "the primary") };
        say(&format!(
            "Warning: another server still writes {url}, and keeps it. This {kind}'s writes are not backed up. Give it its \
             own archive-url, or stop that server and run ARCHIVE TAKEOVER on {place}."
        ))
    }

    /// Checks the result, and describes it.
    fn finish(mut self, operation: &mut Operation) -> Result<String> {
        self.directories[..self.replaced].iter().try_for_each(Directory::clean_up)?;
        let servers = self.shards().concat().into_iter().map(|at| operation.read(at)).collect::<Result<Vec<_>>>()?;
        servers.iter().filter(|it| !it.is_replica()).try_for_each(check_writes)?;
        self.check_valid(0..founders(&self.record))?;
        let time = self.record.fields.get("time").or(self.time.as_deref()).unwrap_or_default().to_owned();
        if self.time.is_none() {
            return self
                .record
                .remove()
                .map(|()| format!("The lost shards are back, with their writes before {time}."));
        }
        self.record.fields.set("lineage", Vec::from_iter(servers.iter().filter_map(lineage)).join(" "));
        self.record.save("done")?;
        let work = &self.directories[0].work;
        if !self.is_cluster() {
            return Ok(format!("The group is back at {time}. Its former data are in {work} on each member."));
        }
        let (shards, lines) = (founders(&self.record), shards::lines(&self.record).len());
        let more = format!(" It had {shards} shards then; `rubellite cluster` spreads its slots over all {lines}.");
        let more = if shards < lines { &more } else { "" };
        Ok(format!(
            "The cluster is back at {time}. Its former data are in {work} on each node. Restart its proxies.{more}"
        ))
    }
}

/// A record without that field is about a group.
fn founders(record: &Record) -> usize {
    record.fields.number("founders").max(1) as usize
}

/// The argument of `--to-time` in the one spelling by which a rerun finds its record.
fn fixed_time(request: &Request, typed: &str, backups: Backups) -> Result<String> {
    if typed == LATEST {
        return Ok(LATEST.to_owned());
    }
    let time = (backups.past_time)(typed).map_err(Error::Usage)?;
    if request.apply && !is_absolute(typed) {
        let why = "a rerun on another day or in another time zone must mean the same restore";
        return Err(Error::Usage(format!("with --apply, write --to-time {time}: {why}")));
    }
    Ok(time)
}

/// Whether a valid time is a Unix time, or has a date and an offset.
fn is_absolute(time: &str) -> bool {
    let has_offset = |(date, clock): (&str, &str)| date.contains('-') && clock.contains(['Z', 'z', '+', '-']);
    time.split_once(':').is_none_or(has_offset)
}

/// The stopped servers of a prepared restore, and whether the files of any server have begun to move.
fn progress(request: &Request, directories: &[Directory<'_>], replaced: usize) -> Result<(Vec<Address>, bool)> {
    let picture = request.fleet(&Vec::from_iter(directories.iter().take(replaced).map(|it| it.at.clone()))).read_all();
    let (listed, mut stopped, mut has_moved) = (picture.listed(), Vec::new(), false);
    for (server, directory) in picture.servers.iter().zip(directories) {
        if listed.is_empty() || listed.contains(&server.address) {
            stopped.extend(is_stopped(server).then(|| server.address.clone()));
            has_moved = has_moved || directory.has_former()?;
        }
    }
    Ok((stopped, has_moved))
}

/// Undoes the stops of an earlier run, so that a new plan can read all servers.
fn start_again(request: &Request, stopped: &[Address]) -> Result<()> {
    let title = format!("start {}", joined(stopped, ", "));
    let note = "The archive may have newer writes than the unfinished restore has prepared, so it then begins again.\n";
    carry_out(request, stopped, &[&title], note, |operation| {
        operation.step(&title, |it| {
            (0..stopped.len()).try_for_each(|at| it.fleet.service(at, "start", it.within))?;
            (0..stopped.len()).try_for_each(|at| it.read(at).map(drop))
        })?;
        Ok("The restore begins again.".to_owned())
    })
}

/// An ID that the next restore changes: that of a cluster node, or the one that a member's group got when it was founded.
fn lineage(server: &Server) -> Option<String> {
    let of_group = || Fields::of_words(server.info.text("group_report"), ',').get("lineage").map(str::to_owned);
    server.myself().map(|node| node.id.to_string()).or_else(of_group)
}

/// Notes what a rerun needs while the servers are stopped.
fn describe(request: &Request, record: &mut Record, only_lost: bool, backups: Backups) -> Result<Readings> {
    let picture = survey(request)?;
    check_supported(picture.servers.iter().map(|it| (&it.address, &it.info)))?;
    check_login(request, &picture)?;
    // The node may be blank, and so know no other.
    let node = picture.data().find(|it| it.info.get("cluster_name").is_some());
    let (servers, lost) = match node {
        Some(node) => shards::describe(request, node, record, only_lost, backups)?,
        None => {
            let layout = Layout::of(picture)?;
            ensure!(!only_lost, "--lost-shards is for a cluster. For a group, give --to-time latest");
            (describe_group(request, &layout, record)?, None)
        }
    };
    for (at, server) in servers.iter().enumerate() {
        Directory::describe(record, at, server)?;
        if lost.as_ref().is_none_or(|lost| at < lost.shards.len()) {
            files::check_restart(request, server)?;
            preflight::check_configuration(&mut Link::open(&request.access, &server.address)?, server)?;
        }
    }
    record.set_addresses("servers", &Vec::from_iter(servers.iter().map(|server| server.address.clone())));
    Ok(Readings { servers, lost })
}

/// Returns the members, beginning with the leader.
fn describe_group(request: &Request, layout: &Layout, record: &mut Record) -> Result<Vec<Server>> {
    let mut servers = layout.require(request, &layout.all())?;
    servers.truncate(layout.members.len());
    servers.sort_by_key(|server| !leads(server));
    for server in &servers {
        let is_member = server.is_member() && server.info.is("group_name", &layout.name);
        ensure!(is_member, "{} is listed, but is no member of {}", server.address, layout.name);
    }
    let Server { address, info, .. } = &servers[0];
    ensure!(!info.text("archive_url").is_empty(), "{address} has no archive-url");
    record.fields.set("archive", info.text("archive_url"));
    record.fields.set("history", info.text("master_replid"));
    record.fields.set("list", format!("{} {}", layout.name, joined(&layout.members, " ")));
    record.set_addresses("standbys", &layout.all()[servers.len()..]);
    Ok(servers)
}

/// A standby refuses a group that was founded again, until `REPLICAOF` overrules that.
fn attach(operation: &mut Operation, at: usize, primary: &Address) -> Result<()> {
    let (standby, (host, port)) = (operation.read(at)?, order(primary));
    ensure!(standby.is_replica(), "{} was promoted meanwhile, so it keeps its data", standby.address);
    operation.send(at, &["REPLICAOF", &host, &port.to_string()])
}
