//! Keeps a restart from undoing a revocation that the files with the users do not have yet.
//!
//! A named user is *revoked* if its line allows a login that the running server refuses. The record has that user as it is now,
//! so that a password which has replaced the removed one also lasts, and with no more than its present rights. For that, each of its
//! roles that the files lack or have otherwise gets a record too.
//!
//! Invariants
//! 1. A record applies only to the line that it was made for, so editing that line ends a lock-out.
//! 2. The record lies beside the data files, which have one owner. A server without persistence has none.
//! 3. A revocation is acknowledged only when it is recorded.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use acl::{DEFAULT_USER, Declared, Kind, PasswordHash, User, Users, held_roles};
use command::registry::Registry;
use config::Config;
use node::control::Control;
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::run::call::Call;
use node::server::{LogLevel, Server};
use node::users::vocabulary;
use parking_lot::Mutex;
use platform::disk::{self, Disk, Making};
use platform::{Platform, state_file};
use resp::{error, inline};
use statefile::REVOKED;

const RETRY_MS: u64 = 1000;

/// The revocations of one server.
pub struct Revocations {
    /// The configuration of the start. The next start may have this one or the present one.
    first: Arc<Config>,
    /// The users of flags and of standard input, whose lines no rewrite changes.
    fixed: Vec<User>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    records: Vec<Record>,
    /// The configuration whose files have the records.
    saved_for: Option<Arc<Config>>,
    /// When the last write has failed, in monotonic milliseconds.
    failed_at: Option<u64>,
}

#[derive(Clone)]
struct Record {
    /// The [`fingerprint`] of the line of the user or role.
    line: Vec<u8>,
    /// A deleted user has no rules.
    user: Declared,
}

impl Revocations {
    /// Applies the records to the users of a starting server, unless those `are_shared`. `own` are those of its files.
    pub(crate) fn open(
        own: &Users,
        control: &mut Control,
        are_shared: bool,
        registry: &Registry,
        platform: &Platform,
    ) -> Revocations {
        let (first, disk) = (control.config.clone(), &*platform.disk);
        // The file of the other kind of persistence is the last resort: that kind may have been on until this start.
        let own_paths = Vec::from_iter(paths(&first));
        let mut paths = Vec::from_iter(all_paths(&first).into_iter().filter(|_| !own_paths.is_empty()));
        paths.sort_by_key(|path| (own_paths.contains(path), disk.stamp(path).map(|stamp| stamp.modified)));
        let stored =
            paths.iter().rev().find_map(|path| state_file::read(disk, &*platform.host, &REVOKED, path, decode));
        let mut records = stored.clone().unwrap_or_default();
        let has_ended = |it: &mut Record| fingerprint(own.entry(&it.user.name)) != it.line;
        for ended in records.extract_if(.., has_ended) {
            platform.warning(format!(
                "The revocation of the {} has ended, because its rules have changed or are gone",
                ended.subject()
            ));
        }
        let held = BTreeSet::from_iter(records.iter().flat_map(|it| held_roles(&it.user.rules)));
        records.retain(|it| Kind::split(&it.user.name).0 == Kind::User || held.contains(&it.user.name));
        for record @ Record { user, .. } in records.iter().filter(|_| !are_shared) {
            let declared = control.users.declare(std::slice::from_ref(user), vocabulary(&first, registry));
            let users = declared.ok().filter(|_| !user.rules.is_empty()).or_else(|| control.users.without(&user.name));
            users.into_iter().for_each(|users| control.users = Arc::new(users));
            let subject = record.subject();
            platform
                .warning(format!("The {subject} stays as an ACL command has left it. To undo that, change its rules, or stop the server and delete its *.revoked files"));
        }
        let fixed = own.iter().filter(|user| first.sources.has_user_argument(&user.name)).cloned().collect();
        let revocations = Revocations { first, fixed, state: Mutex::new(State { records, ..State::default() }) };
        if stored.is_some() {
            // The first tick repeats this, and reports a failure.
            let _ = revocations.write(disk, &revocations.first);
        }
        revocations
    }

    /// Brings the records up to date, on the disk thread. The error says why they are not saved.
    pub(crate) fn update(server: &Server) -> Result<(), String> {
        let Some(own) = server.features.get::<Revocations>() else { return Ok(()) };
        let (files, control) = (server.files.stored.lock().users.clone(), Control::clone(&server.control.load()));
        let lines = files.iter().chain(own.fixed.iter().filter(|user| !files.knows(&user.name)));
        let mut next = Record::all(lines, &files, &control.users);
        let mut state = own.state.lock();
        if control.config.security.shared_config {
            // The shared configuration keeps the new ones.
            next.retain(|new| state.records.iter().any(|old| old.user.name == new.user.name));
        }
        let had_none = std::mem::replace(&mut state.records, next).is_empty();
        if had_none && state.records.is_empty() {
            return Ok(());
        }
        drop(state);
        own.save(&server.handle())
    }

    /// Holds the reply from `start` on until the change of these users is recorded, and replaces it if that fails.
    pub(crate) fn confirm(call: &mut Call<'_, '_>, start: usize, names: Vec<Vec<u8>>) {
        let server = call.executor.server;
        let Some(own) = server.features.get::<Revocations>() else { return };
        let files = server.files.stored.lock().users.clone();
        let has_line = |name: &Vec<u8>| files.knows(name) || own.fixed.iter().any(|user| user.name == *name);
        if !names.iter().any(|name| name != DEFAULT_USER && has_line(name)) {
            return;
        }
        call.hold_reply(start, move |server| {
            let saved = Revocations::update(server);
            let state = server.features.get::<Revocations>().expect("it is attached").state.lock();
            let is_revoked = state.records.iter().any(|it| names.contains(&it.user.name));
            saved.or_else(|why| if is_revoked { Err(error::acl::not_recorded(&why)) } else { Ok(()) })
        });
    }

    fn save(&self, server: &Handle<'_>) -> Result<(), String> {
        let config = server.control.load().config.clone();
        let (result, mut state) = (self.write(server.disk, &config), self.state.lock());
        if let (Err(why), None) = (&result, state.failed_at) {
            server.host.log(LogLevel::Warning, &format!("Revoked users: {why}"));
        }
        state.failed_at = result.is_err().then(|| server.monotonic_ms());
        state.saved_for = result.is_ok().then_some(config);
        result
    }

    /// Whether the last write has failed, or the data may have moved to other files since.
    fn is_due(&self, server: &Handle<'_>) -> bool {
        let state = self.state.lock();
        !state.records.is_empty()
            && !state.saved_for.as_ref().is_some_and(|it| Arc::ptr_eq(it, &server.control.load().config))
            && state.failed_at.is_none_or(|at| server.monotonic_ms() >= at + RETRY_MS)
    }

    fn write(&self, disk: &dyn Disk, config: &Config) -> Result<(), String> {
        let body: String = self.state.lock().records.iter().map(Record::encode).collect();
        let text = REVOKED.envelope().seal(&body).into_bytes();
        let paths = BTreeSet::from_iter(paths(&self.first).chain(paths(config)));
        // Then an empty record must stay, or the next start would read that file.
        let has_other = all_paths(config).iter().any(|path| !paths.contains(path) && disk.len(path).is_some());
        let write = |path: &PathBuf| {
            if body.is_empty() && !has_other {
                disk.remove(path);
            } else if !disk.read(path).is_ok_and(|old| old.as_ref() == Some(&text)) {
                let mut file = disk.create(path, Making { is_private: true, ..Making::default() })?;
                file.write(&text)?;
                file.commit()?;
            }
            disk::Result::Ok(())
        };
        let written =
            paths.iter().map(|path| write(path).map_err(|why| format!("cannot write {}: {why}", path.display())));
        // A failure does not keep the other copies from being written.
        Vec::from_iter(written).into_iter().collect()
    }
}

impl Feature for Revocations {
    fn on_event(&self, server: &Handle<'_>, event: Event<'_>) {
        match event {
            Event::Tick if self.is_due(server) => _ = server.disk_thread.request(),
            Event::WriteFiles if self.is_due(server) => _ = self.save(server),
            _ => {}
        }
    }
}

impl Record {
    /// The records for these `lines` of users, after those of the roles that they need.
    fn all<'a>(lines: impl Iterator<Item = &'a User>, files: &Users, running: &Users) -> Vec<Record> {
        let users = Vec::from_iter(lines.filter_map(|line| Record::of(line, running)));
        let held = users.iter().filter_map(|it| running.named(&it.user.name)).flat_map(|user| user.roles());
        let roles = BTreeMap::from_iter(held.map(|role| (role.name.clone(), role)));
        let unsaved = roles.into_values().filter(|role| files.role(&role.name) != Some(*role));
        let records =
            unsaved.map(|role| Record { line: fingerprint(files.role(&role.name)), user: Declared::of(role) });
        records.chain(users).collect()
    }

    fn of(line: &User, running: &Users) -> Option<Record> {
        let now = running.named(&line.name);
        let is_revoked = line.name != DEFAULT_USER && now.is_none_or(|now| !now.admits_all_of(line));
        let deleted = || Declared { name: line.name.clone(), rules: Vec::new() };
        is_revoked.then(|| Record { line: fingerprint(Some(line)), user: now.map_or_else(deleted, Declared::of) })
    }

    /// `user 'app'` or `role 'reader'`.
    fn subject(&self) -> String {
        let (kind, name) = Kind::split(&self.user.name);
        format!("{} '{}'", kind.keyword(), name.escape_ascii())
    }

    fn encode(&self) -> String {
        let mut text = self.line.clone();
        for word in [&self.user.name].into_iter().chain(&self.user.rules) {
            text.push(b' ');
            inline::quote(&mut text, word);
        }
        format!("{}\n", String::from_utf8_lossy(&text))
    }
}

fn decode(bytes: &[u8]) -> Option<Vec<Record>> {
    let record = |text: &str| {
        let mut words = inline::split_owned(text.as_bytes()).ok()?.into_iter();
        Some(Record { line: words.next()?, user: Declared { name: words.next()?, rules: words.collect() } })
    };
    REVOKED.envelope().open(bytes).ok()?.lines().map(record).collect()
}

/// A role without a line has that of the empty text.
fn fingerprint(line: Option<&User>) -> Vec<u8> {
    PasswordHash::of(&line.map_or_default(User::acl_line)).hex()
}

/// A copy for the snapshot and one for the AOF, so that either can be turned off. Both are in `dir`, because backups and
/// restores copy the AOF's directory whole.
fn all_paths(config: &Config) -> [PathBuf; 2] {
    let aof = [&config.aof.appenddirname[..], &config.aof.appendfilename[..]].join(&b'.');
    [&config.snapshot.dbfilename[..], &aof].map(|data| REVOKED.beside(disk::path(data)))
}

/// Those of the kinds of persistence that are on.
fn paths(config: &Config) -> impl Iterator<Item = PathBuf> {
    let are_on = [!config.snapshot.save.is_empty(), config.aof.appendonly];
    all_paths(config).into_iter().zip(are_on).filter_map(|(path, is_on)| is_on.then_some(path))
}

#[cfg(test)]
mod tests {
    use command::registry::Mode;

    use super::*;

    #[test]
    fn a_revoked_user_keeps_its_roles_with_their_present_rights() {
        let registry = Registry::new(Mode::Server);
        let words = vocabulary(&Config::default(), &registry);
        let text = b"role kept +ping\nrole changed +get +set\nuser app on >old role=kept,changed";
        let files = Users::default().load(text, b"", words).unwrap();
        let running = files.with_role(b"changed", &[b"-set"], words).unwrap();
        let running = running.with(b"app", &[b"resetpass"], words).unwrap();
        let records = Record::all(files.iter(), &files, &running);
        assert_eq!(Vec::from_iter(records.iter().map(Record::subject)), ["role 'changed'", "user 'app'"]);
        let restarted = records.into_iter().fold(files, |users, it| users.declare(&[it.user], words).unwrap());
        assert!(restarted.entries().eq(running.entries()));
    }
}
