//! What an archive needs from a directory or an object store.

use std::fmt;
use std::io::Read;
use std::ops::Range;

/// Objects by key. Keys are relative to the archive's URL, with `/` as the separator. Every call may block, for a limited time.
pub trait Store: Send + Sync {
    /// Creates an object of `len` bytes. It appears whole or not at all, and is durable when this returns.
    fn put(&self, key: &str, len: u64, bytes: &mut dyn Read) -> Result<(), StoreError>;
    /// Reads a range, or as much of it as the object has.
    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError>;
    /// The objects in `directory` and below it whose keys sort after `after`, in any order. The empty name is the root.
    fn list(&self, directory: &str, after: &str) -> Result<Vec<Object>, StoreError>;
    /// Removes an object, if it exists.
    fn delete(&self, key: &str) -> Result<(), StoreError>;
}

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
    /// Any other cause, as one line without credentials.
    Failed(String),
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StoreError::NotFound => "not found",
            StoreError::Exists => "it exists already",
            StoreError::Failed(cause) => cause,
        })
    }
}
