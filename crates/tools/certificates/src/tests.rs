//! The command on real directories. The slow tier shows the certificates to OpenSSL, Python and Node.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::{command, files};

struct Directory(tempfile::TempDir);

impl Directory {
    fn empty() -> Directory {
        Directory(tempfile::tempdir().unwrap())
    }

    fn with(words: &str) -> Directory {
        let directory = Directory::empty();
        directory.run(words).unwrap();
        directory
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn run(&self, words: &str) -> Result<String, String> {
        self.run_at(words, SystemTime::now())
    }

    fn run_at(&self, words: &str, now: SystemTime) -> Result<String, String> {
        let mut args = vec![OsString::from(self.0.path())];
        args.extend(words.split_whitespace().map(OsString::from));
        let shorten = |text: String| text.replace(&format!("{}/", self.0.path().display()), "");
        command::run(command::GRAMMAR.arguments(args)?, now).map(shorten).map_err(|error| shorten(error.to_string()))
    }

    fn contents(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let list = |path: &std::path::Path| fs::read_dir(path).into_iter().flatten().map(|entry| entry.unwrap().path());
        let paths = list(self.0.path()).flat_map(|path| list(&path).chain([path.clone()]).collect::<Vec<_>>());
        paths.map(|path| (path.clone(), fs::read(path).unwrap_or_default())).collect()
    }

    /// Whether a client that trusts the CA and dials `name` accepts the certificate in that subdirectory.
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, and the server uses it too")]
    fn serves(&self, host: &str, name: &str) -> bool {
        let read = |path: PathBuf| CertificateDer::from_pem_file(path).unwrap();
        let (der, mut roots) = (read(self.path(host).join("node.crt")), rustls::RootCertStore::empty());
        roots.add(read(self.path("ca.crt"))).unwrap();
        let (leaf, provider) = ((&der).try_into().unwrap(), rustls::crypto::ring::default_provider());
        let algorithms = provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &[], UnixTime::now(), algorithms).unwrap();
        verify_server_name(&leaf, &ServerName::try_from(name).unwrap()).is_ok()
    }

    #[track_caller]
    fn refuses(&self, words: &str, message: &str) {
        let before = self.contents();
        let error = self.run(words).unwrap_err();
        assert!(error.contains(message), "{error}");
        assert_eq!(self.contents(), before, "after {error}");
    }
}

#[test]
fn every_certificate_has_every_name() {
    let long = format!("{0}.{0}.example.com", "a".repeat(60));
    let directory = Directory::with(&format!("db1 10.0.0.2 fd00::3 {long} --name shop --name *.eu.example.com"));
    for host in ["db1", "10.0.0.2", "fd00::3", &long] {
        for name in ["db1", "10.0.0.2", "fd00::3", &long, "shop", "x.eu.example.com"] {
            assert!(directory.serves(host, name), "{host} as {name}");
        }
        assert!(!directory.serves(host, "db4"));
        let contents = |file: PathBuf| fs::read(file).unwrap();
        assert_eq!(contents(directory.path(host).join("ca.crt")), contents(directory.path("ca.crt")));
    }
    for key in ["ca.key", "db1/node.key"] {
        assert_eq!(fs::metadata(directory.path(key)).unwrap().permissions().mode() & 0o777, 0o600, "{key}");
    }
    let before = directory.contents();
    assert!(directory.run("db1").unwrap().starts_with("All certificates are up to date."));
    assert_eq!(directory.contents(), before);
}

#[test]
fn a_new_host_changes_the_other_certificates_but_no_key() {
    let directory = Directory::with("db1 db2 db3 --name shop");
    let serial = || {
        let path = directory.path("db1/node.crt");
        let certificate = files::parse_certificate(&path, &fs::read_to_string(&path).unwrap()).unwrap();
        certificate.tbs_certificate().serial_number().clone()
    };
    // This one has been moved to its host.
    fs::remove_dir_all(directory.path("db3")).unwrap();
    let (before, former_serial) = (directory.contents(), serial());
    let output = directory.run("db4").unwrap();
    assert!(output.contains("for db4.") && output.contains("Reissued the certificates of db1, db2 for"), "{output}");
    for host in ["db1", "db2", "db4"] {
        assert!(["db1", "db3", "db4", "shop"].iter().all(|name| directory.serves(host, name)), "{host}");
    }
    let after = directory.contents();
    let changed: Vec<_> = before.keys().filter(|path| before[*path] != after[*path]).cloned().collect();
    assert_eq!(changed, ["db1/node.crt", "db2/node.crt", "names"].map(|file| directory.path(file)));
    assert_ne!(serial(), former_serial);

    fs::write(directory.path("names"), "shop\n").unwrap();
    directory.run("").unwrap();
    assert!(directory.serves("db1", "db4") && !directory.serves("db1", "db3"));
}

#[test]
fn an_interrupted_run_is_completed_with_its_keys() {
    let (complete, directory) = (Directory::with("db1"), Directory::empty());
    fs::copy(complete.path("ca.key"), directory.path("ca.key")).unwrap();
    directory.run("db1").unwrap();
    assert_eq!(fs::read(directory.path("ca.key")).unwrap(), fs::read(complete.path("ca.key")).unwrap());

    let key = fs::read(directory.path("db1/node.key")).unwrap();
    fs::remove_file(directory.path("db1/node.crt")).unwrap();
    directory.run("db1").unwrap();
    assert!(directory.serves("db1", "db1"));
    assert_eq!(fs::read(directory.path("db1/node.key")).unwrap(), key);
}

#[test]
fn a_key_is_never_overwritten() {
    let directory = Directory::with("db1");
    let before = directory.contents();
    assert!(files::create_key(&directory.path("ca.key"), &rcgen::KeyPair::generate().unwrap()).is_err());
    assert_eq!(directory.contents(), before);
}

#[test]
fn bad_arguments_change_nothing() {
    let directory = Directory::empty();
    for name in ["db1:6379", "../db1", "a/b", ".", "db1.", "db..1", "10.0.0.256", "dö", "*", "*.com", "a.*.com"] {
        directory.refuses(&format!("db2 {name}"), "is not a host name");
        directory.refuses(&format!("db2 --name {name}"), "is not a host name");
    }
    directory.refuses("ca.key", "pass it with --name");
    directory.refuses("*.example.com", "pass it with --name");
    directory.refuses("--name shop", "has no hosts yet");
    directory.refuses("db1 --name", "--name needs a value");
    directory.refuses("db1 --days", "--days needs a value");
    for days in ["0", "-1", "3651", "year"] {
        directory.refuses(&format!("db1 --days {days}"), "--days takes a number");
    }
    directory.refuses("db1 --force", "unknown option");
}

#[test]
fn damaged_files_are_named_and_nothing_changes() {
    let other = Directory::with("db2");
    for file in ["ca.crt", "ca.key", "names", "db2/node.key"] {
        let directory = Directory::with("db2");
        fs::remove_file(directory.path(file)).unwrap();
        directory.refuses("db1", &format!("{file} is missing"));
    }
    for file in ["ca.crt", "ca.key", "names", "db2/node.key", "db2/node.crt"] {
        let directory = Directory::with("db2");
        fs::write(directory.path(file), "-----BEGIN").unwrap();
        directory.refuses("db1", &format!("{file}: "));
    }
    for (key, certificate) in [("ca.key", "ca.crt"), ("db2/node.key", "db2/node.crt")] {
        let directory = Directory::with("db2");
        fs::copy(other.path(key), directory.path(key)).unwrap();
        directory.refuses("db1", &format!("{key} is not the key of {certificate}"));
    }
    let directory = Directory::empty();
    fs::copy(other.path("db2/node.crt"), directory.path("ca.crt")).unwrap();
    fs::copy(other.path("db2/node.key"), directory.path("ca.key")).unwrap();
    directory.refuses("db1", "is not a CA");
}

#[test]
fn an_expired_ca_signs_nothing() {
    let directory = Directory::empty();
    directory.run_at("db1", SystemTime::now() - Duration::from_secs(3651 * 24 * 60 * 60)).unwrap();
    directory.refuses("db2", "the CA in ca.crt expired at ");
    directory.run("--renew-ca").unwrap();
    assert!(directory.serves("db1", "db1"));
}

#[test]
fn the_certificate_for_localhost_lies_beside_its_ca() {
    let directory = Directory::empty();
    crate::create_for_localhost(directory.0.path()).unwrap();
    assert!(["localhost", "127.0.0.1", "::1"].iter().all(|name| directory.serves("", name)));
    let files: Vec<_> = directory.contents().into_keys().collect();
    assert_eq!(files, ["ca.crt", "ca.key", "node.crt", "node.key"].map(|file| directory.path(file)));
}

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[test]
fn the_lifetime_is_remembered_and_a_later_run_renews_what_is_due() {
    let directory = Directory::with("db1");
    assert!(directory.run("--days 90").unwrap().starts_with("Reissued"));
    assert!(directory.run("db_2").unwrap().contains("Java clients refuse the name db_2"));
    for path in ["db1/node.crt", "db_2/node.crt"].map(|file| directory.path(file)) {
        let certificate = files::parse_certificate(&path, &fs::read_to_string(&path).unwrap()).unwrap();
        let validity = certificate.tbs_certificate().validity();
        let lifetime = validity.not_after.to_unix_duration() - validity.not_before.to_unix_duration();
        assert_eq!(lifetime + Duration::from_secs(1), DAY * 90);
    }
    for (words, day, renews) in [("", 59, false), ("", 61, true), ("--days 90", 62, false), ("--renew", 62, true)] {
        let output = directory.run_at(words, SystemTime::now() + DAY * day).unwrap();
        assert_eq!(output.starts_with("Reissued"), renews, "{day}: {output}");
    }
}

#[test]
fn the_files_of_a_renewed_ca_work_beside_the_old_ones() {
    let directory = Directory::empty();
    directory.run_at("db1", SystemTime::now() - DAY * 3649).unwrap();
    assert!(directory.run("").unwrap().starts_with("Warning: the CA expires at"));
    let old = directory.contents();
    assert!(!directory.run("--renew-ca").unwrap().contains("Warning"));
    let new = directory.contents();
    for path in ["ca.crt", "db1/ca.crt", "db1/node.crt"].map(|file| directory.path(file)) {
        assert_ne!(old[&path], new[&path]);
        fs::write(&path, &old[&path]).unwrap();
        assert!(directory.serves("db1", "db1"));
        fs::write(&path, &new[&path]).unwrap();
    }
}

#[test]
fn an_own_ca_signs_no_name_outside_its_constraints_and_is_not_renewed() {
    let (directory, key) = (Directory::empty(), rcgen::KeyPair::generate().unwrap());
    let mut ca = rcgen::CertificateParams::default();
    let permitted_subtrees = vec![rcgen::GeneralSubtree::DnsName("example.com".to_owned())];
    ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    ca.name_constraints = Some(rcgen::NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    fs::write(directory.path("ca.crt"), ca.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(directory.path("ca.key"), key.serialize_pem()).unwrap();
    directory.run("db1.example.com").unwrap();
    directory.refuses("--name shop.example.org", "clients would refuse the certificate of db1.example.com");
    directory.refuses("--renew-ca", "has not created that CA");
}
