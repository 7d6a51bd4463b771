//! The files of `certificates/samples`: certificates and keys as OpenSSL writes them, each with its expected result.
//! `certificates/make-samples` describes the format. The end-to-end tests compile this file, too.

use std::path::{Path, PathBuf};

/// The pass phrase of the encrypted keys.
pub const PHRASE: &str = "secret";

pub struct Sample {
    pub name: String,
    text: String,
    /// The private key and the certificates that its owner sends.
    pub identity: PathBuf,
    /// The verifier's CA file.
    pub ca_file: PathBuf,
}

/// All samples, with their two files written to `directory`.
pub fn unpack(directory: &Path) -> Vec<Sample> {
    let files =
        std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../server/tls/certificates/samples")).unwrap();
    let sample = |path: PathBuf| {
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(&path).unwrap();
        let [identity, ca_file] = ["pem", "ca"].map(|extension| directory.join(&name).with_extension(extension));
        let (own, listed) = text.split_once("ca-file:\n").unwrap();
        std::fs::write(&identity, own).unwrap();
        std::fs::write(&ca_file, listed).unwrap();
        Sample { name, text, identity, ca_file }
    };
    let samples: Vec<Sample> = files.map(|entry| sample(entry.unwrap().path())).collect();
    assert!(!samples.is_empty());
    samples
}

impl Sample {
    /// The value of one of the lines at its top.
    pub fn get(&self, field: &str) -> Option<&str> {
        self.text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(": "))
    }
}
