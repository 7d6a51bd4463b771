//! The layout file of `rubellite cluster`, which has one shard on each line.
//!
//! ```text
//!   # shop.shards
//!   db1:6379 db2:6379 db3:6379
//!   db4:6379, db5:6379, db6:6379
//!   balance manual
//! ```
//!
//! This is only the syntax. [`apply`](crate::apply) checks whether a layout can work.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use discovery::{Address, HostPort};

/// The tool has a thread and a connection for each node.
const MAX_NODES: usize = 2000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    pub lines: Vec<Line>,
    pub is_balance_manual: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// In the file, from 1.
    pub number: usize,
    pub addresses: Vec<Address>,
}

impl Layout {
    /// With these shards, and no file.
    pub fn of(shards: impl IntoIterator<Item = Vec<Address>>) -> Layout {
        Layout {
            lines: (1..).zip(shards).map(|(number, addresses)| Line { number, addresses }).collect(),
            ..Layout::default()
        }
    }

    pub fn parse(bytes: &[u8]) -> Result<Layout, String> {
        let bytes = plaintext::decode(bytes).map_err(|encoding| encoding.to_string())?;
        let (mut layout, mut count) = (Layout::default(), 0);
        for (number, line) in (1..).zip(String::from_utf8_lossy(&bytes).split(['\n', '\r'])) {
            let line = line.split('#').next().unwrap_or_default().to_ascii_lowercase();
            match &Vec::from_iter(line.split(is_separator).filter(|word| !word.is_empty()))[..] {
                [] => (),
                ["balance", "manual"] => layout.is_balance_manual = true,
                ["balance", ..] => return Err(format!("line {number}: expected \"balance manual\"")),
                words if count + words.len() > MAX_NODES => {
                    return Err(format!("line {number}: a layout can have at most {MAX_NODES} nodes"));
                }
                words => {
                    let error =
                        |word: &str| format!("line {number}: expected host:port, not {:?}", format!("{word:.80}"));
                    let addresses = words.iter().map(|word| address(word).ok_or_else(|| error(word)));
                    layout.lines.push(Line { number, addresses: addresses.collect::<Result<_, _>>()? });
                    count += words.len();
                }
            }
        }
        Ok(layout)
    }
}

/// Includes what spreadsheets and word processors put around a word. None of it can be part of an address.
fn is_separator(character: char) -> bool {
    character.is_whitespace() || ",;\"'\u{201c}\u{201d}\u{2018}\u{2019}\u{200b}\u{feff}\u{1a}".contains(character)
}

fn address(word: &str) -> Option<Address> {
    let HostPort { host, port } = HostPort::parse(word)?;
    let is_name = !host.is_empty() && host.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it));
    // Without brackets, the last group of an IPv6 address would be taken for the port.
    let is_valid = if word.starts_with('[') { host.parse::<Ipv6Addr>().is_ok() } else { is_name };
    let is_wildcard = host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    (is_valid && !is_wildcard && port != 0).then(|| Address::tcp(host, port))
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.lines {
            writeln!(f, "{}", Vec::from_iter(line.addresses.iter().map(Address::to_string)).join(" "))?;
        }
        f.write_str(if self.is_balance_manual { "balance manual\n" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_layout_reads_the_same_however_it_was_saved() {
        for text in [
            &b"a:1 b:2\n[::1]:3\nbalance manual"[..],
            b"\xef\xbb\xbfa:1,\tB:2,\r\n\r\n,,\r\n[::1]:3\r\nBalance,Manual\r\n",
            b"# Z\xfcrich\nbalance manual\n\"a:1\";\"b:2\" # c:3\n  [::1]:3",
            b"a:1\xc2\xa0b:2\r[::1]:3\nbalance manual\n",
        ] {
            assert_eq!(Layout::parse(text).unwrap().to_string(), "a:1 b:2\n[::1]:3\nbalance manual\n");
        }
    }

    #[test]
    fn an_error_names_the_line_and_the_word() {
        for word in ["db1", "db1:", ":1", "db1:0", "db1:65536", "a:1b:2", "fe80::1:2", "redis://a:1", "0.0.0.0:1"] {
            let error = Layout::parse(format!("# shop\r\n\r\na:1 {word}").as_bytes()).unwrap_err();
            assert_eq!(error, format!("line 3: expected host:port, not \"{word}\""));
        }
        assert!(Layout::parse(b"balance auto").unwrap_err().starts_with("line 1"));
        assert!(Layout::parse(b"\xff\xfea\0:\0").unwrap_err().contains("UTF-16"));
        assert!(Layout::parse("a:1\n".repeat(3000).as_bytes()).unwrap_err().starts_with("line 2001"));
    }
}
