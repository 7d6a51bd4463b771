//! Measures the slots of a cluster whose shards are uneven, so that `doctor` can tell whether a rebalance would help.
//!
//! This reads many keys. So it happens only if `INFO` shows a difference, and a shard is not measured again until it has changed.

use std::collections::BTreeMap;
use std::time::Instant;

use client::Address;
use cluster_admin::capacity::Memory;
use cluster_admin::{Node, Slot, SlotSet, load};

use crate::access::Access;
use crate::picture::{Picture, Server};
use crate::probe::RETRY_FORBIDDEN;

/// The primaries that have slots, if all have answered and their data differ in size. Shards that fill different limits evenly
/// are taken to be weighted on purpose.
pub fn uneven(picture: &Picture) -> Option<Vec<(&Server, &Node, Memory)>> {
    let shards = picture.data().filter_map(|server| Some((server, server.myself()?, Memory::of(&server.info))));
    let shards: Vec<_> = shards.filter(|(_, node, _)| !node.is_replica() && !node.slots.is_empty()).collect();
    let is_complete = shards.iter().map(|(_, node, _)| node.slots.len()).sum::<usize>() == Slot::COUNT;
    let memories = || shards.iter().map(|(_, _, memory)| *memory);
    let largest = memories().map(|it| it.limit).max()? as f64;
    let scaled = |it: Memory| (it.limit > 0).then(|| (it.data as f64 * largest / it.limit as f64) as u64);
    let is_uneven = load::is_uneven(&memories().map(|it| it.data).collect::<Vec<_>>())
        && memories().map(scaled).collect::<Option<Vec<_>>>().is_none_or(|scaled| load::is_uneven(&scaled));
    (is_complete && is_uneven).then_some(shards)
}

/// The last measurement of each shard.
#[derive(Default)]
pub struct Measurements(BTreeMap<Address, Measurement>);

struct Measurement {
    at: Instant,
    slots: SlotSet,
    data: u64,
    /// The error is for the report.
    sizes: Result<Vec<(Slot, u64)>, String>,
}

impl Measurements {
    /// Fills in [`Server::slot_memory`].
    pub fn add_to(&mut self, picture: &mut Picture, access: &Access) {
        let mut earlier = std::mem::take(&mut self.0);
        for (server, node, memory) in uneven(picture).unwrap_or_default() {
            // Servers that were found through a hello message are not sent the password.
            if server.is_unverified {
                return;
            }
            let is_current = |it: &Measurement| {
                let is_same = it.slots == node.slots && it.data.abs_diff(memory.data) <= it.data / 10;
                it.at.elapsed() < RETRY_FORBIDDEN && (is_same || it.sizes.is_err())
            };
            let measurement = earlier.remove(&server.address).filter(is_current).unwrap_or_else(|| {
                let sizes =
                    access.connect(&server.address).map_err(|failure| failure.to_string()).and_then(|mut link| {
                        cli::slot_memory(&mut link, &node.address(), &node.slots).map_err(|error| error.to_string())
                    });
                Measurement { at: Instant::now(), slots: node.slots.clone(), data: memory.data, sizes }
            });
            self.0.insert(server.address.clone(), measurement);
        }
        for server in &mut picture.servers {
            match self.0.get(&server.address).map(|it| it.sizes.clone()) {
                Some(Ok(sizes)) => server.slot_memory = Some(sizes),
                Some(Err(why)) => server.unseen.push(("the memory of each slot".to_owned(), why)),
                None => (),
            }
        }
    }
}
