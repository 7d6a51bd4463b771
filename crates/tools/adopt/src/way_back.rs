//! Finds out whether the old servers can still follow, so that `back` is possible.

use inspect::text::shown;

use crate::error::{Error, Result};
use crate::place::doors;
use crate::work::Work;

/// Fails if a Rubellite server refuses to sync an old one, because that lacks a data type. Waiting would not help.
pub fn check(work: &Work) -> Result<()> {
    let pairs = &work.record.pairs;
    let doors = pairs.iter().filter_map(|pair| doors::noted(&work.record, pair)).flatten();
    let mut old_ports = Vec::from_iter(doors.flat_map(|door| [door.public, door.aside]));
    old_ports.extend(pairs.iter().map(|pair| pair.old_port()));
    for primary in pairs.iter().flat_map(|pair| [pair.old.clone(), pair.ours()]) {
        let info = work.info(&primary).unwrap_or_default();
        for (_, replica) in info.numbered("refused_replica") {
            if old_ports.iter().any(|port| u64::from(*port) == replica.number("port")) {
                let [ip, port, lacks] = ["ip", "port", "lacks"].map(|name| shown(replica.text(name)));
                return Err(Error::OldLacksType { old: format!("{ip}:{port}"), lacks, primary });
            }
        }
    }
    Ok(())
}
