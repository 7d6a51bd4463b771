//! The value of `site-peers`, and the names of sites.

use newtypes::HostPort;

use super::{Endpoint, Given, Kind, RewriteLine, joined};
use crate::reason::Reason;

const MAX_PEERS: usize = 7;
const MAX_NAME: usize = 64;

/// Another active-active site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its `site-name`.
    pub name: String,
    /// At least one.
    pub addresses: Vec<Endpoint>,
}

/// Names appear in `INFO` fields and metric labels, so their characters are limited.
pub(crate) fn is_name(name: &[u8]) -> bool {
    name.len() <= MAX_NAME && name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(byte))
}

pub(crate) fn check_site_name(name: &[u8]) -> Result<(), Reason> {
    match is_name(name) {
        true => Ok(()),
        false => Err(Reason::fixed("a site name has up to 64 letters, digits, '-', '_' and '.'")),
    }
}

pub(crate) struct Peers;

pub(crate) const fn peers() -> Peers {
    Peers
}

impl Kind for Peers {
    type Value = Vec<Peer>;
    const TAKES_WORDS: bool = true;

    fn parse(&self, words: &[Vec<u8>], _: Given<'_, Vec<Peer>>) -> Result<Vec<Peer>, Reason> {
        let mut peers: Vec<Peer> = Vec::new();
        for word in words.iter().flat_map(|word| word.split(|byte| *byte == b' ')).filter(|word| !word.is_empty()) {
            let peer = parse_peer(word).ok_or(Reason::fixed("a peer must be name=host:port[,host:port...]"))?;
            check_site_name(peer.name.as_bytes())?;
            if peers.iter().any(|other| other.name == peer.name) {
                return Err(Reason::new(format!("duplicate site name '{}'", peer.name)));
            }
            if peers.len() == MAX_PEERS {
                return Err(Reason::fixed("there can be at most eight sites"));
            }
            peers.push(peer);
        }
        Ok(peers)
    }

    fn show(&self, peers: &Vec<Peer>) -> Vec<u8> {
        joined(peers, |peer| {
            let addresses: Vec<String> = peer.addresses.iter().map(show_address).collect();
            format!("{}={}", peer.name, addresses.join(",")).into_bytes()
        })
    }

    fn lines(&self, name: &str, peers: &Vec<Peer>, _: &Vec<Peer>) -> Vec<RewriteLine> {
        if peers.is_empty() { Vec::new() } else { vec![RewriteLine::new(name, &self.show(peers), true)] }
    }
}

fn parse_peer(word: &[u8]) -> Option<Peer> {
    let (name, addresses) = std::str::from_utf8(word).ok()?.split_once('=').filter(|(name, _)| !name.is_empty())?;
    Some(Peer { name: name.to_owned(), addresses: addresses.split(',').map(parse_address).collect::<Option<_>>()? })
}

pub(super) fn parse_address(text: &str) -> Option<Endpoint> {
    let HostPort { host, port } = HostPort::parse(text)?;
    let is_host = !host.is_empty() && host.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.:%".contains(&it));
    (is_host && port > 0).then(|| Endpoint { host: host.into(), port })
}

pub(super) fn show_address(Endpoint { host, port }: &Endpoint) -> String {
    HostPort { host: &String::from_utf8_lossy(host), port: *port }.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, Reason> {
        let value = Peers.parse(&[text.into()], Given { current: &Vec::new(), again: false })?;
        Ok(String::from_utf8_lossy_owned(Peers.show(&value)))
    }

    #[test]
    fn peers_are_shown_as_they_are_read() {
        for text in ["", "us=10.1.0.1:6379,db.example:1 asia=[::1]:7000"] {
            assert_eq!(parse(text).as_deref(), Ok(text));
        }
        for text in ["us", "us=", "=a:1", "us=a", "us=a:0", "us=a:1,", "u:s=a:1", "us=a\":1", "us=a:1 us=b:1"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
