//! The stores of an archive. This is the only crate with an async runtime, and only the binary depends on it.
#![forbid(unsafe_code)]

#[cfg(feature = "cloud")]
mod cloud;
mod directory;
mod sort;

use std::fmt;
use std::path::Path;

use archive::{Store, StoreError};

/// Why a URL cannot be used. The text never repeats the URL, which may contain a secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BadUrl {
    /// It does not start with a known scheme and a location.
    Scheme,
    /// It has a user, a password or a query.
    Credentials,
    /// The store's environment variables are invalid.
    Settings(String),
    /// It names a cloud store, and this build has none.
    NotBuiltIn,
}

impl fmt::Display for BadUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BadUrl::Scheme => {
                "expected file:///absolute/path, s3://bucket/path, gs://bucket/path or az://container/path"
            }
            BadUrl::Credentials => "the URL must have no credentials or query; set the cloud's environment variables",
            BadUrl::Settings(cause) => cause,
            BadUrl::NotBuiltIn => "this build supports only file://, because it lacks the Cargo feature 'cloud'",
        })
    }
}

/// How long a request is repeated after a failure that may pass.
#[derive(Clone, Copy)]
pub enum Retries {
    /// For about a second. The server reports the failure, and tries again later.
    Brief,
    /// For minutes, once the store has replied to any request. The function reports that the caller is waiting.
    Patient(fn(&StoreError)),
}

/// Opens a store for a server, without contacting it. Credentials and endpoints come from the environment.
pub fn open(url: &str) -> Result<Box<dyn Store>, BadUrl> {
    open_with(url, Retries::Brief)
}

/// As [`open`], with a choice of retries.
#[cfg_attr(not(feature = "cloud"), expect(unused_variables))]
pub fn open_with(url: &str, retries: Retries) -> Result<Box<dyn Store>, BadUrl> {
    match url.split_once("://").ok_or(BadUrl::Scheme)? {
        ("file", path) if path.starts_with('/') => Ok(Box::new(directory::Directory::new(Path::new(path)))),
        (_, rest) if rest.contains(['@', '?']) => Err(BadUrl::Credentials),
        (scheme @ ("s3" | "gs" | "az"), rest) => {
            let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
            if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-._$:".contains(c)) {
                return Err(BadUrl::Scheme);
            }
            #[cfg(feature = "cloud")]
            return Ok(Box::new(cloud::Bucket::open(scheme, name, prefix, cloud::Environment::of_process(), retries)?));
            #[cfg(not(feature = "cloud"))]
            Err(BadUrl::NotBuiltIn)
        }
        _ => Err(BadUrl::Scheme),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_urls_are_refused() {
        for url in ["", "/backups", "file://backups", "ftp://host/x", "s3://", "s3:///x", "s3://a b/x"] {
            assert_eq!(open(url).err(), Some(BadUrl::Scheme), "{url}");
        }
        for url in ["s3://key:secret@bucket/x", "az://container/x?sig=secret"] {
            assert_eq!(open(url).err(), Some(BadUrl::Credentials), "{url}");
        }
    }
}
