//! A node of ours beside an old one, with its settings, that knows nobody yet.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;

use discovery::BUS_PORT_OFFSET;
use operate::settings::Settings;

use crate::error::{Error, Result};
use crate::inherit;
use crate::ours;
use crate::pair::Pair;
use crate::step::Step;
use crate::work::Work;

pub struct Start(pub Pair);

impl Step for Start {
    fn name(&self) -> String {
        format!("start-{}", self.0.number)
    }

    fn plan(&self) -> String {
        format!("start a Rubellite node on port {} with the settings of {}", self.0.port, self.0.old)
    }

    fn run(&self, work: &mut Work) -> Result<()> {
        ours::start(work, &self.0, &self.0.ours(), |work| configuration(work, &self.0))
    }

    fn undo(&self, work: &mut Work) -> Result<()> {
        ours::server(&work.record, &self.0).stop()?;
        // The next time the old node may be set otherwise.
        let files = ours::server(&work.record, &self.0).files;
        match fs::remove_file(&files.config) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::file(&files.config)(error)),
            _ => Ok(()),
        }
    }
}

/// The later line of two wins, so what belongs to the node alone comes behind what was taken over.
fn configuration(work: &Work, pair: &Pair) -> Result<Settings> {
    let taken = inherit::settings(work, &pair.old)?;
    // It is on the same machine, so whoever reaches the old node there reaches ours.
    let host = work.connect(&pair.old)?.setting("cluster-announce-ip")?.filter(|host| !host.is_empty());
    let host = host.map_or_default(|host| format!("cluster-announce-ip {host}\n"));
    Ok(Settings { text: format!("{}\n{}{host}", taken.text, node_lines(work, pair.port)?), ..taken })
}

/// The lines that make a server a cluster node at this port.
fn node_lines(work: &Work, port: u16) -> Result<String> {
    let bus = bus_port(port).ok_or(Error::NoFreePort(port.saturating_add(BUS_PORT_OFFSET)))?;
    let port = if work.access.server.is_secure() { format!("port 0\ntls-port {port}") } else { format!("port {port}") };
    Ok(format!("{port}\ncluster-enabled yes\ncluster-config-file nodes.conf\ncluster-port {bus}\n"))
}

/// The usual one, or the next that is free.
fn bus_port(port: u16) -> Option<u16> {
    let first = port.checked_add(BUS_PORT_OFFSET).unwrap_or(BUS_PORT_OFFSET);
    (first..=u16::MAX).find(|port| TcpListener::bind(("0.0.0.0", *port)).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bus_finds_a_port() {
        let taken = TcpListener::bind(("0.0.0.0", 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        assert!(bus_port(port - BUS_PORT_OFFSET).is_some_and(|found| found > port), "{port}");
        assert!(bus_port(65_000).is_some());
    }
}
