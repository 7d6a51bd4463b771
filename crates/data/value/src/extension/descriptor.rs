//! The descriptor of a data type, and the list of the registered ones.

use std::sync::OnceLock;

use super::{Loading, Reader};

/// Everything that the server and the tools know about a type. Declare it as a `static`.
#[derive(Debug)]
pub struct ValueType {
    /// The reply to `TYPE`. For [`Format::Module`] it is also the name in RDB files, so it has nine characters.
    pub name: &'static str,
    /// The reply to `OBJECT ENCODING`.
    pub encoding: &'static str,
    /// One value in a message: "a vector set".
    pub singular: &'static str,
    /// Several values in a message: "vector sets".
    pub plural: &'static str,
    /// How RDB files and `DUMP` payloads store it.
    pub format: Format,
    /// The word after `REPLCONF capa` by which a replica declares that it has the type. Several types may share one.
    pub capability: &'static str,
    /// The first release of Redis that has the type: major and minor version.
    pub redis_since: (u8, u8),
    /// What an active-active site does with it.
    pub site: SitePolicy,
    /// Whether its values report [terms](super::DataType::terms), so that the keyspace indexes them.
    pub has_terms: bool,
    /// How tools ask for the size of a value; without it they show only its memory.
    pub size: Option<SizeCommand>,
    /// Commands for the tests that every type must pass.
    pub sample: Sample,
}

/// How a type is stored in an RDB file.
#[derive(Clone, Copy, Debug)]
pub enum Format {
    /// As the value of a Redis module: a sequence of tagged fields.
    Module {
        /// The encoding version that is written, and the newest that is read.
        version: u16,
        /// The oldest that is read.
        oldest: u16,
        /// `loader::<T>`.
        load: fn(Reader) -> Loading,
    },
    /// As an RDB type of its own, which crate `rdb` encodes.
    Native,
}

/// What an active-active site does with values of a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SitePolicy {
    /// The commands that write them are refused.
    Refuse,
    /// They are JSON documents, which merge by path.
    Json,
}

/// A command that returns the size of a value as an integer.
#[derive(Clone, Copy, Debug)]
pub struct SizeCommand {
    /// The words before the key.
    pub words: &'static [&'static str],
    /// What it counts: "items".
    pub unit: &'static str,
}

/// Command lines as `redis-cli` reads them. `KEY` is replaced by a key name; name further keys `KEY:suffix`.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// Create a value with some content.
    pub create: &'static [&'static str],
    /// Change that value. They succeed however often they are repeated, and the first run changes the replies to `read`.
    pub change: &'static [&'static str],
    /// Show its content. The replies depend on nothing else. `rubellite adopt` compares them if two payloads differ.
    pub read: &'static [&'static str],
}

impl Sample {
    /// The words of those commands of `read` that name no further key, for any key of the type.
    pub fn reads_of<'k>(&self, key: &'k [u8]) -> impl Iterator<Item = Vec<&'k [u8]>> + use<'k> {
        let word = move |word: &'static str| if word == "KEY" { key } else { word.as_bytes() };
        let is_plain = |line: &&&str| !line.contains("KEY:") && !line.contains(['"', '\'']);
        self.read.iter().filter(is_plain).map(move |line| line.split(' ').map(word).collect())
    }
}

impl ValueType {
    /// Its position in [`types`], if it is registered.
    pub fn index(&self) -> Option<usize> {
        types().iter().position(|known| std::ptr::eq(*known, self))
    }

    /// The registered type with this `TYPE` name.
    pub fn named(name: &[u8]) -> Option<&'static ValueType> {
        types().iter().copied().find(|known| known.name.as_bytes() == name)
    }
}

static BUILT_IN: [&ValueType; 2] = [&crate::vectors::TYPE, &crate::array::TYPE];
static REGISTERED: OnceLock<Vec<&'static ValueType>> = OnceLock::new();

/// A set of types fits into the bits of `keyspace::RdbFeatures`.
const MOST_TYPES: usize = 23;

/// Adds types to the built-in ones. Only the first call in a process has an effect.
pub fn register(more: impl IntoIterator<Item = &'static ValueType>) {
    REGISTERED.get_or_init(|| {
        let all: Vec<_> = BUILT_IN.into_iter().chain(more).collect();
        assert!(all.len() <= MOST_TYPES, "too many data types");
        for (at, new) in all.iter().enumerate() {
            assert!(all[..at].iter().all(|old| old.name != new.name), "two data types are named {}", new.name);
            assert!(matches!(new.format, Format::Native) || new.name.len() == 9, "{} is no module type", new.name);
        }
        all
    });
}

/// All registered types.
pub fn types() -> &'static [&'static ValueType] {
    REGISTERED.get().map_or(&BUILT_IN, Vec::as_slice)
}
