//! The stores of an archive. This is the only crate with an async runtime, and only the binary depends on it.
#![forbid(unsafe_code)]

mod bucket;
mod directory;
mod redact;

use std::fmt;
use std::path::Path;

use archive::Store;
// These two only configure the HTTP client inside `object_store`.
use idna_adapter as _;
use reqwest as _;

/// Why a URL cannot be used. The text never repeats the URL, which may contain a secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BadUrl {
    /// It does not start with a known scheme and a location.
    Scheme,
    /// It has a user, a password or a query.
    Credentials,
    /// The store's environment variables are invalid.
    Settings(String),
}

impl fmt::Display for BadUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BadUrl::Scheme => {
                "expected file:///absolute/path, s3://bucket/path, gs://bucket/path or az://container/path"
            }
            BadUrl::Credentials => "the URL must have no credentials or query; set the cloud's environment variables",
            BadUrl::Settings(cause) => cause,
        })
    }
}

/// Opens a store, without contacting it. Credentials and endpoints come from the environment.
pub fn open(url: &str) -> Result<Box<dyn Store>, BadUrl> {
    match url.split_once("://").ok_or(BadUrl::Scheme)? {
        ("file", path) if path.starts_with('/') => Ok(Box::new(directory::Directory::new(Path::new(path)))),
        (_, rest) if rest.contains(['@', '?']) => Err(BadUrl::Credentials),
        (scheme, rest) => {
            let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
            Ok(Box::new(bucket::Bucket::open(scheme, name, prefix)?))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_urls_are_refused() {
        for url in ["", "/backups", "file://backups", "ftp://host/x", "s3://", "s3:///x"] {
            assert_eq!(open(url).err(), Some(BadUrl::Scheme), "{url}");
        }
        for url in ["s3://key:secret@bucket/x", "az://container/x?sig=secret"] {
            assert_eq!(open(url).err(), Some(BadUrl::Credentials), "{url}");
        }
    }
}
