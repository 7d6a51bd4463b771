//! The Sentinel's end: a feature of the second server in a member's process.

use std::net::IpAddr;
use std::sync::Arc;

use acl::Users;
use command::registry::Registry;
use config::{Config, Line, Mode};
use node::feature::{Event, Feature};
use node::handle::Handle;
use parking_lot::Mutex;
use platform::{Disk, Platform};
use replication::durability::WitnessFile;
use roster::Witnesses;
use sentinel::driver::{Driver, SentinelHost};
use sentinel::{Environment, Now, Sentinel};

use super::{Group, file, logins};

/// Connects a Sentinel with the [`Group`] of its server.
pub struct Embedded {
    pub group: Arc<Group>,
    pub host: Arc<SentinelHost>,
    /// The server's configuration and users that the Sentinel's were last made from.
    source: Mutex<Option<(Arc<Config>, Arc<Users>)>>,
}

/// The stored lines include no file, name no script, and need no lookup.
struct Nothing;

impl config::Surroundings for Nothing {
    fn include(&mut self, _: &[u8]) -> Result<Vec<config::Included>, config::Reason> {
        Ok(Vec::new())
    }

    fn enter(&mut self, path: &[u8]) -> Result<Vec<u8>, config::Reason> {
        Ok(path.to_vec())
    }
}

impl Environment for Nothing {
    fn resolve(&mut self, _: &[u8]) -> Option<IpAddr> {
        None
    }

    fn is_executable(&mut self, _: &[u8]) -> bool {
        false
    }
}

impl Embedded {
    /// A Sentinel with the state that the directory has. It reads the witness file. The error is for the log.
    pub fn new(group: Arc<Group>, platform: &Platform, driver: Box<dyn Driver>) -> Result<Embedded, String> {
        let text =
            group.with(|member| member.membership().map(|stored| stored.sentinel.join("\n"))).unwrap_or_default();
        let lines: Vec<Line> =
            config::load(text.as_bytes(), Mode::Sentinel, &mut Nothing).map_err(|error| error.to_string())?.sentinel;
        let now = Now { mono_ms: platform.micros() / 1000, unix_ms: platform.clock.unix_millis() };
        let machine = Sentinel::new(&lines, sentinel::Own::default(), platform.host.entropy(), now, &mut Nothing);
        let (mut machine, witness) = (machine.map_err(|error| error.to_string())?, WitnessFile::beside(file::path()));
        // Beside a new Sentinel, the file is left from an earlier membership.
        let records = match lines.is_empty() {
            true => Witnesses::new(platform.host.entropy()),
            false => witness.load(&*platform.disk, &*platform.host),
        };
        machine.restore_witness(records.with_stamps());
        let store = group.clone();
        let store = Box::new(move |disk: &dyn Disk, lines: Vec<Vec<u8>>| {
            store.with(|member| {
                if let Some(stored) = member.stored.as_mut().filter(|stored| !stored.is_dissolved) {
                    stored.sentinel = lines.iter().map(|line| String::from_utf8_lossy(line).into_owned()).collect();
                }
            });
            store.save(disk)
        });
        let host = Arc::new(SentinelHost::for_member(machine, driver, witness, store));
        Ok(Embedded { group, host, source: Mutex::default() })
    }

    /// Whether the server has another configuration or other users than at the last call of [`Embedded::logins`].
    pub fn has_new_logins(&self) -> bool {
        let (current, source) = (self.group.inner.lock().logins.clone(), self.source.lock());
        current.is_some_and(|(config, users)| {
            !source.as_ref().is_some_and(|(old, before)| Arc::ptr_eq(old, &config) && Arc::ptr_eq(before, &users))
        })
    }

    /// The Sentinel's configuration, and its users in place of the `present` ones. `None` if its server has no group.
    pub fn logins(&self, present: &Users, registry: &Registry) -> Option<(Config, Users)> {
        let (config, users) = self.group.inner.lock().logins.clone()?;
        let own = (logins::config(&config), logins::users(present, &config, &users, registry));
        *self.source.lock() = Some((config, users));
        Some(own)
    }

    /// Gives the Sentinel its membership, and its server the status.
    pub fn exchange(&self, server: &Handle<'_>) {
        let membership = self.group.inner.lock().membership.clone();
        let status = membership.and_then(|membership| self.host.set_membership(server, &membership));
        let is_rolled_back = self.host.take_rollback();
        let inner = &mut *self.group.inner.lock();
        inner.sentinel = status;
        inner.is_rolled_back |= is_rolled_back;
    }
}

impl Feature for Embedded {
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>) {
        if matches!(event, Event::Tick) {
            self.exchange(server);
        }
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.group.inner.lock().sentinel = None;
    }
}
