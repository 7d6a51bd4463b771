//! `up --tls`: a CA for one topology, and a certificate for its nodes and clients.
//!
//! ```text
//!   D/tls/ca.crt, ca.key       the CA; its key is kept, so that the user can sign more certificates
//!   D/tls/node.crt, node.key   presented by every node and client
//! ```

use std::fs;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose};

use crate::Error;

const HOSTS: [&str; 3] = ["127.0.0.1", "::1", "localhost"];
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const VALID_DAYS: u32 = 3650;

/// The directory of a topology's certificates.
pub fn place(topology: &Path) -> PathBuf {
    topology.join("tls")
}

/// Generates the certificates, unless they exist.
pub fn make(topology: &Path) -> Result<(), Error> {
    let place = place(topology);
    if place.exists() {
        return Ok(());
    }
    // They appear whole or not at all.
    let unfinished = topology.join("tls.unfinished");
    let failed = Error::file(&unfinished);
    match fs::remove_dir_all(&unfinished) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(error)),
        _ => {}
    }
    fs::create_dir_all(&unfinished).map_err(failed)?;
    for (name, pem) in generate()? {
        let mode = if name.ends_with(".key") { 0o600 } else { 0o644 };
        let file = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(unfinished.join(name));
        file.and_then(|mut file| file.write_all(pem.as_bytes())).map_err(failed)?;
    }
    fs::rename(&unfinished, &place).map_err(failed)
}

/// The name and content of each file. The keys are on the curve P-256.
fn generate() -> Result<[(&'static str, String); 4], rcgen::Error> {
    let mut ca = parameters("authority", &[])?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // Python 3.13 and later reject a CA without a key usage, and a certificate without its issuer's key identifier.
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate()?)?;

    let mut node = parameters("node", &HOSTS)?;
    node.is_ca = IsCa::ExplicitNoCa;
    node.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    Ok([
        ("ca.crt", ca.pem()),
        ("ca.key", ca.key().serialize_pem()),
        ("node.crt", node.signed_by(&key, &ca)?.pem()),
        ("node.key", key.serialize_pem()),
    ])
}

fn parameters(common_name: &str, hosts: &[&str]) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new(hosts.iter().map(|&host| host.to_owned()).collect::<Vec<_>>())?;
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    parameters.distinguished_name.push(DnType::OrganizationName, "rubellite up");
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    // A day early, for a clock that is corrected afterwards.
    parameters.not_before = now - DAY;
    parameters.not_after = now + DAY * VALID_DAYS;
    Ok(parameters)
}

/// The lines of a node's configuration that let it speak nothing but TLS. `quoted` makes a word of a path.
pub fn directives(topology: &Path, port: u16, quoted: fn(&Path) -> String) -> Vec<String> {
    let file = |name: &str| quoted(&place(topology).join(name));
    vec![
        "port 0".to_owned(),
        format!("tls-port {port}"),
        format!("tls-cert-file {}", file("node.crt")),
        format!("tls-key-file {}", file("node.key")),
        format!("tls-ca-cert-file {}", file("ca.crt")),
        "tls-auth-clients optional".to_owned(),
        "tls-replication yes".to_owned(),
        "tls-cluster yes".to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn they_are_made_once_and_fit_each_other() {
        let dir = tempfile::tempdir().unwrap();
        make(dir.path()).unwrap();
        let file = |name: &str| Some(place(dir.path()).join(name));
        let flags = tls::Flags {
            ca_file: file("ca.crt"),
            cert_file: file("node.crt"),
            key_file: file("node.key"),
            ..tls::Flags::default()
        };
        assert!(client::Caller::new(&flags).is_ok());
        for key in ["ca.key", "node.key"] {
            assert_eq!(fs::metadata(place(dir.path()).join(key)).unwrap().permissions().mode() & 0o077, 0, "{key}");
        }
        let before = fs::read(place(dir.path()).join("ca.crt")).unwrap();
        make(dir.path()).unwrap();
        assert_eq!(fs::read(place(dir.path()).join("ca.crt")).unwrap(), before);
    }
}
