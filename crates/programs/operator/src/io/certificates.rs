//! Checks a certificate before the pods get it, with handshakes in memory.

use tls::{Caller, Credentials, Proof, Session, Settings};

use crate::desired::secrets::TLS_FILES;
use crate::problem::{Cause::InvalidSecret, Problem};
use crate::resource::Files;

/// `None` without TLS.
pub fn read(files: &Files) -> Result<Option<Credentials>, Problem> {
    if !TLS_FILES.iter().all(|name| files.contains_key(*name)) {
        return Ok(None);
    }
    let failed = |error: std::io::Error| InvalidSecret.with(format!("cannot store the certificate: {error}"));
    let directory = tempfile::tempdir().map_err(failed)?;
    for name in TLS_FILES {
        std::fs::write(directory.path().join(name), &files[name]).map_err(failed)?;
    }
    let [ca_file, cert_file, key_file] = TLS_FILES.map(|name| Some(directory.path().join(name)));
    let credentials =
        Credentials::read(&Settings { ca_file, cert_file, key_file, ..Settings::default() }, Proof::Required, true);
    credentials
        .map(Some)
        .map_err(|cause| InvalidSecret.with(cause.replace(&format!("{}/", directory.path().display()), "")))
}

/// Pods reload at different times, so the new certificate must work with itself and with the current one, unless that has expired.
pub fn check(new: &Files, current: &Files) -> Result<(), Problem> {
    let Some(new) = read(new)? else { return Ok(()) };
    handshake(&new, &new).map_err(|error| {
        InvalidSecret.with(format!("tls.crt must be valid under ca.crt for servers and clients: {error}"))
    })?;
    let current = read(current).ok().flatten().filter(|current| handshake(current, current).is_ok());
    InvalidSecret.unless(
        current.is_none_or(|current| handshake(&new, &current).is_ok()),
        "the new and the current certificate do not trust each other. List both CAs in ca.crt before you replace tls.crt",
    )
}

fn handshake(client: &Credentials, server: &Credentials) -> Result<(), tls::Error> {
    let (mut sender, mut receiver) = (Caller::from(client).session()?, Session::server(server.clients.clone()));
    while sender.has_unsent() {
        let mut records = Vec::new();
        while sender.has_unsent() && sender.send(&mut records).is_ok() {}
        receiver.take(&records, &mut Vec::new())?;
        std::mem::swap(&mut sender, &mut receiver);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(authorities: &[&str], leaf: &str) -> Files {
        let read =
            |name: &str, suffix| std::fs::read(format!("../../server/tls/certificates/{name}.{suffix}")).unwrap();
        let contents =
            [authorities.iter().flat_map(|name| read(name, "crt")).collect(), read(leaf, "crt"), read(leaf, "key")];
        TLS_FILES.map(String::from).into_iter().zip(contents).collect()
    }

    #[test]
    fn a_certificate_that_would_split_the_pods_is_refused() {
        let (current, both) = (secret(&["authority"], "server"), ["authority", "stranger"]);
        for bad in [secret(&["authority"], "expired"), secret(&["stranger"], "server"), secret(&both, "foreign")] {
            assert!(check(&bad, &current).is_err());
        }
        assert_eq!(check(&secret(&both, "server"), &current), Ok(()));
        assert_eq!(check(&secret(&both, "foreign"), &secret(&both, "server")), Ok(()));
        assert_eq!(check(&current, &secret(&["authority"], "expired")), Ok(()));
    }
}
