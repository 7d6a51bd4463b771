//! The envelope of Rubellite's own state files.
//!
//! ```text
//!   rubellite-witness 1           the name and version of the format
//!   …                             the body: lines of text, which the file's owner decodes
//!   crc64 ec64e70015c8e593        of everything before this line
//! ```

use std::fmt;

use structures::crc64::crc64;

/// One version of one format.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Envelope {
    /// The first word of the file.
    pub name: &'static str,
    /// The second. A reader accepts no other.
    pub version: u32,
}

/// Why a file has no body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Damage {
    /// It is truncated, corrupt or another file.
    Corrupt,
    /// It is intact, and has this version.
    Version(u32),
}

impl Envelope {
    /// The file for a body, which is empty or ends with a newline.
    pub fn seal(self, body: &str) -> String {
        let text = format!("{} {}\n{body}", self.name, self.version);
        let checksum = checksum_line(&text);
        text + &checksum
    }

    /// The body of a file.
    pub fn open(self, file: &[u8]) -> Result<&str, Damage> {
        let parts = || {
            let file = str::from_utf8(file).ok()?;
            let (text, checksum) = file.split_at(file.rfind("crc64 ")?);
            let (header, body) = text.split_once('\n').filter(|_| checksum == checksum_line(text))?;
            Some((header.strip_prefix(self.name)?.strip_prefix(' ')?.parse().ok()?, body))
        };
        let (version, body) = parts().ok_or(Damage::Corrupt)?;
        if version == self.version { Ok(body) } else { Err(Damage::Version(version)) }
    }
}

fn checksum_line(text: &str) -> String {
    format!("crc64 {:016x}\n", crc64(0, text.as_bytes()))
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Damage::Corrupt => f.write_str("it is damaged"),
            Damage::Version(version) => write!(f, "it has version {version}, of another release"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENVELOPE: Envelope = Envelope { name: "rubellite-durability", version: 1 };
    const BODY: &str = "ff7bb320f4fb8d9a 5292cae0b0883e19/1798421084365/1/98de11bee01be30a/ff7bb320f4fb8d9a/1000/ff7bb320f4fb8d9a//on synced\n";

    #[test]
    fn the_bytes_are_those_of_storage_format_3() {
        let file = format!("rubellite-durability 1\n{BODY}crc64 ec64e70015c8e593\n");
        assert_eq!(ENVELOPE.seal(BODY), file);
        assert_eq!(ENVELOPE.open(file.as_bytes()), Ok(BODY));
    }

    #[test]
    fn every_cut_and_every_changed_byte_is_detected() {
        let good = ENVELOPE.seal(BODY).into_bytes();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            assert_eq!([ENVELOPE.open(&bad), ENVELOPE.open(&good[..at])], [Err(Damage::Corrupt); 2], "byte {at}");
        }
    }

    #[test]
    fn another_format_or_version_is_refused() {
        let open = |other: Envelope| ENVELOPE.open(other.seal(BODY).as_bytes()).err();
        assert_eq!(open(Envelope { version: 2, ..ENVELOPE }), Some(Damage::Version(2)));
        assert_eq!(open(Envelope { name: "rubellite-witness", ..ENVELOPE }), Some(Damage::Corrupt));
    }
}
