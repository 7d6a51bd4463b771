//! The commands that change a cluster's membership. The [executor](crate::execute) sends them, and so does the Kubernetes
//! operator, which observes the cluster again after each one instead of waiting for it.

use crate::{NodeId, Slot, SlotSet};

pub(crate) fn cluster(words: &[&str]) -> Vec<String> {
    ["CLUSTER"].iter().chain(words).map(|word| (*word).to_owned()).collect()
}

/// Assigns slots that have no owner.
pub fn add_slots(slots: &SlotSet) -> Vec<String> {
    cluster(&["ADDSLOTSRANGE"]).into_iter().chain(bounds(slots)).collect()
}

pub(crate) fn migrate_slots(slots: &SlotSet, to: &NodeId) -> Vec<String> {
    let start = cluster(&["MIGRATESLOTS", "SLOTSRANGE"]).into_iter();
    start.chain(bounds(slots)).chain(["NODE".to_owned(), to.to_string()]).collect()
}

fn bounds(slots: &SlotSet) -> impl Iterator<Item = String> {
    slots.ranges().into_iter().flat_map(|(first, last)| [first.to_string(), last.to_string()])
}

/// A `bus_port` of 0 is the default one. Servers before Redis 4 do not accept the argument, so it is sent only where needed.
pub fn meet(ip: &str, port: u16, bus_port: u16) -> Vec<String> {
    let mut words = cluster(&["MEET", ip, &port.to_string()]);
    if bus_port != 0 && Some(bus_port) != port.checked_add(newtypes::BUS_PORT_OFFSET) {
        words.push(bus_port.to_string());
    }
    words
}

pub fn replicate(primary: &NodeId) -> Vec<String> {
    cluster(&["REPLICATE", primary.as_str()])
}

pub fn forget(node: &NodeId) -> Vec<String> {
    cluster(&["FORGET", node.as_str()])
}

pub(crate) fn set_slot(slot: Slot, state: &[&str]) -> Vec<String> {
    cluster(&[&["SETSLOT", &slot.to_string()], state].concat())
}
