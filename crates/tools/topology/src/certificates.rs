//! `up --tls`: an authority for one folder, and a certificate for its nodes and clients.
//!
//! ```text
//!   D/tls/ca.crt, ca.key       signs nothing but what is here
//!   D/tls/node.crt, node.key   what every node shows, and who asks them
//! ```
//!
//! They are made by the program `openssl`, once. Whoever needs more signs them with the same authority.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::Error;

const KEY: [&str; 5] = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];
const DAYS: &str = "3650";

/// Where they are in a topology's folder.
pub fn place(topology: &Path) -> PathBuf {
    topology.join("tls")
}

/// Makes them, unless they are there.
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
    fs::write(unfinished.join("names"), "subjectAltName = IP:127.0.0.1, IP:::1, DNS:localhost\n").map_err(failed)?;
    let subject = |name: &str| format!("/O=rubellite up/CN={name}");
    let (authority, node) = (subject("authority"), subject("node"));
    let request = [&["req", "-new", "-keyout", "node.key", "-out", "request", "-subj", &node][..], &KEY].concat();
    let own = ["req", "-x509", "-days", DAYS, "-keyout", "ca.key", "-out", "ca.crt", "-subj", &authority];
    let sign =
        ["x509", "-req", "-in", "request", "-CA", "ca.crt", "-CAkey", "ca.key", "-CAcreateserial", "-days", DAYS];
    openssl(&unfinished, &[&own[..], &KEY].concat())?;
    openssl(&unfinished, &request)?;
    openssl(&unfinished, &[&sign[..], &["-extfile", "names", "-out", "node.crt"]].concat())?;
    for name in ["names", "request"] {
        fs::remove_file(unfinished.join(name)).map_err(failed)?;
    }
    fs::rename(&unfinished, &place).map_err(failed)
}

fn openssl(folder: &Path, words: &[&str]) -> Result<(), Error> {
    let output = Command::new("openssl").args(words).current_dir(folder).stdin(Stdio::null()).output();
    let output = output.map_err(|error| match error.kind() {
        ErrorKind::NotFound => Error::NoOpenssl,
        _ => Error::system("openssl")(error),
    })?;
    if output.status.success() {
        return Ok(());
    }
    let output = String::from_utf8_lossy(&output.stderr).trim_end().to_owned();
    Err(Error::Command { command: format!("openssl {}", words.join(" ")), output })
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
    use super::*;

    #[test]
    #[ignore = "slow tier: needs openssl"]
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
        let before = fs::read(place(dir.path()).join("ca.crt")).unwrap();
        make(dir.path()).unwrap();
        assert_eq!(fs::read(place(dir.path()).join("ca.crt")).unwrap(), before);
    }
}
