//! One node's copy of the value: its file, its effect on the server, and whether it is known to be current.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use cluster_driver::agreement::Announcer;
use cluster_driver::fanout::peers;
use command::registry::{Mode, Registry};
use config::directives;
use node::control::{Control, Role};
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::run::Executor;
use node::server::files::Stored;
use node::server::{LogLevel, Server};
use parking_lot::Mutex;
use platform::{Disk, Platform};
use resp::Error;
use statefile::{SHARED, SHARED_REPLACED};

use super::baseline::Baseline;
use super::file_edits::FileEdits;
use super::files::{self, Receipt, message, unusable};
use super::value::{Value, Version, has_revoked_password, table};
use super::{guards, local, member_password, protocol};
use crate::reconfigure;

/// A write that has failed is repeated after this time.
const RETRY_MS: u64 = 1000;
const CONFLICT: &str = "another primary has an unrelated value without users; run ACL SETUSER default on this node";
const PENDING: &str = "an edit of this node's files has not been committed yet";
const COMPARING: &str = "this node has not compared its files with those of the others yet";

/// The feature. Every server has it, and [`SharedConfig::of`] finds it if it is on.
pub struct SharedConfig {
    is_on: AtomicBool,
    /// It was off at the start, and found a file.
    pub(super) ignores_file: bool,
    state: Mutex<State>,
    pub(super) announcer: Announcer,
    pub(super) edits: Mutex<FileEdits>,
    /// What the baseline's file says. It is locked during a write.
    saved_baseline: Mutex<Option<Baseline>>,
    /// The directory is new to this process, so it may lack the baseline.
    is_new_directory: AtomicBool,
    /// This primary has entered a group, and has yet to share its users and settings.
    pub(super) may_found: AtomicBool,
}

struct State {
    value: Arc<Value>,
    /// The address of the primary that has shown it to this replica.
    primary: Option<String>,
    /// The version in the file.
    saved: Version,
    /// What the receipt's file says.
    receipt: Receipt,
    /// A value that was given up, and has yet to be written.
    replaced: Option<Arc<Value>>,
    /// An owner has offered a value that is higher, but would drop the users.
    has_conflict: bool,
    /// Why the last write has failed, and when.
    failure: Option<(String, u64)>,
    /// Since it started or joined a cluster, this node has had its primary's value or the right to serve.
    is_current: bool,
    /// Why it lacks the value of its primary or of the other owners.
    trouble: Option<String>,
}

impl SharedConfig {
    /// Reads the file, and makes the first control value of it and of the node's `own` files. The error is for the log.
    /// `is_lost`: this member of a group starts without the file.
    pub fn open(
        own: &Stored,
        is_lost: bool,
        registry: &Registry,
        platform: &Platform,
    ) -> Result<(SharedConfig, Control), String> {
        let Stored { config, users } = own;
        let is_on = config.security.shared_config && registry.mode() == Mode::Server;
        let (mut control, mut value) = (Control::new(config.clone(), users.clone()), Value::default());
        let mut receipt = Receipt::default();
        let ignores_file =
            !is_on && registry.mode() == Mode::Server && platform.disk.len(Path::new(SHARED.name)).is_some();
        if is_on {
            if !is_lost {
                (value, receipt) = files::read(platform)?;
            }
            let (mut update, users) = value.apply(config, users, registry).map_err(|why| unusable(message(&why)))?;
            // A shared directive cannot fail to apply.
            let _ = platform.host.config_changed(config, &mut update.config, &update.changed);
            let users = users.with_gate(config.security.member_password.is_some());
            control = Control::new(Arc::new(update.config), Arc::new(users));
        } else if ignores_file {
            guards::check_off(files::read(platform).map(|(value, _)| value), own, registry)?;
            platform.warning(format!("Shared configuration: {} is ignored without shared-config yes", SHARED.name));
        }
        if !value.is_empty() {
            platform.notice(summary(&value, own));
        }
        let mut edits = FileEdits::new(is_on.then(|| files::read_baseline(platform)).flatten(), own, &value);
        member_password::keep_current(&mut edits.baseline.retired, config);
        if !is_on && config.cluster.name.is_some() {
            edits.baseline.stock_lines = files::peek_baseline(&*platform.disk).and_then(|it| it.stock_lines);
        }
        let (saved, value) = (value.version, Arc::new(value));
        let state = State {
            primary: receipt.primary.clone().filter(|_| receipt.is_for(&value)),
            value,
            saved,
            receipt,
            replaced: None,
            has_conflict: false,
            failure: None,
            is_current: false,
            trouble: None,
        };
        let shared = SharedConfig {
            is_on: is_on.into(),
            ignores_file,
            state: Mutex::new(state),
            announcer: Announcer::default(),
            edits: Mutex::new(edits),
            saved_baseline: Mutex::default(),
            is_new_directory: true.into(),
            may_found: false.into(),
        };
        Ok((shared, control))
    }

    /// Turns it on for a running server, whose users are current. The caller holds the global lock, sets the directive,
    /// and closes the link to a primary.
    pub(crate) fn turn_on(server: &Server) {
        if let Some(shared) = server.features.get::<SharedConfig>().filter(|it| !it.is_on.swap(true, Relaxed)) {
            shared.state.lock().is_current = true;
        }
    }

    /// This primary is growing into a group. If it becomes the founder, it shares its users and settings.
    pub(crate) fn expect_founding(&self) {
        self.may_found.store(true, Relaxed);
    }

    /// `CONFIG REWRITE` or `ACL SAVE` has written a file, which is no edit. It waits for the disk.
    pub(crate) fn note_written(server: &Server) {
        let Some(shared) = server.features.get::<SharedConfig>() else { return };
        let own = server.files.stored.lock().clone();
        shared.edits.lock().note_written(&own);
        if shared.is_on.load(Relaxed) && shared.save_baseline(&*server.disk).is_err() {
            // The next pass reports the failure, and repeats the write.
            server.files.thread.request();
        }
    }

    /// The users of an `ACL LOAD` are in effect.
    pub(crate) fn note_loaded(executor: &mut Executor<'_>) {
        let server = executor.server;
        let Some(shared) = server.features.get::<SharedConfig>() else { return };
        let own = server.files.stored.lock().clone();
        shared.edits.lock().note_loaded(&own);
        if shared.is_on.load(Relaxed) {
            executor.await_files(server.files.thread.request());
        }
    }

    pub(super) fn has_pending_edits(&self) -> bool {
        let value = self.value();
        self.edits.lock().is_pending(&value)
    }

    /// The edits of this node's files that are not applied, as `item=reason,...`.
    pub(crate) fn conflicts(&self) -> String {
        Vec::from_iter(self.edits.lock().conflicts().map(|(item, why)| format!("{item}={}", why.name()))).join(",")
    }

    /// Whether a value has been written.
    pub(crate) fn has_file(&self) -> bool {
        self.state.lock().saved != Version::default()
    }

    /// `None` without `shared-config yes`.
    pub fn of(server: &Server) -> Option<&SharedConfig> {
        server.features.get::<SharedConfig>().filter(|shared| shared.is_on.load(Relaxed))
    }

    /// Whether a server shares anything.
    pub fn has_value(server: &Server) -> bool {
        SharedConfig::of(server).is_some_and(|shared| !shared.value().is_empty())
    }

    /// Whether the users are among that.
    pub(crate) fn has_users(server: &Server) -> bool {
        SharedConfig::of(server).is_some_and(SharedConfig::shares_users)
    }

    pub(crate) fn shares_users(&self) -> bool {
        !self.value().users.is_empty()
    }

    /// A node that belongs to its deployment before anything is shared has no baseline to take over.
    pub(super) fn end_provisional_if_empty(&self, server: &Server, control: &Control) {
        let is_provisional = self.edits.lock().baseline.is_provisional;
        if is_provisional && self.is_current() && self.value().is_empty() && has_joined(control) {
            self.edits.lock().baseline.is_provisional = false;
            server.files.thread.request();
        }
    }

    /// The value in effect.
    pub fn value(&self) -> Arc<Value> {
        self.state.lock().value.clone()
    }

    /// Whether the file has this version or a later one. The error is that of the last write.
    pub(super) fn has_saved(&self, version: Version) -> Result<bool, String> {
        let state = self.state.lock();
        match &state.failure {
            _ if state.saved == state.value.version || (version..state.value.version).contains(&state.saved) => {
                Ok(true)
            }
            Some((why, _)) => Err(why.clone()),
            None => Ok(false),
        }
    }

    /// Returns when the value is in the file. It waits for the disk.
    pub(crate) fn save_now(&self, server: &Server) -> Result<(), String> {
        let version = self.value().version;
        if self.has_saved(version) != Ok(true) {
            server.files.thread.request();
            server.write_files();
        }
        self.has_saved(version)?.then_some(()).ok_or_else(|| "the directory has changed".to_owned())
    }

    /// Puts a value into effect, and requests its write. The executor holds the global lock. An error changes nothing.
    pub(crate) fn install(&self, executor: &mut Executor<'_>, value: Arc<Value>) -> Result<(), Error> {
        let (server, control) = (executor.server, executor.control());
        let own = server.files.stored.lock().clone();
        let mut effective = with_reverted_items(&self.value(), &value, &own);
        let overridden = local::spare(&control, &self.value(), &mut effective);
        let (mut update, users) = effective.apply(&control.config, &control.users, &server.registry)?;
        if !effective.users.is_empty()
            && update.config.security.requirepass.is_none()
            && !has_revoked_password(&own.config, &users)
        {
            // Otherwise a rewrite would replace an edited `requirepass` by a `user default` line, which hides the next edit.
            update.config.security.requirepass.clone_from(&own.config.security.requirepass);
        }
        let _ = server.host.config_changed(&control.config, &mut update.config, &update.changed);
        server.host.log(LogLevel::Notice, &summary(&value, &own));
        let last = self.value();
        self.end_provisional_if_empty(server, &control);
        self.edits.lock().note_written(&own);
        self.edits.lock().observe(&last, &value);
        let is_lost = !value.descends_from(&last);
        if is_lost {
            server.host.log(LogLevel::Warning, &loss(&last, &value));
        }
        let mut state = self.state.lock();
        state.replaced = state.replaced.take().or(is_lost.then_some(last));
        (state.value, state.primary, state.has_conflict) = (value, upstream_address(&control), false);
        drop(state);
        server.files.thread.request();
        local::record(executor, overridden);
        if !effective.users.is_empty() {
            reconfigure::replace_users(executor, None, users);
        }
        if !update.changed.is_empty() || update.config.security.requirepass != control.config.security.requirepass {
            reconfigure::publish(executor, update);
        }
        Ok(())
    }

    /// Whether this replica has its value from the primary that it follows now.
    pub(crate) fn is_from_upstream(&self, control: &Control) -> bool {
        upstream_address(control).is_some_and(|address| self.state.lock().primary == Some(address))
    }

    /// That primary has shown the same value.
    pub(crate) fn note_upstream(&self, server: &Server) {
        let address = upstream_address(&server.control.load());
        let before = std::mem::replace(&mut self.state.lock().primary, address.clone());
        if before != address && !self.value().is_empty() {
            server.files.thread.request();
        }
    }

    /// Reports, until the next change, that the owners cannot agree.
    pub(super) fn note_conflict(&self, server: &Server) {
        if !std::mem::replace(&mut self.state.lock().has_conflict, true) {
            server.host.log(LogLevel::Warning, &format!("Shared configuration: {CONFLICT}"));
        }
    }

    /// Whether the value has been confirmed since the start.
    pub fn is_current(&self) -> bool {
        self.state.lock().is_current
    }

    /// It has, so all users are admitted. The executor holds the global lock.
    pub(crate) fn set_current(&self, executor: &mut Executor<'_>) {
        self.state.lock().is_current = true;
        if executor.control().users.is_gated() || executor.control().lacks_users {
            executor.publish_control(|control| {
                (control.users, control.lacks_users) = (Arc::new(control.users.with_gate(false)), false)
            });
        }
    }

    pub(crate) fn set_trouble(&self, trouble: Option<String>) {
        self.state.lock().trouble = trouble;
    }

    /// `ok`, or why this node cannot save or may lack the value.
    pub fn status(&self, control: &Control) -> String {
        let awaits_baselines = self.edits.lock().awaits_baselines();
        let is_comparing = awaits_baselines && !self.value().is_empty() && has_joined(control);
        let pending = self.has_pending_edits().then_some(PENDING).or(is_comparing.then_some(COMPARING));
        let state = self.state.lock();
        let waiting = match control.role {
            Role::Replica { online: false, .. } => Some("the link to the primary is down"),
            Role::Primary if !state.is_current => Some("this primary has not been confirmed since its start"),
            _ => None,
        };
        let trouble = state.trouble.as_deref().filter(|_| waiting.is_some() || control.is_replica());
        let why = state.failure.as_ref().map(|(why, _)| why.as_str()).or(trouble).or(waiting);
        let why = why.or((state.has_conflict && !control.is_replica()).then_some(CONFLICT));
        why.or(pending).unwrap_or("ok").replace(['\r', '\n'], " ")
    }

    pub(super) fn save_baseline(&self, disk: &dyn Disk) -> Result<(), String> {
        let mut saved = self.saved_baseline.lock();
        if self.is_new_directory.swap(false, Relaxed) {
            *saved = None;
        }
        let changed = Some(&self.edits.lock().baseline).filter(|it| saved.as_ref() != Some(*it)).cloned();
        if let Some(baseline) = changed {
            files::write_baseline(disk, &baseline)?;
            *saved = Some(baseline);
        }
        Ok(())
    }

    fn save(&self, server: &Handle<'_>) {
        let mut state = self.state.lock();
        let (value, last, replaced) = (state.value.clone(), state.receipt.clone(), state.replaced.take());
        let (receipt, is_saved) = (Receipt::of(&value, state.primary.clone()), state.saved == value.version);
        drop(state);
        let recorded = self.save_baseline(server.disk);
        let kept = replaced.as_ref().map_or(Ok(()), |replaced| files::keep(server.disk, replaced));
        let unsaved = (!is_saved).then_some(&*value);
        let write =
            |()| if is_saved && receipt == last { Ok(()) } else { files::write(server.disk, unsaved, &receipt, &last) };
        let failure = kept.and_then(write).err();
        let mut state = self.state.lock();
        match failure {
            None if is_saved && receipt == last => {}
            None => (state.saved, state.receipt) = (value.version, receipt),
            Some(_) => state.replaced = replaced.or(state.replaced.take()),
        }
        let failure = failure.or(recorded.err());
        let before = std::mem::replace(&mut state.failure, failure.clone().map(|why| (why, server.monotonic_ms())));
        drop(state);
        if let (None, Some(why)) = (before, failure) {
            server.host.log(LogLevel::Warning, &format!("Shared configuration: {why}"));
        }
    }

    fn tick(&self, server: &Handle<'_>) {
        let state = self.state.lock();
        let is_retry_due = state.failure.as_ref().is_some_and(|(_, at)| server.monotonic_ms() >= at + RETRY_MS);
        if is_retry_due || self.is_new_directory.load(Relaxed) {
            server.disk_thread.request();
        }
        let (value, may_announce) = (state.value.clone(), state.is_current && state.saved == state.value.version);
        drop(state);
        if may_announce && !value.is_empty() {
            self.announcer.tick(server, &value.version.stamp(), |_| protocol::offer(&value, None));
        }
    }
}

impl Feature for SharedConfig {
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>) {
        if !self.is_on.load(Relaxed) {
            return;
        }
        if let Event::ControlChanged { before, after } = event
            && before.config.security.member_password != after.config.security.member_password
        {
            member_password::note_set(&mut self.edits.lock().baseline.retired, &before.config, &after.config);
        }
        match event {
            Event::ControlChanged { before, after } if before.config.general.dir != after.config.general.dir => {
                let mut state = self.state.lock();
                (state.saved, state.receipt) = Default::default();
                drop(state);
                self.is_new_directory.store(true, Relaxed);
                server.disk_thread.request();
            }
            Event::ControlChanged { before, after } if !self.value().is_empty() && joins_cluster(before, after) => {
                self.state.lock().is_current = false;
            }
            Event::ControlChanged { after, .. } if after.is_replica() || after.config.membership.is_none() => {
                self.may_found.store(false, Relaxed);
            }
            Event::WriteFiles => self.save(server),
            Event::Tick => self.tick(server),
            _ => {}
        }
    }

    fn unready(&self) -> Option<&'static str> {
        (self.is_on.load(Relaxed) && !self.is_current()).then_some("the shared configuration has not been confirmed")
    }
}

fn upstream_address(control: &Control) -> Option<String> {
    let Role::Replica { host, port, .. } = &control.role else { return None };
    Some(format!("{}:{port}", host.escape_default()))
}

/// Whether a node whose value is current has that of its deployment. A new cluster node is current while it is alone.
pub(super) fn has_joined(control: &Control) -> bool {
    !matches!(control.role, Role::Replica { online: false, .. })
        && control.cluster.as_deref().is_none_or(peers::has_slots)
}

/// Whether a primary without slots learns of the first node that has some.
fn joins_cluster(before: &Control, after: &Control) -> bool {
    let (Some(old), Some(new)) = (&before.cluster, &after.cluster) else { return false };
    let is_news = !Arc::ptr_eq(old, new) && peers::owners(old).is_empty() && !peers::owners(new).is_empty();
    is_news && !after.is_replica() && !peers::has_slots(new)
}

/// What is to be applied for the next value. An item that a lost change had added returns to the node's files at once,
/// whereas one that `CONFIG UNSHARE` has removed stays as it is until the next start. So do the users if the value is
/// unrelated, because the files of a node that was prepared with commands may leave it open.
fn with_reverted_items(last: &Value, next: &Value, own: &Stored) -> Value {
    let mut effective = next.clone();
    if !next.includes(last.version) {
        for it in last.settings.keys().filter_map(|name| directives::find(name.as_bytes())) {
            effective.settings.entry(it.name).or_insert_with(|| it.show(&own.config));
        }
        if next.users.is_empty() && !last.users.is_empty() && !next.would_drop_users_of(last) {
            effective.users = table(&own.users);
        }
    }
    effective
}

fn summary(value: &Value, own: &Stored) -> String {
    let (number, overrides) = (value.version.number, value.overrides(own).join(", "));
    let note = if overrides.is_empty() { "" } else { ". It overrides this node's files and flags for: " };
    let unknown = Vec::from_iter(value.unknown.keys().map(|name| name.escape_ascii().to_string())).join(", ");
    let lack = if unknown.is_empty() { "" } else { ". This release lacks, and does not apply: " };
    format!("Shared configuration: version {number} is in effect{note}{overrides}{lack}{unknown}")
}

fn loss(last: &Value, next: &Value) -> String {
    let (number, file) = (last.version.number, SHARED_REPLACED.name);
    let users = if next.would_drop_users_of(last) { ". Its users stay in effect until the next start" } else { "" };
    format!("Shared configuration: the new value lacks changes of this node's version {number}, kept in {file}{users}")
}
