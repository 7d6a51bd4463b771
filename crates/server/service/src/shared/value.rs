//! The shared value, and its text. The same text is the body of `shared.state` and what nodes send each other.
//!
//! ```text
//!   version 3 7 5be1c0a2 91d04f37       epoch, number, ID, and the ID of the first version; hexadecimal
//!   after 77aa03e1 91d04f37             the IDs of its latest ancestors, newest first
//!   retired 1c9e44b0                    tags of the passwords and users that were removed last
//!   set "maxmemory" "1073741824"
//!   user "default" "on" "#9f86…" "~*" "&*" "+@all"
//!   user "role reader" "~*" "resetchannels" "-@all" "+@read"
//! ```

use std::collections::BTreeMap;

use acl::{DEFAULT_USER, Declared, Kind, Misdeclared, PasswordHash, Users};
use cluster_driver::agreement::Stamp;
use command::registry::Registry;
use config::directives::group::GROUP_DEFAULTS;
use config::{Config, Origin, SetError, Update, directives};
use node::server::files::Stored;
use resp::error::config::shared as error;
use resp::{Error, inline};

/// The longest text of a value.
pub(super) const MAX_BYTES: usize = 1 << 20;
/// How many ancestors and retired passwords a value remembers.
pub(super) const REMEMBERED: usize = 64;
/// The low bits of the ID of a version whose maker tags deleted users. 0.6.0 does not, and refuses any new line.
const TAGS_DELETIONS: u16 = 0xde1e;
/// 0.6.0 refuses a `set` line for this directive, but keeps any number in `retired`. So one of these marks stands for
/// that line. No tag equals a mark, because tags have 32 bits.
const MARKED: &str = "value-compression";
const MARKS: [(u64, Option<&[u8]>); 3] =
    [(0x1_0000_0000, None), (0x1_0000_0001, Some(b"no")), (0x1_0000_0002, Some(b"yes"))];
/// The name of the user table among the items.
pub(super) const USERS: &str = "users";

/// Orders the values of a deployment. The default is that of the empty value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Version {
    /// In a cluster, the configuration epoch of the node that ordered the change.
    pub epoch: u64,
    /// Counts the changes.
    pub number: u64,
    /// Random. A checksum would let a reader of the journal confirm a guessed password.
    pub id: u64,
}

impl Version {
    /// Text that compares like the version.
    pub fn stamp(self) -> Stamp {
        format!("{:016x}{:016x}{:016x}", self.epoch, self.number, self.id).into_bytes()
    }
}

/// What a deployment shares.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Value {
    pub version: Version,
    /// The ID of the first version, which distinguishes deployments.
    pub(super) origin: u64,
    ancestors: Vec<u64>,
    pub(super) retired: Vec<u64>,
    /// Values of directives, as `CONFIG GET` shows them.
    pub(super) settings: BTreeMap<&'static str, Vec<u8>>,
    /// The same for directives of later releases, which this node only stores and passes on.
    pub(super) unknown: BTreeMap<Vec<u8>, Vec<u8>>,
    /// All users and roles by their keys, or none if they are not shared.
    pub(super) users: Vec<Declared>,
}

impl Value {
    /// Whether nothing has ever been changed.
    pub fn is_empty(&self) -> bool {
        self.version.number == 0
    }

    /// Whether it is known to be that version, or to descend from it.
    pub fn includes(&self, version: Version) -> bool {
        self.version == version || self.ancestors.contains(&version.id)
    }

    /// Whether it has every change of `other`. Beyond the remembered ancestors, the origin and the number decide.
    pub(crate) fn descends_from(&self, other: &Value) -> bool {
        let is_far_ahead = self.version.number.saturating_sub(other.version.number) > REMEMBERED as u64;
        other.is_empty() || self.origin == other.origin && (self.includes(other.version) || is_far_ahead)
    }

    /// Whether it has no users, and is unrelated to `other`, which has some.
    pub(crate) fn would_drop_users_of(&self, other: &Value) -> bool {
        self.origin != other.origin && self.users.is_empty() && !other.users.is_empty()
    }

    /// Whether it has roles, which 0.9.0 refuses, and `other` has none.
    pub(super) fn introduces_roles(&self, other: &Value) -> bool {
        let has_roles = |value: &Value| value.users.iter().any(|it| Kind::split(&it.name).0 == Kind::Role);
        has_roles(self) && !has_roles(other)
    }

    /// `users`, and the names of its directives.
    pub fn items(&self) -> Vec<&'static str> {
        (!self.users.is_empty()).then_some(USERS).into_iter().chain(self.settings.keys().copied()).collect()
    }

    /// The items for which a node's `own` files or flags say something else.
    pub fn overrides(&self, own: &Stored) -> Vec<&'static str> {
        let (users, unstated, mut items) = (table(&own.users), table(&Users::default()), self.items());
        items.retain(|item| match (self.settings.get(item), directives::find(item.as_bytes())) {
            (Some(shared), Some(it)) => {
                let is_implied =
                    GROUP_DEFAULTS.iter().chain(&own.config.implied_defaults()).any(|(name, _)| name == item);
                let is_stated =
                    own.config.sources.names(item) || !is_implied && !it.same(&own.config, &Config::default());
                is_stated && it.show(&own.config) != *shared
            }
            // A user that the files do not have overrides none of their lines.
            _ => *item == USERS && users.iter().any(|it| !self.users.contains(it) && !unstated.contains(it)),
        });
        items
    }

    /// The rules of a shared user; empty if there is none.
    pub(super) fn rules_of(&self, name: &[u8]) -> &[Vec<u8>] {
        self.users.binary_search_by(|it| it.name[..].cmp(name)).map_or(&[], |at| &self.users[at].rules[..])
    }

    /// Replaces them. No rules delete the user.
    pub(super) fn set_rules(&mut self, name: &[u8], rules: &[Vec<u8>]) {
        let place = self.users.binary_search_by(|it| it.name[..].cmp(name)).map_or_else(|at| at..at, |at| at..at + 1);
        self.users.splice(place, (!rules.is_empty()).then(|| Declared { name: name.to_vec(), rules: rules.to_vec() }));
    }

    /// Whether each of its last `changes` is known to have tagged the users that it deleted.
    pub(super) fn tags_deletions(&self, changes: u64) -> bool {
        let ids = [&self.version.id].into_iter().chain(&self.ancestors);
        ids.take_while(|id| **id as u16 == TAGS_DELETIONS).count() as u64 >= changes
    }

    /// Gives an edited copy of `from` a new version, if it needs one.
    pub(super) fn succeed(&mut self, from: &Value, epoch: u64, entropy: impl FnOnce() -> u64) -> Result<(), Error> {
        // A version of an earlier epoch could still be outranked by one that a replaced node has.
        if self != from || !from.is_empty() && from.version.epoch < epoch {
            self.advance(epoch, entropy() << 16 | u64::from(TAGS_DELETIONS));
            self.renew_mark();
        }
        if self.encode().len() > MAX_BYTES { Err(error::TOO_LARGE) } else { Ok(()) }
    }

    /// The entry of [`MARKS`] that it has.
    fn mark(&self) -> Option<(u64, Option<&'static [u8]>)> {
        MARKS.into_iter().find(|(mark, _)| self.retired.contains(mark))
    }

    /// Puts the current mark first, so that new tags do not push it out. One stays after `CONFIG UNSHARE`, because a list
    /// that is not full would claim to have lost no tag.
    fn renew_mark(&mut self) {
        let setting = self.settings.get(MARKED).map(Vec::as_slice);
        if setting.is_some() || self.mark().is_some() {
            self.retired.retain(|tag| MARKS.iter().all(|(mark, _)| mark != tag));
            self.retired.splice(..0, MARKS.iter().find(|(_, it)| *it == setting).map(|(mark, _)| *mark));
            self.retired.truncate(REMEMBERED);
        }
    }

    /// Makes it the successor of the version that it has.
    fn advance(&mut self, epoch: u64, id: u64) {
        if self.is_empty() {
            self.origin = id;
        } else {
            self.ancestors.insert(0, self.version.id);
            self.ancestors.truncate(REMEMBERED);
        }
        self.version =
            Version { epoch: epoch.max(self.version.epoch), number: self.version.number.saturating_add(1), id };
    }

    /// The configuration and the users of a node that has this value instead of its own items.
    pub fn apply(&self, config: &Config, users: &Users, registry: &Registry) -> Result<(Update, Users), Error> {
        let settings = self.settings.iter().filter(|(name, _)| applies(name, config));
        let pairs = Vec::from_iter(settings.map(|(name, value)| (name.as_bytes(), &value[..])));
        let mut update = set(config, &pairs)?;
        if self.users.is_empty() {
            return Ok((update, users.clone()));
        }
        let replaced = users.replaced_by(&self.users, node::users::vocabulary(&update.config, registry));
        match replaced {
            Ok(users) => {
                // With an ACL file, `CONFIG REWRITE` writes no `user` line instead, and would leave no password.
                if has_revoked_password(&update.config, &users) && update.config.security.aclfile.is_empty() {
                    update.config.security.requirepass = None;
                }
                Ok((update, users))
            }
            Err(Misdeclared::Rule { user, .. }) => Err(error::unknown_rule(&user)),
            Err(Misdeclared::Name) => Err(error::MALFORMED),
        }
    }

    /// Its text, which is ASCII.
    pub fn encode(&self) -> String {
        let Version { epoch, number, id } = self.version;
        let version = hex(&[epoch, number, id, self.origin]);
        let head = format!("version{version}\nafter{}\nretired{}\n", hex(&self.ancestors), hex(&self.retired));
        let mut text = head.into_bytes();
        let marked = self.mark().and_then(|(_, setting)| setting);
        let known = self.settings.iter().filter(|(name, value)| **name != MARKED || marked != Some(value.as_slice()));
        let mut settings = BTreeMap::from_iter(known.map(|(name, value)| (name.as_bytes(), value)));
        settings.extend(self.unknown.iter().map(|(name, value)| (name.as_slice(), value)));
        settings.into_iter().for_each(|(name, value)| line(&mut text, "set", name, std::slice::from_ref(value)));
        self.users.iter().for_each(|user| line(&mut text, "user", &user.name, &user.rules));
        String::from_utf8_lossy_owned(text)
    }

    /// Reads a text that [`Value::encode`] has made. [`Value::apply`] checks the values and rules.
    pub fn decode(text: &[u8]) -> Result<Value, Error> {
        if text.len() > MAX_BYTES {
            return Err(error::TOO_LARGE);
        }
        let mut lines = text.split(|byte| *byte == b'\n').map(|line| inline::split_owned(line).unwrap_or_default());
        let mut numbers = |kind: &str| {
            let words = lines.next().filter(|words| words.len() <= 1 + REMEMBERED)?;
            let (_, words) = words.split_first().filter(|(first, _)| *first == kind.as_bytes())?;
            words
                .iter()
                .map(|word| u64::from_str_radix(str::from_utf8(word).ok()?, 16).ok())
                .collect::<Option<Vec<_>>>()
        };
        let head = (numbers("version"), numbers("after"), numbers("retired"));
        let (Some(version), Some(ancestors), Some(retired)) = head else { return Err(error::MALFORMED) };
        let [epoch, number, id, origin] = version[..] else { return Err(error::MALFORMED) };
        let mut value =
            Value { version: Version { epoch, number, id }, origin, ancestors, retired, ..Value::default() };
        if let Some((_, Some(setting))) = value.mark() {
            value.settings.insert(MARKED, setting.to_vec());
        }
        for words in lines {
            match &words[..] {
                [kind, name, setting] if kind == b"set" && directives::find(name).is_none() => {
                    value.unknown.insert(name.clone(), setting.clone());
                }
                [kind, name, setting] if kind == b"set" => _ = value.settings.insert(shared(name)?, setting.clone()),
                [kind, name, rules @ ..] if kind == b"user" => {
                    value.users.push(Declared { name: name.clone(), rules: rules.to_vec() });
                }
                _ => {}
            }
        }
        let has_table = value.users.is_sorted_by(|a, b| a.name < b.name)
            && (value.users.is_empty() || value.users.iter().any(|user| user.name == DEFAULT_USER));
        // This also refuses the lines that were skipped above.
        let is_canonical = value.encode().as_bytes() == text && (!value.is_empty() || value == Value::default());
        if has_table && is_canonical { Ok(value) } else { Err(error::MALFORMED) }
    }
}

/// False for the `group` item in a cluster, which has it if release 0.9.0 grew it from a group.
pub(super) fn applies(directive: &str, config: &Config) -> bool {
    !config.cluster.enabled || directive != "group"
}

/// Numbers of a text, each after a space.
pub(super) fn hex(numbers: &[u64]) -> String {
    numbers.iter().map(|n| format!(" {n:x}")).collect()
}

/// Appends the line of a directive or a user.
pub(super) fn line(text: &mut Vec<u8>, kind: &str, name: &[u8], words: &[Vec<u8>]) {
    text.extend_from_slice(kind.as_bytes());
    for word in [name].into_iter().chain(words.iter().map(Vec::as_slice)) {
        text.push(b' ');
        inline::quote(text, word);
    }
    text.push(b'\n');
}

/// Whether `requirepass` is set, and is no password of the default user.
pub(crate) fn has_revoked_password(config: &Config, users: &Users) -> bool {
    let password = config.security.requirepass.as_deref();
    password.is_some_and(|password| !users.default_user().passwords().contains(&PasswordHash::of(password)))
}

/// The users and roles as a value holds them.
pub(super) fn table(users: &Users) -> Vec<Declared> {
    let mut table = Vec::from_iter(users.entries().map(Declared::of));
    table.sort_by(|a, b| a.name.cmp(&b.name));
    table
}

/// The SHA-256 of that table, in hexadecimal.
pub(super) fn digest(users: &Users) -> Vec<u8> {
    PasswordHash::of(Value { users: table(users), ..Value::default() }.encode().as_bytes()).hex()
}

/// The main name of a shared directive.
pub(super) fn shared(name: &[u8]) -> Result<&'static str, Error> {
    directives::find(name).filter(|it| it.flags.shared).map(|it| it.name).ok_or_else(|| error::not_shareable(name))
}

/// Sets directives that neither loading nor the client's address restricts.
pub(super) fn set(config: &Config, pairs: &[(&[u8], &[u8])]) -> Result<Update, Error> {
    config::set(config, pairs, Origin::default()).map_err(|error| match error {
        SetError::Refused(refusal) => refusal.error(),
        SetError::Loading => error::MALFORMED,
    })
}
