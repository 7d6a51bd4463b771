//! What an archive needs from a directory or an object store.

use std::fmt;
use std::io::Read;
use std::ops::Range;

/// Objects by key. Keys are relative to the archive's URL, with `/` as the separator. Every call may block, for a limited time.
pub trait Store: Send + Sync {
    /// Creates an object of `len` bytes. It appears whole or not at all, and is durable when this returns.
    ///
    /// [`StoreError::Exists`] means that the key has an object, which may come from this call if a reply was lost. After any other
    /// error, a call with the same key and bytes continues a large upload where it stopped.
    fn put(&self, key: &str, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError>;
    /// Reads a range, or as much of it as the object has.
    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError>;
    /// The objects in `directory` and below it whose keys sort after `after`, in any order. The empty name is the root.
    fn list(&self, directory: &str, after: &str) -> Result<Vec<Object>, StoreError>;
    /// The first `limit` objects of [`Store::list`], in the order of their keys. Up to 1,000 normally take one request.
    fn list_first(&self, directory: &str, after: &str, limit: usize) -> Result<Vec<Object>, StoreError> {
        let mut objects = self.list(directory, after)?;
        objects.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        objects.truncate(limit);
        Ok(objects)
    }
    /// Removes an object, if it exists.
    fn delete(&self, key: &str) -> Result<(), StoreError>;

    /// Removes objects in any order, with few requests. After an error, any of them may remain.
    fn delete_all(&self, keys: &[&str]) -> Result<(), StoreError> {
        keys.iter().try_for_each(|key| self.delete(key))
    }

    /// Removes what interrupted uploads have left in `directory` and below it, and returns their number. It spares the
    /// running uploads of this process, and those that are known to be from the time `before` or later.
    fn remove_abandoned(&self, _directory: &str, _before: i64) -> Result<usize, StoreError> {
        Ok(0)
    }

    /// The result of [`Store::get`] for each request, in order. A remote store reads a bounded amount ahead, in parallel.
    fn get_all<'a>(&'a self, requests: Requests<'a>) -> Replies<'a> {
        Box::new(requests.map(|(key, range)| self.get(&key, range)))
    }
}

/// The keys and ranges for [`Store::get_all`].
pub type Requests<'a> = Box<dyn Iterator<Item = (String, Range<u64>)> + 'a>;
/// The results of [`Store::get_all`].
pub type Replies<'a> = Box<dyn Iterator<Item = Result<Vec<u8>, StoreError>> + 'a>;

/// One entry of a listing.
#[derive(Clone, PartialEq, Eq, Debug)]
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
    /// Any other cause, as one line without credentials.
    Failed(String),
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StoreError::NotFound => "not found",
            StoreError::Exists => "it exists already",
            StoreError::Denied(cause) | StoreError::Failed(cause) => cause,
        })
    }
}
