//! A member of a group, or a node of a named cluster, with a damaged file.
//!
//! ```text
//!   start ─► damaged: empty, with its files untouched ── handshake with the leader ──► files set aside ─► full sync
//! ```
//!
//! While it is damaged it votes and answers for its former copy ID, so that the others need not wait for it. It serves
//! no data, saves none, and neither leads nor lets a group be founded.

use std::path::{Path, PathBuf};

use ::group::driver::Group;
use ::group::{Decision, State};
use node::control::Control;
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::run::Executor;
use node::server::{LogLevel, Server};
use parking_lot::Mutex;
use persistence::load::DamagedFile;
use platform::disk::{self, DiskError};
use statefile::{GROUP, SHARED, SHARED_RECEIPT};

use super::aside;

/// The feature: what the start has found. It is forgotten when the member has rejoined.
pub(crate) struct Damage(Mutex<Findings>);

#[derive(Default)]
pub(super) struct Findings {
    /// The files without which the member has no copy.
    pub needed: Vec<DamagedFile>,
    /// The files that it starts without, and replaces as it rejoins.
    pub others: Vec<PathBuf>,
    /// It has loaded an AOF that fails its digest, and has neither synced nor led since.
    pub is_altered: bool,
    /// It has never had the group's data, so no other member can replace what its files hold.
    pub is_foreign: bool,
}

impl Findings {
    pub fn lacks(&self, name: &str) -> bool {
        self.needed.iter().any(|file| file.path == Path::new(name))
    }
}

impl Feature for Damage {
    fn on_event(&self, _: &Handle<'_>, _: Event<'_>) {}
}

impl Damage {
    /// Also gives the first `control` value what follows from the findings.
    pub(super) fn new(findings: Findings, control: &mut Control) -> Damage {
        (control.is_damaged, control.lacks_users) = (!findings.needed.is_empty(), findings.lacks(SHARED.name));
        Damage(Mutex::new(findings))
    }

    /// `None` on a server that has not started as a member, or still serves alone. No other server has its data.
    pub fn of(server: &Server) -> Option<&Damage> {
        server.features.get::<Damage>()
    }

    /// See [`Findings::is_foreign`].
    pub(super) fn is_foreign(&self) -> bool {
        self.0.lock().is_foreign
    }

    /// For `INFO`.
    pub fn files(&self) -> String {
        let findings = self.0.lock();
        names(findings.needed.iter().map(|file| &file.path).chain(&findings.others))
    }

    /// The AOF has loaded, but is not what was written. Its files are kept at once, because a rewrite can replace them
    /// before the full sync does. It waits for the disk.
    pub fn note_altered(&self, server: &Server) {
        let config = server.control.load().config.clone();
        let directory = disk::path(&config.aof.appenddirname);
        let kept = aside::keep(&*server.disk, &config, aside::DIRECTORY)
            .unwrap_or_else(|error| format!("Cannot keep its files: {}: {error}", error.path.display()));
        let line = format!(
            "Group: the AOF in {} fails its digest, so this member refills once another one leads. {kept}",
            directory.display()
        );
        server.host.log(LogLevel::Warning, &line);
        let mut findings = self.0.lock();
        findings.others.push(directory.into());
        findings.is_altered = true;
    }

    /// Keeps a replica from serving altered data.
    pub(super) fn review(&self, is_replica: bool, is_current: bool, decision: &mut Decision) {
        let mut findings = self.0.lock();
        findings.is_altered &= !is_current;
        decision.waits |= findings.is_altered && is_replica;
        if decision.status.state == State::Member {
            *findings = Findings::default();
        }
    }

    /// Continues the start without data. `file` has stopped the load. The executor holds the global lock.
    pub fn start_empty(&self, executor: &mut Executor<'_>, file: Option<DamagedFile>) {
        let server = executor.server;
        node::import::flush(executor);
        server.functions.flush();
        server.durability.set_damaged(true);
        executor.publish_control(|control| control.is_damaged = true);
        let mut findings = self.0.lock();
        findings.needed.extend(file);
        for DamagedFile { path, why } in &findings.needed {
            let (topic, name, remedy) = (topic(server), path.display(), remedy(path));
            let line = format!(
                "{topic}: {name} is damaged: {why}. This member serves no data and keeps its files until another one leads, \
                 and then refills from it. If no member can lead: {remedy}"
            );
            server.host.log(LogLevel::Warning, &line);
        }
    }

    /// Another member leads, and so has every acknowledged write. It waits for the disk.
    pub fn set_files_aside(&self, server: &Server) -> Result<(), DiskError> {
        let config = server.control.load().config.clone();
        let mut paths = aside::data_files(&*server.disk, &config)?;
        for names in [&[SHARED.name, SHARED_RECEIPT.name][..], &[GROUP.name]] {
            if self.0.lock().lacks(names[0]) {
                paths.extend(names.iter().map(PathBuf::from));
            }
        }
        // No start may find the proof without the files that it is for.
        server.durability.set_damaged(false);
        let deleted = aside::set_aside(&*server.disk, &paths).inspect_err(|_| server.durability.set_damaged(true))?;
        let place = disk::path(&config.general.dir).join(aside::DIRECTORY);
        let mut line = format!(
            "{}: another member leads, so this one refills. Its files are set aside in {}",
            topic(server),
            place.display()
        );
        if !deleted.is_empty() {
            line += &format!(". These did not fit there, and are deleted: {}", names(&deleted));
        }
        server.host.log(LogLevel::Warning, &line);
        server.features.get::<Group>().into_iter().for_each(|group| group.set_file_damaged(false));
        Ok(())
    }
}

fn topic(server: &Server) -> &'static str {
    if server.cluster.is_some() { "Cluster" } else { "Group" }
}

fn names<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> String {
    Vec::from_iter(paths.into_iter().map(|path| path.to_string_lossy().replace(char::is_control, "?"))).join(",")
}

fn remedy(path: &Path) -> &'static str {
    match path.to_str() {
        Some(name) if name == GROUP.name => {
            "move that file away, restart this member, and run DURABILITY FORCE on the one that rubellite doctor names"
        }
        Some(name) if name == SHARED.name => {
            "copy that file from a member that has it intact, and restart this one. If none has, move shared.state, \
             shared.receipt and any group.state away, restart, and run DURABILITY FORCE. That returns to the users and \
             settings of the configuration file"
        }
        _ => {
            "run DURABILITY FORCE on an undamaged member with data. If all are damaged, stop them, copy their directories, \
             repair each AOF with rubellite check-aof --fix, start them, and follow the advice of rubellite doctor. \
             If they are beyond repair, replace the whole group's data with rubellite restore"
        }
    }
}
