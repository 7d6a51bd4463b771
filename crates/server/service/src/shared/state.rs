//! One node's copy of the value: its file, its effect on the server, and whether it is known to be current.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use cluster_driver::agreement::Announcer;
use command::registry::{Mode, Registry};
use config::directives;
use node::control::{Control, Role};
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::run::Executor;
use node::server::files::Stored;
use node::server::{LogLevel, Server};
use parking_lot::Mutex;
use platform::Platform;
use platform::disk::{self, Disk, Making};
use resp::Error;
use statefile::SHARED;

use super::value::{Value, Version, table};
use super::{guards, local, protocol};
use crate::reconfigure;

/// A write that has failed is repeated after this time.
const RETRY_MS: u64 = 1000;

/// The feature. Every server has it, and [`SharedConfig::of`] finds it if it is on.
pub struct SharedConfig {
    is_on: AtomicBool,
    state: Mutex<State>,
    pub(super) announcer: Announcer,
}

struct State {
    value: Arc<Value>,
    /// The version in the file.
    saved: Version,
    /// Why the last write has failed, and when.
    failure: Option<(String, u64)>,
    /// Since its start, this node has had its primary's value or the right to serve.
    is_current: bool,
    /// Why it lacks the value of its primary or of the other owners.
    trouble: Option<String>,
}

impl SharedConfig {
    /// Reads the file, and makes the first control value of it and of the node's `own` files. The error is for the log.
    pub fn open(own: &Stored, registry: &Registry, platform: &Platform) -> Result<(SharedConfig, Control), String> {
        let Stored { config, users } = own;
        let is_on = config.security.shared_config && registry.mode() == Mode::Server;
        let (mut control, mut value) = (Control::new(config.clone(), users.clone()), Value::default());
        if is_on {
            let unusable = |why: String| {
                let advice = "Replace it with the copy of another node";
                format!("Shared configuration: cannot use {}: {why}. {advice}", SHARED.name)
            };
            value = read(&*platform.disk).map_err(unusable)?;
            let (mut update, users) = value.apply(config, users, registry).map_err(|why| unusable(message(&why)))?;
            // A shared directive cannot fail to apply.
            let _ = platform.host.config_changed(config, &mut update.config, &update.changed);
            let users = users.with_gate(config.security.member_password.is_some());
            control = Control::new(Arc::new(update.config), Arc::new(users));
        } else if registry.mode() == Mode::Server && platform.disk.len(Path::new(SHARED.name)).is_some() {
            guards::check_off(read(&*platform.disk), own, registry)?;
            platform.warning(format!("Shared configuration: {} is ignored without shared-config yes", SHARED.name));
        }
        if !value.is_empty() {
            platform.notice(summary(&value, own));
        }
        let (saved, value) = (value.version, Arc::new(value));
        let state = State { value, saved, failure: None, is_current: false, trouble: None };
        let shared = SharedConfig { is_on: is_on.into(), state: Mutex::new(state), announcer: Announcer::default() };
        Ok((shared, control))
    }

    /// `None` without `shared-config yes`.
    pub fn of(server: &Server) -> Option<&SharedConfig> {
        server.features.get::<SharedConfig>().filter(|shared| shared.is_on.load(Relaxed))
    }

    /// Whether a server shares anything.
    pub fn has_value(server: &Server) -> bool {
        SharedConfig::of(server).is_some_and(|shared| !shared.value().is_empty())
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
        let _ = server.host.config_changed(&control.config, &mut update.config, &update.changed);
        server.host.log(LogLevel::Notice, &summary(&value, &own));
        self.state.lock().value = value;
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

    /// Whether the value has been confirmed since the start.
    pub fn is_current(&self) -> bool {
        self.state.lock().is_current
    }

    /// It has, so all users are admitted. The executor holds the global lock.
    pub(crate) fn set_current(&self, executor: &mut Executor<'_>) {
        self.state.lock().is_current = true;
        if executor.control().users.is_gated() {
            executor.publish_control(|control| control.users = Arc::new(control.users.with_gate(false)));
        }
    }

    pub(crate) fn set_trouble(&self, trouble: Option<String>) {
        self.state.lock().trouble = trouble;
    }

    /// `ok`, or why this node cannot save or may lack the value.
    pub fn status(&self, control: &Control) -> String {
        let state = self.state.lock();
        let waiting = match control.role {
            Role::Replica { online: false, .. } => Some("the link to the primary is down"),
            Role::Primary if !state.is_current => Some("this primary has not been confirmed since its start"),
            _ => None,
        };
        let trouble = state.trouble.as_deref().filter(|_| waiting.is_some() || control.is_replica());
        let why = state.failure.as_ref().map(|(why, _)| why.as_str()).or(trouble).or(waiting);
        why.unwrap_or("ok").replace(['\r', '\n'], " ")
    }

    fn save(&self, server: &Handle<'_>) {
        let value = self.value();
        if self.state.lock().saved == value.version {
            self.state.lock().failure = None;
            return;
        }
        let failure = write(server.disk, &value).err().map(|why| format!("cannot write {}: {why}", SHARED.name));
        let mut state = self.state.lock();
        state.saved = if failure.is_none() { value.version } else { state.saved };
        let before = std::mem::replace(&mut state.failure, failure.clone().map(|why| (why, server.monotonic_ms())));
        drop(state);
        if let (None, Some(why)) = (before, failure) {
            server.host.log(LogLevel::Warning, &format!("Shared configuration: {why}"));
        }
    }

    fn tick(&self, server: &Handle<'_>) {
        let state = self.state.lock();
        if state.failure.as_ref().is_some_and(|(_, at)| server.monotonic_ms() >= at + RETRY_MS) {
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
        match event {
            _ if !self.is_on.load(Relaxed) => {}
            Event::ControlChanged { before, after } if before.config.general.dir != after.config.general.dir => {
                self.state.lock().saved = Version::default();
                server.disk_thread.request();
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

/// What is to be applied for the next value. An item that a lost change had added returns to the node's files at once,
/// whereas one that `CONFIG UNSHARE` has removed stays as it is until the next start.
fn with_reverted_items(last: &Value, next: &Value, own: &Stored) -> Value {
    let mut effective = next.clone();
    if !next.includes(last.version) {
        for it in last.settings.keys().filter_map(|name| directives::find(name.as_bytes())) {
            effective.settings.entry(it.name).or_insert_with(|| it.show(&own.config));
        }
        if next.users.is_empty() && !last.users.is_empty() {
            effective.users = table(&own.users);
        }
    }
    effective
}

fn summary(value: &Value, own: &Stored) -> String {
    let (number, overrides) = (value.version.number, value.overrides(own).join(", "));
    let note = if overrides.is_empty() { "" } else { ". It overrides this node's files and flags for: " };
    format!("Shared configuration: version {number} is in effect{note}{overrides}")
}

fn message(error: &Error) -> String {
    String::from_utf8_lossy(error.message()).into_owned()
}

fn read(disk: &dyn Disk) -> Result<Value, String> {
    let Some(file) = disk.read(Path::new(SHARED.name))? else { return Ok(Value::default()) };
    let body = SHARED.envelope().open(&file).map_err(|damage| damage.to_string())?;
    Value::decode(body.as_bytes()).map_err(|error| message(&error))
}

fn write(disk: &dyn Disk, value: &Value) -> disk::Result<()> {
    let mut file = disk.create(Path::new(SHARED.name), Making { is_private: true, ..Making::default() })?;
    file.write(SHARED.envelope().seal(&value.encode()).as_bytes())?;
    file.commit()
}
