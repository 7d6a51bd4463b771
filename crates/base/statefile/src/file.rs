//! The description of one state file, and the names that follow from it.

use std::path::{Path, PathBuf};

use crate::Envelope;

/// A row of the registry.
#[derive(PartialEq, Eq, Debug)]
pub struct StateFile {
    /// Its name, with at most one `<placeholder>`: the port, or the name of a configured file.
    pub name: &'static str,
    /// The feature that owns it.
    pub feature: &'static str,
    /// What it holds.
    pub contents: &'static str,
    /// How it is encoded.
    pub format: Format,
    /// What a start does with a damaged one.
    pub on_damage: OnDamage,
    /// What happens without it, as a sentence for the log and the manual.
    pub if_lost: &'static str,
    /// Whether a copy of the directory must give it up.
    pub identity: Identity,
}

/// How a file is encoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    /// The format of every new file.
    Sealed(Envelope),
    /// An older format with a checksum of its own.
    Checksummed,
    /// An older format without one.
    Plain,
}

/// What a start does with a damaged file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnDamage {
    /// It logs a warning, and continues as without the file.
    Warn,
    /// It logs a warning and restores the file from this copy. Without an intact copy the server exits.
    Restore(&'static StateFile),
    /// The server exits, because it would not be safe without the file.
    Exit,
    /// It uses what can be read.
    Tolerate,
    /// Nothing, because it does not read the contents.
    Ignore,
}

/// Which identity a file holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Identity {
    /// None.
    None,
    /// Promises and rights that are true only of the directory in which they were written.
    Directory,
    /// The ID of a cluster node or Sentinel, which a restore in place keeps.
    Node,
}

impl StateFile {
    /// The name for a port, or for the name of the configured file.
    pub fn name_for(&self, placeholder: &[u8]) -> Vec<u8> {
        let (prefix, suffix) = self.affixes();
        [prefix.as_bytes(), placeholder, suffix.as_bytes()].concat()
    }

    /// The name for a port.
    pub fn of_port(&self, port: u16) -> String {
        self.name.replace(PORT, &port.to_string())
    }

    /// The path beside a configured file.
    pub fn beside(&self, configured: &Path) -> PathBuf {
        let mut path = configured.as_os_str().to_owned();
        path.push(self.affixes().1);
        path.into()
    }

    /// Whether a file name fits. The name of a file that is itself configured can be any.
    pub fn matches(&self, name: &[u8]) -> bool {
        let (prefix, suffix) = self.affixes();
        let placeholder = name.strip_circumfix(prefix.as_bytes(), suffix.as_bytes());
        placeholder.is_some_and(|it| {
            it.is_empty() != self.name.contains('<') && (!self.name.contains(PORT) || it.iter().all(u8::is_ascii_digit))
        })
    }

    /// Its envelope. Panics, in a constant at compile time, if the file has an older format.
    pub const fn envelope(&self) -> Envelope {
        let Format::Sealed(envelope) = self.format else { panic!("the file has no envelope") };
        envelope
    }

    fn affixes(&self) -> (&'static str, &'static str) {
        let (prefix, rest) = self.name.split_once('<').unwrap_or((self.name, ""));
        (prefix, rest.split_once('>').map_or("", |(_, suffix)| suffix))
    }
}

const PORT: &str = "<port>";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ARCHIVE_ID, DURABILITY, POSITION, WITNESS};

    #[test]
    fn names_are_built_and_recognised() {
        assert_eq!(DURABILITY.of_port(6379), "durability-6379.state");
        assert_eq!(WITNESS.beside(Path::new("/etc/s.conf")), Path::new("/etc/s.conf.witness"));
        assert_eq!(POSITION.name_for(b"a.aof"), b"a.aof.position");
        for (file, fits, others) in [
            (&DURABILITY, "durability-1.state", ["durability-.state", "durability-old.state"]),
            (&WITNESS, "nodes.conf.witness", [".witness", "a.witness.former"]),
            (&ARCHIVE_ID, "archive.id", ["archive.id.former", "my-archive.id"]),
        ] {
            assert!(
                file.matches(fits.as_bytes()) && !others.iter().any(|name| file.matches(name.as_bytes())),
                "{fits}"
            );
        }
    }
}
