//! What a node's own files and flags have said, so that its next start can detect an edit. This is `shared.baseline`.
//!
//! ```text
//!   seen 7 1 1c9e44b0 5d02a7f1          a version number, `uses_requirepass`, then retired tags; hexadecimal
//!   read set "maxmemory" "1073741824"
//!   read user "default" "on" "#9f86…" "~*" "&*" "+@all"
//!   written set "maxmemory" "2147483648"
//!   read set "stock-lines" "appendonly"  this name is no directive
//!   read set "provisional"               the same
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use acl::{DEFAULT_USER, Kind};
use config::{Config, Directive, STOCK_LINES, directives};
use node::server::files::Stored;
use resp::inline;

use super::group_list;
use super::retired::Retired;
use super::value::{self, Value, has_revoked_password, table};

/// The name of the `set` line for [`Baseline::stock_lines`].
const STOCK: &[u8] = b"stock-lines";
/// The same for [`Baseline::is_provisional`].
const PROVISIONAL: &[u8] = b"provisional";

/// The unit of an edit.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Item {
    Setting(&'static str),
    /// A user or a role, by its key.
    User(Vec<u8>),
}

/// A user's rules, or the one value of a directive. Empty for a user that does not exist, or a directive without a line.
pub(super) type Words = Vec<Vec<u8>>;

impl Item {
    /// `None` if the value leaves this item to each node's files.
    pub fn shared(&self, value: &Value) -> Option<Words> {
        match self {
            Item::Setting(name) => value.settings.get(name).map(|shown| vec![shown.clone()]),
            Item::User(name) => (!value.users.is_empty()).then(|| sort_passwords(value.rules_of(name).to_vec())),
        }
    }

    pub fn store(&self, value: &mut Value, words: &Words) {
        match self {
            Item::Setting(name) => _ = value.settings.insert(name, words.concat()),
            Item::User(name) => value.set_rules(name, words),
        }
    }
}

/// As `INFO` and the log show it.
impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Item::Setting(name) => f.write_str(name),
            Item::User(key) => {
                let (kind, name) = Kind::split(key);
                write!(f, "{} {}", kind.keyword(), name.escape_ascii().to_string().replace(',', "\\x2c"))
            }
        }
    }
}

/// Their order has no meaning.
fn sort_passwords(mut rules: Words) -> Words {
    rules.chunk_by_mut(|a, b| a.starts_with(b"#") && b.starts_with(b"#")).for_each(|hashes| hashes.sort());
    rules
}

/// The shared directives except `group`, whose changes need the checks of `CONFIG SET`.
pub(super) fn editable() -> impl Iterator<Item = &'static Directive> {
    directives::all().filter(|it| it.flags.shared && it.name != group_list::NAME)
}

/// The configuration of this node if its files set no shared directive.
pub(super) fn defaults(own: &Config) -> Config {
    let mut defaults = Config::default();
    defaults.apply_defaults(&own.implied_defaults());
    defaults
}

/// One state of a node's files. It omits defaults, so that a new default is no edit.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Items(pub BTreeMap<Item, Words>);

impl Items {
    pub fn of(own: &Stored) -> Items {
        let (config, defaults) = (&own.config, defaults(&own.config));
        let stated = editable().filter(|it| config.sources.names(it.name) || !it.same(config, &defaults));
        let settings = stated.map(|it| (Item::Setting(it.name), vec![it.show(config)]));
        let users = table(&own.users).into_iter().map(|user| (Item::User(user.name), sort_passwords(user.rules)));
        Items(settings.chain(users).collect())
    }

    /// The items that a value shares, other than `group`.
    pub fn shared_by(value: &Value) -> Items {
        let settings = editable().map(|it| Item::Setting(it.name));
        let all = settings.chain(value.users.iter().map(|user| Item::User(user.name.clone())));
        Items(all.filter_map(|item| item.shared(value).map(|words| (item, words))).collect())
    }

    pub fn get(&self, item: &Item) -> &[Vec<u8>] {
        self.0.get(item).map_or(&[], Vec::as_slice)
    }

    pub fn get_or_default(&self, item: &Item, defaults: &Config) -> Words {
        match (item, self.get(item)) {
            (Item::Setting(name), []) => Vec::from_iter(directives::find(name.as_bytes()).map(|it| it.show(defaults))),
            (_, words) => words.to_vec(),
        }
    }

    pub fn copy(&mut self, item: &Item, from: &Items) {
        match from.get(item) {
            [] => self.0.remove(item),
            words => self.0.insert(item.clone(), words.to_vec()),
        };
    }

    /// Removes the directives among `names` that the `own` files no longer set.
    pub fn forget(&mut self, names: &[&'static str], own: &Config) {
        for name in names.iter().copied().filter(|name| !own.sources.names(name)) {
            self.0.remove(&Item::Setting(name));
        }
    }

    pub fn differences(&self, other: &Items) -> Vec<Item> {
        let all = self.0.keys().chain(other.0.keys().filter(|item| !self.0.contains_key(item)));
        all.filter(|item| self.get(item) != other.get(item)).cloned().collect()
    }
}

/// The contents of the file.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Baseline {
    /// The files as the node last read them, without its own rewrites and the edits that are not committed.
    pub(super) read: Items,
    /// The same after `CONFIG REWRITE` and `ACL SAVE`. The next start may find either, because a flag outranks the
    /// rewritten file, and a container may get a fresh copy of it.
    pub(super) written: Items,
    pub(super) retired: Retired,
    /// The number of the last version whose tags are in `retired`.
    pub(super) seen: u64,
    /// `requirepass` gives the default user its password, and any `user default` line is from a rewrite.
    pub(super) uses_requirepass: bool,
    /// The directives whose stock lines are ignored. `None` unless the node has joined with all four.
    pub(super) stock_lines: Option<Vec<&'static str>>,
    /// It was made of the files at the node's first start, and has yet to be compared with those of the other nodes.
    pub(super) is_provisional: bool,
}

impl Baseline {
    /// Records that the `own` files are read without these stock lines, which is no edit.
    pub(super) fn ignore_stock_lines(&mut self, names: Vec<&'static str>, own: &Config) {
        if self.stock_lines.is_none() {
            [&mut self.read, &mut self.written].into_iter().for_each(|items| items.forget(&names, own));
        }
        self.stock_lines = Some(names);
    }

    /// What the `own` files of a starting node ask for. During a rotation, a Sentinel's `CONFIG REWRITE` leaves a
    /// `user default` line on the nodes that have the former `requirepass`. That line must not hide the next one.
    pub(super) fn interpret(&mut self, own: &Stored) -> Items {
        let (files, default, security) = (Items::of(own), Item::User(DEFAULT_USER.to_vec()), &own.config.security);
        let password = security.requirepass.as_deref().filter(|password| !password.is_empty());
        let is_hidden = has_revoked_password(&own.config, &own.users);
        let is_generated = self.uses_requirepass && files.get(&default) == self.written.get(&default);
        self.uses_requirepass = security.aclfile.is_empty() && (is_generated || password.is_some() && !is_hidden);
        if self.uses_requirepass && is_hidden && password.is_some() {
            return Items::of(&Stored { users: Arc::new(own.users.with_default_password(password)), ..own.clone() });
        }
        files
    }

    /// Its text, which is ASCII.
    pub fn encode(&self) -> String {
        let numbers = [&[self.seen, self.uses_requirepass.into()], &self.retired.0[..]].concat();
        let mut text = format!("seen{}\n", value::hex(&numbers)).into_bytes();
        for (state, items) in [("read", &self.read), ("written", &self.written)] {
            for (item, words) in &items.0 {
                match item {
                    Item::Setting(name) => value::line(&mut text, &format!("{state} set"), name.as_bytes(), words),
                    Item::User(name) => value::line(&mut text, &format!("{state} user"), name, words),
                }
            }
        }
        if let Some(names) = &self.stock_lines {
            value::line(&mut text, "read set", STOCK, &Vec::from_iter(names.iter().map(|it| it.as_bytes().to_vec())));
        }
        if self.is_provisional {
            value::line(&mut text, "read set", PROVISIONAL, &[]);
        }
        String::from_utf8_lossy_owned(text)
    }

    /// Reads such a text. It skips the directives of later releases.
    pub fn decode(text: &str) -> Option<Baseline> {
        let mut lines = text.lines();
        let mut numbers = lines.next()?.strip_prefix("seen ")?.split(' ').map(|it| u64::from_str_radix(it, 16).ok());
        let (seen, uses_requirepass) = (numbers.next()??, numbers.next()?? != 0);
        let retired = Retired(numbers.collect::<Option<_>>()?);
        let mut baseline = Baseline { seen, uses_requirepass, retired, ..Baseline::default() };
        for line in lines {
            let words = inline::split_owned(line.as_bytes()).unwrap_or_default();
            let [state, kind, name, words @ ..] = &words[..] else { return None };
            if kind == b"set" && name == STOCK {
                let known = STOCK_LINES.into_iter().map(|(name, _)| name);
                baseline.stock_lines =
                    Some(known.filter(|it| words.iter().any(|word| word == it.as_bytes())).collect());
            }
            baseline.is_provisional |= kind == b"set" && name == PROVISIONAL;
            let items = match &state[..] {
                b"read" => &mut baseline.read,
                b"written" => &mut baseline.written,
                _ => return None,
            };
            let item = match &kind[..] {
                b"set" => editable().find(|it| it.name.as_bytes() == name).map(|it| Item::Setting(it.name)),
                b"user" => Some(Item::User(name.clone())),
                _ => return None,
            };
            items.0.extend(item.map(|item| (item, words.to_vec())));
        }
        Some(baseline)
    }
}
