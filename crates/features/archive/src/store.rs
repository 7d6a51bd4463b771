//! What an archive needs from a directory or an object store.

use std::fmt;
use std::io::Read;
use std::ops::Range;

/// It sorts after every key.
pub const END: &str = "\u{10ffff}";
/// The most objects that one request lists or deletes.
pub(crate) const PAGE: usize = 1000;

/// Objects by key. Keys are relative to the archive's URL, with `/` as the separator. Every call may block, for a limited time.
pub trait Store: Send + Sync {
    /// Creates an object of `len` bytes. It appears whole or not at all, and is durable when this returns.
    ///
    /// [`StoreError::Exists`] means that the key has an object, which may come from this call if a reply was lost. After any other
    /// error, a call with the same key and bytes continues a large upload where it stopped.
    fn put(&self, key: &str, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError>;
    /// Reads a range, or as much of it as the object has.
    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError>;
    /// The objects in `directory` and below it whose keys sort between `after` and `before`, in the order of their keys. The empty
    /// name is the root. The memory of a listing is bounded, and up to 1,000 objects normally take one request.
    fn list<'a>(&'a self, directory: &str, after: &str, before: &str) -> Listing<'a>;

    /// The names of the directories in `directory`, with at most one request for each.
    fn directories(&self, directory: &str) -> Result<Vec<String>, StoreError> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let name = |object: &Object| Some(object.key.strip_prefix(&prefix)?.split_once('/')?.0.to_owned());
        let (mut names, mut after) = (Vec::new(), String::new());
        loop {
            let objects: Vec<Object> = self.list(directory, &after, END).take(PAGE).collect::<Result<_, _>>()?;
            names.extend(objects.iter().filter_map(name));
            names.dedup();
            let Some(last) = objects.get(PAGE - 1) else { return Ok(names) };
            // `0` is the character after `/`.
            after = name(last).map_or_else(|| last.key.clone(), |name| format!("{prefix}{name}0"));
        }
    }

    /// The last log in a history's directory, from a store that finds it faster than a search by listings does.
    fn newest_log(&self, _directory: &str) -> Result<Option<Object>, StoreError> {
        Ok(None)
    }

    /// Removes an object, if it exists.
    fn delete(&self, key: &str) -> Result<(), StoreError>;

    /// Removes objects in any order, with few requests. After an error, any of them may remain.
    fn delete_all(&self, keys: &[&str]) -> Result<(), StoreError> {
        keys.iter().try_for_each(|key| self.delete(key))
    }

    /// Removes what interrupted uploads have left in `directory` and below it, and returns their number. It spares the
    /// uploads that this process is running or may resume, and those that are known to be from the time `before` or later.
    fn remove_abandoned(&self, _directory: &str, _before: i64) -> Result<usize, StoreError> {
        Ok(0)
    }

    /// The result of [`Store::get`] for each request, in order. A remote store reads a bounded amount ahead, in parallel.
    fn get_all<'a>(&'a self, requests: Requests<'a>) -> Replies<'a> {
        Box::new(requests.map(|(key, range)| self.get(&key, range)))
    }
}

/// The result of [`Store::list`]. Callers stop at the first error.
pub type Listing<'a> = Box<dyn Iterator<Item = Result<Object, StoreError>> + 'a>;
/// The keys and ranges for [`Store::get_all`].
pub type Requests<'a> = Box<dyn Iterator<Item = (String, Range<u64>)> + 'a>;
/// The results of [`Store::get_all`].
pub type Replies<'a> = Box<dyn Iterator<Item = Result<Vec<u8>, StoreError>> + 'a>;

/// One entry of a listing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Object {
    /// Its key.
    pub key: String,
    /// Its length in bytes.
    pub size: u64,
}

/// Why a call to a store has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StoreError {
    /// There is no such object.
    NotFound,
    /// The object exists already, and was left as it is.
    Exists,
    /// The credentials do not allow the request, so repeating it soon is useless. The text is as for `Failed`.
    Denied(String),
    /// The store has no space or inodes left, or a quota is used up. The text is as for `Failed`.
    Full(String),
    /// Any other cause, as one line without credentials.
    Failed(String),
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StoreError::NotFound => "not found",
            StoreError::Exists => "it exists already",
            StoreError::Full(cause) => return write!(f, "the store is full: {cause}"),
            StoreError::Denied(cause) | StoreError::Failed(cause) => cause,
        })
    }
}
