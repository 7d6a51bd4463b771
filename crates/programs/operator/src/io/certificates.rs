//! Decides which certificate files the pods get, with handshakes in memory.
//!
//! Pods and clients reload at different times, so a certificate from a new CA is delivered in stages:
//!
//! ```text
//!   old CA, old certificate ─► both CAs, old certificate ─► both CAs, new certificate ─► new CA, new certificate
//! ```
//!
//! Nothing reports when a client's kubelet has updated its copy of the CAs, so each stage lasts for [`PROPAGATION_SECONDS`], or half of
//! the time that the certificate in use has left.

use std::os::unix::fs::PermissionsExt;

use k8s_openapi::jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tls::{Caller, Credentials, Proof, Session, Settings};
use x509_cert::der::Decode;

use crate::desired::secrets::{Certificates, Secrets, TLS_FILES};
use crate::observed::Expiry;
use crate::problem::{Cause::InvalidSecret, Problem};
use crate::resource::{Files, Tls};

/// A kubelet's sync period, the lifetime of its cache, and a margin for the reload.
const PROPAGATION_SECONDS: i64 = 150;
/// The file with the time at which the current stage began, in Unix seconds.
const STAGE: &str = "tls.stage";
const LONGEST_WARNING_SECONDS: i64 = 14 * 86400;
const END: &str = "-----END CERTIFICATE-----";

/// `None` without TLS.
pub fn read(files: &Files) -> Result<Option<Credentials>, Problem> {
    if !TLS_FILES.iter().all(|name| files.contains_key(*name)) {
        return Ok(None);
    }
    let failed = |error: std::io::Error| InvalidSecret.with(format!("cannot store the certificate: {error}"));
    let directory = tempfile::Builder::new().permissions(PermissionsExt::from_mode(0o700)).tempdir().map_err(failed)?;
    for name in TLS_FILES {
        std::fs::write(directory.path().join(name), &files[name]).map_err(failed)?;
    }
    let [ca_file, cert_file, key_file] = TLS_FILES.map(|name| Some(directory.path().join(name)));
    let credentials =
        Credentials::read(&Settings { ca_file, cert_file, key_file, ..Settings::default() }, Proof::None, true);
    credentials
        .map(Some)
        .map_err(|cause| InvalidSecret.with(cause.replace(&format!("{}/", directory.path().display()), "")))
}

/// `is_mutual` says whether the pods ask each other for a client certificate.
pub fn next(tls: &Tls, secrets: &Secrets, is_mutual: bool, now: i64) -> Certificates {
    let mut current = secrets.mounted.clone();
    current.retain(|name, _| name == STAGE || TLS_FILES.contains(&name.as_str()));
    let wanted = wanted(tls, secrets).and_then(|wanted| verify(&wanted, is_mutual).map(|()| wanted));
    match wanted {
        Ok(wanted) => {
            let files = stage(&wanted, current, now);
            Certificates { is_pending: files["tls.crt"] != wanted["tls.crt"], files, problem: None }
        }
        Err(problem) => Certificates { files: current, is_pending: false, problem: Some(problem) },
    }
}

/// Without any CA, the pods trust this certificate alone. They do not verify host names, so a public CA would admit any peer.
fn wanted(tls: &Tls, secrets: &Secrets) -> Result<Files, Problem> {
    let (certificate, key) = (secrets.key(&tls.secret_name, "tls.crt")?, secrets.key(&tls.secret_name, "tls.key")?);
    let separate = tls.ca_secret_name.as_ref().map(|name| secrets.key(name, "ca.crt")).transpose()?;
    let authorities = match (secrets.key(&tls.secret_name, "ca.crt").ok(), separate) {
        (Some(own), Some(separate)) => union(own, separate),
        (Some(only), None) | (None, Some(only)) => only.to_vec(),
        (None, None) => blocks(certificate).into_iter().next().unwrap_or_default().into_bytes(),
    };
    Ok(TLS_FILES.map(String::from).into_iter().zip([authorities, certificate.to_vec(), key.to_vec()]).collect())
}

fn stage(wanted: &Files, current: Files, now: i64) -> Files {
    let with = |files: &Files, authorities: &[u8], since: i64| {
        let mut files = files.clone();
        files.insert("ca.crt".to_owned(), authorities.to_vec());
        files.insert(STAGE.to_owned(), since.to_string().into_bytes());
        files
    };
    let since = current.get(STAGE).and_then(|text| std::str::from_utf8(text).ok()?.parse::<u32>().ok());
    let since = i64::from(since.unwrap_or(0));
    let keep = |files: Files| current.clone().into_iter().chain(files).collect();
    // No connection can be made under a certificate that has expired, so there is nothing to protect.
    if verify(&current, false).is_err() {
        return keep(wanted.clone());
    }
    let until = lifetime(&current).map_or(i64::MAX, |(_, until)| until);
    let has_spread = now - since >= PROPAGATION_SECONDS.min((until - since) / 2);
    let (old, new) = (&current["ca.crt"], &wanted["ca.crt"]);
    let (both, is_trusted) = (union(old, new), |files, by| verify(&with(files, by, 0), false).is_ok());
    match () {
        () if wanted["tls.crt"] == current["tls.crt"] && both != *old => with(wanted, &both, now),
        () if wanted["tls.crt"] == current["tls.crt"] && has_spread => keep(wanted.clone()),
        () if both != *old && !is_trusted(wanted, old) => with(&current, &both, now),
        () if !has_spread => current.clone(),
        () if is_trusted(&current, new) => keep(wanted.clone()),
        () => with(wanted, &both, now),
    }
}

/// The certificates of a PEM file.
fn blocks(file: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(file);
    let block = |part: &str| Some(format!("{}\n", &part[part.find("-----BEGIN CERTIFICATE-----")?..]));
    text.split_inclusive(END).filter_map(block).collect()
}

/// The first file, followed by the certificates that only the second has.
fn union(first: &[u8], second: &[u8]) -> Vec<u8> {
    let known = blocks(first);
    let added = blocks(second).into_iter().filter(|block| !known.contains(block));
    first.iter().copied().chain(added.flat_map(|block| format!("\n{block}").into_bytes())).collect()
}

/// When `tls.crt` begins and ends, in Unix seconds.
fn lifetime(files: &Files) -> Option<(i64, i64)> {
    let der = CertificateDer::from_pem_slice(files.get("tls.crt")?).ok()?;
    let until = read(files).ok()??.validity.server?.until;
    // This parser is stricter than the servers'.
    let start = x509_cert::Certificate::from_der(&der).map(|it| it.tbs_certificate().validity().not_before);
    Some((start.map_or(0, |time| time.to_unix_duration().as_secs() as i64), until))
}

/// Whether the pods' certificate is invalid, or in the last tenth of its life. Issuers renew well before that.
pub fn expiry(mounted: &Files, now: i64) -> Option<Expiry> {
    let (start, until) = lifetime(mounted)?;
    if let Err(problem) = verify(mounted, false) {
        return Some(Expiry { message: problem.message, has_passed: true });
    }
    let message = format!("the certificate expires at {}", Timestamp::from_second(until).ok()?);
    (until - now < LONGEST_WARNING_SECONDS.min((until - start) / 10)).then_some(Expiry { message, has_passed: false })
}

/// Connects the files to themselves.
fn verify(files: &Files, is_mutual: bool) -> Result<(), Problem> {
    let credentials = read(files)?.ok_or_else(|| InvalidSecret.with("there is no certificate"))?;
    let (server, roles) = match &credentials.servers {
        Some(server) if is_mutual => (server, "servers and clients"),
        _ => (&credentials.clients, "servers"),
    };
    let handshake = || -> Result<(), tls::Error> {
        let (mut sender, mut receiver) = (Caller::from(&credentials).session()?, Session::server(server.clone()));
        while sender.has_unsent() {
            let mut records = Vec::new();
            while sender.has_unsent() && sender.send(&mut records).is_ok() {}
            receiver.take(&records, &mut Vec::new())?;
            std::mem::swap(&mut sender, &mut receiver);
        }
        Ok(())
    };
    handshake().map_err(|error| InvalidSecret.with(format!("tls.crt is not valid under ca.crt for {roles}: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::Names;

    const NOW: i64 = 1_800_000_000;

    fn secret(authorities: &[&str], leaf: &str) -> Files {
        let read =
            |name: &str, suffix| std::fs::read(format!("../../server/tls/certificates/{name}.{suffix}")).unwrap();
        let contents =
            [authorities.iter().flat_map(|name| read(name, "crt")).collect(), read(leaf, "crt"), read(leaf, "key")];
        TLS_FILES.map(String::from).into_iter().zip(contents).collect()
    }

    fn deliver(mounted: &Files, wanted: &Files, separate: Option<&str>, now: i64) -> Certificates {
        let names = Names { resource: "db".into(), namespace: "test".into(), domain: "local".into() };
        let found = [("db-config", mounted.clone()), ("tls", wanted.clone()), ("ca", secret(&["stranger"], "foreign"))];
        let secrets = Secrets::new(&names, found.map(|(name, files)| (name.to_owned(), files)).into(), [0; 32]);
        next(&Tls { secret_name: "tls".into(), ca_secret_name: separate.map(String::from) }, &secrets, true, now)
    }

    #[test]
    fn an_invalid_certificate_is_not_delivered() {
        let current = secret(&["authority"], "server");
        for bad in [secret(&["authority"], "expired"), secret(&["stranger"], "server"), Files::new()] {
            let delivered = deliver(&current, &bad, None, NOW);
            assert!(delivered.problem.is_some() && delivered.files == current);
        }
    }

    #[test]
    fn a_renewal_is_delivered_at_once_under_the_same_ca_or_after_an_expiry() {
        for (old, new) in [("server", secret(&["authority"], "client")), ("expired", secret(&["stranger"], "foreign"))]
        {
            assert_eq!(deliver(&secret(&["authority"], old), &new, None, NOW).files, new);
        }
    }

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn pods_that_are_one_stage_apart_trust_each_other() {
        for (authorities, separate) in [(&["stranger"][..], None), (&[], None), (&[], Some("ca"))] {
            let (mut mounted, wanted) = (secret(&["authority"], "server"), secret(authorities, "foreign"));
            let mut changes = Vec::new();
            for elapsed in (0..600).step_by(50) {
                let Certificates { files, problem, .. } = deliver(&mounted, &wanted, separate, NOW + elapsed);
                assert_eq!(problem, None);
                for (shown, checked) in [(&files, &mounted), (&mounted, &files)] {
                    let mut mixed = shown.clone();
                    mixed.insert("ca.crt".into(), checked["ca.crt"].clone());
                    assert_eq!(verify(&mixed, true), Ok(()));
                }
                changes.extend((files != mounted).then_some(elapsed));
                mounted = files;
            }
            assert_eq!(changes, [0, 150, 300]);
            assert_eq!((&mounted["tls.crt"], blocks(&mounted["ca.crt"]).len()), (&wanted["tls.crt"], 1));
        }
    }

    #[test]
    fn an_expiry_is_announced() {
        let (valid, expired) = (secret(&["authority"], "server"), secret(&["authority"], "expired"));
        let (_, until) = lifetime(&valid).unwrap();
        let found = [expiry(&valid, NOW), expiry(&valid, until - 60), expiry(&expired, NOW)];
        assert_eq!(found.map(|it| Some(it?.has_passed)), [None, Some(false), Some(true)]);
    }
}
