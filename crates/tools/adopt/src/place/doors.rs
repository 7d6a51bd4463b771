//! Which ports a server has before, meanwhile and after.

use std::net::TcpListener;

use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::record::Record;
use crate::work::Work;

/// Who of a pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    Old,
    Ours,
}

/// One port on which the old server listens, with and without TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Door {
    /// `port` or `tls-port`.
    pub name: String,
    /// Where clients look.
    pub public: u16,
    /// Where ours is as long as the old one is there.
    pub ours: u16,
    /// Where the old one is from the hand-over on.
    pub aside: u16,
}

impl Who {
    pub fn other(self) -> Who {
        match self {
            Who::Old => Who::Ours,
            Who::Ours => Who::Old,
        }
    }
}

impl Door {
    /// Where somebody is who is not at the public port.
    pub fn private(&self, who: Who) -> u16 {
        match who {
            Who::Ours => self.ours,
            Who::Old => self.aside,
        }
    }

    /// What a server is told that shall listen there.
    pub fn command(&self, port: u16) -> Vec<String> {
        vec!["CONFIG".to_owned(), "SET".to_owned(), self.name.clone(), port.to_string()]
    }

    fn text(&self) -> String {
        format!("{}:{}:{}:{}", self.name, self.public, self.ours, self.aside)
    }

    fn read(text: &str) -> Option<Door> {
        let mut words = text.split(':');
        let name = words.next()?.to_owned();
        let mut port = || words.next()?.parse().ok();
        Some(Door { name, public: port()?, ours: port()?, aside: port()? })
    }
}

/// The doors of a pair, as they were noted.
pub fn noted(record: &Record, pair: &Pair) -> Option<Vec<Door>> {
    record.note(&format!("doors-{}", pair.number))?.split_whitespace().map(Door::read).collect()
}

/// Gives ports to a pair, and notes them.
pub fn give(work: &mut Work, pair: &Pair) -> Result<Vec<Door>> {
    if let Some(doors) = noted(&work.record, pair) {
        return Ok(doors);
    }
    let mut link = work.connect(&pair.old)?;
    let mut doors = Vec::new();
    for name in ["port", "tls-port"] {
        let public = link.setting(name)?.and_then(|port| port.parse().ok()).filter(|port: &u16| *port != 0);
        let Some(public) = public else { continue };
        // The one at which it was found is that of the pair.
        let ours = if public == pair.old_port() { pair.port } else { free(work)? };
        doors.push(Door { name: name.to_owned(), public, ours, aside: free(work)? });
    }
    if doors.iter().all(|door| door.public != pair.old_port()) {
        return Err(Error::PortMapped(pair.old.clone()));
    }
    let text = doors.iter().map(Door::text).collect::<Vec<_>>().join(" ");
    work.record.set_note(&format!("doors-{}", pair.number), &text)?;
    Ok(doors)
}

/// A port that is free, behind all that were given out.
pub fn free(work: &mut Work) -> Result<u16> {
    let last = work.record.note("last-port").and_then(|port| port.parse().ok());
    let last = last.or_else(|| work.record.pairs.iter().map(|pair| pair.port).max()).unwrap_or(1024);
    let port = (last.saturating_add(1)..=u16::MAX).find(|port| is_free(*port)).ok_or(Error::NoFreePort(last))?;
    work.record.set_note("last-port", &port.to_string())?;
    Ok(port)
}

pub fn is_free(port: u16) -> bool {
    TcpListener::bind(("0.0.0.0", port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doors_are_read_as_they_were_noted() {
        let door = Door { name: "tls-port".to_owned(), public: 6380, ours: 7001, aside: 7002 };
        assert_eq!(Door::read(&door.text()), Some(door.clone()));
        assert_eq!((door.private(Who::Ours), door.private(Who::Old)), (7001, 7002));
        assert_eq!(Door::read("port:1:2"), None);
    }
}
