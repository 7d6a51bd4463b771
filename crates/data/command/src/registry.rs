//! From a name to its row, as fast as a name can be looked up.
//!
//! ```text
//!   "CONFIG" "Get"  ──fold──►  hash(container, name)  ──probe──►  slots  ──►  RowId 217
//! ```
//!
//! Names are folded to lower case eight bytes at a time while they are hashed, so nothing is copied or
//! allocated; the table is open-addressed, at most a quarter full, and holds commands and subcommands
//! alike (a subcommand's hash includes its container). A tag of 16 bits of the hash keeps nearly every
//! probe that is not a hit from looking at the name.
//!
//! A [`RowId`] is the row's place among all rows of the tables. It does not depend on which commands are
//! known here or how they are called, so handlers, statistics and ACL bits are arrays indexed by it.
//!
//! `rename-command` changes what a name leads to, never the row: error texts, ACL rules and effects
//! go on using the row's own name (`journal::renames` adds the new one). A command that was renamed to nothing can still be found by
//! [`Registry::by_fullname`], which is how replication and AOF loading understand it.

use resp::Args;
use structures::hint::cold_path;

use crate::row::{Flags, Row};
use crate::table;

/// A row's index in [`table::rows`]. There are fewer than 1024.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowId(pub u16);

impl RowId {
    #[inline]
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// Which program looks commands up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Server,
    Sentinel,
}

impl Mode {
    /// Whether a program of this kind knows the command.
    pub fn knows(self, row: &Row) -> bool {
        match self {
            Mode::Server => !row.has(Flags::ONLY_SENTINEL),
            Mode::Sentinel => row.has(Flags::SENTINEL),
        }
    }
}

/// What the first arguments of a request lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup {
    Found(RowId),
    UnknownCommand,
    /// The container exists, its subcommand does not.
    UnknownSubcommand(RowId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RenameError {
    NoSuchCommand,
    TargetExists,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    /// What [`word`] makes of the name.
    word: u64,
    len: u16,
    /// Nothing else than the name is of this length and this word, but for its case.
    is_exact: bool,
    is_container: bool,
    /// Its container, or `TOP`.
    parent: u16,
    /// `EMPTY` ends a probe.
    id: u16,
}

const EMPTY: u16 = u16::MAX;
const SLOTS: usize = 4096;
/// The container of commands that are no subcommands.
const TOP: u16 = u16::MAX;
const FREE: Slot = Slot { word: 0, len: 0, is_exact: false, is_container: false, parent: TOP, id: EMPTY };

/// The commands of one program, by name.
#[derive(Clone, Debug)]
pub struct Registry {
    mode: Mode,
    rows: Vec<&'static Row>,
    /// The name each row answers to: its own unless renamed; `None` when it answers to none.
    names: Vec<Option<Box<[u8]>>>,
    /// The container of each row, or `TOP`.
    parents: Vec<u16>,
    /// Rows that have subcommands here.
    containers: Vec<bool>,
    /// The subcommands of each row, whatever they were renamed to.
    below: Vec<Box<[RowId]>>,
    /// The rows that this program knows, by their full names.
    by_fullname: Box<[RowId]>,
    slots: Box<[Slot; SLOTS]>,
    /// A command has another name than its own, or none.
    renamed: bool,
}

impl Registry {
    pub fn new(mode: Mode) -> Self {
        let rows: Vec<&'static Row> = table::rows().collect();
        assert!(rows.len() * 4 <= SLOTS, "the table of names must stay sparse");
        let parent_of = |(at, row): (usize, &&Row)| {
            let Some(name) = row.parent() else { return TOP };
            let parent = rows[..at].iter().rposition(|row| row.fullname == name);
            parent.expect("a container stands before its subcommands") as u16
        };
        let parents: Vec<u16> = rows.iter().enumerate().map(parent_of).collect();
        let names = rows.iter().map(|row| mode.knows(row).then(|| row.name().as_bytes().into())).collect();
        let known = (0..rows.len()).filter(|&id| mode.knows(rows[id])).map(|id| RowId(id as u16));
        let mut by_fullname: Box<[RowId]> = known.collect();
        let mut below = vec![Vec::new(); rows.len()];
        for id in &by_fullname {
            if let Some(children) = below.get_mut(usize::from(parents[id.index()])) {
                children.push(*id);
            }
        }
        let containers = below.iter().map(|children| !children.is_empty()).collect();
        let below = below.into_iter().map(Vec::into_boxed_slice).collect();
        by_fullname.sort_by_key(|id| rows[id.index()].fullname);
        let slots = Box::new([FREE; SLOTS]);
        let mut registry =
            Registry { mode, rows, names, parents, containers, below, by_fullname, slots, renamed: false };
        registry.index();
        registry
    }

    /// Which program's commands these are.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// The row of an id. Ids come from this registry, so they are in range.
    #[inline]
    pub fn row(&self, id: RowId) -> &'static Row {
        self.rows[id.index()]
    }

    /// The number of ids: the length of arrays indexed by [`RowId`].
    pub fn id_count(&self) -> usize {
        self.rows.len()
    }

    /// The rows this program knows, containers before their subcommands; renamed ones included, removed
    /// ones not.
    pub fn iter(&self) -> impl Iterator<Item = (RowId, &'static Row)> + '_ {
        let ids = (0..self.rows.len()).filter(|&i| self.names[i].is_some());
        ids.map(|i| (RowId(i as u16), self.rows[i]))
    }

    /// The subcommands of a container.
    pub fn subcommands(&self, container: RowId) -> impl Iterator<Item = (RowId, &'static Row)> + '_ {
        let ids = self.all_subcommands(container).iter().filter(|id| self.names[id.index()].is_some());
        ids.map(|&id| (id, self.row(id)))
    }

    /// The subcommands of a container, those that nobody can call as well.
    pub fn all_subcommands(&self, container: RowId) -> &[RowId] {
        &self.below[container.index()]
    }

    /// The container of a subcommand.
    pub fn parent(&self, id: RowId) -> Option<RowId> {
        Some(self.parents[id.index()]).filter(|&parent| parent != TOP).map(RowId)
    }

    pub fn is_container(&self, id: RowId) -> bool {
        self.containers[id.index()]
    }

    /// The row for a request: of the subcommand when the first argument names a container and there is
    /// a second.
    #[inline(always)]
    pub fn lookup(&self, args: &Args<'_>) -> Lookup {
        let Some(slot) = args.get(0).and_then(|name| self.find(TOP, name)) else { return Lookup::UnknownCommand };
        let id = RowId(slot.id);
        if !slot.is_container {
            return Lookup::Found(id);
        }
        cold_path();
        match args.get(1) {
            None => Lookup::Found(id),
            Some(name) => match self.subcommand(id, name) {
                Some(sub) => Lookup::Found(sub),
                None => Lookup::UnknownSubcommand(id),
            },
        }
    }

    /// The original and the new name of each command that was renamed and not disabled.
    pub fn renames(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let names = self.rows.iter().zip(&self.names);
        let names = names.filter_map(|(row, name)| Some((row.name().as_bytes(), name.as_deref()?)));
        names.filter(|(own, name)| !own.eq_ignore_ascii_case(name)).map(|(own, name)| (own.to_vec(), name.to_vec()))
    }

    /// The row for a command of a replication stream or an AOF: by the `original` name if the stream gives one, else by the name
    /// in the command, be it an original name or a new one.
    pub fn lookup_logged(&self, args: &Args<'_>, original: Option<&[u8]>) -> Lookup {
        if !self.renamed && original.is_none() {
            return self.lookup(args);
        }
        let own =
            original.or(args.get(0)).and_then(|name| self.by_fullname(name)).filter(|id| self.parent(*id).is_none());
        let Some(id) = own else { return self.lookup(args) };
        if !self.containers[id.index()] {
            return Lookup::Found(id);
        }
        let Some(name) = args.get(1) else { return Lookup::Found(id) };
        let named = |sub: &&RowId| self.row(**sub).name().as_bytes().eq_ignore_ascii_case(name);
        self.below[id.index()].iter().find(named).map_or(Lookup::UnknownSubcommand(id), |sub| Lookup::Found(*sub))
    }

    /// The command that answers to `name`, in any case. About 5 ns.
    #[inline(always)]
    pub fn command(&self, name: &[u8]) -> Option<RowId> {
        self.find(TOP, name).map(|slot| RowId(slot.id))
    }

    #[inline(never)]
    pub fn subcommand(&self, container: RowId, name: &[u8]) -> Option<RowId> {
        self.find(container.0, name).map(|slot| RowId(slot.id))
    }

    /// The row with this full name (`get`, `config|get`), in any case, whatever it was renamed to: how
    /// ACL rules, replication and AOF loading name commands. O(log rows).
    pub fn by_fullname(&self, fullname: &[u8]) -> Option<RowId> {
        let lower = |byte: &u8| byte.to_ascii_lowercase();
        let order = |id: &RowId| self.row(*id).fullname.bytes().cmp(fullname.iter().map(lower));
        self.by_fullname.binary_search_by(order).ok().map(|at| self.by_fullname[at])
    }

    /// Lets the command `from` answer to `to` instead; to nothing when `to` is empty. Only before the
    /// server starts: O(rows).
    pub fn rename(&mut self, from: &[u8], to: &[u8]) -> Result<(), RenameError> {
        let id = self.command(from).ok_or(RenameError::NoSuchCommand)?;
        if to.is_empty() {
            self.names[id.index()] = None;
        } else if self.command(to).is_some() {
            return Err(RenameError::TargetExists);
        } else {
            self.names[id.index()] = Some(to.into());
        }
        self.renamed = true;
        self.index();
        Ok(())
    }

    fn index(&mut self) {
        let slots = &mut self.slots;
        slots.fill(FREE);
        for (i, name) in self.names.iter().enumerate() {
            let Some(name) = name else { continue };
            let (word, parent, is_container) = (word(name), self.parents[i], self.containers[i]);
            let mut at = place(parent, name, word);
            while slots[at].id != EMPTY {
                at = (at + 1) % SLOTS;
            }
            let is_exact = name.len() <= 8 && name.iter().all(u8::is_ascii_alphabetic);
            slots[at] = Slot { word, len: name.len() as u16, is_exact, is_container, parent, id: i as u16 };
        }
    }

    #[inline(never)]
    fn is_called(&self, id: usize, name: &[u8]) -> bool {
        self.names[id].as_deref().is_some_and(|known| known.eq_ignore_ascii_case(name))
    }

    #[inline(always)]
    fn find(&self, parent: u16, name: &[u8]) -> Option<&Slot> {
        let word = word(name);
        let mut at = place(parent, name, word);
        loop {
            let slot = &self.slots[at];
            // No name has the word of a free slot.
            if slot.word == word
                && usize::from(slot.len) == name.len()
                && slot.parent == parent
                && (slot.is_exact || self.is_called(slot.id.into(), name))
            {
                return Some(slot);
            }
            cold_path();
            if slot.id == EMPTY {
                return None;
            }
            at = (at + 1) % SLOTS;
        }
    }
}

/// The first eight bytes of a name, or all of a shorter one, with letters in lower case. Setting bit 5 maps some other characters
/// together, too (`@` and a backquote).
#[inline]
fn word(name: &[u8]) -> u64 {
    const FOLD: u64 = 0x2020_2020_2020_2020;
    let four = |at: usize| u64::from(u32::from_le_bytes([name[at], name[at + 1], name[at + 2], name[at + 3]]));
    let bytes = match *name {
        [a, b, c, d, e, f, g, h, ..] => u64::from_le_bytes([a, b, c, d, e, f, g, h]),
        // Two halves, which may overlap.
        [_, _, _, _, ..] => four(0) | four(name.len() - 4) << 32,
        [a, b, c] => u64::from_le_bytes([a, b, c, 0, 0, 0, 0, 0]),
        [a, b] => u64::from_le_bytes([a, b, 0, 0, 0, 0, 0, 0]),
        [a] => u64::from(a),
        [] => 0,
    };
    bytes | FOLD
}

/// Where the probe for a name begins. Long names differ in their ends.
#[inline]
fn place(parent: u16, name: &[u8], word: u64) -> usize {
    const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
    let end = if name.len() > 8 { self::word(&name[name.len() - 8..]).rotate_left(23) } else { 0 };
    let state = word ^ end ^ u64::from(parent) << 7 ^ (name.len() as u64) << 56;
    (state.wrapping_mul(MULTIPLIER) >> 32) as usize % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use resp::OwnedArgs;

    fn lookup(registry: &Registry, words: &[&str]) -> Result<&'static str, Lookup> {
        match registry.lookup(&OwnedArgs::from_slices(words).as_args()) {
            Lookup::Found(id) => Ok(registry.row(id).fullname),
            other => Err(other),
        }
    }

    #[test]
    fn every_row_is_found_by_its_names() {
        let registry = Registry::new(Mode::Server);
        for (id, row) in registry.iter() {
            assert_eq!(registry.by_fullname(row.fullname.as_bytes()), Some(id));
            let words: Vec<String> = row.fullname.split('|').map(str::to_ascii_uppercase).collect();
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            assert_eq!(lookup(&registry, &words), Ok(row.fullname));
            assert_eq!(registry.parent(id).map(|parent| registry.row(parent).fullname), row.parent());
        }
    }

    #[test]
    fn containers_lead_to_subcommands() {
        let registry = Registry::new(Mode::Server);
        let config = registry.command(b"config").unwrap();
        assert_eq!(lookup(&registry, &["config"]), Ok("config"));
        assert_eq!(lookup(&registry, &["CoNfIg", "gEt", "save"]), Ok("config|get"));
        assert_eq!(lookup(&registry, &["config", "zip"]), Err(Lookup::UnknownSubcommand(config)));
        assert_eq!(lookup(&registry, &["config|get"]), Err(Lookup::UnknownCommand));
        assert_eq!(lookup(&registry, &["get", "zip"]), Ok("get"));
        assert_eq!(lookup(&registry, &[]), Err(Lookup::UnknownCommand));
        assert!(registry.subcommands(config).any(|(_, row)| row.fullname == "config|rewrite"));
    }

    #[test]
    fn sentinel_knows_other_commands() {
        let server = Registry::new(Mode::Server);
        let sentinel = Registry::new(Mode::Sentinel);
        assert_eq!(lookup(&sentinel, &["sentinel", "masters"]), Ok("sentinel|masters"));
        assert_eq!(lookup(&server, &["sentinel", "masters"]), Err(Lookup::UnknownCommand));
        assert_eq!(lookup(&sentinel, &["get", "k"]), Err(Lookup::UnknownCommand));
        assert_eq!(lookup(&sentinel, &["ping"]), Ok("ping"));
        assert_eq!(sentinel.command(b"ping"), server.command(b"ping"), "ids do not depend on the program");
    }

    #[test]
    fn renaming_changes_the_name_only() {
        let mut registry = Registry::new(Mode::Server);
        let config = registry.command(b"config").unwrap();
        registry.rename(b"CONFIG", b"secret").unwrap();
        assert_eq!(lookup(&registry, &["config", "get", "x"]), Err(Lookup::UnknownCommand));
        assert_eq!(lookup(&registry, &["SECRET", "get", "x"]), Ok("config|get"));
        assert_eq!(registry.by_fullname(b"config"), Some(config));
        assert_eq!(registry.rename(b"config", b"other"), Err(RenameError::NoSuchCommand));
        assert_eq!(registry.rename(b"get", b"SET"), Err(RenameError::TargetExists));
        registry.rename(b"flushall", b"").unwrap();
        assert_eq!(registry.command(b"flushall"), None);
        assert!(registry.by_fullname(b"FLUSHALL").is_some());
        assert!(registry.iter().all(|(_, row)| row.fullname != "flushall"));
        for (words, expect) in [
            (&["FlushAll"][..], "flushall"),
            (&["config", "SET", "x", "y"], "config|set"),
            (&["secret", "set", "x", "y"], "config|set"),
            (&["get", "x"], "get"),
        ] {
            let found = registry.lookup_logged(&OwnedArgs::from_slices(words).as_args(), None);
            assert_eq!(found, Lookup::Found(registry.by_fullname(expect.as_bytes()).unwrap()), "{words:?}");
        }
        let args = OwnedArgs::from_slices(&["config|set"]);
        assert_eq!(registry.lookup_logged(&args.as_args(), None), Lookup::UnknownCommand);
    }

    proptest! {
        #[test]
        fn no_other_name_is_found(name in proptest::collection::vec(any::<u8>(), 0..24)) {
            let registry = Registry::new(Mode::Server);
            let expected = table::rows().position(|row| {
                row.parent().is_none() && Mode::Server.knows(row) && row.fullname.as_bytes().eq_ignore_ascii_case(&name)
            });
            prop_assert_eq!(registry.command(&name).map(RowId::index), expected);
        }
    }
}
