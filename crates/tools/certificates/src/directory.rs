//! Brings a directory of certificates up to date: reads and checks all of it, and then writes what is missing or stale.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rcgen::KeyPair;
use x509_cert::der::DateTime;

use crate::authority::{Authority, Terms, VALID_DAYS};
use crate::name::Name;
use crate::{CA_CERTIFICATE, CERTIFICATE, DAYS, Error, KEY, NAMES, files};

const RESTORE_KEY: &str = "restore it, or delete the host's directory and name the host to get a new key";
const RESTORE_NAMES: &str = "create it with the names that clients dial, one per line";

/// What a run does for one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Create,
    /// A new certificate for the existing key.
    Reissue,
    Keep,
}

#[derive(Debug)]
pub struct Report {
    pub is_ca_new: bool,
    pub hosts: Vec<(Name, Action)>,
    pub names: BTreeSet<Name>,
    /// Of the certificate that expires first.
    pub expiry: DateTime,
    /// Of the CA, if that is near.
    pub ca_expiry: Option<DateTime>,
}

/// Adds hosts, and names that belong to no host.
pub fn update(
    directory: &Path,
    hosts: &[Name],
    other_names: &[Name],
    mut terms: Terms,
    now: SystemTime,
) -> Result<Report, Error> {
    let no_hosts = || Error::Usage(format!("{} has no hosts yet, so name at least one", directory.display()));
    if hosts.is_empty() && !directory.exists() {
        return Err(no_hosts());
    }
    let _lock = lock(directory)?;
    let mut all_hosts = existing_hosts(directory)?;
    let listed = read_names(directory)?;
    let days_path = directory.join(DAYS);
    let stored_days = files::read(&days_path)?.map(|text| parse_days(text.trim())).transpose();
    let stored_days = stored_days.map_err(|why| Error::unusable(&days_path, why))?;
    terms.days = terms.days.or(stored_days);
    terms.renews_hosts |= terms.days != stored_days;
    let authority = Authority::open(directory, all_hosts.is_empty() && listed.is_none(), terms, now)?;
    if listed.is_none() && !all_hosts.is_empty() {
        return Err(Error::Missing { path: directory.join(NAMES), remedy: RESTORE_NAMES });
    }
    all_hosts.extend(hosts.iter().cloned());
    if all_hosts.is_empty() {
        return Err(no_hosts());
    }
    let names: BTreeSet<Name> = listed.iter().flatten().chain(&all_hosts).chain(other_names).cloned().collect();
    let plan = |host: &Name| Host::plan(directory.join(host.as_str()), host, &authority, &names, now);
    let plans = all_hosts.iter().map(plan).collect::<Result<Vec<_>, _>>()?;

    authority.save(directory)?;
    files::update(&directory.join(NAMES), &names.iter().flat_map(|name| [name.as_str(), "\n"]).collect::<String>())?;
    plans.iter().try_for_each(|plan| plan.write(&authority))?;
    terms.days.map_or(Ok(()), |days| files::update(&days_path, &format!("{days}\n")))?;
    let expiry = plans.iter().map(|plan| plan.expiry).fold(authority.expiry, Ord::min);
    let ca_expiry = authority.expires_soon(now).then_some(authority.expiry);
    let hosts = all_hosts.into_iter().zip(plans.iter().map(|plan| plan.action)).collect();
    Ok(Report { is_ca_new: authority.is_new, hosts, names, expiry, ca_expiry })
}

pub fn parse_days(text: &str) -> Result<u32, String> {
    let days = text.parse().ok().filter(|days| (1..=VALID_DAYS).contains(days));
    days.ok_or_else(|| format!("--days takes a number from 1 to {VALID_DAYS}"))
}

/// For servers on this machine: a CA and one certificate for the loopback names, all directly in `directory`.
/// The certificate is written last.
pub fn create_for_localhost(directory: &Path) -> Result<(), Error> {
    let (_lock, now, host) = (lock(directory)?, SystemTime::now(), Name::parse("localhost")?);
    let names = BTreeSet::from([Name::parse("127.0.0.1")?, Name::parse("::1")?, host.clone()]);
    let authority = Authority::open(directory, true, Terms::default(), now)?;
    let plan = Host::plan(directory.to_owned(), &host, &authority, &names, now)?;
    authority.save(directory)?;
    plan.write(&authority)
}

/// Creates the directory, and waits for any other run in it.
fn lock(directory: &Path) -> Result<File, Error> {
    let open = || {
        runtime::files::create_directory(directory)?;
        File::open(directory)
    };
    let file = open().map_err(Error::file(directory))?;
    // NFS cannot lock a directory. Keys are safe without the lock.
    let _ = file.lock();
    Ok(file)
}

fn existing_hosts(directory: &Path) -> Result<BTreeSet<Name>, Error> {
    let mut hosts = BTreeSet::new();
    for entry in fs::read_dir(directory).map_err(Error::file(directory))? {
        let entry = entry.map_err(Error::file(directory))?;
        if [KEY, CERTIFICATE].iter().any(|file| entry.path().join(file).exists()) {
            hosts.extend(Name::of_host(&entry.file_name().to_string_lossy()).ok());
        }
    }
    Ok(hosts)
}

fn read_names(directory: &Path) -> Result<Option<Vec<Name>>, Error> {
    let path = directory.join(NAMES);
    let names = files::read(&path)?.map(|text| text.split_whitespace().map(Name::parse).collect::<Result<_, _>>());
    names.transpose().map_err(|error| Error::unusable(&path, error))
}

/// The files of one host, before they are written.
struct Host {
    directory: PathBuf,
    action: Action,
    new_key: Option<KeyPair>,
    certificate: String,
    expiry: DateTime,
}

impl Host {
    fn plan(
        directory: PathBuf,
        name: &Name,
        authority: &Authority,
        names: &BTreeSet<Name>,
        now: SystemTime,
    ) -> Result<Host, Error> {
        let (path, key_path) = (directory.join(CERTIFICATE), directory.join(KEY));
        let text = files::read(&path)?;
        let certificate = text.as_ref().map(|text| files::parse_certificate(&path, text)).transpose()?;
        let valid = text.filter(|text| authority.verify(text, now).is_ok());
        let (action, key) = match (files::read_key(&key_path)?, certificate) {
            (None, None) => (Action::Create, KeyPair::generate()?),
            (None, Some(_)) => return Err(Error::Missing { path: key_path, remedy: RESTORE_KEY }),
            (Some(key), Some(certificate)) if !files::is_key_of(&key, &certificate) => {
                return Err(Error::Mismatch { key: key_path, certificate: path, remedy: RESTORE_KEY });
            }
            (Some(key), Some(certificate)) if valid.is_some() && authority.is_current(&certificate, names, now) => {
                (Action::Keep, key)
            }
            (Some(key), _) => (Action::Reissue, key),
        };
        let kept = valid.filter(|_| action == Action::Keep);
        let certificate = kept.map_or_else(|| authority.issue(name, &key, names, now), Ok)?;
        let expiry = files::expiry(&files::parse_certificate(&path, &certificate)?);
        Ok(Host { directory, action, new_key: (action == Action::Create).then_some(key), certificate, expiry })
    }

    fn write(&self, authority: &Authority) -> Result<(), Error> {
        runtime::files::create_directory(&self.directory).map_err(Error::file(&self.directory))?;
        files::update(&self.directory.join(CA_CERTIFICATE), &authority.pem)?;
        if let Some(key) = &self.new_key {
            files::create_key(&self.directory.join(KEY), key)?;
        }
        files::update(&self.directory.join(CERTIFICATE), &self.certificate)
    }
}
