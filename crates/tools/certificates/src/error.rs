//! Why no certificates were made. Each error is one line, with the remedy.

use std::io;
use std::path::{Path, PathBuf};

use x509_cert::der::DateTime;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}; see --help")]
    Usage(String),
    #[error("{0:?} is not a host name or an IP address; give it without a port")]
    BadName(String),
    #[error("{0:?} cannot name a host's directory; pass it with --name")]
    NoHost(String),
    #[error("{}: {}", path.display(), runtime::errno::text(source))]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {reason}", path.display())]
    Unusable { path: PathBuf, reason: String },
    #[error("{} is missing; {remedy}", path.display())]
    Missing { path: PathBuf, remedy: &'static str },
    #[error("{} is not the key of {}; {remedy}", key.display(), certificate.display())]
    Mismatch { key: PathBuf, certificate: PathBuf, remedy: &'static str },
    #[error("the CA in {} expired at {at}; extend it with --renew-ca, or create a new one in an empty directory", path.display())]
    Expired { path: PathBuf, at: DateTime },
    #[error("clients would refuse the certificate of {host}: {reason}; use other names or another CA")]
    Refused { host: String, reason: String },
    #[error("cannot generate a certificate: {0}")]
    Generate(#[from] rcgen::Error),
    #[error("the system has no random numbers: {0}")]
    Random(getrandom::Error),
}

impl Error {
    pub(crate) fn file(path: &Path) -> impl Fn(io::Error) -> Error + Copy {
        move |source| Error::File { path: path.to_owned(), source }
    }

    pub(crate) fn unusable(path: &Path, reason: impl ToString) -> Error {
        Error::Unusable { path: path.to_owned(), reason: reason.to_string() }
    }
}
